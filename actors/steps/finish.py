"""Stores a result and ends its job."""

from __future__ import annotations

from datetime import datetime

from actors.context import LEASE, Context, log
from actors.results.settlement import settle_or_wait
from actors.results.staging import StagedResult, stage_result
from actors.results.truncation import is_truncated
from actors.steps.notify import notify_after_commit
from domain.errors import ParsegateError
from domain.job.documents import ParsedDocument
from domain.job.states import AttemptState, JobState, Provenance
from domain.job.submission import parsed_path
from domain.money.settlement import Bill
from domain.wire.events import EventType
from models.db.compiled_queries import create
from models.db.database import transaction
from models.jobs import attempts, records
from models.outbox import job_events, job_webhooks
from models.tables import Attempt, Job, Result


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
    job: Job,
    attempt: Attempt,
    parsed: ParsedDocument,
    *,
    provenance: Provenance,
    bill: Bill,
    is_paged: bool = True,
    webhook_event: str | None = None,
) -> None:
    """Store a result and end its job, which is in `parsing` or `ingesting`, as completed.

    Args:
        bill: what the provider said of the cost; if it has not told, the attempt stays due until it does.
        is_paged: False for a result that came as one piece, however many pages it has.
        told_by: the provider's event that told of it, for the job's history.
    """
    truncated = is_paged and is_truncated(job, len(parsed.pages))
    with stage_result(context.store, job, parsed, provenance, truncated=truncated, is_paged=is_paged) as staged:
        _end(context, job, attempt, staged, provenance, bill, is_paged, webhook_event)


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
                Job.update(**staged.archive_columns).where(Job.job_id == job.job_id).execute()


def _begin_ingest(job: Job, attempt: Attempt, webhook_event: str | None, now: datetime) -> None:
    how = "found by polling" if webhook_event is None else f"reported by webhook {webhook_event}"
    why = f"provider job {attempt.provider_job_id} completed, {how}"
    records.step(job.job_id, JobState.PARSING, JobState.INGESTING, who="ingest_result", why=why, now=now, due_at=now)


def _end(
    context: Context,
    job: Job,
    attempt: Attempt,
    staged: StagedResult,
    provenance: Provenance,
    bill: Bill,
    is_paged: bool,
    webhook_event: str | None,
) -> None:
    """Only the first worker puts its files in place; another one's would not be those that the job describes."""
    now, document, pages = context.clock(), job.document, len(staged.parsed.pages)
    markdown_path = parsed_path(document.user_id, document.document_id)
    with records.lock_job(job.job_id) as owned:
        closed = attempts.step_attempt(
            attempt, AttemptState(attempt.state), AttemptState.COMPLETED, why="result stored", now=now
        )
        if closed and owned.state == JobState.PARSING:
            _begin_ingest(job, attempt, webhook_event, now)
        moved = closed and records.step(
            job.job_id,
            JobState.INGESTING,
            JobState.COMPLETED,
            who="ingest_result",
            why="result stored",
            now=now,
            due_at=None,
            provenance=provenance,
            truncated=staged.truncated,
            failed_pages=[page.page_number for page in staged.parsed.failed_pages],
            parsed_path=markdown_path,
            parsed_sha256=staged.markdown.sha256,
            parsed_pages=pages if is_paged else None,
            message=None,
            **staged.archive_columns,
        )
        if moved:
            row = staged.move_into_place(document, markdown_path)
            create(Result, job=job.job_id, attempt=attempt.attempt_id, provenance=provenance, created_at=now, **row)
        if closed:
            # After the files, which may take long: everybody needs the budget's row.
            settle_or_wait(context, attempt, bill)
        if not moved:
            return
        announce(context, records.get_job(job.job_id), EventType.PARSED)
    log.info("job completed", job_id=str(job.job_id), provenance=provenance.value, pages=pages)


def announce(context: Context, job: Job, event_type: EventType) -> None:
    """Make the event about a job due for each of its receivers. Call it in the transaction that makes it true."""
    now = context.clock()
    made = job_events.announce(
        job, event_type, instance=context.instance, exchange=context.emit is not None, now=now, due_at=now + LEASE
    )
    for delivery_id in made:
        notify_after_commit(context, delivery_id)


def notify_webhooks(context: Context, job: Job) -> None:
    """The webhooks that an order asked for hear of its job's state. Call it in the transaction that makes it true."""
    now = context.clock()
    for delivery_id in job_webhooks.add_state_event(job, now, due_at=now + LEASE):
        notify_after_commit(context, delivery_id)
