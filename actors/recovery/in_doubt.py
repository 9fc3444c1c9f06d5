"""Attempts in doubt: the paid call may have had its effect, so it is looked for, and never simply repeated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Final
from uuid import UUID

from actors.admission.admit import hold
from actors.context import LEASE, Services, log
from actors.recovery.leases import Lease
from actors.recovery.search_lease import Turn, next_try_alone, turn_at_list
from actors.recovery.webhook_hints import find_told
from actors.results.deadlines import OPERATOR_WAIT, deadline_of, is_overdue
from actors.results.settlement import provider_for
from actors.steps.finish import fail_job, tell_webhooks
from actors.steps.retry import try_again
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

PAID_CALL_S: Final = 150.0
"""Seconds after which a paid call that was not heard of again counts as in doubt; above the client's own deadline."""
LIST_MARGIN: Final = timedelta(hours=1)
"""How far beyond the time in question, on both sides, the list is searched."""
A_DAY: Final = timedelta(days=1)


def bind(services: Services, job_id: UUID, attempt_id: UUID, made: ProviderJob, *, borrowed: bool = False) -> bool:
    """The provider's job of an attempt is known: the attempt is sent, and its job is parsing.

    Args:
        borrowed: it is an earlier job from the provider's cache (`actors.results.ownership`).

    Returns:
        False if that was known already, or the attempt was given up in the meantime, or, as far as the database knows,
        was never sent.
    """
    now = services.clock()
    with records.owning(job_id) as job:
        attempt = attempts.get_attempt(attempt_id)
        before = AttemptState(attempt.state)
        if before not in {AttemptState.SUBMITTING, AttemptState.IN_DOUBT}:
            if attempt.provider_job_id != made.id and before != AttemptState.OPEN and not borrowed:
                report_surplus(services, attempt, made)
            return False
        attempts.step_attempt(
            attempt,
            before,
            AttemptState.SENT,
            why=made.id,
            now=now,
            provider_job_id=made.id,
            project_id=made.project_id,
            borrowed=borrowed,
            # Nobody waits for it any more: it is looked at now, and stopped there.
            due_at=now if job.state in FINAL else attempt.due_at,
        )
        if job.state in {JobState.SUBMITTING, JobState.IN_DOUBT}:
            # Its event has come, or would have: the provider tells only once.
            is_told = borrowed or made.status.is_final or attempt.told_of == made.id
            records.step(
                job_id,
                JobState(job.state),
                JobState.PARSING,
                who="provider",
                why="served from the provider's cache" if borrowed else f"provider job {made.id} created",
                now=now,
                due_at=services.after(1.0) if is_told else next_poll(services, attempt, 0),
                message=None,
            )
            if job.has_webhooks:
                tell_webhooks(services, records.get_job(job_id))
    return True


def report_surplus(services: Services, attempt: Attempt, made: ProviderJob) -> None:
    """The provider made a job for an attempt that was given up: it is put on record once, and stopped there.

    If that fails, the next comparison with the provider's list tries again (`actors.recovery.orphans`).
    """
    record_surplus(services, attempt, made)
    if not made.status.is_final:
        after_commit(lambda: stop(services.provider, made.id))


def record_surplus(services: Services, attempt: Attempt, made: ProviderJob) -> None:
    """Put on record that the provider made a job for an attempt that was given up, and have it asked what that cost.

    Call it in a transaction that owns the job.
    """
    if any(known.provider_job_id == made.id and not known.borrowed for known in attempts.attempts_of(attempt.job_id)):
        return
    words, now = f"the provider created job {made.id} for an abandoned attempt", services.clock()
    services.events.report_drift(attempt, DriftKind.SURPLUS, None, now=now, explanation=words)
    base_url = attempt.base_url if services.provider is None else services.provider.base_url
    surplus = attempts.add_surplus(attempt, made.id, base_url, made.project_id, why=words, now=now)
    job = records.get_job(attempt.job_id)
    hold(services, surplus, job)
    reopen_erasure(job.document_id, now)


def cancel_at_provider(services: Services, attempt: Attempt, provider_job_id: str) -> None:
    """Ask the provider that an attempt was sent to to stop a job that nobody waits for; it may refuse.

    A borrowed job is left alone: its creator may still want it.
    """
    if not attempt.borrowed:
        stop(provider_for(services, attempt), provider_job_id)


def stop(provider: LlamaParseClient | None, provider_job_id: str) -> bool:
    """Stop a job that nobody waits for; False if the provider can't be asked now. What it refuses to stop goes on."""
    if provider is None:
        return False
    try:
        provider.cancel_job(provider_job_id)
    except (Transient, Misconfigured, CallRefused) as refused:
        log.warning("could not cancel provider job", provider_job_id=provider_job_id, error=str(refused))
        return isinstance(refused, CallRefused)
    return True


def into_doubt(services: Services, job_id: UUID, attempt_id: UUID, *, why: str) -> None:
    """The paid call's answer is lost: it may have made a job."""
    now = services.clock()
    with records.owning(job_id):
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


def recover(services: Services) -> None:
    """At the start of the only process of an installation: whatever was under way in the last one is due now.

    A paid call that was under way is in doubt at once, since nobody else can still be making it.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    for attempt in attempts.being_sent():
        into_doubt(services, attempt.job_id, attempt.attempt_id, why="the process stopped during the create request")
    end_all_calls(services.clock())
    with transaction():
        for searcher in Searcher:
            release_list(searcher, services.clock())
    wake_all(services.clock())


def search_in_doubt(services: Services, job_id: UUID) -> None:
    """Look for a doubtful attempt among the provider's jobs; pay again only when it is proved that none was made.

    Proof are two complete listings without it that began after the time in which a slow request could still land
    (`PARSEGATE_DOUBT_SECONDS`). While the list can't be had, the attempt is held.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    job, attempt = records.find_job(job_id), attempts.attempt_under_way(job_id)
    if job is None or attempt is None or attempt.submitted_at is None:
        return
    if attempt.state == AttemptState.SUBMITTING:
        if services.clock() < attempt.submitted_at + timedelta(seconds=PAID_CALL_S):
            return
        into_doubt(
            services, job_id, attempt.attempt_id, why="the worker that sent the create request stopped responding"
        )
        job, attempt = records.get_job(job_id), attempts.get_attempt(attempt.attempt_id)
    if attempt.state == AttemptState.IN_DOUBT and (job.state == JobState.IN_DOUBT or job.state in FINAL):
        searcher = _searcher(services, job, attempt)
        with turn_at_list(services, searcher, listed_since(attempt)) as turn:
            if turn.must_wait:
                _put_off(job, attempt, next_try_alone(services, searcher))
            else:
                _search(services, job, attempt, turn)


def has_its_key(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """True unless the attempt is known to have been sent with another key."""
    return attempt.key_id in {None, provider.key_id}


def _searcher(services: Services, job: Job, attempt: Attempt) -> Searcher:
    same_key = services.provider is not None and has_its_key(services.provider, attempt)
    return Searcher.AWAITED if same_key and job.state not in FINAL else Searcher.OTHER


def _search(services: Services, job: Job, attempt: Attempt, turn: Turn) -> None:
    assert attempt.submitted_at is not None
    provider, began = services.provider, services.clock()
    if provider is None or attempt.base_url != provider.base_url:
        message = f"The attempt is in doubt at {attempt.base_url}, but this worker is not configured for that provider."
        look_later(services, job, attempt, message)
        return
    _put_off(job, attempt, began + LEASE)
    lease = Lease(services.clock, partial(_put_off, job, attempt), turn.extend)
    try:
        # What the list has of the time in which it was most likely made: that grows with no further document.
        likely = provider.iterate_jobs(
            created_on_or_after=listed_since(attempt), created_on_or_before=_listed_until(services, attempt)
        )
        made = _find(services, attempt, lease.over(likely))
        same_project = made is not None or is_our_project(provider, attempt)
        if made is None and same_project and is_proof(services, attempt, began):
            for _ in range(2):  # see `is_proof`
                made = made or _find(services, attempt, lease.over(made_since(provider, listed_since(attempt), began)))
    except (Transient, Misconfigured, CallRefused) as error:
        _without_list(services, job, attempt, error)
        return
    if not same_project:
        hold_on(services, job, attempt)
        return
    if made is not None:
        bind(services, job.job_id, attempt.attempt_id, made)
    else:
        not_listed(services, job, attempt, began)


def _without_list(services: Services, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """The list can't be had: the attempt is held, unless an event has named its job."""
    assert services.provider is not None, "it has just been asked"
    with suppress(Transient, Misconfigured):
        made = find_told(services.provider, attempt, services.instance)
        if made is not None and is_ours(services, attempt, made):
            bind(services, job.job_id, attempt.attempt_id, made)
            return
    look_later(services, job, attempt, f"In doubt. Could not list the provider's jobs: {error}")


def hold_on(services: Services, job: Job, attempt: Attempt) -> None:
    """The list that can be had is another project's: it proves nothing."""
    message = "In doubt. The API key belongs to another project. Set the key that the job was sent with."
    look_later(services, job, attempt, message)
    log.error(
        "in-doubt search paused, API key belongs to another project",
        job_id=str(job.job_id),
        attempt_id=str(attempt.attempt_id),
    )


def not_listed(services: Services, job: Job, attempt: Attempt, began: datetime) -> None:
    """Complete listings of its project's jobs, the first begun at `began`, have none of a doubtful attempt.

    If they are proof, and no event has named its job, it was never made; otherwise it is looked for again.
    """
    assert services.provider is not None, "it has just been listed"
    try:
        made = find_told(services.provider, attempt, services.instance)
    except (Transient, Misconfigured) as error:
        patience = timedelta(seconds=services.settings.stuck_after_seconds)
        if isinstance(error, ProviderBusy) or not is_proof(services, attempt, began - patience):
            look_later(services, job, attempt, f"In doubt. Could not fetch the job named by a webhook: {error}")
            return
        made = None  # it would hold its money, and a deletion, for ever
    if made is not None and is_ours(services, attempt, made):
        bind(services, job.job_id, attempt.attempt_id, made)
    elif is_proof(services, attempt, began):
        _never_made(services, job, attempt)
    else:
        look_later(services, job, attempt, None, first_s=1.0, most_s=30.0)


def _never_made(services: Services, job: Job, attempt: Attempt) -> None:
    """Give an attempt up, unless an event has named a job since it was read: that is asked for first."""
    with records.owning(job.job_id):
        if attempts.get_attempt(attempt.attempt_id).told_of != attempt.told_of:
            _put_off(job, attempt, services.clock())
            return
        try_again(services, job, attempt, AttemptState.NEVER_MADE, Bill(ZERO), why="not in the provider's job list")


def is_proof(services: Services, attempt: Attempt, began: datetime) -> bool:
    """True if listings that begin now show that an attempt in doubt made nothing: no slow request could still land.

    It takes two of them. Where pages are counted from the list's beginning, a job that is deleted between two pages
    moves another one from the page that comes to the page that was read.
    """
    assert attempt.submitted_at is not None
    # Since the call was over: until then the provider was at work. A worker that died was at it no longer than that.
    lost_at = min(attempts.in_doubt_since(attempt), attempt.submitted_at + timedelta(seconds=PAID_CALL_S))
    return began >= lost_at + timedelta(seconds=services.settings.doubt_seconds)


def look_later(
    services: Services, job: Job, attempt: Attempt, message: str | None, *, first_s: float = 2.0, most_s: float = 300.0
) -> None:
    """Search again later; a job that was cancelled has ended, and only its attempt is due.

    Args:
        message: why the search was not possible, if it was not.
    """
    if message is not None and is_overdue(services, attempt, OPERATOR_WAIT.total_seconds()):
        _stop_searching(services, attempt, message)
    elif job.state in FINAL:
        due_at = services.retry_at(attempt.tries, first_s=first_s, most_s=most_s)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
    else:
        records.postpone(job, services.retry_at(job.tries, first_s=first_s, most_s=most_s), message=message)


def _stop_searching(services: Services, attempt: Attempt, message: str) -> None:
    """Fail a job whose doubt cannot be resolved. It is not sent again, and its reservation is assumed to be spent."""
    now = services.clock()
    error = DocumentRefused(f"Gave up after {OPERATOR_WAIT.days} days. {message}", reason="no_result")
    with records.owning(attempt.job_id) as job:
        ended = AttemptState.CANCELLED
        if attempts.step_attempt(attempt, AttemptState.IN_DOUBT, ended, why=str(error), now=now, due_at=now):
            fail_job(services, job, error, who="parsegate")


def listed_since(attempt: Attempt) -> datetime:
    """From when on the provider's list has the job of an attempt that was sent."""
    assert attempt.submitted_at is not None
    # The provider's own time, unless it lies ahead of ours: then a filter by it would hide the very job. It was told at
    # the upload, which may be long ago.
    there = max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at - A_DAY)
    return min(there, attempt.submitted_at) - LIST_MARGIN


def _listed_until(services: Services, attempt: Attempt) -> datetime:
    """Until when it should be there. It is no proof that it is not: a provider that was ill may have made it later."""
    assert attempt.submitted_at is not None
    lands = timedelta(seconds=PAID_CALL_S + services.settings.doubt_seconds)
    return max(attempt.provider_date or attempt.submitted_at, attempt.submitted_at) + lands + LIST_MARGIN


def made_since(provider: LlamaParseClient, since: datetime, now: datetime) -> Iterator[ProviderJob]:
    """All that the provider's list has from a moment on, a day at a time: the client reads no list without end."""
    while now - since > A_DAY + 2 * LIST_MARGIN:
        yield from provider.iterate_jobs(created_on_or_after=since, created_on_or_before=since + A_DAY)
        since += A_DAY
    yield from provider.iterate_jobs(created_on_or_after=since)


def _put_off(job: Job, attempt: Attempt, due_at: datetime) -> None:
    """Let the clock leave it alone until then, while it is searched for or waits for that; it is no try."""
    if job.state in FINAL:
        attempts.set_attempt(attempt, due_at=due_at)
    else:
        records.postpone(job, due_at, counts=False)


def _find(services: Services, attempt: Attempt, listed: Iterable[ProviderJob]) -> ProviderJob | None:
    for made in listed:
        if is_ours(services, attempt, made):
            return made
    return None


def is_our_project(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """True unless the key was changed for one of another project, whose list proves nothing about this attempt.

    With the same key it is the same project. With another one, the file that the attempt was for must be there.
    """
    if has_its_key(provider, attempt):
        return True
    if attempt.file_id is None:
        return False
    try:
        return provider.get_file(attempt.file_id).project_id == attempt.project_id
    except CallRefused:
        return False


def is_ours(services: Services, attempt: Attempt, made: ProviderJob) -> bool:
    """True if the provider's job carries this attempt's id and this installation's."""
    said = made.user_metadata or {}
    return (
        said.get("parsegate_attempt") == str(attempt.attempt_id) and said.get("parsegate_instance") == services.instance
    )


def poll_wait_s(services: Services, attempt: Attempt, tries: int) -> float:
    """Seconds until a silent job is asked for: a webhook is given time; without webhooks it is asked for soon."""
    settings = services.settings
    # A borrowed job sends its webhooks to its creator.
    has_webhooks = settings.public_url is not None and not attempt.borrowed
    first = float(settings.poll_after_seconds) if has_webhooks else 2.0
    return float(min(first * 2.0 ** min(tries, 20), max(first, 300.0)))


def next_poll(services: Services, attempt: Attempt, tries: int) -> datetime:
    """When a silent job is asked for next (UTC): after `poll_wait_s`, and at the latest when it begins to be stuck."""
    poll_at, stuck_at = services.after(poll_wait_s(services, attempt, tries)), deadline_of(services, attempt)
    return min(poll_at, stuck_at) if stuck_at is not None and stuck_at > services.clock() else poll_at
