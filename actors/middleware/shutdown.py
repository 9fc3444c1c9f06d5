"""Stopping within seconds: what is nearly done is finished, the rest goes back to its queue."""

from __future__ import annotations

import time
from typing import Final

import structlog
from dramatiq import Broker, Middleware
from dramatiq.worker import Worker

from actors.broker import RabbitBroker

FINISH_S: Final = 4.0
"""For the messages at hand. Dramatiq takes some three seconds more, to notice the signal and to disconnect, the
journal one at most, and a container is usually given ten for all."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class FastShutdown(Middleware):
    """Waits a little for the threads that are at work when a worker stops, and then leaves them behind.

    Dramatiq's own command line would wait for ten minutes. A message that is left was not acknowledged, so RabbitMQ
    hands it out again; what its thread had begun ends with the process, which every step is made for.

    Args:
        finish_s: how long is waited.
    """

    def __init__(self, finish_s: float = FINISH_S) -> None:
        self._finish_s = finish_s

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        """Let no thread begin with another message, and wait for those that are at work."""
        if isinstance(broker, RabbitBroker):
            broker.stopping.set()
        for thread in worker.workers:
            thread.stop()
        deadline = time.monotonic() + self._finish_s
        for thread in worker.workers:
            thread.join(max(0.0, deadline - time.monotonic()))
        busy = [thread for thread in worker.workers if thread.is_alive()]
        if busy:
            log.warning("stopping with work in progress, requeueing its messages", messages=len(busy))
        worker.workers = [thread for thread in worker.workers if thread not in busy]
