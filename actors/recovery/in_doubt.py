"""Resolve in-doubt attempts: a create request with an unknown outcome is searched for, never simply repeated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final
from uuid import UUID

from actors.admission.admit import reserve_estimate
from actors.context import LEASE, Context, log
from actors.recovery.leases import Lease
from actors.recovery.search_lease import SearchLease, next_single_retry, search_lease
from actors.recovery.webhook_hints import fetch_hinted_job
from actors.results.deadlines import OPERATOR_WAIT, deadline_of, is_overdue
from actors.results.settlement import provider_for
from actors.steps.finish import fail_job, notify_webhooks
from actors.steps.retry import retry_job
from domain.errors import CallRefused, DocumentRefused, Misconfigured, ParsegateError, ProviderBusy, Transient
from domain.job.states import FINAL, AttemptState, JobState
from domain.money.amounts import ZERO
from domain.money.settlement import Bill, DriftKind
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from models.db.database import after_commit, transaction
from models.jobs import attempts, records
from models.jobs.schedule import Searcher, release_list, wake_all
from models.ratelimit.permit_leases import end_all_calls
from models.storage.erasures import reopen_erasure
from models.tables import Attempt, Job

MAX_CREATE_CALL_S: Final = 150.0
"""Seconds after which an unanswered create request is in doubt. Longer than the client's own deadline."""
LIST_MARGIN: Final = timedelta(hours=1)
"""Added to both ends of the searched period, for clock skew."""
ONE_DAY: Final = timedelta(days=1)


def bind_provider_job(
    services: Context, job_id: UUID, attempt_id: UUID, provider_job: ProviderJob, *, borrowed: bool = False
) -> bool:
    """Record the attempt's provider job: the attempt becomes sent and the job parsing.

    `borrowed` means an earlier job from the provider's cache. Returns False if the attempt was already bound, was
    abandoned meanwhile, or is not recorded as submitted.
    """
    now = services.clock()
    with records.lock_job(job_id) as job:
        attempt = attempts.get_attempt(attempt_id)
        before = AttemptState(attempt.state)
        if before not in {AttemptState.SUBMITTING, AttemptState.IN_DOUBT}:
            if attempt.provider_job_id != provider_job.id and before != AttemptState.OPEN and not borrowed:
                report_surplus(services, attempt, provider_job)
            return False
        attempts.step_attempt(
            attempt,
            before,
            AttemptState.SENT,
            why=provider_job.id,
            now=now,
            provider_job_id=provider_job.id,
            project_id=provider_job.project_id,
            borrowed=borrowed,
            # The job has already ended, so poll now and cancel the provider job.
            due_at=now if job.state in FINAL else attempt.due_at,
        )
        if job.state in {JobState.SUBMITTING, JobState.IN_DOUBT}:
            # The provider sends each webhook only once, and this one is already past. Poll soon.
            webhook_is_past = borrowed or provider_job.status.is_final or attempt.told_of == provider_job.id
            records.step(
                job_id,
                JobState(job.state),
                JobState.PARSING,
                who="provider",
                why="served from the provider's cache" if borrowed else f"provider job {provider_job.id} created",
                now=now,
                due_at=services.after(1.0) if webhook_is_past else next_poll_at(services, attempt, 0),
                message=None,
            )
            if job.has_webhooks:
                notify_webhooks(services, records.get_job(job_id))
    return True


def report_surplus(services: Context, attempt: Attempt, provider_job: ProviderJob) -> None:
    """Record and cancel a provider job created for an abandoned attempt. Reconciliation retries if that fails."""
    record_surplus(services, attempt, provider_job)
    if not provider_job.status.is_final:
        after_commit(lambda: cancel_provider_job(services.provider, provider_job.id))


def record_surplus(services: Context, attempt: Attempt, provider_job: ProviderJob) -> None:
    """Record a provider job created for an abandoned attempt, and schedule its settlement. Requires the job's lock."""
    if any(
        known.provider_job_id == provider_job.id and not known.borrowed for known in attempts.for_job(attempt.job_id)
    ):
        return
    explanation, now = f"the provider created job {provider_job.id} for an abandoned attempt", services.clock()
    services.events.report_drift(attempt, DriftKind.SURPLUS, None, now=now, explanation=explanation)
    base_url = attempt.base_url if services.provider is None else services.provider.base_url
    surplus = attempts.add_surplus(
        attempt, provider_job.id, base_url, provider_job.project_id, why=explanation, now=now
    )
    job = records.get_job(attempt.job_id)
    reserve_estimate(services, surplus, job)
    reopen_erasure(job.document_id, now)


def cancel_at_provider(services: Context, attempt: Attempt, provider_job_id: str) -> None:
    """Ask the provider to cancel the attempt's job. A borrowed job is left alone: its creator may still want it."""
    if not attempt.borrowed:
        cancel_provider_job(provider_for(services, attempt), provider_job_id)


def cancel_provider_job(provider: LlamaParseClient | None, provider_job_id: str) -> bool:
    """Cancel a provider job. Return False if the call should be retried; a refusal is final."""
    if provider is None:
        return False
    try:
        provider.cancel_job(provider_job_id)
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not cancel provider job", provider_job_id=provider_job_id, error=str(error))
        return isinstance(error, CallRefused)
    return True


def mark_in_doubt(services: Context, job_id: UUID, attempt_id: UUID, *, why: str) -> None:
    """Record that the response to a create request was lost, so a provider job may exist."""
    now = services.clock()
    with records.lock_job(job_id):
        attempt = attempts.get_attempt(attempt_id)
        if not attempts.step_attempt(attempt, AttemptState.SUBMITTING, AttemptState.IN_DOUBT, why=why, now=now):
            return
        records.step(
            job_id,
            JobState.SUBMITTING,
            JobState.IN_DOUBT,
            who="start_parse",
            why=why,
            now=now,
            due_at=services.after(1.0),
            message="The provider's response was lost. Checking whether it created the job.",
        )
    log.warning("attempt in doubt", job_id=str(job_id), attempt_id=str(attempt_id), error=why)


def recover_after_restart(services: Context) -> None:
    """Make all unfinished work due when the installation's only process starts.

    Create requests that were in flight are in doubt at once, because no other process can still be making them.
    """
    for attempt in attempts.submitting():
        mark_in_doubt(services, attempt.job_id, attempt.attempt_id, why="the process stopped during the create request")
    end_all_calls(services.clock())
    with transaction():
        for searcher in Searcher:
            release_list(searcher, services.clock())
    wake_all(services.clock())


def search_in_doubt(services: Context, job_id: UUID) -> None:
    """Search the provider's job list for an in-doubt attempt, and retry the job only once its absence is proven.

    Proof is two complete listings that began after a slow request could still have arrived (`PARSEGATE_DOUBT_SECONDS`).
    While the list is unavailable, the attempt keeps its reservation.
    """
    job, attempt = records.find_job(job_id), attempts.active_attempt(job_id)
    if job is None or attempt is None or attempt.submitted_at is None:
        return
    if attempt.state == AttemptState.SUBMITTING:
        if services.clock() < attempt.submitted_at + timedelta(seconds=MAX_CREATE_CALL_S):
            return
        mark_in_doubt(
            services, job_id, attempt.attempt_id, why="the worker that sent the create request stopped responding"
        )
        job, attempt = records.get_job(job_id), attempts.get_attempt(attempt.attempt_id)
    if attempt.state == AttemptState.IN_DOUBT and (job.state == JobState.IN_DOUBT or job.state in FINAL):
        searcher = _searcher(services, job, attempt)
        with search_lease(services, searcher, search_start(attempt)) as turn:
            if turn.must_wait:
                _postpone(job, attempt, next_single_retry(services, searcher))
            else:
                _search(services, job, attempt, turn)


def has_same_key(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """Return True unless the attempt is known to have been sent with another API key."""
    return attempt.key_id in {None, provider.key_id}


def _searcher(services: Context, job: Job, attempt: Attempt) -> Searcher:
    same_key = services.provider is not None and has_same_key(services.provider, attempt)
    return Searcher.AWAITED if same_key and job.state not in FINAL else Searcher.OTHER


def _search(services: Context, job: Job, attempt: Attempt, turn: SearchLease) -> None:
    assert attempt.submitted_at is not None
    provider, began = services.provider, services.clock()
    if provider is None or attempt.base_url != provider.base_url:
        message = f"The attempt is in doubt at {attempt.base_url}, but this worker is not configured for that provider."
        search_later(services, job, attempt, message)
        return
    _postpone(job, attempt, began + LEASE)
    lease = Lease(services.clock, partial(_postpone, job, attempt), turn.extend)
    try:
        # Search the likely period first: unlike the full list, it does not grow with later documents.
        likely = provider.iterate_jobs(
            created_on_or_after=search_start(attempt), created_on_or_before=_likely_end(services, attempt)
        )
        provider_job = _find(services, attempt, lease.renewing(likely))
        same_project = provider_job is not None or is_same_project(provider, attempt)
        if provider_job is None and same_project and is_absence_conclusive(services, attempt, began):
            for _ in range(2):  # see `is_absence_conclusive`
                provider_job = provider_job or _find(
                    services, attempt, lease.renewing(list_jobs_since(provider, search_start(attempt), began))
                )
    except (Transient, Misconfigured, CallRefused) as error:
        _handle_list_failure(services, job, attempt, error)
        return
    if not same_project:
        wait_for_original_key(services, job, attempt)
        return
    if provider_job is not None:
        bind_provider_job(services, job.job_id, attempt.attempt_id, provider_job)
    else:
        handle_not_listed(services, job, attempt, began)


def _handle_list_failure(services: Context, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """Bind the attempt if a webhook named its provider job; otherwise search again later."""
    assert services.provider is not None, "it has just been asked"
    with suppress(Transient, Misconfigured):
        provider_job = fetch_hinted_job(services.provider, attempt, services.instance)
        if provider_job is not None and is_job_of_attempt(services, attempt, provider_job):
            bind_provider_job(services, job.job_id, attempt.attempt_id, provider_job)
            return
    search_later(services, job, attempt, f"In doubt. Could not list the provider's jobs: {error}")


def wait_for_original_key(services: Context, job: Job, attempt: Attempt) -> None:
    """Postpone the search: the API key lists another project's jobs, which proves nothing."""
    message = "In doubt. The API key belongs to another project. Set the key that the job was sent with."
    search_later(services, job, attempt, message)
    log.error(
        "in-doubt search paused, API key belongs to another project",
        job_id=str(job.job_id),
        attempt_id=str(attempt.attempt_id),
    )


def handle_not_listed(services: Context, job: Job, attempt: Attempt, began: datetime) -> None:
    """Handle an in-doubt attempt that is missing from complete listings, the first of which started at `began`.

    It was never created if the listings are conclusive and no webhook named its job. Otherwise search again later.
    """
    assert services.provider is not None, "it has just been listed"
    try:
        provider_job = fetch_hinted_job(services.provider, attempt, services.instance)
    except (Transient, Misconfigured) as error:
        patience = timedelta(seconds=services.settings.stuck_after_seconds)
        if isinstance(error, ProviderBusy) or not is_absence_conclusive(services, attempt, began - patience):
            search_later(services, job, attempt, f"In doubt. Could not fetch the job named by a webhook: {error}")
            return
        provider_job = None  # waiting for ever would block the reservation and any deletion
    if provider_job is not None and is_job_of_attempt(services, attempt, provider_job):
        bind_provider_job(services, job.job_id, attempt.attempt_id, provider_job)
    elif is_absence_conclusive(services, attempt, began):
        _retry_never_made(services, job, attempt)
    else:
        search_later(services, job, attempt, None, first_s=1.0, most_s=30.0)


def _retry_never_made(services: Context, job: Job, attempt: Attempt) -> None:
    """Abandon the attempt and retry the job, unless a webhook has named a provider job since the attempt was read."""
    with records.lock_job(job.job_id):
        if attempts.get_attempt(attempt.attempt_id).told_of != attempt.told_of:
            _postpone(job, attempt, services.clock())
            return
        retry_job(services, job, attempt, AttemptState.NEVER_MADE, Bill(ZERO), why="not in the provider's job list")


def is_absence_conclusive(services: Context, attempt: Attempt, began: datetime) -> bool:
    """Return True if no slow create request could still arrive after `began`, so that listings can prove absence.

    Proof takes two listings. With offset pagination, deleting a job between two pages moves another job onto a page
    that was already read.
    """
    assert attempt.submitted_at is not None
    # Count from the end of the call. If the worker died, the call ended by MAX_CREATE_CALL_S at the latest.
    lost_at = min(attempts.in_doubt_since(attempt), attempt.submitted_at + timedelta(seconds=MAX_CREATE_CALL_S))
    return began >= lost_at + timedelta(seconds=services.settings.doubt_seconds)


def search_later(
    services: Context, job: Job, attempt: Attempt, message: str | None, *, first_s: float = 2.0, most_s: float = 300.0
) -> None:
    """Schedule another search. `message` says why this one was not possible, if so."""
    if message is not None and is_overdue(services, attempt, OPERATOR_WAIT.total_seconds()):
        _give_up(services, attempt, message)
    elif job.state in FINAL:
        due_at = services.retry_at(attempt.tries, first_s=first_s, max_s=most_s)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
    else:
        records.postpone(job, services.retry_at(job.tries, first_s=first_s, max_s=most_s), message=message)


def _give_up(services: Context, attempt: Attempt, message: str) -> None:
    """Fail a job whose doubt cannot be resolved. It is not sent again, and its reservation is assumed to be spent."""
    now = services.clock()
    error = DocumentRefused(f"Gave up after {OPERATOR_WAIT.days} days. {message}", reason="no_result")
    with records.lock_job(attempt.job_id) as job:
        ended = AttemptState.CANCELLED
        if attempts.step_attempt(attempt, AttemptState.IN_DOUBT, ended, why=str(error), now=now, due_at=now):
            fail_job(services, job, error, who="parsegate")


def search_start(attempt: Attempt) -> datetime:
    """Return the earliest creation time that the attempt's provider job can have."""
    assert attempt.submitted_at is not None
    # Use the provider's clock unless it is ahead of ours, when the filter would hide the job. That clock was read at
    # the upload, which may be long ago.
    provider_time = max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at - ONE_DAY)
    return min(provider_time, attempt.submitted_at) - LIST_MARGIN


def _likely_end(services: Context, attempt: Attempt) -> datetime:
    """Return the latest likely creation time. A degraded provider may create the job later, so this proves nothing."""
    assert attempt.submitted_at is not None
    max_delay = timedelta(seconds=MAX_CREATE_CALL_S + services.settings.doubt_seconds)
    return max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at) + max_delay + LIST_MARGIN


def list_jobs_since(provider: LlamaParseClient, since: datetime, now: datetime) -> Iterator[ProviderJob]:
    """Yield all provider jobs created since `since`, one day at a time, because the client caps a listing's length."""
    while now - since > ONE_DAY + 2 * LIST_MARGIN:
        yield from provider.iterate_jobs(created_on_or_after=since, created_on_or_before=since + ONE_DAY)
        since += ONE_DAY
    yield from provider.iterate_jobs(created_on_or_after=since)


def _postpone(job: Job, attempt: Attempt, due_at: datetime) -> None:
    """Move the due time without counting a retry."""
    if job.state in FINAL:
        attempts.set_attempt(attempt, due_at=due_at)
    else:
        records.postpone(job, due_at, counts=False)


def _find(services: Context, attempt: Attempt, listed: Iterable[ProviderJob]) -> ProviderJob | None:
    for provider_job in listed:
        if is_job_of_attempt(services, attempt, provider_job):
            return provider_job
    return None


def is_same_project(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """Return True if the current API key lists the project that the attempt was sent to.

    After a key change, the attempt's uploaded file must be visible to the new key.
    """
    if has_same_key(provider, attempt):
        return True
    if attempt.file_id is None:
        return False
    try:
        return provider.get_file(attempt.file_id).project_id == attempt.project_id
    except CallRefused:
        return False


def is_job_of_attempt(services: Context, attempt: Attempt, provider_job: ProviderJob) -> bool:
    """Return True if the provider job is tagged with this attempt and this installation."""
    metadata = provider_job.user_metadata or {}
    return (
        metadata.get("parsegate_attempt") == str(attempt.attempt_id)
        and metadata.get("parsegate_instance") == services.instance
    )


def poll_delay_s(services: Context, attempt: Attempt, tries: int) -> float:
    """Return the seconds until the next poll: long if a webhook is expected, short otherwise."""
    settings = services.settings
    # A borrowed job sends its webhooks to its creator.
    has_webhooks = settings.public_url is not None and not attempt.borrowed
    first = float(settings.poll_after_seconds) if has_webhooks else 2.0
    return float(min(first * 2.0 ** min(tries, 20), max(first, 300.0)))


def next_poll_at(services: Context, attempt: Attempt, tries: int) -> datetime:
    """Return the time of the next poll, no later than the attempt's deadline."""
    poll_at, stuck_at = services.after(poll_delay_s(services, attempt, tries)), deadline_of(services, attempt)
    return min(poll_at, stuck_at) if stuck_at is not None and stuck_at > services.clock() else poll_at
