"""Checks again on attempts that were settled at a reported cost of 0: the provider may report 0 until it has billed."""

from contextlib import suppress
from dataclasses import replace
from uuid import UUID, uuid5

from actors.context import Context, log
from actors.permits import take_permit
from actors.recovery.refetch import replace_files
from actors.results.settlement import fetch_cost
from actors.transitions import apply
from domain.errors import ProviderBusy, ResultLost
from domain.job.coverage import requested_pages_of
from domain.job.documents import ParsedDocument
from domain.job.events import CostCorrected, ZeroCostsChecked
from domain.job.follow_ups import FollowUpKind, was_reported_free
from domain.job.states import JobState, Provenance
from domain.result.stored import pages_of
from models.jobs import follow_ups
from models.jobs.snapshot import get_snapshot
from models.storage.archive_updates import owns_result
from models.storage.results import read_pages
from models.tables import Attempt, Job


def recheck_zero_costs(context: Context, job_id: UUID) -> None:
    """Fetch the cost of a job's free attempts, correct those that now have one, and schedule the next check."""
    follow_up = follow_ups.find(job_id, FollowUpKind.ZERO_COST)
    if follow_up is None:
        return
    snapshot = get_snapshot(job_id)  # It must be newer than the follow-up, which a settlement starts again.
    for attempt in filter(was_reported_free, snapshot.attempts):
        take_permit(uuid5(job_id, "zero cost"))
        provider_job = None
        with suppress(ProviderBusy):
            provider_job = fetch_cost(context, attempt)
        if provider_job is not None and provider_job.cost:
            log.warning("provider corrected a cost of zero", job_id=str(job_id), millicredits=provider_job.cost)
            event = CostCorrected(
                attempt_id=attempt.attempt_id, billed=provider_job.cost, why="cost reported by the provider", again=True
            )
            snapshot = apply(context, snapshot, event).snapshot
            _mark_pages_as_paid(context, snapshot.job, attempt)
    apply(context, snapshot, ZeroCostsChecked(started_at=follow_up.started_at))


def _mark_pages_as_paid(context: Context, job: Job, attempt: Attempt) -> None:
    """Correct the provenance of the pages whose zero was taken for a hit in the provider's cache."""
    if job.state != JobState.COMPLETED or not attempt.parsed_pages or not owns_result(job):
        return
    try:
        stored = pages_of(read_pages(context.store, job))
    except ResultLost:
        return
    bought = requested_pages_of(attempt)
    pages = []
    for page in stored.pages:
        was_bought = page.provenance == Provenance.CACHED and (not bought or page.page_number in bought)
        pages.append(replace(page, provenance=Provenance.REAL) if was_bought else page)
    replace_files(context, job, ParsedDocument(tuple(pages)))
