"""Owns the places of the tag `local-only`: whatever is at or below one gets the tag, for any server and token.

A place is remembered in the logs, or is a folder with a mark. A run never remembers a mark that it meets, so that
removing the mark ends its place for everyone.
"""

import os
import time
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Final

from parsegate.cli.local_memory.files import File, folder_paths
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.inodes import Inode, read_inode
from parsegate.cli.local_memory.log import Exclusion, LocalLog, Place
from parsegate.cli.local_memory.marks import Marks, describe_failed_search, is_marked
from parsegate.cli.local_memory.place_moves import OutputFolder, PlaceMoves, is_within, list_names
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.cli.parse.inputs.exclude_patterns import is_excluded_below

SAMPLE_FILES: Final = 100
"""Enough to tell whether most of a folder's files are in another one."""
MAX_INODES: Final = 20
"""A folder that is restored or cloned every night would otherwise collect them for ever."""
Identity = tuple[int, int]


class Places:
    """The places that one command finds and makes. A dry run changes nothing.

    Args:
        record: the output folder's log.

    Attributes:
        made: by this command.
        moves: the former path of each folder to which `find` has followed a place.
        gone: the places that the command should have found, and could not follow.
        only_marked: the contents that `find` saw in a marked folder, and nowhere outside a place.
    """

    def __init__(self, home: HomeLog, record: LocalLog | None = None, *, dry_run: bool = False) -> None:
        self.made: list[Place] = []
        self.moves: dict[str, str] = {}
        self.gone: list[Place] = []
        self.only_marked: set[str] = set()
        self._home = home
        self._logs = [log for log in (record, home) if log is not None]
        self._marks = Marks()
        self._dry_run = dry_run
        self._now_ns = time.time_ns()
        stored = [log.folder_places() for log in self._logs]
        self._recorded = set() if record is None else {place.path for place in stored[0]}
        self._folders = merge(place for places in stored for place in places)
        self._in_view: set[str] = set()
        self._found: dict[File, list[Place]] = defaultdict(list)
        self._has_remembered = False
        self._rests: dict[str, dict[File, str]] = defaultdict(dict)
        for log, places in zip(self._logs, stored, strict=True):
            self._pass_on_ends(log, places, self._folders)

    def make(self, folders: Sequence[str], files: Iterable[File], patterns: Sequence[str] = ()) -> None:
        """Record the folders that a run with the tag names, and its files that are in none of them."""
        made: list[Place] = []
        for argument in folders:
            paths = folder_paths(argument)
            exclusion = Exclusion(list(map(os.path.expanduser, patterns)), argument, os.getcwd())
            made += [self._tag_folder(path, paths[-1], exclusion) for path in paths]
        named = {place.path for place in made}
        for file in files:
            if file.is_named or not any(is_within(path, named) for path in file.paths):
                made += [Place(path, file.paths[-1], False, True, self._now_ns) for path in file.paths]
        self.made = self._outlasting(made)
        self._folders |= {place.path: place for place in self.made if place.is_folder}
        self._save(self.made)

    def check_marks(self, files: Iterable[File]) -> dict[File, str]:
        """Return the files for which a mark cannot be ruled out, each with the cause. They must not be parsed."""
        problems = {}
        for file in files:
            try:
                list(self._marks.above(file))
            except OSError as error:
                problems[file] = describe_failed_search(error)
        return problems

    def find(
        self, files: Collection[File], folders: Sequence[str] = (), output: OutputFolder | None = None
    ) -> Mapping[File, Sequence[Place]]:
        """Return the files that are in a place, after following the places that have moved. See `check_marks`.

        Args:
            folders: those that the command names.
        """
        files = [file for file in files if file.paths]
        named = {path for folder in folders for path in folder_paths(folder)}
        self._find_in_folders(files)
        self._follow_moves(files, named, output)
        if self.moves:
            self._find_in_folders(files)
        self._find_file_places(files)
        self._find_copies(files)
        self._find_hard_links([file for file in files if file not in self._found])
        self._has_remembered = bool(self._found)
        marked = self._find_marked(files)
        outside = {file.content for file in files if file not in self._found}
        self.only_marked = {file.content for file in marked} - outside
        return self._found

    def is_placed_since(self, file: File) -> bool:
        """Whether a file has got a mark or a place since `find` was given it. This is thread-safe."""
        if file in self._found or not file.paths:
            return False
        return Places(self._home, dry_run=True)._covers(file, self._folders.values())

    def cover_copies(self, found: Mapping[File, Sequence[Place]]) -> None:
        """Make the present contents of the places that this command has `made` a part of them, wherever they are."""
        contents: dict[str, set[str]] = defaultdict(set)
        for file, places in found.items():
            for place in places if file.content else ():
                contents[place.path].add(file.content)
        for place in self.made:
            self._home.save_contents(place, contents[place.path])

    def note_contents(self, private: Collection[File]) -> None:
        """Record what the folders in view hold, to recognize them after a move. `private` files have the tag."""
        seen = []
        for path in self._in_view:
            place = self._folders[path]
            names = list_names(path)
            if not names:
                seen.append(place)  # It may be a drive that is not mounted.
                continue
            current = {rest: file.content for file, rest in self._rests[path].items() if file in private}
            earlier = {rest: old for rest, old in place.sample.items() if os.path.lexists(os.path.join(path, rest))}
            by_hash = sorted((content, rest) for rest, content in (earlier | current).items() if content)
            sample = {rest: content for content, rest in by_hash[:SAMPLE_FILES]}
            place = replace(place, seen_ns=self._now_ns, names=sorted(names), sample=sample, has_moved=False)
            seen.append(_with_present_inode(place))
        self._save(seen)

    @property
    def gone_from_record(self) -> list[Place]:
        """Those of `gone` that the output folder had."""
        return [place for place in self.gone if place.path in self._recorded]

    @property
    def is_in_use(self) -> bool:
        """Whether the command has saved a place."""
        return bool(self.made or self._in_view or self._has_remembered) and not self._dry_run

    def find_unmarked(self) -> list[Place]:
        """The remembered folders in view that no mark covers. An empty one may be a drive that is not mounted."""
        made = {place.path for place in self.made if place.is_folder}
        present = (path for path in sorted(self._in_view | made) if path in made or list_names(path))
        return [self._folders[path] for path in present if not is_marked(path)]

    def _covers(self, file: File, known: Iterable[Place]) -> bool:
        """Like `find`, without its searches for moved folders and hard links, which are too slow for each job."""
        self._folders = merge([*known, *self._folders.values()])
        for search in (self._find_in_folders, self._find_file_places, self._find_copies, self._find_marked):
            search([file])
        return bool(self._found or self.check_marks([file]))

    def _tag_folder(self, path: str, origin: str, exclusion: Exclusion) -> Place:
        place = self._folders.get(path)
        if place is None or not place.is_on:
            place = Place(path, origin, True, True, self._now_ns)
        exclusions = _combine(place.exclusions, [exclusion])
        return _with_present_inode(replace(place, time_ns=self._now_ns, exclusions=exclusions))

    def _outlasting(self, places: Sequence[Place]) -> list[Place]:
        """Give new places a time after all that they replace, which a fast clock may have written."""
        paths, origins = {place.path for place in places}, {place.origin for place in places}
        stored = (place for log in self._logs for place in (*log.places_at(paths), *log.places_from(origins)))
        time_ns = time_after(stored, self._now_ns)
        return [replace(place, time_ns=time_ns) for place in places]

    def _find_marked(self, files: Iterable[File]) -> list[File]:
        """Add the files that are in a marked folder, and return them."""
        place_of = cache(marked_place)
        marked = []
        for file in files:
            with suppress(OSError):  # `check_marks` reports it.
                for folder in self._marks.above(file):
                    self._found[file].append(place_of(folder))
                    marked.append(file)
        return marked

    def _find_copies(self, files: Collection[File]) -> None:
        """Find the files elsewhere with a content that `cover_copies` has recorded."""
        pairs = self._home.places_with(file.content for file in files)
        if not pairs:
            return
        paths = {path for _, path in pairs}
        places = merge(place for log in self._logs for place in log.places_at(paths))
        covering: dict[str, list[Place]] = defaultdict(list)
        for content, path in pairs:
            if path in places and places[path].is_on:
                covering[content].append(places[path])
        for file in files:
            if file.content in covering and file not in self._found:
                self._found[file] += covering[file.content]

    def _find_in_folders(self, files: Iterable[File]) -> None:
        """Compare the folders themselves, so that no link, mount or letter case hides a place."""
        places: dict[Identity | str, list[Place]] = defaultdict(list)
        for place in self._active_folders():
            places[_identify(place.path) or place.path].append(place)

        @cache
        def places_above(folder: str) -> list[tuple[Place, str]]:
            """Each place at or above a folder, with the path that leads to it."""
            here = [(place, folder) for place in places.get(_identify(folder or "/") or folder, ())]
            return here + places_above(folder.rpartition("/")[0]) if folder else here

        for file in files if places else ():
            for path in file.paths:
                for place, top in places_above(path.rpartition("/")[0]):
                    rest = path[len(top) + 1 :]
                    self._in_view.add(place.path)
                    if file not in self._rests[place.path] and not _is_excluded(place, rest):
                        self._rests[place.path][file] = rest
                        self._found[file].append(place)

    def _follow_moves(self, files: Collection[File], named: Collection[str], output: OutputFolder | None) -> None:
        moves = PlaceMoves(files, named, output)
        for place in self._active_folders():
            for own_folder, inode in moves.find_own_folders(place):
                self._move(self._folders[place.path], own_folder, inode)
        for place in self._active_folders():
            is_in_view = place.path in self._in_view or place.path in named or is_within(place.path, named)
            is_present = os.path.isdir(place.path)
            if is_in_view and is_present:
                self._in_view.add(place.path)
                continue
            is_recorded = place.path in self._recorded
            folder = None if place.has_moved else moves.find_successor(place, is_recorded=is_recorded)
            if folder is not None:
                self._move(place, folder)
            elif not is_present and not place.has_moved and (is_in_view or is_recorded):
                self.gone.append(place)

    def _move(self, place: Place, folder: str, inode: Inode | None = None) -> None:
        """The old path stays a place too, since the drive may return there. It passes on the folder's `inode`."""
        other_inodes = [one for one in place.inodes if one != inode]
        has_moved = place.has_moved or not list_names(place.path)
        changed = [replace(place, has_moved=has_moved, inodes=other_inodes)]
        if folder not in self._folders or self._folders[folder].time_ns < place.time_ns:
            changed.append(_with_present_inode(replace(place, path=folder, has_moved=False, inodes=[])))
            self.moves[folder] = place.path
            self._in_view.add(folder)
        self._folders |= {one.path: one for one in changed}
        self._save(changed)

    def _find_file_places(self, files: Collection[File]) -> None:
        by_path = {path: file for file in files for path in file.paths}
        stored = [[place for place in log.places_at(by_path) if not place.is_folder] for log in self._logs]
        merged = merge(place for places in stored for place in places)
        active = [place for place in merged.values() if place.is_on]
        for log, places in zip(self._logs, stored, strict=True):
            self._pass_on_ends(log, places, merged)
            known = {place.path: place for place in places}
            if not self._dry_run:
                log.save_places(place for place in active if known.get(place.path) != place)
        for file in files if active else ():
            for path in file.paths:
                if path in merged and merged[path].is_on:
                    self._found[file].append(merged[path])

    def _find_hard_links(self, files: Collection[File]) -> None:
        """A hard link shows no sign of its other paths, so the places are searched for it."""
        linked: dict[Identity, list[File]] = defaultdict(list)
        for file in files if any(log.has_places() for log in self._logs) else ():
            if identity := _identify(file.paths[-1], min_links=2):
                linked[identity].append(file)
        places = merge(place for log in self._logs for place in log.all_places()) if linked else {}
        for place in places.values():
            for path in _files_of(place) if place.is_on else ():
                for file in linked.get(_identify(path) or (0, 0), ()):
                    self._found[file].append(place)

    def _active_folders(self) -> list[Place]:
        return [place for place in self._folders.values() if place.is_on]

    def _pass_on_ends(self, log: LocalLog, stored: Iterable[Place], merged: Mapping[str, Place]) -> None:
        if not self._dry_run:
            log.save_places(merged[place.path] for place in stored if place.is_on and not merged[place.path].is_on)

    def _save(self, places: Collection[Place]) -> None:
        for log in () if self._dry_run else self._logs:
            log.save_places(places)


def merge(places: Iterable[Place]) -> dict[str, Place]:
    """Keep the latest fact for each path. The end of a place also ends the earlier ones with its origin."""
    merged: dict[str, Place] = {}
    ends: dict[str, int] = {}
    for place in sorted(places, key=lambda one: (one.time_ns, one.seen_ns, one.has_moved)):
        earlier = merged.get(place.path)
        merged[place.path] = place
        if not place.is_on:
            ends[place.origin] = place.time_ns
        elif place.is_folder and earlier is not None and earlier.is_on:
            merged[place.path] = replace(place, exclusions=_combine(earlier.exclusions, place.exclusions))
    for path, place in merged.items():
        if place.is_on and ends.get(place.origin, 0) > place.time_ns:
            merged[path] = ended(place, ends[place.origin])
    return merged


def time_after(places: Iterable[Place], now_ns: int) -> int:
    """The time for a fact that must replace these."""
    return max([now_ns, *(place.time_ns + 1 for place in places)])


def marked_place(folder: str) -> Place:
    """The place that a mark makes."""
    return Place(folder, os.path.realpath(folder), is_folder=True, is_on=True, time_ns=0)


def ended(place: Place, time_ns: int) -> Place:
    return Place(place.path, place.origin, place.is_folder, is_on=False, time_ns=time_ns)


def find_public_copies(
    contents: Collection[str], server: ServerChoices, paid: Collection[str], routed: Collection[str] | None
) -> set[str]:
    """Return the contents that a place does not tag, because a paid run has parsed them. A tag would bind the original.

    Args:
        paid, routed: the output folder's own results. `routed` is None in a run without routing, which would upload
            the pages that routing has kept local so far.
    """
    server.ask_for_results(contents)
    parsed = {*paid, *server.bought} if routed is None else {*paid, *server.bought, *routed, *server.routed}
    return parsed.intersection(contents)


def _with_present_inode(place: Place) -> Place:
    """An earlier folder's inode is kept only with its time of birth, because the sample no longer confirms it."""
    present = read_inode(place.path)
    if present is None:
        return place
    earlier = [inode for inode in place.inodes if inode != present and inode.born_ns]
    return replace(place, inodes=[*earlier, present][-MAX_INODES:])


def _combine(first: Sequence[Exclusion], second: Sequence[Exclusion]) -> list[Exclusion]:
    distinct = {(tuple(one.patterns), one.argument): one for one in (*first, *second)}
    return [one for one in distinct.values() if not one.patterns][:1] or list(distinct.values())


def _is_excluded(place: Place, rest: str) -> bool:
    return all(is_excluded_below(*exclusion, rest) for exclusion in place.exclusions)


def _files_of(place: Place) -> Iterator[str]:
    if not place.is_folder:
        yield place.path
    for folder, _, names in os.walk(place.path):
        paths = (os.path.join(folder, name) for name in names)
        yield from (path for path in paths if not _is_excluded(place, os.path.relpath(path, place.path)))


def _identify(path: str, min_links: int = 0) -> Identity | None:
    """None if the path cannot be read, or its file system numbers nothing."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return (status.st_dev, status.st_ino) if status.st_ino and status.st_nlink >= min_links else None
