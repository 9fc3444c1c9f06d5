"""The RabbitMQ broker (quorum queues, publisher confirms) and the in-process broker for embedded mode.

Invalid and permanently failed messages are dead-lettered, with the reason in the `x-parsegate-reason` header. Messages
that failed temporarily are requeued.
"""

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from copy import copy
from functools import partial
from itertools import chain, islice
from random import Random
from typing import Any, Final

import dramatiq
import pika
import structlog
from dramatiq.brokers.rabbitmq import RabbitmqBroker, _RabbitmqConsumer
from dramatiq.brokers.stub import StubBroker, _StubConsumer
from dramatiq.errors import ConnectionClosed
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPChannelError, AMQPConnectionError, NackError, UnroutableError

from actors.channel_pool import CONNECTION_ERRORS, ChannelPool
from actors.consumer_status import ConsumerStatus
from domain.backoff import backoff_s
from domain.config.servers import BLOCKED_TIMEOUT_S, classify_broker_error
from domain.errors import EventQueueFull, StoreUnavailable
from domain.wire.dead_letters import DATA_HEADER, REASON_HEADER, DeadLetter, read_dead_letter, string_headers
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
from models.admin.amqp_url import read_amqp_url
from models.admin.pika_patch import ignore_undecodable_headers
from models.trial.open_data import open_data_set

WORKER_CONNECTION: Final = "parsegate worker"
PUBLISH_TRIES: Final = 3
FIRST_WAIT_S: Final = 1.0
MAX_WAIT_S: Final = 5.0
"""Maximum reconnect backoff of a consumer. Dramatiq adds three seconds of its own."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class _ConnectAttempts(threading.local):
    """A consumer thread's connection attempts since, and including, its last successful one."""

    attempts = 0


class RabbitBroker(RabbitmqBroker):
    """The RabbitMQ broker. Creating it does no I/O; call `connect_to` before first use.

    `stopping` is set at shutdown to interrupt reconnect backoffs. `on_dead_letter` is called with each message
    that a consumer has dead-lettered.

    Args:
        labels_of: returns informational headers (correlation id, tenant) for a message's kwargs.
    """

    def __init__(
        self, labels_of: Callable[[Mapping[str, Any]], Mapping[str, str]] = lambda kwargs: {}, **options: Any
    ) -> None:
        super().__init__(**options)
        self._labels_of = labels_of
        self._pool = ChannelPool(lambda: self.parameters)
        self.stopping = threading.Event()
        self.on_dead_letter: Callable[[DeadLetter], None] = lambda letter: None
        self.consumer_status = ConsumerStatus()
        self._connect_attempts = _ConnectAttempts()
        self._random = Random()  # noqa: S311 - scatters waits, guards nothing

    @property
    def parameters(self) -> Any:
        """A copy of the parameters, for one connection.

        pika before 1.5 clears `ssl_options` while it connects, so a thread that shared them could connect without TLS.
        """
        return copy(self._parameters)

    @parameters.setter
    def parameters(self, parameters: Any) -> None:
        self._parameters = parameters

    def connect_to(self, url: str, name: str = WORKER_CONNECTION) -> None:
        """Set the broker's address, timeouts and connection name. Raises `BadSetting` if the URL is malformed."""
        ignore_undecodable_headers()
        self.parameters = read_amqp_url(url, name=name, blocked_timeout_s=BLOCKED_TIMEOUT_S)

    def declare_topology(self) -> None:
        """Declare every exchange, queue and binding.

        Raises:
            StoreUnavailable: RabbitMQ is unreachable.
            StoreRefused: access is denied, or a queue already exists with different arguments.
        """
        try:
            with self._pool.channel() as channel:
                for method, arguments in declarations():
                    getattr(channel, method)(**arguments)
        except CONNECTION_ERRORS as error:
            raise classify_broker_error(error) from error
        self.queues_pending.clear()

    def consume(self, queue_name: str, prefetch: int = 1, timeout: int = 5000) -> dramatiq.Consumer:
        """Create a consumer. Reconnects back off with jitter, so that consumers do not all return at once.

        Raises:
            ConnectionClosed: RabbitMQ is unavailable; Dramatiq retries.
        """
        attempts = self._connect_attempts.attempts
        if attempts:
            self.stopping.wait(backoff_s(attempts - 1, first_s=FIRST_WAIT_S, max_s=MAX_WAIT_S, random=self._random))
        self._connect_attempts.attempts += 1
        with self.consumer_status.recording_errors(queue_name):
            try:
                if queue_name.removesuffix(".DQ") in self.queues_pending:
                    # The queue was deleted along with its binding, which Dramatiq would not restore.
                    self.declare_topology()
                consumer = ValidatingConsumer(self, queue_name, prefetch, timeout)
            except (StoreUnavailable, *CONNECTION_ERRORS) as error:
                raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]
        self._connect_attempts.attempts = 1
        return consumer

    def close(self) -> None:
        super().close()
        self._pool.close()

    def unattended_messages(self, queue: str) -> int:
        """Return how many messages wait in a queue, or 0 if it has a consumer. Raises `StoreUnavailable`."""
        try:
            with self._pool.channel() as channel:
                status = channel.queue_declare(queue, passive=True).method
                return 0 if status.consumer_count else int(status.message_count)
        except CONNECTION_ERRORS as error:
            raise classify_broker_error(error) from error

    def send(self, message: Message) -> None:
        """Publish a message to its queue. Raises `StoreUnavailable` unless RabbitMQ confirms it."""
        headers = {**message.headers, **self._labels_of(message.kwargs)}
        self.publish("", message.queue_name, message.encode(), headers)

    def emit_event(self, routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        """Publish an event to the events exchange. Having no subscribers is not an error.

        Raises:
            EventQueueFull: a subscriber's queue rejected the event.
            StoreUnavailable: RabbitMQ did not confirm it.
        """
        self.publish(
            EVENTS_EXCHANGE,
            routing_key,
            body.encode(),
            headers,
            content_type="application/cloudevents+json",
            message_id=event_id,
        )

    def dead_letter(self, queue: str, body: bytes, headers: Mapping[str, Any] | None, reason: str) -> DeadLetter:
        """Publish a message to a queue's dead letters. Raises `StoreUnavailable` unless RabbitMQ confirms it."""
        kept = {name: value for name, value in string_headers(headers or {}).items() if not name.startswith("x-death")}
        headers_with_reason = {**kept, REASON_HEADER: reason[:1000], DATA_HEADER: open_data_set().value}
        self.publish("", f"{queue}.XQ", body, headers_with_reason, timestamp=int(time.time()))
        return read_dead_letter(queue, body, headers_with_reason)

    def publish(
        self, exchange: str, routing_key: str, body: bytes, headers: Mapping[str, Any], **properties: Any
    ) -> None:
        """Publish a persistent message. Raises `StoreUnavailable` unless RabbitMQ confirms it."""
        fields: dict[str, Any] = {"content_type": "application/json", "delivery_mode": 2, **properties}
        basic = pika.BasicProperties(headers=dict(headers), **fields)
        for number in range(1, PUBLISH_TRIES + 1):
            try:
                # After a failure, the pool's other connections are probably broken too.
                with self._pool.channel(fresh=number > 1) as channel:
                    channel.basic_publish(exchange, routing_key, body, basic, mandatory=not exchange)
                return
            except CONNECTION_ERRORS as error:
                if isinstance(error, UnroutableError):
                    # The queue was deleted. Recreate it: without a dead-letter queue no message could be rejected.
                    self.declare_topology()
                if exchange and isinstance(error, NackError):
                    # A retry would send every other subscriber a duplicate.
                    raise EventQueueFull(
                        "A queue bound to the events exchange is full and rejected the event."
                    ) from error
                if number == PUBLISH_TRIES or isinstance(error, AMQPConnectorException):
                    raise classify_broker_error(error) from error

    def _build_queue_arguments(self, queue_name: str) -> dict[str, Any]:
        return queue_arguments(queue_name.removesuffix(".DQ"))

    def _declare_xq_queue(self, queue_name: str) -> Any:
        return self.channel.queue_declare(queue=f"{queue_name}.XQ", durable=True, arguments=dead_letter_arguments())


class DeliveredMessage(dramatiq.MessageProxy):
    """A message together with the consumer that received it.

    Delivery tags restart on each connection, so after a reconnect a tag alone could acknowledge the wrong message.

    Attributes:
        headers: the original headers, which a dead letter keeps.
        received_at: `time.monotonic` seconds.
        requeue: whether a failed message is requeued instead of dead-lettered.
        reason: the dead-letter reason.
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


class DirectMessage(DeliveredMessage):
    """A step that runs straight after the one before it, without having been in a queue."""

    def __init__(self, message: dramatiq.Message[Any], headers: Mapping[str, Any]) -> None:
        super().__init__(message, consumer=None, tag=0, headers=headers)


def delivery_count(message: dramatiq.MessageProxy) -> int:
    """How often a message was delivered before."""
    # Quorum queues set these headers from the second delivery on. From RabbitMQ 4.3, x-delivery-count leaves out some
    # returns, such as consumer timeouts, and the new x-acquired-count has them all.
    headers = (message.headers if isinstance(message, DeliveredMessage) else None) or {}
    counts = (headers.get(name) for name in ("x-delivery-count", "x-acquired-count"))
    return max((count for count in counts if isinstance(count, int)), default=0)


def to_dramatiq_message(validated: Message, queue: str) -> dramatiq.Message[Any]:
    """Convert a validated message from `queue` to Dramatiq's type. The sender's options are dropped."""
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
    """A consumer that validates each message and dead-letters the invalid ones."""

    def __init__(self, *args: Any) -> None:
        try:
            super().__init__(*args)  # type: ignore[no-untyped-call]
        except ConnectionClosed:
            self._close_connection()
            raise
        # The first poll subscribes. It does not wait for a message, so that an idle worker is ready at once.
        first_poll = islice(self.channel.consume(self.queue_name, inactivity_timeout=0), 1)
        self.iterator: Any = chain(first_poll, self.iterator)

    def __iter__(self) -> Iterator[dramatiq.MessageProxy | None]:  # type: ignore[override]
        status: ConsumerStatus = self.broker.consumer_status
        return status.watch(self.queue_name, self.__next__)

    def close(self) -> None:
        try:
            super().close()  # type: ignore[no-untyped-call]
        finally:
            self._close_connection()

    def _close_connection(self) -> None:
        # Dramatiq leaks the connection if the channel fails to open or close, for example when the queue is gone.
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
            # Truncate oversized bodies: dead-letter queues have no size limit.
            acknowledge = partial(self.channel.basic_ack, method.delivery_tag)
            self._dead_letter(body[:MAX_BODY_BYTES], properties.headers, str(error), acknowledge)
            return None
        self.known_tags.add(method.delivery_tag)
        return DeliveredMessage(
            to_dramatiq_message(validated, self.queue_name), self, method.delivery_tag, properties.headers
        )

    def ack(self, message: dramatiq.MessageProxy) -> None:
        """Acknowledge a message, unless a reconnect has already requeued it."""
        tag = self._pop_tag(message)
        if tag is not None:
            self._call_on_connection_thread(lambda: self.channel.basic_ack(tag))

    def nack(self, message: dramatiq.MessageProxy) -> None:
        """Requeue a message, or dead-letter it with its reason."""
        if not isinstance(message, DeliveredMessage) or not self._is_unacked(message):
            return
        if not message.requeue:
            self._dead_letter(message.encode(), message.headers, message.reason, partial(self.ack, message))
            return
        tag = self._pop_tag(message)
        if tag is not None:
            # Not basic.nack: from RabbitMQ 4.3 it does not count towards the queue's delivery limit.
            self._call_on_connection_thread(lambda: self.channel.basic_reject(tag, requeue=True))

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
        except AMQPConnectionError, AMQPChannelError:
            # RabbitMQ requeued the message when the connection closed.
            log.info("connection closed before the message was acknowledged", queue=self.queue_name)

    def _dead_letter(
        self, body: bytes, headers: Mapping[str, Any] | None, reason: str, ack: Callable[[], None]
    ) -> None:
        try:
            letter = self.broker.dead_letter(self.queue_name.removesuffix(".DQ"), body, headers, reason)
        except StoreUnavailable as error:
            raise ConnectionClosed(error) from None  # type: ignore[no-untyped-call]
        ack()  # first, so that a slow database cannot cause a second dead letter
        self.broker.on_dead_letter(letter)


class EmbeddedBroker(StubBroker):
    """The in-process broker. Job state is in the database, so the scheduler replaces any lost message."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.consumer_status = ConsumerStatus()

    def consume(self, queue_name: str, prefetch: int = 1, timeout: int = 100) -> dramatiq.Consumer:
        """Create a consumer that discards failed messages."""
        with self.consumer_status.recording_errors(queue_name):
            return _DiscardingConsumer(self, queue_name, prefetch, timeout)

    def send(self, message: Message) -> None:
        """Put a message on its queue."""
        self.queues[message.queue_name].put(message.encode())

    def has_messages(self) -> bool:
        """Whether a message waits in one of the queues."""
        return not all(queue.empty() for queue in self.queues.values())

    def unattended_messages(self, queue: str) -> int:
        """Return 0: in-process queues always have their consumers."""
        return 0


class _DiscardingConsumer(_StubConsumer):
    def __init__(self, broker: EmbeddedBroker, queue_name: str, prefetch: int, timeout: int) -> None:
        super().__init__(broker.queues[queue_name], [], prefetch, timeout)  # type: ignore[no-untyped-call]
        self._status = broker.consumer_status
        self._queue_name = queue_name

    def __iter__(self) -> Iterator[dramatiq.MessageProxy | None]:  # type: ignore[override]
        return self._status.watch(self._queue_name, self.__next__)

    def nack(self, message: Any) -> None:
        self.ack(message)  # type: ignore[no-untyped-call]
