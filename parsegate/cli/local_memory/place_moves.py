"""Finds the folder that a tagged one has become, after it was renamed or its drive was mounted elsewhere."""

import hashlib
import os
from collections import defaultdict
from collections.abc import Collection, Container, Iterator
from functools import cache, cached_property
from itertools import takewhile
from pathlib import Path
from typing import Protocol

from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.inodes import Inode, read_inode
from parsegate.cli.local_memory.log import Place


class OutputFolder(Protocol):
    """What the output folder's record knows of the drive."""

    def has_parsed_below(self, folder: str) -> bool: ...

    def was_copied_along(self, old_source: str, source: str) -> bool: ...


class PlaceMoves:
    """Searches the folders on the paths of a command's files.

    Args:
        named: the absolute paths of the folders that the command names.
    """

    def __init__(self, files: Collection[File], named: Collection[str], output: OutputFolder | None) -> None:
        self._files = files
        self._named = named
        self._output = output
        self._list = cache(list_names)

    def find_own_folders(self, place: Place) -> Iterator[tuple[str, Inode]]:
        """Yield the folders that were at a place's path and are now elsewhere, each with the inode that it has."""
        present = read_inode(place.path)
        for inode in place.inodes:
            for folder, found in self._by_inode.get(inode.number, ()) if inode != present else ():
                if found != present and self._is_confirmed(folder, found, inode, place):
                    yield folder, inode

    def find_successor(self, place: Place, *, is_recorded: bool) -> str | None:
        """Return where a place is now, given that it is missing or that the command does not look into it.

        Args:
            is_recorded: the output folder has the place, so the command probably reads the same drive as before.
        """
        is_missing = not os.path.isdir(place.path)
        may_be_unmounted = is_recorded and not self._list(place.path)
        if (is_missing or may_be_unmounted) and (folder := self._with_its_files(place)):
            return folder
        folder = self._with_its_name(place) if is_recorded and not is_within(place.path, self._named) else None
        if folder is None or self._output is None:
            return None
        if is_missing:
            has_drive_gone = not self._list(os.path.dirname(place.path)) or folder in self._named
            return folder if has_drive_gone else None
        # The place is still there, so only a copy of its drive takes it along.
        is_copy = self._output.was_copied_along(f"{place.path}/", f"{folder}/") or self._has_its_files(folder, place)
        return folder if is_copy else None

    @cached_property
    def _folders(self) -> list[str]:
        """From the innermost."""
        own = {os.path.dirname(path) for file in self._files for path in file.paths}.union(self._named)
        return sorted(own.union(str(above) for folder in own for above in Path(folder).parents), key=_depth)

    @cached_property
    def _by_inode(self) -> dict[int, list[tuple[str, Inode]]]:
        folders = defaultdict(list)
        for folder in self._folders:
            if (inode := read_inode(folder)) is not None:
                folders[inode.number].append((folder, inode))
        return folders

    def _is_confirmed(self, folder: str, found: Inode, known: Inode, place: Place) -> bool:
        """Whether a folder with a known inode's number is that folder, and not a newer one or another drive's."""
        if found.born_ns and known.born_ns:
            return found.born_ns == known.born_ns
        if is_within(place.path, {folder}):
            return False
        contents = set(place.sample.values())
        below = (file for file in self._files if any(is_within(path, {folder}) for path in file.paths))
        if any(file.content in contents for file in below):
            return True
        # The top folders of most drives have the same number, so there a name is too little.
        has_namesake = any(os.path.isfile(os.path.join(folder, rest)) for rest in place.sample)
        return has_namesake and not os.path.ismount(folder)

    def _with_its_files(self, place: Place) -> str | None:
        others = (folder for folder in self._folders if not is_within(place.path, {folder}) and folder != place.path)
        return next((one for one in others if self._has_its_files(one, place) and self._is_new(one, place)), None)

    def _with_its_name(self, place: Place) -> str | None:
        """A folder that no run has parsed, and whose path ends most like the place's. It may be empty."""
        if self._output is None:
            return None
        parts = place.path.split("/")
        below_named = [os.path.join(top, *parts[start:]) for start in range(1, len(parts)) for top in self._named]
        namesakes = [folder for folder in self._folders if os.path.basename(folder) == parts[-1]]
        folders = [folder for folder in (*below_named, *namesakes) if folder != place.path and os.path.isdir(folder)]
        new = [folder for folder in folders if not self._output.has_parsed_below(os.path.realpath(folder))]
        return max(new, key=lambda folder: _count_common_end(folder, place.path), default=None)

    def _has_its_files(self, folder: str, place: Place) -> bool:
        """Whether at least half of the sampled files are in a folder, and one of them is unchanged."""
        if self._list(folder).isdisjoint(place.names):
            return False
        paths = {os.path.join(folder, rest): content for rest, content in place.sample.items()}
        present = [path for path in paths if os.path.isfile(path)]
        return 2 * len(present) >= len(paths) and any(_hash(path) == paths[path] for path in present)

    def _is_new(self, folder: str, place: Place) -> bool:
        """Whether a folder held nothing else when the place was last seen. Otherwise its files were only moved in."""
        others = self._list(folder).difference(place.names)
        return all(_changed_ns(os.path.join(folder, name)) >= place.seen_ns for name in others)


def is_within(path: str, folders: Container[str]) -> bool:
    """Whether an absolute path is below one of the folders."""
    while path:
        path = path.rpartition("/")[0]
        if (path or "/") in folders:
            return True
    return False


def list_names(folder: str) -> frozenset[str]:
    """The names in a folder, apart from hidden ones. One that cannot be read has none."""
    try:
        return frozenset(name for name in os.listdir(folder) if not name.startswith("."))
    except OSError:
        return frozenset()


def _depth(folder: str) -> tuple[int, str]:
    return -folder.count("/"), folder


def _count_common_end(first: str, second: str) -> int:
    pairs = zip(reversed(first.split("/")), reversed(second.split("/")), strict=False)
    return len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))


def _changed_ns(path: str) -> int:
    try:
        return os.lstat(path).st_ctime_ns
    except OSError:
        return 0


def _hash(path: str) -> str | None:
    try:
        with open(path, "rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError:
        return None
