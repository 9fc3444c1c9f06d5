"""Dead letters where they lie, RabbitMQ's ``.XQ`` queues, until somebody sends them again or drops them.

A queue can't be read without taking its messages. So whoever looks takes them, unacknowledged, and gives them back; two
who did that at once would each see a part, so they take turns.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError, ChannelClosedByBroker

from domain.config.servers import build_amqp_url, classify_broker_error
from domain.errors import NotFound, StoreUnavailable
from domain.wire.dead_letters import DeadLetter, dead_letter_queue, read_dead_letter
from domain.wire.messages import QUEUES, dead_letter_arguments
from models.admin.pika_patch import ignore_undecodable_headers

LOCK_QUEUE: Final = "parsegate.dead-letters"
"""A queue that only one connection can have at a time, and that ends with it. Nothing is ever in it."""
LOCK_TIMEOUT_S: Final = 10.0
BLOCKED_TIMEOUT_S: Final = 10
_LOCKED: Final = 405


@dataclass(frozen=True)
class UnackedLetter:
    """A dead letter in the hands of whoever looks."""

    letter: DeadLetter
    tag: int


class DeadLetters:
    """The dead letters, for as long as it is one's turn (`looking`)."""

    def __init__(self, channel: Any) -> None:
        self._channel = channel

    def count(self, queue: str) -> int:
        """How many there are of a queue. Ask before any is taken."""
        return int(self._channel.queue_declare(f"{queue}.XQ", passive=True).method.message_count)

    def take(self, queue: str) -> Iterator[UnackedLetter]:
        """Those of a queue, each about a millisecond's work. Whoever was looked at before may come in another order."""
        while True:
            method, properties, body = self._channel.basic_get(f"{queue}.XQ")
            if method is None:
                return
            yield UnackedLetter(
                read_dead_letter(queue, body, properties.headers, properties.timestamp), method.delivery_tag
            )

    def find(self, letter_id: str) -> UnackedLetter:
        """One of them.

        Raises:
            NotFound: there is none with this id.
        """
        for unacked in self.take(dead_letter_queue(letter_id)):
            if unacked.letter.letter_id == letter_id:
                return unacked
        raise NotFound(f"Dead letter {letter_id!r} not found.")

    def replay(self, letter: DeadLetter) -> None:
        """Publish it, confirmed, to the queue that it was for. It stays a dead letter until it is removed."""
        properties = pika.BasicProperties(
            content_type="application/json", delivery_mode=2, headers=dict(letter.headers) or None
        )
        self._channel.basic_publish("", letter.queue, letter.body, properties, mandatory=True)

    def remove(self, unacked: UnackedLetter) -> None:
        """Take it away for good."""
        self._channel.basic_ack(unacked.tag)


@contextmanager
def open_dead_letters(url: str) -> Iterator[DeadLetters]:
    """Look at the dead letters, alone. What is taken and not removed lies there again at the end.

    Raises:
        StoreUnavailable: RabbitMQ can't be used now, or others have looked for 10 seconds.
    """
    ignore_undecodable_headers()
    address = build_amqp_url(url, name="parsegate dead letters", blocked_timeout_s=BLOCKED_TIMEOUT_S)
    try:
        connection = pika.BlockingConnection(pika.URLParameters(address))
        try:
            channel = _acquire_lock(connection)
            for queue in QUEUES:
                # One that somebody has deleted must not hide the others.
                channel.queue_declare(f"{queue}.XQ", durable=True, arguments=dead_letter_arguments())
            try:
                yield DeadLetters(channel)
            finally:
                if channel.is_open:
                    _requeue_and_unlock(channel)
        finally:
            if connection.is_open:
                connection.close()
    except (AMQPError, AMQPConnectorException, OSError) as error:
        raise classify_broker_error(error) from error


def _acquire_lock(connection: Any) -> Any:
    until = time.monotonic() + LOCK_TIMEOUT_S
    while True:
        channel = connection.channel()
        try:
            channel.queue_declare(LOCK_QUEUE, exclusive=True)
        except ChannelClosedByBroker as error:
            if error.reply_code != _LOCKED:
                raise
        else:
            channel.confirm_delivery()
            return channel
        if time.monotonic() > until:
            raise StoreUnavailable(
                f"Another process has been reading the dead letters for {LOCK_TIMEOUT_S:.0f} s. Try again shortly."
            )
        connection.sleep(0.1)


def _requeue_and_unlock(channel: Any) -> None:
    channel.basic_nack(0, multiple=True, requeue=True)
    for queue in QUEUES:
        # Answered after the messages are back: who comes next sees them all.
        channel.queue_declare(f"{queue}.XQ", passive=True)
    channel.queue_delete(LOCK_QUEUE)
