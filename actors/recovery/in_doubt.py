"""Attempts in doubt: the paid call may have had its effect, so it is looked for, and never simply repeated."""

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
"""Seconds after which a paid call that was not heard of again counts as in doubt; above the client's own deadline."""
LIST_MARGIN: Final = timedelta(hours=1)
"""How far beyond the time in question, on both sides, the list is searched."""
ONE_DAY: Final = timedelta(days=1)


def bind_provider_job(
    services: Context, job_id: UUID, attempt_id: UUID, provider_job: ProviderJob, *, borrowed: bool = False
) -> bool:
    """The provider's job of an attempt is known: the attempt is sent, and its job is parsing.

    Args:
        borrowed: it is an earlier job from the provider's cache (`actors.results.ownership`).

    Returns:
        False if that was known already, or the attempt was given up in the meantime, or, as far as the database knows,
        was never sent.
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
            # Nobody waits for it any more: it is looked at now, and stopped there.
            due_at=now if job.state in FINAL else attempt.due_at,
        )
        if job.state in {JobState.SUBMITTING, JobState.IN_DOUBT}:
            # Its event has come, or would have: the provider tells only once.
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
    """The provider made a job for an attempt that was given up: it is put on record once, and stopped there.

    If that fails, the next comparison with the provider's list tries again (`actors.recovery.orphans`).
    """
    record_surplus(services, attempt, provider_job)
    if not provider_job.status.is_final:
        after_commit(lambda: cancel_provider_job(services.provider, provider_job.id))


def record_surplus(services: Context, attempt: Attempt, provider_job: ProviderJob) -> None:
    """Put on record that the provider made a job for an attempt that was given up, and have it asked what that cost.

    Call it in a transaction that owns the job.
    """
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
    """Ask the provider that an attempt was sent to to stop a job that nobody waits for; it may refuse.

    A borrowed job is left alone: its creator may still want it.
    """
    if not attempt.borrowed:
        cancel_provider_job(provider_for(services, attempt), provider_job_id)


def cancel_provider_job(provider: LlamaParseClient | None, provider_job_id: str) -> bool:
    """Stop a job that nobody waits for; False if the provider can't be asked now. What it refuses to stop goes on."""
    if provider is None:
        return False
    try:
        provider.cancel_job(provider_job_id)
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not cancel provider job", provider_job_id=provider_job_id, error=str(error))
        return isinstance(error, CallRefused)
    return True


def mark_in_doubt(services: Context, job_id: UUID, attempt_id: UUID, *, why: str) -> None:
    """The paid call's answer is lost: it may have made a job."""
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
    """At the start of the only process of an installation: whatever was under way in the last one is due now.

    A paid call that was under way is in doubt at once, since nobody else can still be making it.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    for attempt in attempts.submitting():
        mark_in_doubt(services, attempt.job_id, attempt.attempt_id, why="the process stopped during the create request")
    end_all_calls(services.clock())
    with transaction():
        for searcher in Searcher:
            release_list(searcher, services.clock())
    wake_all(services.clock())


def search_in_doubt(services: Context, job_id: UUID) -> None:
    """Look for a doubtful attempt among the provider's jobs; pay again only when it is proved that none was made.

    Proof are two complete listings without it that began after the time in which a slow request could still land
    (`PARSEGATE_DOUBT_SECONDS`). While the list can't be had, the attempt is held.

    Raises:
        StoreUnavailable: our own database can't be used now.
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
    """True unless the attempt is known to have been sent with another key."""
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
        # What the list has of the time in which it was most likely made: that grows with no further document.
        likely = provider.iterate_jobs(
            created_on_or_after=search_start(attempt), created_on_or_before=_likely_end(services, attempt)
        )
        provider_job = _find(services, attempt, lease.renewing(likely))
        same_project = provider_job is not None or is_same_project(provider, attempt)
        if provider_job is None and same_project and is_absence_conclusive(services, attempt, began):
            for _ in range(2):  # see `is_proof`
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
    """The list can't be had: the attempt is held, unless an event has named its job."""
    assert services.provider is not None, "it has just been asked"
    with suppress(Transient, Misconfigured):
        provider_job = fetch_hinted_job(services.provider, attempt, services.instance)
        if provider_job is not None and is_job_of_attempt(services, attempt, provider_job):
            bind_provider_job(services, job.job_id, attempt.attempt_id, provider_job)
            return
    search_later(services, job, attempt, f"In doubt. Could not list the provider's jobs: {error}")


def wait_for_original_key(services: Context, job: Job, attempt: Attempt) -> None:
    """The list that can be had is another project's: it proves nothing."""
    message = "In doubt. The API key belongs to another project. Set the key that the job was sent with."
    search_later(services, job, attempt, message)
    log.error(
        "in-doubt search paused, API key belongs to another project",
        job_id=str(job.job_id),
        attempt_id=str(attempt.attempt_id),
    )


def handle_not_listed(services: Context, job: Job, attempt: Attempt, began: datetime) -> None:
    """Complete listings of its project's jobs, the first begun at `began`, have none of a doubtful attempt.

    If they are proof, and no event has named its job, it was never made; otherwise it is looked for again.
    """
    assert services.provider is not None, "it has just been listed"
    try:
        provider_job = fetch_hinted_job(services.provider, attempt, services.instance)
    except (Transient, Misconfigured) as error:
        patience = timedelta(seconds=services.settings.stuck_after_seconds)
        if isinstance(error, ProviderBusy) or not is_absence_conclusive(services, attempt, began - patience):
            search_later(services, job, attempt, f"In doubt. Could not fetch the job named by a webhook: {error}")
            return
        provider_job = None  # it would hold its money, and a deletion, for ever
    if provider_job is not None and is_job_of_attempt(services, attempt, provider_job):
        bind_provider_job(services, job.job_id, attempt.attempt_id, provider_job)
    elif is_absence_conclusive(services, attempt, began):
        _retry_never_made(services, job, attempt)
    else:
        search_later(services, job, attempt, None, first_s=1.0, most_s=30.0)


def _retry_never_made(services: Context, job: Job, attempt: Attempt) -> None:
    """Give an attempt up, unless an event has named a job since it was read: that is asked for first."""
    with records.lock_job(job.job_id):
        if attempts.get_attempt(attempt.attempt_id).told_of != attempt.told_of:
            _postpone(job, attempt, services.clock())
            return
        retry_job(services, job, attempt, AttemptState.NEVER_MADE, Bill(ZERO), why="not in the provider's job list")


def is_absence_conclusive(services: Context, attempt: Attempt, began: datetime) -> bool:
    """True if listings that begin now show that an attempt in doubt made nothing: no slow request could still land.

    It takes two of them. Where pages are counted from the list's beginning, a job that is deleted between two pages
    moves another one from the page that comes to the page that was read.
    """
    assert attempt.submitted_at is not None
    # Since the call was over: until then the provider was at work. A worker that died was at it no longer than that.
    lost_at = min(attempts.in_doubt_since(attempt), attempt.submitted_at + timedelta(seconds=MAX_CREATE_CALL_S))
    return began >= lost_at + timedelta(seconds=services.settings.doubt_seconds)


def search_later(
    services: Context, job: Job, attempt: Attempt, message: str | None, *, first_s: float = 2.0, most_s: float = 300.0
) -> None:
    """Search again later; a job that was cancelled has ended, and only its attempt is due.

    Args:
        message: why the search was not possible, if it was not.
    """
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
    """From when on the provider's list has the job of an attempt that was sent."""
    assert attempt.submitted_at is not None
    # The provider's own time, unless it lies ahead of ours: then a filter by it would hide the very job. It was told at
    # the upload, which may be long ago.
    provider_time = max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at - ONE_DAY)
    return min(provider_time, attempt.submitted_at) - LIST_MARGIN


def _likely_end(services: Context, attempt: Attempt) -> datetime:
    """Until when it should be there. It is no proof that it is not: a provider that was ill may have made it later."""
    assert attempt.submitted_at is not None
    max_delay = timedelta(seconds=MAX_CREATE_CALL_S + services.settings.doubt_seconds)
    return max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at) + max_delay + LIST_MARGIN


def list_jobs_since(provider: LlamaParseClient, since: datetime, now: datetime) -> Iterator[ProviderJob]:
    """All that the provider's list has from a moment on, a day at a time: the client reads no list without end."""
    while now - since > ONE_DAY + 2 * LIST_MARGIN:
        yield from provider.iterate_jobs(created_on_or_after=since, created_on_or_before=since + ONE_DAY)
        since += ONE_DAY
    yield from provider.iterate_jobs(created_on_or_after=since)


def _postpone(job: Job, attempt: Attempt, due_at: datetime) -> None:
    """Let the clock leave it alone until then, while it is searched for or waits for that; it is no try."""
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
    """True unless the key was changed for one of another project, whose list proves nothing about this attempt.

    With the same key it is the same project. With another one, the file that the attempt was for must be there.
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
    """True if the provider's job carries this attempt's id and this installation's."""
    metadata = provider_job.user_metadata or {}
    return (
        metadata.get("parsegate_attempt") == str(attempt.attempt_id)
        and metadata.get("parsegate_instance") == services.instance
    )


def poll_delay_s(services: Context, attempt: Attempt, tries: int) -> float:
    """Seconds until a silent job is asked for: a webhook is given time; without webhooks it is asked for soon."""
    settings = services.settings
    # A borrowed job sends its webhooks to its creator.
    has_webhooks = settings.public_url is not None and not attempt.borrowed
    first = float(settings.poll_after_seconds) if has_webhooks else 2.0
    return float(min(first * 2.0 ** min(tries, 20), max(first, 300.0)))


def next_poll_at(services: Context, attempt: Attempt, tries: int) -> datetime:
    """When a silent job is asked for next (UTC): after `poll_wait_s`, and at the latest when it begins to be stuck."""
    poll_at, stuck_at = services.after(poll_delay_s(services, attempt, tries)), deadline_of(services, attempt)
    return min(poll_at, stuck_at) if stuck_at is not None and stuck_at > services.clock() else poll_at
