"""Each event is published to the exchange exactly once, even with duplicate messages or outages."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta

import pytest

from actors.notify import MAX_EXCHANGE_WAIT_S, notify, notify_after_commit
from actors.scheduler.loop import sweep
from domain.errors import StoreUnavailable
from models.db.database import transaction
from models.jobs.cancel import cancel_job
from models.outbox.deliveries import EVENTS
from models.tables import Delivery, Job
from tests.support.world import World


def pending_event(world: World) -> Delivery:
    """Create an unpublished exchange event by cancelling a job."""
    job = world.submit_sample()
    world.queue.clear()
    cancel_job(job.job_id, initiator="me", now=world.now(), instance="test-instance", exchange=True)
    found: Delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target == EVENTS)
    assert found.due_at is not None
    return found


def published(world: World) -> Counter[str]:
    return Counter(routing_key for routing_key, _ in world.events)


def test_duplicate_message_publishes_the_event_once(world: World) -> None:
    event = pending_event(world)
    for _ in range(2):
        notify(world.services, event.delivery_id)
    assert published(world) == {"document.failed": 1}


def test_event_is_published_once_and_only_after_the_commit(world: World) -> None:
    event = pending_event(world)
    with transaction():
        notify_after_commit(world.services, event)
        assert not published(world)
    notify(world.services, event.delivery_id)
    assert published(world) == {"document.failed": 1}


@pytest.mark.parametrize("is_gone", [True, False], ids=["without a broker", "the broker is away"])
def test_exchange_event_survives_days_of_outage_and_is_published_within_a_minute(world: World, is_gone: bool) -> None:
    """Unlike a callback, delivery to the exchange is not abandoned after a long outage."""

    def refuse(routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        raise StoreUnavailable("RabbitMQ is away")

    event, right = pending_event(world), world.services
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
    assert published(world) == {"document.failed": 1}
