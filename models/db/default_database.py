"""Finds the default database of a data directory.

Releases up to 0.13.2 read the directory's path as part of a URL. With ``#``, ``?`` or ``%20`` in it, they put the
database elsewhere. Such a database stays in use, or its pages would be paid for again.
"""

import os
import re
import shlex
import sqlite3
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Final

from domain.config.sources import DATABASE_FILE, TOKEN_FILE, URL_FILE, moved_note
from domain.config.trial_locations import sqlite_path, trial_file
from domain.ids import token_digest

_SPECIAL_IN_DOUBLE_QUOTES: Final = re.compile(r'["$`\\!]')


def default_database(data_dir: Path) -> Path:
    """Return the SQLite file that a data directory uses if no database is configured. It is the same for each call."""
    return decide_database(data_dir.absolute())


@cache
def decide_database(data_dir: Path) -> Path:
    """Decide once in each process, because a start changes the files that the answer depends on."""
    return _find_earlier_database(data_dir) or _own_database(data_dir)


def has_database(folder: Path) -> bool:
    """Whether any folder is a data directory with a database, as of now."""
    return os.path.exists(_own_database(folder)) or _find_earlier_database(folder) is not None


def describe_earlier_database(data_dir: Path) -> str | None:
    """Say how to copy an earlier release's database into the data directory. None if it uses no such database.

    Never advise a setting: once a folder above has moved, it would open an empty database.
    Never advise moving or deleting the earlier file, which other folders may share.
    """
    earlier = default_database(data_dir)
    own = _own_database(data_dir)
    if earlier == own:
        return None
    commands = _copy_commands(earlier, own)
    if os.path.isfile(trial_file(earlier)):
        # If the trial was used last, it has the valid tokens.
        commands += _copy_commands(trial_file(earlier), trial_file(own))
    advice = (
        f"An earlier version put the database of {own.parent} outside that folder, in {shlex.quote(str(earlier))}. "
        "It stays in use, so that its pages are not paid for again. "
        "But a backup of the folder lacks it, and other folders may share it. "
        "Once its jobs have finished and Parsegate is stopped, copy it into the folder."
    )
    if _has_content(own):
        advice += " The first command renames the folder's older database, which is not in use."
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
    was_imported = os.path.exists(moved_note(own))
    if not has_served or was_imported:
        return None
    if _has_content(own) and not _is_superseded(own, earlier):
        return None
    return earlier


def _has_content(database: Path) -> bool:
    """A copy that fails, as on a full disk, leaves an empty file."""
    return os.path.exists(database) and os.path.getsize(database) > 0


def _is_superseded(own: Path, earlier: Path) -> bool:
    """Whether a server ran on the earlier database after the folder was renamed with its own database in it.

    A server replaces an admin token that its database does not know, so the token shows which one was used last.
    """
    try:
        token = (own.parent / TOKEN_FILE).read_text().strip()
        return not _knows_token(own, token) and _knows_token(earlier, token)
    except OSError, UnicodeDecodeError, sqlite3.Error:
        return False


def _knows_token(database: Path, token: str) -> bool:
    with closing(sqlite3.connect(database)) as connection:
        query = "SELECT 1 FROM token WHERE token_sha256 = ?"
        return connection.execute(query, (token_digest(token),)).fetchone() is not None


def _copy_commands(source: Path, target: Path) -> list[str]:
    """Unlike a copy of the file, ``VACUUM INTO`` includes the changes that are still in the write-ahead log."""
    sql_text = str(target).replace("'", "''")
    statement = f"VACUUM INTO '{sql_text}'"
    # `shlex.quote` is always right, but hard to read for text with single quotes.
    argument = shlex.quote(statement) if _SPECIAL_IN_DOUBLE_QUOTES.search(statement) else f'"{statement}"'
    copy = f"sqlite3 -readonly {shlex.quote(str(source))} {argument}"
    if not _has_content(target):
        return [copy]
    return [shlex.join(["mv", "-n", str(target), f"{target}.older"]), copy]
