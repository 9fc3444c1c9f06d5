"""Keeps the scheduler from filling a queue that no worker consumes with copies of the same messages."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from domain.errors import StoreUnavailable
from domain.wire.messages import Message

SAMPLE_INTERVAL: Final = timedelta(seconds=1)
STALLED_AFTER: Final = timedelta(seconds=30)
"""Less than a lease, so that a stall is noticed before the first message is repeated."""


@dataclass
class _Queue:
    """What was sent to a queue since it last moved, and its latest depth (0 before the first sample)."""

    since: datetime
    sampled_at: datetime
    depth: int = 0
    sent: set[tuple[str, ...]] = field(default_factory=set)


class Backlog:
    """Remembers one scheduler's messages until their queue is seen to move: to be empty, or shorter than before.

    When a lease expires, the database cannot tell a lost message from one that is still queued. If the queue has moved,
    the message is sent again. If it is stalled, a copy would only wait behind the original.

    Args:
        unattended_messages: returns the number of messages that wait in a queue without consumers, or raises
            `StoreUnavailable`. A queue with a consumer counts as empty: it may grow while its messages are consumed.
    """

    def __init__(self, unattended_messages: Callable[[str], int]) -> None:
        self._unattended_messages = unattended_messages
        self._queues: dict[str, _Queue] = {}

    def sample(self, now: datetime) -> None:
        """Forget the queues that have moved. Each is checked at most once per `SAMPLE_INTERVAL`."""
        for name, queue in list(self._queues.items()):
            if abs(now - queue.sampled_at) < SAMPLE_INTERVAL:
                continue
            try:
                depth = self._unattended_messages(name)
            except StoreUnavailable:
                self._queues.clear()  # the broker may have lost any of the messages
                return
            if depth == 0 or depth < queue.depth:
                del self._queues[name]
            queue.depth = depth
            queue.sampled_at = now

    def should_send(self, message: Message, now: datetime) -> bool:
        """False if the same message is already in a stalled queue. Otherwise record it as sent."""
        queue = self._queues.setdefault(message.queue_name, _Queue(now, now))
        key = _key_of(message)
        if key in queue.sent and now - queue.since >= STALLED_AFTER:
            return False
        queue.sent.add(key)
        return True

    def forget(self, message: Message) -> None:
        """Undo `should_send`, because the broker did not take the message."""
        self._queues[message.queue_name].sent.discard(_key_of(message))


def _key_of(message: Message) -> tuple[str, ...]:
    return message.actor_name, *message.kwargs.values()
