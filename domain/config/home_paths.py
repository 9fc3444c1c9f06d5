"""Reads a leading ``~`` or ``$HOME`` in the settings that say where the data is.

Releases up to 0.13.1 took it for a folder's name. Data that they stored there stays in use, or its pages would be paid
for again.
"""

import os
import pwd
import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import quote

from domain.config.sources import DATABASE_FILE, FILES_FOLDER, SECRET_KEY_FILE, STORE_FOLDER, TOKEN_FILE
from domain.config.trial_locations import TRIAL_FOLDER, sqlite_path, trial_file
from domain.errors import BadSetting

_HOME: Final = r"(?:~|\$HOME|\$\{HOME\})(?P<rest>/.*)?"
"""``~name`` and ``$HOMEWORK`` do not match."""


def _has_entry(folder: Path, prefix: str = "") -> bool:
    """Whether a name in the folder starts with the prefix. An unreadable folder may have one."""
    try:
        return any(entry.name.startswith(prefix) for entry in folder.iterdir())
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError:
        return True


def _has_database(file: Path) -> bool:
    """Whether there is a live database, a trial's, or the note that an import leaves."""
    if not file.name:
        return False
    was_imported = _has_entry(file.parent, f"{file.name}-moved")
    return was_imported or os.path.isfile(file) or os.path.isfile(trial_file(file))


def _has_stored_files(store: Path) -> bool:
    return _has_entry(store / FILES_FOLDER) or _has_entry(store / TRIAL_FOLDER / FILES_FOLDER)


def _has_data(folder: Path) -> bool:
    """Whether a data directory is in use. Its database and its store may be elsewhere."""
    has_secret = _has_entry(folder, SECRET_KEY_FILE) or _has_entry(folder, TOKEN_FILE)
    return has_secret or _has_database(folder / DATABASE_FILE) or _has_stored_files(folder / STORE_FOLDER)


def _store_path(value: str) -> Path:
    """The folder that fsspec opens, which expands ``~`` but not ``$HOME``."""
    return Path(os.path.expanduser(re.sub("^file:(//)?", "", value)))


@dataclass(frozen=True)
class _Syntax:
    """How a setting names a local path.

    Args:
        scheme: a pattern for the text before the path.
        to_path: returns the path that a value names if nothing is expanded here.
    """

    scheme: str
    to_path: Callable[[str], Path]
    to_value: Callable[[Path], str]
    has_data: Callable[[Path], bool]


_SYNTAXES: Final = {
    "PARSEGATE_DATA_DIR": _Syntax("", Path, str, _has_data),
    "PARSEGATE_RESULTS_URL": _Syntax("(?:file:/{0,3})?", _store_path, str, _has_stored_files),
    "PARSEGATE_DATABASE_URL": _Syntax(
        "sqlite:/{2,4}", sqlite_path, lambda path: f"sqlite:///{quote(os.fsencode(path))}", _has_database
    ),
}
LOCATION_SETTINGS: Final = tuple(_SYNTAXES)


@dataclass(frozen=True)
class Location:
    """A setting's effective value, and a warning if that is an earlier release's data outside the home directory."""

    value: str
    warning: str | None = None


def locate(name: str, value: str, environ: Mapping[str, str], *, written: str | None = None) -> Location:
    """Expand the home directory in one of the `LOCATION_SETTINGS`, unless the unexpanded path holds data.

    Args:
        written: the text in ``.env``, if `value` has lost its ``${HOME}`` because that variable is unset.

    Raises:
        BadSetting: the home directory is needed, and is unknown.
    """
    syntax = _SYNTAXES[name]
    match = re.fullmatch(syntax.scheme + _HOME, written or value)
    if match is None:
        return Location(value)
    earlier = syntax.to_path(value)
    home = find_home(environ)
    if home is None:
        if syntax.has_data(earlier):
            return _keep(name, earlier, environ, is_home_used=False)
        raise BadSetting(f"{name}: the home directory is unknown; set HOME, or use an absolute path")
    # Only the home directory is encoded, because the rest is already in the setting's syntax.
    expanded = syntax.to_value(home).removesuffix("/") + (match["rest"] or "/")
    in_home = syntax.to_path(expanded)
    if earlier == in_home or not syntax.has_data(earlier) or os.path.realpath(earlier) == os.path.realpath(in_home):
        return Location(expanded)
    return _keep(name, earlier, environ, is_home_used=syntax.has_data(in_home))


def advise_on_data_dir(data_dir: Path, environ: Mapping[str, str]) -> str:
    """Say how to share a relative data directory too. A database without its store would pay for its pages again."""
    assignment = _format_assignment("PARSEGATE_DATA_DIR", str(data_dir.absolute()), environ)
    return f"The rest of that data is in the data directory, so also set {assignment}"


def _format_assignment(name: str, value: str, environ: Mapping[str, str]) -> str:
    if environ.get(name):
        return f"{name}={shlex.quote(value)} in the environment"
    escaped = value.replace("\\", "\\\\").replace("'", "\\'")
    return f"{name}='{escaped}' in .env"


def find_home(environ: Mapping[str, str]) -> Path | None:
    """Return `HOME`, or else the user's entry in the password database."""
    if home := environ.get("HOME"):
        return Path(home).absolute()
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return None


def _keep(name: str, earlier: Path, environ: Mapping[str, str], *, is_home_used: bool) -> Location:
    """Go on with an earlier release's data. Never advise moving or deleting it: ``rm -r ~`` deletes the user's home."""
    path = earlier.absolute()
    value = _SYNTAXES[name].to_value(path)
    warning = (
        f"{name} names the home directory, but an earlier version stored its data in {path}. "
        "That data stays in use, so that its pages are not paid for again. "
        f"To use it from every working directory, set {_format_assignment(name, value, environ)}"
    )
    if is_home_used:
        warning += (
            "\nThe path in the home directory holds other data, which is not used here. "
            "Its spending and its paid pages do not count for this data."
        )
    return Location(value, warning)
