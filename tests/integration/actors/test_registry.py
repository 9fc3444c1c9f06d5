"""Adding an actor takes its function and one registry entry."""

from __future__ import annotations

import inspect
import pkgutil
from queue import Queue
from uuid import uuid4

import dramatiq
import pytest
from pydantic import BaseModel

from actors.broker import RabbitBroker
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.registry import declare_actors
from domain.ratelimit.policy import EndpointGroup
from domain.wire.messages import ACTORS, ActorSpec, Message, MessageRefused, validate_message
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.database import state_of
from tests.support.world import world_of

CALLS = Queue()


class Greeting(BaseModel):
    times: int


def greet(context, times):
    CALLS.put((context, times))


def test_one_entry_routes_validates_limits_and_runs_a_new_actor(fresh_amqp_url, tmp_path, monkeypatch):
    monkeypatch.setitem(ACTORS, "greet", ActorSpec(f"{__name__}:greet", "notify", Greeting, 500, EndpointGroup.READ))

    with (
        serve(SimulatorSettings()) as simulator,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path) as world,
    ):
        middleware = [FailureHandler(lambda: None), RateLimit(lambda: world.services)]
        broker = RabbitBroker(confirm_delivery=True, middleware=middleware)
        broker.connect_to(fresh_amqp_url)
        declare_actors(broker, lambda: world.services)
        broker.declare_topology()
        worker = dramatiq.Worker(broker, queues={"notify"}, worker_threads=1, worker_timeout=100)
        worker.start()
        try:
            broker.send(Message("greet", {"times": "3"}, str(uuid4()), 1))
            assert CALLS.get(timeout=30) == (world.services, 3)
        finally:
            worker.stop(10_000)
            broker.close()

    assert broker.get_actor("greet").options["rate_limit"] == EndpointGroup.READ
    for kwargs, queue in (({"times": "often"}, "notify"), ({"times": 3}, "parse")):
        with pytest.raises(MessageRefused):
            validate_message(Message("greet", kwargs, "id", 1).encode(), queue)


@pytest.mark.parametrize("name", ACTORS)
def test_every_entry_names_a_function_that_accepts_its_payload(name):
    fields = list(ACTORS[name].payload.model_fields)
    signature = inspect.signature(pkgutil.resolve_name(ACTORS[name].function))
    has_extra_snapshot = "snapshot" in signature.parameters and len(fields) > 1
    signature.bind("context", *fields[:1], *["snapshot"] * has_extra_snapshot)
