"""The audit log of administrative changes. Entries are never removed, but a tenant's deletion blanks its ids."""

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any, Final

from models.db.database import reading, transaction
from models.service_tables import Change

OPERATOR: Final = "the command line"
"""The author of changes made by commands that use the database directly, without a token."""


class ChangeKind(StrEnum):
    """The kind of change recorded in the audit log."""

    BUDGET_LIMIT = "budget.limit"
    BUDGET_INCREASE = "budget.increase"
    MODE = "mode"
    RATE_LIMIT = "limit"
    TOKEN_CREATED = "token.created"
    TOKEN_CHANGED = "token.changed"
    TOKEN_REVOKED = "token.revoked"
    KEY_ROTATED = "secret_key.rotated"
    DRIFT_EXPLAINED = "drift.explained"
    ENDPOINT_ENABLED = "endpoint.enabled"
    DELIVERY_RESENT = "delivery.sent_again"
    DOCUMENT_DELETED = "document.deleted"
    DOCUMENT_BLOCKED = "document.blocked"
    DOCUMENT_LOCAL_ONLY = "document.local_only"
    TENANT_DELETED = "tenant.deleted"
    RESTORED = "database.restored"
    STORE_ACCEPTED = "store.accepted"
    ORPHAN_JOB = "provider.stray_job"
    DEAD_LETTER_REPLAYED = "dead_letter.replayed"
    DEAD_LETTER_DROPPED = "dead_letter.dropped"


def record_change(
    what: ChangeKind, subject: str, *, initiator: str, now: datetime, before: Any = None, after: Any = None
) -> None:
    """Append an entry. Call it in the transaction that makes the change.

    `subject` names the budget, token or id. `before` and `after` are JSON values, and never secrets.
    """
    with transaction():
        Change.insert(
            at=now, initiator=initiator[:200], what=what, subject=subject[:500], before=before, after=after
        ).execute()


def list_changes(limit: int, *, what: ChangeKind | None = None, before: int | None = None) -> Sequence[Change]:
    """Return entries, newest first. `before` is an exclusive upper bound on `change_id`."""
    query = Change.select()
    if what is not None:
        query = query.where(Change.what == what)
    if before is not None:
        query = query.where(Change.change_id < before)
    with reading():
        return list(query.order_by(Change.change_id.desc()).limit(limit))


def find_last_change(what: ChangeKind, subject: str, *, after: datetime, until: datetime) -> Change | None:
    """Return the newest entry about a subject within a span of time."""
    query = Change.select().where(Change.what == what, Change.subject == subject, Change.at > after, Change.at <= until)
    with reading():
        found: Change | None = query.order_by(Change.change_id.desc()).first()
    return found
