"""Workers that lost RabbitMQ together do not come back together."""

from __future__ import annotations

from threading import Event

import pytest
from dramatiq.errors import ConnectionClosed

from actors.broker import MAX_WAIT_S, RabbitBroker


class Waits(Event):
    """Nobody waits in a test; what was asked for is kept."""

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[float] = []

    def wait(self, timeout: float | None = None) -> bool:
        assert timeout is not None
        self.asked.append(timeout)
        return False


def waits_of_a_consumer() -> list[float]:
    broker, waits = RabbitBroker(confirm_delivery=True, middleware=[]), Waits()
    broker.stopping = waits
    broker.connect_to("amqp://nobody:hush@127.0.0.1:9/v")
    for _ in range(7):
        with pytest.raises(ConnectionClosed):
            broker.consume("parse")
    return waits.asked


def test_a_consumer_waits_ever_longer_and_never_as_long_as_another() -> None:
    """Not before its first try; then from one second to ten, scattered between half and all."""
    one, other = waits_of_a_consumer(), waits_of_a_consumer()
    for asked in (one, other):
        assert len(asked) == 6
        for wait_s, longest_s in zip(asked, (1.0, 2.0, 4.0, MAX_WAIT_S, MAX_WAIT_S, MAX_WAIT_S), strict=True):
            assert longest_s / 2 <= wait_s <= longest_s
    assert not set(one) & set(other)
