"""The calls that were made for a job, which stay on its record when the limiter counts them no longer."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final
from uuid import UUID

from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.service_tables import PastCall, Slot

LATE_WEBHOOK: Final = "webhook"
"""The route of a `PastCall` that was the provider's, to us."""
MAX_LATE_WEBHOOKS_PER_JOB: Final = 100
"""Of one job."""


def list_calls(job_id: UUID) -> list[Slot]:
    """Every call for a job that was made, oldest first: what its story tells of them.

    Late webhooks are among them; their route is `LATE`.
    """

    def select_calls(table: Any) -> Any:
        used = table.select(table.route, table.used_at, table.done_at, table.outcome)
        return used.where(table.job_id == job_id, table.used_at.is_null(False))

    with reading():
        # One statement: a call that is moved meanwhile is seen once.
        return sorted(select_calls(Slot) + select_calls(PastCall), key=lambda call: call.used_at)


def record_late_webhook(job_id: UUID, event_type: str, body_sha256: str, now: datetime) -> None:
    """Put an event that told what was known already on its job's record: once, however often it comes.

    Raises:
        StoreUnavailable: the database is away.
    """
    call = {"job_id": job_id, "route": LATE_WEBHOOK, "used_at": now, "done_at": now, "outcome": event_type}
    with transaction():
        # No slot has a negative number; and whoever signs event after event fills no page.
        number = -1 - int(body_sha256, 16) % MAX_LATE_WEBHOOKS_PER_JOB
        PastCall.insert(slot_id=number, **call).on_conflict_ignore().execute()


def archive_calls(before: datetime) -> None:
    """Take calls that ended until then out of the limiter's sight; those for a job stay on its record."""
    _COPY_TO_LOG.run(before)
    _DELETE_ENDED.run(before)


def _copy_to_log(before: Any) -> Any:
    columns = list(PastCall._meta.fields)
    ended = Slot.select(*(getattr(Slot, name) for name in columns)).where(Slot.done_at <= before)
    return PastCall.insert_from(ended.where(Slot.job_id.is_null(False)), columns).returning()


_COPY_TO_LOG: Final[Prepared[Any]] = Prepared(_copy_to_log, Slot.done_at)
_DELETE_ENDED: Final[Prepared[Any]] = Prepared(lambda before: Slot.delete().where(Slot.done_at <= before), Slot.done_at)
