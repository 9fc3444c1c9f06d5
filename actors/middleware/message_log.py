"""Messages about a job go into that job's story (decision 0040)."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from datetime import datetime, timedelta
from math import ceil
from typing import Any, Final
from uuid import UUID

from dramatiq import Broker, MessageProxy, Middleware
from dramatiq.worker import Worker
from peewee import DatabaseError
from structlog.contextvars import get_contextvars

from actors.context import log
from domain.clock import boot_seconds
from domain.errors import StoreUnavailable
from models.db.database import close_connection
from models.jobs.message_log import BATCH_SIZE, ID_NAMES, HandledMessage, MessageOutcome, record_messages

FLUSH_INTERVAL_S: Final = 1.0
FINAL_FLUSH_S: Final = 1.0
"""How long a worker that stops waits for what is not written yet."""
MAX_BUFFERED: Final = 10_000
"""What is held while the database is away; beyond that the oldest are forgotten."""


class MessageLog(Middleware):
    """Notes what became of each message; a thread of its own writes the notes, so that no message waits for that.

    It stands after `Correlation`, whose ids it reads, and before those that decide a message's fate.

    Args:
        clock: the database's time, UTC.
        monotonic: seconds on a clock that never goes back; unlike `clock`, it never asks the database.
    """

    def __init__(self, clock: Callable[[], datetime], monotonic: Callable[[], float] = boot_seconds) -> None:
        self._clock, self._monotonic = clock, monotonic
        self._buffer = deque[tuple[tuple[str, UUID], str, MessageOutcome, float]](maxlen=MAX_BUFFERED)
        self._unwritten: list[HandledMessage] = []
        self._current = threading.local()
        self._stopping = threading.Event()
        self._writer: threading.Thread

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        """Begin to write."""
        self._stopping.clear()
        self._writer = threading.Thread(target=self._flush_periodically, name="journal", daemon=True)
        self._writer.start()

    def after_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        """Write what is left."""
        self._stopping.set()
        self._writer.join(FINAL_FLUSH_S)

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Note when it began: in a story it stands before what it did."""
        self._current.since = self._monotonic()

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        """Note a message whose actor ran."""
        failure = MessageOutcome.INTERRUPTED if isinstance(exception, StoreUnavailable) else MessageOutcome.FAILED
        self._record(message, MessageOutcome.DONE if exception is None else failure)

    def after_skip_message(self, broker: Broker, message: MessageProxy) -> None:
        """Note a message whose actor did not."""
        failure = MessageOutcome.INTERRUPTED if getattr(message, "requeue", False) else MessageOutcome.FAILED
        self._record(message, failure if message.failed else MessageOutcome.POSTPONED)

    def flush(self) -> None:
        """Write what is noted; while the database is away it is held for the next time."""
        try:
            # Not until none is left: under load that would be a commit for each message.
            for _ in range(bool(self._unwritten) + ceil(len(self._buffer) / BATCH_SIZE)):
                self._unwritten = self._unwritten or self._pop_batch()
                record_messages(self._unwritten)
                self._unwritten = []
        except DatabaseError as error:
            log.error("could not write messages to job timelines", messages=len(self._unwritten), error=str(error))
            self._unwritten = []
        except StoreUnavailable as error:
            log.debug("job timeline write postponed", error=str(error))

    def _record(self, message: MessageProxy, outcome: MessageOutcome) -> None:
        # Not the message's own kwargs: an order's job is known only once its actor has made it.
        ids = get_contextvars()
        name = next((name for name in ID_NAMES if name in ids), None)
        if name is not None:
            self._buffer.append(((name, UUID(ids[name])), message.actor_name, outcome, self._current.since))

    def _pop_batch(self) -> list[HandledMessage]:
        origin = self._clock() - timedelta(seconds=self._monotonic())
        entries = [self._buffer.popleft() for _ in range(min(len(self._buffer), BATCH_SIZE))]
        return [
            HandledMessage(about, actor, outcome, origin + timedelta(seconds=since))
            for about, actor, outcome, since in entries
        ]

    def _flush_periodically(self) -> None:
        while not self._stopping.wait(FLUSH_INTERVAL_S):
            self.flush()
        self.flush()
        close_connection()
