"""Reports that someone has deleted a document: in the audit log, and as the event `deletion.requested`."""

from dataclasses import dataclass
from datetime import datetime
from typing import Self

from domain.ids import NO_USER, CallerId, is_derived
from domain.wire.events import EventType
from models.admin.audit_log import ChangeKind, record_change
from models.outbox.service_events import ServiceEvents
from models.tables import Document


@dataclass(frozen=True)
class DeletedDocument:
    """A document as its caller knows it."""

    tenant: str
    document_id: CallerId
    user_id: CallerId

    @classmethod
    def of(cls, document: Document) -> Self:
        # The failed job of a refused message shows the message's id, but is stored under another. The id may belong to
        # a real document by now, which an index must not drop.
        has_own_id = is_derived(document.document_id)
        document_id = document.given_id if has_own_id else document.document_id
        return cls(document.tenant, document_id, document.given_user_id)


def audit_deletion(deleted: DeletedDocument, kind: ChangeKind, *, initiator: str, why: str, now: datetime) -> None:
    """Add the audit entry, from which an operator repeats the deletion after a restore."""
    owner = {"tenant": deleted.tenant, "user_id": None if deleted.user_id == NO_USER else str(deleted.user_id)}
    record_change(kind, str(deleted.document_id), initiator=initiator, now=now, before=owner, after=why)


def announce_deletion(
    deleted: DeletedDocument, kind: ChangeKind, *, initiator: str, why: str, now: datetime, events: ServiceEvents
) -> None:
    """Add the audit entry and the event. Call it in the transaction that deletes the document or blocks its id."""
    audit_deletion(deleted, kind, initiator=initiator, why=why, now=now)
    document_id = str(deleted.document_id)
    data = {"tenant": deleted.tenant, "document_id": document_id, "user_id": str(deleted.user_id)}
    events.publish(EventType.DELETION_REQUESTED, document_id, data, now)
