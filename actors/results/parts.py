"""Gives a job pages that it need not pay for, before it is admitted: an earlier job's, or locally parsed ones."""

from __future__ import annotations

from collections.abc import Mapping

from actors.context import Context, log
from actors.results.staging import stage_result
from actors.transitions import apply
from domain.job import events
from domain.job.documents import ParsedDocument
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.job.submission import partial_path
from domain.money.amounts import Millicredits
from models.jobs.snapshot import Snapshot, get_snapshot, locked


def keep_pages(
    context: Context,
    snapshot: Snapshot,
    parsed: ParsedDocument,
    remaining: PageSet,
    *,
    why: str,
    reasons: Mapping[int, str] | None = None,
    saved: Millicredits | None = None,
) -> Snapshot:
    """Store the first pages of a job that is not priced yet, so that it pays only for the `remaining` ones. Idempotent.

    Args:
        parsed: pages without a provenance count as `local`.
        reasons: why each remaining page goes to the provider. The page shows it when it arrives.
        saved: the price of the pages, if routing has just parsed them.
    """
    job = snapshot.job
    path = partial_path(job.document.user_id, job.document_id, job.job_id)
    with (
        stage_result(
            context.store, job, parsed, Provenance.LOCAL, truncated=bool(remaining), reasons=reasons
        ) as staged,
        staged.placing(job.document, path, lambda: _takes_pages(get_snapshot(job.job_id))),
        locked(snapshot) as current,
    ):
        if not _takes_pages(current):
            return current
        staged.move_into_place(path)
        log.info("pages kept", job_id=str(job.job_id), why=why)
        columns = staged.job_columns(path) | {"remaining_pages": str(remaining), "partial_bytes": staged.size}
        if saved is not None:
            columns["routing_saved"] = saved
        return apply(context, current, events.PagesKept(job_columns=columns)).snapshot


def _takes_pages(snapshot: Snapshot) -> bool:
    job = snapshot.job
    if job.unrouted_reason is not None and job.remaining_pages is None:
        return False  # Another worker is pricing it as a whole.
    return job.state == JobState.RECEIVED and job.turn is None and job.parsed_path is None
