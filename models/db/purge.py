"""Removes the remains of deleted values from SQLite's files.

Old pages stay in the write-ahead log until it is truncated. Rows that moved between pages also leave copies in the
database file, even with `secure_delete`, and only `VACUUM` removes those. It blocks writers while it rewrites the whole
file, so in a large database several deletions share one rewrite.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID
from weakref import WeakKeyDictionary

from peewee import OperationalError

from models.db.database import database, reading
from models.db.engines import BUSY_TIMEOUT_S, EmbeddedDatabase

SMALL_BYTES: Final = 4_000_000
"""A database up to this size is rewritten for every deletion."""
BYTES_PER_PAUSE_S: Final = 1_000_000
"""A larger one is left alone for a second per this many bytes, so that rewrites take little of the writers' time."""
RETRY_DELAY: Final = timedelta(seconds=5)
CHECKPOINT_TRIES: Final = 8
CHECKPOINT_WAIT_MS: Final = 50
"""Writers wait too. Several short waits get past a stream of readers more often than one long wait."""


@dataclass(frozen=True)
class Delay:
    """Why a purge is not finished, and when to ask again."""

    why: str
    until: datetime


class _Purger:
    """The purges that this process has been asked for. After a restart, asking again costs one more rewrite."""

    def __init__(self) -> None:
        self.waiting: set[UUID] = set()
        self.rewritten: set[UUID] = set()
        """Gone from the database, but possibly still in the log."""
        self.next_rewrite: Delay | None = None
        self.after_failure: Delay | None = None

    def purge(self, key: UUID, now: datetime) -> Delay | None:
        if self.after_failure is not None and now < self.after_failure.until:
            return self.after_failure
        try:
            return self._purge(key, now)
        except OperationalError as error:
            # Not an outage: a disk may have room for other work, but not for a copy of the database.
            why = f"The database could not be rewritten to remove the deleted data: {error}."
            self.after_failure = Delay(why, now + RETRY_DELAY + _pause())
            return self.after_failure

    def _purge(self, key: UUID, now: datetime) -> Delay | None:
        if key not in self.rewritten:
            self.waiting.add(key)
            if self.next_rewrite is not None and now < self.next_rewrite.until:
                return self.next_rewrite
            # While a reader holds the log, each rewrite would add a copy of the database to it.
            if not _truncate_log():
                return self._wait_for_readers(now)
            database.execute_sql("VACUUM")
            if pause := _pause():
                self.next_rewrite = Delay("Waiting for the next rewrite of the database file.", now + pause)
            self.rewritten |= self.waiting
            self.waiting.clear()
        if not _truncate_log():
            return self._wait_for_readers(now)
        self.rewritten.remove(key)
        return None

    def _wait_for_readers(self, now: datetime) -> Delay:
        self.after_failure = Delay("Waiting for a long read of the database, such as a backup.", now + RETRY_DELAY)
        return self.after_failure


_purgers: Final[WeakKeyDictionary[EmbeddedDatabase, _Purger]] = WeakKeyDictionary()


def needs_purging() -> bool:
    """True for SQLite. PostgreSQL's files are the server's concern."""
    return isinstance(database.obj, EmbeddedDatabase)


def request_purge(key: UUID) -> None:
    """Note that data was just deleted, so that only a later rewrite completes the purge named `key`."""
    if needs_purging():
        with database.obj.writer:
            purger = _purgers.setdefault(database.obj, _Purger())
            purger.rewritten.discard(key)
            purger.waiting.add(key)


def is_purge_pending(key: UUID) -> bool:
    """True if this purge was requested and `purge` has not finished it."""
    if not needs_purging():
        return False
    with database.obj.writer:
        purger = _purgers.setdefault(database.obj, _Purger())
        return key in purger.waiting or key in purger.rewritten


def purge(key: UUID, now: datetime) -> Delay | None:
    """Remove from the files everything that was deleted before the request `key`, or else before this call.

    Call it outside a transaction, and again after each delay that it returns.
    """
    if not needs_purging():
        return None
    with reading(), database.obj.writer:
        return _purgers.setdefault(database.obj, _Purger()).purge(key, now)


def _truncate_log() -> bool:
    """Copy the log into the database and empty it. Return False if a reader still needs it."""
    database.execute_sql(f"PRAGMA busy_timeout = {CHECKPOINT_WAIT_MS}")
    try:
        for _ in range(CHECKPOINT_TRIES):
            [(is_busy, *_)] = database.execute_sql("PRAGMA wal_checkpoint(TRUNCATE)")
            if not is_busy:
                return True
        return False
    finally:
        database.execute_sql(f"PRAGMA busy_timeout = {BUSY_TIMEOUT_S * 1000}")


def _pause() -> timedelta:
    [(size,)] = database.execute_sql("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
    if size <= SMALL_BYTES:
        return timedelta()
    return timedelta(seconds=size / BYTES_PER_PAUSE_S)
