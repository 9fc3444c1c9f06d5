"""The log of a job's provider calls, which outlives the limiter's own records."""

from datetime import datetime
from typing import Any, Final
from uuid import UUID

from models.db.database import reading, transaction
from models.db.rows import fields_of
from models.service_tables import PastCall, Permit

LATE_WEBHOOK: Final = "webhook"
"""The group under which a late webhook from the provider is logged."""
MAX_LATE_WEBHOOKS_PER_JOB: Final = 100


def list_calls(job_id: UUID) -> list[Permit]:
    """Return a job's provider calls and late webhooks, oldest first."""

    def select_calls(table: Any) -> Any:
        used = table.select(table.group, table.used_at, table.done_at, table.outcome)
        return used.where(table.job_id == job_id, table.used_at.is_null(False))

    with reading():
        # One statement, so that a call that is archived concurrently appears exactly once.
        return sorted(select_calls(Permit) + select_calls(PastCall), key=lambda call: call.used_at)


def record_late_webhook(job_id: UUID, event_type: str, body_sha256: str, now: datetime) -> None:
    """Log a webhook that brought no news. Redeliveries of the same body are logged once."""
    call = {"job_id": job_id, "group": LATE_WEBHOOK, "used_at": now, "done_at": now, "outcome": event_type}
    with transaction():
        # Negative ids cannot collide with permits, and the modulus bounds the rows per job.
        number = -1 - int(body_sha256, 16) % MAX_LATE_WEBHOOKS_PER_JOB
        PastCall.insert(permit_id=number, **call).on_conflict_ignore().execute()


def archive_calls(before: datetime) -> None:
    """Delete the permits of calls that ended by `before`, and copy those that belong to a job to the log."""
    columns = list(fields_of(PastCall))
    ended = Permit.select(*(getattr(Permit, name) for name in columns)).where(Permit.done_at <= before)
    with transaction():
        # The conflict is with another scheduler that does the same.
        PastCall.insert_from(ended.where(Permit.job_id.is_null(False)), columns).on_conflict_ignore().execute()
        Permit.delete().where(Permit.done_at <= before).execute()
