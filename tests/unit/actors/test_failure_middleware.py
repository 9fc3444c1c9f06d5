"""The failure middleware's backoff and crash counting. RabbitMQ reclaims messages unacknowledged for 30 minutes."""

from dataclasses import dataclass
from typing import Any

import dramatiq
import pytest
from dramatiq.brokers.stub import StubBroker
from dramatiq.middleware import SkipMessage

from actors.broker import DeliveredMessage
from actors.middleware.failures import MAX_DELIVERIES, MAX_WAIT_S, FailureHandler
from domain.errors import RequestConflict, StoreUnavailable

UNAVAILABLE = StoreUnavailable("no database")


@dataclass
class FakeClock:
    """Pauses and probes advance this clock, and every probe fails."""

    now: float = 10_000.0
    probe_s: float = 65.0

    def pause(self, seconds: float) -> bool:
        self.now += seconds
        return False

    def probe(self) -> None:
        self.now += self.probe_s
        raise UNAVAILABLE


def message(time: FakeClock, actor: str = "start_parse", deliveries: int = 0) -> DeliveredMessage:
    body: dramatiq.Message[Any] = dramatiq.Message(
        queue_name="parse", actor_name=actor, args=(), kwargs={"job_id": "j"}, options={}
    )
    delivered = DeliveredMessage(body, None, 1, {"x-delivery-count": deliveries})
    delivered.received_at = time.now
    return delivered


@pytest.mark.parametrize("held_before_s", [0.0, 600.0, 2000.0])
def test_a_message_is_never_held_longer_than_the_broker_allows(held_before_s: float) -> None:
    time = FakeClock()
    held = message(time)
    time.now += held_before_s
    outcome = FailureHandler(time.probe, monotonic=lambda: time.now, pause=time.pause)
    outcome.after_process_message(StubBroker(), held, exception=UNAVAILABLE)
    assert held.requeue
    assert time.now - held.received_at <= max(MAX_WAIT_S, held_before_s) + time.probe_s


def test_threads_that_fail_together_pause_no_longer_than_one_would() -> None:
    """Eight threads that time out on the same lock count as one failure for the backoff."""
    time, pauses = FakeClock(), list[float]()

    def pause(seconds: float) -> bool:
        pauses.append(seconds)
        return False

    outcome = FailureHandler(lambda: None, monotonic=lambda: time.now, pause=pause)
    for _ in range(3):
        for _ in range(8):
            outcome.after_process_message(StubBroker(), message(time), exception=UNAVAILABLE)
        time.now += pauses[-1]
    outcome.after_process_message(StubBroker(), message(time))
    outcome.after_process_message(StubBroker(), message(time), exception=UNAVAILABLE)
    assert pauses == [1.0] * 8 + [2.0] * 8 + [4.0] * 8 + [1.0]


def test_unexpected_error_is_counted_and_dead_lettered() -> None:
    time, counted = FakeClock(), list[tuple[Any, BaseException]]()
    outcome = FailureHandler(time.probe, lambda kwargs, error: counted.append((kwargs, error)))
    held, error = message(time), LookupError("x")
    outcome.after_process_message(StubBroker(), held, exception=error)
    assert counted == [({"job_id": "j"}, error)]
    assert (held.failed, held.requeue, held.reason) == (True, False, "LookupError: x")


@pytest.mark.parametrize("error", [LookupError("x"), RequestConflict("y")])
def test_message_is_dead_lettered_even_if_counting_fails(error: Exception) -> None:
    def count(said: object, error: BaseException) -> None:
        raise UNAVAILABLE

    held = message(FakeClock())
    FailureHandler(lambda: None, count).after_process_message(StubBroker(), held, exception=error)
    assert (held.failed, held.requeue) == (True, False)


def test_store_outage_is_not_counted_as_a_crash() -> None:
    counted = list[object]()
    outcome = FailureHandler(lambda: None, lambda kwargs, error: counted.append(kwargs), pause=lambda seconds: False)
    outcome.after_process_message(StubBroker(), message(FakeClock()), exception=UNAVAILABLE)
    outcome.after_process_message(StubBroker(), message(FakeClock()))
    assert counted == []


@pytest.mark.parametrize(("actor", "is_kept"), [("start_parse", False), ("submit_document", True)])
def test_long_store_outage_does_not_fail_the_job(actor: str, is_kept: bool) -> None:
    """Otherwise a disk with room for the probe, but not for a document, would fail that document."""
    counted = list[object]()
    outcome = FailureHandler(lambda: None, lambda kwargs, error: counted.append(kwargs), pause=lambda seconds: False)
    held = message(FakeClock(), actor, MAX_DELIVERIES - 1)
    outcome.before_process_message(StubBroker(), held)
    outcome.after_process_message(StubBroker(), held, exception=UNAVAILABLE)
    assert (held.failed, held.requeue) == (True, is_kept)
    assert held.reason == ("failed" if is_kept else f"store_unavailable: {UNAVAILABLE}")
    assert counted == []


def test_embedded_broker_drops_a_message_it_cannot_requeue() -> None:
    """Embedded mode has no queue to return the message to. The scheduler retries the job."""
    time, counted = FakeClock(probe_s=MAX_WAIT_S), list[object]()
    outcome = FailureHandler(
        time.probe, lambda kwargs, error: counted.append(kwargs), monotonic=lambda: time.now, pause=time.pause
    )
    held = dramatiq.MessageProxy(message(time)._message)
    outcome.after_process_message(StubBroker(), held, exception=UNAVAILABLE)
    assert (held.failed, counted) == (True, [])


@pytest.mark.parametrize(
    "headers", [{"x-acquired-count": MAX_DELIVERIES}, {"x-acquired-count": MAX_DELIVERIES, "x-delivery-count": 1}]
)
def test_delivery_limit_counts_returns_that_rabbitmq_4_3_does_not(headers: dict[str, int]) -> None:
    """After a consumer timeout, 4.3 raises only x-acquired-count."""
    failures = []
    handler = FailureHandler(lambda: None, lambda kwargs, error: failures.append(type(error).__name__))
    delivered = message(FakeClock())
    delivered.headers = headers
    with pytest.raises(SkipMessage):
        handler.before_process_message(StubBroker(middleware=[]), delivered)
    assert (failures, delivered.failed, delivered.requeue) == (["NeverFinished"], True, False)
