"""Builds jobs with reservations and costs."""

from datetime import datetime, timedelta
from uuid import uuid4
from zoneinfo import ZoneInfo

from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetKey, applicable_budgets, window_at
from domain.money.settlement import DriftKind
from gateway.dependencies import host_now
from models.db.database import transaction
from models.jobs import records
from models.money import drifts, ledger
from models.money.budgets import grant_extra, set_budget
from models.tables import Attempt, Document, Job
from tests.support import arrange
from tests.support.database import make_submission
from tests.support.samples.documents import new_pdf

ZONE = ZoneInfo("UTC")


def create_job(now: datetime, *, token: str | None = None, **fields: object) -> Job:
    """Create a job, submitted with the named token or by message."""
    return records.accept_submission(make_submission(**fields), initiator="test", now=now, due_at=now, token=token).job


def add_attempt(job: Job, estimate: int, now: datetime, *, billed: int | None = None) -> Attempt:
    """Add a completed attempt to a job, settled at `billed` millicredits if given."""
    attempt: Attempt = Attempt.create(
        attempt_id=uuid4(),
        job=job.job_id,
        number=Attempt.select().where(Attempt.job == job.job_id).count() + 1,
        state=AttemptState.COMPLETED,
        provenance=Provenance.REAL,
        estimate=estimate,
        created_at=now,
    )
    if billed is not None:
        attempt.billed, attempt.settled_at = billed, now
        attempt.save()
    return attempt


def defer(job: Job, due_at: datetime, queue_rank: int = 1, waits_for: str | None = None) -> None:
    """Defer a job until a budget has room."""
    with transaction():
        Job.update(state=JobState.DEFERRED, due_at=due_at, queue_rank=queue_rank, waits_for=waits_for).where(
            Job.job_id == job.job_id
        ).execute()


def pdf(pages: int) -> bytes:
    """Build a PDF with a line of text on each page."""
    made = new_pdf()
    for number in range(pages):
        made.add_page()
        made.set_font("helvetica", size=12)
        made.cell(text=f"This is page {number + 1}.")
    return bytes(made.output())


def limit(key: BudgetKey, credits_amount: int | None) -> None:
    """Set a budget; None is unlimited."""
    amount = None if credits_amount is None else Millicredits(credits_amount * 1000)
    set_budget(key, amount, initiator="test", now=host_now(), zone=ZONE)


def limit_only_today(key: BudgetKey, credits_amount: int, now: datetime, zone: ZoneInfo) -> None:
    """Give today these credits and later days none, so that a document which needs more ends truncated.

    `zone` must be the server's, or the credits may last into its next day.
    """
    set_budget(key, Millicredits(0), initiator="test", now=now, zone=zone)
    midnight = window_at(key.period, now, zone).ends_at
    grant_extra(key, Millicredits(credits_amount * 1000), midnight, initiator="test", now=now, zone=zone)


def reserve_credits(
    credits_amount: int, *, settle: int | None = None, token: str | None = None, **fields: object
) -> Attempt:
    """Reserve credits for a new document in all of its budgets, and optionally settle them."""
    now = host_now()
    job = create_job(now, token=token, **fields)
    attempt = add_attempt(job, credits_amount * 1000, now)
    keys = applicable_budgets(job.tenant, Document.get_by_id(job.document_id).user_id, token)
    with transaction():
        refused = ledger.reserve(
            attempt.attempt_id, Millicredits(credits_amount * 1000), keys, now=now, zone=ZONE, why="test"
        )
        assert refused is None
        if settle is not None:
            ledger.settle(attempt.attempt_id, Millicredits(settle * 1000), now=now, why="test")
            Attempt.update(billed=settle * 1000, settled_at=now).where(
                Attempt.attempt_id == attempt.attempt_id
            ).execute()
    return attempt


def tomorrow() -> datetime:
    """When the day's window ends."""
    now = host_now() + timedelta(days=1)
    return now.replace(hour=0, minute=0, second=0, microsecond=0)


def assumed(tenant: str = "default") -> Attempt:
    """Create an attempt with an implausible bill of zero, settled at its 30-credit reservation."""
    attempt = reserve_credits(30, tenant=tenant)
    now = host_now()
    arrange.settle(attempt, Millicredits(30_000), now=now, why="assumed", assumed=True)
    assert drifts.record_drift(attempt, DriftKind.UNEXPLAINED_ZERO, Millicredits(0), now=now)
    return attempt
