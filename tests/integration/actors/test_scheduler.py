"""Scheduler timing: jobs waiting for a permit are enqueued slightly early, and all others only when due."""

import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from uuid import uuid4

import pytest

from actors.admission.waiting import admit_free
from actors.context import LEASE
from actors.scheduler.loop import BATCH_POLL_THRESHOLD, IDLE_S, LOOKAHEAD, run_scheduler, sweep
from actors.steps.budget_check import WAITING_BATCH
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit.policy import EndpointGroup
from domain.wire.messages import Message
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.db.database import close_connection
from models.jobs import records
from models.jobs.schedule import next_due
from models.money.budgets import set_budget
from models.ratelimit.limiter import Granted, Scheduled
from models.recovery.checkpoint import mark_restored
from models.tables import Attempt, Job
from tests.support.database import KINDS, make_submission, state_of
from tests.support.world import World, world_of


@pytest.fixture(scope="module")
def simulator() -> Iterator[RunningSimulator]:
    with serve(SimulatorSettings()) as running:
        yield running


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, PARSEGATE_PARSE_LIMIT="1/2") as made:
        yield made


def a_job(due_at: datetime, state: JobState, **attempt: object) -> Job:
    job = records.accept_submission(make_submission(), initiator="test", now=due_at, due_at=due_at).job
    Job.update(state=state).where(Job.job_id == job.job_id).execute()
    Attempt.create(
        attempt_id=uuid4(),
        job=job.job_id,
        number=1,
        state=AttemptState.OPEN,
        provenance=Provenance.REAL,
        estimate=0,
        created_at=due_at,
        **attempt,
    )
    return job


def test_next_due_is_the_earliest_due_time(world: World) -> None:
    assert next_due() is None
    later, sooner = world.now() + timedelta(hours=2), world.now() + timedelta(hours=1)
    job = a_job(later, JobState.PARSING)
    assert next_due() == later
    Attempt.update(due_at=sooner).where(Attempt.job == job.job_id).execute()
    assert next_due() == sooner


def test_only_jobs_waiting_for_a_permit_are_enqueued_early(world: World) -> None:
    soon = world.now() + timedelta(seconds=30)
    a_job(soon, JobState.IN_DOUBT)
    uploaded = a_job(soon, JobState.RESERVED, file_id="dfl-1")
    unsent = a_job(soon, JobState.RESERVED)
    assert sweep(world.services) == 0
    assert sweep(world.services, ahead=timedelta(minutes=1)) == 2
    enqueued = {str(message.kwargs["job_id"]): message.actor_name for message in world.queue}
    assert enqueued == {str(uploaded.job_id): "start_parse", str(unsent.job_id): "upload_file"}


def test_jobs_awaiting_admission_are_checked_with_one_message(world: World) -> None:
    """A large backlog must not delay the message for another tenant's new document."""
    before = world.now() - timedelta(seconds=1)
    found = [
        records.accept_submission(make_submission(), initiator="test", now=before, due_at=before).job
        for _ in range(300)
    ]
    Job.update(queue_rank=1, estimate=3000, state=JobState.DEFERRED, waits_for="global/day").execute()
    assert sweep(world.services, waiting=False) == 0
    assert sweep(world.services) == 0
    (message,) = world.queue
    assert (message.actor_name, message.kwargs) == ("check_waiting", {})
    assert next_due() is None
    set_budget(
        GLOBAL_DAY, Millicredits(0), initiator="test", now=world.now(), zone=world.services.settings.budget_timezone
    )
    world.drain()
    later = Job.select().where(Job.due_at > world.now() + timedelta(seconds=1))
    assert later.count() == WAITING_BATCH + 1, "the first one was held back by the round itself"
    sweep(world.services)
    world.drain()
    assert later.count() == len(found)
    sweep(world.services)
    assert not world.queue


def test_job_admitted_in_the_meantime_is_not_admitted_again(world: World) -> None:
    """A batch takes seconds, so another worker may already have advanced the job."""
    before = world.now() - timedelta(seconds=1)
    job = records.accept_submission(make_submission(mode="mock"), initiator="test", now=before, due_at=before).job
    known = records.get_job(job.job_id)
    for state in (JobState.RESERVED, JobState.PARSING, JobState.INGESTING):
        Job.update(state=state, queue_rank=None).where(Job.job_id == job.job_id).execute()
        for seen in (known, records.get_job(job.job_id)):
            assert not admit_free(world.services, seen)
        assert records.get_job(job.job_id).state == state


def test_waiting_jobs_get_one_message_per_lease(world: World) -> None:
    """Nothing piles up in the broker while the workers are away."""
    before = world.now() - timedelta(seconds=1)
    records.accept_submission(make_submission(), initiator="test", now=before, due_at=before)
    Job.update(queue_rank=1, estimate=3000).execute()
    for _ in range(20):
        sweep(world.services)
    assert len(world.queue) == 1
    world.queue.clear()
    sweep(world.services)
    assert not world.queue
    for _ in range(3):
        world.ahead += LEASE + timedelta(seconds=1)
        sweep(world.services)
        assert len(world.queue) == 1
    world.queue.clear()
    world.ahead -= timedelta(hours=1)
    Job.update(due_at=world.now()).execute()
    sweep(world.services)
    assert len(world.queue) == 1, "a clock that was set back delays nothing"


def test_job_is_enqueued_at_its_permit_time_not_at_the_next_sweep(world: World) -> None:
    """The scheduler runs in real time. Only its wakeup time is checked."""
    first = world.services.limiter.acquire(EndpointGroup.CREATE, uuid4())
    assert isinstance(first, Granted)
    world.services.limiter.finish(first.permit_id)
    job = a_job(world.now() + timedelta(hours=1), JobState.RESERVED, file_id="dfl-1")
    attempt = Attempt.get(Attempt.job == job.job_id)
    promised = world.services.limiter.acquire(EndpointGroup.CREATE, attempt.attempt_id, job.job_id)
    assert isinstance(promised, Scheduled)
    _, woke_at = first_message(world)
    assert promised.at - LOOKAHEAD <= woke_at < promised.at + timedelta(seconds=1)


def test_clock_set_back_does_not_delay_jobs(world: World) -> None:
    """The system clock was an hour ahead, so after the correction due times are an hour late."""
    clock, asked = world.services.clock, count()
    a_job(world.now() + timedelta(minutes=61), JobState.PARSING)
    ahead = timedelta(hours=1)
    world.services = replace(world.services, clock=lambda: clock() + (ahead if next(asked) < 40 else timedelta()))
    message, _ = first_message(world)
    assert message.actor_name == "ingest_result"


def test_deferred_jobs_are_rechecked_once_a_minute(world: World) -> None:
    """The process that raised the limit died before waking them."""
    far = world.now() + timedelta(days=20)
    records.accept_submission(make_submission(), initiator="test", now=world.now(), due_at=far)
    Job.update(queue_rank=1, estimate=3000, state=JobState.DEFERRED, waits_for="global/month").execute()
    message, _ = first_message(world)
    assert message.actor_name == "check_waiting"


def test_restored_database_is_reconciled_as_soon_as_possible(world: World) -> None:
    """All jobs wait for this, so it must not wait for the next one-minute tick."""
    soon = world.now() + timedelta(seconds=2)
    mark_restored(soon - timedelta(seconds=world.services.settings.doubt_seconds))
    message, woke_at = first_message(world)
    assert message.actor_name == "reconcile"
    assert woke_at >= soon


def test_scheduler_does_not_busy_loop_without_workers(world: World) -> None:
    """Batch-polled jobs stay due until a worker handles their shared message."""

    class Stop(threading.Event):
        """Set after the scheduler has paused five times. The pauses return immediately."""

        def __init__(self) -> None:
            super().__init__()
            self.pauses: list[float | None] = []

        def wait(self, timeout: float | None = None) -> bool:
            self.pauses.append(timeout)
            if len(self.pauses) == 5:
                self.set()
            return self.is_set()

    for _ in range(BATCH_POLL_THRESHOLD):
        a_job(world.now() - timedelta(minutes=1), JobState.PARSING)
    stop = Stop()
    run_scheduler(world.services, stop)
    assert stop.pauses == [IDLE_S] * 5
    assert [message.actor_name for message in world.queue] == ["reconcile"]


def first_message(world: World) -> tuple[Message, datetime]:
    """Return the scheduler's first message and when it was sent."""
    stop, sent = threading.Event(), list[tuple[Message, datetime]]()

    def send(message: Message) -> None:
        sent.append((message, datetime.now(UTC)))
        stop.set()

    def run() -> None:
        run_scheduler(replace(world.services, send=send), stop)
        close_connection()

    thread = threading.Thread(target=run)
    thread.start()
    came = stop.wait(30)
    stop.set()
    thread.join()
    assert came
    return sent[0]


def sweep_each_minute(world: World, minutes: int) -> None:
    for _ in range(minutes):
        sweep(world.services)
        world.ahead += LEASE


def test_the_backlog_stays_bounded_while_workers_are_down(world: World) -> None:
    jobs = [a_job(world.now(), JobState.RESERVED) for _ in range(50)]
    sweep_each_minute(world, 60)
    assert sorted(message.kwargs["job_id"] for message in world.queue) == sorted(str(job.job_id) for job in jobs)

    late = a_job(world.now(), JobState.RESERVED)
    sweep_each_minute(world, 3)
    assert [message.kwargs["job_id"] for message in world.queue][50:] == [str(late.job_id)]


@pytest.mark.parametrize("remaining", [0, 2], ids=["empty queue", "busy queue"])
def test_a_lost_message_is_replaced_after_one_lease_once_its_queue_moves(world: World, remaining: int) -> None:
    lost, *_ = [a_job(world.now() - timedelta(seconds=3 - number), JobState.RESERVED) for number in range(3)]
    sweep_each_minute(world, 5)
    while len(world.queue) > remaining:
        world.queue.popleft()
    sweep_each_minute(world, 1)
    assert [message.kwargs["job_id"] for message in world.queue].count(str(lost.job_id)) == 1
