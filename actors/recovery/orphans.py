"""Jobs at the provider that carry our mark and that we don't know as paid: a document adopts them, or they are stopped.

There are some after a copy of the database was restored, and where an answer that said "not made" was wrong.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from uuid import UUID

from actors.admission.admit import NoRoom, hold, page_price, price_now
from actors.context import Services, log
from actors.recovery.in_doubt import bind, record_surplus, stop
from actors.steps.reuse import work_key_of
from domain.errors import NotFound
from domain.job.duplicates import order_mark
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from llamaparse.schemas import Job as ProviderJob
from models.admin.audit_log import What, is_on_record, record_change
from models.db.database import savepoint, transaction
from models.jobs import attempts, records
from models.storage.erasures import reopen_erasure
from models.tables import Attempt, Job

WHO: Final = "reconciler"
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
        job_id = _job_of(said)
        if job_id is not None and adopt_unknown(services, job_id, made):
            return True
        _report(services, made)
        return made.status.is_final or stop(services.provider, made.id)
    if attempt.provider_job_id == made.id:
        return True
    if attempt.state == AttemptState.IN_DOUBT and attempt.provider_job_id is None:
        bind(services, attempt.job_id, attempt.attempt_id, made)
    elif not _adopt(services, attempt, made):
        with records.owning(attempt.job_id):
            record_surplus(services, attempt, made)
        return made.status.is_final or stop(services.provider, made.id)
    return True


def _adopt(services: Services, attempt: Attempt, made: ProviderJob) -> bool:
    """True if an attempt that was not sent, as far as we knew, is the one that the provider has made."""
    if attempt.provenance != Provenance.REAL:
        return False
    with records.owning(attempt.job_id) as job:
        if not _as_if_sent(services, job, attempt, made):
            return False
        # In the same transaction: who is half adopted would be looked for among jobs that are younger.
        bind(services, attempt.job_id, attempt.attempt_id, made)
    log.warning("existing provider job adopted", job_id=str(attempt.job_id), provider_job_id=made.id)
    return True


def _as_if_sent(services: Services, job: Job, attempt: Attempt, made: ProviderJob) -> bool:
    """Take a reserved job and its attempt to where they are while the paid call is under way."""
    now, why = services.clock(), f"adopted existing provider job {made.id}"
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
        ) and records.step(
            job.job_id, JobState.RESERVED, JobState.SUBMITTING, who=WHO, why=why, now=now, due_at=now, message=None
        )


def adopt_unknown(services: Services, job_id: UUID, made: ProviderJob) -> bool:
    """Give a job that was not paid, as far as we know, what an unknown attempt has made; False if that is not so."""
    try:
        attempt_id = UUID((made.user_metadata or {}).get("parsegate_attempt", ""))
    except ValueError:
        return False
    if attempts.by_ids([attempt_id]):
        return False
    try:
        with records.owning(job_id) as job:
            attempt = _opened(services, job, attempt_id, made)
            if attempt is None or not _as_if_sent(services, records.get_job(job_id), attempt, made):
                raise _NotAdopted
            bind(services, job_id, attempt.attempt_id, made)
    except _NotAdopted:
        return False
    log.warning("existing provider job adopted", job_id=str(job_id), provider_job_id=made.id)
    return True


def _opened(services: Services, job: Job, attempt_id: UUID, made: ProviderJob) -> Attempt | None:
    """The attempt that made a job of which we knew nothing, with a reservation, in place of one that was not sent."""
    marks = {mark_of(job), (made.user_metadata or {}).get("parsegate_order")} - {None, ""}
    if job.state not in _UNPAID or len(marks) > 1:  # a source that was fetched anew may have other bytes
        return None
    now, why = services.clock(), f"adopted existing provider job {made.id}"
    unsent = attempts.attempt_under_way(job.job_id)
    if unsent is not None and not attempts.never_made(unsent, AttemptState.OPEN, why=why, now=now):
        return None
    if job.state != JobState.RESERVED and not records.step(
        job.job_id,
        JobState(job.state),
        JobState.RESERVED,
        who=WHO,
        why=why,
        now=now,
        due_at=now,
        message=None,
        work_key=work_key_of(services, job),  # it may not have been priced, and its twins must find it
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


def _job_of(said: Mapping[str, str]) -> UUID | None:
    """The job that was sent, or, if an older copy of the database has lost it, the one that its document has now.

    That must be the same order: the id of a lost document may have been given to another one.
    """
    try:
        job_id, document_id = UUID(said.get("parsegate_job", "")), UUID(said.get("parsegate_document", ""))
    except ValueError:
        return None
    if records.find_job(job_id) is not None:
        return job_id
    found = records.latest_job_of(document_id)
    if found is None or mark_of(found) != said.get("parsegate_order", ""):
        return None
    return found.job_id


def mark_of(job: Job) -> str | None:
    """What a job's order is (`domain.job.duplicates.order_mark`); None while its document was not fetched."""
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
            "provider job of this installation is missing from the database",
            provider_job_id=made.id,
            status=made.status.value,
        )
