"""Cancelling and retrying jobs. A reservation is released at once, or kept until the provider reports the charge."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest

from actors.scheduler.loop import sweep
from domain.errors import NotFound, RequestConflict
from domain.job.events import CreateFailed
from domain.job.states import AttemptState, JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.settings import Mode
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models import lifecycle
from models.db.database import transaction
from models.jobs import records
from models.jobs.cancel import cancel_job
from models.jobs.redo import create_retry, find_replacement
from models.money import budgets, ledger_check
from models.tables import Attempt, Delivery, Job
from tests.support.database import KINDS, state_of
from tests.support.refusals import raises_reason
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    settings = SimulatorSettings(latency_s=30.0, parse_limit="500/1", upload_limit="500/1")
    running = serve(settings, "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    zone = noon_zone()
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, PARSEGATE_BUDGET_TIMEZONE=zone) as built:
        budgets.set_budget(GLOBAL_DAY, Millicredits(10_000), initiator="test", now=built.now(), zone=zone_of(built))
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def zone_of(world: World) -> Any:
    return world.services.settings.budget_timezone


def cancelled(world: World, job: Job) -> Job:
    return cancel_job(job.job_id, initiator="me", now=world.now(), instance="test-instance", exchange=True)


def reserved_amount(world: World) -> int:
    return int(budgets.get_balance(GLOBAL_DAY, world.now(), zone_of(world)).reserved)


def spent(world: World) -> int:
    return int(budgets.get_balance(GLOBAL_DAY, world.now(), zone_of(world)).spent)


def advance(world: World, seconds: int) -> None:
    for _ in range(seconds):
        world.drain()
        world.ahead += timedelta(seconds=1)
        sweep(world.services)
    world.drain()


def test_job_cancelled_after_rate_limited_create_stays_cancelled(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cancel lands just after a 429 has returned the job to `reserved`."""
    job, apply = world.submit_sample(), lifecycle.apply
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())

    def cancelling(target, event, environment, **options):
        outcome = apply(target, event, environment, **options)
        if isinstance(event, CreateFailed):
            cancelled(world, outcome.snapshot.job)
        return outcome

    world.faults(**{"too-many-requests": 1.0})
    with monkeypatch.context() as patched:
        patched.setattr(lifecycle, "apply", cancelling)
        world.handle(world.queue.popleft())
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.due_at) == (JobState.CANCELLED, None)


@pytest.mark.parametrize("state", [JobState.RECEIVED, JobState.RESERVED])
def test_cancelling_unsent_job_releases_reservation(world: World, state: JobState) -> None:
    job = world.submit_sample()
    while records.get_job(job.job_id).state != state:
        world.handle(world.queue.popleft())
    job = cancelled(world, job)
    assert (job.state, job.reason, "me" in job.message.split()) == (JobState.CANCELLED, "cancelled", True)
    assert (job.due_at, job.queue_rank) == (None, None)
    assert [row.event_type for row in Delivery.select().where(Delivery.job == job.job_id)] == ["document.failed"]
    advance(world, 3)
    assert (reserved_amount(world), spent(world), world.stats()["jobs_created"]) == (0, 0, 0)
    assert {one.state for one in Attempt.select()} <= {AttemptState.NEVER_MADE}
    assert records.get_job(job.job_id).state == JobState.CANCELLED


def test_deferred_job_can_be_cancelled(world: World) -> None:
    budgets.set_budget(GLOBAL_DAY, Millicredits(3000), initiator="test", now=world.now(), zone=zone_of(world))
    world.submit_sample()
    waiting = world.folder / "two.txt"
    waiting.write_text("Two.")
    job = world.run_until(world.submit_file(waiting, tier="fast"), JobState.DEFERRED)
    assert cancelled(world, job).state == JobState.CANCELLED
    advance(world, 3)
    assert records.get_job(job.job_id).state == JobState.CANCELLED


def test_cancelling_sent_job_stops_it_at_provider_and_settles_billed_amount(world: World) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    assert reserved_amount(world) == 3000
    job = cancelled(world, job)
    assert (job.state, reserved_amount(world)) == (JobState.CANCELLED, 3000)
    advance(world, 30)
    assert world.stats()["jobs"]["CANCELLED"] == 1
    attempt = Attempt.get(Attempt.job == job.job_id)
    assert (attempt.state, attempt.billed, reserved_amount(world), spent(world)) == (AttemptState.CANCELLED, 0, 0, 0)
    assert [row.event_type for row in Delivery.select().where(Delivery.job == job.job_id)] == ["document.failed"]


@pytest.mark.parametrize(("fault", "made"), [("create_answer_lost", 1), ("create_500_before", 0)])
def test_cancelling_in_doubt_job_keeps_reservation_until_resolved(world: World, fault: str, made: int) -> None:
    """If the provider job is found it is cancelled, and if not the reservation is released. It is never sent again."""
    world.faults(**{fault: 1.0})
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(**{fault: 0.0})
    cancelled(world, job)
    advance(world, 2)
    attempt = Attempt.get(Attempt.job == job.job_id)
    if not made:
        assert (attempt.state, reserved_amount(world)) == (AttemptState.IN_DOUBT, 3000)
    advance(world, 60)
    attempt = Attempt.get(Attempt.job == job.job_id)
    ended = AttemptState.CANCELLED if made else AttemptState.NEVER_MADE
    assert (attempt.state, attempt.billed, reserved_amount(world)) == (ended, 0, 0)
    assert world.stats()["jobs_created"] == made
    assert world.stats()["jobs"]["CANCELLED"] == made
    assert records.get_job(job.job_id).state == JobState.CANCELLED


@pytest.mark.parametrize(
    ("fault", "ended", "made"),
    [
        (None, AttemptState.CANCELLED, 1),
        ("create_answer_lost", AttemptState.CANCELLED, 1),
        ("payment_required", AttemptState.NEVER_MADE, 0),
    ],
)
def test_cancel_during_create_call_returns_immediately(
    world: World, monkeypatch: pytest.MonkeyPatch, fault: str | None, ended: AttemptState, made: int
) -> None:
    make = LlamaParseClient.create_job

    def create_job(client: LlamaParseClient, request: Any, **kwargs: Any) -> Any:
        assert cancelled(world, job).state == JobState.CANCELLED
        return make(client, request, **kwargs)

    monkeypatch.setattr(LlamaParseClient, "create_job", create_job)
    if fault is not None:
        world.faults(**{fault: 1.0})
    job = world.submit_sample()
    advance(world, 60)
    attempt = Attempt.get(Attempt.job == job.job_id)
    assert (attempt.state, attempt.billed, reserved_amount(world)) == (ended, 0, 0)
    assert (world.stats()["jobs_created"], world.stats()["jobs"]["CANCELLED"]) == (made, made)
    assert records.get_job(job.job_id).state == JobState.CANCELLED


def test_cancel_is_idempotent_and_rejects_finished_jobs(world: World) -> None:
    job = world.submit_sample()
    first = cancelled(world, job)
    again = cancel_job(job.job_id, initiator="another", now=world.now(), instance="test-instance", exchange=True)
    assert (again.state, again.message) == (first.state, first.message)
    assert Delivery.select().where(Delivery.job == job.job_id).count() == 1
    with pytest.raises(NotFound):
        cancel_job(UUID(int=7), initiator="me", now=world.now(), instance="test-instance", exchange=True)
    world.mode = Mode.LOCAL
    path = world.folder / "done.txt"
    path.write_text("Done.")
    done = world.run_until(world.submit_file(path))
    with raises_reason(RequestConflict, "job_has_ended", naming=JobState.COMPLETED):
        cancelled(world, done)


def test_a_retry_is_a_new_job_and_asking_twice_makes_one(world: World) -> None:
    fields = {"callback_url": "https://example.org/told", "correlation_id": uuid4(), "tenant": "acme"}
    job = cancelled(world, world.submit_sample(mode="mock", tags=["a"], priority=3, **fields))
    with transaction():
        Job.update(user_metadata={"a": "b"}).where(Job.job_id == job.job_id).execute()
    job = records.get_job(job.job_id)
    again = create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now())
    twice = create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now())
    assert again.job_id == twice.job_id != job.job_id
    own = (
        *("document_id", "tenant", "tier", "options", "tags", "priority"),
        *("mode", "correlation_id", "callback_url", "user_metadata"),
    )
    assert [getattr(again, name) for name in own] == [getattr(job, name) for name in own]
    assert (again.redoes, again.mode, again.tags, again.priority) == (job.job_id, "mock", ["a"], 3)
    assert world.run_until(again).state == JobState.COMPLETED
    assert find_replacement(job) == again
    assert create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now()) == again
    with raises_reason(RequestConflict, "nothing_to_retry"):
        create_retry(records.get_job(again.job_id), initiator="me", token=None, now=world.now(), due_at=world.now())


def test_a_document_has_one_job_at_a_time_whichever_is_retried(world: World) -> None:
    first = cancelled(world, world.submit_sample())
    second = create_retry(first, initiator="me", token=None, now=world.now(), due_at=world.now())
    second = cancelled(world, second)
    third = create_retry(second, initiator="me", token=None, now=world.now(), due_at=world.now())
    assert create_retry(first, initiator="me", token=None, now=world.now(), due_at=world.now()) == third
    cancelled(world, third)
    world.mode = Mode.LOCAL
    last = world.run_until(create_retry(first, initiator="me", token=None, now=world.now(), due_at=world.now()))
    assert (last.state, last.redoes) == (JobState.COMPLETED, third.job_id)
    assert {find_replacement(job) for job in (first, second, third)} == {last}


def test_retry_is_rejected_while_attempt_may_still_be_billed(world: World) -> None:
    job = cancelled(world, world.run_until(world.submit_sample(), JobState.PARSING))
    with raises_reason(RequestConflict, "attempt_open"):
        create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now())
    advance(world, 30)
    assert create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now()).state == JobState.RECEIVED
    with raises_reason(RequestConflict, "nothing_to_retry"):
        create_retry(world.submit_sample(), initiator="me", token=None, now=world.now(), due_at=world.now())


def test_a_clock_that_went_back_makes_no_second_job(world: World) -> None:
    """As after a failover to a database whose time is behind."""
    job, earlier = cancelled(world, world.submit_sample()), world.now() - timedelta(hours=1)
    again, twice = (create_retry(job, initiator="me", token=None, now=earlier, due_at=earlier) for _ in range(2))
    assert again.job_id == twice.job_id != job.job_id
    assert records.latest_job(job.document_id) == again
