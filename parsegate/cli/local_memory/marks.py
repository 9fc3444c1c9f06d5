"""The file ``.local-only``, which makes a place of its folder for every user, and travels with the folder.

Projects keep their unshared files in a directory of that name. It marks itself, and not its parent.
"""

import errno
import os
import stat
from collections.abc import Callable, Iterator
from typing import Final

from parsegate.cli.local_memory.files import File

MARK: Final = ".local-only"
EXPLANATION: Final = (
    "Parsegate's commands keep the files in this folder and its subfolders local while this file exists. "
    "To end that, run 'parsegate local remove' with this folder.\n"
)
_SHARED_TEMPORARY: Final = stat.S_ISVTX | stat.S_IWOTH
"""The mode of a folder such as ``/tmp``, in which a stranger's mark would bind everyone."""


class Marks:
    """Finds the marked folders above files. It looks into each folder once, and so misses a later mark."""

    def __init__(self) -> None:
        self._found: dict[str, tuple[str, ...]] = {}

    def above(self, file: File) -> Iterator[str]:
        """Yield the marked folders on any of a file's paths. Raises `OSError` if one cannot be examined."""
        for path in file.paths:
            yield from self.at_or_above(os.path.dirname(path))

    def at_or_above(self, folder: str) -> tuple[str, ...]:
        """The marked ones among an absolute folder and its parents. Raises `OSError` if one cannot be examined."""
        if folder not in self._found:
            parent = os.path.dirname(folder)
            further_up = () if parent == folder else self.at_or_above(parent)
            is_private = is_named_like_mark(folder) or has_mark(folder)
            self._found[folder] = (folder, *further_up) if is_private else further_up
        return self._found[folder]


def has_mark(folder: str) -> bool:
    """Whether a folder has a mark that binds this user. Raises `OSError` if that cannot be told."""
    path = os.path.join(folder, MARK)
    try:
        owner = os.lstat(path).st_uid
    except FileNotFoundError, NotADirectoryError:
        return False
    if os.path.isdir(path):
        return False
    return not is_shared_temporary(folder) or owner == os.geteuid()


def is_named_like_mark(folder: str) -> bool:
    """Whether a folder's own name marks it."""
    return os.path.basename(folder) == MARK


def find_marks_below(top: str, on_error: Callable[[OSError], None]) -> Iterator[str]:
    """Yield the marked folders at or below one. This follows no links."""
    for folder, subfolders, names in os.walk(top, onerror=on_error):
        subfolders.sort()
        try:
            if is_named_like_mark(folder) or (MARK in names and has_mark(folder)):
                yield folder
        except OSError as error:
            on_error(error)


def is_shared_temporary(folder: str) -> bool:
    """Whether a mark in a folder binds only its owner. Raises `OSError`."""
    return os.stat(folder).st_mode & _SHARED_TEMPORARY == _SHARED_TEMPORARY


def is_marked(path: str) -> bool:
    """Whether a path is known to be at or below a marked folder."""
    try:
        return bool(Marks().at_or_above(os.path.realpath(path)))
    except OSError:
        return False


def write_mark(folder: str) -> None:
    """Give a folder a mark, unless it has one. Raises `OSError`."""
    if has_mark(folder):
        return
    path = os.path.join(folder, MARK)
    if os.path.isdir(path):
        raise IsADirectoryError(errno.EISDIR, "A directory has that name", path)
    with open(path, "x") as file:
        file.write(EXPLANATION)


def describe_failed_search(error: OSError) -> str:
    """Say why a file is not parsed, after `Marks` has raised an error for it."""
    return f"Cannot tell whether it must stay local, because {error.filename} cannot be examined: {error.strerror}."
