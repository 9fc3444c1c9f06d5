"""The record, kept in the output folder, of each input's job and of the files written for it."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sqlite3
import threading
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field
from enum import IntEnum
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

from domain.errors import StoreUnavailable
from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.states import FINAL, JobState
from parsegate.runtime.data_folder import wait_for_lock

STATE_FOLDER: Final = ".parsegate"
FIRST_VERSION: Final = 1
VERSION: Final = 2
"""A record gets it with its first local-only input. An earlier release, which would upload that, then refuses it."""
_SCHEMA: Final = """
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    CREATE TABLE IF NOT EXISTS folder (id TEXT NOT NULL);
    CREATE TABLE IF NOT EXISTS entries (name TEXT PRIMARY KEY, source BLOB, label BLOB, fingerprint TEXT, entry TEXT);
    CREATE INDEX IF NOT EXISTS entries_by_source ON entries (source);
    CREATE INDEX IF NOT EXISTS entries_by_label ON entries (label);
    CREATE INDEX IF NOT EXISTS entries_by_fingerprint ON entries (fingerprint);
    CREATE TABLE IF NOT EXISTS files (path TEXT, sha256 TEXT, name TEXT, PRIMARY KEY (path, sha256));
    CREATE INDEX IF NOT EXISTS files_by_name ON files (name);
    CREATE TABLE IF NOT EXISTS local_only (source BLOB, label BLOB, content TEXT, PRIMARY KEY (source, content));
    CREATE INDEX IF NOT EXISTS local_only_by_label ON local_only (label);
    CREATE INDEX IF NOT EXISTS local_only_by_content ON local_only (content);
"""


class Origin(IntEnum):
    """What parses a document. A result is replaced when a higher origin is available, and never by a lower one."""

    LOCAL_PARSER = 0
    SIMULATOR = 1
    LOOPBACK_PROVIDER = 2
    """A provider on the server's own host. In earlier releases, that included `parsegate simulator`."""
    PROVIDER = 3


@dataclass
class Entry:
    """An input and its latest job.

    Args:
        name: the path of its outputs within the output folder, without a suffix.
        source: see `Input.source`.
        label: see `Input.label`.
        fingerprint: a hash of the content, a space, and a hash of the options that affect the result.
        generation: part of the idempotency key. It is raised when the same request needs a new job.
        origin: an `Origin`: of the result, or of the server while there is no result.
        server: the URL or data folder of the server that has the job.
        outputs: the paths that were written from this job, by format.
        result_fingerprint: like `fingerprint`, but without the options that had no effect on the completed job.
        remaining_pages: the pages that a truncated result lacks.
        rest_job_id: a retry for the pages that the result lacks. It replaces `job_id` once it completes.
        local_version: the result has no page from an earlier local parser than this. Earlier releases did not say.
    """

    name: str
    source: str
    label: str
    fingerprint: str = ""
    generation: int = 0
    origin: int = Origin.LOCAL_PARSER
    server: str = ""
    document_id: str | None = None
    job_id: str | None = None
    state: JobState | None = None
    reason: str | None = None
    warnings: list[str] = field(default_factory=list)
    outputs: dict[str, list[str]] = field(default_factory=dict)
    result_fingerprint: str = ""
    parsed_pages: int = 0
    remaining_pages: str | None = None
    rest_job_id: str | None = None
    local_version: int = FIRST_LOCAL_VERSION

    def __post_init__(self) -> None:
        if self.state is not None:
            self.state = JobState(self.state)  # The record stores its value.

    @property
    def is_unfinished(self) -> bool:
        """Whether there is a job that no run has seen end."""
        return self.job_id is not None and self.state not in FINAL

    @property
    def has_failed(self) -> bool:
        """Whether the job has ended without a result."""
        return self.state in FINAL and self.state != JobState.COMPLETED

    @property
    def has_gaps(self) -> bool:
        """Whether there is a result that lacks something, which the server may have or get by now."""
        return self.state == JobState.COMPLETED and bool(self.warnings)

    @property
    def may_be_outdated(self) -> bool:
        """Whether there is a result that may have pages from an earlier local parser."""
        return self.state == JobState.COMPLETED and self.local_version < LOCAL_VERSION

    def forget_job(self) -> None:
        self.document_id = self.job_id = self.state = self.reason = None
        self.warnings, self.outputs = [], {}
        self.remaining_pages = self.rest_job_id = None
        self.result_fingerprint = ""


class Manifest:
    """An output folder's record. Thread-safe. Methods raise `StoreUnavailable` if it cannot be read or written."""

    def __init__(self, folder: Path, database: sqlite3.Connection) -> None:
        self.folder, self.scratch = folder, folder / STATE_FOLDER / "tmp"
        self._database, self._lock = database, threading.Lock()
        self._run("INSERT INTO folder SELECT ? WHERE NOT EXISTS (SELECT 1 FROM folder)", uuid4().hex)
        self.folder_id: str = self._run("SELECT id FROM folder")[0][0]

    def save(self, entry: Entry) -> None:
        row = entry.name, os.fsencode(entry.source), os.fsencode(entry.label), entry.fingerprint
        self._run("INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?, ?)", *row, json.dumps(asdict(entry)))

    def names(self) -> list[str]:
        return [name for (name,) in self._run("SELECT name FROM entries")]

    def by_source(self, source: str) -> Entry | None:
        return next(iter(self._entries("source = ?", os.fsencode(source))), None)

    def by_label(self, label: str) -> list[Entry]:
        return self._entries("label = ?", os.fsencode(label))

    def by_content(self, content: str) -> list[Entry]:
        """Find the entries of a file and its copies, whatever their options."""
        # A range can use the index, and "!" is the character after the space.
        return self._entries("fingerprint > ? AND fingerprint < ?", f"{content} ", f"{content}!")

    def add_local_only(self, source: str, label: str, content: str) -> None:
        """Record for good that an input must not be uploaded."""
        self._run(f"PRAGMA user_version = {VERSION}")
        self._run("INSERT OR IGNORE INTO local_only VALUES (?, ?, ?)", os.fsencode(source), os.fsencode(label), content)

    def is_local_only(self, source: str, label: str, content: str) -> bool:
        """Whether an input is one that must not be uploaded, or a copy, a later version or a moved version of one."""
        if self._run("SELECT 1 FROM local_only WHERE source = ? OR content = ?", os.fsencode(source), content):
            return True
        namesakes = self._run("SELECT source FROM local_only WHERE label = ?", os.fsencode(label))
        return any(os.path.isabs(path) and not os.path.exists(path) for (path,) in namesakes)

    def completed(self, fingerprint: str, origin: Origin) -> Entry | None:
        """Find an entry with a result for this fingerprint, from this origin or a higher one."""
        condition = "json_extract(entry, '$.state') = 'completed' AND json_extract(entry, '$.origin') >= ?"
        return next(iter(self._entries(f"fingerprint = ? AND {condition} LIMIT 1", fingerprint, origin)), None)

    def add_file(self, name: str, path: str, sha256: str) -> None:
        """Record a file before it is put in place, so that a crash cannot make it look like the user's."""
        self._run("INSERT OR IGNORE INTO files VALUES (?, ?, ?)", path, sha256, name)

    def remove_file(self, path: str) -> None:
        self._run("DELETE FROM files WHERE path = ?", path)

    def files(self, name: str) -> list[str]:
        return [path for (path,) in self._run("SELECT DISTINCT path FROM files WHERE name = ?", name)]

    def hashes(self, path: str) -> set[str]:
        """Return the hashes of all contents that were written to a path."""
        return {sha256 for (sha256,) in self._run("SELECT sha256 FROM files WHERE path = ?", path)}

    def is_output(self, path: Path) -> bool:
        """Whether an absolute path without symbolic links is one that results were written to."""
        if not path.is_relative_to(self.folder):
            return False
        return bool(self.hashes(os.fsencode(path.relative_to(self.folder)).decode(errors="replace")))

    def close(self) -> None:
        with self._lock:
            self._database.close()

    def _entries(self, condition: str, *values: object) -> list[Entry]:
        rows = self._run(f"SELECT entry FROM entries WHERE {condition}", *values)  # noqa: S608 - values are bound
        return [Entry(**json.loads(text)) for (text,) in rows]

    def _run(self, statement: str, *values: object) -> list[Any]:
        with self._lock, _reporting_errors(self.folder):
            return self._database.execute(statement, values).fetchall()


@contextlib.contextmanager
def open_manifest(folder: Path, note: Callable[[str], None]) -> Iterator[Manifest]:
    """Create and lock an output folder, waiting for any other run that uses it. Raises `StoreUnavailable`."""
    state = folder / STATE_FOLDER
    with contextlib.ExitStack() as stack:
        with _reporting_errors(folder):
            state.mkdir(parents=True, exist_ok=True)
            lock = stack.enter_context((state / "lock").open("a"))
            wait_for_lock(lock, lambda: note(f"Waiting for another 'parsegate parse' that writes to {folder}."))
            database = sqlite3.connect(state / "manifest.db", isolation_level=None, check_same_thread=False)
            with contextlib.ExitStack() as on_error:
                on_error.callback(database.close)
                # WAL then needs no shared memory, which network file systems lack.
                database.execute("PRAGMA locking_mode = EXCLUSIVE")
                [version] = database.execute("PRAGMA user_version").fetchone()
                if version > VERSION:
                    raise StoreUnavailable(f"A newer Parsegate wrote {folder}. Upgrade, or use another output folder.")
                database.executescript(_SCHEMA)
                if version < FIRST_VERSION:
                    database.execute(f"PRAGMA user_version = {FIRST_VERSION}")
                manifest = Manifest(folder.resolve(), database)
                on_error.pop_all()
            stack.callback(manifest.close)
            manifest.scratch.mkdir(exist_ok=True)
        stack.callback(shutil.rmtree, manifest.scratch, ignore_errors=True)
        yield manifest


@contextlib.contextmanager
def _reporting_errors(folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StoreUnavailable(f"Cannot use the output folder {folder}: {error.strerror}.") from error
    except sqlite3.Error as error:
        raise StoreUnavailable(
            f"Cannot use the record of results in {folder / STATE_FOLDER}: {error}. "
            "Free some disk space, restore the record, or use another output folder."
        ) from error
