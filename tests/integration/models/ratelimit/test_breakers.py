"""Circuit breakers during provider outages, with a rejected API key and with exhausted credits."""

import json
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

from actors.admission import admit
from actors.scheduler.loop import sweep
from actors.steps import send
from domain.job.engines import Engine
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit import breaker
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.settings import Mode
from llamaparse.simulator import RunningSimulator
from models.admin.runtime_settings import clear_exhausted
from models.jobs import attempts, records
from models.jobs.snapshot import get_snapshot
from models.money import ledger
from models.money.budgets import get_balance
from models.ratelimit.breakers import list_breakers
from models.ratelimit.limiter import Granted
from models.ratelimit.waiters import RATE_LIMITED
from models.service_tables import Permit, RateLimitState
from models.tables import Attempt, Delivery, Job
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import stop_endpoint
from tests.support.samples.documents import new_pdf
from tests.support.worker import Worker, working
from tests.support.world import World, world_of

DOWN = "upload_500"


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as made:
        yield made


@pytest.fixture
def worker(world: World) -> Iterator[Worker]:
    with working(world) as made:
        yield made


@pytest.fixture
def stays_open(monkeypatch: pytest.MonkeyPatch) -> timedelta:
    """Keep a breaker open long enough for the test to finish on a slow machine."""
    wait = timedelta(seconds=30)
    for name in ("FIRST_OPEN", "MAX_OPEN"):
        monkeypatch.setattr(breaker, name, wait)
    return wait


def submit(world: World, name: str, **options: Any) -> Job:
    """Submit a unique one-page document."""
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=12)
    pdf.cell(0, 10, f"This is {name}.")
    path = world.folder / f"{name}.pdf"
    path.write_bytes(bytes(pdf.output()))
    return world.submit_file(path, **options)


def states() -> dict[str, str]:
    return {view.group.value: view.state.value for view in list_breakers(datetime.now(UTC))}


def published_events(kind: str) -> list[dict[str, Any]]:
    """Return the payloads of the events of this type, oldest first."""
    found = Delivery.select().where(Delivery.event_type == kind, Delivery.job.is_null()).order_by(Delivery.created_at)
    return [json.loads(delivery.body)["data"] for delivery in found]


def trip_breaker(worker: Worker, count: int = 3) -> list[Job]:
    """Send documents while uploads fail, until the breaker opens."""
    worker.world.faults(**{DOWN: 1.0})
    made = [submit(worker.world, f"first {number}") for number in range(count)]
    worker.drain()
    return made


def test_open_breaker_blocks_calls_then_allows_one_probe(worker: Worker, stays_open: timedelta) -> None:
    made = trip_breaker(worker)
    assert states() == {"upload": "open", "create": "closed", "read": "closed"}
    requests = worker.world.stats()["requests"]
    late = submit(worker.world, "late")
    worker.drain()
    waiting = records.get_job(late.job_id)
    assert worker.world.stats()["requests"] == requests
    assert (waiting.state, waiting.tries, Attempt.get(Attempt.job == late.job_id).tries) == (JobState.RESERVED, 0, 0)
    assert waiting.message_code == RATE_LIMITED
    assert RateLimitState.get_by_id(EndpointGroup.UPLOAD).broken_why in waiting.message
    # The provider is still down, so only one of the four waiting jobs probes it.
    worker.world.ahead += stays_open
    for job in (*made, late):
        worker.handle("upload_file", job.job_id)
    assert worker.world.stats()["requests"] == requests + 1
    worker.world.faults(**{DOWN: 0.0})
    for job in (*made, late):
        assert worker.run_until(job).state == JobState.COMPLETED
    assert states()["upload"] == "closed"
    assert [payload["endpoint"] for payload in published_events("service.degraded")] == ["upload"]
    (recovered,) = published_events("service.recovered")
    assert recovered["endpoint"] == "upload"
    assert recovered["seconds"] > 2


def test_recovery_resets_the_failure_count(worker: Worker) -> None:
    trip_breaker(worker)
    worker.world.faults(**{DOWN: 0.0})
    worker.run_until(submit(worker.world, "good"))
    worker.world.faults(**{DOWN: 1.0})
    for number in range(2):
        submit(worker.world, f"second {number}")
    worker.drain()
    assert states()["upload"] == "closed"
    submit(worker.world, "third")
    worker.drain()
    assert states()["upload"] == "open"


def test_hybrid_mode_falls_back_to_the_local_parser(worker: Worker, stays_open: timedelta) -> None:
    worker.world.mode = Mode.HYBRID
    made = trip_breaker(worker)
    worker.services.endpoints.invalidate()
    requests = worker.world.stats()["requests"]
    late = worker.run_until(submit(worker.world, "late"))
    assert (late.state, late.provenance, late.cost) == (JobState.COMPLETED, Provenance.STAND_IN, 0)
    assert worker.world.stats()["requests"] == requests
    for job in made:
        ended = worker.run_until(job)
        assert (ended.state, ended.provenance) == (JobState.COMPLETED, Provenance.STAND_IN)
    assert get_balance(GLOBAL_DAY, worker.world.now(), worker.services.settings.budget_timezone).reserved == 0
    assert not Permit.select().where(Permit.used_at.is_null()).exists()
    worker.world.ahead += stays_open
    worker.world.faults(**{DOWN: 0.0})
    worker.services.endpoints.invalidate()
    again = worker.run_until(submit(worker.world, "again"))
    assert (again.state, again.provenance) == (JobState.COMPLETED, Provenance.REAL)
    assert states()["upload"] == "closed"


def test_success_of_a_call_started_before_the_outage_does_not_close_the_breaker(world: World) -> None:
    early = world.services.limiter.acquire(EndpointGroup.UPLOAD, uuid4())
    assert isinstance(early, Granted)
    stop_endpoint(EndpointGroup.UPLOAD)
    world.services.limiter.finish(early.permit_id, CallOutcome.OK)
    assert states()["upload"] == "open"


def test_single_failure_does_not_trigger_the_fallback(worker: Worker) -> None:
    """In hybrid mode the job is retried first, because a provider result is worth the wait."""
    worker.world.mode = Mode.HYBRID
    (job,) = trip_breaker(worker, 1)
    assert records.get_job(job.job_id).state == JobState.RESERVED
    worker.world.faults(**{DOWN: 0.0})
    ended = worker.run_until(job)
    assert (ended.state, ended.provenance) == (JobState.COMPLETED, Provenance.REAL)


def test_in_doubt_jobs_never_fall_back(worker: Worker) -> None:
    worker.world.mode = Mode.HYBRID
    worker.world.faults(create_answer_lost=1.0)
    made = [submit(worker.world, f"doubtful {number}") for number in range(3)]
    worker.drain()
    assert states()["create"] == "open"
    assert {records.get_job(job.job_id).state for job in made} == {JobState.IN_DOUBT}
    worker.world.faults(create_answer_lost=0.0)
    for job in made:
        ended = worker.run_until(job)
        assert (ended.state, ended.provenance) == (JobState.COMPLETED, Provenance.REAL)
    assert set(worker.world.stats()["by_parsegate_job"].values()) == {1}


def test_429_responses_do_not_open_the_breaker(worker: Worker) -> None:
    """A 429, a broken document or a rejected request is not an endpoint failure."""
    worker.world.faults(too_many_requests=1.0)
    for number in range(4):
        submit(worker.world, f"busy {number}")
    worker.drain()
    assert set(states().values()) == {"closed"}


def test_slow_calls_open_the_breaker(world: World) -> None:
    with working(world, slow_s=0.0) as worker:
        worker.services.limiter._slow[EndpointGroup.READ] = timedelta(days=1)
        made = [submit(world, f"slow {number}") for number in range(3)]
        worker.drain()
        assert states()["upload"] == "open"
        assert published_events("service.degraded")[0]["cause"] == "unavailable"
        assert "3" in published_events("service.degraded")[0]["why"]
        assert made


def test_hung_calls_open_the_breaker(world: World) -> None:
    with working(world, slow_s=5.0) as worker:
        for number in range(3):
            Permit.insert(
                group=EndpointGroup.CREATE, holder=UUID(int=number), at=world.now(), used_at=world.now()
            ).execute()
        world.ahead += timedelta(seconds=6)
        job = submit(world, "next")
        worker.drain()
        assert states()["create"] == "open"
        assert records.get_job(job.job_id).state == JobState.RESERVED
        assert world.stats()["jobs_created"] == 0


def test_a_refused_key_stops_all_sending_until_it_is_changed(world: World) -> None:
    with working(world, key="llx-wrong") as worker:
        first = submit(world, "first")
        worker.drain()
        requests = world.stats()["requests"]
        assert requests == 1
        assert set(states().values()) == {"open"}
        (payload,) = [payload for payload in published_events("service.degraded") if payload["endpoint"] == "create"]
        assert payload["cause"] == "credential_refused"
        second = submit(world, "second")
        worker.drain()
        world.ahead += timedelta(seconds=50)
        for job in (first, second):
            worker.handle("upload_file", job.job_id)
        assert world.stats()["requests"] == requests
        # Also in hybrid mode: an operator must fix a rejected key, so the fallback must not hide it.
        world.mode = Mode.HYBRID
        worker.handle("upload_file", second.job_id)
        assert records.get_job(second.job_id).state == JobState.RESERVED
        world.mode = Mode.REAL
    with working(world) as worker:
        assert set(states().values()) == {"closed"}
        for job in (first, second):
            assert worker.run_until(job).state == JobState.COMPLETED


def test_breakers_close_when_the_key_works_again(worker: Worker) -> None:
    worker.world.faults(unauthorized=1.0)
    job = submit(worker.world, "job")
    worker.drain()
    worker.world.faults(unauthorized=0.0)
    assert worker.run_until(job, step=timedelta(seconds=10)).state == JobState.COMPLETED
    assert set(states().values()) == {"closed"}
    assert {payload["endpoint"] for payload in published_events("service.recovered")} == {"upload", "create", "read"}


def test_exhausted_credits_defer_jobs_like_an_exhausted_budget(worker: Worker) -> None:
    worker.world.faults(payment_required=1.0)
    first, second = submit(worker.world, "first"), submit(worker.world, "second")
    worker.drain()
    requests = worker.world.stats()["requests"]
    for job in (records.get_job(first.job_id), records.get_job(second.job_id)):
        assert (job.state, job.waits_for, job.tries) == (JobState.DEFERRED, "account", 0)
        assert "credits" in (job.message or "")
        assert not ledger.open_reservations(Attempt.get(Attempt.job == job.job_id).attempt_id)
    late = submit(worker.world, "late")
    worker.drain()
    assert records.get_job(late.job_id).state == JobState.DEFERRED
    assert worker.world.stats()["requests"] == requests
    (payload,) = published_events("budget.exhausted")
    assert payload["budget"] == "account"
    worker.world.faults(payment_required=0.0)
    for job in (first, second, late):
        assert worker.run_until(job, step=timedelta(seconds=30)).state == JobState.COMPLETED
    assert set(worker.world.stats()["by_parsegate_job"].values()) == {1}
    assert {attempt.state for attempt in Attempt.select().where(Attempt.number == 1)} <= {
        AttemptState.NEVER_MADE,
        AttemptState.COMPLETED,
    }


def test_clearing_exhausted_credits_resumes_jobs_immediately(worker: Worker) -> None:
    worker.world.faults(payment_required=1.0)
    job = submit(worker.world, "job")
    worker.drain()
    worker.world.faults(payment_required=0.0)
    assert clear_exhausted()
    assert not clear_exhausted()
    worker.services.flags.invalidate()
    worker.handle("check_budget", job.job_id)
    worker.drain()
    assert worker.run_until(job, rounds=5).state == JobState.COMPLETED


@pytest.mark.parametrize(
    ("policy", "state", "provenance"),
    [("reject", JobState.REJECTED, None), ("mock", JobState.COMPLETED, Provenance.STAND_IN)],
)
def test_exhausted_credits_follow_the_budget_policy(
    simulator: RunningSimulator, tmp_path: Path, policy: str, state: JobState, provenance: str | None
) -> None:
    with (
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED=policy) as world,
        working(world) as worker,
    ):
        world.faults(payment_required=1.0)
        for name in ("first", "second"):
            ended = worker.run_until(submit(world, name))
            assert (ended.state, ended.provenance, ended.cost) == (state, provenance, 0)
        assert world.stats()["jobs_created"] == 0


def test_submission_can_override_the_mode(worker: Worker) -> None:
    here = worker.run_until(submit(worker.world, "here", mode="mock"))
    assert (here.provenance, here.cost, worker.world.stats()["requests"]) == (Provenance.STAND_IN, 0, 0)
    worker.world.mode = Mode.LOCAL
    there = worker.run_until(submit(worker.world, "there", mode="real"))
    assert (there.provenance, there.cost) == (Provenance.REAL, 3000)


@pytest.mark.usefixtures("stays_open")
def test_the_clock_wakes_who_waits_when_it_opens(worker: Worker) -> None:
    """In hybrid mode no job waits for a permit while the provider is down."""
    worker.world.mode = Mode.HYBRID
    trip_breaker(worker)
    assert states()["upload"] == "open"
    worker.services.endpoints.invalidate()
    worker.services.limiter.maintain(local=worker.services.engine_in_mode() is Engine.LOCAL)
    assert not Permit.select().where(Permit.used_at.is_null()).exists()
    sweep(worker.services)
    worker.drain()
    # A job that found the local parser busy is retried.
    assert {job.state for job in Job.select()} <= {JobState.COMPLETED, JobState.INGESTING}
    assert {worker.run_until(job).provenance for job in Job.select()} == {Provenance.STAND_IN}


@pytest.mark.tier("full")  # runs in real time
@pytest.mark.alone
def test_routing_takes_less_than_a_millisecond(worker: Worker) -> None:
    """The state of the breakers is read from the database twice a second, not for every document."""
    worker.world.mode = Mode.HYBRID
    job = submit(worker.world, "any")
    began = time.perf_counter()
    for _ in range(1000):
        worker.services.engine_for(job)
    took_ms = time.perf_counter() - began
    print(f"\n{took_ms:.4f} ms a choice")
    assert took_ms < 1


def test_probe_of_a_dead_process_expires_quickly(worker: Worker) -> None:
    made = trip_breaker(worker)
    worker.world.ahead += timedelta(seconds=3)
    taken = worker.services.limiter.acquire(EndpointGroup.UPLOAD, UUID(int=1))
    assert isinstance(taken, Granted)
    assert states()["upload"] == "half_open"
    worker.world.faults(**{DOWN: 0.0})
    before = worker.world.now()
    assert worker.run_until(made[0]).state == JobState.COMPLETED
    assert worker.world.now() - before < timedelta(seconds=30)


def test_waiting_real_mode_jobs_do_not_block_fallback_jobs(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admit, "MAX_UNSENT", 2)
    worker.world.mode = Mode.HYBRID
    trip_breaker(worker)
    real = [submit(worker.world, f"real {number}", mode="real") for number in range(4)]
    worker.services.endpoints.invalidate()
    worker.drain()
    ordinary = worker.run_until(submit(worker.world, "ordinary"), rounds=5)
    assert ordinary.provenance == Provenance.STAND_IN
    worker.world.faults(**{DOWN: 0.0})
    assert {worker.run_until(job).provenance for job in real} == {Provenance.REAL}


def test_job_that_fell_back_meanwhile_is_not_sent(worker: Worker) -> None:
    """One worker is about to send the job when another starts parsing it locally."""
    job = submit(worker.world, "contested")
    while worker.world.queue[0].actor_name != "start_parse":
        worker.drain_one()
    attempt = Attempt.get(Attempt.job == job.job_id)
    stale = get_snapshot(job.job_id)
    now = worker.world.now()
    arrange.step(job.job_id, JobState.RESERVED, JobState.INGESTING, initiator="test", why="here", now=now, due_at=now)
    Attempt.update(provenance=Provenance.STAND_IN, estimate=0).execute()
    ledger.release(attempt.attempt_id, now=now, why="here")
    assert not send._claim(worker.services, stale, attempt, "key", ())
    worker.world.queue.clear()
    assert attempts.get_attempt(attempt.attempt_id).state == AttemptState.OPEN
    assert worker.run_until(job).provenance == Provenance.STAND_IN
