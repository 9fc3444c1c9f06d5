"""Looks for recorded files in the folders that a run names."""

import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import lru_cache
from pathlib import Path

from parsegate.cli.parse.inputs.document_types import is_clutter, is_empty_text
from parsegate.cli.parse.inputs.finder import Finder, Input, source_of
from parsegate.cli.parse.record.manifest import Manifest


class Cause(Enum):
    """Why a recorded file is no input."""

    GONE = auto()
    EXCLUDED = auto()
    EMPTIED = auto()
    """It is a text file that is now empty. An empty file of another type may be a placeholder."""


@dataclass(frozen=True, slots=True)
class Absence:
    """A recorded file that a named folder no longer has as a document.

    Args:
        shown: its former path, spelled like the argument if it was in that.
        argument: the named folder.
        empty_folder: the empty folder that the file was in, which may be a drive that is not mounted.
    """

    cause: Cause
    shown: str
    argument: str
    empty_folder: str | None = None


class NamedFolders:
    """The folders among a run's arguments. A file, a pattern or a URL says nothing about the files beside it.

    Attributes:
        paths: for the source of each file that the run found, the absolute path at which it was found.
        empty: the arguments in which the run found no document.
        in_use: the real paths of the other arguments.
        emptied: the inputs that are text files of an earlier run, and are now empty.
        skipped: those, and the text files that were always empty, unless an argument names them. One that was always
            empty is no document, since it may mark a mount point, like ``NOT_MOUNTED.txt``.
    """

    def __init__(self, finder: Finder, inputs: Sequence[Input], manifest: Manifest) -> None:
        self.paths = {item.source: os.path.abspath(item.location) for item in inputs if os.path.isabs(item.source)}
        self.empty: list[str] = []
        self.in_use: list[str] = []
        self._excluded = finder.excluded
        self._linked = manifest.places.linked_paths()
        self._listings: dict[str, frozenset[str] | None] = {}
        self._arguments: dict[str, str] = {}
        empty_texts = {item for item in inputs if item.source in self.paths and is_empty_text(item.location)}
        always_empty = {item for item in empty_texts if not _had_text(item, manifest)}
        self._always_empty = {item.source for item in always_empty}
        self._documents = {source: path for source, path in self.paths.items() if source not in self._always_empty}
        occupied = {folder for pair in self._documents.items() for path in pair for folder in folders_above(path)}
        for argument in finder.folders:
            real = os.path.realpath(argument)
            spellings = (real, os.path.abspath(argument))
            self._arguments |= {path: argument for path in spellings if os.path.realpath(path) == real}
            if occupied.isdisjoint(spellings) and not self._is_excluded(argument, ""):
                self.empty.append(argument)
            else:
                self.in_use.append(real)
        self.emptied = {item for item in empty_texts - always_empty if self.contains(item.source)}
        self.skipped = self.emptied | {item for item in always_empty if item.source not in finder.named}

    def recorded_path(self, source: str) -> str:
        """The path at which an earlier run found a source. It differs if that was through a link to a folder."""
        return self._linked.get(source, source)

    def argument_for(self, folder: str) -> str | None:
        """The argument that is this folder, or contains it."""
        return next((self._arguments[one] for one in (folder, *folders_above(folder)) if one in self._arguments), None)

    def contains(self, source: str) -> bool:
        """Whether a recorded file was in one of the folders."""
        return any(self._places(source))

    def count_files(self, argument: str) -> int:
        """How many documents the run found in one of the folders."""
        spellings = {path for path, other in self._arguments.items() if other == argument}
        folders = (folders_above(source) + folders_above(path) for source, path in self._documents.items())
        return sum(not spellings.isdisjoint(above) for above in folders)

    def look_for(self, source: str) -> Absence | None:
        """Return None if a recorded file is there, or was in none of the folders, or if that cannot be told."""
        absences = (self.look_at(argument, rest, source) for argument, rest in self._places(source))
        return next(filter(None, absences), None)

    def look_at(self, argument: str, rest: str, source: str) -> Absence | None:
        """Look for a recorded file at one path within an argument. Nothing is absent at or below a dead link.

        This compares names, because some file systems also open a file under its former case or Unicode form.
        """
        shown = os.path.join(argument, rest)
        if self._is_excluded(argument, rest):
            return Absence(Cause.EXCLUDED, shown, argument)
        path = argument
        for name in rest.split("/"):
            names = self._list(path)
            if names is None:
                return None
            if name not in names:
                is_empty = self._has_no_document(path, names) and os.path.isdir(path)
                return Absence(Cause.GONE, shown, argument, path if is_empty else None)
            path = os.path.join(path, name)
        if os.path.isdir(path) or source_of(path) != source:
            return Absence(Cause.GONE, shown, argument)
        return Absence(Cause.EMPTIED, shown, argument) if is_empty_text(path) else None

    def look_again(self) -> None:
        """Forget what the folders held, because files may have returned during the run."""
        self._listings.clear()

    def _has_no_document(self, folder: str, names: Collection[str]) -> bool:
        paths = (os.path.join(folder, name) for name in names if not is_clutter(name))
        return all(source_of(path) in self._always_empty for path in paths)

    def _places(self, source: str) -> Iterator[tuple[str, str]]:
        """Yield each argument that contained a recorded file, with the rest of that file's path."""
        for path in dict.fromkeys([self.recorded_path(source), source]):
            for folder in folders_above(path):
                if folder in self._arguments:
                    yield self._arguments[folder], path_within(folder, path)

    def _is_excluded(self, argument: str, rest: str) -> bool:
        """Whether a path or a folder on it is excluded. An excluded link says nothing about other ways to its files."""
        if not self._excluded:
            return False
        paths = [argument, *(os.path.join(argument, part) for part in (Path(rest), *Path(rest).parents))]
        return any(source_of(path) in self._excluded for path in paths)

    def _list(self, folder: str) -> frozenset[str] | None:
        if folder not in self._listings:
            try:
                self._listings[folder] = frozenset(os.listdir(folder))
            except NotADirectoryError:
                self._listings[folder] = frozenset()
            except OSError:
                self._listings[folder] = None
        return self._listings[folder]


def _had_text(item: Input, manifest: Manifest) -> bool:
    """Whether an empty file has a result, or a job that may give it one."""
    entry = manifest.by_source(item.source)
    return entry is not None and (entry.is_unfinished or bool(manifest.files(entry.name)))


def folders_above(path: str) -> tuple[str, ...]:
    """The folders on an absolute path, from the innermost to the root."""
    return _with_parents(os.path.dirname(path))


@lru_cache(maxsize=1024)
def _with_parents(folder: str) -> tuple[str, ...]:
    return folder, *map(str, Path(folder).parents)


def path_within(folder: str, path: str) -> str:
    """The rest of a path below one of its `folders_above`."""
    return path.removeprefix(folder).lstrip("/")


def is_missing(path: str) -> bool:
    """False also if that cannot be told, as without permission."""
    try:
        os.lstat(path)
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False


def is_empty_folder(path: str) -> bool:
    """Whether a folder has only hidden files and empty texts, like the mount point of a drive that is not mounted."""
    try:
        with os.scandir(path) as children:
            return all(is_clutter(child.name) or is_empty_text(child.path) for child in children)
    except OSError:
        return False
