"""Runs the gateway's publisher against RabbitMQ, and reads what it has published."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from random import Random
from typing import Any
from uuid import uuid4

import pika
import pytest
import uvloop
from pika.adapters.blocking_connection import BlockingChannel

from domain.errors import StoreUnavailable
from domain.wire.messages import Message
from gateway.publishing.amqp_publisher import AmqpPublisher

READY_S = 60.0
QUEUE = "result-ingest"
SEED = 7


def run(test: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """A test's coroutine, on the loop that the gateway uses; what it leaves undone is an error."""
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(test())


def event(job_id: str | None = None) -> Message:
    return Message("ingest_result", {"job_id": job_id or str(uuid4())}, str(uuid4()), 1_763_900_000_000)


async def until(holds: Callable[[], bool], within_s: float = READY_S) -> None:
    """Wait until it holds."""
    async with asyncio.timeout(within_s):
        while not holds():
            await asyncio.sleep(0.01)


@asynccontextmanager
async def started(url: str, *, ready: bool = True, **options: Any) -> AsyncIterator[AmqpPublisher]:
    publisher = AmqpPublisher(url, random=Random(SEED), **options)
    await publisher.start()
    try:
        if ready:
            await until(lambda: publisher.ready)
        yield publisher
    finally:
        await publisher.stop()
        assert not publisher.ready


@contextmanager
def channel(url: str) -> Iterator[BlockingChannel]:
    """An outside view of the broker."""
    connection = pika.BlockingConnection(pika.URLParameters(url))
    try:
        yield connection.channel()
    finally:
        connection.close()


def take_all(url: str, queue: str = QUEUE) -> list[tuple[Any, bytes]]:
    """Everything that is in a queue now: (properties, body)."""
    taken: list[tuple[Any, bytes]] = []
    with channel(url) as outside:
        while True:
            method, properties, body = outside.basic_get(queue, auto_ack=True)
            if method is None:
                return taken
            taken.append((properties, body))


async def refused(sending: Awaitable[None]) -> tuple[str, float]:
    """The words of the StoreUnavailable it must raise, and how long that took."""
    begun = time.monotonic()
    with pytest.raises(StoreUnavailable) as caught:
        await sending
    return str(caught.value), time.monotonic() - begun
