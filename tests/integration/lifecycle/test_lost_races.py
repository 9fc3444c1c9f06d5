"""The loser of a race detects it and changes nothing. On PostgreSQL the loser starts before the winner commits."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final
from uuid import uuid4
from zoneinfo import ZoneInfo

import pytest

from domain.errors import RequestConflict
from domain.job.states import AttemptState, JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from models.db.database import transaction
from models.jobs import batches, records
from models.jobs.redo import create_retry
from models.money import budgets, dollar_limits, thresholds
from models.storage import erasures
from models.tables import Attempt, Budget, Job, LedgerEntry
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.gateway_harness import end
from tests.support.money import add_attempt, create_job, limit, reserve_credits
from tests.support.races import overtaken
from tests.support.refusals import raises_reason

pytestmark = pytest.mark.both_databases

NOW: Final = datetime(2026, 11, 24, 12, tzinfo=UTC)
ZONE: Final = ZoneInfo("UTC")


@pytest.fixture(params=KINDS, autouse=True)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[None]:
    with state_of(request.param, tmp_path):
        yield


def erase(job: Job) -> None:
    erasures.open_erasure(job.document_id, initiator="me", why="asked for", now=NOW, instance="t", exchange=False)


def retry(job: Job) -> Job:
    return create_retry(records.get_job(job.job_id), initiator="me", token=None, now=NOW, due_at=NOW)


def test_a_job_that_ends_as_its_batch_is_cancelled_stays_as_it_ended() -> None:
    submission = batches.BatchSubmission(uuid4(), "t", [make_submission(tenant="t") for _ in range(3)], "same", uuid4())
    batches.create_batch(submission, initiator="me", now=NOW)
    first, *others = batches.list_batch_jobs(submission.batch_id)
    overtaken(
        lambda: batches.cancel_batch(submission.batch_id, initiator="me", now=NOW, instance="t", exchange=False),
        lambda: end(first, JobState.RECEIVED, JobState.REJECTED),
    )
    assert records.get_job(first.job_id).state == JobState.REJECTED
    assert {records.get_job(job.job_id).state for job in others} == {JobState.CANCELLED}


def test_manually_set_limit_survives_repricing() -> None:
    def set_limit(credits_amount: int, usd: str) -> None:
        amount = Millicredits(credits_amount * 1000)
        budgets.set_budget(GLOBAL_DAY, amount, initiator="me", now=NOW, zone=ZONE, usd=Decimal(usd))

    set_limit(800, "1")
    overtaken(
        lambda: dollar_limits.reprice(Decimal("0.0025"), now=NOW, zone=ZONE),
        lambda: set_limit(2000, "5"),
    )
    assert (Budget.get().amount, Budget.get().usd) == (2_000_000, "5")


def test_threshold_is_reported_once() -> None:
    limit(GLOBAL_DAY, 10)
    reserve_credits(6)
    reported: list[int] = []

    def take() -> None:
        with transaction():
            found = thresholds.claim_crossed((50, 80), [f"{datetime.now(UTC):%Y-%m-%d}"], datetime.now(UTC))
            reported.extend(percent for one in found for percent in one.percents)

    overtaken(take, take)
    assert reported == [50]


def test_reservation_is_released_once() -> None:
    limit(GLOBAL_DAY, 10)
    attempt = reserve_credits(6)
    Attempt.update(state=AttemptState.OPEN).execute()
    closed: list[bool] = []

    def close() -> None:
        closed.append(arrange.never_made(attempt, AttemptState.OPEN, why="not sent", now=NOW))

    overtaken(close, close)
    assert closed == [True, False]
    assert [entry.kind for entry in LedgerEntry.select()] == ["reserve", "release"]
    assert [step.after for step in records.history(attempt.job_id)] == ["received", "never_made"]


def test_deleted_document_cannot_be_retried() -> None:
    job = create_job(NOW)
    end(job, JobState.RECEIVED, JobState.CANCELLED)
    with raises_reason(RequestConflict, "document_deleted"):
        overtaken(lambda: retry(job), lambda: erase(job))
    assert Job.select().count() == 1


def test_retried_document_is_not_expired() -> None:
    job = create_job(NOW)
    end(job, JobState.RECEIVED, JobState.CANCELLED)
    until = datetime.now(UTC) + timedelta(days=1)
    assert erasures.find_expired(until, 10) == [job.document_id]
    assert not overtaken(
        lambda: erasures.open_expired_erasure(job.document_id, until, why="30 days", now=NOW), lambda: retry(job)
    )
    assert records.get_job(job.job_id).document.deleted_at is None


def record_late_attempt(job: Job) -> None:
    add_attempt(job, 3000, NOW)
    erasures.reopen_erasure(job.document_id, NOW)


def test_erasure_stays_open_while_an_attempt_is_unsettled() -> None:
    """For example, an upload's response arrives late and the provider has yet to report its cost."""
    job = create_job(NOW)
    erase(job)

    assert not overtaken(lambda: erasures.finish_erasure(job.document_id, NOW), lambda: record_late_attempt(job))
    found = erasures.get_erasure(job.document_id)
    assert found is not None
    assert (found.finished_at, found.due_at) == (None, NOW)


def test_finishing_and_reopening_an_erasure_do_not_wait_on_each_other() -> None:
    """A worker that finds a late upload or a surplus job locks the job first."""
    job = create_job(NOW)
    erase(job)

    def lock_job() -> None:
        Job.update(due_at=None).where(Job.job_id == job.job_id).execute()

    assert not overtaken(
        lambda: erasures.finish_erasure(job.document_id, NOW), lock_job, lambda: record_late_attempt(job)
    )


def test_a_job_takes_two_steps_while_its_deletion_waits_for_it() -> None:
    """At a row's second change PostgreSQL checks its foreign keys, and wants a lock on the document for that."""
    job = records.accept_submission(make_submission(), initiator="me", now=NOW, due_at=NOW).job

    def step(before: JobState, after: JobState) -> None:
        assert arrange.step(job.job_id, before, after, initiator="me", why="on", now=NOW, due_at=NOW)

    overtaken(
        lambda: erase(job),
        lambda: step(JobState.RECEIVED, JobState.DEFERRED),
        then=lambda: step(JobState.DEFERRED, JobState.RESERVED),
    )
    assert records.get_job(job.job_id).state == JobState.CANCELLED
