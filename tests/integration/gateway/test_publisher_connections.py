"""RabbitMQ connections that open late, close early or are refused: senders get an error and nothing leaks."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlsplit

import pytest

from domain.errors import StoreUnavailable
from domain.wire.messages import validate_message
from gateway.publishing.amqp_publisher import AmqpPublisher
from gateway.publishing.amqp_session import AmqpSession, amqp_parameters
from tests.support.amqp_publisher import (
    QUEUE,
    READY_S,
    channel,
    event,
    refused,
    run,
    started,
    take_all,
    until,
)


def test_nothing_is_sent_over_a_connection_that_is_ending(amqp_url: str) -> None:
    """pika closes a connection like this after missed heartbeats. Failed sends do not count as outstanding."""
    last = event()

    async def test() -> None:
        async with started(amqp_url, max_outstanding=1) as publisher:
            session = publisher._session
            assert session is not None
            session._connection.close()
            for _ in range(2):
                assert "closing" in (await refused(publisher.send(event())))[0]
            await until(lambda: publisher.ready and publisher._session is not session)
            await publisher.send(last)

    run(test)
    assert [validate_message(body, QUEUE) for _, body in take_all(amqp_url)] == [last]


def test_queued_senders_fail_when_connection_closes(amqp_url: str) -> None:
    async def test() -> None:
        async with started(amqp_url, max_outstanding=1) as publisher:
            session = publisher._session
            assert session is not None
            sending = [asyncio.ensure_future(refused(publisher.send(event()))) for _ in range(3)]
            await asyncio.sleep(0)
            await session.close()
            words = [error_text for error_text, _ in await asyncio.gather(*sending)]
            assert ["lost" in words[0], *("not connected" in error_text for error_text in words[1:])] == [
                True,
                True,
                True,
            ]
            await until(lambda: publisher.ready)
            await publisher.send(event())

    run(test)
    take_all(amqp_url)


def test_conflicting_queue_declaration_is_reported_until_deleted(fresh_amqp_url: str) -> None:
    with channel(fresh_amqp_url) as outside:
        outside.queue_declare(QUEUE, durable=True, arguments={"x-max-length": 7})

    async def test() -> None:
        async with started(fresh_amqp_url, ready=False) as publisher:
            with pytest.raises(StoreUnavailable, match=r"PRECONDITION_FAILED.*result-ingest"):
                await asyncio.to_thread(publisher.check)
            with channel(fresh_amqp_url) as outside:
                outside.queue_delete(QUEUE)
            await until(lambda: publisher.ready)

    run(test)


def test_a_publisher_that_never_started_can_be_stopped() -> None:
    """As when the process fails before its server runs."""
    run(AmqpPublisher("amqp://nobody:hush@127.0.0.1:1/v").stop)


class GatedProxy:
    """A proxy to RabbitMQ that accepts connections but forwards nothing until `open` is set."""

    def __init__(self, url: str) -> None:
        self._parts = urlsplit(url)
        self.open, self.left = asyncio.Event(), asyncio.Event()
        self.url = ""

    @asynccontextmanager
    async def built(self) -> AsyncIterator[None]:
        server = await asyncio.start_server(self._pass, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        self.url = self._parts._replace(
            netloc=f"{self._parts.username}:{self._parts.password}@127.0.0.1:{port}"
        ).geturl()
        try:
            yield
        finally:
            server.close()

    async def _pass(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await self.open.wait()
        there = await asyncio.open_connection(self._parts.hostname, self._parts.port)
        back = asyncio.create_task(self._copy(there[0], writer))
        await self._copy(reader, there[1])
        await back
        self.left.set()

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while piece := await reader.read(64 * 1024):
                writer.write(piece)
        writer.close()


def test_connection_that_opens_after_timeout_is_closed(amqp_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.publishing.amqp_session.CONNECT_TIMEOUT_S", 0.1)

    async def test() -> None:
        proxy = GatedProxy(amqp_url)
        async with proxy.built(), asyncio.timeout(READY_S):
            with pytest.raises(StoreUnavailable, match="in time"):
                await AmqpSession.open(amqp_parameters(proxy.url))
            proxy.open.set()
            await proxy.left.wait()

    asyncio.run(test())  # uvloop would wait for ever for a connection that is left open
