"""Parses a document that was never sent with the local parser. The result is free and marked as `mock`."""

from __future__ import annotations

from typing import Any, Final

from actors.context import Context
from actors.steps.finish import complete_job
from actors.transitions import apply
from domain.errors import Permanent, Waiting
from domain.job import events
from domain.job.documents import ParsedDocument
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from models.jobs import records
from models.jobs.snapshot import Snapshot
from models.tables import Attempt, Job

PARSE_LEASE_S: Final = 600.0
"""A local parse that takes longer is assumed to have crashed."""
BUSY_RETRY_S: Final = 2.0
"""The retry delay when every local parser is busy."""


def parse_locally(context: Context, snapshot: Snapshot, attempt: Attempt, *, why: str) -> None:
    """Release the reservation of a job that was never sent, and parse it locally."""
    event = events.IngestStarted(attempt.attempt_id, Provenance.MOCK, "parse_here", why, context.after(PARSE_LEASE_S))
    if started := apply(context, snapshot, event):
        finish_local_parse(context, started.snapshot)


def finish_local_parse(context: Context, snapshot: Snapshot) -> None:
    """Parse an `ingesting` job locally and store the result. Idempotent."""
    job, attempt = snapshot.job, snapshot.attempt
    if job.state != JobState.INGESTING or attempt is None or attempt.provenance != Provenance.MOCK:
        return
    try:
        parsed = _parse(context, job)
    except Waiting as error:
        records.postpone(job, context.after(BUSY_RETRY_S), message=str(error), counts=False)
    except Permanent as error:
        states = AttemptState.OPEN, AttemptState.FAILED
        event = events.AttemptEnded(attempt.attempt_id, *states, str(error), events.FREE, error, who="local parser")
        apply(context, snapshot, event)
    else:
        complete_job(context, snapshot, attempt, parsed, provenance=Provenance.MOCK, bill=Bill(ZERO))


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
