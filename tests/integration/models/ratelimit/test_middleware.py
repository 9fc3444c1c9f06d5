"""The rate limiter in a real Dramatiq worker. Waiting is not a failure, and a failing limiter blocks all calls."""

import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from io import BytesIO
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest
from dramatiq import MessageProxy

from actors.broker import EmbeddedBroker
from actors.middleware.failures import FailureHandler
from actors.middleware.rate_limit import RateLimit
from actors.permits import SHORT_WAIT_S, MessagePermits, NoPermit, current_permits, take_permit
from actors.registry import BINDINGS, declare_actors
from actors.steps.send import UPLOAD_LEASE_S
from domain.errors import NotFound, ProviderBusy, StoreUnavailable
from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import CallOutcome, EndpointGroup, Limits
from domain.settings import Mode, Rate, parse_rates
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.db.database import close_connection
from models.jobs import records
from models.ratelimit.limiter import Granted, RateLimiter, Scheduled
from models.ratelimit.waiters import RATE_LIMITED
from models.service_tables import Permit, RateLimitState
from models.tables import Attempt, Job
from tests.support.database import make_submission, state_of
from tests.support.worker import Worker, working
from tests.support.world import World, world_of


@pytest.fixture
def world(simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_PARSE_LIMIT="1/60") as made:
        yield made


def reserved(world: World, **changes: Any) -> tuple[Job, Attempt]:
    """A job that is about to be sent."""
    now = world.now()
    job = records.accept_submission(make_submission(), initiator="test", now=now, due_at=now).job
    Job.update(state=JobState.RESERVED).where(Job.job_id == job.job_id).execute()
    kwargs: dict[str, Any] = {"file_id": "dfl-1", "base_url": world.services.settings.base_url} | changes
    attempt = Attempt.create(
        attempt_id=uuid4(),
        job=job.job_id,
        number=1,
        state=AttemptState.OPEN,
        provenance=kwargs.pop("provenance", Provenance.REAL),
        estimate=0,
        created_at=now,
        **kwargs,
    )
    return records.get_job(job.job_id), attempt


def exhaust_create_limit(world: World) -> None:
    """Use up the one create of this minute."""
    taken = world.services.limiter.acquire(EndpointGroup.CREATE, uuid4())
    assert isinstance(taken, Granted)
    world.services.limiter.finish(taken.permit_id)


def permits(group: EndpointGroup) -> list[Permit]:
    return list(Permit.select().where(Permit.group == group).order_by(Permit.permit_id))


def test_every_actor_that_calls_the_provider_is_limited() -> None:
    broker = EmbeddedBroker(
        middleware=[FailureHandler(lambda: None), RateLimit(lambda: pytest.fail("not to be asked"))]
    )
    declare_actors(broker, lambda: pytest.fail("not to be asked"))
    limited = {name: actor.options.get("rate_limit") for name, actor in broker.actors.items()}
    assert limited == {name: binding.rate_limit for name, binding in BINDINGS.items()}


def take_only(worker: Worker, kwargs: Any) -> None:
    """An actor that takes its permit and then makes no call."""
    job_id = UUID(kwargs["job_id"])
    take_permit(Attempt.get(Attempt.job == job_id).attempt_id, job_id)


def test_rate_limited_message_is_acknowledged_and_its_job_rescheduled(world: World) -> None:
    exhaust_create_limit(world)
    found = [reserved(world)[0] for _ in range(3)]
    with working(world) as worker:
        for job in found:
            worker.handle("start_parse", job.job_id)
            worker.handle("start_parse", job.job_id)
    assert (world.stats()["requests"], worker.broker.dead_letters) == (0, [])
    waiting = [permit for permit in permits(EndpointGroup.CREATE) if permit.used_at is None]
    assert [permit.job_id for permit in waiting] == [job.job_id for job in found]
    assert len({permit.at for permit in waiting}) == 3
    for job, permit in zip(found, waiting, strict=True):
        now = records.get_job(job.job_id)
        assert (now.state, now.due_at, now.tries) == (JobState.RESERVED, permit.at, 0)
        assert now.message_code == RATE_LIMITED
        until = f"{permit.at.astimezone(world.services.settings.budget_timezone):%H:%M:%S}"
        assert all(value in now.message for value in (EndpointGroup.CREATE, until, "1 per 60 s"))


def test_the_retry_after_of_a_429_delays_the_next_permit(world: World) -> None:
    now = world.now()
    limiter = RateLimiter(world.services.limiter.limits, lambda: now)
    message = MessagePermits(limiter, EndpointGroup.READ, pytest.fail)
    permit_id = message.begin_call(EndpointGroup.READ, is_listing=False)
    message.end_call(permit_id, ProviderBusy("Too many requests", retry_after_s=47), "key")
    answer = limiter.acquire(EndpointGroup.READ, uuid4())
    assert isinstance(answer, Scheduled)
    assert answer.at >= now + timedelta(seconds=47)


def test_a_short_wait_is_slept_through_without_rescheduling_the_job(world: World) -> None:
    (job, attempt), now, waits = reserved(world), world.now(), list[float]()

    def sleep(seconds: float) -> None:
        nonlocal now
        waits.append(seconds)
        now += timedelta(seconds=seconds)

    limiter = RateLimiter(world.services.limiter.limits, lambda: now)
    limiter.finish(limiter.acquire(EndpointGroup.CREATE, uuid4()).permit_id)
    now += timedelta(seconds=60 - SHORT_WAIT_S / 2)
    MessagePermits(limiter, EndpointGroup.CREATE, sleep).take(attempt.attempt_id, job.job_id, 0)
    assert waits == [SHORT_WAIT_S / 2]
    assert permits(EndpointGroup.CREATE)[-1].used_at == now
    assert records.get_job(job.job_id).due_at == job.due_at


def test_an_unused_permit_is_returned(world: World) -> None:
    with working(world, take_only) as worker:
        worker.handle("start_parse", reserved(world)[0].job_id)
    assert RateLimitState.get_by_id(EndpointGroup.CREATE).acquisitions == 1
    assert permits(EndpointGroup.CREATE) == []


@pytest.mark.parametrize("failure", [StoreUnavailable("the database is away"), RuntimeError("a mistake")])
def test_when_the_limiter_fails_nothing_is_sent_and_the_job_is_unharmed(
    world: World, failure: Exception, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*args: Any, **kwargs: Any) -> None:
        raise failure

    monkeypatch.setattr(RateLimiter, "acquire", fail)
    jobs = {"start_parse": reserved(world)[0], "upload_file": reserved(world, file_id=None)[0]}
    with working(world) as worker:
        for actor, job in jobs.items():
            worker.handle(actor, job.job_id)
            after = records.get_job(job.job_id)
            assert (after.state, after.tries, after.due_at) == (JobState.RESERVED, 0, job.due_at)
    assert world.stats()["requests"] == 0


def test_no_request_is_sent_without_a_permit(world: World) -> None:
    def upload(worker: Worker, kwargs: Any) -> None:
        with pytest.raises(NoPermit):
            worker.services.provider.upload(BytesIO(b"text"), "a.txt", uuid4())
        refused.append(kwargs)

    refused = list[Any]()
    with working(world, upload) as worker:
        with pytest.raises(NoPermit):
            worker.services.provider.get("pjb-1")
        # An actor that forgot `take_permit`, one with another group, and one without a rate limit.
        for actor in ("upload_file", "ingest_result", "check_budget"):
            worker.handle(actor, reserved(world)[0].job_id)
    assert (len(refused), world.stats()["requests"]) == (3, 0)


def test_messages_that_make_no_call_take_no_permit(world: World) -> None:
    mocked, _ = reserved(world, provenance=Provenance.STAND_IN)
    unsent, _ = reserved(world, file_id=None)
    uploaded, _ = reserved(world)
    with working(world) as worker:
        worker.handle("start_parse", mocked.job_id)
        worker.handle("start_parse", unsent.job_id)
        worker.handle("upload_file", uploaded.job_id)
        worker.handle("ingest_result", uploaded.job_id)
        worker.handle("search_in_doubt", uploaded.job_id)
        world.mode = Mode.LOCAL
        worker.handle("start_parse", uploaded.job_id)
        worker.handle("start_parse", uuid4())
        worker.handle("check_budget", uploaded.job_id)
    assert RateLimitState.select().where(RateLimitState.seen_at.is_null(False)).count() == 0, "nobody took a permit"


@pytest.mark.parametrize("cancelled", [False, True])
def test_a_poll_takes_a_permit_whether_or_not_its_job_has_ended(world: World, cancelled: bool) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    if cancelled:
        world.cancel(job)
    with working(world) as worker:
        worker.handle("ingest_result", job.job_id)
    assert permits(EndpointGroup.READ)[0].job_id == job.job_id


def test_repeated_webhook_triggers_at_most_one_poll_per_second(world: World) -> None:
    def ask(worker: Worker, kwargs: Any) -> None:
        assert worker.services.provider is not None
        with pytest.raises(NotFound):
            worker.services.provider.get("pjb-1")

    job, _ = reserved(world, provider_job_id="pjb-1")
    Attempt.update(state=AttemptState.SENT).execute()
    Job.update(state=JobState.PARSING).execute()
    began = world.now()
    with working(world, ask) as worker:
        for _ in range(100):
            worker.handle("ingest_result", job.job_id, event_type="parse.success")
        asked = len(permits(EndpointGroup.READ))
        assert 1 <= asked <= 1 + (world.now() - began).total_seconds()
        due_at = records.get_job(job.job_id).due_at
        assert due_at is not None
        assert due_at - world.now() < timedelta(seconds=2), "what is new in it is not missed"
        world.ahead += timedelta(seconds=2)
        worker.handle("ingest_result", job.job_id)
    assert len(permits(EndpointGroup.READ)) == asked + 1


def test_calls_are_recorded_with_end_time_and_outcome(world: World) -> None:
    def ask(worker: Worker, kwargs: Any) -> None:
        assert worker.services.provider is not None
        take_permit(job.job_id, job.job_id)
        (permit,) = permits(EndpointGroup.READ)
        assert permit.done_at is None
        list(worker.services.provider.iter_jobs(world.now()))
        list(worker.services.provider.iter_jobs(world.now()))

    job, attempt = reserved(world, submitted_at=world.now())
    Attempt.update(state=AttemptState.IN_DOUBT).where(Attempt.attempt_id == attempt.attempt_id).execute()
    Job.update(state=JobState.IN_DOUBT).where(Job.job_id == job.job_id).execute()
    with working(world, ask) as worker:
        worker.handle("search_in_doubt", job.job_id)
    assert [(permit.outcome, permit.done_at is not None) for permit in permits(EndpointGroup.READ)] == [
        ("ok", True),
        ("ok", True),
    ]


def test_overlapping_poll_is_rescheduled_without_a_rate_limit_message(world: World) -> None:
    """A webhook and a poll may fetch the job at the same time. The job's status message does not change."""
    job, attempt = reserved(world)
    Job.update(state=JobState.PARSING).where(Job.job_id == job.job_id).execute()
    assert isinstance(world.services.limiter.acquire(EndpointGroup.READ, attempt.attempt_id, job.job_id), Granted)
    again = world.services.limiter.acquire(EndpointGroup.READ, attempt.attempt_id, job.job_id)
    assert isinstance(again, Scheduled)
    now = records.get_job(job.job_id)
    assert (now.due_at, now.message) == (again.at, job.message)


def test_single_429_pauses_the_route_and_learns_no_limit(world: World) -> None:
    def ask(worker: Worker, kwargs: Any) -> None:
        assert worker.services.provider is not None
        with pytest.raises(ProviderBusy):
            list(worker.services.provider.iter_jobs(world.now()))

    world.faults(too_many_requests=1.0)
    job, attempt = reserved(world, submitted_at=world.now())
    Attempt.update(state=AttemptState.IN_DOUBT).where(Attempt.attempt_id == attempt.attempt_id).execute()
    Job.update(state=JobState.IN_DOUBT).where(Job.job_id == job.job_id).execute()
    with working(world, ask) as worker:
        worker.handle("search_in_doubt", job.job_id)
    row = RateLimitState.get(RateLimitState.name == EndpointGroup.READ)
    assert (row.ceiling, row.proven) == (None, 1)
    assert row.paused_until is not None
    assert row.paused_until > world.now() + timedelta(seconds=0.2)
    assert isinstance(world.services.limiter.acquire(EndpointGroup.READ, uuid4()), Scheduled)
    assert isinstance(world.services.limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Granted)


def test_hung_call_keeps_its_permit_until_the_client_deadline(world: World) -> None:
    taken = world.services.limiter.acquire(EndpointGroup.CREATE, uuid4())
    assert isinstance(taken, Granted)
    after = uuid4()
    first = world.services.limiter.acquire(EndpointGroup.CREATE, after)
    assert isinstance(first, Scheduled)
    world.ahead += timedelta(seconds=89)
    world.services.limiter.maintain()
    assert isinstance(world.services.limiter.acquire(EndpointGroup.CREATE, after), Scheduled)
    assert Permit.get(Permit.permit_id == taken.permit_id).outcome is None
    world.ahead += timedelta(seconds=2)
    world.services.limiter.maintain()
    assert isinstance(world.services.limiter.acquire(EndpointGroup.CREATE, after), Scheduled)
    assert Permit.get(Permit.permit_id == taken.permit_id).outcome == "lost"
    world.ahead += timedelta(seconds=60)
    assert isinstance(world.services.limiter.acquire(EndpointGroup.CREATE, after), Granted)


def test_an_upload_whose_worker_died_begins_again_after_its_lease(world: World) -> None:
    """The message is redelivered while the call still counts as in progress, and no second message follows."""
    job, attempt = reserved(world)
    records.postpone(job, world.now() + timedelta(seconds=UPLOAD_LEASE_S), counts=False)
    dead = RateLimiter(world.services.limiter.limits, world.now)
    assert isinstance(dead.acquire(EndpointGroup.UPLOAD, attempt.attempt_id, job.job_id), Granted)
    assert isinstance(world.services.limiter.acquire(EndpointGroup.UPLOAD, attempt.attempt_id, job.job_id), Scheduled)
    world.ahead += timedelta(seconds=17)
    world.services.limiter.maintain()
    due_at = records.get_job(job.job_id).due_at
    assert due_at is not None
    assert due_at <= world.now()
    assert isinstance(world.services.limiter.acquire(EndpointGroup.UPLOAD, attempt.attempt_id, job.job_id), Granted)


def test_mode_switch_wakes_jobs_waiting_for_a_create_permit(world: World) -> None:
    exhaust_create_limit(world)
    job, attempt = reserved(world)
    assert isinstance(world.services.limiter.acquire(EndpointGroup.CREATE, attempt.attempt_id, job.job_id), Scheduled)
    due_at = records.get_job(job.job_id).due_at
    assert due_at is not None
    assert due_at > world.now() + timedelta(seconds=50)
    world.services.limiter.maintain(local=True)
    now_due = records.get_job(job.job_id).due_at
    assert now_due is not None
    assert now_due <= world.now()
    assert [permit for permit in permits(EndpointGroup.CREATE) if permit.used_at is None] == []


def test_in_flight_limit_is_enforced(world: World) -> None:
    limits = replace(world.services.limiter.limits, in_flight=2)
    limiter = RateLimiter(
        replace(limits, groups={**limits.groups, EndpointGroup.CREATE: parse_rates("50/10")}), world.now
    )
    (sent, _), (going, about), (late, last) = reserved(world), reserved(world), reserved(world)
    Attempt.update(state=AttemptState.SENT, provider_job_id="pjb-1").where(Attempt.job == sent.job_id).execute()
    assert isinstance(limiter.acquire(EndpointGroup.CREATE, about.attempt_id, going.job_id), Granted)
    answer = limiter.acquire(EndpointGroup.CREATE, last.attempt_id, late.job_id)
    assert isinstance(answer, Scheduled)
    assert "flight" in answer.why
    Attempt.update(state=AttemptState.COMPLETED).where(Attempt.job == sent.job_id).execute()
    assert isinstance(limiter.acquire(EndpointGroup.CREATE, last.attempt_id, late.job_id), Granted)


@pytest.mark.tier("soak")
@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
@pytest.mark.parametrize(("limit", "told"), [("30/3", "30/3"), ("30/3", "5000/3")])
def test_threads_respect_the_rate_limit_in_real_time(tmp_path: Path, kind: str, limit: str, told: str) -> None:
    """90 calls from 8 threads. A correctly configured limit causes no 429, and one set too high causes only a few."""
    with (
        serve(SimulatorSettings(parse_limit="500/1", upload_limit=limit)) as simulator,
        state_of(kind, tmp_path),
        world_of(simulator, tmp_path) as world,
    ):
        limits = Limits(
            {
                EndpointGroup.UPLOAD: parse_rates(told),
                EndpointGroup.CREATE: (Rate(1, 1),),
                EndpointGroup.READ: (Rate(1, 1),),
            }
        )
        published = {
            EndpointGroup.UPLOAD: Rate(30, 3),
            EndpointGroup.CREATE: Rate(1, 1),
            EndpointGroup.READ: Rate(1, 1),
        }
        limiter = RateLimiter(limits, lambda: datetime.now(UTC), published)
        began, ended = call_in_threads(world, limiter, threads=8, calls=90)
        refused = world.stats()["answers_429"]
    assert refused == 0 if told == limit else refused < 10
    if told == limit:
        # The first window opens immediately and two more follow. The acceptance tests measure utilization.
        assert (ended - began).total_seconds() >= 6


def call_in_threads(world: World, limiter: RateLimiter, *, threads: int, calls: int) -> tuple[datetime, datetime]:
    """Upload with one permit per call. Return the start times of the first and last calls."""
    left, lock, times = [calls], threading.Lock(), list[datetime]()
    assert world.services.provider is not None
    client, pause = world.services.provider, threading.Event()

    def next_call() -> bool:
        with lock:
            left[0] -= 1
            return left[0] >= 0

    def one_call(number: int) -> None:
        holder = uuid4()
        while not isinstance(answer := limiter.acquire(EndpointGroup.UPLOAD, holder), Granted):
            pause.wait(max(0.001, limiter.seconds_until(answer.at)))
        times.append(datetime.now(UTC))
        with (world.folder / "a.txt").open("rb") as content:
            try:
                client.upload(content, f"{number}.txt", uuid4())
            except ProviderBusy:
                limiter.finish(answer.permit_id, CallOutcome.BUSY)
                with lock:
                    left[0] += 1
            else:
                limiter.finish(answer.permit_id)

    def run() -> None:
        while next_call():
            one_call(left[0])
        close_connection()

    (world.folder / "a.txt").write_text("a letter")
    running = [threading.Thread(target=run) for _ in range(threads)]
    for thread in running:
        thread.start()
    for thread in running:
        thread.join()
    return min(times), max(times)


def test_a_permit_that_cannot_be_returned_does_not_stop_the_next_message(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*args: Any) -> None:
        raise StoreUnavailable("the database is away")

    middleware = RateLimit(lambda: world.services)
    broker = EmbeddedBroker(middleware=[FailureHandler(lambda: None), middleware])
    declare_actors(broker, lambda: world.services)
    middleware.before_process_message(broker, MessageProxy(broker.get_actor("reconcile").message()))
    take_permit(uuid4())
    monkeypatch.setattr(RateLimiter, "release", fail)
    middleware.before_process_message(broker, MessageProxy(broker.get_actor("submit_document").message()))
    assert current_permits.get() is None
