"""The tables of choices and places, which the home directory and an output folder's record have alike."""

import json
import os
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from parsegate.cli.local_memory.inodes import Inode

SCHEMA: Final = """
    CREATE TABLE IF NOT EXISTS choices (
        key TEXT PRIMARY KEY, is_on INTEGER, time_ns INTEGER, content TEXT
    ) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS choices_by_content ON choices (content);
    CREATE TABLE IF NOT EXISTS places (
        key TEXT PRIMARY KEY, origin TEXT, is_folder INTEGER, is_on INTEGER, time_ns INTEGER, details TEXT
    );
    CREATE INDEX IF NOT EXISTS places_by_origin ON places (origin);
    CREATE INDEX IF NOT EXISTS folder_places ON places (key) WHERE is_folder;
    CREATE TABLE IF NOT EXISTS place_inodes (key TEXT PRIMARY KEY, time_ns INTEGER, inodes TEXT);
    CREATE TABLE IF NOT EXISTS place_contents (content TEXT, place TEXT, PRIMARY KEY (content, place)) WITHOUT ROWID;
"""
"""A key is a file's hash, or an absolute path as a JSON string, since a path need not be valid UTF-8.

An earlier release may share the home directory, and fails on a column or a detail that it does not know. So each new
kind of fact gets a table of its own.
"""
_AMONG: Final = "IN (SELECT value FROM json_each(?))"
Run = Callable[..., list[Any]]


class Fact(NamedTuple):
    """That local mode was chosen for a content or a path, or that the choice has ended.

    Attributes:
        time_ns: 0 if that is not known, so that any other fact is later.
        content: for a path, the hash of its latest version that stayed local. Empty if there is none to buy.
    """

    is_on: bool
    time_ns: int
    content: str = ""


class Exclusion(NamedTuple):
    """The ``--exclude`` patterns of a run that tagged a folder, with the folder as that run named it."""

    patterns: list[str]
    argument: str
    working_directory: str


@dataclass(frozen=True, slots=True)
class Place:
    """A file or a folder that a run named with the tag.

    Args:
        origin: the path that was tagged. A place shares it with its other spellings, and with the folders it moved to.
        time_ns: when it was last tagged, or when it was removed.
        exclusions: of each run that tagged the folder. Only what they all left out is no part of the place.
        seen_ns: when a run last found the folder, and noted its `names` and `sample`.
        names: of the folder's files and subfolders.
        sample: the hashes of some of its files, by their path within it.
        has_moved: a run has followed it to another folder, and none has found it here since.
        inodes: of the folders that have been at this path, unless a run has followed them. The latest is last.
    """

    path: str
    origin: str
    is_folder: bool
    is_on: bool
    time_ns: int
    exclusions: list[Exclusion] = field(default_factory=list)
    seen_ns: int = 0
    names: list[str] = field(default_factory=list)
    sample: dict[str, str] = field(default_factory=dict)
    has_moved: bool = False
    inodes: list[Inode] = field(default_factory=list)

    @property
    def is_mark(self) -> bool:
        """Whether a mark makes it. Such a place has no time, because no log has it."""
        return not self.time_ns

    @property
    def has_left(self) -> bool:
        """Whether this is only the former path of a folder."""
        return self.has_moved and not os.path.isdir(self.path)


_DETAILS: Final = ("exclusions", "seen_ns", "names", "sample", "has_moved")


def path_key(path: str) -> str:
    return json.dumps(path)


class LocalLog:
    """One copy of the tables. A write never replaces a later fact.

    Args:
        read, write: execute a statement with its values, and return the rows.
    """

    def __init__(self, read: Run, write: Run) -> None:
        self._read = read
        self._write = write

    def facts(self, keys: Collection[str]) -> dict[str, Fact]:
        rows = self._find("choices", "key", keys)
        return {key: Fact(bool(is_on), time_ns, content) for key, is_on, time_ns, content in rows}

    def missing_paths(self, contents: Collection[str]) -> dict[str, Fact]:
        """The facts of the chosen paths that last had one of these contents, and no longer exist."""
        rows = self._find("choices", "content", filter(None, contents)) if contents else []
        facts = {key: Fact(bool(is_on), time_ns, content) for key, is_on, time_ns, content in rows}
        return {key: fact for key, fact in facts.items() if fact.is_on and not os.path.lexists(json.loads(key))}

    def chosen_contents(self) -> set[str]:
        return {key for (key,) in self._read("SELECT key FROM choices WHERE is_on AND key NOT LIKE '\"%'")}

    def chosen_paths(self) -> dict[str, Fact]:
        rows = self._read("SELECT key, time_ns, content FROM choices WHERE is_on AND key LIKE '\"%'")
        return {json.loads(key): Fact(True, time_ns, content) for key, time_ns, content in rows}

    def save_facts(self, facts: Mapping[str, Fact]) -> None:
        self._save("choices", ("is_on", "time_ns", "content"), [(key, *fact) for key, fact in facts.items()])

    def has_places(self) -> bool:
        return bool(self._read("SELECT 1 FROM places LIMIT 1"))

    def folder_places(self) -> list[Place]:
        return self._decode(self._read("SELECT * FROM places WHERE is_folder"))

    def places_at(self, paths: Iterable[str]) -> list[Place]:
        return self._decode(self._find("places", "key", map(path_key, paths)))

    def places_from(self, origins: Iterable[str]) -> list[Place]:
        return self._decode(self._find("places", "origin", map(path_key, origins)))

    def all_places(self) -> list[Place]:
        return self._decode(self._read("SELECT * FROM places"))

    def save_places(self, places: Iterable[Place]) -> None:
        places = list(places)
        self._save("places", ("origin", "is_folder", "is_on", "time_ns", "details"), list(map(_encode, places)))
        folders = (place for place in places if place.is_folder)
        rows = [(path_key(place.path), place.time_ns, json.dumps(place.inodes)) for place in folders]
        self._save("place_inodes", ("time_ns", "inodes"), rows)

    def places_with(self, contents: Iterable[str]) -> list[tuple[str, str]]:
        """Pair each of the contents with the path of each place for which `save_contents` has recorded it."""
        return [(content, json.loads(key)) for content, key in self._find("place_contents", "content", contents)]

    def save_contents(self, place: Place, contents: Collection[str]) -> None:
        statement = "INSERT OR IGNORE INTO place_contents SELECT value, ? FROM json_each(?)"
        self._write(statement, path_key(place.path), json.dumps(list(contents)))

    def forget_contents(self, places: Iterable[Place]) -> None:
        keys = [path_key(place.path) for place in places]
        self._write(f"DELETE FROM place_contents WHERE place {_AMONG}", json.dumps(keys))  # noqa: S608 - a constant

    def _decode(self, rows: list[Any]) -> list[Place]:
        folder_keys = [key for key, _, is_folder, *_ in rows if is_folder]
        inodes = {key: text for key, _, text in self._find("place_inodes", "key", folder_keys)} if folder_keys else {}
        places = []
        for key, origin, is_folder, is_on, time_ns, text in rows:
            details = json.loads(text) if is_folder else {}
            details["exclusions"] = [Exclusion(*values) for values in details.get("exclusions", ())]
            if is_on and key in inodes:
                details["inodes"] = [Inode(*values) for values in json.loads(inodes[key])]
            places.append(Place(json.loads(key), json.loads(origin), bool(is_folder), bool(is_on), time_ns, **details))
        return places

    def _find(self, table: str, column: str, values: Iterable[str]) -> list[Any]:
        if not self._has_rows(table):
            return []
        return self._read(f"SELECT * FROM {table} WHERE {column} {_AMONG}", json.dumps(list(values)))  # noqa: S608

    def _has_rows(self, table: str) -> bool:
        """A log that only an earlier release has written lacks the newer tables."""
        if not self._read("SELECT 1 FROM sqlite_master WHERE name = ?", table):
            return False
        return bool(self._read(f"SELECT 1 FROM {table} LIMIT 1"))  # noqa: S608 - the names are constants

    def _save(self, table: str, columns: tuple[str, ...], rows: list[tuple[Any, ...]]) -> None:
        """Write the rows, each a key and the `columns`, in one statement. So a crash leaves all of them or none."""
        if not rows:
            return
        values = ", ".join(f"json_extract(value, '$[{number}]')" for number in range(1 + len(columns)))
        changes = ", ".join(f"{column} = excluded.{column}" for column in columns)
        self._write(
            f"INSERT INTO {table} SELECT {values} FROM json_each(?) WHERE true "  # noqa: S608 - the names are constants
            f"ON CONFLICT (key) DO UPDATE SET {changes} WHERE excluded.time_ns >= time_ns",
            json.dumps(rows),
        )


def _encode(place: Place) -> tuple[Any, ...]:
    details = json.dumps({name: getattr(place, name) for name in _DETAILS}) if place.is_folder else None
    return path_key(place.path), path_key(place.origin), place.is_folder, place.is_on, place.time_ns, details
