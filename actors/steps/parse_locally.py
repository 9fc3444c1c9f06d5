"""Parses a document that was never sent with the local parser. The result is free and marked as `mock`."""

from __future__ import annotations

from typing import Any, Final
from uuid import UUID

from actors.context import Context
from actors.steps.finish import complete_job, fail_job, notify_webhooks
from domain.errors import Permanent, Waiting
from domain.job.documents import ParsedDocument
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from models.jobs import attempts, records
from models.money.ledger import release
from models.tables import Attempt, Job

PARSE_LEASE_S: Final = 600.0
"""A local parse that takes longer is assumed to have crashed."""
BUSY_RETRY_S: Final = 2.0
"""The retry delay when every local parser is busy."""


def parse_locally(context: Context, job: Job, attempt: Attempt, *, why: str) -> None:
    """Release the reservation of a job that was never sent, and parse it locally."""
    now = context.clock()
    with records.lock_job(job.job_id):
        moved = attempts.begin_ingest(
            attempt, JobState.RESERVED, who="parse_here", why=why, now=now, due_at=context.after(PARSE_LEASE_S)
        )
        if moved:
            attempts.set_attempt(attempt, provenance=Provenance.MOCK, estimate=0)
            # Not `why`: an error may quote the document's name, and the ledger cannot be erased.
            release(attempt.attempt_id, now=now, why="parsed locally")
            notify_webhooks(context, records.get_job(job.job_id))
    if moved:
        finish_local_parse(context, job.job_id)


def finish_local_parse(context: Context, job_id: UUID) -> None:
    """Parse an `ingesting` job locally and store the result. Idempotent."""
    job, attempt = records.get_job(job_id), attempts.active_attempt(job_id)
    if job.state != JobState.INGESTING or attempt is None or attempt.provenance != Provenance.MOCK:
        return
    try:
        parsed = _parse(context, job)
    except Waiting as error:
        records.postpone(job, context.after(BUSY_RETRY_S), message=str(error), counts=False)
        return
    except Permanent as error:
        with records.lock_job(job_id) as job:
            attempts.step_attempt(attempt, AttemptState.OPEN, AttemptState.FAILED, why=str(error), now=context.clock())
            attempts.settle(attempt, ZERO, now=context.clock(), why="parsed locally")
            fail_job(context, job, error, who="local parser")
        return
    complete_job(context, job, attempt, parsed, provenance=Provenance.MOCK, bill=Bill(ZERO))


def _parse(context: Context, job: Job) -> ParsedDocument:
    ranges: dict[str, Any] = job.options.get("page_ranges") or {}
    target = ranges.get("target_pages")
    with context.parser_bulkhead.permit(job.tenant), context.store.open(job.document.raw_path) as content:
        return context.parsers.parse(
            content,
            job.document.filename,
            max_pages=job.pages if target is None else None,
            target_pages=target,
        )
