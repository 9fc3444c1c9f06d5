"""Applies a signed "003" webhook, if it names the provider job that its job is waiting for."""

from __future__ import annotations

from typing import Final

from actors.context import LEASE, Context, log
from actors.results.late_events import record_late_event, record_rejected_event, was_sent
from actors.steps.finish import complete_job, fail_job
from domain.errors import DocumentRefused, NotFound
from domain.job.results import decode_pages
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.settlement import Bill
from domain.wire.messages import Event003Message
from domain.wire.webhook_003 import Status003
from models.jobs import attempts, records
from models.recovery.webhook_hints import record_hint
from models.tables import Attempt, Job

ROUTE: Final = "003"


def ingest_003(context: Context, event: Event003Message) -> None:
    """Store the event's result or failure. An event that does not match is recorded and changes nothing.

    Raises:
        StoreUnavailable: the store or the database is unavailable.
    """
    job_attempts = attempts.for_job(event.job_id)
    if not any(other.told_of for other in job_attempts):  # a hint from the provider's own webhook takes precedence
        record_hint(job_attempts, event.parse_job_id)
    job, attempt = records.find_job(event.job_id), attempts.active_attempt(event.job_id)
    if job is None or attempt is None or job.state in FINAL:
        if was_sent(event.job_id, event.parse_job_id):
            # A duplicate, or polling got the result first.
            log.info("a late event", job_id=str(event.job_id), status=event.status)
            record_late_event(context, event, event.status)
        else:
            record_rejected_event(context, event, ROUTE, "no_such_parse")
    elif attempt.state != AttemptState.SENT or event.parse_job_id != attempt.provider_job_id:
        record_rejected_event(context, event, ROUTE, "other_parse_job")
        context.enqueue("ingest_result", job_id=job.job_id)
    elif event.status is Status003.FAILED:
        _fail(context, job, attempt, event)
    elif event.status is Status003.PARSED and event.result_path is not None:
        _complete(context, job, attempt, event.result_path)
    else:
        context.enqueue("ingest_result", job_id=job.job_id)
    if event.result_path is not None:
        context.store.delete(event.result_path)


def _fail(context: Context, job: Job, attempt: Attempt, event: Event003Message) -> None:
    """Fail the job. The attempt keeps its reservation until the provider reports the cost."""
    error = DocumentRefused(event.error or "the parse failed", reason="failed_003")
    with records.lock_job(job.job_id) as locked:
        if locked.state not in FINAL and attempts.is_active(attempt):
            fail_job(context, locked, error, who="ingest_003")
            attempts.set_attempt(attempt, due_at=context.clock())


def _complete(context: Context, job: Job, attempt: Attempt, path: str) -> None:
    try:
        parsed = decode_pages(context.store.read(path))
    except NotFound:
        # A redelivered message: the first delivery deleted the file.
        return
    now, why = context.clock(), "result received in a signed 003 event"
    attempts.begin_ingest(attempt, JobState.PARSING, who="ingest_003", why=why, now=now, due_at=now + LEASE)
    job = records.get_job(job.job_id)
    if job.state == JobState.INGESTING:
        is_paged = len(parsed.pages) > 1
        complete_job(context, job, attempt, parsed, provenance=Provenance.REAL, bill=Bill(None), is_paged=is_paged)
