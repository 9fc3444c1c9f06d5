"""Check many due jobs with one listing of the provider's jobs, and find orphans in the same listing.

An orphan is a provider job with this installation's tags that no attempt records. It is adopted by its document, or
cancelled and reported.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Final
from uuid import UUID

from actors.context import LEASE, Context, log
from actors.recovery.in_doubt import (
    bind_provider_job,
    handle_not_listed,
    has_same_key,
    is_absence_conclusive,
    is_same_project,
    list_jobs_since,
    search_later,
    search_start,
    wait_for_original_key,
)
from actors.recovery.leases import Lease
from actors.recovery.orphans import handle_orphan
from actors.recovery.poison import attribute_errors_to
from actors.recovery.search_lease import SearchLease, next_shared_retry, search_lease
from actors.results.deadlines import is_overdue, start_timeout
from actors.results.ingest import schedule_poll
from domain.errors import CallRefused, Misconfigured, OddAnswer, ParsegateError, Transient
from domain.job.states import AttemptState, JobState, Provenance
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus
from models.jobs import attempts, records
from models.jobs.schedule import Searcher, claim_polls, claim_round, release_poll_message, release_round, renew_round
from models.recovery import checkpoint
from models.recovery.checkpoint import Scan
from models.recovery.sent_attempts import count_sent_since, last_sent_before
from models.tables import Attempt, Job

MAX_JOBS_PER_LISTING: Final = 1000
MIN_PAGE_SIZE: Final = 20
"""Rows per page of the provider's list, at least. Used to weigh a listing against polling each job."""
LOOKUP_BATCH: Final = 200
"""Listed jobs that are compared with the database in one query."""
_SINGLE_JOB_ACTORS: Final[Mapping[str, str]] = {
    JobState.IN_DOUBT: "search_in_doubt",
    JobState.PARSING: "ingest_result",
}
_ADOPTION_ORDER: Final = (
    JobStatus.COMPLETED,
    JobStatus.RUNNING,
    JobStatus.PENDING,
    JobStatus.FAILED,
    JobStatus.CANCELLED,
)
"""A document with several orphans adopts the first in this order."""


@dataclass(frozen=True)
class Target:
    """A job and attempt to look for in the provider's list."""

    job: Job
    attempt: Attempt

    @property
    def is_in_doubt(self) -> bool:
        return self.attempt.state == AttemptState.IN_DOUBT


def reconcile(services: Context) -> None:
    """List the provider's jobs once, for all due jobs and for orphans. Idempotent."""
    began, provider = services.clock(), services.provider
    release_poll_message(began)
    targets = _claim_due(services, provider, began)
    if provider is None:
        return
    scheduled = checkpoint.next_scan(began, timedelta(seconds=services.settings.doubt_seconds))
    scan = (
        scheduled if scheduled is not None and scheduled.at <= began and claim_round(services.clock(), LEASE) else None
    )
    since = min((search_start(target.attempt) for target in targets if target.is_in_doubt), default=None)
    with search_lease(services, Searcher.AWAITED, since) as turn:
        if turn.must_wait:
            targets = _postpone_in_doubt(services, targets)
        if targets or scan is not None:
            _run_listing(services, provider, targets, scan, began, turn)
    if scan is not None:
        release_round(services.clock())


def _claim_due(services: Context, provider: LlamaParseClient | None, now: datetime) -> list[Target]:
    """Claim the due jobs, and enqueue a single check for those that a listing would not help."""
    shared, alone = list[Target](), list[Job]()
    for job_id in claim_polls(now, now + LEASE, MAX_JOBS_PER_LISTING):
        job, attempt = records.get_job(job_id), attempts.active_attempt(job_id)
        if provider is not None and attempt is not None and _can_share_listing(services, provider, attempt):
            shared.append(Target(job, attempt))
        else:
            alone.append(job)
    _enqueue_single_checks(services, alone)
    return _share_or_enqueue(services, shared)


def _postpone_in_doubt(services: Context, targets: Sequence[Target]) -> list[Target]:
    """Postpone the in-doubt targets until the search lease may be free, and return the others."""
    in_doubt = [target.job for target in targets if target.is_in_doubt]
    due_at = next_shared_retry(services.clock(), waiting=len(in_doubt))
    for job in in_doubt:
        records.postpone(job, due_at, counts=False)
    return _share_or_enqueue(services, [target for target in targets if not target.is_in_doubt])


def _share_or_enqueue(services: Context, targets: list[Target]) -> list[Target]:
    """Return the targets if a shared listing is worthwhile; otherwise enqueue a single check for each."""
    if _is_listing_cheaper(targets):
        return targets
    _enqueue_single_checks(services, [target.job for target in targets])
    return []


def _enqueue_single_checks(services: Context, alone: Sequence[Job]) -> None:
    for job in alone:
        if job.state in _SINGLE_JOB_ACTORS:
            services.enqueue(_SINGLE_JOB_ACTORS[job.state], job_id=job.job_id)


def _can_share_listing(services: Context, provider: LlamaParseClient, attempt: Attempt) -> bool:
    """Return True if a shared listing can answer for this attempt. An overdue one needs its own check."""
    if attempt.provenance != Provenance.REAL or attempt.submitted_at is None or attempt.base_url != provider.base_url:
        return False
    if attempt.state == AttemptState.SENT:
        return not attempt.borrowed and not is_overdue(services, attempt)
    # After a key change the list may be another project's, and would be read in vain each time.
    return attempt.state == AttemptState.IN_DOUBT and has_same_key(provider, attempt)


def _is_listing_cheaper(targets: Sequence[Target]) -> bool:
    """Compare one listing with single checks, which cost a listing per in-doubt attempt and a call per other."""
    if not targets:
        return False
    in_doubt = sum(target.is_in_doubt for target in targets)
    rows = count_sent_since(min(search_start(target.attempt) for target in targets))
    return in_doubt > 1 or len(targets) > 1 + rows / MIN_PAGE_SIZE


def _run_listing(
    services: Context,
    provider: LlamaParseClient,
    targets: Sequence[Target],
    scan: Scan | None,
    began: datetime,
    turn: SearchLease,
) -> None:
    pending = {str(target.attempt.attempt_id): target for target in targets}
    starts = [search_start(target.attempt) for target in targets] + ([] if scan is None else [scan.since])
    lease = Lease(services.clock, partial(_extend, pending, scan), turn.extend)
    try:
        orphans = _match_listing(services, provider, pending, min(starts), lease)
        in_doubt = [target.attempt for target in pending.values() if target.is_in_doubt]
        is_proved = any(is_absence_conclusive(services, attempt, began) for attempt in in_doubt)
        proving = list(map(search_start, in_doubt)) if is_proved else []
        proving += [scan.since] if scan is not None and scan.restored_at is not None else []
        if proving:
            orphans |= _match_listing(services, provider, pending, min(proving), lease)  # proof takes two listings
        same_project = (
            scan is None or scan.restored_at is None or _covers_restore_gap(provider, orphans, scan.restored_at)
        )
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not list the provider's jobs", asked=len(targets), error=str(error))
        for target in pending.values():
            _handle_list_failure(services, target, error)
        return
    for target in pending.values():
        with attribute_errors_to(target.job.job_id):
            _handle_missing(services, provider, target, began)
    found = sorted(
        _unknown(list(orphans.values())), key=lambda provider_job: _ADOPTION_ORDER.index(provider_job.status)
    )
    done = [handle_orphan(services, provider_job) for provider_job in found]
    if not same_project:
        log.error(
            "sending paused after a restore, API key belongs to another project: "
            "set the original key or run 'parsegate db restored --undo'"
        )
    elif scan is not None:
        checkpoint.finish_scan(began, all_cancelled=all(done))


def _extend(pending: Mapping[str, Target], scan: Scan | None, until: datetime) -> None:
    """Extend the claims on the targets and on the scan."""
    for target in pending.values():
        records.postpone(target.job, until, counts=False)
    if scan is not None:
        renew_round(until - LEASE)


def _covers_restore_gap(provider: LlamaParseClient, listed: Mapping[str, ProviderJob], restored_at: datetime) -> bool:
    """Return False if the list is of another provider or project than the restored database last paid in.

    `listed` holds at least one of this installation's jobs from each listed project.
    """
    newest = last_sent_before(restored_at)
    if newest is None:
        return True
    if newest.base_url != provider.base_url:
        return False
    return is_same_project(provider, newest) or any(
        provider_job.project_id == newest.project_id for provider_job in listed.values()
    )


def _match_listing(
    services: Context, provider: LlamaParseClient, pending: dict[str, Target], since: datetime, lease: Lease
) -> dict[str, ProviderJob]:
    """List the provider's jobs, handle those that match a target, and remove these from `pending`.

    Returns this installation's other jobs by id: at least every unknown one, and one from each project.
    """
    unknown, unchecked, by_project = list[ProviderJob](), list[ProviderJob](), dict[object, ProviderJob]()
    for provider_job in lease.renewing(list_jobs_since(provider, since, services.clock())):
        metadata = provider_job.user_metadata or {}
        if metadata.get("parsegate_instance") != services.instance:
            continue
        target = pending.get(metadata.get("parsegate_attempt", ""))
        if target is not None and target.attempt.provider_job_id in (None, provider_job.id):
            del pending[str(target.attempt.attempt_id)]
            with attribute_errors_to(target.job.job_id):
                _handle_listed(services, target, provider_job)
        else:
            by_project[provider_job.project_id] = provider_job
            unchecked.append(provider_job)
        if len(unchecked) >= LOOKUP_BATCH:
            unknown += _unknown(unchecked)
            unchecked.clear()
    return {provider_job.id: provider_job for provider_job in (*unknown, *unchecked, *by_project.values())}


def _handle_listed(services: Context, target: Target, provider_job: ProviderJob) -> None:
    if target.is_in_doubt:
        bind_provider_job(services, target.job.job_id, target.attempt.attempt_id, provider_job)
    if provider_job.status.is_final:
        services.enqueue("ingest_result", job_id=target.job.job_id)
    elif target.attempt.state == AttemptState.SENT:
        schedule_poll(
            services, target.job, start_timeout(services, target.job, target.attempt, provider_job.status), None
        )


def _handle_list_failure(services: Context, target: Target, error: ParsegateError) -> None:
    if target.is_in_doubt:
        search_later(services, target.job, target.attempt, f"In doubt. Could not list the provider's jobs: {error}")
    elif isinstance(error, OddAnswer):
        # Another job's row may be the unreadable one, every time, so poll this job by its id.
        services.enqueue("ingest_result", job_id=target.job.job_id)
    else:
        due_at = services.retry_at(target.job.tries)  # see `actors.results.ingest`
        schedule_poll(services, target.job, target.attempt, f"Will poll again: {error}", due_at=due_at)


def _handle_missing(services: Context, provider: LlamaParseClient, target: Target, began: datetime) -> None:
    if not target.is_in_doubt:
        # The list lags, so poll by id.
        services.enqueue("ingest_result", job_id=target.job.job_id)
        return
    try:
        same_project = is_same_project(provider, target.attempt)
    except (Transient, Misconfigured) as error:
        _handle_list_failure(services, target, error)
        return
    if same_project:
        handle_not_listed(services, target.job, target.attempt, began)
    else:
        wait_for_original_key(services, target.job, target.attempt)


def _unknown(provider_jobs: Sequence[ProviderJob]) -> list[ProviderJob]:
    """Return the provider jobs that no attempt records."""
    ids = {job.id: _uuid((job.user_metadata or {}).get("parsegate_attempt")) for job in provider_jobs}
    known = attempts.by_ids([attempt_id for attempt_id in ids.values() if attempt_id is not None])
    return [job for job in provider_jobs if not _is_known(job, known.get(ids[job.id] or UUID(int=0)))]


def _is_known(provider_job: ProviderJob, attempt: Attempt | None) -> bool:
    # While an attempt is submitting, the response may still be on its way.
    return attempt is not None and (
        attempt.provider_job_id == provider_job.id or attempt.state == AttemptState.SUBMITTING
    )


def _uuid(text: str | None) -> UUID | None:
    try:
        return None if text is None else UUID(text)
    except ValueError:
        return None
