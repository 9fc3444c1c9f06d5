"""Documents that are ordered together, all or none: one progress, one sum, one event when the last one has ended."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from peewee import IntegerField, fn

from domain.errors import OrderConflict
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission
from domain.money.amounts import Millicredits, to_credits
from domain.wire.events import EventType, cloud_event, encode_event
from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.jobs.cancel import cancel_job
from models.jobs.records import accept_submission
from models.outbox.deliveries import EventSubject, add_deliveries, targets_of
from models.tables import Attempt, Batch, Document, Job


@dataclass(frozen=True)
class BatchSubmission:
    """What is ordered.

    Args:
        orders: each with a `document_id` that was not ordered before.
        order_sha256: over all that was asked for: who repeats it gets the same batch.
        callback_url: where the one event at the end is posted.
    """

    batch_id: UUID
    tenant: str
    submissions: Sequence[Submission]
    order_sha256: str
    correlation_id: UUID
    callback_url: str | None = None


def create_batch(submission: BatchSubmission, *, who: str, now: datetime) -> Batch:
    """Order all of its documents, or find the batch if it was ordered before.

    Its jobs are due at once: the clock nudges them, some hundreds at a time.

    Args:
        who: the name of the token that it is ordered with.

    Raises:
        OrderConflict: the id is another batch's, or one of its documents was ordered before; then nothing is ordered.
    """
    with transaction():
        created = (
            Batch.insert(
                batch_id=submission.batch_id,
                tenant=submission.tenant,
                order_sha256=submission.order_sha256,
                ordered_by=who,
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
            if (batch.order_sha256, batch.tenant) != (submission.order_sha256, submission.tenant):
                raise OrderConflict(
                    f"Batch {submission.batch_id} already exists with different content. Use another batch_id."
                )
            return batch
        # In one order, so that two batches with the same documents do not wait for each other.
        for document in sorted(submission.submissions, key=lambda document: document.document_id):
            if not accept_submission(
                document, who=who, now=now, due_at=now, batch_id=submission.batch_id, token=who
            ).created:
                raise OrderConflict(
                    f"Document {document.document_id} was already submitted, and a batch accepts only new documents. "
                    "Remove it or use another document_id."
                )
        return batch


def find_batch(batch_id: UUID) -> Batch | None:
    """The batch, or None."""
    with reading():
        found: Batch | None = Batch.get_or_none(Batch.batch_id == batch_id)
    return found


def list_batch_jobs(batch_id: UUID) -> Sequence[Job]:
    """A batch's jobs, in no order: their ids, their documents' and their states alone."""
    with reading():
        return list(Job.select(Job.job_id, Job.document, Job.state).where(Job.batch_id == batch_id))


def has_other_users(batch_id: UUID, user_id: UUID) -> bool:
    """True if it has documents of another user."""
    query = Job.select().join(Document).where(Job.batch_id == batch_id, Document.user_id != user_id)
    with reading():
        return bool(query.exists())


@dataclass(frozen=True)
class BatchTotals:
    """A batch's documents, added up.

    Args:
        states: how many are in each.
        priced: how many have a price; the others' pages are not counted yet.
        pages: of those with a price.
        estimate: what those cost at most.
        open_estimates: of those that hold nothing in a budget yet, what each costs at most.
        cost: what was settled.
        settled: whether that is the last word.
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
        """How many wait whose pages are not counted yet."""
        waiting = sum(self.states.get(state, 0) for state in (JobState.RECEIVED, JobState.DEFERRED))
        return waiting - len(self.open_estimates)

    @property
    def ended(self) -> int:
        """How many have ended."""
        return sum(count for state, count in self.states.items() if JobState(state) in FINAL)


def batch_totals(batch_id: UUID) -> BatchTotals:
    """Add up a batch.

    Raises:
        StoreUnavailable: the database is away.
    """
    in_batch = Job.batch_id == batch_id
    with reading():
        # First, so that a sum that is called settled has everything in it.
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


def cancel_batch(batch_id: UUID, *, who: str, now: datetime, instance: str, exchange: bool) -> None:
    """Cancel what has not ended, one job after the other; what ends meanwhile stays as it ended."""
    with reading():
        open_jobs = [
            row.job_id for row in Job.select(Job.job_id).where(Job.batch_id == batch_id, Job.state.not_in(FINAL))
        ]
    for job_id in open_jobs:
        try:
            cancel_job(job_id, who=who, now=now, instance=instance, exchange=exchange)
        except OrderConflict:
            continue


def claim_finished_batches(limit: int) -> Sequence[Batch]:
    """Batches whose last job has ended, and that nobody was told of. Call it in the transaction that tells.

    Several clocks may claim at once: on PostgreSQL each takes what the others have not locked. Nothing is counted as
    jobs end: the row of a batch would be locked out of order with the budgets', and by every one of its jobs.
    """
    return _FINISHED_BATCHES.rows(limit)


def _finished_batches(limit: Any) -> Any:
    still_open = Job.select().where(Job.batch_id == Batch.batch_id, Job.finished_at.is_null())
    query = Batch.select().where(Batch.finished_at.is_null(), ~fn.EXISTS(still_open)).order_by(Batch.created_at)
    query = query.limit(limit)
    return query.for_update(skip_locked=True) if is_postgres() else query


_FINISHED_BATCHES: Final[Prepared[Batch]] = Prepared(_finished_batches, IntegerField())


def finish_batch(batch: Batch, now: datetime, *, instance: str, exchange: bool, due_at: datetime) -> Sequence[UUID]:
    """Tell of its end, once; answers the deliveries that were made. Call it in the transaction that claims it.

    Args:
        instance, exchange: see `models.outbox.job_events.announce`.
        due_at: see `models.outbox.deliveries.add_deliveries`.
    """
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
    }
