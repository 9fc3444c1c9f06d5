"""Jobs at the provider that carry our mark and that we don't know as paid: a document adopts them, or they are stopped.

There are some after a copy of the database was restored, and where an answer that said "not made" was wrong.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.admission import NoRoom, hold, page_price, price_now
from actors.doubt import bind, record_surplus, stop
from actors.outcome import complete_job, tell_webhooks
from actors.result_ingest import expand_for, is_overdue, parsed_document
from actors.services import LEASE, Services, log
from domain.documents import ParsedDocument
from domain.errors import CallRefused, NotFound, OddAnswer, ProviderBusy, ProviderUnavailable
from domain.job_state import AttemptState, JobState, Provenance
from domain.money import ZERO
from domain.reuse import order_mark
from domain.settlement import Bill
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus, ParseResult
from models import attempts, jobs
from models.changes import What, find_strays, is_on_record, record_change
from models.database import savepoint, transaction
from models.erasures import reopen_erasure
from models.ledger import release
from models.tables import Attempt, Job

WHO: Final = "reconciler"
ASKED_FOR: Final = timedelta(minutes=10)
"""How long an earlier result is asked for in vain before the document is paid for again."""
_UNPAID: Final = (JobState.RECEIVED, JobState.DEFERRED, JobState.RESERVED)


class _NotAdopted(Exception):
    """Rolls back what was begun: the job is as it was."""


def look_at_stray(services: Services, made: ProviderJob) -> bool:
    """Adopt a job of the provider's that no attempt is known to have made, or stop it; either is put on record once.

    Returns:
        False if it should be stopped, and the provider can't be asked now.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    said = made.user_metadata or {}
    try:
        attempt = attempts.get_attempt(UUID(said.get("parsegate_attempt", "")))
    except (NotFound, ValueError):
        if _adopt_unknown(services, made):
            return True
        _report(services, made)
        return made.status.is_final or stop(services.provider, made.id)
    if attempt.provider_job_id == made.id:
        return True
    if attempt.state == AttemptState.IN_DOUBT and attempt.provider_job_id is None:
        bind(services, attempt.job_id, attempt.attempt_id, made)
    elif not _adopt(services, attempt, made):
        with jobs.owning(attempt.job_id):
            record_surplus(services, attempt, made)
        return made.status.is_final or stop(services.provider, made.id)
    return True


def adopt_earlier(services: Services, provider: LlamaParseClient, job: Job) -> bool:
    """Adopt what the provider has made for a reserved job's document, and nobody waited for when it was found.

    A restored copy did not know the document, and its sender has ordered it again since. A parse that failed counts as
    well, as it would have without the restore, but not for who orders it once more on purpose, or if another one may
    have been completed.

    Returns:
        False if there is nothing of that kind, or it came to nothing: then it is to be paid.

    Raises:
        Transient, Misconfigured: the provider can't be asked now.
    """
    failed, has_only_failed = list[ProviderJob](), job.redoes is None
    for provider_job_id in find_strays(job.document_id):
        try:
            answer = _ended(services, provider, job, provider_job_id, since=job.created_at)
            if answer.job.status is JobStatus.FAILED:
                failed.append(answer.job)
            if answer.job.status is not JobStatus.COMPLETED:
                continue
            has_only_failed = False
            parsed_document(answer, job.tier)
        except (CallRefused, NotFound, OddAnswer):
            has_only_failed = False
            continue  # it is gone there, or another project's, or its pages are no more
        if _adopt_unknown(services, answer.job):
            return True
    return has_only_failed and any(_adopt_unknown(services, made) for made in failed)


def take_paid_result(
    services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt, abandoned: Sequence[Attempt]
) -> bool:
    """Give a job that is about to be paid for the result of an earlier attempt that was paid, if nobody took that in.

    It was completed when its job had ended already, or after a listing had shown that it was never made.

    Args:
        abandoned: see `actors.reuse.find_abandoned`.

    Raises:
        Transient, Misconfigured: the provider can't be asked now.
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
            if services.clock() < attempt.created_at + ASKED_FOR:
                raise
            continue  # its pages may be no more, or this one answer be what the provider can't give
        return _take(services, job, attempt, parsed, why=f"{paid.provider_job_id} was paid for before")
    return False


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


def _adopt(services: Services, attempt: Attempt, made: ProviderJob) -> bool:
    """True if an attempt that was not sent, as far as we knew, is the one that the provider has made."""
    if attempt.provenance != Provenance.REAL:
        return False
    with jobs.owning(attempt.job_id) as job:
        if not _as_if_sent(services, job, attempt, made):
            return False
        # In the same transaction: who is half adopted would be looked for among jobs that are younger.
        bind(services, attempt.job_id, attempt.attempt_id, made)
    log.warning("adopted", job_id=str(attempt.job_id), provider_job_id=made.id)
    return True


def _as_if_sent(services: Services, job: Job, attempt: Attempt, made: ProviderJob) -> bool:
    """Take a reserved job and its attempt to where they are while the paid call is under way."""
    now, why = services.clock(), f"the provider has made {made.id} already"
    if job.state != JobState.RESERVED or attempt.state != AttemptState.OPEN:
        return False
    with transaction():
        return attempts.step_attempt(
            attempt,
            AttemptState.OPEN,
            AttemptState.SUBMITTING,
            why=why,
            now=now,
            submitted_at=now,
            base_url=None if services.provider is None else services.provider.base_url,
            key_id=None if services.provider is None else services.provider.key_id,
        ) and jobs.step(
            job.job_id, JobState.RESERVED, JobState.SUBMITTING, who=WHO, why=why, now=now, due_at=now, message=None
        )


def _adopt_unknown(services: Services, made: ProviderJob) -> bool:
    """True if a job that was not paid, as far as we know, is the one that this was made for."""
    said = made.user_metadata or {}
    try:
        attempt_id = UUID(said.get("parsegate_attempt", ""))
        job_id = _job_of(UUID(said.get("parsegate_job", "")), UUID(said.get("parsegate_document", "")), said)
    except ValueError:
        return False
    if job_id is None or attempts.by_ids([attempt_id]):
        return False
    try:
        with jobs.owning(job_id) as job:
            attempt = _opened(services, job, attempt_id, made)
            if attempt is None or not _as_if_sent(services, jobs.get_job(job_id), attempt, made):
                raise _NotAdopted
            bind(services, job_id, attempt.attempt_id, made)
    except _NotAdopted:
        return False
    log.warning("adopted", job_id=str(job_id), provider_job_id=made.id)
    return True


def _opened(services: Services, job: Job, attempt_id: UUID, made: ProviderJob) -> Attempt | None:
    """The attempt that made a job of which we knew nothing, with a reservation, in place of one that was not sent."""
    if job.state not in _UNPAID:
        return None
    now, why = services.clock(), f"the provider has made {made.id} already"
    unsent = attempts.attempt_under_way(job.job_id)
    if unsent is not None and not attempts.never_made(unsent, AttemptState.OPEN, why=why, now=now):
        return None
    if job.state != JobState.RESERVED and not jobs.step(
        job.job_id, JobState(job.state), JobState.RESERVED, who=WHO, why=why, now=now, due_at=now, message=None
    ):
        return None
    # What it costs is told with its result; more than is held here is settled as a drift.
    for amount in (ZERO if job.pages is None else price_now(services, job), ZERO):
        try:
            with savepoint():
                attempt = attempts.open_attempt(
                    job,
                    provenance=Provenance.REAL,
                    estimate=amount,
                    now=now,
                    page_price=page_price(job, amount),
                    attempt_id=attempt_id,
                )
                if attempt is not None:
                    hold(services, attempt, job)
                return attempt
        except NoRoom:
            continue
    return None


def _job_of(job_id: UUID, document_id: UUID, said: Mapping[str, str]) -> UUID | None:
    """The job that was sent, or, if an older copy of the database has lost it, the one that its document has now.

    That must be the same order: the id of a lost document may have been given to another one.
    """
    if jobs.find_job(job_id) is not None:
        return job_id
    found = jobs.latest_job_of(document_id)
    if found is None or mark_of(found) != said.get("parsegate_order", ""):
        return None
    return found.job_id


def mark_of(job: Job) -> str | None:
    """What a job's order is (`domain.reuse.order_mark`); None while its document was not fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    return order_mark(document.raw_sha256, document.filename, job.tier, job.options, job.tenant)


def _report(services: Services, made: ProviderJob) -> None:
    """Nobody here waits for it: that is put on record once."""
    with transaction():
        is_new = not is_on_record(What.STRAY_JOB, made.id)
        if is_new:
            base_url = "" if services.provider is None else services.provider.base_url
            said = {**(made.user_metadata or {}), "status": made.status.value, "base_url": base_url}
            record_change(What.STRAY_JOB, made.id, who=WHO, now=services.clock(), after=said)
            with suppress(ValueError):
                # If its document was deleted meanwhile, this is to be removed as well.
                reopen_erasure(UUID(said.get("parsegate_document", "")), services.clock())
    if is_new:
        log.error(
            "the provider has a job of ours that is not known here", provider_job_id=made.id, status=made.status.value
        )
