"""Adopt or cancel orphans: provider jobs with this installation's tags that no attempt records.

Orphans appear after a database restore, or when an attempt was wrongly taken as never created.
"""

from collections.abc import Iterable
from dataclasses import replace
from itertools import batched
from typing import Final
from uuid import UUID

from actors.admission.reservations import page_limits_of, reservation_for
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job, cancel_provider_job, created_event, record_surplus
from actors.transitions import apply
from domain.errors import ParsegateError
from domain.job import events
from domain.job.coverage import awaits_first_pages, is_spreadsheet
from domain.job.provider_request import pages_of_request_without_range
from domain.job.states import AttemptState
from domain.money.amounts import ZERO
from llamaparse.provider import JobStatus, ProviderJob, Tags
from models.db.database import transaction
from models.jobs import attempts, records
from models.jobs.duplicates import job_fingerprint, work_keys_of
from models.jobs.sent_files import record_orphan_upload
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.lifecycle import Outcome
from models.recovery.orphans import Orphan, record_orphan
from models.storage.erasures import reopen_erasure
from models.tables import Attempt, Job

LOOKUP_BATCH: Final = 200
"""Listed jobs that are compared with the database in one query."""
_ADOPTION_ORDER: Final = (
    JobStatus.COMPLETED,
    JobStatus.RUNNING,
    JobStatus.PENDING,
    JobStatus.FAILED,
    JobStatus.CANCELLED,
)
"""A document with several orphans adopts the first in this order."""


def select_orphans(provider_jobs: Iterable[ProviderJob]) -> list[ProviderJob]:
    """Return those of this installation's provider jobs that no attempt records, each once."""
    orphans: dict[str, ProviderJob] = {}
    for batch in batched(provider_jobs, LOOKUP_BATCH, strict=False):
        known = attempts.by_ids([job.tags.attempt_id for job in batch if job.tags.attempt_id])
        for job in batch:
            attempt = known.get(job.tags.attempt_id) if job.tags.attempt_id else None
            # While an attempt is submitting, the response may still be on its way.
            if attempt is None or (attempt.provider_job_id != job.id and attempt.state != AttemptState.SUBMITTING):
                orphans[job.id] = job
    return list(orphans.values())


def handle_orphans(context: Context, candidates: Iterable[ProviderJob]) -> bool:
    """Handle the candidates that are still orphans. Return False if a cancellation must be retried."""
    orphans = sorted(select_orphans(candidates), key=lambda orphan: _ADOPTION_ORDER.index(orphan.status))
    handled = [handle_orphan(context, orphan) for orphan in orphans]
    return all(handled)


def handle_orphan(context: Context, provider_job: ProviderJob) -> bool:
    """Adopt an orphan, or record and cancel it. Return False if the cancellation must be retried."""
    attempt = _find_attempt(provider_job.tags)
    if attempt is None:
        job_id = _find_job_id(provider_job.tags)
        if job_id is not None and adopt_unknown(context, job_id, provider_job):
            return True
        _record(context, provider_job)
        if job_id is not None and awaits_first_pages(records.get_job(job_id)):
            return True  # The job is about to need it, so it keeps running.
    elif attempt.provider_job_id == provider_job.id:
        return True
    elif attempt.state in {AttemptState.SUBMITTING, AttemptState.IN_DOUBT}:
        # A worker with an old snapshot may find the job before its create call has returned.
        bind_provider_job(context, attempt.job_id, attempt.attempt_id, provider_job)
        return True
    elif outcome := _adopt(context, get_snapshot(attempt.job_id), provider_job):
        return True
    else:
        record_surplus(context, outcome.snapshot, attempt.attempt_id, provider_job)
    return provider_job.status.is_final or cancel_provider_job(context.provider, provider_job.id)


def adopt_unknown(context: Context, job_id: UUID, provider_job: ProviderJob) -> bool:
    """Give an unpaid job the provider job of an attempt that the database lacks. Return False if it cannot take it."""
    tags = provider_job.tags
    if tags.attempt_id is None or _find_attempt(tags) is not None:
        return False
    upload_name = _upload_name(context, job_id)  # No file is read under the lock.
    with locked(job_id) as snapshot:
        job = snapshot.job
        if tags.fingerprint is not None and job_fingerprint(job) not in {None, tags.fingerprint}:
            return False  # A refetched source may have different content.
        if awaits_first_pages(job) or (tags.pages and job.pages is None):
            return False  # It must first route, take over or count its pages, and adopts the orphan before it pays.
        # The cost arrives with the result. Any excess over the reservation is settled as a drift.
        asked = tags.pages or pages_of_request_without_range(job)
        count = len(asked) or job.pages
        empty = events.Reservation(len(asked) or None, ZERO, None if is_spreadsheet(job) else ZERO, str(asked))
        priced = empty
        if count is not None:
            price = reservation_for(job, page_limits_of(context, job), count)
            priced = replace(empty, amount=price.amount, page_price=price.page_price)
        work_key = work_keys_of(job, context.settings, upload_name).own
        outcome = _adopt(context, snapshot, provider_job, priced, work_key)
        if outcome.refusal is not None:
            outcome = _adopt(context, snapshot, provider_job, empty, work_key)
    return bool(outcome)


def _upload_name(context: Context, job_id: UUID) -> str:
    document = records.get_job(job_id).document
    try:
        return document.filename if document.raw_sha256 is None else context.upload_name_of(document)
    except ParsegateError:
        return document.filename  # The paid result is adopted even if its file cannot be read now.


def _adopt(
    context: Context,
    snapshot: Snapshot,
    provider_job: ProviderJob,
    reservation: events.Reservation | None = None,
    work_key: str | None = None,
) -> Outcome:
    provider = context.provider
    attempt_id = provider_job.tags.attempt_id
    assert provider is not None, "it has reported the job"
    assert attempt_id is not None
    created = created_event(attempt_id, provider_job, context.after(1.0))
    outcome = apply(
        context,
        snapshot,
        events.Adopted(
            created=created,
            base_url=provider.base_url,
            key_id=provider.key_id,
            work_key=work_key,
            reservation=reservation,
            created_at=provider_job.created_at,
        ),
    )
    if outcome:
        log.warning("existing provider job adopted", job_id=str(snapshot.job.job_id), provider_job_id=provider_job.id)
    return outcome


def _find_attempt(tags: Tags) -> Attempt | None:
    return None if tags.attempt_id is None else attempts.by_ids([tags.attempt_id]).get(tags.attempt_id)


def _find_job_id(tags: Tags) -> UUID | None:
    """Return the tagged job or, if a restore lost it, its document's current job.

    The fingerprints must match, because a lost document's id may have been reused.
    """
    if tags.job_id is None or tags.document_id is None:
        return None
    if records.find_job(tags.job_id) is not None:
        return tags.job_id
    latest = records.latest_job(tags.document_id)
    return latest.job_id if latest is not None and has_fingerprint(tags, latest) else None


def has_fingerprint(tags: Tags, job: Job) -> bool:
    """Return True if the tags prove that the provider job was created for the same submission as `job`."""
    return tags.fingerprint is not None and tags.fingerprint == job_fingerprint(job)


def _record(context: Context, provider_job: ProviderJob) -> None:
    tags = provider_job.tags
    status = provider_job.status.value
    now = context.clock()
    base_url = "" if context.provider is None else context.provider.base_url
    orphan = Orphan(tags.job_id, tags.attempt_id, tags.document_id, tags.fingerprint, tags.instance, status, base_url)
    with transaction():
        if not record_orphan(provider_job.id, orphan, now):
            return
        if tags.job_id is not None and (job := records.find_job(tags.job_id)) is not None:
            sha256 = job.document.raw_sha256 if has_fingerprint(tags, job) else None
            record_orphan_upload(job.job_id, sha256, provider_job.created_at or now)
        if tags.document_id is not None:
            reopen_erasure(tags.document_id, now)  # If the document was deleted meanwhile, this must be erased too.
    context.flags.invalidate()
    log.error(
        "provider job of this installation is missing from the database", provider_job_id=provider_job.id, status=status
    )
