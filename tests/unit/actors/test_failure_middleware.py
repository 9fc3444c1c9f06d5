"""How long a message is held, and what is counted: RabbitMQ takes back what is held for more than 30 minutes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import dramatiq
import pytest
from dramatiq.brokers.stub import StubBroker

from actors.broker import DeliveredMessage
from actors.middleware.failures import MAX_DELIVERIES, MAX_WAIT_S, FailureHandler
from domain.errors import OrderConflict, StoreUnavailable

AWAY = StoreUnavailable("no database")


@dataclass
class Time:
    """The test's own: a pause and a probe take their time, and a probe fails."""

    now: float = 10_000.0
    probe_s: float = 65.0

    def pause(self, seconds: float) -> bool:
        self.now += seconds
        return False

    def probe(self) -> None:
        self.now += self.probe_s
        raise AWAY


def message(time: Time, actor: str = "start_parse", deliveries: int = 0) -> DeliveredMessage:
    body: dramatiq.Message[Any] = dramatiq.Message(
        queue_name="parse", actor_name=actor, args=(), kwargs={"job_id": "j"}, options={}
    )
    delivered = DeliveredMessage(body, None, 1, {"x-delivery-count": deliveries})
    delivered.received_at = time.now
    return delivered


@pytest.mark.parametrize("held_before_s", [0.0, 600.0, 2000.0])
def test_a_message_is_never_held_longer_than_the_broker_allows(held_before_s: float) -> None:
    time = Time()
    held = message(time)
    time.now += held_before_s
    outcome = FailureHandler(time.probe, monotonic=lambda: time.now, pause=time.pause)
    outcome.after_process_message(StubBroker(), held, exception=AWAY)
    assert held.requeue
    assert time.now - held.received_at <= max(MAX_WAIT_S, held_before_s) + time.probe_s


def test_threads_that_fail_together_pause_no_longer_than_one_would() -> None:
    """Eight that give up on the same lock are one failure, and not a minute's pause."""
    time, pauses = Time(), list[float]()

    def pause(seconds: float) -> bool:
        pauses.append(seconds)
        return False

    outcome = FailureHandler(lambda: None, monotonic=lambda: time.now, pause=pause)
    for _ in range(3):
        for _ in range(8):
            outcome.after_process_message(StubBroker(), message(time), exception=AWAY)
        time.now += pauses[-1]
    outcome.after_process_message(StubBroker(), message(time))
    outcome.after_process_message(StubBroker(), message(time), exception=AWAY)
    assert pauses == [1.0] * 8 + [2.0] * 8 + [4.0] * 8 + [1.0]


def test_what_nobody_expected_is_counted_and_buried() -> None:
    time, counted = Time(), list[tuple[Any, BaseException]]()
    outcome = FailureHandler(time.probe, lambda said, error: counted.append((said, error)))
    held, error = message(time), LookupError("x")
    outcome.after_process_message(StubBroker(), held, exception=error)
    assert counted == [({"job_id": "j"}, error)]
    assert (held.failed, held.requeue, held.reason) == (True, False, "LookupError: x")


@pytest.mark.parametrize("error", [LookupError("x"), OrderConflict("y")])
def test_a_failure_that_can_not_be_counted_is_buried_all_the_same(error: Exception) -> None:
    def count(said: object, error: BaseException) -> None:
        raise AWAY

    held = message(Time())
    FailureHandler(lambda: None, count).after_process_message(StubBroker(), held, exception=error)
    assert (held.failed, held.requeue) == (True, False)


def test_what_only_waits_is_not_counted() -> None:
    counted = list[object]()
    outcome = FailureHandler(lambda: None, lambda said, error: counted.append(said), pause=lambda seconds: False)
    outcome.after_process_message(StubBroker(), message(Time()), exception=AWAY)
    outcome.after_process_message(StubBroker(), message(Time()))
    assert counted == []


@pytest.mark.parametrize(("actor", "is_kept"), [("start_parse", False), ("submit_document", True)])
def test_who_waits_for_the_store_for_long_has_not_failed(actor: str, is_kept: bool) -> None:
    """Or a disk that has room for a probe, but not for a document, would fail that document."""
    counted = list[object]()
    outcome = FailureHandler(lambda: None, lambda said, error: counted.append(said), pause=lambda seconds: False)
    held = message(Time(), actor, MAX_DELIVERIES - 1)
    outcome.before_process_message(StubBroker(), held)
    outcome.after_process_message(StubBroker(), held, exception=AWAY)
    assert (held.failed, held.requeue) == (True, is_kept)
    assert held.reason == ("failed" if is_kept else f"store_unavailable: {AWAY}")
    assert counted == []


def test_without_a_broker_of_its_own_a_message_that_must_wait_is_let_go() -> None:
    """In one process with everything else there is no queue to go back to: its job is due again."""
    time, counted = Time(probe_s=MAX_WAIT_S), list[object]()
    outcome = FailureHandler(
        time.probe, lambda said, error: counted.append(said), monotonic=lambda: time.now, pause=time.pause
    )
    held = dramatiq.MessageProxy(message(time)._message)
    outcome.after_process_message(StubBroker(), held, exception=AWAY)
    assert (held.failed, counted) == (True, [])
