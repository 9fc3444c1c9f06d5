"""Stores a result and ends its job."""

from __future__ import annotations

from typing import Final

from actors.context import LEASE, Context, log
from actors.results.settlement import cost_of
from actors.results.staging import stage_result
from actors.results.truncation import is_truncated
from actors.steps.notify import notify_after_commit
from actors.transitions import apply
from domain.errors import ParsegateError
from domain.job import events
from domain.job.documents import ParsedDocument
from domain.job.states import JobState, Provenance
from domain.job.submission import parsed_path
from domain.money.settlement import Bill
from domain.wire.events import EventType
from models.db.database import transaction
from models.jobs import records
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.lifecycle import Outcome
from models.outbox import job_events, job_webhooks
from models.tables import Attempt, Job

_AWAITING_RESULT: Final = frozenset({JobState.PARSING, JobState.INGESTING})


def fail_job(context: Context, job: Job, error: ParsegateError, *, who: str) -> None:
    """End a job as failed and tell the sender. The attempt, and so the money, is the caller's to close."""
    now = context.clock()
    with transaction():
        if not records.fail(job, error, who=who, now=now):
            return
        announce(context, records.get_job(job.job_id), EventType.FAILED)
    log.info("job failed", job_id=str(job.job_id), reason=error.reason, error=str(error))


def reject_job(context: Context, job: Job, error: ParsegateError) -> None:
    """End a waiting job as rejected: nothing was sent for it, and nothing is held. Call it in a transaction."""
    moved = records.step(
        job.job_id,
        JobState(job.state),
        JobState.REJECTED,
        who="admission",
        why=str(error),
        now=context.clock(),
        due_at=None,
        reason=error.reason,
        message=str(error),
    )
    if moved:
        announce(context, records.get_job(job.job_id), EventType.FAILED)
        log.info("job rejected", job_id=str(job.job_id), reason=error.reason, error=str(error))


def complete_job(
    context: Context,
    target: Snapshot | Job,
    attempt: Attempt,
    parsed: ParsedDocument,
    *,
    provenance: Provenance,
    bill: Bill,
    is_paged: bool = True,
    webhook_event: str | None = None,
    why: str | None = None,
) -> Outcome:
    """Store an attempt's result and complete its job. If the job has ended meanwhile, only the cost is recorded.

    `is_paged` is False for a result that came in one piece, however many pages it has. The history gets `why`, or else
    the id of the `webhook_event` that reported the result.
    """
    job, pages = target.job if isinstance(target, Snapshot) else target, len(parsed.pages)
    how = "found by polling" if webhook_event is None else f"reported by webhook {webhook_event}"
    why = why or f"provider job {attempt.provider_job_id} completed, {how}"
    truncated, cost = is_paged and is_truncated(job, pages), cost_of(context, attempt, bill)
    path = parsed_path(job.document.user_id, job.document_id)
    with (
        stage_result(context.store, job, parsed, provenance, truncated=truncated, is_paged=is_paged) as staged,
        locked(target if isinstance(target, Snapshot) else job.job_id) as snapshot,
    ):
        job_columns = {
            "provenance": provenance,
            "truncated": truncated,
            "failed_pages": [page.page_number for page in parsed.failed_pages],
            "parsed_path": path,
            "parsed_sha256": staged.markdown.sha256,
            "parsed_pages": pages if is_paged else None,
            **staged.archive_columns,
        }
        # Only the first worker moves its files into place: another's would not be those that the job describes.
        # It does so before the transition, which locks budget rows that every job needs.
        completes = snapshot.is_active(attempt.attempt_id) and snapshot.job.state in _AWAITING_RESULT
        result = {"provenance": provenance, **staged.move_into_place(job.document, path)} if completes else {}
        outcome = apply(context, snapshot, events.ResultStored(attempt.attempt_id, why, cost, job_columns, result))
    if completes:
        log.info("job completed", job_id=str(job.job_id), provenance=provenance.value, pages=pages)
    return outcome


def replace_files(context: Context, job: Job, parsed: ParsedDocument) -> None:
    """Store a completed job's result once more, unless its document was deleted meanwhile.

    The job keeps its archive and warnings if `parsed` brings no archive.
    """
    provenance = Provenance(str(job.provenance))
    with (
        stage_result(context.store, job, parsed, provenance, truncated=job.truncated, is_paged=True) as staged,
        transaction(),
    ):
        document = records.lock_document(job.document_id)
        if document.deleted_at is None:
            staged.move_into_place(document, str(job.parsed_path))
            if parsed.archive is not None:
                update = Job.update(archive_bytes=parsed.archive.size, warnings=list(parsed.warnings))
                update.where(Job.job_id == job.job_id).execute()


def announce(context: Context, job: Job, event_type: EventType) -> None:
    """Make the event about a job due for each of its receivers. Call it in the transaction that makes it true."""
    now = context.clock()
    made = job_events.add_event(
        get_snapshot(job.job_id),
        event_type,
        instance=context.instance,
        exchange=context.emit is not None,
        now=now,
        due_at=now + LEASE,
    )
    for delivery_id in [*made, *job_webhooks.add_state_event(job, now, due_at=now + LEASE)]:
        notify_after_commit(context, delivery_id)


def notify_webhooks(context: Context, job: Job) -> None:
    """The webhooks that an order asked for hear of its job's state. Call it in the transaction that makes it true."""
    now = context.clock()
    for delivery_id in job_webhooks.add_state_event(job, now, due_at=now + LEASE):
        notify_after_commit(context, delivery_id)
