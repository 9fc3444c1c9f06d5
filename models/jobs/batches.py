"""Batches: documents submitted atomically, with combined progress and cost and one completion event."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from peewee import IntegerField, fn

from domain.config.storage_quotas import NO_QUOTAS, StorageQuotas
from domain.errors import RequestConflict
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission
from domain.money.amounts import Millicredits, to_credits, to_usd
from domain.money.prices import RateHistory
from domain.money.upper_bounds import has_unknown_options
from domain.reach import EVERYTHING, Reach
from domain.wire.events import EventType, cloud_event, encode_event
from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.jobs.cancel import cancel_job
from models.jobs.records import accept_submission
from models.jobs.visibility import jobs_of_others
from models.outbox.deliveries import EventSubject, add_deliveries, targets_of
from models.storage.usage import check_not_full
from models.tables import Attempt, Batch, Job
from models.trial.open_data import is_trial


@dataclass(frozen=True)
class BatchSubmission:
    """A request to parse several documents.

    Args:
        submissions: each with a `document_id` that was not submitted before.
        request_sha256: a hash of the whole request. Repeating the request returns the same batch.
        callback_url: receives the completion event.
    """

    batch_id: UUID
    tenant: str
    submissions: Sequence[Submission]
    request_sha256: str
    correlation_id: UUID
    callback_url: str | None = None


def create_batch(
    submission: BatchSubmission, *, initiator: str, now: datetime, quotas: StorageQuotas = NO_QUOTAS
) -> Batch:
    """Create a batch and its jobs, or return the batch if the same request was made before.

    The jobs are due at once, and the scheduler enqueues them. `initiator` is the name of the submitting token.

    Raises:
        RequestConflict: the batch id or a document id is already in use. Nothing is created.
        StorageQuotaExceeded: the batch is new, and the tenant of one of its documents has no room left.
    """
    with transaction():
        created = (
            Batch.insert(
                batch_id=submission.batch_id,
                tenant=submission.tenant,
                request_sha256=submission.request_sha256,
                ordered_by=initiator,
                callback_url=submission.callback_url,
                correlation_id=submission.correlation_id,
                total=len(submission.submissions),
                created_at=now,
            )
            .on_conflict_ignore()
            .as_rowcount()
            .execute()
        )
        batch: Batch = Batch.get_by_id(submission.batch_id)
        if not created:
            if (batch.request_sha256, batch.tenant) != (submission.request_sha256, submission.tenant):
                raise RequestConflict(
                    f"Batch {submission.batch_id} already exists with different content. Use another batch_id."
                )
            return batch
        for tenant in {document.tenant for document in submission.submissions}:
            check_not_full(quotas, tenant)
        # Insert in sorted order, so that two batches with the same documents cannot deadlock.
        for document in sorted(submission.submissions, key=lambda document: document.document_uuid):
            if not accept_submission(
                document, initiator=initiator, now=now, due_at=now, batch_id=submission.batch_id, token=initiator
            ).created:
                raise RequestConflict(
                    f"Document {document.document_id} was already submitted, and a batch accepts only new documents. "
                    "Remove it or use another document_id."
                )
        return batch


def find_batch(batch_id: UUID, reach: Reach = EVERYTHING) -> Batch | None:
    """The batch, or None if it does not exist or any of its documents is out of reach."""
    with reading():
        found: Batch | None = Batch.get_or_none(Batch.batch_id == batch_id)
    if found is None or reach.tenant not in (None, found.tenant):
        return None
    if reach.user_id is not None and has_other_users(batch_id, reach.user_id):
        return None
    return found


def list_batch_jobs(batch_id: UUID) -> Sequence[Job]:
    """A batch's jobs, unordered, with only their ids, document ids and states."""
    with reading():
        return list(Job.select(Job.job_id, Job.document, Job.state).where(Job.batch_id == batch_id))


def has_other_users(batch_id: UUID, user_id: UUID) -> bool:
    """Whether the batch has documents of a user other than `user_id`."""
    with reading():
        return bool(jobs_of_others(batch_id, user_id).exists())


@dataclass(frozen=True)
class BatchTotals:
    """Sums over a batch's jobs.

    Args:
        states: the number of jobs in each state.
        priced: the number of jobs whose pages have been counted.
        pages, estimate: the pages and the price of the priced jobs.
        open_estimates: the maximum cost of each priced job that has no reservation yet.
        cost: the amount settled so far.
        settled: whether `cost` is final.
    """

    states: dict[str, int]
    priced: int
    pages: int
    pages_guessed: bool
    estimate: Millicredits
    open_estimates: Sequence[Millicredits]
    cost: Millicredits
    settled: bool

    @property
    def uncounted(self) -> int:
        """The number of waiting jobs whose pages have not been counted."""
        waiting = sum(self.states.get(state.value, 0) for state in (JobState.RECEIVED, JobState.DEFERRED))
        return waiting - len(self.open_estimates)

    @property
    def ended(self) -> int:
        """The number of jobs in a final state."""
        return sum(count for state, count in self.states.items() if JobState(state) in FINAL)


def batch_totals(batch_id: UUID) -> BatchTotals:
    in_batch = Job.batch_id == batch_id
    with reading():
        # Read this first, so that a cost reported as settled is complete.
        unsettled = Attempt.select().join(Job).where(in_batch, Attempt.settled_at.is_null()).exists()
        states: Any = (
            Job.select(Job.state, fn.COUNT(Job.job_id)).where(in_batch).group_by(Job.state).order_by(Job.state)
        )
        sums: Any = Job.select(fn.COUNT(Job.estimate), fn.SUM(Job.pages), fn.SUM(Job.estimate), fn.SUM(Job.cost)).where(
            in_batch
        )
        priced, pages, estimate, cost = next(iter(sums.tuples()))
        waiting: Any = Job.select(Job.estimate).where(
            in_batch, Job.estimate.is_null(False), Job.state.in_([JobState.RECEIVED, JobState.DEFERRED])
        )
        return BatchTotals(
            states={str(state): int(count) for state, count in states.tuples()},
            priced=int(priced),
            pages=int(pages or 0),
            pages_guessed=Job.select().where(in_batch, Job.pages_guessed).exists(),
            estimate=Millicredits(int(estimate or 0)),
            open_estimates=[Millicredits(int(amount)) for (amount,) in waiting.tuples()],
            cost=Millicredits(int(cost or 0)),
            settled=not unsettled,
        )


def batch_cost_usd(batch: Batch, totals: BatchTotals, rates: RateHistory, now: datetime) -> Decimal:
    """Return the sum of the dollars that the batch's jobs show, each at the price of its own time."""
    usd = to_usd(totals.cost, rates.at(now))
    priced_at = fn.COALESCE(Job.finished_at, Job.updated_at)
    for starts_at, ends_at, rate in rates.earlier_periods(batch.created_at, now):
        start, end = (Job.updated_at.to_value(moment) for moment in (starts_at, ends_at))
        cost = Job.select(fn.SUM(Job.cost)).where(Job.batch_id == batch.batch_id, priced_at >= start, priced_at < end)
        with reading():
            usd += to_usd(int(cost.scalar() or 0), rate - rates.at(now))
    return usd


def is_estimate_an_upper_bound(batch_id: UUID, totals: BatchTotals) -> bool:
    """Whether `totals.estimate` is the most that the batch's jobs can cost."""
    if totals.uncounted or totals.pages_guessed or totals.cost > totals.estimate:
        return False
    in_batch = Job.batch_id == batch_id
    # The estimate of a split job is that of one range, and a routed job may need several requests too.
    in_ranges = Job.select().where(in_batch, Job.split | (Job.local_pages > 0))
    options = Job.select(Job.options).where(in_batch).distinct()
    with reading():
        return not in_ranges.exists() and not any(has_unknown_options(job.options) for job in options)


def cancel_batch(batch_id: UUID, *, initiator: str, now: datetime, instance: str, exchange: bool) -> None:
    """Cancel the batch's unfinished jobs one by one. A job that finishes meanwhile keeps its outcome."""
    with reading():
        open_jobs = list(Job.select(Job.job_id).where(Job.batch_id == batch_id, Job.state.not_in(FINAL)).scalars())
    for job_id in open_jobs:
        with suppress(RequestConflict):
            cancel_job(job_id, initiator=initiator, now=now, instance=instance, exchange=exchange)


def claim_finished_batches(limit: int) -> Sequence[Batch]:
    """Lock the batches whose last job has ended and whose event is not yet published. Call it in a transaction.

    Concurrent schedulers skip each other's rows. Batches keep no counter, because every job would then lock the batch's
    row, in an order that could deadlock with the budget rows.
    """
    return _FINISHED_BATCHES.rows(limit)


def _finished_batches(limit: Any) -> Any:
    still_open = Job.select().where(Job.batch_id == Batch.batch_id, Job.finished_at.is_null())
    query = Batch.select().where(Batch.finished_at.is_null(), ~fn.EXISTS(still_open)).order_by(Batch.created_at)
    query = query.limit(limit)
    return query.for_update(skip_locked=True) if is_postgres() else query


_FINISHED_BATCHES: Final[Prepared[Batch]] = Prepared(_finished_batches, IntegerField())


def finish_batch(batch: Batch, now: datetime, *, instance: str, exchange: bool, due_at: datetime) -> Sequence[UUID]:
    """Mark a claimed batch as finished and queue its event. Return the ids of the deliveries."""
    Batch.update(finished_at=now).where(Batch.batch_id == batch.batch_id).execute()
    event = cloud_event(EventType.BATCH_COMPLETED, batch.batch_id, _event_data(batch), instance=instance, now=now)
    bodies = dict.fromkeys(targets_of(batch.callback_url, exchange=exchange), encode_event(event))
    about = EventSubject(batch.tenant, batch_id=batch.batch_id)
    return add_deliveries(about, EventType.BATCH_COMPLETED, bodies, now, due_at=due_at)


def _event_data(batch: Batch) -> dict[str, Any]:
    totals = batch_totals(batch.batch_id)
    return {
        "batch_id": str(batch.batch_id),
        "correlation_id": str(batch.correlation_id),
        "tenant": batch.tenant,
        "documents": batch.total,
        "states": totals.states,
        "pages": totals.pages,
        "credits": float(to_credits(totals.cost)),
        "settled": totals.settled,
        "simulated": is_trial(),
    }
