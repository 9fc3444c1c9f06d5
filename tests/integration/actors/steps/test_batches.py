"""Batches: atomic submission, totals, and one event when the last job finishes."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from threading import Barrier
from typing import Any
from uuid import UUID, uuid4

import pytest

from actors.scheduler.loop import sweep
from actors.steps.batches import finish_batches
from domain.errors import RequestConflict
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission
from domain.money.budgets import GLOBAL_DAY
from domain.wire.events import EventType
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.db.database import close_connection
from models.jobs import batches, records
from models.jobs.batches import BatchSubmission
from models.jobs.snapshot import locked
from models.money import ledger_check
from models.tables import Batch, Budget, Delivery, Document, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.money import limit
from tests.support.world import World, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    running = serve(SimulatorSettings(parse_limit="500/1", upload_limit="500/1"), "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def make_submission(world: World, number: int, **fields: Any) -> Submission:
    path = world.folder / f"{number}.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes() + b"%" * number)
    return Submission.model_validate({"document_id": uuid4(), "source": path.as_uri(), "tenant": "t", **fields})


def make_batch(world: World, count: int, **fields: Any) -> BatchSubmission:
    submissions = [make_submission(world, number) for number in range(count)]
    return BatchSubmission(uuid4(), "t", submissions, "same", uuid4(), **fields)


def submit_batch(world: World, request: BatchSubmission) -> Batch:
    return batches.create_batch(request, initiator="me", now=world.now())


def until_all_have_ended(world: World, batch_id: UUID) -> None:
    for _ in range(200):
        world.drain()
        if all(job.state in FINAL for job in batches.list_batch_jobs(batch_id)):
            return
        world.ahead += timedelta(seconds=1)
        world.settle_simulator()
        sweep(world.services)
    raise AssertionError([job.state for job in batches.list_batch_jobs(batch_id)])


def batch_events(batch_id: UUID) -> list[Delivery]:
    return list(Delivery.select().where(Delivery.batch_id == batch_id))


def test_one_event_is_published_when_the_whole_batch_finishes(world: World) -> None:
    request = make_batch(world, 3, callback_url="https://example.org/batches")
    batch = submit_batch(world, request)
    assert (batch.total, batch.finished_at) == (3, None)
    until_all_have_ended(world, request.batch_id)
    assert batch_events(request.batch_id) == [], "nothing before the clock looks"
    for _ in range(3):
        finish_batches(world.services)
        world.drain()
    found = batch_events(request.batch_id)
    assert sorted(row.target for row in found) == ["events", "https://example.org/batches"]
    assert {row.tenant for row in found} == {"t"}
    (event,) = {row.body for row in found}
    payload = json.loads(event)
    assert (payload["type"], payload["subject"]) == ("batch.completed", str(request.batch_id))
    assert payload["data"] == {
        "batch_id": str(request.batch_id),
        "correlation_id": str(request.correlation_id),
        "tenant": "t",
        "documents": 3,
        "states": {"completed": 3},
        "pages": 3,
        "credits": 9.0,
        "settled": True,
        "simulated": False,
    }
    assert [key for key, _ in world.events].count(EventType.BATCH_COMPLETED) == 1
    assert [key for key, _ in world.events].count(EventType.PARSED) == 3, "each document's own"
    assert Batch.get_by_id(request.batch_id).finished_at is not None


def test_batch_submission_is_all_or_nothing(world: World) -> None:
    request = make_batch(world, 2)
    records.accept_submission(request.submissions[1], initiator="me", now=world.now(), due_at=world.now())
    with pytest.raises(RequestConflict, match=str(request.submissions[1].document_id)):
        submit_batch(world, request)
    assert (Batch.select().count(), Document.select().count(), Job.select().count()) == (0, 1, 1)


def test_repeated_batch_submission_is_idempotent(world: World) -> None:
    request = make_batch(world, 2)
    submit_batch(world, request)
    assert submit_batch(world, request).batch_id == request.batch_id
    assert Job.select().count() == 2
    other = BatchSubmission(request.batch_id, "t", [make_submission(world, 9)], "another", uuid4())
    with pytest.raises(RequestConflict, match=str(request.batch_id)):
        submit_batch(world, other)
    foreign = BatchSubmission(request.batch_id, "u", request.submissions, "same", uuid4())
    with pytest.raises(RequestConflict, match=str(request.batch_id)):
        submit_batch(world, foreign)


def test_cancelled_failed_and_rejected_jobs_count_as_finished(world: World) -> None:
    request = make_batch(world, 3)
    submit_batch(world, request)
    now = world.now()
    first, second, _ = (job.job_id for job in batches.list_batch_jobs(request.batch_id))
    arrange.step(first, JobState.RECEIVED, JobState.REJECTED, initiator="t", why="t", now=now, due_at=None)
    arrange.step(
        second,
        JobState.RECEIVED,
        JobState.FAILED,
        initiator="t",
        why="t",
        now=now,
        due_at=None,
        reason="r",
        message="m",
    )
    batches.cancel_batch(request.batch_id, initiator="me", now=now, instance="i", exchange=False)
    finish_batches(world.services)
    totals = batches.batch_totals(request.batch_id)
    assert totals.states == {"cancelled": 1, "failed": 1, "rejected": 1}
    assert Batch.get_by_id(request.batch_id).finished_at is not None


@pytest.mark.both_databases
def test_jobs_finishing_concurrently_publish_one_batch_event(world: World) -> None:
    """Each ends in a transaction that also changes money, as jobs do: attempt and windows after the job."""
    limit(GLOBAL_DAY, 1000)
    request = make_batch(world, 8)
    submit_batch(world, request)
    found = batches.list_batch_jobs(request.batch_id)
    ready = Barrier(len(found))

    def change_money(number: int) -> None:
        Budget.update(changed_by=str(number)).where(Budget.budget == str(GLOBAL_DAY)).execute()

    def end(number: int, job_id: UUID) -> None:
        ready.wait()
        try:
            with locked(job_id):
                if number % 2:
                    change_money(number)
                arrange.step(
                    job_id, JobState.RECEIVED, JobState.REJECTED, initiator="t", why="t", now=world.now(), due_at=None
                )
                if not number % 2:
                    change_money(number)
            finish_batches(world.services)
        finally:
            close_connection()

    with ThreadPoolExecutor(len(found)) as pool:
        list(pool.map(end, range(len(found)), [job.job_id for job in found]))
    finish_batches(world.services)
    assert len(batch_events(request.batch_id)) == 1


def test_batch_totals_report_how_many_jobs_are_priced(world: World) -> None:
    request = make_batch(world, 2)
    submit_batch(world, request)
    before = batches.batch_totals(request.batch_id)
    assert (before.priced, before.estimate, before.cost, before.states) == (0, 0, 0, {"received": 2})
    until_all_have_ended(world, request.batch_id)
    after = batches.batch_totals(request.batch_id)
    assert (after.priced, after.pages, after.estimate, after.cost, after.settled) == (2, 2, 6000, 6000, True)
    assert after.open_estimates == []
