"""Events on their way to the exchange and to receivers: each is told, and by one of those that are about to."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta

import pytest

from actors.scheduler.loop import sweep
from actors.steps.notify import MAX_EXCHANGE_WAIT_S, notify, notify_after_commit
from domain.errors import StoreUnavailable
from models.db.database import transaction
from models.jobs.cancel import cancel_job
from models.outbox.deliveries import EVENTS, mark_delivered
from models.tables import Delivery, Job
from tests.support.world import World


def untold(world: World) -> Delivery:
    """An event for the exchange that nobody has told yet: its sender hears of a job that was cancelled."""
    job = world.order_sample()
    world.queue.clear()
    cancel_job(job.job_id, who="me", now=world.now(), instance="test-instance", exchange=True)
    found: Delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target == EVENTS)
    assert found.due_at is not None
    return found


def told(world: World) -> Counter[str]:
    return Counter(routing_key for routing_key, _ in world.events)


def test_a_message_that_comes_twice_tells_once(world: World) -> None:
    event = untold(world)
    for _ in range(2):
        notify(world.services, event.delivery_id)
    assert told(world) == {"document.failed": 1}


def test_what_another_has_told_while_a_transaction_was_open_is_not_told_again(world: World) -> None:
    event = untold(world)
    with transaction():
        notify_after_commit(world.services, event.delivery_id)
        mark_delivered(event.delivery_id, world.now())
    assert not told(world)


@pytest.mark.parametrize("is_gone", [True, False], ids=["without a broker", "the broker is away"])
def test_an_event_for_the_exchange_waits_for_it_for_days_and_is_told_within_a_minute(
    world: World, is_gone: bool
) -> None:
    """It is our own: who is away for long is not given up, as a receiver would be."""

    def refuse(routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        raise StoreUnavailable("RabbitMQ is away")

    event, right = untold(world), world.services
    world.services = replace(right, emit=None if is_gone else refuse)
    for _ in range(20):
        world.ahead += timedelta(hours=12)
        sweep(world.services)
        world.drain()
    waiting = Delivery.get_by_id(event.delivery_id)
    assert (waiting.delivered_at, waiting.tries, Job.select().count()) == (None, 20, 1)
    assert waiting.due_at is not None
    assert (waiting.due_at - world.now()).total_seconds() <= MAX_EXCHANGE_WAIT_S
    world.services = right
    world.ahead += timedelta(seconds=MAX_EXCHANGE_WAIT_S)
    sweep(world.services)
    world.drain()
    assert told(world) == {"document.failed": 1}
