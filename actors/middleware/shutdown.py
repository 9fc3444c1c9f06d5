"""Fast worker shutdown: messages that are nearly done finish, and the rest are requeued."""

import threading
import time
from typing import Final

import structlog
from dramatiq import Broker, MessageProxy, Middleware
from dramatiq.worker import Worker

from actors.broker import RabbitBroker
from actors.results.parse_lease import worker_stopping

FINISH_S: Final = 4.0
"""The grace period. Dramatiq needs about three more seconds to disconnect and the message log one; containers usually
get ten in all.
"""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class StopLocalParses(Middleware):
    """Has each local parse hand its job back at shutdown. It must come before `FastShutdown`, which waits for that."""

    def __init__(self) -> None:
        self._stopping = threading.Event()

    def before_worker_boot(self, broker: Broker, worker: Worker) -> None:
        self._stopping.clear()

    def before_process_message(self, broker: Broker, message: MessageProxy) -> None:
        worker_stopping.set(self._stopping)

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
        self._stopping.set()


class FastShutdown(Middleware):
    """Waits `finish_s` seconds for busy threads at shutdown, then abandons them.

    Dramatiq's CLI would wait ten minutes. RabbitMQ redelivers the unacknowledged messages, and every step is safe to
    interrupt.
    """

    def __init__(self, finish_s: float = FINISH_S) -> None:
        self._finish_s = finish_s

    def before_worker_shutdown(self, broker: Broker, worker: Worker) -> None:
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
