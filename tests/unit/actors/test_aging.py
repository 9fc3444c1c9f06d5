"""Priority aging: a busy worker runs urgent messages first, but starves none."""

import threading
import time
from functools import partial

import dramatiq
import pytest
from dramatiq.brokers.stub import StubBroker

from actors.aging import AgingActor
from actors.middleware.failures import FailureHandler
from actors.registry import declare_actors
from domain.wire.messages import ACTORS

STEP_S = 0.125
STEPS = 20
LIMIT_S = 30


def test_submission_waits_behind_urgent_work_only_until_it_has_aged() -> None:
    """Urgent work keeps enqueueing more urgent work, as in a large backlog. Uses one thread and a fake clock."""
    broker, done, ended = StubBroker(middleware=[]), list[str](), threading.Event()
    worker = dramatiq.Worker(broker, worker_threads=1, worker_timeout=10)
    aging = partial(AgingActor, monotonic=lambda: len(done) * STEP_S)

    def reach_worker(actor: dramatiq.Actor[..., None]) -> None:
        before, until = worker.work_queue.qsize(), time.monotonic() + LIMIT_S
        actor.send()
        while worker.work_queue.qsize() == before:
            assert time.monotonic() < until
            time.sleep(0.001)

    @dramatiq.actor(broker=broker, actor_class=aging, queue_name="orders", priority=550)
    def order() -> None:
        done.append("order")

    @dramatiq.actor(broker=broker, actor_class=aging, priority=0)
    def urgent() -> None:
        if not done:
            reach_worker(order)
        if len(done) < STEPS:
            reach_worker(urgent)
        else:
            ended.set()
        done.append("urgent")

    worker.start()
    try:
        urgent.send()
        assert ended.wait(LIMIT_S)
    finally:
        worker.stop(10_000)
    assert done[:8] == ["urgent"] * 6 + ["order", "urgent"], "those that came at 0, 125, 250, 375 and 500 ms go first"


def test_every_actor_ages() -> None:
    broker = StubBroker(middleware=[FailureHandler(lambda: None)])
    declare_actors(broker, lambda: pytest.fail("not to be asked"))
    assert {name for name, actor in broker.actors.items() if isinstance(actor, AgingActor)} == set(ACTORS)
