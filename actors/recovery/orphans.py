"""Adopt or cancel orphans: provider jobs with this installation's tags that no attempt records.

Orphans appear after a database restore, or when an attempt was wrongly taken as never created.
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
    """Rolls back a partial adoption."""


def handle_orphan(services: Context, provider_job: ProviderJob) -> bool:
    """Adopt an orphan, or record and cancel it. Return False if the cancellation must be retried."""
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
    """Adopt the provider job of an attempt that is recorded as not yet sent."""
    if attempt.provenance != Provenance.REAL:
        return False
    with records.lock_job(attempt.job_id) as job:
        if not _mark_submitting(services, job, attempt, provider_job):
            return False
        # In the same transaction: a search for a half-adopted attempt would cover only newer provider jobs.
        bind_provider_job(services, attempt.job_id, attempt.attempt_id, provider_job)
    log.warning("existing provider job adopted", job_id=str(attempt.job_id), provider_job_id=provider_job.id)
    return True


def _mark_submitting(services: Context, job: Job, attempt: Attempt, provider_job: ProviderJob) -> bool:
    """Move a reserved job and its attempt to submitting, as if the create request were in flight."""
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
    """Give an unpaid job the provider job of an attempt missing from the database.

    Return False if that is not possible.
    """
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
    """Recreate the missing attempt with a reservation, replacing the job's unsent attempt."""
    fingerprints = {job_fingerprint(job), (provider_job.user_metadata or {}).get("parsegate_order")} - {None, ""}
    if job.state not in _UNPAID or len(fingerprints) > 1:  # a refetched source may have different content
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
        work_key=work_key_of(services, job),  # the job may not have been priced yet, and its duplicates must find it
    ):
        return None
    # The cost arrives with the result. Any excess over this reservation is settled as a drift.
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
    """Return the tagged job or, if a restore lost it, its document's current job.

    The fingerprints must match, because a lost document's id may have been reused.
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
    """Return the fingerprint of a job's submission, or None until its document is fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    return submission_tag(document.raw_sha256, document.filename, job.tier, job.options, job.tenant)


def _record_orphan(services: Context, provider_job: ProviderJob) -> None:
    with transaction():
        is_new = not is_recorded(ChangeKind.ORPHAN_JOB, provider_job.id)
        if is_new:
            base_url = "" if services.provider is None else services.provider.base_url
            metadata = {**(provider_job.user_metadata or {}), "status": provider_job.status.value, "base_url": base_url}
            record_change(ChangeKind.ORPHAN_JOB, provider_job.id, who=WHO, now=services.clock(), after=metadata)
            with suppress(ValueError):
                # If the document was deleted meanwhile, this provider job must be erased too.
                reopen_erasure(UUID(metadata.get("parsegate_document", "")), services.clock())
    if is_new:
        log.error(
            "provider job of this installation is missing from the database",
            provider_job_id=provider_job.id,
            status=provider_job.status.value,
        )
