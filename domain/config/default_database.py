"""Finds the default database of a data directory.

Releases up to 0.13.2 read the directory's path as part of a URL. With ``#``, ``?`` or ``%20`` in it, they put the
database elsewhere. Such a database stays in use, or its pages would be paid for again.
"""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path
from typing import Final

from domain.config.sources import DATABASE_FILE, URL_FILE, moved_note
from domain.config.trial_locations import sqlite_path, trial_file

_SPECIAL_IN_DOUBLE_QUOTES: Final = re.compile(r'["$`\\!]')


def default_database(data_dir: Path) -> Path:
    """Return the SQLite file that a data directory uses if no database is configured."""
    return _find_earlier_database(data_dir) or _own_database(data_dir)


def describe_earlier_database(data_dir: Path) -> str | None:
    """Say how to copy an earlier release's database into the data directory. None if it uses no such database.

    Never advise a setting: once a folder above has moved, it would open an empty database.
    Never advise moving or deleting the file, which other folders may share.
    """
    earlier = _find_earlier_database(data_dir)
    if earlier is None:
        return None
    own = _own_database(data_dir)
    commands = [_copy_command(earlier, own)]
    if os.path.isfile(trial_file(earlier)):
        # If the trial was used last, it has the valid tokens.
        commands.append(_copy_command(trial_file(earlier), trial_file(own)))
    advice = (
        f"An earlier version put the database of {own.parent} outside that folder, in {shlex.quote(str(earlier))}. "
        "It stays in use, so that its pages are not paid for again. "
        "But a backup of the folder lacks it, and other folders may share it. "
        "Once its jobs have finished and Parsegate is stopped, copy it into the folder:"
    )
    return "\n  ".join([advice, *commands])


def _own_database(data_dir: Path) -> Path:
    return data_dir.absolute() / DATABASE_FILE


def _find_earlier_database(data_dir: Path) -> Path | None:
    """A folder in which no server has run gets its own database, even if a neighbour's is at the earlier path."""
    own = _own_database(data_dir)
    earlier = sqlite_path(f"sqlite:///{own}")
    if earlier == own or not os.path.isfile(earlier):
        return None
    has_served = os.path.exists(data_dir / URL_FILE)
    # A copy that fails, as on a full disk, leaves an empty file.
    has_own_database = os.path.exists(own) and os.path.getsize(own) > 0
    was_imported = os.path.exists(moved_note(own))
    return earlier if has_served and not has_own_database and not was_imported else None


def _copy_command(source: Path, target: Path) -> str:
    """Unlike a copy of the file, ``VACUUM INTO`` includes the changes that are still in the write-ahead log."""
    sql_text = str(target).replace("'", "''")
    statement = f"VACUUM INTO '{sql_text}'"
    # `shlex.quote` is always right, but hard to read for text with single quotes.
    argument = shlex.quote(statement) if _SPECIAL_IN_DOUBLE_QUOTES.search(statement) else f'"{statement}"'
    return f"sqlite3 -readonly {shlex.quote(str(source))} {argument}"
