"""A slow or briefly unavailable database or store delays work only for as long as that lasts."""

from pathlib import Path
from typing import NoReturn
from zoneinfo import ZoneInfo

import psycopg
import pytest

from actors.broker import DeliveredMessage, EmbeddedBroker
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.registry import declare_actors
from domain.errors import StoreUnavailable
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from llamaparse.simulator import RunningSimulator
from models.money.budgets import set_budget
from models.ratelimit.limiter import RateLimiter
from models.storage.store import Store
from tests.support.database import state_of
from tests.support.world import World, world_of


def away(*args: object, **kwargs: object) -> NoReturn:
    raise StoreUnavailable("the database is away")


def about_to_upload(world: World) -> tuple[EmbeddedBroker, DeliveredMessage]:
    """A worker's middleware, and the message that it is about to take."""
    broker = EmbeddedBroker(
        middleware=[FailureHandler(lambda: None, pause=lambda _: False), RateLimit(lambda: world.services)]
    )
    declare_actors(broker, lambda: world.services)
    world.submit_sample()
    while (message := world.queue.popleft()).actor_name != "upload_file":
        world.handle(message)
    return broker, DeliveredMessage(broker.get_actor("upload_file").message(**message.kwargs), None, 1, {})


def test_message_is_requeued_if_the_limiter_cannot_reach_the_database(
    simulator: RunningSimulator, tmp_path: Path
) -> None:
    """The message may be a redelivery from a worker that died mid-upload, and its job is not due for 15 minutes."""
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world, pytest.MonkeyPatch.context() as patched:
        broker, message = about_to_upload(world)
        patched.setattr(RateLimiter, "acquire", away)
        broker.emit_before("process_message", message)
        with pytest.raises(StoreUnavailable) as raised:
            broker.get_actor("upload_file")(**message.kwargs)
        broker.emit_after("process_message", message, exception=raised.value)
    assert message.requeue


def test_no_budget_is_locked_while_a_result_is_put_in_place(
    simulator: RunningSimulator, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A remote store copies the file, which can take a long time."""
    move_all, free = Store.move_all, list[int]()

    def looking(store, targets):
        with psycopg.connect(url) as other:
            free.append(other.execute("SELECT FROM budget_window FOR UPDATE SKIP LOCKED").rowcount)
        move_all(store, targets)

    with state_of("postgresql", tmp_path) as url, world_of(simulator, tmp_path) as world:
        set_budget(GLOBAL_DAY, Millicredits(10**9), initiator="test", now=world.now(), zone=ZoneInfo("UTC"))
        job = world.submit_sample()
        monkeypatch.setattr(Store, "move_all", looking)
        assert world.run_until(job).cost
    assert free[-1] == 1
