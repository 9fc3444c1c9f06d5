"""The mark that ties a store to its database: a small file in the store, whose random name the database records.

The database says which pages are paid for, and the store holds them. A process with another store would take a missing
file for the truth: it would pay again, and finish deletions that removed nothing.
"""

import os
import shlex
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Final
from uuid import uuid4

from domain.config.sources import redact_url
from domain.errors import StoreUnavailable
from domain.settings import Settings
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import is_postgres, reading, server_now, transaction
from models.db.startup import store_url
from models.storage.errors import store_errors
from models.storage.store import FILES, Store
from models.tables import Document, UploadFile
from models.trial.open_data import is_trial

STOP_ADVICE: Final = "Before you copy or restore a store, stop every process, including those that keep restarting."
STORE_ADVICE: Final = (
    "Unless this database is a copy, mount its store, or set PARSEGATE_RESULTS_URL to it. "
    "If its files are lost for good, run 'parsegate db accept-store'. "
    "A copy of a database, as for staging, needs a store of its own, or its deletions remove the original's files: "
    "give it an empty store or a copy of the original's without files/*.mark, and run 'parsegate db accept-store'. "
    f"{STOP_ADVICE}"
)
_UNUSED_ADVICE: Final = (
    "Nothing is recorded yet: the database has no document or upload. "
    "If you changed PARSEGATE_RESULTS_URL or the store on purpose, stop every process and run "
    "'parsegate db accept-store'. Do the same for a copy of a database, which needs a store of its own. "
    "Otherwise mount the earlier store, or set PARSEGATE_RESULTS_URL to it."
)
_SETTING: Final = "store_mark"
_CONTENT: Final = b"Parsegate recognizes its store by this file. Keep it, and copy it with the other files.\n"


@dataclass(frozen=True)
class StoreMark:
    """A mark as the database records it. `location` is only for messages, because one store can have many paths."""

    mark_id: str
    location: str

    @property
    def path(self) -> str:
        """It is under `files/` and not hidden, so that a move or a backup carries it."""
        return f"{FILES}/{self.mark_id}.mark"

    def describe_absence(self, store: Store) -> str:
        """The error for a store that lacks this mark. It queries the database."""
        advice = STORE_ADVICE if has_recorded_files() else _UNUSED_ADVICE
        return (
            f"The store {describe_store(store)} does not belong to this database: it lacks the file {self.path}, "
            f"which was last seen in {self.location}. {advice}"
        )


def has_recorded_files() -> bool:
    """Whether the database has a document or an upload. A deleted document counts, because its files may remain."""
    with reading():
        return bool(Document.select().exists() or UploadFile.select().exists())


def describe_store(store: Store) -> str:
    """A store's location, without credentials and whatever the working directory."""
    return redact_url(store.url) if store.folder is None else os.path.realpath(store.folder)


def needs_mark(settings: Settings) -> bool:
    """False for a trial, which pays nothing, and for SQLite with its default store. It makes no query."""
    if is_trial():
        return False
    return is_postgres() or settings.results_url is not None


def read_mark() -> StoreMark | None:
    """Return the open database's mark, if it has recorded one."""
    row = find_setting(_SETTING)
    return None if row is None else StoreMark(**row.value)


def describe_forgotten_store(settings: Settings) -> str | None:
    """The error for SQLite's default store, if the database has marked another one."""
    mark = None if is_trial() else read_mark()
    if mark is None:
        return None
    store = Store(store_url(settings))
    with suppress(StoreUnavailable):
        if not store.exists(mark.path):
            return f"PARSEGATE_RESULTS_URL is not set. {mark.describe_absence(store)} {_advise_on_move(mark, store)}"
    return None


def _advise_on_move(mark: StoreMark, store: Store) -> str:
    advice = "To move to the default store, copy the earlier one's files into it"
    if not os.path.isabs(mark.location):
        return f"{advice}."
    return f"{advice}:\n  {shlex.join(['cp', '-a', f'{mark.location}/.', describe_store(store)])}"


def write_new_mark(store: Store) -> StoreMark:
    """Write a mark with a new id. It means nothing until it is recorded."""
    mark = StoreMark(uuid4().hex, describe_store(store))
    if store.folder is not None:
        # The writer would make this folder private, but an upload service of another user may share it.
        with store_errors("written", is_local=True):
            (store.folder / FILES).mkdir(parents=True, exist_ok=True)
    store.write_bytes(mark.path, _CONTENT)
    return mark


def record_mark(mark: StoreMark) -> None:
    """Replace the recorded mark. The earlier one's file stays, because a backup of the database may need it."""
    put_setting(_SETTING, asdict(mark), "parsegate", server_now())


def make_first_mark(store: Store) -> None:
    """Mark a store, unless another process records its mark first."""
    mark = write_new_mark(store)
    put_setting(_SETTING, asdict(mark), "parsegate", server_now(), replace=False)
    recorded = read_mark()
    if recorded is not None and recorded.mark_id != mark.mark_id:
        with suppress(StoreUnavailable):
            store.delete(mark.path)


def renew_mark(store: Store) -> None:
    """Give the recorded mark a new time if the store has it, so that a lifecycle rule does not expire it."""
    mark = read_mark()
    if mark is None or not store.exists(mark.path):
        return
    if store.folder is None:
        store.write_bytes(mark.path, _CONTENT)
    else:
        # A new file would belong to this process's user, who may be root.
        with store_errors("written", is_local=True):
            os.utime(store.local_path(mark.path))
    seen_here = replace(mark, location=describe_store(store))
    if seen_here != mark:
        with transaction():
            if read_mark() == mark:
                record_mark(seen_here)
