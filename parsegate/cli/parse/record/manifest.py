"""The record, kept in the output folder, of each input's job and of the files written for it."""

import contextlib
import fcntl
import hashlib
import json
import os
import posixpath
import shutil
import sqlite3
import tempfile
import threading
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field, replace
from enum import IntEnum
from pathlib import Path
from typing import Any, Final, NamedTuple
from uuid import uuid4

from domain.errors import StoreUnavailable
from domain.job.documents import LONG_SHEET, NON_DOCUMENT
from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.job.states import FINAL, JobState, Provenance
from parsegate.cli.local_memory import log
from parsegate.cli.parse.record import urls
from parsegate.cli.parse.record.earlier_entries import with_current_fields
from parsegate.cli.parse.record.earlier_tables import upgrade
from parsegate.cli.parse.record.input_places import InputPlaces
from parsegate.cli.parse.record.remembered_files import GoneFiles, RememberedFiles
from parsegate.cli.parse.record.unreported_changes import UnreportedChanges
from parsegate.runtime.data_folder import wait_for_lock

STATE_FOLDER: Final = ".parsegate"
_DATABASE: Final = "manifest.db"
_LOCK: Final = "lock"
KEPT_FOLDER: Final = f"{STATE_FOLDER}/kept"
"""Has the paid results that a run is about to replace. Each is an entry whose source starts with `KEPT_SOURCE`."""
KEPT_SOURCE: Final = "kept:"
VERSION: Final = 7
"""An earlier release refuses a record with a higher version than its own."""
_SCHEMA: Final = """
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    CREATE TABLE IF NOT EXISTS folder (id TEXT NOT NULL);
    CREATE TABLE IF NOT EXISTS entries (name TEXT PRIMARY KEY, source BLOB, label BLOB, fingerprint TEXT, entry TEXT);
    CREATE INDEX IF NOT EXISTS entries_by_source ON entries (source);
    CREATE INDEX IF NOT EXISTS entries_by_fingerprint ON entries (fingerprint);
    CREATE TABLE IF NOT EXISTS files (path TEXT, sha256 TEXT, name TEXT, PRIMARY KEY (path, sha256));
    CREATE INDEX IF NOT EXISTS files_by_name ON files (name);
    CREATE TABLE IF NOT EXISTS requests (id TEXT PRIMARY KEY, entry TEXT);
    CREATE TABLE IF NOT EXISTS local_only (source BLOB, label BLOB, content TEXT, PRIMARY KEY (source, content));
    CREATE INDEX IF NOT EXISTS local_only_by_content ON local_only (content);
    CREATE TABLE IF NOT EXISTS local_guesses (source BLOB, label BLOB, content TEXT, PRIMARY KEY (source, content));
    CREATE INDEX IF NOT EXISTS local_guesses_by_content ON local_guesses (content);
    CREATE TABLE IF NOT EXISTS tag_guesses (source BLOB, label BLOB, content TEXT, PRIMARY KEY (source, content));
    CREATE INDEX IF NOT EXISTS tag_guesses_by_content ON tag_guesses (content);
    CREATE TABLE IF NOT EXISTS gone_files (source BLOB PRIMARY KEY, noticed_ns INTEGER);
    CREATE TABLE IF NOT EXISTS folders (path BLOB PRIMARY KEY, since_ns INTEGER, vacated_ns INTEGER, moved_to BLOB);
    CREATE TABLE IF NOT EXISTS linked_paths (source BLOB PRIMARY KEY, path BLOB);
    CREATE TABLE IF NOT EXISTS labels (source BLOB, label BLOB, PRIMARY KEY (source, label));
    CREATE TABLE IF NOT EXISTS features (name TEXT PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS changes (name TEXT, path TEXT, source BLOB, is_new INTEGER, PRIMARY KEY (name, path));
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
        local_version: the result is known to be current up to this version of the local parser.
        filename: the name that the job's file had, if the entry took its result from another input.
        selection: the pages that the job was asked for. Earlier releases did not say.
        is_all_local: none of the result's pages came from the provider, although `origin` may name it.
        is_local_only: the job has the tag, or needs none because the server has deleted it.
        provenance: of the result. Earlier releases did not say.
        local_kind: a key of `LOCAL_KINDS`, if the result is local because of what the file is.
        missing_pages: those that failed or are cut off. None if there are some, but their numbers were not recorded.
        encoding: the ``--encoding`` that the file was submitted with.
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
    filename: str = ""
    selection: str | None = None
    is_all_local: bool = False
    is_local_only: bool = False
    provenance: Provenance | None = None
    local_kind: str | None = None
    missing_pages: list[int] | None = field(default_factory=list)
    encoding: str | None = None

    def __post_init__(self) -> None:
        # The record stores their values.
        if self.state is not None:
            self.state = JobState(self.state)
        if self.provenance is not None:
            self.provenance = Provenance(self.provenance)

    @classmethod
    def from_json(cls, text: str) -> Entry:
        return cls(**with_current_fields(json.loads(text)))

    @property
    def content(self) -> str:
        """The hash of the file that the job is for, or its URL's `Input.source`."""
        return self.fingerprint.partition(" ")[0]

    @property
    def submitted_name(self) -> str:
        return self.filename or filename_of(self.label)

    @property
    def is_paid(self) -> bool:
        """Whether there is a result that would cost money to get again."""
        return self.state == JobState.COMPLETED and self.origin > Origin.SIMULATOR and not self.is_all_local

    @property
    def is_kept(self) -> bool:
        return self.source.startswith(KEPT_SOURCE)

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
        return self.state == JobState.COMPLETED and bool(self.warnings) and not self.has_local_kind

    @property
    def lacks_pages(self) -> bool:
        return self.missing_pages != []

    @property
    def is_non_document(self) -> bool:
        """Whether the result is local because the file is not a document."""
        return self.local_kind == NON_DOCUMENT

    @property
    def has_long_sheet(self) -> bool:
        """Whether the result is local because the provider would cut a sheet."""
        return self.local_kind == LONG_SHEET

    @property
    def has_local_kind(self) -> bool:
        """Whether the result is local because of what the file is. Nothing will add to it."""
        return self.local_kind is not None

    def lacks_encoding(self, encoding: str | None) -> bool:
        """Whether a run has an encoding for the file that its job was not given. It does not affect a paid result."""
        return encoding not in (None, self.encoding) and not self.is_paid

    def may_be_outdated(self, server_version: int) -> bool:
        """Whether there is a result that no run has found current for the server's version of the local parser."""
        return self.state == JobState.COMPLETED and self.local_version < server_version

    def forget_job(self) -> None:
        self.document_id = self.job_id = self.state = self.reason = None
        self.warnings, self.outputs = [], {}
        self.remaining_pages = self.rest_job_id = None
        self.result_fingerprint = self.filename = ""
        self.selection = None
        self.is_all_local = self.is_local_only = False
        self.provenance = self.local_kind = None
        self.missing_pages = []

    def with_job_of(self, other: Entry) -> Entry:
        """Return this input's entry for another entry's job. Nothing of that job is written yet."""
        return replace(
            other,
            name=self.name,
            source=self.source,
            label=self.label,
            filename=other.submitted_name,
            warnings=list(other.warnings),
            outputs={},
        )


class RecordedInput(NamedTuple):
    """What identifies an `Entry`. `is_parsed` means that it has a job or a result: a plan alone gives it neither."""

    name: str
    source: str
    label: str
    content: str
    is_parsed: bool


def filename_of(label: str) -> str:
    """Return an input's name as valid Unicode that fits a submission."""
    return os.fsencode(posixpath.basename(label)).decode(errors="replace")[-255:]


class Manifest:
    """An output folder's record. Thread-safe. Methods raise `StoreUnavailable` if it cannot be read or written.

    Attributes:
        local_only: the files that must never be uploaded.
        local_guesses: those that may be a tagged or a chosen file after a move and an edit, until they are bought.
        tag_guesses: those of `local_guesses` that may be one of `local_only`.
        log: the choices of local mode with their ends, and the places of the tag.
    """

    def __init__(self, folder: Path, database: sqlite3.Connection) -> None:
        self.folder, self.scratch = folder, folder / STATE_FOLDER / "tmp"
        self._database, self._lock = database, threading.Lock()
        self._run("INSERT INTO folder SELECT ? WHERE NOT EXISTS (SELECT 1 FROM folder)", uuid4().hex)
        self.folder_id: str = self._run("SELECT id FROM folder")[0][0]
        self.local_only = RememberedFiles("local_only", self._run)
        self.local_guesses = RememberedFiles("local_guesses", self._run)
        self.tag_guesses = RememberedFiles("tag_guesses", self._run)
        self.log = log.LocalLog(self._run, self._run)
        self.gone_files = GoneFiles(self._run)
        self.places = InputPlaces(self._run)
        self.changes = UnreportedChanges(self._run)
        self.urls = urls.RecordedUrls(self._run)

    def save(self, entry: Entry) -> None:
        row = entry.name, os.fsencode(entry.source), os.fsencode(entry.label), entry.fingerprint
        self._run("INSERT OR REPLACE INTO entries VALUES (?, ?, ?, ?, ?)", *row, json.dumps(asdict(entry)))

    def remove(self, entry: Entry) -> None:
        self._run("DELETE FROM files WHERE name = ?", entry.name)
        self._run("DELETE FROM entries WHERE name = ?", entry.name)

    def names(self) -> list[str]:
        return [name for (name,) in self._run("SELECT name FROM entries")]

    def by_name(self, name: str) -> Entry | None:
        return next(self._entries("name = ?", name), None)

    def by_source(self, source: str) -> Entry | None:
        return next(self._entries("source = ?", os.fsencode(source)), None)

    def inputs(self) -> list[RecordedInput]:
        """List every entry by name, without the cost of decoding it."""
        rows = self._run(
            "SELECT name, source, label, fingerprint, "
            "name IN (SELECT name FROM files) OR json_extract(entry, '$.job_id') IS NOT NULL FROM entries ORDER BY name"
        )
        return [
            RecordedInput(name, os.fsdecode(source), os.fsdecode(label), fingerprint.partition(" ")[0], bool(is_parsed))
            for name, source, label, fingerprint, is_parsed in rows
        ]

    def by_content(self, content: str) -> Iterator[Entry]:
        """Find the entries of a file and its copies, whatever their options, from the highest origin down.

        Within an origin, the results that were set aside come first, because no task changes them.
        """
        # A range can use the index, and "!" is the character after the space.
        condition = "fingerprint > ? AND fingerprint < ? ORDER BY json_extract(entry, '$.origin') DESC, name NOT LIKE ?"
        return self._entries(condition, f"{content} ", f"{content}!", f"{KEPT_FOLDER}/%")

    def paid_contents(self) -> set[str]:
        """The contents of the entries of which `Entry.is_paid` is true."""
        return self._bought_contents("NOT coalesce(json_extract(entry, '$.is_all_local'), 0)")

    def routed_contents(self) -> set[str]:
        """The contents that a run with the provider has parsed, and of which routing has kept every page local."""
        return self._bought_contents(f"json_extract(entry, '$.provenance') = '{Provenance.ROUTED}'")

    def forget_guess(self, source: str, content: str) -> None:
        self.local_guesses.forget(source, content)
        self.tag_guesses.forget(source, content)

    def simulated(self) -> list[Entry]:
        """Find the entries whose job went to the simulator."""
        entries = self._entries("json_extract(entry, '$.origin') = ?", Origin.SIMULATOR)
        return [entry for entry in entries if entry.job_id is not None]

    def kept(self) -> list[Entry]:
        """Find the results that were set aside."""
        return list(self._entries("name > ? AND name < ?", f"{KEPT_FOLDER}/", f"{KEPT_FOLDER}0"))  # "0" follows "/".

    def kept_from(self, name: str) -> Iterator[Entry]:
        return self._entries("source = ?", os.fsencode(KEPT_SOURCE + name))

    def waiting_entries(self) -> list[Entry]:
        """Find the inputs' entries that have a job which no run has seen end."""
        may_wait = "json_extract(entry, '$.state') != 'completed' OR json_extract(entry, '$.rest_job_id') IS NOT NULL"
        entries = (entry for entry in self._entries(may_wait) if not entry.is_kept)
        return [entry for entry in entries if entry.is_unfinished or entry.rest_job_id]

    def may_have_unfinished_jobs(self) -> bool:
        return bool(self.requests() or self.waiting_entries())

    def add_request(self, request_id: str, entry: Entry) -> None:
        """Record a request for a job before it is sent, so that no crash loses the job. See `Job.request_id`."""
        self._run("INSERT OR REPLACE INTO requests VALUES (?, ?)", request_id, json.dumps(asdict(entry)))

    def remove_request(self, request_id: str) -> None:
        self._run("DELETE FROM requests WHERE id = ?", request_id)

    def requests(self) -> dict[str, Entry]:
        """Return the requests whose jobs may be unfinished, each with its input's entry at that time."""
        return {request_id: Entry.from_json(text) for request_id, text in self._run("SELECT * FROM requests")}

    def local_only_entries(self) -> list[Entry]:
        """Find the entries that have a job for content that must not be uploaded."""
        entries = self._entries(
            "substr(fingerprint, 1, instr(fingerprint, ' ') - 1) IN (SELECT content FROM local_only)"
        )
        return [entry for entry in entries if entry.job_id is not None]

    def add_file(self, name: str, path: str, sha256: str) -> None:
        """Record a file before it is put in place, so that a crash cannot make it look like the user's."""
        self._run("INSERT OR IGNORE INTO files VALUES (?, ?, ?)", path, sha256, name)

    def remove_file(self, path: str) -> None:
        self._run("DELETE FROM files WHERE path = ?", path)

    def files(self, name: str) -> list[str]:
        return [path for (path,) in self._run("SELECT DISTINCT path FROM files WHERE name = ?", name)]

    def has_files(self, name: str) -> bool:
        """Whether any file that was written under a name is still there."""
        return any(os.path.lexists(self.folder / path) for path in self.files(name))

    def hashes(self, path: str) -> set[str]:
        """Return the hashes of all contents that were written to a path."""
        return {sha256 for (sha256,) in self._run("SELECT sha256 FROM files WHERE path = ?", path)}

    def is_unedited(self, path: str) -> bool:
        """Whether the path has a file that a run wrote, and that was not edited since."""
        target = self.folder / path
        try:
            if not target.is_file() or target.is_symlink():
                return False
            with target.open("rb") as file:
                return hashlib.file_digest(file, "sha256").hexdigest() in self.hashes(path)
        except OSError:
            return False

    def is_edited(self, path: str) -> bool:
        """Whether the path has something other than what a run wrote."""
        return os.path.lexists(self.folder / path) and not self.is_unedited(path)

    def unedited_outputs(self, entry: Entry) -> dict[str, list[str]]:
        """Return those of an entry's outputs whose files are all there and unedited."""
        return {kind: paths for kind, paths in entry.outputs.items() if all(map(self.is_unedited, paths))}

    def is_output(self, path: Path) -> bool:
        """Whether an absolute path without symbolic links is one that results were written to."""
        return path.is_relative_to(self.folder) and self.was_written(str(path.relative_to(self.folder)))

    def was_written(self, path: str) -> bool:
        """Whether a result was written to a path within the folder. The path need not be valid Unicode."""
        return bool(self.hashes(os.fsencode(path).decode(errors="replace")))

    def unpaid_files(self) -> set[str]:
        """Return the paths that results were written to, except those of the entries' paid results."""
        return _unpaid_files(self._run)

    def close(self) -> None:
        with self._lock:
            self._database.close()

    def _bought_contents(self, condition: str) -> set[str]:
        is_bought = "json_extract(entry, '$.origin') > ? AND json_extract(entry, '$.state') = 'completed'"
        rows = self._run(f"SELECT fingerprint FROM entries WHERE {is_bought} AND {condition}", Origin.SIMULATOR)  # noqa: S608
        return {fingerprint.partition(" ")[0] for (fingerprint,) in rows}

    def _entries(self, condition: str, *values: object) -> Iterator[Entry]:
        rows = self._run(f"SELECT entry FROM entries WHERE {condition}", *values)  # noqa: S608 - values are bound
        return (Entry.from_json(text) for (text,) in rows)

    def _run(self, statement: str, *values: object) -> list[Any]:
        with self._lock, _reporting_errors(self.folder):
            return self._database.execute(statement, values).fetchall()


@contextlib.contextmanager
def open_manifest(folder: Path, note: Callable[[str], None], *, dry_run: bool = False) -> Iterator[Manifest]:
    """Create and lock an output folder, waiting for any other run that uses it. Raises `StoreUnavailable`.

    A dry run sees its own changes to the record, but they are never committed.
    """
    state = folder / STATE_FOLDER
    with contextlib.ExitStack() as stack:
        with _reporting_errors(folder):
            state.mkdir(parents=True, exist_ok=True)
            lock = stack.enter_context((state / _LOCK).open("a"))
            wait_for_lock(lock, lambda: note(f"Waiting for another 'parsegate parse' that writes to {folder}."))
            database = sqlite3.connect(state / _DATABASE, isolation_level=None, check_same_thread=False)
            with contextlib.ExitStack() as on_error:
                on_error.callback(database.close)
                # WAL then needs no shared memory, which network file systems lack.
                database.execute("PRAGMA locking_mode = EXCLUSIVE")
                [version] = database.execute("PRAGMA user_version").fetchone()
                if version > VERSION:
                    raise StoreUnavailable(f"A newer Parsegate wrote {folder}. Upgrade, or use another output folder.")
                database.executescript(_SCHEMA + log.SCHEMA + urls.SCHEMA)
                manifest = Manifest(folder.resolve(), database)
                if dry_run:
                    database.execute("BEGIN")
                if version < VERSION:
                    upgrade(database, version)
                    database.execute(f"PRAGMA user_version = {VERSION}")
                on_error.pop_all()
            stack.callback(manifest.close)
            manifest.scratch.mkdir(exist_ok=True)
        stack.callback(shutil.rmtree, manifest.scratch, ignore_errors=True)
        yield manifest


def read_unpaid_files(folder: Path) -> set[str]:
    """Return `Manifest.unpaid_files` of another run's output folder, without waiting for it or writing to it.

    Raises:
        StoreUnavailable: the record is busy or unreadable.
    """
    try:
        with _copy_of_record(folder / STATE_FOLDER) as database:
            if database is None:
                return set()
            [version] = database.execute("PRAGMA user_version").fetchone()
            if version > VERSION:
                raise StoreUnavailable(f"A newer Parsegate wrote {folder}. Upgrade to read its record.")
            return _unpaid_files(lambda statement: database.execute(statement).fetchall())
    except BlockingIOError:
        raise StoreUnavailable(f"Another command is using {folder}. Run this again when that has ended.") from None
    except (OSError, sqlite3.Error, ValueError, TypeError) as error:
        cause = error.strerror if isinstance(error, OSError) else error
        raise StoreUnavailable(f"The record in {folder / STATE_FOLDER} cannot be read: {cause}.") from error


@contextlib.contextmanager
def _copy_of_record(state: Path) -> Iterator[sqlite3.Connection | None]:
    """Open a copy of a record, if there is one. SQLite writes beside a database in WAL mode even to read it."""
    with tempfile.TemporaryDirectory(prefix="parsegate-record-") as scratch:
        with contextlib.ExitStack() as held:
            with contextlib.suppress(FileNotFoundError):  # A backup may lack the lock.
                fcntl.flock(held.enter_context((state / _LOCK).open()), fcntl.LOCK_SH | fcntl.LOCK_NB)
            for name in (_DATABASE, f"{_DATABASE}-wal"):
                with contextlib.suppress(FileNotFoundError):
                    shutil.copyfile(state / name, Path(scratch, name))
        copy = Path(scratch, _DATABASE)
        if not copy.exists():
            yield None
            return
        with contextlib.closing(sqlite3.connect(copy)) as database:
            yield database


def _unpaid_files(run: Callable[[str], list[Any]]) -> set[str]:
    """A file that an entry's earlier job wrote counts as unpaid. Every version of the record has these columns."""
    entries = (Entry.from_json(text) for (text,) in run("SELECT entry FROM entries"))
    paid = {path for entry in entries if entry.is_paid for paths in entry.outputs.values() for path in paths}
    return {path for (path,) in run("SELECT path FROM files")} - paid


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
