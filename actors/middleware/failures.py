"""What becomes of a message whose actor raised: back to its queue, or to the dead letters with the reason."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

import structlog
from dramatiq import Broker, MessageProxy, Middleware
from dramatiq.middleware import SkipMessage
from dramatiq.worker import Worker

from actors.broker import DeliveredMessage
from domain.errors import ParsegateError, StoreUnavailable
from domain.wire.messages import DELIVERY_LIMIT

FIRST_PAUSE_S: Final = 1.0
MAX_PAUSE_S: Final = 60.0
MAX_WAIT_S: Final = 25 * 60.0
"""Below RabbitMQ's consumer timeout, which is 30 minutes where nobody has set another."""
MAX_DELIVERIES: Final = DELIVERY_LIMIT - 10
"""How often a message about a job is handed out again. RabbitMQ would bury it later, but count nothing on its job, and
the clock would send the next one."""
MAX_SUBMISSION_DELIVERIES: Final = DELIVERY_LIMIT - 3
"""An order is buried a little before RabbitMQ would do it: in 3.10 one message with a malformed `x-death` stops a
quorum queue's own dead-lettering for good (`docs/rabbitmq.md`)."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class NeverFinished(Exception):
    """A message was handed out again and again: each worker that took it ended before it was done."""


class FailureHandler(Middleware):
    """Keeps what could not be done now, and buries what never can.

    While our own database or store is away, the worker's threads wait here with what they hold, so nothing more is
    consumed; then the message goes back to its queue. Dramatiq's `Retries` is not used: it would acknowledge the
    message and publish another.

    Args:
        probe: raises StoreUnavailable while our own database or store is away.
        count: counts a failure on the job that a message's kwargs name, so that it does not go round for ever.
        monotonic: seconds on a clock that never goes back, `Delivered.taken_at` among them.
        pause: waits so many seconds, or answers True as soon as the worker stops.
    """

    def __init__(
        self,
        probe: Callable[[], None],
        record_failure: Callable[[Mapping[str, Any], BaseException], None] = lambda kwargs, error: None,
        *,
        monotonic: Callable[[], float] = time.monotonic,
        pause: Callable[[float], bool] | None = None,
    ) -> None:
        self._probe, self._record_failure, self._monotonic = probe, record_failure, monotonic
        self._stopping = threading.Event()
        self._pause = pause or self._stopping.wait
        self._pause_s = 0.0
        """The least that is waited after a failure; 0 while the last message was done."""
        self._paused_at = 0.0

    @property
    def actor_options(self) -> set[str]:
        """`throws`: exceptions that are expected, and not logged with a traceback."""
        return {"throws"}

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        """Let waiting threads go."""
        self._stopping.set()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        """Hand back what comes while the store is known to be away and the worker stops; bury what ends workers."""
        if self._pause_s and self._stopping.is_set():
            self._requeue(message)
            raise SkipMessage("worker is stopping")
        times = _delivery_count(message)
        if times >= (MAX_SUBMISSION_DELIVERIES if _is_submission(message) else MAX_DELIVERIES):
            self._fail_permanently(
                message, NeverFinished(f"The message was delivered {times} times, and no worker finished it.")
            )
            raise SkipMessage("delivery limit reached")

    def after_process_message(
        self, broker: Broker, message: MessageProxy, *, result: Any = None, exception: BaseException | None = None
    ) -> None:
        """Sort a failure."""
        if exception is None:
            self._pause_s = 0.0
            return
        if isinstance(exception, StoreUnavailable):
            min_s = self._back_off()
            # First: whatever fails from here on must not acknowledge it.
            if not _is_submission(message) and _delivery_count(message) + 1 >= MAX_DELIVERIES:
                # A disk may have room for a probe, and none for this. Its job stays due: to wait is no failure.
                _dead_letter(message, exception)
            else:
                self._requeue(message)
            log.warning("storage unavailable, work will be retried", actor=message.actor_name, error=str(exception))
            self._wait_for_storage(message, min_s)
            return
        self._fail_permanently(message, exception)

    def _back_off(self) -> float:
        """Seconds to wait at least: twice the last pause, once that is over. Threads fail together, and count once."""
        now, pause_s = self._monotonic(), self._pause_s
        if not pause_s or now >= self._paused_at + pause_s:
            pause_s = min(2 * pause_s or FIRST_PAUSE_S, MAX_PAUSE_S)
            self._paused_at, self._pause_s = now, pause_s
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
        # RabbitMQ's patience began when it handed the message out, and a probe of a dead database takes long too.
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
    """An order may exist nowhere else: it is never buried while there is hope."""
    return bool(message.actor_name == "submit_document")


def _delivery_count(message: MessageProxy) -> int:
    # RabbitMQ's own header, on what comes from a quorum queue for the second time or later.
    count = (message.headers or {}).get("x-delivery-count") if isinstance(message, DeliveredMessage) else None
    return count if isinstance(count, int) else 0
