"""Runs the gateway over RabbitMQ."""

import contextlib
import gc
import socket
from collections.abc import Callable, Iterator
from typing import Final

from domain.config.servers import display_address
from domain.settings import Settings
from gateway.publishing.amqp_publisher import AmqpPublisher
from models.db.database import DatabaseClock
from models.db.startup import configure_budget, wait_for
from models.storage.store import UNGUARDED, StoreGuard
from parsegate.runtime.serving import serving, thread_pool
from parsegate.runtime.supervisor import Component, RunningServer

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
