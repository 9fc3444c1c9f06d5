"""Adding an actor takes its function, its message and its binding."""

from queue import Queue
from uuid import uuid4

import dramatiq
import pytest
from pydantic import BaseModel

from actors.adapters import with_payload
from actors.broker import RabbitBroker
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.registry import BINDINGS, Binding, declare_actors
from domain.ratelimit.policy import EndpointGroup
from domain.wire.messages import ACTORS, ActorSpec, Message, MessageRefused, validate_message
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.database import state_of
from tests.support.world import world_of

CALLS = Queue()


class Greeting(BaseModel):
    times: int


def greet(context, greeting):
    CALLS.put((context, greeting.times))


def test_a_new_actor_is_routed_validated_limited_and_run(fresh_amqp_url, tmp_path, monkeypatch):
    monkeypatch.setitem(ACTORS, "greet", ActorSpec("notify", Greeting))
    binding = Binding(with_payload(greet, Greeting), priority_delay_ms=500, rate_limit=EndpointGroup.READ)
    monkeypatch.setitem(BINDINGS, "greet", binding)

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
def test_every_actor_is_bound_to_a_function_that_accepts_its_payload(name):
    assert BINDINGS[name].adapter.payload is ACTORS[name].payload
