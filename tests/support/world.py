"""Runs the actors' functions against a database and the simulator. The test controls messages and time."""

import json
import random
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx

from actors.backlog import Backlog
from actors.context import Context
from actors.registry import build_handler
from actors.scheduler.loop import sweep
from actors.startup import close_context, upgrade_old_work_keys
from actors.steps.submit import submit_document
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission
from domain.ratelimit.policy import configured_limits
from domain.settings import Mode, read_settings
from domain.wire.events import EVENT_DATA_TYPES, EventType
from domain.wire.messages import (
    ActorName,
    EventMessage,
    Message,
    validate_message,
)
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator
from models.db.startup import configure_budget
from models.jobs import records
from models.jobs.cancel import cancel_job
from models.ratelimit.limiter import RateLimiter
from models.storage.store import Store
from models.tables import Job
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate.egress.transport import guarded_client
from tests.support.plan import PRO_PLAN
from tests.support.samples.parsers import shared_parsers
from tests.support.time_zone import noon_zone
from tests.support.waiting import poll_ticks, until

KEY = "llx-test"
SECRET_KEY = "0123456789abcdef" * 4


@dataclass
class World:
    """The actors of one process, driven by the test.

    Its context is as in production, except that `send` appends to `queue` and the clock runs `ahead` of real time.
    """

    simulator: RunningSimulator
    folder: Path
    mode: Mode = Mode.REAL
    queue: deque[Message] = field(default_factory=deque)
    ahead: timedelta = timedelta()
    events: list[tuple[str, str]] = field(default_factory=list)
    services: Context = field(init=False)

    def now(self) -> datetime:
        """The test's current time."""
        return datetime.now(UTC) + self.ahead

    def run_actor(self, name: ActorName, kwargs: dict[str, Any]) -> None:
        """Call an actor's function, without a broker or middleware."""
        build_handler(name, lambda: self.services)(**kwargs)

    def handle(self, message: Message) -> None:
        """Give a message to its actor's function, the way the broker would."""
        validated = validate_message(message.encode(), message.queue_name)
        self.run_actor(validated.actor_name, validated.kwargs)

    def drain(self) -> None:
        """Handle the queued messages, and those that they enqueue, until the queue is empty."""
        while self.queue:
            self.handle(self.queue.popleft())

    def handle_until(self, actor_name: str) -> None:
        """Handle messages until one for this actor is next, then drop it and the rest of the queue."""
        while self.queue[0].actor_name != actor_name:
            self.handle(self.queue.popleft())
        self.queue.clear()

    def cancel(self, job: Job) -> Job:
        """Cancel a job and return its new row."""
        cancel_job(job.job_id, initiator="me", now=self.now(), instance="test-instance", exchange=True)
        return records.get_job(job.job_id)

    def handle_event(self, event: EventMessage) -> None:
        """Give the provider's event to its actor's function."""
        self.run_actor("ingest_result", event.model_dump())

    def submit(self, submission: Submission) -> Job:
        """Submit a document as a message would, without handling the follow-up messages."""
        submit_document(self.services, submission)
        return Job.select().where(Job.document == submission.document_uuid).get()

    def submit_file(self, path: Path, **fields: Any) -> Job:
        """Submit a local file."""
        return self.submit(Submission.model_validate({"document_id": random_uuid(), "source": path.as_uri(), **fields}))

    def submit_sample(self, **fields: Any) -> Job:
        """Submit a one-page sample."""
        path = self.folder / "one.pdf"
        path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
        return self.submit_file(path, **fields)

    def run_until(self, job: Job, *states: JobState, rounds: int = 400) -> Job:
        """Drain and sweep until the job is in one of `states`. Each round advances the clock by a second."""
        wanted, found = states or tuple(FINAL), job
        for _ in range(rounds):
            self.drain()
            found = records.get_job(job.job_id)
            if found.state in wanted:
                return found
            self.ahead += timedelta(seconds=1)
            self.settle_simulator()
            sweep(self.services)
        raise AssertionError(f"{job.job_id} is {found.state} ({found.message}), wanted {wanted}")

    def settle_simulator(self) -> None:
        """Wait up to a second for the simulator to finish the jobs that can finish."""
        for _ in poll_ticks(1.0):
            counts = self.stats()["jobs"]
            if not counts["PENDING"] + counts["RUNNING"]:
                return

    def wait_for_provider_completion(self) -> None:
        """Wait until the simulator has completed a job: it works in real time, and a cancel may be faster."""
        until(lambda: self.stats()["jobs"]["COMPLETED"], what="the provider has completed nothing")

    def stats(self) -> dict[str, Any]:
        """Return the simulator's counters."""
        # Tests poll this thousands of times, and an httpx client costs far more than the request.
        with closing(HTTPConnection(urlsplit(self.simulator.base_url).netloc, timeout=30)) as connection:
            connection.request("GET", "/_sim/stats")
            return dict(json.load(connection.getresponse()))

    def faults(self, **rates: float) -> None:
        """Set the simulator's faults. Their names use underscores instead of hyphens."""
        body = {name.replace("_", "-"): rate for name, rate in rates.items()}
        httpx.put(f"{self.simulator.base_url}/_sim/faults", json=body).raise_for_status()


def random_uuid() -> str:
    """A UUID that need not be secret."""
    return f"{random.getrandbits(128):032x}"


def check_event(body: str) -> None:
    """Check that an event has its required fields and no undocumented ones."""
    event = json.loads(body)
    form: Any = EVENT_DATA_TYPES[EventType(event["type"])]
    keys = set(event["data"])
    assert keys <= set(form.__annotations__) | {"correlation_id"}, keys - set(form.__annotations__)
    missing = form.__required_keys__ - keys
    if event["type"] == EventType.EXHAUSTED:
        missing -= {"simulated"}  # The upgrade tests deliver one that the first release stored.
    assert not missing


@contextmanager
def world_of(
    simulator: RunningSimulator, folder: Path, *, mode: Mode = Mode.REAL, **environment: str
) -> Iterator[World]:
    """A world over the database that the models are bound to.

    Args:
        environment: settings over those of the tests.
    """
    world = World(simulator, folder, mode)
    settings = read_settings(
        {
            "PARSEGATE_DATA_DIR": str(folder),
            "PARSEGATE_SECRET_KEY": SECRET_KEY,
            "PARSEGATE_SOURCE_ROOTS": str(folder),
            "PARSEGATE_DOUBT_SECONDS": "5",
            "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
            "PARSEGATE_BUDGET_TIMEZONE": noon_zone(),
            "LLAMA_CLOUD_API_KEY": KEY,
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
            **PRO_PLAN,
            **environment,
        },
        None,
    )

    configure_budget(settings, world.now())

    def emit(routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        check_event(body)
        world.events.append((routing_key, body))

    world.services = Context(
        settings=settings,
        clock=world.now,
        store=Store(str(folder / "store")),
        mode=lambda: world.mode,
        provider=LlamaParseProvider(LlamaParseClient(settings.base_url, KEY), private_hosts=settings.private_hosts),
        send=world.queue.append,
        emit=emit,
        http=guarded_client(settings.private_hosts, timeout=httpx.Timeout(5.0)),
        instance="test-instance",
        limiter=RateLimiter(configured_limits(settings), world.now),
        random=random.Random(7),
        parsers=shared_parsers(),
        backlog=Backlog(lambda queue: sum(message.queue_name == queue for message in world.queue)),
    )
    upgrade_old_work_keys(world.services)
    try:
        yield world
    finally:
        close_context(world.services)
