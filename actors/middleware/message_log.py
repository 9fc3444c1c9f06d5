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
from models.jobs.message_log import ABOUT, AT_ONCE, Fate, Handled, keep_messages

EVERY_S: Final = 1.0
LAST_WRITE_S: Final = 1.0
"""How long a worker that stops waits for what is not written yet."""
MOST_NOTES: Final = 10_000
"""What is held while the database is away; beyond that the oldest are forgotten."""


class Journal(Middleware):
    """Notes what became of each message; a thread of its own writes the notes, so that no message waits for that.

    It stands after `Correlation`, whose ids it reads, and before those that decide a message's fate.

    Args:
        clock: the database's time, UTC.
        monotonic: seconds on a clock that never goes back; unlike `clock`, it never asks the database.
    """

    def __init__(self, clock: Callable[[], datetime], monotonic: Callable[[], float] = boot_seconds) -> None:
        self._clock, self._monotonic = clock, monotonic
        self._notes = deque[tuple[tuple[str, UUID], str, Fate, float]](maxlen=MOST_NOTES)
        self._unwritten: list[Handled] = []
        self._in_hand = threading.local()
        self._stopping = threading.Event()
        self._writer: threading.Thread

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        """Begin to write."""
        self._stopping.clear()
        self._writer = threading.Thread(target=self._keep_writing, name="journal", daemon=True)
        self._writer.start()

    def after_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        """Write what is left."""
        self._stopping.set()
        self._writer.join(LAST_WRITE_S)

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Note when it began: in a story it stands before what it did."""
        self._in_hand.since = self._monotonic()

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        """Note a message whose actor ran."""
        failure = Fate.INTERRUPTED if isinstance(exception, StoreUnavailable) else Fate.FAILED
        self._note(message, Fate.DONE if exception is None else failure)

    def after_skip_message(self, broker: Broker, message: MessageProxy) -> None:
        """Note a message whose actor did not."""
        failure = Fate.INTERRUPTED if getattr(message, "requeue", False) else Fate.FAILED
        self._note(message, failure if message.failed else Fate.PUT_OFF)

    def write(self) -> None:
        """Write what is noted; while the database is away it is held for the next time."""
        try:
            # Not until none is left: under load that would be a commit for each message.
            for _ in range(bool(self._unwritten) + ceil(len(self._notes) / AT_ONCE)):
                self._unwritten = self._unwritten or self._oldest()
                keep_messages(self._unwritten)
                self._unwritten = []
        except DatabaseError as error:
            log.error("could not write messages to job timelines", messages=len(self._unwritten), error=str(error))
            self._unwritten = []
        except StoreUnavailable as error:
            log.debug("job timeline write postponed", error=str(error))

    def _note(self, message: MessageProxy, fate: Fate) -> None:
        # Not the message's own kwargs: an order's job is known only once its actor has made it.
        ids = get_contextvars()
        name = next((name for name in ABOUT if name in ids), None)
        if name is not None:
            self._notes.append(((name, UUID(ids[name])), message.actor_name, fate, self._in_hand.since))

    def _oldest(self) -> list[Handled]:
        zero = self._clock() - timedelta(seconds=self._monotonic())
        notes = [self._notes.popleft() for _ in range(min(len(self._notes), AT_ONCE))]
        return [Handled(about, actor, fate, zero + timedelta(seconds=since)) for about, actor, fate, since in notes]

    def _keep_writing(self) -> None:
        while not self._stopping.wait(EVERY_S):
            self.write()
        self.write()
        close_connection()
