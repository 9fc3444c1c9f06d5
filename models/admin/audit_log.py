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


class What(StrEnum):
    """The kind of change recorded in the audit log."""

    BUDGET_LIMIT = "budget.limit"
    BUDGET_INCREASE = "budget.increase"
    MODE = "mode"
    PACE_LIMIT = "limit"
    TOKEN_CREATED = "token.created"
    TOKEN_REVOKED = "token.revoked"
    KEY_ROTATED = "secret_key.rotated"
    DRIFT_EXPLAINED = "drift.explained"
    ENDPOINT_ENABLED = "endpoint.enabled"
    DELIVERY_AGAIN = "delivery.sent_again"
    DOCUMENT_DELETED = "document.deleted"
    RESTORED = "database.restored"
    STRAY_JOB = "provider.stray_job"
    DEAD_LETTER_REPLAYED = "dead_letter.replayed"
    DEAD_LETTER_DROPPED = "dead_letter.dropped"


def record_change(what: What, subject: str, *, who: str, now: datetime, before: Any = None, after: Any = None) -> None:
    """Put a change on record. Call it in the transaction that makes it.

    Args:
        subject: what it is of: a budget, a token's name, an id.
        before, after: JSON values, never a secret; None where there is nothing to tell.
    """
    with transaction():
        Change.insert(at=now, who=who[:200], what=what, subject=subject[:500], before=before, after=after).execute()


def is_on_record(what: What, subject: str) -> bool:
    """True if such a change is on record already."""
    with reading():
        return bool(Change.select().where(Change.what == what, Change.subject == subject).limit(1).exists())


class Alike(NamedTuple):
    """The same order under any id (`domain.job.duplicates.order_mark`), if it was put on record since a moment."""

    mark: str
    since: datetime


def find_strays(document_id: UUID, alike: Alike | None = None) -> Mapping[str, Mapping[str, str]]:
    """The provider's jobs that were made for a document and that nobody here waited for, oldest first.

    Args:
        alike: also those of other documents.

    Returns:
        By each one's id: its `user_metadata`, its `status`, and the `base_url` at which it was seen.
    """
    mark, since = alike or (document_id, datetime.fromtimestamp(0, UTC))
    with reading():
        return dict(_STRAYS.rows(f"%{document_id}%", f"%{mark}%", since))


_SAID: Final[Any] = Change.after.cast("TEXT")
_STRAYS: Final[Prepared[tuple[str, Mapping[str, str]]]] = Prepared(
    # There are few: after a copy of the database was restored, if at all.
    lambda about, mark, since: (
        Change.select(Change.subject, Change.after)
        .where(Change.what == What.STRAY_JOB, (_SAID**about) | (_SAID**mark) & (Change.at >= since))
        .order_by(Change.change_id)
        .tuples()
    ),
    *(Change.subject, Change.subject, Change.at),
)


def list_changes(limit: int, *, what: What | None = None, before: int | None = None) -> Sequence[Change]:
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
