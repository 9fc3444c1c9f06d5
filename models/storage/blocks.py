"""Blocks a document id that was never submitted, so that a message that is still queued is refused.

A block is a tombstone without a job or an erasure. It holds only the hashes of the caller's ids.
"""

from datetime import datetime

from domain.ids import NO_USER
from domain.job.submission import Submission, raw_path
from models.admin.audit_log import ChangeKind
from models.db.compiled_queries import create_once
from models.db.database import transaction
from models.jobs.records import find_document, latest_job
from models.outbox.service_events import ServiceEvents
from models.storage.deletion_notices import DeletedDocument, announce_deletion
from models.storage.erasures import DELETED_FILENAME
from models.tables import Document
from models.tenants.closure import check_not_being_deleted


def block_id(named: Submission, *, initiator: str, now: datetime, events: ServiceEvents) -> None:
    """Refuse the `document_id` of a submission for good. Does nothing if a document or a block has that id.

    The primary key decides a race with a submission: either that is refused, or its document exists afterwards.

    Raises:
        RequestConflict: the tenant is being deleted.
    """
    with transaction():
        check_not_being_deleted(named.tenant)
        tombstone = create_once(
            Document,
            document_id=named.document_uuid,
            user_id=named.user_uuid,
            tenant=named.tenant,
            request_sha256="",
            filename=DELETED_FILENAME,
            raw_path=raw_path(named.user_uuid, named.document_uuid, DELETED_FILENAME),
            created_at=now,
            deleted_at=now,
        )
        if tombstone is not None:
            blocked = DeletedDocument(named.tenant, named.document_id, named.user_id)
            announce_deletion(
                blocked, ChangeKind.DOCUMENT_BLOCKED, initiator=initiator, why="requested", now=now, events=events
            )


def is_blocked(named: Submission) -> bool:
    """Whether the `document_id` of a submission is blocked in its tenant."""
    document = find_document(named.document_uuid)
    if document is None or document.deleted_at is None or document.tenant != named.tenant:
        return False
    return latest_job(document.document_id) is None


def is_blocked_by_user(message: Submission) -> bool:
    """Whether a private token of the message's user has blocked its id.

    Such a block has a private id, so that it binds no other user. The message's own id therefore does not meet it.
    """
    return message.user_id != NO_USER and is_blocked(message.as_private(has_private_id=True))
