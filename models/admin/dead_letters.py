"""Read, replay and drop the dead letters in RabbitMQ's ``.XQ`` queues.

A queue can only be read by taking its messages unacknowledged and requeueing them. Two concurrent readers would each
see a part, so readers take a lock.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError, ChannelClosedByBroker

from domain.config.servers import classify_broker_error
from domain.errors import NotFound, StoreUnavailable
from domain.wire.dead_letters import DATA_HEADER, DeadLetter, dead_letter_queue, read_dead_letter
from domain.wire.messages import QUEUES, dead_letter_arguments
from models.admin.amqp_url import read_amqp_url
from models.admin.pika_patch import ignore_undecodable_headers
from models.trial.marker import DataSet
from models.trial.open_data import open_data_set

LOCK_QUEUE: Final = "parsegate.dead-letters"
"""An empty exclusive queue that serves as the lock. It disappears with its connection."""
LOCK_TIMEOUT_S: Final = 10.0
BLOCKED_TIMEOUT_S: Final = 10
_LOCKED: Final = 405


@dataclass(frozen=True)
class UnackedLetter:
    """A dead letter that this reader has taken but not acknowledged."""

    letter: DeadLetter
    tag: int


class DeadLetters:
    """Access to the dead letters while the lock is held. See `open_dead_letters`.

    A trial and live data share the queues, and each skips the other's letters: a replay would move work between them.

    Attributes:
        skipped: how many of the other data's letters `take` has passed, by queue.
    """

    def __init__(self, channel: Any) -> None:
        self._channel = channel
        self.skipped: Counter[str] = Counter()

    def count(self, queue: str) -> int:
        """Count a queue's dead letters, the other data's too. Call it before taking any."""
        return int(self._channel.queue_declare(f"{queue}.XQ", passive=True).method.message_count)

    def take(self, queue: str) -> Iterator[UnackedLetter]:
        """Yield a queue's dead letters, at about a millisecond each. Their order may differ between readers."""
        while True:
            method, properties, body = self._channel.basic_get(f"{queue}.XQ")
            if method is None:
                return
            if _is_of_other_data(properties.headers or {}):
                self.skipped[queue] += 1
                continue
            yield UnackedLetter(
                read_dead_letter(queue, body, properties.headers, properties.timestamp), method.delivery_tag
            )

    def find(self, letter_id: str) -> UnackedLetter:
        """Take one dead letter. Raises NotFound."""
        for unacked in self.take(dead_letter_queue(letter_id)):
            if unacked.letter.letter_id == letter_id:
                return unacked
        raise NotFound(f"Dead letter {letter_id!r} not found.")

    def replay(self, letter: DeadLetter) -> None:
        """Publish the message to its original queue, with confirmation. The dead letter stays until it is removed."""
        properties = pika.BasicProperties(
            content_type="application/json", delivery_mode=2, headers=dict(letter.headers) or None
        )
        self._channel.basic_publish("", letter.queue, letter.body, properties, mandatory=True)

    def remove(self, unacked: UnackedLetter) -> None:
        self._channel.basic_ack(unacked.tag)


@contextmanager
def open_dead_letters(url: str) -> Iterator[DeadLetters]:
    """Lock the dead letters. Those taken and not removed are requeued on exit.

    Raises StoreUnavailable if RabbitMQ is unavailable or the lock is not free within `LOCK_TIMEOUT_S`.
    """
    ignore_undecodable_headers()
    parameters = read_amqp_url(url, name="parsegate dead letters", blocked_timeout_s=BLOCKED_TIMEOUT_S)
    try:
        connection = pika.BlockingConnection(parameters)
        try:
            channel = _acquire_lock(connection)
            for queue in QUEUES:
                # A deleted queue must not hide the others.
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


def _is_of_other_data(headers: Mapping[str, Any]) -> bool:
    owner = headers.get(DATA_HEADER)
    return owner in tuple(DataSet) and owner != open_data_set()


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
        time.sleep(0.1)  # In pika 1.5, `connection.sleep` would raise the refusal again.


def _requeue_and_unlock(channel: Any) -> None:
    channel.basic_nack(0, multiple=True, requeue=True)
    for queue in QUEUES:
        # The broker answers only after requeueing, so the next reader sees every message.
        channel.queue_declare(f"{queue}.XQ", passive=True)
    channel.queue_delete(LOCK_QUEUE)
