"""The append-only audit log of administrative changes."""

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
"""The author of changes made by commands that use the database directly, without a token."""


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
    """Append an entry. Call it in the transaction that makes the change.

    `subject` names the budget, token or id. `before` and `after` are JSON values, and never secrets.
    """
    with transaction():
        Change.insert(at=now, who=who[:200], what=what, subject=subject[:500], before=before, after=after).execute()


def is_recorded(what: ChangeKind, subject: str) -> bool:
    with reading():
        return bool(Change.select().where(Change.what == what, Change.subject == subject).limit(1).exists())


class DuplicateFilter(NamedTuple):
    """Matches orphans of any document that have this fingerprint and were recorded after `since`."""

    fingerprint: str
    since: datetime


def find_orphans(document_id: UUID, duplicates: DuplicateFilter | None = None) -> Mapping[str, Mapping[str, str]]:
    """Return the recorded orphans of a document and of its `duplicates`, oldest first.

    Maps each provider job id to its tags, its `status` and the `base_url` where it was seen.
    """
    fingerprint, since = duplicates or (document_id, datetime.fromtimestamp(0, UTC))
    with reading():
        return dict(_ORPHANS.rows(f"%{document_id}%", f"%{fingerprint}%", since))


_AFTER_TEXT: Final[Any] = Change.after.cast("TEXT")
_ORPHANS: Final[Prepared[tuple[str, Mapping[str, str]]]] = Prepared(
    # LIKE is fast enough: orphans are rare, and mostly follow a restore.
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
    """Return entries, newest first. `before` is an exclusive upper bound on `change_id`."""
    query = Change.select()
    if what is not None:
        query = query.where(Change.what == what)
    if before is not None:
        query = query.where(Change.change_id < before)
    with reading():
        return list(query.order_by(Change.change_id.desc()).limit(limit))
