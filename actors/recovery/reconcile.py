"""Checks all due jobs together: polls the known ones, and searches the list for those in doubt and for orphans."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import Context, log
from actors.crashes import attribute_errors_to
from actors.recovery.batch_poll import poll_batch
from actors.recovery.deadlines import is_overdue
from actors.recovery.in_doubt import bind_provider_job, handle_list_failure, handle_missing, postpone
from actors.recovery.orphans import handle_orphans, select_orphans
from actors.recovery.search import Search, has_same_key, is_in_doubt, is_same_project, next_shared_retry, search_lease
from domain.errors import Misconfigured, ProviderRejected, Transient
from domain.job.states import AttemptState, JobState, Provenance
from llamaparse.provider import Provider, ProviderJob
from models.jobs.attempts import last_sent_before
from models.jobs.schedule import claim_polls
from models.jobs.snapshot import get_snapshot
from models.leases import LEASE, ORPHAN_SCAN, RECONCILE_ENQUEUED, SCAN_REQUESTED, SHARED_SEARCH
from models.ratelimit.waiters import RATE_LIMITED, is_poll_awaiting_probe
from models.recovery.checkpoint import Scan, finish_scan, next_scan
from models.tables import Attempt, Job

MAX_JOBS_PER_LISTING: Final = 1000


def reconcile(context: Context) -> None:
    """Check all due jobs, and scan for orphans if that is due. Idempotent."""
    began = context.clock()
    provider = context.provider
    try:
        job_ids = claim_polls(began, began + LEASE, MAX_JOBS_PER_LISTING)
    finally:
        # Not earlier, or the scheduler would send a second message for the same jobs.
        RECONCILE_ENQUEUED.release()
    shared = _share_or_enqueue(context, job_ids)
    if provider is None:
        return
    poll_batch(context, provider, [attempt for attempt in shared if not is_in_doubt(attempt)])
    in_doubt = [attempt for attempt in shared if is_in_doubt(attempt)]
    if is_poll_awaiting_probe():
        # A search would take the breaker's one probe, and keep it open for as long as only the list is down.
        _postpone_together(context, in_doubt)
        return
    if len(in_doubt) == 1:
        _enqueue_single_check(context, in_doubt.pop().job)
    scan = _claim_scan(context, began, has_due_jobs=bool(job_ids))
    with search_lease(context, SHARED_SEARCH, in_doubt) as renew_lease:
        if renew_lease is None:
            _postpone_together(context, in_doubt)
            in_doubt = []
        if in_doubt or scan is not None:
            _run(context, Search(context, provider, in_doubt, scan), scan, began, renew_lease)
    if scan is not None:
        ORPHAN_SCAN.release()


def _postpone_together(context: Context, in_doubt: Sequence[Attempt]) -> None:
    due_at = next_shared_retry(context.clock(), waiting=len(in_doubt))
    for attempt in in_doubt:
        postpone(attempt, due_at)


def _claim_scan(context: Context, now: datetime, *, has_due_jobs: bool) -> Scan | None:
    """Return the scan for orphans if it is due and no other worker runs it."""
    scan = next_scan(now, timedelta(seconds=context.settings.doubt_seconds))
    if scan is None or scan.at > now:
        return None
    # A scan reads other programs' jobs too, and one that fails stays due. So due jobs alone do not start it.
    if has_due_jobs and not SCAN_REQUESTED.is_held(now):
        return None
    if not ORPHAN_SCAN.acquire(context.clock()):
        return None
    SCAN_REQUESTED.release()
    return scan


def _share_or_enqueue(context: Context, job_ids: Sequence[UUID]) -> list[Attempt]:
    """Return the attempts that a listing can answer for, and enqueue a single check for the other jobs."""
    shared = []
    for snapshot in map(get_snapshot, job_ids):
        attempt = snapshot.attempt
        if context.provider is not None and attempt is not None and _can_share(context, context.provider, attempt):
            shared.append(attempt)
        else:
            _enqueue_single_check(context, snapshot.job)
    return shared


def _can_share(context: Context, provider: Provider, attempt: Attempt) -> bool:
    """Return True if a shared listing can answer for this attempt. An overdue one needs its own check."""
    if attempt.provenance != Provenance.REAL or attempt.submitted_at is None or attempt.base_url != provider.base_url:
        return False
    if attempt.state == AttemptState.SENT:
        # A job that has waited for a permit uses it. That call may be the probe that closes the circuit breaker.
        awaits_permit = attempt.job.message_code == RATE_LIMITED
        return not (awaits_permit or attempt.borrowed or is_overdue(context, attempt))
    # After a key change the list may be another project's, so reading it again would not help.
    return is_in_doubt(attempt) and has_same_key(provider, attempt)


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
            handle_list_failure(context, attempt, error)
        return
    for attempt in search.missing.values():
        with attribute_errors_to(attempt.job_id):
            handle_missing(context, search, attempt)
    all_cancelled = handle_orphans(context, orphans)
    if not same_project:
        log.error(
            "sending paused after a restore, API key belongs to another project: "
            "set the original key or run 'parsegate db restored --undo'"
        )
    elif scan is not None:
        finish_scan(began, all_cancelled=all_cancelled)


def _handle_matches(context: Context, listed: Iterable[tuple[Attempt | None, ProviderJob]]) -> Iterator[ProviderJob]:
    """Bind the provider jobs of the attempts in doubt, and yield the others."""
    for attempt, provider_job in listed:
        if attempt is None:
            yield provider_job
            continue
        job = attempt.job
        with attribute_errors_to(job.job_id):
            bind_provider_job(context, job.job_id, attempt.attempt_id, provider_job)
            if provider_job.status.is_final:
                context.enqueue("ingest_result", job_id=job.job_id)


def _covers_restore_gap(search: Search, restored_at: datetime) -> bool:
    """Return False if the list is of another provider or project than the restored database last paid in."""
    newest = last_sent_before(restored_at)
    if newest is None:
        return True
    if newest.base_url != search.provider.base_url:
        return False
    return newest.project_id in search.projects or is_same_project(search.provider, newest)
