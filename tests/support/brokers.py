"""A Dramatiq broker and worker on RabbitMQ, for actors that a test defines."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import dramatiq

from actors.broker import RabbitBroker
from actors.context import Context
from actors.middleware.correlation import Correlation
from actors.middleware.failures import FailureHandler
from actors.registry import declare_actors
from domain.wire.dead_letters import REASON_HEADER
from tests.support.waiting import until


@contextmanager
def working(broker: dramatiq.Broker) -> Iterator[dramatiq.Worker]:
    worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=100)
    worker.start()
    try:
        yield worker
    finally:
        worker.stop(10_000)


def rabbit(
    url: str, services: Callable[[], Context], probe: Callable[[], None] = lambda: None, **options: Any
) -> RabbitBroker:
    broker = RabbitBroker(confirm_delivery=True, middleware=[Correlation(), FailureHandler(probe)], **options)
    broker.connect_to(url)
    declare_actors(broker, services)
    broker.declare_topology()
    return broker


def never() -> Context:
    raise AssertionError("not to be asked for")


def dead_letter(channel: Any, queue: str) -> tuple[bytes, str]:
    def get() -> Any:
        method, properties, body = channel.basic_get(f"{queue}.XQ", auto_ack=True)
        return (body, properties.headers[REASON_HEADER]) if method is not None else None

    found: tuple[bytes, str] = until(get, what=f"a dead letter in {queue}.XQ")
    return found
