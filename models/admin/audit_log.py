"""The audit log: who changed what about the service, when, from what to what. Only ever added to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple
from uuid import UUID

from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.service_tables import Change

OPERATOR: Final = "the command line"
"""Who changes what by a command that uses the database itself: whoever may do that needs no token."""


class ChangeKind(StrEnum):
    """The kind of change recorded in the audit log."""

    BUDGET_LIMIT = "budget.limit"
    BUDGET_INCREASE = "budget.increase"
    MODE = "mode"
    RATE_LIMIT = "limit"
    TOKEN_CREATED = "token.created"
    TOKEN_REVOKED = "token.revoked"
    KEY_ROTATED = "secret_key.rotated"
    DRIFT_EXPLAINED = "drift.explained"
    ENDPOINT_ENABLED = "endpoint.enabled"
    DELIVERY_RESENT = "delivery.sent_again"
    DOCUMENT_DELETED = "document.deleted"
    RESTORED = "database.restored"
    ORPHAN_JOB = "provider.stray_job"
    DEAD_LETTER_REPLAYED = "dead_letter.replayed"
    DEAD_LETTER_DROPPED = "dead_letter.dropped"


def record_change(
    what: ChangeKind, subject: str, *, who: str, now: datetime, before: Any = None, after: Any = None
) -> None:
    """Put a change on record. Call it in the transaction that makes it.

    Args:
        subject: what it is of: a budget, a token's name, an id.
        before, after: JSON values, never a secret; None where there is nothing to tell.
    """
    with transaction():
        Change.insert(at=now, who=who[:200], what=what, subject=subject[:500], before=before, after=after).execute()


def is_recorded(what: ChangeKind, subject: str) -> bool:
    """True if such a change is on record already."""
    with reading():
        return bool(Change.select().where(Change.what == what, Change.subject == subject).limit(1).exists())


class DuplicateFilter(NamedTuple):
    """The same order under any id (`domain.job.duplicates.submission_tag`), if it was put on record since a moment."""

    fingerprint: str
    since: datetime


def find_orphans(document_id: UUID, duplicates: DuplicateFilter | None = None) -> Mapping[str, Mapping[str, str]]:
    """The provider's jobs that were made for a document and that nobody here waited for, oldest first.

    Args:
        alike: also those of other documents.

    Returns:
        By each one's id: its `user_metadata`, its `status`, and the `base_url` at which it was seen.
    """
    fingerprint, since = duplicates or (document_id, datetime.fromtimestamp(0, UTC))
    with reading():
        return dict(_ORPHANS.rows(f"%{document_id}%", f"%{fingerprint}%", since))


_AFTER_TEXT: Final[Any] = Change.after.cast("TEXT")
_ORPHANS: Final[Prepared[tuple[str, Mapping[str, str]]]] = Prepared(
    # There are few: after a copy of the database was restored, if at all.
    lambda document, fingerprint, since: (
        Change.select(Change.subject, Change.after)
        .where(
            Change.what == ChangeKind.ORPHAN_JOB,
            (_AFTER_TEXT**document) | (_AFTER_TEXT**fingerprint) & (Change.at >= since),
        )
        .order_by(Change.change_id)
        .tuples()
    ),
    *(Change.subject, Change.subject, Change.at),
)


def list_changes(limit: int, *, what: ChangeKind | None = None, before: int | None = None) -> Sequence[Change]:
    """Changes, the newest first.

    Args:
        before: only those with a lower `change_id`.
    """
    query = Change.select()
    if what is not None:
        query = query.where(Change.what == what)
    if before is not None:
        query = query.where(Change.change_id < before)
    with reading():
        return list(query.order_by(Change.change_id.desc()).limit(limit))
