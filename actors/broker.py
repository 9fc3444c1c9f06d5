"""The two brokers: RabbitMQ with quorum queues and publisher confirms, and the in-process one for embedded use.

Both let in only what `domain.wire.messages.validate_message` accepts. What is refused, or fails for good, goes to the dead letters
with its reason in the header `x-parsegate-reason`; what could not be done now goes back to its queue.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from random import Random
from typing import Any, Final

import dramatiq
import pika
import structlog
from dramatiq.brokers.rabbitmq import RabbitmqBroker, _RabbitmqConsumer
from dramatiq.brokers.stub import StubBroker, _StubConsumer
from dramatiq.errors import ConnectionClosed
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPChannelError, AMQPConnectionError, AMQPError, NackError, UnroutableError

from domain.backoff import backoff_s
from domain.config.servers import BLOCKED_TIMEOUT_S, build_amqp_url, classify_broker_error, malformed_amqp_url
from domain.errors import ListenerFull, StoreUnavailable
from domain.wire.dead_letters import REASON_HEADER, string_headers
from domain.wire.messages import (
    EVENTS_EXCHANGE,
    MAX_BODY_BYTES,
    Message,
    MessageRefused,
    dead_letter_arguments,
    declarations,
    queue_arguments,
    validate_message,
)
from models.admin.pika_patch import ignore_undecodable_headers

PUBLISH_TRIES: Final = 3
FIRST_WAIT_S: Final = 1.0
MAX_WAIT_S: Final = 5.0
"""A consumer that lost its connection waits so long, and Dramatiq's three seconds, before it connects again."""
CONNECTION_ERRORS: Final = (AMQPError, AMQPConnectorException, OSError)
"""What pika raises when RabbitMQ can't be used. The second kind is no `AMQPError`: a server that accepts a connection
and says nothing."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class _ConnectAttempts(threading.local):
    """How often a consumer's thread has tried to connect, the time that worked last included."""

    attempts = 0


class RabbitBroker(RabbitmqBroker):
    """RabbitMQ. Made without any I/O; `parameters` are set before the first connection.

    `stopping` is set when the worker stops, so that nobody waits any longer to connect again.

    Args:
        labels_of: what people are told in a message's headers of the order that its kwargs are about.
    """

    def __init__(
        self, labels_of: Callable[[Mapping[str, Any]], Mapping[str, str]] = lambda kwargs: {}, **options: Any
    ) -> None:
        super().__init__(**options)
        self._labels_of = labels_of
        self.stopping = threading.Event()
        self._connect_attempts = _ConnectAttempts()
        self._random = Random()  # noqa: S311 - scatters waits, guards nothing

    @property
    def consumer_class(self) -> type[ValidatingConsumer]:
        """Consumers that admit before they dispatch."""
        return ValidatingConsumer

    def connect_to(self, url: str) -> None:
        """Say where RabbitMQ is. No wait for it is without a limit.

        Raises:
            BadSetting: the URL is malformed.
        """
        ignore_undecodable_headers()
        try:
            address = build_amqp_url(url, name="parsegate worker", blocked_timeout_s=BLOCKED_TIMEOUT_S)
            self.parameters = pika.URLParameters(address)
        except (ValueError, TypeError):
            raise malformed_amqp_url() from None

    def declare_topology(self) -> None:
        """Declare every exchange, queue and binding.

        Raises:
            StoreUnavailable: RabbitMQ can't be reached.
            StoreRefused: it refuses us, or has a queue of the same name with other arguments.
        """
        try:
            for method, arguments in declarations():
                getattr(self.channel, method)(**arguments)
        except CONNECTION_ERRORS as error:
            del self.connection
            raise classify_broker_error(error) from error
        self.queues_pending.clear()

    def consume(self, queue_name: str, prefetch: int = 1, timeout: int = 5000) -> dramatiq.Consumer:
        """A consumer of a queue; a thread that had one before waits first, so that not all come back at once.

        Raises:
            ConnectionClosed: RabbitMQ can't be used now; Dramatiq tries again.
        """
        attempts = self._connect_attempts.attempts
        if attempts:
            self.stopping.wait(backoff_s(attempts - 1, first_s=FIRST_WAIT_S, max_s=MAX_WAIT_S, random=self._random))
        self._connect_attempts.attempts += 1
        try:
            if queue_name.removesuffix(".DQ") in self.queues_pending:
                # It was lost, and with it its binding, of which Dramatiq knows nothing.
                self.declare_topology()
            consumer = super().consume(queue_name, prefetch, timeout)
        except StoreUnavailable as error:
            raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]
        except CONNECTION_ERRORS as error:
            del self.connection
            raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]
        self._connect_attempts.attempts = 1
        return consumer

    def send(self, message: Message) -> None:
        """Publish a message to its queue, confirmed.

        Raises:
            StoreUnavailable: RabbitMQ did not take it.
        """
        headers = {**message.headers, **self._labels_of(message.kwargs)}
        self.publish("", message.queue_name, message.encode(), headers)

    def emit_event(self, routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        """Publish an event to the events exchange, confirmed; it is no fault if nobody listens.

        Args:
            headers: what people are told of it; nothing reads them.

        Raises:
            ListenerFull: a listener's queue refused it.
            StoreUnavailable: RabbitMQ did not take it.
        """
        self.publish(
            EVENTS_EXCHANGE,
            routing_key,
            body.encode(),
            headers,
            content_type="application/cloudevents+json",
            message_id=event_id,
        )

    def publish(
        self, exchange: str, routing_key: str, body: bytes, headers: Mapping[str, Any], **properties: Any
    ) -> None:
        """Publish, persistent and confirmed; to a queue it must arrive.

        Raises:
            StoreUnavailable: RabbitMQ did not take it.
        """
        fields: dict[str, Any] = {"content_type": "application/json", "delivery_mode": 2, **properties}
        for retries_left in reversed(range(PUBLISH_TRIES)):
            try:
                self.channel.basic_publish(
                    exchange,
                    routing_key,
                    body,
                    pika.BasicProperties(headers=dict(headers), **fields),
                    mandatory=not exchange,
                )
                return
            except CONNECTION_ERRORS as error:
                if isinstance(error, UnroutableError):
                    # Somebody has deleted the queue: without its dead letters nobody could refuse a message.
                    self.declare_topology()
                else:
                    # The connection of a thread that was idle for long is closed by the server: a new one is tried.
                    del self.connection
                if exchange and isinstance(error, NackError):
                    # Each further try would be a further copy for all other listeners.
                    raise ListenerFull(
                        "A queue bound to the events exchange is full and rejected the event."
                    ) from error
                if not retries_left or isinstance(error, AMQPConnectorException):
                    raise classify_broker_error(error) from error

    def _build_queue_arguments(self, queue_name: str) -> dict[str, Any]:
        return queue_arguments(queue_name.removesuffix(".DQ"))

    def _declare_xq_queue(self, queue_name: str) -> Any:
        return self.channel.queue_declare(queue=f"{queue_name}.XQ", durable=True, arguments=dead_letter_arguments())


class DeliveredMessage(dramatiq.MessageProxy):
    """A message with the consumer it came from.

    Delivery tags start anew with every connection, so a tag alone could acknowledge another message after a
    reconnect.

    Args:
        headers: as they came; a dead letter keeps them.
        taken_at: when it was handed out, in `time.monotonic` seconds.
        requeue: set if it could not be done now and must go back to its queue.
        reason: why it goes to the dead letters.
    """

    def __init__(
        self, message: dramatiq.Message[Any], consumer: object, tag: int, headers: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(message)
        self.headers = headers
        self.consumer = consumer
        self.tag = tag
        self.received_at = time.monotonic()
        self.requeue = False
        self.reason = "failed"

    def __str__(self) -> str:
        # Dramatiq logs messages as text; their arguments may hold signed URLs.
        return f"{self.actor_name} {self.message_id}"

    __repr__ = __str__


def to_dramatiq_message(validated: Message, queue: str) -> dramatiq.Message[Any]:
    """A message that was let in, as Dramatiq's own: nothing of its body counts but what was admitted.

    Args:
        queue: the delivering one; a delay queue (``.DQ``) too.
    """
    return dramatiq.Message(
        queue_name=queue,
        actor_name=validated.actor_name,
        args=(),
        kwargs=dict(validated.kwargs),
        options={},
        message_id=validated.message_id,
        message_timestamp=validated.message_timestamp,
    )


class ValidatingConsumer(_RabbitmqConsumer):
    """Dramatiq's consumer, which lets in only what the queue is for, and loses nothing that it refuses."""

    def __init__(self, *args: Any) -> None:
        try:
            super().__init__(*args)  # type: ignore[no-untyped-call]
        except ConnectionClosed:
            self._close_connection()
            raise

    def close(self) -> None:
        """Close the channel and the connection."""
        try:
            super().close()  # type: ignore[no-untyped-call]
        finally:
            self._close_connection()

    def _close_connection(self) -> None:
        # Dramatiq leaves the connection open if its channel can't be closed or opened, as where the queue is gone.
        connection = getattr(self, "connection", None)
        if connection is not None and connection.is_open:
            connection.close()

    def __next__(self) -> DeliveredMessage | None:
        try:
            method, properties, body = next(self.iterator)
        except (AssertionError, AMQPConnectionError, AMQPChannelError) as error:
            if getattr(error, "reply_code", None) == 404:
                self.broker.queues_pending.add(self.queue_name.removesuffix(".DQ"))
            raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]
        if method is None:
            return None
        try:
            validated = validate_message(body, self.queue_name, method.exchange)
        except MessageRefused as error:
            log.warning("message rejected", queue=self.queue_name, reason=str(error))
            # Of one that is too large the beginning tells enough; dead letters have no limit of their own.
            self._dead_letter(body[:MAX_BODY_BYTES], properties.headers, str(error))
            self.channel.basic_ack(method.delivery_tag)
            return None
        self.known_tags.add(method.delivery_tag)
        return DeliveredMessage(
            to_dramatiq_message(validated, self.queue_name), self, method.delivery_tag, properties.headers
        )

    def ack(self, message: dramatiq.MessageProxy) -> None:
        """Acknowledge, on the connection that it came from; a reconnect has given it back to the queue already."""
        tag = self._pop_tag(message)
        if tag is not None:
            self._call_on_connection_thread(lambda: self.channel.basic_ack(tag))

    def nack(self, message: dramatiq.MessageProxy) -> None:
        """Give it back to its queue, or move it to the dead letters with its reason."""
        if not isinstance(message, DeliveredMessage) or not self._is_unacked(message):
            return
        if not message.requeue:
            self._dead_letter(message.encode(), message.headers, message.reason)
            self.ack(message)
            return
        tag = self._pop_tag(message)
        if tag is not None:
            self._call_on_connection_thread(lambda: self.channel.basic_nack(tag, requeue=True))

    def _is_unacked(self, message: DeliveredMessage) -> bool:
        return message.consumer is self and message.tag in self.known_tags

    def _pop_tag(self, message: dramatiq.MessageProxy) -> int | None:
        if not isinstance(message, DeliveredMessage) or not self._is_unacked(message):
            return None
        self.known_tags.discard(message.tag)
        return message.tag

    def _call_on_connection_thread(self, callback: Callable[[], None]) -> None:
        try:
            self.connection.add_callback_threadsafe(callback)
        except (AMQPConnectionError, AMQPChannelError):
            # The message was given back when the connection ended.
            log.info("connection closed before the message was acknowledged", queue=self.queue_name)

    def _dead_letter(self, body: bytes, headers: Mapping[str, Any] | None, reason: str) -> None:
        kept = {name: value for name, value in string_headers(headers or {}).items() if not name.startswith("x-death")}
        dead_letters = f"{self.queue_name.removesuffix('.DQ')}.XQ"
        try:
            headers_with_reason = {**kept, REASON_HEADER: reason[:1000]}
            self.broker.publish("", dead_letters, body, headers_with_reason, timestamp=int(time.time()))
        except StoreUnavailable as error:
            raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]


class EmbeddedBroker(StubBroker):
    """The in-process broker. What it loses is due again: the database is the truth."""

    def consume(self, queue_name: str, prefetch: int = 1, timeout: int = 100) -> dramatiq.Consumer:
        """A consumer that keeps no dead letters: every message here is a nudge."""
        return _DiscardingConsumer(self.queues[queue_name], [], prefetch, timeout)  # type: ignore[no-untyped-call]

    def send(self, message: Message) -> None:
        """Put a message on its queue."""
        self.queues[message.queue_name].put(message.encode())


class _DiscardingConsumer(_StubConsumer):
    def nack(self, message: Any) -> None:
        self.ack(message)  # type: ignore[no-untyped-call]
