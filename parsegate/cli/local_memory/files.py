"""A command's files, as the choices and the places know them."""

import os
import re
from functools import cache
from typing import Final, NamedTuple

URL_SOURCE: Final = "url:"
"""Followed by the hash of a URL, this stands for the URL's content."""
_DESCRIPTOR: Final = re.compile(r"/dev/stdin|/(dev|proc/[^/]+)/fd/\d+")
"""Such a path stands for another file in each command."""


class File(NamedTuple):
    """A version of a file.

    Attributes:
        content: its hash, or see `URL_SOURCE`. It is empty if the file could not be read.
        paths: the absolute paths that lead to it, the last without any link. A URL and standard input have none.
        is_named: an argument names it, and not only its folder or a pattern.
    """

    content: str
    paths: tuple[str, ...] = ()
    is_named: bool = False
    url: str | None = None


class Spelling:
    """Finds `File.paths`. It resolves each folder once, so it must not outlive its command."""

    def __init__(self) -> None:
        self._folders = cache(_spell_folder)

    def paths_of(self, path: str) -> tuple[str, ...]:
        """The path as it was typed, with its folder's links resolved, and with the file's own link resolved too."""
        folder, _, name = path.rpartition("/")
        paths = [f"{one}/{name}" for one in self._folders(folder or ("/" if path.startswith("/") else "."))]
        if os.path.islink(path):
            paths.append(os.path.realpath(path))
        if _DESCRIPTOR.fullmatch(paths[0]):
            return tuple(one for one in paths if not _DESCRIPTOR.fullmatch(one) and os.path.isfile(one))
        return tuple(paths)


def _spell_folder(folder: str) -> list[str]:
    return [path.rstrip("/") for path in folder_paths(folder)]


def folder_paths(folder: str) -> list[str]:
    """A folder's absolute path, and its real one if that differs."""
    absolute, real = os.path.abspath(folder), os.path.realpath(folder)
    # After a link, ".." leads elsewhere than it seems to.
    is_other_way = absolute != real and os.path.realpath(absolute) == real
    return [absolute, real] if is_other_way else [real]
