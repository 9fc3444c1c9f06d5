"""Provider jobs that no job could adopt when they were found. They are kept in the audit log."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple
from uuid import UUID

from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.service_tables import Change

_EPOCH: Final = datetime.fromtimestamp(0, UTC)
_ID_KEYS: Final = ("parsegate_job", "parsegate_attempt", "parsegate_document")
_TEXT_KEYS: Final = ("parsegate_order", "parsegate_instance", "status", "base_url")
"""The stored names of `Orphan`'s fields, in order."""


class Orphan(NamedTuple):
    """A provider job's tags, its status when it was found, and the provider that has it."""

    job_id: UUID | None
    attempt_id: UUID | None
    document_id: UUID | None
    fingerprint: str | None
    instance: str | None
    status: str
    base_url: str


def record_orphan(provider_job_id: str, orphan: Orphan, now: datetime) -> bool:
    """Record an orphan. Return False if it is already recorded. Call it in a transaction."""
    if Change.select().where(Change.what == ChangeKind.ORPHAN_JOB, Change.subject == provider_job_id).exists():
        return False
    stored = {key: str(value) for key, value in zip(_ID_KEYS + _TEXT_KEYS, orphan, strict=True) if value is not None}
    record_change(ChangeKind.ORPHAN_JOB, provider_job_id, initiator="reconciler", now=now, after=stored)
    return True


def find_orphans(document_id: UUID, fingerprint: str | None = None, since: datetime = _EPOCH) -> Mapping[str, Orphan]:
    """Return a document's orphans, and any with `fingerprint` recorded after `since`, by provider id, oldest first."""
    with reading():
        rows = _ORPHANS.rows(f"%{document_id}%", f"%{fingerprint or document_id}%", since)
    return {
        provider_job_id: Orphan._make([*(_uuid(stored.get(key, "")) for key in _ID_KEYS), *map(stored.get, _TEXT_KEYS)])
        for provider_job_id, stored in rows
    }


def _uuid(text: str) -> UUID | None:
    try:
        return UUID(text)
    except ValueError:
        return None


def _orphans_query(document: Any, fingerprint: Any, since: Any) -> Any:
    # LIKE is fast enough: orphans are rare, and mostly follow a restore.
    text: Any = Change.after.cast("TEXT")
    matches = (text**document) | (text**fingerprint) & (Change.at >= since)
    query = Change.select(Change.subject, Change.after).where(Change.what == ChangeKind.ORPHAN_JOB, matches)
    return query.order_by(Change.change_id).tuples()


_ORPHANS: Final[Prepared[tuple[str, Any]]] = Prepared(_orphans_query, Change.subject, Change.subject, Change.at)
