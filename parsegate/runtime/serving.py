"""Runs the gateway's HTTP server and thread pool within a process."""

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from domain.clock import Clock
from domain.settings import Settings
from gateway.app import Dependencies, create_app
from gateway.http.threads import ElasticPool
from gateway.publishing.publisher import Publisher
from gateway.server.threaded import ServerThread
from models.db.database import CLOCK_REFRESH_S, DatabaseClock
from models.db.startup import store_url
from models.storage.store import UNGUARDED, Store, StoreGuard
from parsegate.runtime.supervisor import Component, RunningServer, running_thread

POOL_THREADS: Final = 8


@contextlib.contextmanager
def serving(
    settings: Settings,
    publisher: Publisher,
    pool: ThreadPoolExecutor,
    listening: socket.socket,
    idle_queues: Callable[[], list[str]] = list,
    *,
    guard: StoreGuard = UNGUARDED,
    is_lazy: bool = False,
) -> Iterator[RunningServer]:
    """Run only the HTTP server, over any publisher. The database must be open. For `is_lazy`, see `create_app`."""
    with _background_clock() as (clock, ticking):
        dependencies = Dependencies(
            settings=settings,
            publisher=publisher,
            store=Store(store_url(settings), spool=settings.data_dir, guard=guard),
            clock=clock,
            configured_mode=settings.effective_mode,
            pool=pool,
            idle_queues=idle_queues,
        )
        gateway = ServerThread(
            create_app(dependencies, is_lazy=is_lazy),
            listening,
            before=publisher.start,
            after=publisher.stop,
            proxies=settings.trusted_proxies,
        )
        gateway.start()
        try:
            yield RunningServer(gateway.url, (Component("the gateway", lambda: gateway.is_running), ticking))
        finally:
            dependencies.stopping.set()
            gateway.stop()
            dependencies.parsers.close()
            dependencies.renderers.close()
            dependencies.probe_pool.shutdown()


@contextlib.contextmanager
def _background_clock() -> Iterator[tuple[Clock, Component]]:
    """Provide the database's time, refreshed by a thread so that the event loop never blocks on it."""
    clock = DatabaseClock()
    clock.refresh()

    def run(stop: threading.Event) -> None:
        while not stop.wait(CLOCK_REFRESH_S):
            clock.refresh()

    with running_thread("the database time sync", run) as part:
        yield clock.cached, part


def thread_pool() -> ThreadPoolExecutor:
    """Threads for blocking calls, as a context manager. Each closes its database connection at the end."""
    return ElasticPool(POOL_THREADS)
