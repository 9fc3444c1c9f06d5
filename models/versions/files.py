"""The record of a versioned file, and the documents that are its versions.

A file's row is locked before any document or job, and no transaction holds it together with a budget's row.
"""

from collections.abc import Sequence
from datetime import datetime
from hashlib import sha256
from itertools import groupby
from typing import Any, Final, cast
from uuid import UUID

from peewee import JOIN, fn

from domain.ids import CallerId, internal_id
from domain.job.follow_ups import FollowUpKind
from domain.job.versions import MAX_VERSION, UNVERSIONED, Successor, Version, successor_of
from models.db.compiled_queries import Prepared, create_once
from models.db.database import is_postgres, reading, transaction
from models.jobs import follow_ups
from models.jobs.local_only import is_local_only
from models.jobs.records import find_document, get_job, locking_query
from models.jobs.snapshot import locked
from models.tables import Document, Erasure, History, Job, VersionedFile

SUBMITTER: Final = "submit message"
"""The initiator of the jobs that a message creates. Stored histories have these two, so they must never change."""
DEAD_LETTERS: Final = "dead letters"


def file_id_of(tenant: str, name: CallerId) -> UUID:
    """The key of a file. It is derived from the tenant even if the name is a UUID, and must never change."""
    return internal_id(tenant, f"{name}@")


def _hash_of(name: CallerId) -> str:
    return sha256(str(name).encode()).hexdigest()


def is_version_of(name: CallerId) -> Any:
    """The condition that a document is a version of a file with this name, in any tenant."""
    named = VersionedFile.select(VersionedFile.file_id).where(VersionedFile.name_sha256 == _hash_of(name))
    return Document.versioned_file_id.in_(named)


def find_file(file_id: UUID | None) -> VersionedFile | None:
    """The file, or None if no message has named it or its tenant was deleted."""
    with reading():
        found: VersionedFile | None = VersionedFile.get_or_none(VersionedFile.file_id == file_id)
    return found


def open_file(tenant: str, name: CallerId, user_id: UUID) -> VersionedFile | None:
    """Return a user's file with this name, or None if the file or its version 0 is another user's."""
    file_id = file_id_of(tenant, name)
    file = find_file(file_id)
    if file is None:
        earlier = find_document(internal_id(tenant, name))
        if earlier is not None and _reserves_name(earlier, tenant) and earlier.user_id != user_id:
            return None
        file = _create_file(file_id, tenant, name, user_id)
    return file if file.user_id == user_id else None


def _reserves_name(document: Document, tenant: str) -> bool:
    return document.deleted_at is None and may_become_version(document, tenant, document.user_id)


def _create_file(file_id: UUID, tenant: str, name: CallerId, user_id: UUID) -> VersionedFile:
    """Return the new file, or the one that another worker has just created."""
    with transaction():
        create_once(
            VersionedFile,
            file_id=file_id,
            tenant=tenant,
            user_id=user_id,
            name_sha256=_hash_of(name),
            unversioned_id=internal_id(tenant, name),
        )
        return lock_file(file_id)


def lock_file(file_id: UUID) -> VersionedFile:
    """Keep other transactions from adding a version or a deletion until this one ends."""
    query = VersionedFile.select().where(VersionedFile.file_id == file_id)
    file: VersionedFile = (query.for_update() if is_postgres() else query).get()
    return file


def is_name_in_use_elsewhere(name: CallerId, tenant: str) -> bool:
    """Whether another tenant has a file of this name, with a version that nobody has deleted."""
    with reading():
        return bool(_unannounced(is_version_of(name) & (Document.tenant != tenant)).exists())


def add_version(file_id: UUID, document_id: UUID, number: int) -> None:
    """Make a document a version of the file, unless it is one of any file already."""
    Document.update(versioned_file_id=file_id, file_version=number).where(
        Document.document_id == document_id, Document.versioned_file_id.is_null()
    ).execute()


def may_become_version(document: Document, tenant: str, user_id: UUID) -> bool:
    """Whether a document is this owner's, and a message submitted it. A publisher must not delete any other."""
    if document.versioned_file_id is not None or (document.tenant, document.user_id) != (tenant, user_id):
        return False
    # A token can have any name, and the earliest releases did not record it. So both columns count.
    of_current_submission = Job.select(Job.job_id, Job.token).where(
        Job.document == document.document_id, Job.replaced_by.is_null()
    )
    with reading():
        first = of_current_submission.order_by(Job.created_at).first()
        if first is None or first.token is not None:
            return False
        history = History.select(History.initiator).where(History.job_id == first.job_id)
        return history.order_by(History.history_id).limit(1).scalar() in (SUBMITTER, DEAD_LETTERS)


def adopt_unversioned(file: VersionedFile) -> None:
    """Count the document whose id is the locked file's name as its version 0."""
    document = find_document(file.unversioned_id)
    if document is not None and may_become_version(document, file.tenant, file.user_id):
        add_version(file.file_id, document.document_id, UNVERSIONED)


def lock_and_adopt(document_id: UUID) -> Document:
    """Like `records.lock_document`, but a document that came after the versions of its name becomes their version 0.

    Any other document takes no further statement for that.
    """
    [document] = _LOCKED_WITH_FILE.rows(document_id)
    if document.named_file_id is not None and may_become_version(document, document.tenant, document.user_id):
        add_version(document.named_file_id, document_id, UNVERSIONED)
        document.file_version = UNVERSIONED
    return cast(Document, document)


def _lock_with_file(document_id: Any) -> Any:
    is_own = (VersionedFile.tenant == Document.tenant) & (VersionedFile.user_id == Document.user_id)
    is_named = VersionedFile.unversioned_id == Document.document_id
    file_id: Any = VersionedFile.select(VersionedFile.file_id).where(is_named, is_own)
    return locking_query(document_id).select_extend(file_id.alias("named_file_id"))


_LOCKED_WITH_FILE: Final[Prepared[Any]] = Prepared(_lock_with_file, Document.document_id)


def record_tag(file: VersionedFile, number: int) -> None:
    """Record that a version's message had the tag `local-only`."""
    is_lowest = VersionedFile.first_tagged.is_null() | (VersionedFile.first_tagged > number)
    with transaction():
        VersionedFile.update(first_tagged=number).where(VersionedFile.file_id == file.file_id, is_lowest).execute()


def record_deletion(file_id: UUID, through: int, now: datetime) -> None:
    """Make every version up to `through` obsolete, and schedule their deletion."""
    with transaction():
        file = lock_file(file_id)
        adopt_unversioned(file)
        deleted_through = max(through, file.deleted_through or UNVERSIONED)
        VersionedFile.update(deleted_through=deleted_through).where(VersionedFile.file_id == file_id).execute()
        if (job := latest_job_of(file)) is not None:
            schedule_review(job.job_id, now)


def end_file(file_id: UUID, now: datetime) -> None:
    """Like `record_deletion`, for all versions that the file has or will get."""
    record_deletion(file_id, MAX_VERSION, now)


def schedule_review(job_id: UUID, now: datetime) -> None:
    """Have the scheduler review the versions of a job's file, in case this process is killed before it has."""
    with locked(job_id):  # As a transition does, which may start the same follow-up.
        follow_ups.start(job_id, FollowUpKind.VERSIONS, now)


def latest_job_of(file: VersionedFile) -> Job | None:
    """The latest job of the file's highest version, even if that is deleted."""
    query = Job.select(Job, Document).join(Document).where(_is_version(file), Document.file_version == _highest(file))
    with reading():
        found: Job | None = query.order_by(Job.created_at.desc()).first()
    return found


def given_user_id(file: VersionedFile) -> CallerId:
    """The id of the file's user as the caller knows it. Only a version stores that."""
    job = latest_job_of(file)
    return file.user_id if job is None else job.document.given_user_id


def jobs_to_delete(file: VersionedFile) -> list[Job]:
    """The latest job of the highest version, and of each lower one whose deletion is yet to be announced."""
    highest = latest_job_of(file)
    if highest is None:
        return []
    return [highest, *(get_job(version.latest.job_id) for version in list_versions(file) if not version.is_announced)]


def find_successor(file: VersionedFile, number: int) -> Successor | None:
    """The save or deletion that makes a version of the file obsolete, if there is one."""
    with reading():
        highest = _highest(file).scalar()
    return successor_of(number, highest=highest, deleted_through=file.deleted_through)


def is_bound_to_local(file: VersionedFile, number: int) -> bool:
    """Whether a lower version came with the tag `local-only`, or got it later. A deleted one keeps its tags."""
    if file.first_tagged is not None and file.first_tagged < number:
        return True
    query = Job.select().join(Document).where(_is_version(file), Document.file_version < number, is_local_only())
    with reading():
        return bool(query.exists())


def list_versions(file: VersionedFile) -> Sequence[Version]:
    """The file's versions in ascending order, from the lowest whose deletion is yet to be announced."""
    lowest = _unannounced(_is_version(file)).select(fn.MIN(Document.file_version))
    query = (
        Job.select(Job, Document, Erasure.requested_at.is_null(False).alias("is_announced"))
        .join(Document)
        .join(Erasure, JOIN.LEFT_OUTER)
        .where(_is_version(file), Document.file_version >= lowest)
        .order_by(Document.file_version, Job.created_at)
    )
    with reading():
        rows: list[Any] = list(query)
    versions = []
    for number, group in groupby(rows, key=lambda job: job.document.file_version):
        jobs = list(group)
        versions.append(Version(number, jobs, is_announced=bool(jobs[0].is_announced)))
    return versions


def _is_version(file: VersionedFile) -> Any:
    return Document.versioned_file_id == file.file_id


def _highest(file: VersionedFile) -> Any:
    other: Any = Document.alias()
    return other.select(fn.MAX(other.file_version)).where(other.versioned_file_id == file.file_id)


def _unannounced(condition: Any) -> Any:
    query = Document.select(Document.document_id).join(Erasure, JOIN.LEFT_OUTER)
    return query.where(condition, Erasure.requested_at.is_null())
