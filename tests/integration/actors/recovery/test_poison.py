"""Unexpected errors are counted. The fifth fails the job, unless it may have been billed."""

import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import peewee
import pytest

from actors.admission import admit as admission_step
from actors.admission.admission_pass import AdmissionPass
from actors.crashes import JobCrash
from actors.recovery.poison import MAX_FAILURES, record_crash
from actors.scheduler.loop import sweep
from actors.steps import budget_check
from domain.errors import StoreUnavailable
from domain.job.states import AttemptState, JobState
from domain.money.amounts import ZERO
from domain.money.budgets import GLOBAL_DAY
from domain.wire.messages import Message
from llamaparse.simulator import RunningSimulator
from models.jobs import attempts, records
from models.money import budgets, ledger
from models.outbox import deliveries
from models.storage import erasures
from models.tables import Attempt, Delivery, Drift, Erasure, History, Job
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_local.pool import ParserInternalError
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.world import World, world_of

SAMPLE = next(sample for sample in SAMPLES if sample.expected_state == "completed")
ERROR = LookupError("nobody thought of this")


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def submit_sample(world: World) -> Job:
    path = world.folder / SAMPLE.filename
    path.write_bytes(sample_path(SAMPLE).read_bytes())
    return world.submit_file(path)


def crash(world: World, job: Job) -> Job:
    record_crash(world.services, {"job_id": str(job.job_id)}, ERROR)
    return records.get_job(job.job_id)


@pytest.mark.parametrize("state", [JobState.RECEIVED, JobState.RESERVED])
def test_a_job_that_fails_unexpectedly_five_times_fails(world: World, state: JobState) -> None:
    job = submit_sample(world)
    while records.get_job(job.job_id).state != state:
        world.handle(world.queue.popleft())
    waits = []
    for _ in range(MAX_FAILURES - 1):
        job = crash(world, job)
        assert job.state == state
        assert job.due_at is not None
        waits.append(job.due_at - world.now())
    assert waits[-1] > waits[0] + timedelta(minutes=2)
    assert re.findall(r"LookupError|\d+", job.message) == ["LookupError", "4"]
    job = crash(world, job)
    assert (job.state, job.reason) == (JobState.FAILED, "internal_error")
    assert "LookupError" in (job.message or "")
    for attempt in Attempt.select().where(Attempt.job == job.job_id):
        assert (attempt.state, attempt.billed) == (AttemptState.NEVER_MADE, 0)
        assert not ledger.open_reservations(attempt.attempt_id)
    assert [row.event_type for row in Delivery.select().where(Delivery.job == job.job_id)] == ["document.failed"]
    recorded = [row.why for row in records.history(job.job_id) if row.before == row.after]
    assert recorded == ["LookupError"] * MAX_FAILURES, "the text may hold what is nobody's business"


@pytest.mark.parametrize(("errors", "state"), [(1, JobState.COMPLETED), (2, JobState.FAILED)])
def test_an_error_of_the_local_parser_is_repeated_once_within_seconds(
    world: World, monkeypatch: pytest.MonkeyPatch, errors: int, state: JobState
) -> None:
    def fail(*args: object, **options: object) -> None:
        raise ParserInternalError("TypeError")

    job = world.submit_sample(mode="mock")
    with monkeypatch.context() as patched:
        patched.setattr(world.services.parsers, "parse", fail)
        for _ in range(errors):
            with pytest.raises(ParserInternalError) as raised:
                world.run_until(job, rounds=5)
            record_crash(world.services, {"job_id": str(job.job_id)}, raised.value)
    job = world.run_until(job, rounds=5)
    assert job.state == state
    assert (job.reason == "internal_error") == (state == JobState.FAILED)
    assert world.stats()["jobs_created"] == 0


def test_a_possibly_billed_job_outlasts_errors_of_the_local_parser(world: World) -> None:
    job = world.run_until(submit_sample(world), JobState.PARSING)
    for _ in range(3):
        record_crash(world.services, {"job_id": str(job.job_id)}, ParserInternalError("TypeError"))
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_crash_while_checking_waiting_jobs_is_counted_on_the_affected_job(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    job = submit_sample(world)
    while records.get_job(job.job_id).document.raw_sha256 is None:
        world.handle(world.queue.popleft())
    arrange.enqueue(
        records.get_job(job.job_id), pages=1, pages_guessed=False, estimate=ZERO, work_key=None, due_at=world.now()
    )
    budgets.set_budget(
        GLOBAL_DAY, ZERO, initiator="test", now=world.now(), zone=world.services.settings.budget_timezone
    )
    Job.update(estimate=1000, due_at=world.now()).execute()
    monkeypatch.setattr(budget_check, "admit_waiting", lambda services: AdmissionPass())

    def fail(*args: object) -> None:
        raise ERROR

    monkeypatch.setattr(budget_check, "review", fail)
    with pytest.raises(JobCrash) as raised:
        budget_check.check_waiting(world.services)
    record_crash(world.services, {}, raised.value)
    assert re.findall(r"LookupError|\d+", records.get_job(job.job_id).message) == ["LookupError", "1"]


def test_crash_during_admission_is_counted_on_the_job_being_admitted(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A lock timeout is not counted against any job: the message is retried."""
    job = submit_sample(world)
    arrange.enqueue(
        records.get_job(job.job_id), pages=1, pages_guessed=False, estimate=ZERO, work_key=None, due_at=world.now()
    )

    def fail(error: Exception) -> None:
        def raising(*args: object) -> None:
            raise error

        monkeypatch.setattr(admission_step, "plan_job", raising)

    fail(ERROR)
    with pytest.raises(JobCrash) as raised:
        admission_step.admit_waiting(world.services)
    assert raised.value.job_id == job.job_id
    fail(peewee.OperationalError("canceling statement due to lock timeout"))
    with pytest.raises(StoreUnavailable):
        admission_step.admit_waiting(world.services)


def test_possibly_billed_job_is_retried_until_it_finishes(world: World) -> None:
    job = world.run_until(submit_sample(world), JobState.PARSING)
    waits = []
    for _ in range(MAX_FAILURES + 3):
        job = crash(world, job)
        assert job.due_at is not None
        waits.append(job.due_at - world.now())
    assert job.state == JobState.PARSING
    assert waits[-1] > timedelta(minutes=25)
    world.wait_for_provider_completion()
    world.ahead += timedelta(hours=2)
    sweep(world.services)
    job = world.run_until(job)
    assert job.state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_unsettled_attempt_of_a_finished_job_is_retried_with_backoff(world: World) -> None:
    job = world.run_until(submit_sample(world))
    attempt = Attempt.select().where(Attempt.job == job.job_id).get()
    Attempt.update(settled_at=None, billed=None, due_at=world.now()).where(
        Attempt.attempt_id == attempt.attempt_id
    ).execute()
    waits = []
    for _ in range(3):
        assert crash(world, job).state == JobState.COMPLETED
        due_at = attempts.get_attempt(attempt.attempt_id).due_at
        assert due_at is not None
        waits.append(due_at - world.now())
    assert waits[-1] > waits[0]
    assert waits[0] > timedelta(seconds=25)


def test_crashing_delivery_backs_off_and_is_eventually_abandoned(world: World) -> None:
    job = world.run_until(submit_sample(world))
    about = deliveries.EventSubject(job.tenant, job.job_id)
    (delivery_id,) = deliveries.add_deliveries(about, "document.parsed", {"https://a.example": "{}"}, world.now())
    for _ in range(3):
        record_crash(world.services, {"delivery_id": str(delivery_id)}, ERROR)
    row = Delivery.get_by_id(delivery_id)
    assert (row.tries, row.last_error) == (3, "LookupError: nobody thought of this")
    assert row.due_at is not None
    world.ahead += timedelta(days=4)
    record_crash(world.services, {"delivery_id": str(delivery_id)}, ERROR)
    assert deliveries.find_open(delivery_id) is None


def test_crashing_deletion_is_retried_with_backoff(world: World) -> None:
    job, waits = world.run_until(submit_sample(world)), list[timedelta]()
    erasures.open_erasure(job.document_id, initiator="me", why="w", now=world.now(), instance="i", exchange=True)
    for _ in range(3):
        record_crash(world.services, {"document_id": str(job.document_id)}, ERROR)
        erasure = Erasure.get()
        assert erasure.last_error == "LookupError: nobody thought of this"
        assert erasure.due_at is not None
        waits.append(erasure.due_at - world.now())
    assert timedelta(seconds=25) < waits[0] < waits[-1]


def test_crashing_cost_lookup_is_rescheduled(world: World) -> None:
    world.faults(usage_zero=1)
    job = world.run_until(submit_sample(world))
    world.ahead += timedelta(hours=1)
    crash(world, job)
    due_at = Drift.get().due_at
    assert due_at is not None
    assert due_at > world.now() + timedelta(hours=5)


@pytest.mark.parametrize(
    "kwargs",
    [
        {"job_id": str(uuid4())},
        {"delivery_id": str(uuid4())},
        {"document_id": str(uuid4())},
        {"document_id": str(uuid4()), "source": "file:///srv/a.pdf"},
    ],
)
def test_crash_for_an_unknown_id_changes_nothing(world: World, kwargs: dict[str, str]) -> None:
    job = submit_sample(world)
    before = all_rows()
    assert [row["job_id"] for row in before[Job]] == [job.job_id]

    record_crash(world.services, kwargs, ERROR)

    assert all_rows() == before


def all_rows():
    """The rows of every table in which a crash is counted."""
    return {table: list(table.select().dicts()) for table in (Job, Attempt, History, Delivery, Erasure)}


def test_job_completes_normally_after_a_recorded_crash(world: World) -> None:
    job = crash(world, submit_sample(world))
    world.services.send(Message("check_budget", {"job_id": str(job.job_id)}, "m", 1))
    assert world.run_until(job).state == JobState.COMPLETED
