"""A real Dramatiq worker with rate limiting, over a `World`. The test delivers its messages one at a time."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial
from typing import Any
from uuid import UUID, uuid4

import dramatiq
from dramatiq import Broker, Middleware

from actors.broker import EmbeddedBroker
from actors.context import Context
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.permits import limited_call
from actors.registry import declare_actors
from actors.scheduler.loop import sweep
from domain.job.states import FINAL, JobState
from domain.wire.messages import Message
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from models.db.database import close_connection
from models.jobs import records
from models.ratelimit.limiter import RateLimiter
from models.tables import Job
from tests.support.world import KEY, World


@dataclass
class Worker:
    """A single-threaded worker for a `World`. `ran` records the actors that ran."""

    world: World
    broker: EmbeddedBroker
    services: Context
    ran: list[str] = field(default_factory=list)
    slept: list[float] = field(default_factory=list)

    def handle(self, actor_name: str, job_id: UUID, **kwargs: str) -> None:
        """Let the worker handle one message, to the end."""
        message = Message(actor_name, {"job_id": str(job_id), **kwargs}, str(uuid4()), 1)
        self.broker.send(message)
        self.broker.join(message.queue_name, timeout=20_000)
        self.idle(message.queue_name)

    def drain(self) -> None:
        """Handle the queued messages, and those that they enqueue, until the queue is empty."""
        while self.world.queue:
            self.drain_one()

    def drain_one(self) -> None:
        """Handle the first message that the world has queued."""
        message = self.world.queue.popleft()
        self.broker.send(message)
        self.broker.join(message.queue_name, timeout=20_000)
        self.idle(message.queue_name)

    def run_until(self, job: Job, *states: JobState, step: timedelta = timedelta(seconds=1), rounds: int = 100) -> Job:
        """Drain and sweep until the job is in one of `states`. Each round advances the clock by `step`."""
        wanted, found = states or tuple(FINAL), job
        for _ in range(rounds):
            self.drain()
            found = records.get_job(job.job_id)
            if found.state in wanted:
                return found
            self.world.ahead += step
            self.world.settle_simulator()
            self.services.endpoints.invalidate()
            self.services.flags.invalidate()
            sweep(self.services)
        raise AssertionError(f"{job.job_id} is {found.state} ({found.message}), wanted {wanted}")

    def idle(self, queue: str) -> None:
        """Wait until the worker thread is idle."""
        self.broker.queues[queue].join()


@contextmanager
def working(
    world: World, step: Callable[[Worker, Any], None] | None = None, *, key: str = KEY, slow_s: float = 20.0
) -> Iterator[Worker]:
    """A worker whose actors are the real ones, or call `step`."""
    broker = EmbeddedBroker(middleware=[FailureHandler(lambda: None), _Closing()])
    settings = world.services.settings
    client = LlamaParseClient(settings.base_url, key)
    gate = partial(limited_call, key_id=client.key_id)
    provider = LlamaParseProvider(client, private_hosts=settings.private_hosts, gate=gate)
    limiter = RateLimiter(
        world.services.limiter.limits, world.now, slow_s=slow_s, on_change=world.services.events.breaker_changed
    )
    limiter.close_breakers(unless_key=client.key_id)
    worker = Worker(world, broker, replace(world.services, provider=provider, limiter=limiter))
    broker.add_middleware(RateLimit(lambda: worker.services, worker.slept.append))
    declare_actors(broker, lambda: worker.services)
    if step is not None:
        for name, actor in broker.actors.items():
            actor.fn = _recording(worker, name, step)
    running = dramatiq.Worker(broker, worker_threads=1, worker_timeout=50)
    running.start()
    try:
        yield worker
    finally:
        running.stop(10_000)
        provider.close()


class _Closing(Middleware):
    """Closes a worker thread's database connection."""

    def before_worker_thread_shutdown(self, broker: Broker, thread: Any) -> None:
        """Dramatiq calls this in the worker thread."""
        close_connection()


def _recording(worker: Worker, name: str, step: Callable[[Worker, Any], None]) -> Callable[..., None]:
    def run(**kwargs: Any) -> None:
        worker.ran.append(name)
        step(worker, kwargs)

    return run
