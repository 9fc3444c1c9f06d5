"""Gives a job pages that it need not pay for, before it is admitted: an earlier job's, or locally parsed ones."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from actors.context import Context, log
from actors.results.merging import NO_PAGES, merged, read_stored
from actors.results.staging import stage_result
from actors.transitions import apply
from domain.errors import FileArchived, ResultLost
from domain.job import events
from domain.job.documents import ParsedDocument
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.job.submission import partial_path
from domain.money.amounts import Millicredits
from models.jobs.redo import last_job_with_pages
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.storage.results import read_reasons

_TIER_REASON: Final = "parsed_on_"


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
        return apply(context, current, events.PagesKept(columns)).snapshot


def _takes_pages(snapshot: Snapshot) -> bool:
    job = snapshot.job
    if job.unrouted_reason is not None and job.remaining_pages is None:
        return False  # Another worker is pricing it as a whole.
    return job.state == JobState.RECEIVED and job.turn is None and job.parsed_path is None


def carry_over(context: Context, snapshot: Snapshot) -> Snapshot:
    """Give a retry or redo its own copy of the pages that the document already has. Other jobs are left alone.

    Raises:
        ResultLost: the pages are archived. They can be restored, so they must not be paid for again.
    """
    job = snapshot.job
    if job.remaining_pages is None or job.parsed_path is not None:
        return snapshot
    if (source := last_job_with_pages(job)) is not None:
        try:
            with merged(context.store, job.job_id, read_stored(context.store, source), NO_PAGES, PageSet()) as parsed:
                why = f"{len(parsed.pages):,} pages taken over from job {source.job_id}"
                remaining, reasons = PageSet.parse(job.remaining_pages), read_reasons(context.store, source)
                kept = parsed if source.tier == job.tier else _with_tier(parsed, source.tier)
                return keep_pages(context, snapshot, kept, remaining, why=why, reasons=reasons)
        except ResultLost as error:
            if error.reason == FileArchived.reason:
                raise
            log.error("earlier pages are lost", job_id=str(job.job_id), source_job_id=str(source.job_id))
    # Before anything is paid, the job still looks for the earlier results at the provider.
    return apply(context, snapshot, events.PagesLost()).snapshot


def _with_tier(parsed: ParsedDocument, tier: str) -> ParsedDocument:
    """Name the tier in the reason of each paid page, since it is not the tier of the job that takes the page over."""
    pages = []
    for page in parsed.pages:
        is_paid = page.success and page.provenance not in {Provenance.LOCAL, Provenance.MOCK}
        is_named = (page.reason or "").startswith(_TIER_REASON)
        pages.append(replace(page, reason=_TIER_REASON + tier) if is_paid and not is_named else page)
    return replace(parsed, pages=tuple(pages))
