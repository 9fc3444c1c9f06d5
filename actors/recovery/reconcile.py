"""Check many due jobs with one search of the provider's job list, and scan the same list for orphans."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final

from actors.context import Context, log
from actors.crashes import attribute_errors_to
from actors.recovery.deadlines import is_overdue, schedule_poll, start_timeout
from actors.recovery.in_doubt import bind_provider_job, handle_list_failure, handle_missing, postpone
from actors.recovery.orphans import handle_orphans, select_orphans
from actors.recovery.search import (
    Search,
    has_same_key,
    is_in_doubt,
    is_same_project,
    next_shared_retry,
    search_lease,
    search_start,
)
from domain.errors import InvalidResponse, Misconfigured, ParsegateError, ProviderRejected, Transient
from domain.job.states import AttemptState, JobState, Provenance
from llamaparse.provider import Provider, ProviderJob
from models.jobs.attempts import count_sent_since, last_sent_before
from models.jobs.schedule import claim_polls
from models.jobs.snapshot import get_snapshot
from models.leases import LEASE, ORPHAN_SCAN, RECONCILE_ENQUEUED, SHARED_SEARCH
from models.recovery.checkpoint import Scan, finish_scan, next_scan
from models.tables import Attempt, Job

MAX_JOBS_PER_LISTING: Final = 1000
MIN_PAGE_SIZE: Final = 20
"""Rows per page of the provider's list, at least. Used to weigh a listing against polling each job."""


def reconcile(context: Context) -> None:
    """List the provider's jobs once, for all due jobs and for orphans. Idempotent."""
    began, provider = context.clock(), context.provider
    RECONCILE_ENQUEUED.release()
    wanted = _claim_due(context, began)
    if provider is None:
        return
    scan = next_scan(began, timedelta(seconds=context.settings.doubt_seconds))
    if scan is not None and not (scan.at <= began and ORPHAN_SCAN.acquire(context.clock())):
        scan = None
    in_doubt = list(filter(is_in_doubt, wanted))
    with search_lease(context, SHARED_SEARCH, in_doubt) as renew_lease:
        if renew_lease is None:
            due_at = next_shared_retry(context.clock(), waiting=len(in_doubt))
            for attempt in in_doubt:
                postpone(attempt, due_at)
            wanted = _share_or_enqueue(context, [attempt for attempt in wanted if not is_in_doubt(attempt)])
        if wanted or scan is not None:
            _run(context, Search(context, provider, wanted, scan), scan, began, renew_lease)
    if scan is not None:
        ORPHAN_SCAN.release()


def _claim_due(context: Context, now: datetime) -> list[Attempt]:
    """Claim the due jobs, and enqueue a single check for those that a listing would not help."""
    shared = []
    for snapshot in map(get_snapshot, claim_polls(now, now + LEASE, MAX_JOBS_PER_LISTING)):
        attempt = snapshot.attempt
        if context.provider is not None and attempt is not None and _can_share(context, context.provider, attempt):
            shared.append(attempt)
        else:
            _enqueue_single_check(context, snapshot.job)
    return _share_or_enqueue(context, shared)


def _can_share(context: Context, provider: Provider, attempt: Attempt) -> bool:
    """Return True if a shared listing can answer for this attempt. An overdue one needs its own check."""
    if attempt.provenance != Provenance.REAL or attempt.submitted_at is None or attempt.base_url != provider.base_url:
        return False
    if attempt.state == AttemptState.SENT:
        return not attempt.borrowed and not is_overdue(context, attempt)
    # After a key change the list may be another project's, so reading it again would not help.
    return is_in_doubt(attempt) and has_same_key(provider, attempt)


def _share_or_enqueue(context: Context, wanted: list[Attempt]) -> list[Attempt]:
    """Return the attempts if a shared listing is worthwhile; otherwise enqueue a single check for each."""
    if wanted and _is_listing_cheaper(wanted):
        return wanted
    for attempt in wanted:
        _enqueue_single_check(context, attempt.job)
    return []


def _is_listing_cheaper(wanted: Sequence[Attempt]) -> bool:
    """Compare one listing with single checks, which cost a listing per in-doubt attempt and a call per other."""
    if sum(map(is_in_doubt, wanted)) > 1:
        return True
    return len(wanted) > 1 + count_sent_since(min(map(search_start, wanted))) / MIN_PAGE_SIZE


def _enqueue_single_check(context: Context, job: Job) -> None:
    if job.state == JobState.IN_DOUBT:
        context.enqueue("search_in_doubt", job_id=job.job_id)
    elif job.state == JobState.PARSING:
        context.enqueue("ingest_result", job_id=job.job_id)


def _run(
    context: Context, search: Search, scan: Scan | None, began: datetime, renew_lease: Callable[[datetime], None] | None
) -> None:
    def renew(now: datetime) -> None:
        for attempt in search.missing.values():
            postpone(attempt, now + LEASE)
        if scan is not None:
            ORPHAN_SCAN.renew(now)
        if renew_lease is not None:
            renew_lease(now)

    try:
        orphans = select_orphans(_handle_matches(context, search.run(renew)))
        same_project = scan is None or scan.restored_at is None or _covers_restore_gap(search, scan.restored_at)
    except (Transient, Misconfigured, ProviderRejected) as error:
        log.warning("could not list the provider's jobs", asked=len(search.missing), error=str(error))
        for attempt in search.missing.values():
            _handle_failure(context, attempt, error)
        return
    for attempt in search.missing.values():
        _handle_missing(context, search, attempt)
    all_cancelled = handle_orphans(context, orphans)
    if not same_project:
        log.error(
            "sending paused after a restore, API key belongs to another project: "
            "set the original key or run 'parsegate db restored --undo'"
        )
    elif scan is not None:
        finish_scan(began, all_cancelled=all_cancelled)


def _handle_matches(context: Context, listed: Iterable[tuple[Attempt | None, ProviderJob]]) -> Iterator[ProviderJob]:
    """Act on the provider jobs of the wanted attempts, and yield the others."""
    for attempt, provider_job in listed:
        if attempt is None:
            yield provider_job
            continue
        job = attempt.job
        with attribute_errors_to(job.job_id):
            if is_in_doubt(attempt):
                bind_provider_job(context, job.job_id, attempt.attempt_id, provider_job)
            if provider_job.status.is_final:
                context.enqueue("ingest_result", job_id=job.job_id)
            elif attempt.state == AttemptState.SENT:
                schedule_poll(context, job, start_timeout(context, job, attempt, provider_job.status), None)


def _handle_missing(context: Context, search: Search, attempt: Attempt) -> None:
    with attribute_errors_to(attempt.job_id):
        if is_in_doubt(attempt):
            handle_missing(context, search, attempt)
        else:
            context.enqueue("ingest_result", job_id=attempt.job_id)  # The list lags, so poll by id.


def _handle_failure(context: Context, attempt: Attempt, error: ParsegateError) -> None:
    if is_in_doubt(attempt):
        handle_list_failure(context, attempt, error)
    elif isinstance(error, InvalidResponse):
        # Another job's row may be the unreadable one, every time, so poll this job by its id.
        context.enqueue("ingest_result", job_id=attempt.job_id)
    else:
        due_at = context.retry_at(attempt.job.tries)
        schedule_poll(context, attempt.job, attempt, f"Will poll again: {error}", due_at=due_at)


def _covers_restore_gap(search: Search, restored_at: datetime) -> bool:
    """Return False if the list is of another provider or project than the restored database last paid in."""
    newest = last_sent_before(restored_at)
    if newest is None:
        return True
    if newest.base_url != search.provider.base_url:
        return False
    return newest.project_id in search.projects or is_same_project(search.provider, newest)
