"""Simulated database, store and broker that can pause, fail or crash between any two steps."""

import sqlite3
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from random import Random
from typing import Any, BinaryIO, Final

from peewee import OperationalError, SqliteDatabase

from domain.errors import StoreUnavailable
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from domain.wire.messages import Message
from models.db.database import database
from models.db.engines import COMPILED_STATEMENTS
from models.storage.store import Store
from parsegate_local.estimates.long_sheets import detect_long_sheet
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.parser import parse_locally
from parsegate_local.text.unstated_encoding import detect_unstated_encoding
from tests.simulation.documents import is_counted, is_easy, length_of, page_text, selected_pages
from tests.simulation.fibers import Fibers
from tests.simulation.profile import Profile

PAUSE_AT_QUERY: Final = 0.15
"""Probability of yielding before a query outside a transaction. A pause costs as much as the query."""
UNCONFIRMED_BUT_DELIVERED: Final = 0.5
"""Share of failed publishes that are not confirmed but still arrive."""
CONFIRMED_BUT_LOST: Final = 0.25
"""Share of failed publishes that are confirmed but never arrive, as when a queue is lost.

The rest are rejected and lost.
"""
_UNCHECKED_PREFIXES: Final = (
    "SELECT",
    *(
        f'{verb} "{table}" '
        for verb in ("INSERT INTO", "UPDATE", "DELETE FROM")
        for table in ("slot", "pace", "setting")
    ),
    *(f'UPDATE "{table}" SET "due_at" = ? WHERE' for table in ("job", "attempt", "delivery")),
)
"""Prefixes of statements that change neither history nor money, so invariants need no recheck."""


class Faults:
    """Whether something goes wrong now.

    Args:
        calm: nothing does any more.
    """

    def __init__(self, random: Random, profile: Profile) -> None:
        self._random, self.profile, self.calm = random, profile, profile.is_calm

    def happens(self, probability: float) -> bool:
        """True with that probability."""
        return not self.calm and self._random.random() < probability

    def happens_anyway(self, probability: float) -> bool:
        """Return True with this probability, even after faults have stopped."""
        return self._random.random() < probability


class SimDatabase(SqliteDatabase):
    """SQLite, with a pause around every transaction and before every query outside of one.

    It may be away as PostgreSQL may; a process that was killed commits nothing. It lies in memory, behind one
    connection that all threads share: no pause lies inside a transaction, so that it is one thread's at a time.

    Args:
        empty: what it is a copy of.
    """

    def __init__(self, empty: sqlite3.Connection, fibers: Fibers, faults: Faults) -> None:
        super().__init__(
            ":memory:",
            pragmas={"foreign_keys": 1},
            lock_type="IMMEDIATE",
            check_same_thread=False,
            cached_statements=COMPILED_STATEMENTS,
        )
        self._fibers, self._faults = fibers, faults
        self._shared: sqlite3.Connection = super()._connect()  # type: ignore[misc]
        empty.backup(self._shared)
        self._changes_before = 0
        self.bookings = 0
        """Number of statements that may have affected an invariant."""

    @property
    def changes(self) -> int:
        """How many rows were written so far."""
        return self._shared.total_changes

    def end(self) -> None:
        """Close and discard the database."""
        self._shared.close()

    def _connect(self) -> sqlite3.Connection:
        return self._shared

    def _close(self, conn: sqlite3.Connection) -> None:
        if conn.in_transaction:
            conn.rollback()

    def execute_sql(self, sql: str, params: Any = None) -> Any:
        """Run a query, possibly pausing or failing first."""
        if not self.transaction_depth() and self._faults.happens_anyway(PAUSE_AT_QUERY):
            self._reach("a query")
        before = self._shared.total_changes
        cursor = self._execute_cursor(sql, params)  # type: ignore[attr-defined]
        # SQLite counts the changes of a statement that returns rows only after the rows are read.
        if not sql.startswith(_UNCHECKED_PREFIXES) and (self._shared.total_changes != before or cursor.description):
            self.bookings += 1
        return cursor

    def run_sql(self, sql: str, parameters: Sequence[Any] = ()) -> Any:
        """See `models.db.engines.ServerDatabase.run_sql`."""
        return self.execute_sql(sql, parameters)

    def begin(self, lock_type: str | None = None) -> None:
        """Begin a transaction, possibly pausing or failing first."""
        self._reach("a transaction")
        self._changes_before = self.changes
        super().begin(lock_type)

    def commit(self) -> None:
        """Commit. If the connection breaks, the commit may or may not have been applied."""
        self._fibers.check_alive()
        if self.changes == self._changes_before and not self._faults.happens_anyway(PAUSE_AT_QUERY):
            super().commit()
            return  # it was no more than a query
        is_lost = self._fibers.current is not None and self._faults.happens(self._faults.profile.commit_lost)
        if not is_lost or self._faults.happens(0.5):
            super().commit()
        else:
            super().rollback()
        self._fibers.pause_unless_killed("what follows a commit")
        if is_lost:
            raise OperationalError("the connection broke during the commit")

    def _reach(self, what: str) -> None:
        self._fibers.pause(what)
        if self._fibers.current is not None and self._faults.happens(self._faults.profile.database_away):
            raise OperationalError("the database is away")


class SimStore(Store):
    """A local store with injected outages."""

    def __init__(self, url: str, fibers: Fibers, faults: Faults) -> None:
        super().__init__(url)
        self._fibers, self._faults = fibers, faults

    def new_writer(self, path: str, **kwargs: Any) -> Any:
        """See `Store.new_writer`."""
        self._reach(f"writing {path}")
        return super().new_writer(path, **kwargs)

    def open(self, path: str) -> Any:
        """See `Store.open`."""
        self._reach(f"reading {path}")
        return super().open(path)

    def link(self, source: str, target: str) -> None:
        """See `Store.share`."""
        self._reach(f"sharing {source}")
        super().link(source, target)

    def move_all(self, targets: Any) -> None:
        """See `Store.move_all`. It runs inside a transaction, so it does not pause."""
        self._fibers.check_alive()
        super().move_all(targets)

    def delete(self, path: str) -> Any:
        """See `Store.delete`."""
        self._fibers.check_alive()
        return super().delete(path)

    def _reach(self, what: str) -> None:
        if not database.transaction_depth():
            self._fibers.pause(what)
        self._fibers.check_alive()
        if self._fibers.current is not None and self._faults.happens(self._faults.profile.store_away):
            raise StoreUnavailable("the store is away")


def _peek(content: BinaryIO) -> str:
    text = content.read().decode()
    content.seek(0)
    return text


def _classify_whole(text: str) -> ClassifiedPages:
    numbers = range(1, length_of(text) + 1)
    if not all(is_easy(text, number) for number in numbers):
        return ClassifiedPages(file_reason=PageReason.TABLE)
    classes = tuple(PageClass(number, PageReason.PLAIN_TEXT) for number in numbers)
    pages = tuple(ParsedPage(number, page_text(text, number)) for number in numbers)
    return ClassifiedPages(classes, pages, PageReason.PLAIN_TEXT)


class Parsers:
    """Runs the local parser in process, without child processes."""

    def parse(self, content: BinaryIO, filename: str, *, on_wait: object, **kwargs: Any) -> ParsedDocument:
        """See `parsegate_local.pool.ParserPool.parse`."""
        if length_of(text := _peek(content)) > 1:
            return ParsedDocument(tuple(ParsedPage(n, page_text(text, n)) for n in selected_pages(text, kwargs)))
        return parse_locally(content, filename, **kwargs)

    def count(self, content: BinaryIO, filename: str, *, limit_s: float | None = None) -> PageCount:
        """See `parsegate_local.pool.ParserPool.count`."""
        text = _peek(content)
        return PageCount(length_of(text), False, "pdf") if is_counted(text) else count_pages(content, filename)

    def has_long_sheet(self, content: BinaryIO, filename: str) -> bool:
        """See `parsegate_local.pool.ParserPool.has_long_sheet`."""
        return detect_long_sheet(content, filename)

    def has_unstated_encoding(self, content: BinaryIO, filename: str) -> bool:
        """See `parsegate_local.pool.ParserPool.has_unstated_encoding`."""
        return detect_unstated_encoding(content, filename)

    def classify(self, content: BinaryIO, *, pages: Sequence[int] | None, **_: object) -> ClassifiedPages:
        """See `parsegate_local.pool.ParserPool.classify`."""
        text = _peek(content)
        if pages is None:
            return _classify_whole(text)
        easy = [number for number in pages if is_easy(text, number)]
        classes = (PageClass(number, PageReason.PLAIN_TEXT if number in easy else PageReason.TABLE) for number in pages)
        return ClassifiedPages(tuple(classes), tuple(ParsedPage(number, page_text(text, number)) for number in easy))

    def warm_up(self) -> None:
        """There is nothing to load."""

    def close(self) -> None:
        """Nothing is open."""


@dataclass
class QueuedMessage:
    """A message on its way.

    Args:
        comes_at: it is handed out from then on.
        sender_waits: nobody else remembers what it asks for: it must not get lost.
    """

    message: Message
    comes_at: datetime
    sender_waits: bool = False
    was_delivered: bool = False


@dataclass
class Network:
    """A simulated broker that loses, delays, duplicates, reorders and rejects messages.

    It can also be down for minutes. It then delivers nothing but keeps its queues.
    """

    fibers: Fibers
    faults: Faults
    random: Random
    letters: list[QueuedMessage] = field(default_factory=list)

    def __post_init__(self) -> None:
        profile = self.faults.profile
        self._away_at = self.fibers.began + timedelta(seconds=profile.broker_away_at_s)
        self._back_at = self._away_at + timedelta(seconds=profile.broker_away_s)

    def is_away(self, at: datetime | None = None) -> bool:
        """Return whether the broker is down at `at`, which defaults to now."""
        return self._away_at <= (at or self.fibers.now) < self._back_at

    def must_be_there(self) -> None:
        """Before anything is published.

        Raises:
            StoreUnavailable: it is away.
        """
        if self.is_away():
            raise StoreUnavailable("RabbitMQ is away")

    def send(self, message: Message) -> None:
        """Publish a message, with injected failures."""
        profile = self.faults.profile
        if database.transaction_depth():
            # A consumer could receive it before the transaction commits.
            self.fibers.failure = AssertionError(f"{message.actor_name} is sent within a transaction")
        self.fibers.pause(f"sending {message.actor_name}")
        self.must_be_there()
        fails = self.faults.happens(profile.send_fails)
        luck = self.random.random() if fails else 0.0
        if luck < UNCONFIRMED_BUT_DELIVERED:
            self.put(message)
        if fails and luck < 1 - CONFIRMED_BUT_LOST:
            raise StoreUnavailable("the broker did not confirm it")

    def put(self, message: Message, *, at: datetime | None = None, sender_waits: bool = False) -> None:
        """Enqueue a message, possibly delayed or duplicated."""
        copies = 2 if self.faults.happens(self.faults.profile.send_doubles) else 1
        for _ in range(copies):
            late_s = 0.0 if self.faults.calm else self.random.uniform(0, self.faults.profile.message_late_s)
            comes_at = (at or self.fibers.now) + timedelta(seconds=late_s)
            self.letters.append(QueuedMessage(message, comes_at, sender_waits))

    def take(self) -> QueuedMessage | None:
        """Remove and return a random due message. Delivery order is not guaranteed."""
        if self.is_away():
            return None
        come = [letter for letter in self.letters if letter.comes_at <= self.fibers.now]
        if not come:
            return None
        letter = self.random.choice(come)
        self.letters.remove(letter)
        return letter

    def next_at(self) -> datetime | None:
        """Return when the next message can be delivered."""
        if not self.letters:
            return None
        first = min(letter.comes_at for letter in self.letters)
        return max(first, self._back_at) if self.is_away() else first
