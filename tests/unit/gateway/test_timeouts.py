"""Eviction of slow connections, with a manual clock."""

from __future__ import annotations

import asyncio
from typing import Any
from uuid import UUID

import pytest
import uvicorn
from uvicorn.server import ServerState

from gateway.http.middleware import ON_AUTHENTICATED
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol
from tests.unit.gateway.test_strict_http import GOOD, RecordingTransport


class ManualClockLoop(asyncio.SelectorEventLoop):
    """An event loop whose time advances only when the test sets it."""

    now = 0.0

    def time(self) -> float:
        """Seconds."""
        return self.now


class SlowReaderTransport(RecordingTransport):
    """A transport whose peer reads one byte between checks."""

    left = 1_000_000

    def get_write_buffer_size(self) -> int:
        self.left -= 1
        return self.left


class Connection(TimeoutProtocol):
    limits = ConnectionLimits(drain_s=5.0, check_interval_s=1.0)


@pytest.mark.parametrize("token", [None, UUID(int=1)], ids=["nobody", "a token"])
def test_slow_reader_becomes_evictable_unless_authenticated(token: UUID | None) -> None:
    async def answering(scope: dict[str, Any], receive: Any, send: Any) -> None:
        if token is not None:
            scope[ON_AUTHENTICATED](token)
        while (await receive())["type"] != "http.disconnect":
            """It answers for as long as somebody is there."""

    async def run(loop: ManualClockLoop) -> list[bool]:
        config = uvicorn.Config(answering, lifespan="off", log_config=None, access_log=False)
        config.load()
        connection = Connection(config=config, server_state=ServerState(), app_state={})
        connection.connection_made(SlowReaderTransport())
        connection.data_received(GOOD)
        seen = []
        for _ in range(10):
            loop.now += 1
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            seen.append(connection.is_evictable)
        connection.connection_lost(None)
        await asyncio.gather(*connection.tasks)
        return seen

    loop = ManualClockLoop()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        seen = runner.run(run(loop))
    assert seen == ([False] * 10 if token else [False] * 5 + [True] * 5)
