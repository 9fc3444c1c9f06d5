"""Requeues or dead-letters a message whose actor raised."""

import threading
import time
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final

import structlog
from dramatiq import Broker, MessageProxy, Middleware
from dramatiq.middleware import SkipMessage
from dramatiq.worker import Worker

from actors.broker import DeliveredMessage, delivery_count
from domain.errors import ParsegateError, StoreUnavailable
from domain.wire.messages import DELIVERY_LIMIT, SUBMIT_ACTOR

FIRST_PAUSE_S: Final = 1.0
MAX_PAUSE_S: Final = 60.0
MAX_WAIT_S: Final = 25 * 60.0
"""Below RabbitMQ's default consumer timeout of 30 minutes."""
MAX_DELIVERIES: Final = DELIVERY_LIMIT - 10
"""Redeliveries of a job's message.

RabbitMQ's own limit would not record a failure on the job, and the scheduler would keep sending new messages.
"""
MAX_SUBMISSION_DELIVERIES: Final = DELIVERY_LIMIT - 3
"""Submissions are dead-lettered just before RabbitMQ would do it: in 3.10, one malformed `x-death` header permanently
stops a quorum queue's own dead-lettering (`docs/contributors/failure-modes.md`).
"""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class NeverFinished(Exception):
    """A message was redelivered too often: every worker that received it stopped before finishing it."""


class FailureHandler(Middleware):
    """Requeues messages that failed temporarily and dead-letters the rest.

    During an outage of the database or file store, worker threads block here with their messages, which stops
    consumption. The messages are requeued afterwards. Dramatiq's `Retries` is not used, because it acknowledges a
    message and publishes a copy.

    Args:
        probe: raises `StoreUnavailable` during an outage.
        record_failure: counts a failure on the job that the kwargs name, so that it is not retried forever.
        monotonic: the clock of `DeliveredMessage.received_at`.
        pause: sleeps for the given seconds; returns True early if the worker stops.
    """

    def __init__(
        self,
        probe: Callable[[], None],
        record_failure: Callable[[Mapping[str, Any], BaseException], None] = lambda kwargs, error: None,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        pause: Callable[[float], bool] | None = None,
    ) -> None:
        self._probe = probe
        self._record_failure = record_failure
        self._monotonic = monotonic
        self._stopping = threading.Event()
        self._pause = pause or self._stopping.wait
        self._pause_s = 0.0
        """The current backoff; 0 after a success."""
        self._paused_at = 0.0
        self.track_wait: Callable[[], AbstractContextManager[object]] = nullcontext
        """Surrounds each wait for the end of an outage. The worker's metrics replace it."""

    @property
    def actor_options(self) -> set[str]:
        """Declare the option `throws`, which lists the exceptions that are logged without a traceback."""
        return {"throws"}

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        self._stopping.set()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Requeue when stopping during an outage, and dead-letter a message that keeps killing workers."""
        if self._pause_s and self._stopping.is_set():
            self._requeue(message)
            raise SkipMessage("worker is stopping")
        times = delivery_count(message)
        if times >= (MAX_SUBMISSION_DELIVERIES if _is_submission(message) else MAX_DELIVERIES):
            self._fail_permanently(
                message, NeverFinished(f"The message was delivered {times} times, and no worker finished it.")
            )
            raise SkipMessage("delivery limit reached")

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        if exception is None:
            self._pause_s = 0.0
            return
        if isinstance(exception, StoreUnavailable):
            min_s = self._back_off()
            # Mark the message first, so that no later failure can acknowledge it.
            if not _is_submission(message) and delivery_count(message) + 1 >= MAX_DELIVERIES:
                # A disk may have room for the probe but not for this job. The job stays due, and no failure is counted.
                _dead_letter(message, exception)
            else:
                self._requeue(message)
            log.warning("storage unavailable, work will be retried", actor=message.actor_name, error=str(exception))
            with self.track_wait():
                self._wait_for_storage(message, min_s)
            return
        self._fail_permanently(message, exception)

    def _back_off(self) -> float:
        """Return the backoff in seconds. It doubles once per elapsed pause, so simultaneous failures count once."""
        now = self._monotonic()
        pause_s = self._pause_s
        if not pause_s or now >= self._paused_at + pause_s:
            pause_s = min(2 * pause_s or FIRST_PAUSE_S, MAX_PAUSE_S)
            self._paused_at = now
            self._pause_s = pause_s
        return pause_s

    def _fail_permanently(self, message: MessageProxy, error: BaseException) -> None:
        _dead_letter(message, error)
        try:
            self._record_failure(message.kwargs, error)
        except StoreUnavailable as outage:
            log.warning("could not record failure", actor=message.actor_name, error=str(outage))

    def _requeue(self, message: MessageProxy) -> None:
        if isinstance(message, DeliveredMessage):
            message.requeue = True
        message.fail()

    def _wait_for_storage(self, message: MessageProxy, min_s: float) -> None:
        # The consumer timeout runs from delivery, and probing a dead database takes time too.
        received_at = message.received_at if isinstance(message, DeliveredMessage) else self._monotonic()
        pause_s = min_s
        while (remaining_s := received_at + MAX_WAIT_S - self._monotonic()) > 0 and not self._pause(
            min(pause_s, remaining_s)
        ):
            pause_s = min(pause_s, 5.0)
            try:
                self._probe()
            except StoreUnavailable as error:
                log.warning("storage still unavailable", error=str(error))
            else:
                return


def _dead_letter(message: MessageProxy, error: BaseException) -> None:
    name = error.reason if isinstance(error, ParsegateError) else type(error).__name__
    if isinstance(message, DeliveredMessage):
        message.reason = f"{name}: {error}"
    message.fail()


def _is_submission(message: MessageProxy) -> bool:
    """True for a submit message. It may be the submission's only copy, so an outage does not dead-letter it early."""
    return bool(message.actor_name == SUBMIT_ACTOR)
