"""Records each message in its job's timeline.

One thread per worker writes the entries once a second, because a commit per message would add several flushes per
document. A killed worker therefore loses its last second of entries.
"""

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
"""How long shutdown waits for the last flush."""
MAX_BUFFERED: Final = 10_000
"""The buffer's size during a database outage. Beyond it, the oldest entries are dropped."""


class MessageLog(Middleware):
    """Buffers each message's outcome. A background thread writes the buffer, so no message waits for it.

    It must come after `Correlation`, whose ids it reads, and before any middleware that decides the outcome.

    Args:
        clock: the database's time.
        monotonic: used per message, because `clock` may query the database.
    """

    def __init__(self, clock: Callable[[], datetime], monotonic: Callable[[], float] = boot_seconds) -> None:
        self._clock = clock
        self._monotonic = monotonic
        self._buffer = deque[tuple[tuple[str, UUID], str, MessageOutcome, float]](maxlen=MAX_BUFFERED)
        self._unwritten: list[HandledMessage] = []
        self._current = threading.local()
        self._stopping = threading.Event()
        self._writer: threading.Thread

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        self._stopping.clear()
        self._writer = threading.Thread(target=self._flush_periodically, name="journal", daemon=True)
        self._writer.start()

    def after_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        self._stopping.set()
        self._writer.join(FINAL_FLUSH_S)

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Note the start time, so that the timeline shows the message before its effects."""
        self._current.since = self._monotonic()

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        failure = MessageOutcome.INTERRUPTED if isinstance(exception, StoreUnavailable) else MessageOutcome.FAILED
        self._record(message, MessageOutcome.DONE if exception is None else failure)

    def after_skip_message(self, broker: Broker, message: MessageProxy) -> None:
        failure = MessageOutcome.INTERRUPTED if getattr(message, "requeue", False) else MessageOutcome.FAILED
        self._record(message, failure if message.failed else MessageOutcome.POSTPONED)

    def flush(self) -> None:
        """Write the buffer. During a database outage, keep it for the next flush."""
        try:
            # A fixed number of batches: draining the buffer under load would cost a commit per message.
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
        # Not the message's kwargs: a submission's job id is known only after its actor has run.
        ids = get_contextvars()
        name = next((name for name in ID_NAMES if name in ids), None)
        if name is not None:
            self._buffer.append(((name, UUID(ids[name])), message.actor_name, outcome, self._current.since))

    def _pop_batch(self) -> list[HandledMessage]:
        origin = self._clock() - timedelta(seconds=self._monotonic())
        entries = [self._buffer.popleft() for _ in range(min(len(self._buffer), BATCH_SIZE))]
        return [
            HandledMessage(subject, actor, outcome, origin + timedelta(seconds=since))
            for subject, actor, outcome, since in entries
        ]

    def _flush_periodically(self) -> None:
        while not self._stopping.wait(FLUSH_INTERVAL_S):
            self.flush()
        self.flush()
        close_connection()
