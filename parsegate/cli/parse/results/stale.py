"""Finds the results whose file is gone from a folder that the run names, or is now excluded."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from parsegate.cli.parse.inputs.document_types import is_clutter
from parsegate.cli.parse.inputs.finder import Finder, Input, source_of
from parsegate.cli.parse.record.manifest import Entry, Manifest


@dataclass(frozen=True, slots=True)
class Stale:
    """An entry that has lost its input.

    Args:
        shown: the file's former path, spelled like the folder that the run names if it was in that.
        empty_folder: the empty subfolder that the file was in, which may be a drive that is not mounted.
    """

    entry: Entry
    shown: str
    empty_folder: str | None = None


class _Presence(Enum):
    PRESENT = auto()
    GONE = auto()
    UNKNOWN = auto()
    """A folder on its path cannot be read."""


class NamedFolders:
    """The folders among a run's arguments. A file, a pattern or a URL says nothing about the files beside it.

    Attributes:
        empty: the arguments in which the run found no document. Nothing counts as gone from those.
    """

    def __init__(self, finder: Finder, inputs: Sequence[Input], manifest: Manifest) -> None:
        self._manifest = manifest
        self._excluded = finder.excluded
        self._paths = {item.source: os.path.abspath(item.location) for item in inputs if os.path.isabs(item.source)}
        self._listings: dict[str, frozenset[str] | None] = {}
        parents = {os.path.dirname(path) for pair in self._paths.items() for path in pair}
        occupied = {folder for parent in parents for folder in (Path(parent), *Path(parent).parents)}
        self.empty: list[str] = []
        self._arguments: dict[Path, str] = {}
        self._by_name: dict[str, list[Path]] = {}
        for argument in finder.folders:
            real = Path(argument).resolve()
            spellings = (real, Path(os.path.abspath(argument)))
            if occupied.isdisjoint(spellings) and not self._is_excluded(argument, Path()):
                self.empty.append(argument)
                continue
            self._arguments |= {path: argument for path in spellings if path.resolve() == real}
            self._by_name.setdefault(real.name, []).append(real)

    def remember(self) -> None:
        """Record where this run found its inputs."""
        self._manifest.places.add_folders([str(path) for paths in self._by_name.values() for path in paths])
        self._manifest.places.set_paths(self._paths)

    def find_stale(self) -> list[Stale]:
        """Call this after the plan, in which the inputs of a moved folder take over their entries."""
        if not self._arguments:
            return []
        linked = self._manifest.places.linked_paths()
        known = self._manifest.places.folders()
        found = []
        for entry in self._manifest.entries():
            if entry.source in self._paths or not os.path.isabs(entry.source):
                continue
            paths = dict.fromkeys([linked.get(entry.source, entry.source), entry.source])
            places = [place for path in paths for place in self._places(Path(path))]
            if places:
                stale = next(filter(None, (self._check(entry, *place) for place in places)), None)
            else:
                stale = self._check_former_folder(entry, known)
            if stale is not None:
                found.append(stale)
        return found

    def _places(self, path: Path) -> Iterator[tuple[str, Path]]:
        """Yield each argument that contains a path, with the rest of that path."""
        for folder in path.parents:
            if folder in self._arguments:
                yield self._arguments[folder], path.relative_to(folder)

    def _check(self, entry: Entry, argument: str, rest: Path) -> Stale | None:
        path = os.path.join(argument, rest)
        if self._is_excluded(argument, rest):
            return Stale(entry, path)
        presence, empty_folder = self._look_for(argument, rest)
        is_same_file = presence is _Presence.PRESENT and source_of(path) == entry.source
        if is_same_file or presence is _Presence.UNKNOWN:
            return None
        return Stale(entry, path, empty_folder)

    def _is_excluded(self, argument: str, rest: Path) -> bool:
        """Whether a path or a folder on it is excluded. An excluded link says nothing about other ways to its files."""
        if not self._excluded:
            return False
        paths = [argument, *(os.path.join(argument, part) for part in (rest, *rest.parents))]
        return any(source_of(path) in self._excluded for path in paths)

    def _check_former_folder(self, entry: Entry, known: dict[str, set[str]]) -> Stale | None:
        """Check whether the entry's file was in a folder that has since moved to one that the run names."""
        source = Path(entry.source)
        named = [folder for folder in source.parents if str(folder) in known]
        for former in named or source.parents:  # Earlier releases did not record the folders.
            # Two folders that were in use side by side are not one that has moved.
            beside = known.get(str(former), ())
            successors = [folder for folder in self._by_name.get(former.name, ()) if str(folder) not in beside]
            if successors and _is_missing(former):
                _, empty_folder = self._look_for(self._arguments[successors[0]], source.relative_to(former))
                return Stale(entry, entry.source, empty_folder)
        return None

    def _look_for(self, folder: str, rest: Path) -> tuple[_Presence, str | None]:
        """Return whether a file is there, and the empty folder at which the search ended, if any.

        This compares names, because some file systems also open a file under its former case or Unicode form.
        """
        for name in rest.parts:
            names = self._list(folder)
            if names is None:
                return _Presence.UNKNOWN, None
            if name not in names:
                is_empty = all(map(is_clutter, names)) and os.path.isdir(folder)
                return _Presence.GONE, folder if is_empty else None
            folder = os.path.join(folder, name)
        return _Presence.GONE if os.path.isdir(folder) else _Presence.PRESENT, None

    def _list(self, folder: str) -> frozenset[str] | None:
        if folder not in self._listings:
            try:
                self._listings[folder] = frozenset(os.listdir(folder))
            except NotADirectoryError:
                self._listings[folder] = frozenset()
            except OSError:
                self._listings[folder] = None
        return self._listings[folder]


def _is_missing(folder: Path) -> bool:
    """False also if that cannot be told, as without permission."""
    try:
        folder.lstat()
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False
