"""Lists the files that were, or may have been, uploaded to the provider.

`models.lifecycle` adds a job's `SentFile` before its upload begins. Names and ids are read from the job and its
document, so whatever blanks them there blanks them here.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any
from uuid import UUID

from peewee import JOIN, Case, fn

from domain.ids import CallerId
from domain.reach import EVERYTHING, Reach
from models.db.database import reading, without_plan_cache
from models.jobs.listing import JobCursor
from models.jobs.sent_content import has_own_upload, uploads_of_content
from models.jobs.visibility import within
from models.storage.erasures import Removal, remaining_at_provider
from models.tables import Attempt, Document, ErasedItem, Erasure, Job, SentFile


class ProviderCopy(StrEnum):
    """Whether Parsegate has deleted a file and its result at the provider."""

    NOT_DELETED = "not_deleted"
    DELETING = "deleting"
    DELETED = "deleted"
    UNCONFIRMED = "unconfirmed"
    """Parsegate gave up on a deletion, or on the search for further copies."""


@dataclass(frozen=True)
class SentFilter:
    """Selects the files in reach whose uploads, from the first to the last, overlap a period. `until` is exclusive."""

    reach: Reach = EVERYTHING
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True)
class SentRow:
    """A job's upload. `filename` is None once the document is deleted. `confirmed` means that the file arrived."""

    job_id: UUID
    sha256: str | None
    sent_at: datetime
    last_sent_at: datetime
    tenant: str
    user_id: CallerId
    user_name: str | None
    token: str | None
    filename: str | None
    confirmed: bool
    provider_copy: ProviderCopy


def list_sent(filters: SentFilter, limit: int, after: JobCursor | None = None) -> Sequence[SentRow]:
    """List up to `limit` uploads after the cursor, the latest first."""
    query = within(_all_uploads(), filters.reach)
    if filters.since is not None:
        query = query.where(SentFile.last_sent_at >= filters.since)
    if filters.until is not None:
        query = query.where(SentFile.sent_at < filters.until)
    if after is not None:
        older = (SentFile.sent_at < after.created_at) | (SentFile.job < after.job_id)
        query = query.where(SentFile.sent_at <= after.created_at, older)
    with reading(), without_plan_cache():
        found = list(query.order_by(SentFile.sent_at.desc(), SentFile.job.desc()).limit(limit).namedtuples())
    return [_to_row(row) for row in found]


def find_uploads(job_ids: Sequence[UUID], reach: Reach) -> dict[UUID, SentRow]:
    """Return an upload of each job's file, if it has one: its own, or else one in reach, preferably confirmed."""
    best_first = (_is_answered().desc(), SentFile.sent_at.desc())
    others = [uploads.order_by(*best_first).limit(1) for uploads in uploads_of_content(reach)]
    sender = Case(None, [(has_own_upload(), Job.job_id)], fn.coalesce(*others))
    query: Any = Job.select(Job.job_id, sender.alias("sender")).join(Document).where(Job.job_id.in_(job_ids))
    with reading():
        senders = {job_id: UUID(str(sender_id)) for job_id, sender_id in query.tuples() if sender_id is not None}
        found = _all_uploads().where(SentFile.job.in_(list(senders.values()))).namedtuples()
        uploads = {row.job_id: _to_row(row) for row in list(found)}
    return {job_id: uploads[sender_id] for job_id, sender_id in senders.items()}


def _is_answered() -> Any:
    has_answer = Attempt.provider_date.is_null(False) | Attempt.provider_job_id.is_null(False)
    return fn.EXISTS(Attempt.select(Attempt.job).where(Attempt.job == SentFile.job, has_answer))


def _all_uploads() -> Any:
    given_up = ErasedItem.select(ErasedItem.document).where(
        ErasedItem.document == Job.document, ErasedItem.outcome == Removal.GIVEN_UP
    )
    query = SentFile.select(
        *(SentFile.sha256, SentFile.sent_at, SentFile.last_sent_at),
        *(Job.job_id, Job.tenant, Job.token, Job.replaced_filename),
        *(Document.document_id, Document.filename, Document.deleted_at),
        *(Document.user_id, Document.external_user_id, Document.user_name),
        Erasure.finished_at.alias("erased_at"),
        _is_answered().alias("is_answered"),
        fn.EXISTS(given_up).alias("is_given_up"),
    )
    return (
        # A cross join makes SQLite walk the uploads in order. It would otherwise sort a tenant's jobs for every page.
        query.join(Job, JOIN.CROSS)
        .join_from(Job, Document)
        .join(Erasure, JOIN.LEFT_OUTER)
        # Earlier releases left a trial's jobs in live data. Their files went only to the simulator.
        .where(Job.job_id == SentFile.job, ~Job.simulated)
    )


def _to_row(row: Any) -> SentRow:
    is_deleted = row.deleted_at is not None
    return SentRow(
        job_id=row.job_id,
        sha256=row.sha256,
        sent_at=row.sent_at,
        last_sent_at=row.last_sent_at,
        tenant=row.tenant,
        user_id=row.external_user_id or row.user_id,
        user_name=row.user_name,
        token=row.token,
        filename=None if is_deleted else row.replaced_filename or row.filename,
        confirmed=bool(row.is_answered),
        provider_copy=_copy_of_deleted(row) if is_deleted else ProviderCopy.NOT_DELETED,
    )


def _copy_of_deleted(row: Any) -> ProviderCopy:
    # An unfinished erasure may be done with the provider, and wait only for a delivery or a rewrite of the database.
    if row.erased_at is None and remaining_at_provider(row.document_id):
        return ProviderCopy.DELETING
    return ProviderCopy.UNCONFIRMED if row.is_given_up else ProviderCopy.DELETED


def was_document_sent(document_id: UUID) -> bool:
    """True if any job of a document has begun an upload."""
    with reading():
        return bool(Job.select().where(Job.document == document_id, has_own_upload()).exists())


def record_orphan_upload(job_id: UUID, sha256: str | None, at: datetime) -> None:
    """Record the upload behind a provider job that its job could not adopt, unless one is recorded already."""
    SentFile.insert(job=job_id, sha256=sha256, sent_at=at, last_sent_at=at).on_conflict_ignore().execute()
