"""Removes the remains of deleted values from SQLite's files.

Old pages stay in the write-ahead log until it is truncated. Rows that moved between pages also leave copies in the
database file, even with `secure_delete`, and only `VACUUM` removes those. It blocks writers while it rewrites the whole
file, so in a large database several deletions share one rewrite.

Rewrites are numbered in the database, so that a restart neither loses a deletion's rewrite nor causes another.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final
from weakref import WeakKeyDictionary

from peewee import OperationalError

from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import database, reading
from models.db.engines import BUSY_TIMEOUT_S, EmbeddedDatabase

SMALL_BYTES: Final = 4_000_000
"""A database up to this size is rewritten for every deletion."""
BYTES_PER_PAUSE_S: Final = 1_000_000
"""A larger one is left alone for a second per this many bytes, so that rewrites take little of the writers' time."""
ROUTINE_PAUSE: Final = timedelta(hours=12)
"""The pause for data that merely expired. Data expires all day, and a rewrite writes the database three times."""
RETRY_DELAY: Final = timedelta(seconds=5)
CHECKPOINT_TRIES: Final = 8
CHECKPOINT_WAIT_MS: Final = 50
"""Writers wait too. Several short waits get past a stream of readers more often than one long wait."""
_STARTED: Final = "rewrite_started"
_FINISHED: Final = "rewrite_finished"


@dataclass(frozen=True)
class Delay:
    """Why a purge is not finished, and when to ask again."""

    why: str
    until: datetime


_after_failure: Final[WeakKeyDictionary[EmbeddedDatabase, Delay]] = WeakKeyDictionary()


def needs_purging() -> bool:
    """True for SQLite. PostgreSQL's files are the server's concern."""
    return isinstance(database.obj, EmbeddedDatabase)


def next_rewrite() -> int:
    """Return the number of the first rewrite that removes what has been deleted so far. Call it in a transaction."""
    started = find_setting(_STARTED)
    return 1 if started is None else int(started.value) + 1


def purge(rewrite: int, now: datetime, *, is_routine: bool) -> Delay | None:
    """Complete the rewrite with this number, or say when to ask again. Call it outside a transaction.

    Args:
        is_routine: the data expired, and no user asked for its deletion, so it may wait for `ROUTINE_PAUSE`.
    """
    if not needs_purging():
        return None
    with reading(), database.obj.writer:
        delay = _after_failure.get(database.obj)
        if delay is not None and now < delay.until:
            return delay
        try:
            return _purge(rewrite, now, is_routine=is_routine)
        except OperationalError as error:
            # Not an outage: a disk may have room for other work, but not for a copy of the database.
            why = f"The database could not be rewritten to remove the deleted data: {error}."
            return _back_off(why, now + RETRY_DELAY + _pause(is_routine=False))


def _purge(rewrite: int, now: datetime, *, is_routine: bool) -> Delay | None:
    last = find_setting(_FINISHED)
    if last is None or last.value < rewrite:
        pause = _pause(is_routine=is_routine)
        # A rewrite far in the future means that the clock was set back.
        if last is not None and abs(now - last.changed_at) < pause:
            return Delay("Waiting for the next rewrite of the database file.", last.changed_at + pause)
        # While a reader holds the log, each rewrite would add a copy of the database to it.
        if not _truncate_log():
            return _wait_for_readers(now)
        _rewrite(now)
    if not _truncate_log():
        return _wait_for_readers(now)
    return None


def _rewrite(now: datetime) -> None:
    # The start is recorded too: what another process deletes just after the VACUUM needs the next one.
    number = next_rewrite()
    put_setting(_STARTED, number, "parsegate", now)
    database.execute_sql("VACUUM")
    put_setting(_FINISHED, number, "parsegate", now)


def _wait_for_readers(now: datetime) -> Delay:
    return _back_off("Waiting for a long read of the database, such as a backup.", now + RETRY_DELAY)


def _back_off(why: str, until: datetime) -> Delay:
    delay = _after_failure[database.obj] = Delay(why, until)
    return delay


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


def _pause(*, is_routine: bool) -> timedelta:
    [(size,)] = database.execute_sql("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
    if size <= SMALL_BYTES:
        return timedelta()
    if is_routine:
        return ROUTINE_PAUSE
    return timedelta(seconds=size / BYTES_PER_PAUSE_S)
