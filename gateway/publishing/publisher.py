"""What the gateway needs from a publisher, and how long it waits for one."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, Protocol

from domain.errors import StoreUnavailable
from domain.wire.messages import Message

SEND_TIMEOUT_S: Final = 8.0
"""A webhook is durable or has failed within this time, because the provider does not wait long."""


@asynccontextmanager
async def send_deadline() -> AsyncIterator[None]:
    """Limit the block to `SEND_TIMEOUT_S`.

    Raises:
        StoreUnavailable: it took longer. The event may or may not be stored; a duplicate is harmless.
    """
    try:
        async with asyncio.timeout(SEND_TIMEOUT_S):
            yield
    except TimeoutError:
        raise StoreUnavailable("the event could not be stored in time") from None


class Publisher(Protocol):
    """Sends the gateway's messages."""

    @property
    def ready(self) -> bool:
        """Whether `send` would work now."""

    async def start(self) -> None:
        """Start connecting in the running loop, without waiting for the connection."""

    async def stop(self) -> None:
        """Disconnect."""

    async def send(self, message: Message) -> None:
        """Return once the message is durable, within `SEND_TIMEOUT_S`.

        Raises:
            StoreUnavailable: the message may not be durable. Sending it again is harmless.
        """

    async def try_publish(self, message: Message) -> bool:
        """Send on a best-effort basis. After a failure, log it and return False."""
