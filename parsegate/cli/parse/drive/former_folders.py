"""Follows the folders that earlier runs named, and that are now missing or empty."""

import os
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from parsegate.cli.parse.drive.named_folders import (
    Absence,
    Cause,
    NamedFolders,
    folders_above,
    is_empty_folder,
    is_missing,
    path_within,
)
from parsegate.cli.parse.drive.successors import Successors, bare_name
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.input_places import InputPlaces, RecordedFolder
from parsegate.cli.parse.record.manifest import RecordedInput


class FormerFolders:
    """The recorded folders, as this run finds them. It records a move, because the next run has no new files to go by.

    Attributes:
        has_new_folder: the run names a folder that no earlier one did.
    """

    def __init__(self, named: NamedFolders, places: InputPlaces) -> None:
        self._named = named
        self._places = places
        self._folders = places.folders()
        self.has_new_folder = any(path not in self._folders for path in named.in_use)
        if named.in_use:
            self._note_presence()

    def find_moves(
        self, entries: Iterable[RecordedInput], new: Collection[Input], contents: Mapping[Input, str]
    ) -> None:
        """Record the folders that have moved to one that the run names.

        Args:
            entries: those whose file was in none of the named folders.
            new: the inputs that never had a result or a job.
        """
        files: dict[str, list[RecordedInput]] = defaultdict(list)
        for entry in entries:
            self._add_unrecorded_folder(entry)
            for folder in self._vacated_above(entry.source):
                if entry.content and self._destination(folder) is None:
                    files[folder.path].append(entry)
        if not files:
            return
        arrivals = self._by_named_folder(new)
        successors = Successors(new, contents)
        for path, recorded in files.items():
            known = {entry.content for entry in recorded}
            unchanged = {item for content in known for item in successors.with_content(content)}
            candidates = [folder for folder, items in arrivals.items() if not unchanged.isdisjoint(items)]
            for candidate in candidates:
                was_side_by_side = self._folders[candidate].since_ns < (self._folders[path].vacated_ns or 0)
                if not was_side_by_side and _has_most(recorded, arrivals[candidate], contents):
                    self._save(replace(self._folders[path], moved_to=candidate))
                    break

    def look_for(self, source: str) -> Absence | None:
        """Say what became of a file whose folder has moved to one that the run names."""
        path = self._named.recorded_path(source)
        for folder in self._vacated_above(source):
            destination = self._destination(folder)
            if destination is None:
                continue
            argument = str(self._named.argument_for(destination))
            new_path = os.path.join(destination, path_within(folder.path, path))
            absence = self._named.look_at(argument, os.path.relpath(new_path, os.path.realpath(argument)), source)
            if absence is not None and absence.cause is Cause.GONE and os.path.isdir(folder.path):
                return replace(absence, shown=path, empty_folder=folder.path)
            return absence and replace(absence, shown=path)
        return None

    def missing_folder(self, source: str) -> str | None:
        """The outermost recorded folder of a file that is missing, and has not moved to a folder that exists."""
        for folder in self._vacated_above(source):
            if is_missing(self._last_place(folder).path):
                return folder.path
        return None

    def folder_of(self, source: str) -> str:
        """The widest folder in which a run found a file: the outermost that was named, or else the file's own."""
        above = folders_above(self._named.recorded_path(source))
        return next((folder for folder in reversed(above) if folder in self._folders), above[0])

    def is_vacated(self, path: str) -> bool:
        """Whether a folder is missing, or is a recorded one that was found empty."""
        return is_missing(path) or (path in self._folders and self._folders[path].vacated_ns is not None)

    def _note_presence(self) -> None:
        """Record which folders have gone or returned. Those that go come first, so that no kill makes them overlap."""
        now_ns = time.time_ns()
        present = dict.fromkeys(self._named.in_use)
        for path, folder in list(self._folders.items()):
            if path in present or not (is_missing(path) or is_empty_folder(path)):
                present[path] = None
            elif folder.vacated_ns is None:
                self._save(replace(folder, vacated_ns=now_ns))
        for path in present:
            if path not in self._folders or self._folders[path].vacated_ns is not None:
                self._save(RecordedFolder(path, since_ns=now_ns))

    def _add_unrecorded_folder(self, entry: RecordedInput) -> None:
        """Take the folder that an entry's label starts from, since runs before version 4 of the record named none."""
        path = self._named.recorded_path(entry.source)
        folder = path.removesuffix(f"/{entry.label}")
        if folder != path and self._folders.keys().isdisjoint(folders_above(path)) and is_missing(folder or "/"):
            self._save(RecordedFolder(folder, since_ns=0, vacated_ns=0))

    def _vacated_above(self, source: str) -> list[RecordedFolder]:
        """The recorded folders on a file's path that are missing or empty, from the outermost."""
        above = reversed(folders_above(self._named.recorded_path(source)))
        recorded = (self._folders[path] for path in above if path in self._folders)
        return [folder for folder in recorded if folder.vacated_ns is not None]

    def _last_place(self, folder: RecordedFolder) -> RecordedFolder:
        """Follow a folder's moves. They form no circle, because a folder that returns forgets its move."""
        while folder.moved_to is not None:
            folder = self._folders[folder.moved_to]
        return folder

    def _destination(self, folder: RecordedFolder) -> str | None:
        """Where a folder has moved to, if the run names that or a folder above it."""
        last = self._last_place(folder)
        is_named = last.vacated_ns is None and self._named.argument_for(last.path) is not None
        return last.path if is_named else None

    def _by_named_folder(self, inputs: Iterable[Input]) -> dict[str, set[Input]]:
        found: dict[str, set[Input]] = {folder: set() for folder in self._named.in_use}
        for item in inputs:
            if item.source in self._named.paths:
                above = folders_above(item.source) + folders_above(self._named.paths[item.source])
                for folder in found.keys() & above:
                    found[folder].add(item)
        return found

    def _save(self, folder: RecordedFolder) -> None:
        self._folders[folder.path] = folder
        self._places.save_folder(folder)


def _has_most(recorded: Sequence[RecordedInput], arrivals: Collection[Input], contents: Mapping[Input, str]) -> bool:
    """Whether most of the recorded files have a successor. One namesake stands for only one of them."""
    arrived = {contents.get(item) for item in arrivals}
    changed = Counter(bare_name(entry.source) for entry in recorded if entry.content not in arrived)
    without_successor = changed - Counter(bare_name(item.label) for item in arrivals)
    return 2 * without_successor.total() < len(recorded)
