"""One RabbitMQ connection with one confirming channel, with pika's callbacks wrapped as futures."""

import asyncio
from collections.abc import Callable
from copy import copy
from enum import Enum
from functools import partial
from itertools import takewhile
from typing import Any, Final

import pika
from pika import spec
from pika.adapters.asyncio_connection import AsyncioConnection
from pika.exceptions import AMQPError

from domain.config.servers import CONNECT_TIMEOUT_S, classify_broker_error
from domain.errors import StoreUnavailable
from domain.wire.messages import Message, declarations
from models.admin.amqp_url import read_amqp_url

CLOSE_TIMEOUT_S: Final = 5.0


class PublishResult(Enum):
    """The outcome of publishing one message."""

    CONFIRMED = "the broker confirmed it"
    REJECTED = "the broker rejected it"
    RETURNED = "its queue does not exist"
    LOST = "the connection was lost before the broker confirmed it"
    TIMED_OUT = "the broker did not confirm it in time"


def amqp_parameters(url: str) -> pika.URLParameters:
    """The gateway's connection parameters. Raises `BadSetting` if the URL is unusable."""
    return read_amqp_url(url, name="parsegate gateway")


class AmqpSession:
    """A single-use connection.

    `closed` resolves with the reason when the connection or its channel closes. `blocked` is true during a broker
    memory or disk alarm. `declared` counts the declarations of the topology.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.closed: asyncio.Future[StoreUnavailable] = self._loop.create_future()
        self.blocked = False
        self.declared = 0
        self._disconnected: asyncio.Future[None] = self._loop.create_future()
        self._declaring = asyncio.Lock()
        self._connection: Any = None
        self._channel: Any = None
        self._last_tag = 0
        self._outstanding: dict[int, tuple[str, Callable[[PublishResult], None]]] = {}
        self._returned: set[str] = set()

    @classmethod
    async def open(cls, parameters: pika.URLParameters) -> AmqpSession:
        """Connect, enable confirms and declare the topology.

        Raises:
            StoreUnavailable: the broker is unreachable, or rejects the login or a declaration.
        """
        session, opened = cls(), False
        try:
            async with asyncio.timeout(3 * CONNECT_TIMEOUT_S):
                await session._open(parameters)
                await session.declare(0)
            opened = True
        except TimeoutError:
            raise StoreUnavailable("RabbitMQ did not respond in time") from None
        except AMQPError as error:
            raise classify_broker_error(error) from error
        finally:
            if not opened:
                session._end(StoreUnavailable("the RabbitMQ connection could not be fully opened"))
        return session

    async def close(self) -> None:
        """Close the connection, waiting at most `CLOSE_TIMEOUT_S` for the broker."""
        self._end(StoreUnavailable("the gateway closed the RabbitMQ connection"))
        await asyncio.wait({self._disconnected}, timeout=CLOSE_TIMEOUT_S)

    def publish(self, message: Message, settle: Callable[[PublishResult], None]) -> None:
        """Publish a persistent message. `settle` is called once with the outcome.

        Raises:
            StoreUnavailable: the connection is closed, and nothing was sent.
        """
        if not self._channel.is_open:
            raise self.closed.result() if self.closed.done() else StoreUnavailable("the RabbitMQ connection is closing")
        properties = pika.BasicProperties(
            content_type="application/json",
            delivery_mode=pika.DeliveryMode.Persistent,
            message_id=message.message_id,
            headers=dict(message.headers),
        )
        self._channel.basic_publish("", message.queue_name, message.encode(), properties, mandatory=True)
        self._last_tag += 1
        self._outstanding[self._last_tag] = message.message_id, settle

    async def declare(self, seen: int) -> None:
        """Declare every queue, exchange and binding, unless another task has done so since `declared` was `seen`.

        Raises:
            StoreUnavailable: a declaration conflicts with an existing one, or is not permitted.
        """
        async with self._declaring:
            if self.declared != seen:
                return
            for method, arguments in declarations():
                await self._call(getattr(self._channel, method), **arguments)
            self.declared += 1

    async def _open(self, parameters: pika.URLParameters) -> None:
        self._connection = await self._connect(parameters)
        self._connection.add_on_close_callback(self._on_disconnected)
        self._connection.add_on_connection_blocked_callback(lambda *_: self._set_blocked(True))
        self._connection.add_on_connection_unblocked_callback(lambda *_: self._set_blocked(False))
        channel_opened: asyncio.Future[Any] = self._loop.create_future()
        self._channel = self._connection.channel(on_open_callback=partial(resolve, channel_opened))
        self._channel.add_on_close_callback(lambda _channel, error: self._end(classify_broker_error(error)))
        self._channel.add_on_return_callback(self._on_return)
        await self._wait_for(channel_opened)
        await self._call(self._channel.confirm_delivery, self._on_confirm)

    async def _connect(self, parameters: pika.URLParameters) -> Any:
        reply: asyncio.Future[Any] = self._loop.create_future()
        # pika before 1.5 briefly clears `ssl_options` on the parameters that it is given.
        AsyncioConnection.create_connection(
            [copy(parameters)], on_done=partial(resolve, reply), custom_ioloop=self._loop
        )
        try:
            await asyncio.wait({reply})
        finally:
            if not reply.done():
                # pika fails internally if a handshake is aborted, so let it finish or time out.
                reply.add_done_callback(_close_late)
        if isinstance(reply.result(), BaseException):
            raise classify_broker_error(reply.result())
        return reply.result()

    async def _call(self, method: Callable[..., None], *args: Any, **kwargs: Any) -> None:
        reply: asyncio.Future[Any] = self._loop.create_future()
        try:
            method(*args, **kwargs, callback=partial(resolve, reply))
        except AMQPError as error:
            raise classify_broker_error(error) from error
        await self._wait_for(reply)

    async def _wait_for(self, reply: asyncio.Future[Any]) -> None:
        await asyncio.wait({reply, self.closed}, return_when=asyncio.FIRST_COMPLETED)
        if not reply.done():
            raise self.closed.result()

    def _set_blocked(self, blocked: bool) -> None:
        self.blocked = blocked

    def _on_confirm(self, frame: Any) -> None:
        method = frame.method
        tags = [method.delivery_tag]
        if method.multiple:
            # Tags only increase, and a dict keeps insertion order.
            tags = list(takewhile(lambda tag: tag <= method.delivery_tag, self._outstanding))
        for tag in tags:
            # A confirm may arrive after the session has ended.
            message_id, settle = self._outstanding.pop(tag, (None, None))
            if settle is None:
                continue
            outcome = PublishResult.REJECTED if isinstance(method, spec.Basic.Nack) else PublishResult.CONFIRMED
            if message_id in self._returned:
                self._returned.remove(message_id)
                outcome = PublishResult.RETURNED
            settle(outcome)

    def _on_return(self, _channel: Any, _method: Any, properties: Any, _body: bytes) -> None:
        # The broker returns a message before it confirms it (rabbitmq.com/confirms.html).
        self._returned.add(properties.message_id)

    def _on_disconnected(self, _connection: Any, error: BaseException) -> None:
        self._end(classify_broker_error(error))
        if not self._disconnected.done():
            self._disconnected.set_result(None)

    def _end(self, reason: StoreUnavailable) -> None:
        if not self.closed.done():
            self.closed.set_result(reason)
        lost = [settle for _, settle in self._outstanding.values()]
        self._outstanding.clear()
        for settle in lost:
            settle(PublishResult.LOST)
        if self._connection is not None and not (self._connection.is_closed or self._connection.is_closing):
            self._connection.close()


def resolve(future: asyncio.Future[Any], value: Any) -> None:
    """Set a future's result, unless it has one or was cancelled."""
    if not future.done():
        future.set_result(value)


def _close_late(reply: asyncio.Future[Any]) -> None:
    if isinstance(reply.result(), AsyncioConnection):
        reply.result().close()
