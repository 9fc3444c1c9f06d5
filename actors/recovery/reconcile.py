"""One listing of the provider's jobs that answers many questions: who is in doubt, who is silent, and what is astray.

A question about one job is one call. When many are due, a listing of all of them is a few, and each row carries the
ids that we sent. The same listing is compared with what is on record: a job with our mark that we don't know as paid
is adopted by the document that it was made for, or cancelled, and reported.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Final
from uuid import UUID

from actors.context import LEASE, Services, log
from actors.recovery.in_doubt import (
    bind,
    has_its_key,
    hold_on,
    is_our_project,
    is_proof,
    listed_since,
    look_later,
    made_since,
    not_listed,
)
from actors.recovery.leases import Lease
from actors.recovery.orphans import look_at_stray
from actors.recovery.poison import about
from actors.recovery.search_lease import Turn, next_try, turn_at_list
from actors.results.deadlines import is_overdue, start_timeout
from actors.results.ingest import ask_later
from domain.errors import CallRefused, Misconfigured, OddAnswer, ParsegateError, Transient
from domain.job.states import AttemptState, JobState, Provenance
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus
from models.jobs import attempts, records
from models.jobs.schedule import Searcher, asking_nudge_came, claim_asking, claim_round, release_round, renew_round
from models.recovery import checkpoint
from models.recovery.checkpoint import Round
from models.recovery.sent_attempts import newest_sent, were_sent_since
from models.tables import Attempt, Job

MOST: Final = 1000
"""How many are asked about with one listing."""
ROWS_A_PAGE: Final = 20
"""What a page of the list may have at least: so many jobs must be asked about before a page is worth its call."""
SIFTED: Final = 200
"""So many rows of the list are compared with the record at a time: it may have all that is in flight."""
_ALONE: Final[Mapping[str, str]] = {
    JobState.IN_DOUBT: "search_in_doubt",
    JobState.PARSING: "ingest_result",
}
_BEST_FIRST: Final = (JobStatus.COMPLETED, JobStatus.RUNNING, JobStatus.PENDING, JobStatus.FAILED, JobStatus.CANCELLED)
"""Of several that were made for a document it adopts the first."""


@dataclass(frozen=True)
class Asked:
    """Somebody about whom the list is asked."""

    job: Job
    attempt: Attempt

    @property
    def is_in_doubt(self) -> bool:
        """Whether only the list can tell of it; the others have an id to be asked for by."""
        return self.attempt.state == AttemptState.IN_DOUBT


def reconcile(services: Services) -> None:
    """List the provider's jobs once, for everybody who is due, and for what we don't know of. Repeating it is harmless.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    began, provider = services.clock(), services.provider
    asking_nudge_came(began)
    asked = _take_those_due(services, provider, began)
    if provider is None:
        return
    coming = checkpoint.next_round(began, timedelta(seconds=services.settings.doubt_seconds))
    this = coming if coming is not None and coming.at <= began and claim_round(services.clock(), LEASE) else None
    since = min((listed_since(one.attempt) for one in asked if one.is_in_doubt), default=None)
    with turn_at_list(services, Searcher.AWAITED, since) as turn:
        if turn.must_wait:
            asked = _without_doubtful(services, asked)
        if asked or this is not None:
            _list(services, provider, asked, this, began, turn)
    if this is not None:
        release_round(services.clock())


def _take_those_due(services: Services, provider: LlamaParseClient | None, now: datetime) -> list[Asked]:
    """Claim who is due; whoever a listing would not help is looked at alone."""
    shared, alone = list[Asked](), list[Job]()
    for job_id in claim_asking(now, now + LEASE, MOST):
        job, attempt = records.get_job(job_id), attempts.attempt_under_way(job_id)
        if provider is not None and attempt is not None and _is_listed(services, provider, attempt):
            shared.append(Asked(job, attempt))
        else:
            alone.append(job)
    _ask_alone(services, alone)
    return _together(services, shared)


def _without_doubtful(services: Services, asked: Sequence[Asked]) -> list[Asked]:
    """Those in doubt wait for the next turn at the list; the others need none."""
    doubtful = [one.job for one in asked if one.is_in_doubt]
    due_at = next_try(services.clock(), waiting=len(doubtful))
    for job in doubtful:
        records.postpone(job, due_at, counts=False)
    return _together(services, [one for one in asked if not one.is_in_doubt])


def _together(services: Services, asked: list[Asked]) -> list[Asked]:
    """All of them if a listing is worth it; otherwise each is looked at alone."""
    if _is_worth_it(asked):
        return asked
    _ask_alone(services, [one.job for one in asked])
    return []


def _ask_alone(services: Services, alone: Sequence[Job]) -> None:
    for job in alone:
        if job.state in _ALONE:
            services.nudge(_ALONE[job.state], job_id=job.job_id)


def _is_listed(services: Services, provider: LlamaParseClient, attempt: Attempt) -> bool:
    """True if the provider's list may have it; one that is stuck must be looked at more closely."""
    if attempt.provenance != Provenance.REAL or attempt.submitted_at is None or attempt.base_url != provider.base_url:
        return False
    if attempt.state == AttemptState.SENT:
        return not attempt.borrowed and not is_overdue(services, attempt)
    # Of another key's project the whole list would be read in vain, each time.
    return attempt.state == AttemptState.IN_DOUBT and has_its_key(provider, attempt)


def _is_worth_it(asked: Sequence[Asked]) -> bool:
    """Each that is in doubt would need a listing of its own; the others one call each."""
    if not asked:
        return False
    doubtful = sum(one.is_in_doubt for one in asked)
    rows = were_sent_since(min(listed_since(one.attempt) for one in asked))
    return doubtful > 1 or len(asked) > 1 + rows / ROWS_A_PAGE


def _list(
    services: Services,
    provider: LlamaParseClient,
    asked: Sequence[Asked],
    this: Round | None,
    began: datetime,
    turn: Turn,
) -> None:
    left = {str(one.attempt.attempt_id): one for one in asked}
    starts = [listed_since(one.attempt) for one in asked] + ([] if this is None else [this.since])
    lease = Lease(services.clock, partial(_extend, left, this), turn.extend)
    try:
        strays = _look_for(services, provider, left, min(starts), lease)
        doubtful = [one.attempt for one in left.values() if one.is_in_doubt]
        is_proved = any(is_proof(services, attempt, began) for attempt in doubtful)
        proving = list(map(listed_since, doubtful)) if is_proved else []
        proving += [this.since] if this is not None and this.restored_at is not None else []
        if proving:
            strays |= _look_for(services, provider, left, min(proving), lease)  # it takes two: see `is_proof`
        is_ours = this is None or this.restored_at is None or _has_the_gap(provider, strays, this.restored_at)
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not list the provider's jobs", asked=len(asked), error=str(error))
        for one in left.values():
            _not_answered(services, one, error)
        return
    for one in left.values():
        with about(one.job.job_id):
            _missing(services, provider, one, began)
    found = sorted(_unknown(list(strays.values())), key=lambda made: _BEST_FIRST.index(made.status))
    done = [look_at_stray(services, made) for made in found]
    if not is_ours:
        log.error(
            "sending paused after a restore, API key belongs to another project: "
            "set the original key or run 'parsegate db restored --undo'"
        )
    elif this is not None:
        checkpoint.round_ended(began, all_stopped=all(done))


def _extend(left: Mapping[str, Asked], this: Round | None, until: datetime) -> None:
    """Nobody else lists for these, nor for the round, before `until`."""
    for one in left.values():
        records.postpone(one.job, until, counts=False)
    if this is not None:
        renew_round(until - LEASE)


def _has_the_gap(provider: LlamaParseClient, listed: Mapping[str, ProviderJob], restored_at: datetime) -> bool:
    """False if the list can't have what an older copy lacks: it is of another project than was paid in, or elsewhere.

    Args:
        listed: of each project, jobs with our mark that nobody asked about.
        restored_at: since when the database is an older copy.
    """
    newest = newest_sent(restored_at)
    if newest is None:
        return True
    if newest.base_url != provider.base_url:
        return False
    return is_our_project(provider, newest) or any(made.project_id == newest.project_id for made in listed.values())


def _look_for(
    services: Services, provider: LlamaParseClient, left: dict[str, Asked], since: datetime, lease: Lease
) -> dict[str, ProviderJob]:
    """List the provider's jobs, and take out of `left` who is among them.

    Returns:
        By their ids, other jobs with our mark: at least all unknown ones, and one of each project.
    """
    unknown, unsifted, by_project = list[ProviderJob](), list[ProviderJob](), dict[object, ProviderJob]()
    for made in lease.over(made_since(provider, since, services.clock())):
        said = made.user_metadata or {}
        if said.get("parsegate_instance") != services.instance:
            continue
        one = left.get(said.get("parsegate_attempt", ""))
        if one is not None and one.attempt.provider_job_id in (None, made.id):
            del left[str(one.attempt.attempt_id)]
            with about(one.job.job_id):
                _listed(services, one, made)
        else:
            by_project[made.project_id] = made
            unsifted.append(made)
        if len(unsifted) >= SIFTED:
            unknown += _unknown(unsifted)
            unsifted.clear()
    return {made.id: made for made in (*unknown, *unsifted, *by_project.values())}


def _listed(services: Services, one: Asked, made: ProviderJob) -> None:
    if one.is_in_doubt:
        bind(services, one.job.job_id, one.attempt.attempt_id, made)
    if made.status.is_final:
        services.nudge("ingest_result", job_id=one.job.job_id)
    elif one.attempt.state == AttemptState.SENT:
        ask_later(services, one.job, start_timeout(services, one.job, one.attempt, made.status), None)


def _not_answered(services: Services, one: Asked, error: ParsegateError) -> None:
    if one.is_in_doubt:
        look_later(services, one.job, one.attempt, f"In doubt. Could not list the provider's jobs: {error}")
    elif isinstance(error, OddAnswer):
        # It may be another one's row that can't be read, each time anew.
        services.nudge("ingest_result", job_id=one.job.job_id)
    else:
        due_at = services.retry_at(one.job.tries)  # see `actors.results.ingest`
        ask_later(services, one.job, one.attempt, f"Will poll again: {error}", due_at=due_at)


def _missing(services: Services, provider: LlamaParseClient, one: Asked, began: datetime) -> None:
    """Complete listings do not have it."""
    if not one.is_in_doubt:
        # Lists lag: whoever has its id asks for it by that.
        services.nudge("ingest_result", job_id=one.job.job_id)
        return
    try:
        is_ours = is_our_project(provider, one.attempt)
    except (Transient, Misconfigured) as error:
        _not_answered(services, one, error)
        return
    if is_ours:
        not_listed(services, one.job, one.attempt, began)
    else:
        hold_on(services, one.job, one.attempt)


def _unknown(made: Sequence[ProviderJob]) -> list[ProviderJob]:
    """Those that no attempt is known to have made."""
    ids = {job.id: _uuid((job.user_metadata or {}).get("parsegate_attempt")) for job in made}
    known = attempts.by_ids([attempt_id for attempt_id in ids.values() if attempt_id is not None])
    return [job for job in made if not _is_known(job, known.get(ids[job.id] or UUID(int=0)))]


def _is_known(made: ProviderJob, attempt: Attempt | None) -> bool:
    # Of one that is being sent the answer may be on its way.
    return attempt is not None and (attempt.provider_job_id == made.id or attempt.state == AttemptState.SUBMITTING)


def _uuid(text: str | None) -> UUID | None:
    try:
        return None if text is None else UUID(text)
    except ValueError:
        return None
