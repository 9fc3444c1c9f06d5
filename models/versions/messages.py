"""Records what a submit message asks for. Every reader of the `submit` queue goes through here."""

from datetime import datetime
from functools import partial
from uuid import UUID

from domain.errors import RequestConflict
from domain.job.local_only import has_local_only_tag
from domain.job.submission import Submission
from domain.wire.submit_message import SubmitMessage
from models.db.database import transaction
from models.jobs import records
from models.jobs.corrections import Corrects
from models.jobs.local_only import protect_document
from models.jobs.records import Accepted
from models.jobs.snapshot import get_snapshot
from models.lifecycle import Environment, apply
from models.storage.blocks import is_blocked, is_blocked_by_user
from models.tables import VersionedFile
from models.tenants.closure import check_not_being_deleted
from models.versions import files


class ObsoleteVersion(RequestConflict):
    """A message is for an obsolete version, whose id is deleted or has another request."""


def accept_message(
    message: Submission,
    environment: Environment,
    *,
    initiator: str,
    due_at: datetime,
    corrects: Corrects,
    placeholder_id: UUID | None = None,
) -> Accepted:
    """Like `records.accept_submission`. The new job of an obsolete version is cancelled in the same transaction.

    Raises:
        ObsoleteVersion: an obsolete version can get no job.
        RequestConflict: as there, or the file's name or the version's id is someone else's.
    """
    now = environment.now
    accept = partial(
        records.accept_submission,
        message,
        initiator=initiator,
        now=now,
        due_at=due_at,
        corrects=corrects,
        placeholder_id=placeholder_id,
    )
    if not isinstance(message, SubmitMessage) or message.version_of is None or message.version is None:
        return accept()
    file_id = _open_own_file(message, now).file_id
    with transaction():
        file = files.lock_file(file_id)
        files.adopt_unversioned(file)
        successor = files.find_successor(file, message.version)
        try:
            _check_id_is_free(message, file)
            accepted = accept()
        except RequestConflict:
            if successor is None:
                raise
            raise ObsoleteVersion(successor.explain(message.version_of)) from None
        job = accepted.job
        files.add_version(file.file_id, job.document_id, message.version)
        if files.is_bound_to_local(file, message.version):
            records.lock_document(job.document_id)
            protect_document(job, initiator=initiator, now=now)
        if successor is not None and accepted.created:
            # A new job has no reservation, so this locks no budget.
            apply(job.job_id, successor.cancellation(message.version_of), environment)
        files.schedule_review(job.job_id, now)
        return Accepted(get_snapshot(job.job_id), accepted.created)


def accept_deletion(message: SubmitMessage, now: datetime) -> VersionedFile:
    """Record a message with `delete`. Raises `RequestConflict` if the file's name is someone else's."""
    assert message.version is not None
    file = _open_own_file(message, now)
    files.record_deletion(file.file_id, message.version, now)
    return file


def _open_own_file(message: SubmitMessage, now: datetime) -> VersionedFile:
    assert message.version_of is not None
    assert message.version is not None
    check_not_being_deleted(message.tenant)
    file = files.open_file(message.tenant, message.version_of, message.user_uuid)
    if file is None:
        raise RequestConflict(
            f"The name {message.version_of} belongs to another user_id. Send that one, or use another version_of."
        )
    if has_local_only_tag(message.tags):
        files.record_tag(file, message.version)
    # A block's request looks for the file after its own commit, so in a race one of the two finds the other.
    named = message.model_copy(update={"document_id": message.version_of})
    if is_blocked(named) or is_blocked_by_user(named):
        files.end_file(file.file_id, now)
    return file


def _check_id_is_free(message: SubmitMessage, file: VersionedFile) -> None:
    document = records.find_document(message.document_uuid)
    if document is None or document.deleted_at is not None or document.versioned_file_id == file.file_id:
        return
    if not files.may_become_version(document, file.tenant, file.user_id):
        raise RequestConflict(
            f"Document {message.document_id} exists, and is no version of {message.version_of}. Send a higher version."
        )
