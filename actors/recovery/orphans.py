"""Jobs at the provider that carry our mark and that we don't know as paid: a document adopts them, or they are stopped.

There are some after a copy of the database was restored, and where an answer that said "not made" was wrong.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from uuid import UUID

from actors.admission.admit import NoRoom, page_price, price_now, reserve_estimate
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job, cancel_provider_job, record_surplus
from actors.steps.reuse import work_key_of
from domain.errors import NotFound
from domain.job.duplicates import submission_tag
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from llamaparse.schemas import Job as ProviderJob
from models.admin.audit_log import ChangeKind, is_recorded, record_change
from models.db.database import savepoint, transaction
from models.jobs import attempts, records
from models.storage.erasures import reopen_erasure
from models.tables import Attempt, Job

WHO: Final = "reconciler"
_UNPAID: Final = (JobState.RECEIVED, JobState.DEFERRED, JobState.RESERVED)


class _NotAdopted(Exception):
    """Rolls back what was begun: the job is as it was."""


def handle_orphan(services: Context, provider_job: ProviderJob) -> bool:
    """Adopt a job of the provider's that no attempt is known to have made, or stop it; either is put on record once.

    Returns:
        False if it should be stopped, and the provider can't be asked now.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    metadata = provider_job.user_metadata or {}
    try:
        attempt = attempts.get_attempt(UUID(metadata.get("parsegate_attempt", "")))
    except (NotFound, ValueError):
        job_id = _find_job_id(metadata)
        if job_id is not None and adopt_unknown(services, job_id, provider_job):
            return True
        _record_orphan(services, provider_job)
        return provider_job.status.is_final or cancel_provider_job(services.provider, provider_job.id)
    if attempt.provider_job_id == provider_job.id:
        return True
    if attempt.state == AttemptState.IN_DOUBT and attempt.provider_job_id is None:
        bind_provider_job(services, attempt.job_id, attempt.attempt_id, provider_job)
    elif not _adopt(services, attempt, provider_job):
        with records.lock_job(attempt.job_id):
            record_surplus(services, attempt, provider_job)
        return provider_job.status.is_final or cancel_provider_job(services.provider, provider_job.id)
    return True


def _adopt(services: Context, attempt: Attempt, provider_job: ProviderJob) -> bool:
    """True if an attempt that was not sent, as far as we knew, is the one that the provider has made."""
    if attempt.provenance != Provenance.REAL:
        return False
    with records.lock_job(attempt.job_id) as job:
        if not _mark_submitting(services, job, attempt, provider_job):
            return False
        # In the same transaction: who is half adopted would be looked for among jobs that are younger.
        bind_provider_job(services, attempt.job_id, attempt.attempt_id, provider_job)
    log.warning("existing provider job adopted", job_id=str(attempt.job_id), provider_job_id=provider_job.id)
    return True


def _mark_submitting(services: Context, job: Job, attempt: Attempt, provider_job: ProviderJob) -> bool:
    """Take a reserved job and its attempt to where they are while the paid call is under way."""
    now, why = services.clock(), f"adopted existing provider job {provider_job.id}"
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


def adopt_unknown(services: Context, job_id: UUID, provider_job: ProviderJob) -> bool:
    """Give a job that was not paid, as far as we know, what an unknown attempt has made; False if that is not so."""
    try:
        attempt_id = UUID((provider_job.user_metadata or {}).get("parsegate_attempt", ""))
    except ValueError:
        return False
    if attempts.by_ids([attempt_id]):
        return False
    try:
        with records.lock_job(job_id) as job:
            attempt = _recreate_attempt(services, job, attempt_id, provider_job)
            if attempt is None or not _mark_submitting(services, records.get_job(job_id), attempt, provider_job):
                raise _NotAdopted
            bind_provider_job(services, job_id, attempt.attempt_id, provider_job)
    except _NotAdopted:
        return False
    log.warning("existing provider job adopted", job_id=str(job_id), provider_job_id=provider_job.id)
    return True


def _recreate_attempt(services: Context, job: Job, attempt_id: UUID, provider_job: ProviderJob) -> Attempt | None:
    """The attempt that made a job of which we knew nothing, with a reservation, in place of one that was not sent."""
    fingerprints = {job_fingerprint(job), (provider_job.user_metadata or {}).get("parsegate_order")} - {None, ""}
    if job.state not in _UNPAID or len(fingerprints) > 1:  # a source that was fetched anew may have other bytes
        return None
    now, why = services.clock(), f"adopted existing provider job {provider_job.id}"
    unsent = attempts.active_attempt(job.job_id)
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
                    reserve_estimate(services, attempt, job)
                return attempt
        except NoRoom:
            continue
    return None


def _find_job_id(metadata: Mapping[str, str]) -> UUID | None:
    """The job that was sent, or, if an older copy of the database has lost it, the one that its document has now.

    That must be the same order: the id of a lost document may have been given to another one.
    """
    try:
        job_id, document_id = UUID(metadata.get("parsegate_job", "")), UUID(metadata.get("parsegate_document", ""))
    except ValueError:
        return None
    if records.find_job(job_id) is not None:
        return job_id
    found = records.latest_job(document_id)
    if found is None or job_fingerprint(found) != metadata.get("parsegate_order", ""):
        return None
    return found.job_id


def job_fingerprint(job: Job) -> str | None:
    """What a job's order is (`domain.job.duplicates.submission_tag`); None while its document was not fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    return submission_tag(document.raw_sha256, document.filename, job.tier, job.options, job.tenant)


def _record_orphan(services: Context, provider_job: ProviderJob) -> None:
    """Nobody here waits for it: that is put on record once."""
    with transaction():
        is_new = not is_recorded(ChangeKind.ORPHAN_JOB, provider_job.id)
        if is_new:
            base_url = "" if services.provider is None else services.provider.base_url
            metadata = {**(provider_job.user_metadata or {}), "status": provider_job.status.value, "base_url": base_url}
            record_change(ChangeKind.ORPHAN_JOB, provider_job.id, who=WHO, now=services.clock(), after=metadata)
            with suppress(ValueError):
                # If its document was deleted meanwhile, this is to be removed as well.
                reopen_erasure(UUID(metadata.get("parsegate_document", "")), services.clock())
    if is_new:
        log.error(
            "provider job of this installation is missing from the database",
            provider_job_id=provider_job.id,
            status=provider_job.status.value,
        )
