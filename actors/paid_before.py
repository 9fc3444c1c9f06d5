"""The last look before a document is paid for: what the provider has made of it already is taken instead."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.adoption import WHO, adopt_unknown, look_at_stray, mark_of
from actors.outcome import complete_job, tell_webhooks
from actors.result_ingest import expand_for, is_overdue, parsed_document
from actors.services import LEASE, Services
from actors.told import find_told
from domain.documents import ParsedDocument
from domain.errors import CallRefused, NotFound, OddAnswer, ProviderBusy, ProviderUnavailable
from domain.job_state import JobState, Provenance
from domain.money import ZERO
from domain.settlement import Bill
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus, ParseResult
from models import attempts, jobs
from models.changes import find_strays
from models.ledger import release
from models.tables import Attempt, Job

MOST_IN_VAIN: Final = 10
"""How often an earlier result is asked for in vain before the document is paid for again: with the waits between, about
ten minutes."""


def take_what_was_paid(
    services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> bool:
    """Give a reserved job what the provider has made for its document, or for the same work, and nobody took in.

    Args:
        abandoned: see `actors.reuse.find_abandoned`.

    Returns:
        False if there is nothing of that kind, or it came to nothing: then it is to be paid.

    Raises:
        Transient, Misconfigured: the provider can't be asked now.
    """
    return (
        _adopt_told(services, provider, attempt)
        or _adopt_stray(services, provider, job, attempt)
        or _take_paid_result(services, provider, job, attempt, abandoned)
    )


def _adopt_told(services: Services, provider: LlamaParseClient, attempt: Attempt) -> bool:
    """True if an event has named a job that this very attempt made; one of an earlier attempt is put on record."""
    known = attempts.attempts_of(attempt.job_id) if attempt.number > 1 else [attempt]
    told = [one for one in known if one.told_of not in {None, *(other.provider_job_id for other in known)}]
    for one in told:
        try:
            made = find_told(provider, one, services.instance)
        except (ProviderUnavailable, OddAnswer):
            if _is_asked_again(provider, attempt):
                raise
            continue
        if made is not None:
            look_at_stray(services, made)
    return bool(told) and jobs.get_job(attempt.job_id).state != JobState.RESERVED


def _adopt_stray(services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt) -> bool:
    """Adopt what nobody waited for when it was found: a restored copy did not know the order, or it had ended.

    A parse of the same document that failed counts as well, as it would have without the restore, but not for who
    orders it once more on purpose, or if another one may have been completed.
    """
    failed, has_only_failed = list[ProviderJob](), job.redoes is None
    for provider_job_id, said in find_strays(job.document_id, mark_of(job) if job.work_key else None).items():
        is_own = said.get("parsegate_document") == str(job.document_id)
        if not is_own and _was_deleted(said):
            continue
        try:
            answer = _ended(services, provider, job, provider_job_id, since=job.created_at)
            if answer.job.status is JobStatus.FAILED and is_own:
                failed.append(answer.job)
            if answer.job.status is not JobStatus.COMPLETED:
                continue
            has_only_failed = False
            parsed_document(answer, job.tier)
        except (CallRefused, NotFound):
            has_only_failed = False
            continue  # it is gone there, or another project's
        except (ProviderUnavailable, OddAnswer):
            if _is_asked_again(provider, attempt):
                raise
            has_only_failed = False
            continue
        if (is_own or _is_fresh(services, answer.job)) and _adopt(services, job, answer.job):
            return True
    return has_only_failed and any(_adopt(services, job, made) for made in failed)


def _was_deleted(said: Mapping[str, str]) -> bool:
    """True if the document that a stray was made for is deleted here: then the stray is being removed."""
    try:
        found = jobs.latest_job_of(UUID(said.get("parsegate_document", "")))
    except ValueError:
        return False
    return found is not None and found.erased_at is not None


def _is_fresh(services: Services, made: ProviderJob) -> bool:
    """True while another document's result is used again (`PARSEGATE_REUSE_SECONDS`)."""
    return made.created_at is None or made.created_at >= services.after(-services.settings.reuse_seconds)


def _adopt(services: Services, job: Job, made: ProviderJob) -> bool:
    # Not by the document's id alone: that of a lost document may have been given to another one.
    said = made.user_metadata or {}
    is_same = said.get("parsegate_job") == str(job.job_id) or said.get("parsegate_order") == mark_of(job)
    return is_same and adopt_unknown(services, job.job_id, made)


def _take_paid_result(
    services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> bool:
    """Take the result of an earlier attempt that was paid.

    It was completed when its job had ended already, or after a listing had shown that it was never made.
    """
    for paid in _paid_before(services, provider, job, attempt, abandoned):
        if paid.base_url != provider.base_url or paid.provider_job_id is None:
            continue
        try:
            answer = _ended(services, provider, job, paid.provider_job_id, since=paid.submitted_at or job.created_at)
            if answer.job.status is not JobStatus.COMPLETED:
                continue
            parsed = parsed_document(answer, job.tier)
        except (CallRefused, NotFound):
            continue  # it is gone there
        except (ProviderUnavailable, OddAnswer):
            if _is_asked_again(provider, attempt):
                raise
            continue
        return _take(services, job, attempt, parsed, why=f"{paid.provider_job_id} was paid for before")
    return False


def _is_asked_again(provider: LlamaParseClient, attempt: Attempt) -> bool:
    """Count an earlier result that could not be had; False once that has happened too often.

    Its pages may be no more, or this one answer be what the provider can't give.

    Raises:
        Transient, Misconfigured: the provider answers nothing else either, so it does not count.
    """
    assert attempt.file_id is not None, "it is about to be sent"
    with suppress(CallRefused):
        provider.get_file(attempt.file_id)
    attempts.set_attempt(attempt, asked_in_vain=attempt.asked_in_vain + 1)
    return attempt.asked_in_vain + 1 < MOST_IN_VAIN


def _paid_before(
    services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> Iterator[Attempt]:
    """The attempts that may have a job's result: its document's own, then those of abandoned orders of the same work.

    Raises:
        ProviderBusy: it will soon be known whether one of them was made.
    """
    if job.redoes is not None or attempt.number > 1:
        yield from attempts.paid_without_result(job.document_id)
    for other in abandoned:
        if other.provider_job_id is not None:
            yield other
        # What was sent with another key may never be found: to cancel it is how a person lets its twins go on.
        elif other.key_id == provider.key_id and not is_overdue(services, other):
            raise ProviderBusy("an earlier order of the same document may have paid for it, and is looked for")


def _take(services: Services, job: Job, attempt: Attempt, parsed: ParsedDocument, *, why: str) -> bool:
    now = services.clock()
    with jobs.owning(job.job_id):
        if not attempts.begin_ingest(attempt, JobState.RESERVED, who=WHO, why=why, now=now, due_at=now + LEASE):
            return True  # somebody else was faster
        # Whoever dies after this finds no source for the copy, and begins anew (`actors.reuse`).
        attempts.set_attempt(attempt, provenance=Provenance.CACHED, estimate=0)
        release(attempt.attempt_id, now=now, why=why)
        tell_webhooks(services, jobs.get_job(job.job_id))
        job, attempt = jobs.get_job(job.job_id), attempts.get_attempt(attempt.attempt_id)
    complete_job(services, job, attempt, parsed, provenance=Provenance.CACHED, bill=Bill(ZERO, cached=True))
    return True


def _ended(
    services: Services, provider: LlamaParseClient, job: Job, provider_job_id: str, *, since: datetime
) -> ParseResult:
    """What the provider says of an earlier job for the same document, once that has ended, or never does.

    Args:
        since: from when on it is waited for.

    Raises:
        ProviderBusy: it has not ended yet.
    """
    answer = provider.get_job(provider_job_id, expand=expand_for(job.tier))
    patience = timedelta(seconds=services.settings.stuck_after_seconds)
    if not answer.job.status.is_final and services.clock() <= since + patience:
        raise ProviderBusy(f"{provider_job_id} was made for this document, and is being stopped")
    return answer
