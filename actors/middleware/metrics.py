"""Prometheus metrics for workers, enabled by `parsegate worker --metrics-port`.

The imports are lazy for two reasons. Dramatiq's module creates a directory, and `prometheus_client` shares values
between processes only if it is imported after Dramatiq has named that directory.
"""

import os
import socket
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from dramatiq import Broker, Middleware
lazy from dramatiq.middleware.prometheus import DB_PATH, HTTP_HOST, HTTP_PORT, Prometheus
lazy from prometheus_client import CollectorRegistry, Gauge, start_http_server
lazy from prometheus_client.multiprocess import MultiProcessCollector, mark_process_dead

from actors.middleware.failures import FailureHandler
from domain.wire.messages import ACTORS

BLOCKED_THREADS: Final = "Threads that keep their messages while they wait for the database or the file store."


def exporters() -> Sequence[Middleware]:
    """Return the Prometheus middleware if Dramatiq's port variable is set."""
    if "dramatiq_prom_port" not in os.environ:
        return ()

    class WorkerMetrics(Prometheus):
        """Dramatiq's metrics and the number of blocked threads."""

        @property
        def forks(self) -> list[Callable[[], int]]:
            return [serve_metrics]

        def after_process_boot(self, broker: Broker) -> None:
            super().after_process_boot(broker)  # type: ignore[no-untyped-call]
            # Prometheus sees no increase in the first value of a series, so each actor's counters start at 0.
            for counter in (self.total_messages, self.total_errored_messages, self.total_rejected_messages):
                for name, actor in ACTORS.items():
                    counter.labels(actor.queue, name)
            _count_blocked_threads(broker)

    return (WorkerMetrics(),)


def _count_blocked_threads(broker: Broker) -> None:
    blocked = Gauge("parsegate_worker_blocked_threads", BLOCKED_THREADS, registry=None, multiprocess_mode="livesum")
    blocked.set(0)  # A killed process with the same id may have left its value behind.
    for middleware in broker.middleware:
        if isinstance(middleware, FailureHandler):
            middleware.track_wait = blocked.track_inprogress


def serve_metrics() -> int:
    """Serve the metrics of all the worker's processes, until a signal ends this one.

    Dramatiq's own server handles one connection at a time, and only over IPv4.
    """
    _forget_killed_processes(Path(DB_PATH))
    registry = CollectorRegistry()
    MultiProcessCollector(registry, DB_PATH)  # type: ignore[no-untyped-call]
    host = HTTP_HOST
    # A name with both kinds of address, such as localhost, stands for its IPv4 address.
    with suppress(socket.gaierror):
        host = socket.gethostbyname(host)
    start_http_server(HTTP_PORT, host, registry)
    threading.Event().wait()
    return 0


def _forget_killed_processes(folder: Path) -> None:
    """Remove the gauges of processes that are gone. `dramatiq actors` uses the same folder at every start."""
    for file in folder.glob("gauge_livesum_*.db"):
        process_id = int(file.stem.rpartition("_")[2])
        with suppress(OSError):  # The process or the file may be another user's.
            try:
                os.kill(process_id, 0)
            except ProcessLookupError:
                mark_process_dead(process_id, str(folder))  # type: ignore[no-untyped-call]
