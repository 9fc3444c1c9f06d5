"""Runs the gateway within a process: HTTP server, thread pool and publisher."""

from __future__ import annotations

import contextlib
import gc
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from domain.clock import Clock
from domain.config.servers import display_address
from domain.settings import Settings
from gateway.app import Dependencies, create_app
from gateway.http.threads import ElasticPool
from gateway.publishing.publisher import AmqpPublisher, Publisher
from gateway.server.threaded import ServerThread
from models.db.database import CLOCK_REFRESH_S, DatabaseClock
from models.db.startup import configure_budget, store_url, wait_for
from models.storage.store import UNGUARDED, Store, StoreGuard
from parsegate.runtime.supervisor import Component, RunningServer, running_thread

POOL_THREADS: Final = 8
GC_THRESHOLD: Final = 10_000
"""Requests in flight exceed Python's default of 700 new objects, so the collector would keep scanning live ones."""


@contextlib.contextmanager
def running_gateway(
    settings: Settings,
    listening: socket.socket,
    idle_queues: Callable[[], list[str]] = list,
    *,
    guard: StoreGuard = UNGUARDED,
) -> Iterator[RunningServer]:
    """Run the gateway over RabbitMQ, waiting for the broker. The database must be open.

    Raises:
        StoreUnavailable: RabbitMQ did not become available in time.
        Misconfigured: RabbitMQ rejects the connection.
    """
    gc.set_threshold(GC_THRESHOLD)
    clock = DatabaseClock()
    started_at = clock()
    guard.when_accepted(lambda: configure_budget(settings, clock(), started_at))
    url = settings.amqp_url_with_vhost()
    publisher = AmqpPublisher(url)
    connector = Component("the gateway's connection to RabbitMQ", lambda: publisher.is_running)
    with thread_pool() as pool, serving(settings, publisher, pool, listening, idle_queues, guard=guard) as gateway:
        wait_for(f"RabbitMQ at {display_address(url)}", publisher.check, settings.start_wait_seconds)
        yield RunningServer(gateway.url, (*gateway.components, connector))


@contextlib.contextmanager
def serving(
    settings: Settings,
    publisher: Publisher,
    pool: ThreadPoolExecutor,
    listening: socket.socket,
    idle_queues: Callable[[], list[str]] = list,
    *,
    guard: StoreGuard = UNGUARDED,
) -> Iterator[RunningServer]:
    """Run only the HTTP server, over any publisher. The database must be open."""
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
            create_app(dependencies),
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
