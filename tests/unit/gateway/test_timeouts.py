"""Which connections make room for others, in a time that the test tells."""

from __future__ import annotations

import asyncio
from typing import Any
from uuid import UUID

import pytest
import uvicorn
from uvicorn.server import ServerState

from gateway.http.middleware import ON_AUTHENTICATED
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol
from tests.unit.gateway.test_strict_http import GOOD, Kept


class ToldTime(asyncio.SelectorEventLoop):
    """A loop whose time stands still until it is told."""

    now = 0.0

    def time(self) -> float:
        """Seconds."""
        return self.now


class Trickle(Kept):
    """Whoever is at the other end reads a byte of the answer whenever we look."""

    left = 1_000_000

    def get_write_buffer_size(self) -> int:
        self.left -= 1
        return self.left


class Connection(TimeoutProtocol):
    limits = ConnectionLimits(drain_s=5.0, check_interval_s=1.0)


@pytest.mark.parametrize("token", [None, UUID(int=1)], ids=["nobody", "a token"])
def test_who_reads_an_answer_byte_by_byte_makes_room_unless_it_has_shown_a_token(token: UUID | None) -> None:
    async def answering(scope: dict[str, Any], receive: Any, send: Any) -> None:
        if token is not None:
            scope[ON_AUTHENTICATED](token)
        while (await receive())["type"] != "http.disconnect":
            """It answers for as long as somebody is there."""

    async def run(loop: ToldTime) -> list[bool]:
        config = uvicorn.Config(answering, lifespan="off", log_config=None, access_log=False)
        config.load()
        connection = Connection(config=config, server_state=ServerState(), app_state={})
        connection.connection_made(Trickle())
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

    loop = ToldTime()
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        seen = runner.run(run(loop))
    assert seen == ([False] * 10 if token else [False] * 5 + [True] * 5)
