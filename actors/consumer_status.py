"""Tracks whether a worker's consumers are receiving from their queues.

Dramatiq logs a consumer's error and starts it again forever, so a running worker may be consuming nothing.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from dramatiq import MessageProxy, Worker
from dramatiq.errors import ConnectionClosed

from domain.config.servers import classify_broker_error
from domain.errors import Misconfigured, StoreUnavailable
from domain.wire.messages import QUEUES
from models.db.startup import wait_for

FIRST_POLL_S: Final = 30.0


class ConsumerStatus:
    """The latest outcome for each queue of one broker. Safe to use from any thread."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._errors: dict[str, BaseException | None] = {}
        """None while a queue is being consumed. A queue is absent until its first poll ends."""

    @contextmanager
    def recording_errors(self, queue: str) -> Iterator[None]:
        """Mark the queue as not consumed if the block raises."""
        try:
            yield
        except BaseException as error:
            self._set(queue, error)
            raise

    def watch(self, queue: str, poll: Callable[[], MessageProxy | None]) -> Iterator[MessageProxy | None]:
        """Yield what `poll` returns. The queue counts as consumed from the first poll until the iteration ends."""
        with suppress(StopIteration), self.recording_errors(queue):
            message = poll()
            self._set(queue, None)
            while True:
                yield message
                message = poll()

    def idle_queues(self, worker: Worker) -> list[str]:
        """Return the queues that the worker should consume but does not. Never blocks."""
        errors = self._errors
        return [queue for queue in _queues_of(worker) if queue not in errors or errors[queue] is not None]

    def wait_until_consuming(self, worker: Worker, seconds: float) -> None:
        """Block until a started worker consumes all of its queues.

        Raises:
            StoreUnavailable: RabbitMQ did not accept a consumer within `seconds`.
            Misconfigured: RabbitMQ denies access, or a consumer is broken.
        """
        wait_for("the queues", lambda: self._check(_queues_of(worker)), seconds)

    def _check(self, queues: list[str]) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._errors.keys() >= set(queues), FIRST_POLL_S)
            errors = {queue: self._errors.get(queue, TimeoutError()) for queue in queues}
        for queue, error in errors.items():
            problem = f"The worker cannot consume the queue {queue!r}"
            if isinstance(error, ConnectionClosed):
                cause = error.message if isinstance(error.message, BaseException) else error
                outage = cause if isinstance(cause, StoreUnavailable) else classify_broker_error(cause)
                raise type(outage)(f"{problem}: {outage}")
            if isinstance(error, (TimeoutError, StopIteration, GeneratorExit)):
                raise StoreUnavailable(f"{problem}: its consumer was cancelled or got no response")
            if error is not None:
                raise Misconfigured(
                    f"{problem}: {type(error).__name__}: {error}. "
                    "Run 'pip check': Parsegate may not support the installed version of Dramatiq or pika."
                )

    def _set(self, queue: str, error: BaseException | None) -> None:
        with self._changed:
            self._errors[queue] = error
            self._changed.notify_all()


def _queues_of(worker: Worker) -> list[str]:
    # Dramatiq's delay queues stay empty, so they do not matter.
    return [queue for queue in QUEUES if not worker.consumer_whitelist or queue in worker.consumer_whitelist]
