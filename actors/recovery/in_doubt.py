"""Record the outcome of a create request. An unknown outcome is searched for; the request is never simply repeated."""

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import Context, log
from actors.permits import take_permit
from actors.recovery.deadlines import OPERATOR_WAIT, is_overdue
from actors.recovery.retry import retry_job
from actors.recovery.search import (
    MAX_CREATE_CALL_S,
    Search,
    has_same_key,
    is_absence_conclusive,
    is_in_doubt,
    next_shared_retry,
    search_lease,
)
from actors.results.settlement import provider_for
from actors.transitions import apply
from domain.errors import (
    DocumentRefused,
    Misconfigured,
    NotFound,
    ParsegateError,
    ProviderBusy,
    ProviderRejected,
    Transient,
)
from domain.job import events
from domain.job.polling import next_poll_at
from domain.job.states import FINAL, AttemptState
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from llamaparse.provider import Provider, ProviderJob
from models.db.database import after_commit, transaction
from models.jobs import attempts, records
from models.jobs.schedule import wake_all
from models.jobs.snapshot import Snapshot, find_snapshot, get_snapshot
from models.leases import LEASE, SHARED_SEARCH, UNSHARED_SEARCH, delete_local_parse_leases
from models.lifecycle import Outcome
from models.money.assumed_bills import LISTED_FOR
from models.ratelimit.permits import end_all_calls
from models.storage.erasures import reopen_erasure
from models.tables import Attempt

UNSHARED_RETRY_S: Final = 60.0
"""Attempts that cannot share a listing cost a message each, so they ask for the search lease rarely."""


def bind_provider_job(
    context: Context, target: Snapshot | UUID, attempt_id: UUID, provider_job: ProviderJob, *, borrowed: bool = False
) -> Outcome:
    """Record the attempt's provider job. `borrowed` means an earlier job from the provider's cache.

    The outcome is false if the attempt was already bound, was abandoned meanwhile, or is not recorded as submitted.
    """
    snapshot = get_snapshot(target) if isinstance(target, UUID) else target
    poll_at = next_poll_at(context.settings, context.clock(), snapshot.get(attempt_id), 0)
    outcome = apply(context, snapshot, created_event(attempt_id, provider_job, poll_at, borrowed=borrowed))
    attempt = outcome.snapshot.get(attempt_id)
    if attempt.provider_job_id != provider_job.id and attempt.state != AttemptState.OPEN and not borrowed:
        record_surplus(context, outcome.snapshot, attempt_id, provider_job)
        if not provider_job.status.is_final:
            # If this fails, the next orphan scan tries again.
            after_commit(lambda: cancel_provider_job(context.provider, provider_job.id))
    return outcome


def created_event(
    attempt_id: UUID, provider_job: ProviderJob, poll_at: datetime, *, borrowed: bool = False
) -> events.Created:
    is_finished = provider_job.status.is_final
    return events.Created(
        attempt_id=attempt_id,
        provider_job_id=provider_job.id,
        project_id=provider_job.project_id,
        is_finished=is_finished,
        poll_at=poll_at,
        borrowed=borrowed,
    )


def record_surplus(context: Context, snapshot: Snapshot, attempt_id: UUID, provider_job: ProviderJob) -> None:
    """Record a provider job that was created for an abandoned attempt, and schedule its settlement. Idempotent."""
    base_url = snapshot.get(attempt_id).base_url if context.provider is None else context.provider.base_url
    with transaction():
        if apply(
            context,
            snapshot,
            events.SurplusFound(
                attempt_id=attempt_id,
                provider_job_id=provider_job.id,
                base_url=base_url,
                project_id=provider_job.project_id,
                created_at=provider_job.created_at,
            ),
        ):
            reopen_erasure(snapshot.job.document_id, context.clock())


def cancel_at_provider(context: Context, attempt: Attempt, provider_job_id: str) -> None:
    """Ask the provider to cancel the attempt's job. A borrowed job is left alone: its creator may still want it."""
    if not attempt.borrowed:
        cancel_provider_job(provider_for(context, attempt), provider_job_id)


def cancel_provider_job(provider: Provider | None, provider_job_id: str) -> bool:
    """Cancel a provider job. Return False if the call should be retried; a refusal is final."""
    if provider is None:
        return False
    try:
        provider.cancel(provider_job_id)
    except (Transient, Misconfigured, ProviderRejected) as error:
        log.warning("could not cancel provider job", provider_job_id=provider_job_id, error=str(error))
        return isinstance(error, ProviderRejected)
    return True


def mark_in_doubt(context: Context, target: Snapshot | UUID, attempt_id: UUID, *, why: str) -> Outcome:
    """Record that the response to a create request was lost, so a provider job may exist."""
    outcome = apply(context, target, events.ResponseLost(attempt_id=attempt_id, why=why))
    if outcome:
        log.warning("attempt in doubt", job_id=str(outcome.snapshot.job.job_id), attempt_id=str(attempt_id), error=why)
    return outcome


def recover_after_restart(context: Context) -> None:
    """Make all unfinished work due when the installation's only process starts.

    Create requests that were in flight are in doubt at once, because no other process can still be making them.
    """
    for attempt in attempts.submitting():
        mark_in_doubt(context, attempt.job_id, attempt.attempt_id, why="the process stopped during the create request")
    end_all_calls(context.clock())
    SHARED_SEARCH.release()
    UNSHARED_SEARCH.release()
    delete_local_parse_leases()
    wake_all(context.clock())


def search_in_doubt(context: Context, job_id: UUID) -> None:
    """Search the provider's job list for an in-doubt attempt, and retry the job only once its absence is proven.

    While the list is unavailable, the attempt keeps its reservation.
    """
    snapshot = find_snapshot(job_id)
    provider = context.provider
    if snapshot is None or (attempt := snapshot.attempt) is None or attempt.submitted_at is None:
        return
    if attempt.state == AttemptState.SUBMITTING and context.after(-MAX_CREATE_CALL_S) >= attempt.submitted_at:
        why = "the worker that sent the create request stopped responding"
        attempt = mark_in_doubt(context, snapshot, attempt.attempt_id, why=why).snapshot.get(attempt.attempt_id)
    if not is_in_doubt(attempt):
        return
    if provider is None or attempt.base_url != provider.base_url:
        message = f"The attempt is in doubt at {attempt.base_url}, but this worker is not configured for that provider."
        _search_later(context, attempt, message)
        return
    take_permit(job_id, job_id)
    can_share = has_same_key(provider, attempt) and attempt.job.state not in FINAL
    with search_lease(context, SHARED_SEARCH if can_share else UNSHARED_SEARCH, [attempt]) as renew_lease:
        if renew_lease is not None:
            _search_alone(context, Search(context, provider, [attempt]), attempt, renew_lease)
        elif can_share:
            postpone(attempt, next_shared_retry(context.clock()))
        else:
            postpone(attempt, context.retry_at(0, first_s=UNSHARED_RETRY_S))


def _search_alone(context: Context, search: Search, attempt: Attempt, renew_lease: Callable[[datetime], None]) -> None:
    def renew(now: datetime) -> None:
        postpone(attempt, now + LEASE)
        renew_lease(now)

    postpone(attempt, search.began + LEASE)
    try:
        found = next((provider_job for match, provider_job in search.run(renew) if match is not None), None)
    except (Transient, Misconfigured, ProviderRejected) as error:
        found = None
        with suppress(Transient, Misconfigured):
            found = _fetch_own_hinted_job(context, search.provider, attempt)
        if found is None:
            handle_list_failure(context, attempt, error)
            return
    if found is None:
        handle_missing(context, search, attempt)
    else:
        bind_provider_job(context, attempt.job_id, attempt.attempt_id, found)


def handle_list_failure(context: Context, attempt: Attempt, error: ParsegateError) -> None:
    _search_later(context, attempt, f"In doubt. Could not list the provider's jobs: {error}")


def handle_missing(context: Context, search: Search, attempt: Attempt) -> None:
    """Handle an in-doubt attempt that a finished search did not find.

    The job is retried if its absence is proven and no webhook named its job. Otherwise search again later.
    """
    if attempt.attempt_id in search.in_other_project:
        message = "In doubt. The API key belongs to another project. Set the key that the job was sent with."
        _search_later(context, attempt, message)
        ids = {"job_id": str(attempt.job_id), "attempt_id": str(attempt.attempt_id)}
        log.error("in-doubt search paused, API key belongs to another project", **ids)
        return
    try:
        hinted = _fetch_own_hinted_job(context, search.provider, attempt)
    except (Transient, Misconfigured) as error:
        patience = timedelta(seconds=context.settings.stuck_after_seconds)
        if isinstance(error, ProviderBusy) or not is_absence_conclusive(context, attempt, search.began - patience):
            _search_later(context, attempt, f"In doubt. Could not fetch the job named by a webhook: {error}")
            return
        hinted = None  # Waiting for ever would block the reservation and any deletion.
    if hinted is not None:
        bind_provider_job(context, attempt.job_id, attempt.attempt_id, hinted)
    elif attempt.attempt_id in search.proven_absent:
        outcome = _send_again(context, attempt)
        if not outcome and is_in_doubt(current := outcome.snapshot.get(attempt.attempt_id)):
            postpone(current, context.clock())  # A webhook has named a provider job meanwhile.
    else:
        _search_later(context, attempt, None, first_s=1.0, max_s=30.0)


def _send_again(context: Context, attempt: Attempt) -> Outcome:
    """End an attempt that the provider's list lacks, and retry its job.

    An old one may have been billed and dropped from the list. Its cost is assumed, which records a discrepancy.
    """
    assert attempt.submitted_at is not None
    snapshot = get_snapshot(attempt.job_id)
    if context.clock() - attempt.submitted_at < LISTED_FOR:
        why = "not in the provider's job list"
        return retry_job(context, snapshot, attempt, AttemptState.NEVER_MADE, Bill(ZERO), why=why)
    why = "too old for the provider's job list, so it may have been billed"
    return retry_job(context, snapshot, attempt, AttemptState.CANCELLED, Bill(None), why=why)


def fetch_hinted_job(provider: Provider, attempt: Attempt, instance: str) -> ProviderJob | None:
    """Return the provider job that only a webhook named, if it exists and is tagged with the attempt's job.

    Raises Transient or Misconfigured if the provider is unavailable.
    """
    if attempt.hinted_job_id is None or attempt.provider_job_id is not None or attempt.base_url != provider.base_url:
        return None
    try:
        provider_job = provider.get(attempt.hinted_job_id)
    except ProviderRejected, NotFound:
        return None
    tags = provider_job.tags
    return provider_job if tags.instance == instance and tags.job_id == attempt.job_id else None


def _fetch_own_hinted_job(context: Context, provider: Provider, attempt: Attempt) -> ProviderJob | None:
    hinted = fetch_hinted_job(provider, attempt, context.instance)
    return hinted if hinted is not None and hinted.tags.match(context.instance, attempt.attempt_id) else None


def _search_later(
    context: Context, attempt: Attempt, message: str | None, *, first_s: float = 2.0, max_s: float = 300.0
) -> None:
    """Schedule another search. `message` says why this one was not possible, if so."""
    job = attempt.job
    if message is not None and is_overdue(context, attempt, OPERATOR_WAIT.total_seconds()):
        # The doubt cannot be resolved. The job is not sent again, and its reservation is assumed to be spent.
        error = DocumentRefused(f"Gave up after {OPERATOR_WAIT.days} days. {message}", reason="no_result")
        event = events.AttemptEnded(
            attempt_id=attempt.attempt_id,
            before=AttemptState.IN_DOUBT,
            ended=AttemptState.CANCELLED,
            why=str(error),
            cost=None,
            error=error,
        )
        apply(context, job.job_id, event)
    elif job.state in FINAL:
        due_at = context.retry_at(attempt.tries, first_s=first_s, max_s=max_s)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
    else:
        records.postpone(job, context.retry_at(job.tries, first_s=first_s, max_s=max_s), message=message)


def postpone(attempt: Attempt, due_at: datetime) -> None:
    """Move the next check without counting a retry. Once a job has ended, its attempt carries the due time."""
    if attempt.job.state in FINAL:
        attempts.set_attempt(attempt, due_at=due_at)
    else:
        records.postpone(attempt.job, due_at, counts=False)
