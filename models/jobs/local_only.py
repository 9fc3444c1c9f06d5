"""Protects a document with the tag `local-only`, and finds the jobs that leaving local mode sends to the provider."""

from collections.abc import Sequence
from datetime import datetime
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.job import events
from domain.job.local_only import has_local_only_tag
from domain.job.states import FROM_PROVIDER, UNSENT, JobState, Provenance
from domain.reach import Reach
from domain.settings import Mode, Settings
from models.admin.audit_log import ChangeKind, record_change
from models.admin.runtime_settings import effective_mode, left_local_mode_at, mode_after_start
from models.db.database import reading
from models.lifecycle import Environment, apply
from models.tables import Attempt, Document, Job

IDS_PER_QUERY: Final = 1000
"""Well below either database's limit on parameters."""


def is_protected(job: Job) -> bool:
    """True if the job's document has the tag on request."""
    return has_local_only_tag(job.tags) and not job.document.has_automatic_tag


def protect_document(last: Job, *, initiator: str, now: datetime) -> None:
    """Give the tag to the locked document of a latest job. An upload that has begun cannot be taken back."""
    if is_protected(last):
        return
    document_id = last.document_id
    for job_id in list(Job.select(Job.job_id).where(Job.document == document_id).order_by(Job.created_at).scalars()):
        apply(job_id, events.MarkedLocalOnly(), Environment(now))
    Document.update(has_automatic_tag=False).where(Document.document_id == document_id).execute()
    # Another tenant or a private user may have a document with the same id, so the entry names the job too.
    subject = str(last.document.given_id)
    record_change(ChangeKind.DOCUMENT_LOCAL_ONLY, subject, initiator=initiator, now=now, after=f"job {last.job_id}")


def mark_tag_automatic(document_id: UUID) -> None:
    """Record that a new document's tag was not requested. Call it in the transaction that creates the document."""
    Document.update(has_automatic_tag=True).where(Document.document_id == document_id).execute()


def find_by_content(hashes: Sequence[str], reach: Reach) -> list[Job]:
    """The latest job of each document in reach that has one of these SHA-256 hashes and is not deleted."""
    return _latest_jobs(content_hash().in_(hashes), reach)


def find_tagged_contents(hashes: Sequence[str], reach: Reach) -> dict[str, list[str | None]]:
    """For each of the SHA-256 hashes, the latest jobs of the undeleted documents in reach that have it and the tag."""
    tagged: dict[str, list[str | None]] = {}
    for job in filter(is_protected, _latest_jobs(content_hash().in_(hashes) & is_local_only(), reach)):
        tagged.setdefault(str(job.document.content_sha256), []).append(str(job.job_id))
    return tagged


def find_unsent_uploads(hashes: Sequence[str], reach: Reach) -> list[Job]:
    """The jobs in reach that wait to be sent, and may upload a file with one of these SHA-256 hashes."""
    return _latest_jobs(content_hash().in_(hashes) & Job.state.in_(list(UNSENT)) & _may_upload(), reach)


def find_routed_contents(hashes: Sequence[str], reach: Reach) -> set[str]:
    """Those of the SHA-256 hashes of which routing has parsed every page locally, in a job that could have paid."""
    is_routed = (Job.provenance == Provenance.ROUTED) & (Job.state == JobState.COMPLETED) & ~Job.simulated
    jobs = _latest_jobs(content_hash().in_(hashes) & is_routed & _may_upload(), reach) if hashes else []
    whole = (job for job in jobs if not job.in_local_mode and not job.options.get("page_ranges"))
    return {str(job.document.content_sha256) for job in whole}


def _may_upload() -> Any:
    return (Job.mode.is_null() | (Job.mode != Mode.LOCAL)) & ~is_local_only()


def find_by_source(urls: Sequence[str], reach: Reach) -> list[Job]:
    """The latest job of each document in reach that is from one of these URLs. This scans the documents."""
    return _latest_jobs(Document.source.in_(urls), reach) if urls else []


def find_by_id(document_ids: Sequence[UUID], reach: Reach) -> list[Job]:
    """The latest job of each of these documents that is in reach and not deleted."""
    return _latest_jobs(Document.document_id.in_(document_ids), reach)


def _latest_jobs(condition: Any, reach: Reach) -> list[Job]:
    # The reach is not part of the query, or the database might prefer the index of a user's documents.
    query = Job.select(Job, Document).join(Document).where(condition, Document.deleted_at.is_null())
    with reading():
        latest = {job.document_id: job for job in query.order_by(Job.created_at, Job.job_id)}
    return [job for job in latest.values() if reach.covers(job.tenant, job.document.user_id)]


def uploaded_documents(document_ids: Sequence[UUID]) -> set[UUID]:
    """Those of the documents whose upload to the provider has begun, or that have pages from the provider."""
    query = Job.select(Job.document).where(was_uploaded())
    with reading():
        return {
            job.document_id
            for some in batched(document_ids, IDS_PER_QUERY, strict=False)
            for job in query.where(Job.document.in_(some))
        }


def content_hash() -> Any:
    """The SQL expression for `Document.content_sha256`, which has an index."""
    return fn.COALESCE(Document.raw_sha256, Document.pending_sha256)


def has_provider_pages() -> Any:
    """The SQL condition that a job has stored pages from the provider."""
    return Job.provenance.in_(list(FROM_PROVIDER)) | (Job.paid_pages > 0) | (Job.copied_pages > 0)


def was_uploaded() -> Any:
    """The SQL condition that a job's upload has begun, or that it has pages from the provider."""
    upload = Attempt.select().where(Attempt.job == Job.job_id, Attempt.base_url.is_null(False))
    return fn.EXISTS(upload) | has_provider_pages()


def is_local_only() -> Any:
    """The SQL condition for `has_local_only_tag`."""
    tags = Job.tags.cast("TEXT")
    return tags.ilike('%"local_only"%') | tags.ilike('%"localonly"%')  # The underscore matches any separator.


def is_unsent() -> Any:
    """The SQL condition that a job waits to be sent."""
    return Job.due_at.is_null(False) & Job.state.in_(list(UNSENT))


def follows_mode() -> Any:
    """The SQL condition that the server's mode decides who parses a job."""
    return Job.mode.is_null() & ~is_local_only()


def count_leaving_jobs(settings: Settings, now: datetime) -> int:
    """How many jobs from local mode go to the provider once a worker starts with these settings."""
    if mode_after_start(settings) is Mode.LOCAL:
        return 0
    until = now if effective_mode(settings.effective_mode).mode is Mode.LOCAL else left_local_mode_at()
    if until is None:
        return 0
    with reading():
        return int(
            Job.select(fn.COUNT(Job.job_id)).where(is_unsent(), follows_mode(), Job.created_at <= until).scalar()
        )
