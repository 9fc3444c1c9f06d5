"""Deduplicates automatic SDK retries: a retry gets the job of the original call and is not billed again."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.tables import MadeCall

CALL_RETENTION: Final = timedelta(hours=24)
"""The SDK stops retrying after minutes, but an upload may take hours."""
_NEVER: Final = datetime(1970, 1, 1, tzinfo=UTC)


def create_once(
    call_sha256: str,
    create: Callable[[], UUID],
    *,
    is_repeat: bool,
    arrived_at: datetime,
    now: datetime,
    stale: UUID | None = None,
) -> tuple[UUID, bool]:
    """Return the call's job id, and whether this call created the job.

    A retry gets the job of the previous identical call. A first attempt always creates a job, because the caller may
    want a second one, unless its own retry overtook it.

    Args:
        call_sha256: hash of the caller and the whole body.
        create: creates the job, in this transaction.
        is_repeat: ``x-stainless-retry-count`` is above 0.
        arrived_at: when the call's first byte arrived.
        stale: a job that must no longer be returned.
    """
    with transaction():
        query, known = MadeCall.select().where(MadeCall.call_sha256 == call_sha256), None
        while known is None:  # the row may expire concurrently
            MadeCall.insert(
                call_sha256=call_sha256, job_id=None, was_repeat=False, made_at=_NEVER
            ).on_conflict_ignore().execute()
            # A concurrent identical call blocks here.
            known = (query.for_update() if is_postgres() else query).first()
        overtaken = known.was_repeat and known.made_at >= arrived_at
        if known.job_id not in (None, stale) and (overtaken or (is_repeat and known.made_at > now - CALL_RETENTION)):
            return known.job_id, False
        job_id = create()
        MadeCall.update(job_id=job_id, was_repeat=is_repeat, made_at=now).where(
            MadeCall.call_sha256 == call_sha256
        ).execute()
        return job_id, True


def find_call_job(call_sha256: str, now: datetime) -> UUID | None:
    """Return the job that a retry of this call would get."""
    this_call = (MadeCall.call_sha256 == call_sha256) & MadeCall.job_id.is_null(False)
    with reading():
        found = MadeCall.select(MadeCall.job_id).where(this_call, MadeCall.made_at > now - CALL_RETENTION).first()
    return None if found is None else found.job_id


def delete_expired_calls(now: datetime) -> int:
    """Delete expired calls and return their number."""
    before = now - CALL_RETENTION
    with reading():
        if not _EXPIRED.rows(before):
            return 0
    with transaction():
        deleted: int = MadeCall.delete().where(MadeCall.made_at < before).execute()
    return deleted


_EXPIRED: Final[Prepared[Any]] = Prepared(
    lambda before: MadeCall.select(MadeCall.made_at).where(MadeCall.made_at < before).limit(1), MadeCall.made_at
)
