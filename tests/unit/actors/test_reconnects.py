"""Workers reconnect to RabbitMQ with jittered backoff."""

from threading import Event

import pytest
from dramatiq.errors import ConnectionClosed

from actors.broker import MAX_WAIT_S, RabbitBroker


class RecordingEvent(Event):
    """Records the requested timeouts without waiting."""

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[float] = []

    def wait(self, timeout: float | None = None) -> bool:
        assert timeout is not None
        self.asked.append(timeout)
        return False


def reconnect_delays() -> list[float]:
    broker, waits = RabbitBroker(confirm_delivery=True, middleware=[]), RecordingEvent()
    broker.stopping = waits
    broker.connect_to("amqp://nobody:hush@127.0.0.1:9/v")
    for _ in range(7):
        with pytest.raises(ConnectionClosed):
            broker.consume("parse")
    return waits.asked


def test_reconnect_delays_grow_and_are_jittered() -> None:
    """The first try has no delay. Later delays are 50% to 100% of a backoff that grows to `MAX_WAIT_S`."""
    one, other = reconnect_delays(), reconnect_delays()
    for asked in (one, other):
        assert len(asked) == 6
        for wait_s, longest_s in zip(asked, (1.0, 2.0, 4.0, MAX_WAIT_S, MAX_WAIT_S, MAX_WAIT_S), strict=True):
            assert longest_s / 2 <= wait_s <= longest_s
    assert not set(one) & set(other)
