"""Creates dead letters on a real RabbitMQ, the way Parsegate or the broker would."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import pika

from domain.wire.dead_letters import REASON_HEADER
from domain.wire.messages import DELIVERY_LIMIT, declarations

LIMIT_S: Final = 30.0


@dataclass(frozen=True)
class DeadLetterQueues:
    """A vhost with every queue, and a channel of the test's own."""

    channel: Any

    def add_dead_letter(self, queue: str, body: bytes, reason: str) -> None:
        """Publish a dead letter the way a worker does."""
        properties = pika.BasicProperties(delivery_mode=2, headers={REASON_HEADER: reason}, timestamp=int(time.time()))
        self.channel.basic_publish("", f"{queue}.XQ", body, properties, mandatory=True)

    def exceed_delivery_limit(self, queue: str, body: bytes) -> None:
        """Publish a message, and requeue it until it exceeds the delivery limit."""
        before = self.count(f"{queue}.XQ")
        self.channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2), mandatory=True)
        for _ in range(DELIVERY_LIMIT + 1):
            self.channel.basic_reject(self._get(queue), requeue=True)
        self._until(f"{queue}.XQ", before + 1)

    def reject(self, queue: str, body: bytes) -> None:
        """Publish a message and reject it."""
        before = self.count(f"{queue}.XQ")
        self.channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2), mandatory=True)
        self.channel.basic_reject(self._get(queue), requeue=False)
        self._until(f"{queue}.XQ", before + 1)

    def count(self, queue: str) -> int:
        """How many messages wait in a queue."""
        return int(self.channel.queue_declare(queue, passive=True).method.message_count)

    def bodies(self, queue: str) -> list[bytes]:
        """Drain a queue and return the message bodies."""
        found: list[bytes] = []
        while (got := self.channel.basic_get(queue, auto_ack=True))[0] is not None:
            found.append(got[2])
        return found

    def _get(self, queue: str) -> int:
        until = time.monotonic() + LIMIT_S
        while True:
            method = self.channel.basic_get(queue)[0]
            if method is not None:
                return int(method.delivery_tag)
            assert time.monotonic() < until, f"nothing in {queue}"

    def _until(self, queue: str, count: int) -> None:
        until = time.monotonic() + LIMIT_S
        while self.count(queue) != count:
            assert time.monotonic() < until, f"{self.count(queue)} in {queue}, not {count}"


@contextmanager
def dead_letter_queues(amqp_url: str) -> Iterator[DeadLetterQueues]:
    """Declare every queue, and open a channel with publisher confirms."""
    connection = pika.BlockingConnection(pika.URLParameters(amqp_url))
    try:
        channel = connection.channel()
        channel.confirm_delivery()
        for method, arguments in declarations():
            getattr(channel, method)(**arguments)
        yield DeadLetterQueues(channel)
    finally:
        connection.close()
