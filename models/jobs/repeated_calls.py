"""Repeats: a client that repeats a call by itself gets the job that the call has made, and pays once."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.tables import MadeCall

CALL_RETENTION: Final = timedelta(hours=24)
"""How long after a call its repeat may come: the SDK gives up after minutes, but an upload may take hours."""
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
    """The job of a call, and whether this one made it.

    A repeat gets what the call before it made. A first call makes a job, also if the same was called before: somebody
    means it; but not if its own repeat, which came while it was still under way, was faster.

    Args:
        call_sha256: over who calls and the whole body.
        make: makes the job, in this transaction.
        is_repeat: the client says so (``x-stainless-retry-count`` above 0).
        arrived_at: when this call's first byte came.
        stale: a job that nobody is to get any more, if the call has made it.
    """
    with transaction():
        query, known = MadeCall.select().where(MadeCall.call_sha256 == call_sha256), None
        while known is None:  # it may be forgotten at this very moment
            MadeCall.insert(
                call_sha256=call_sha256, job_id=None, was_repeat=False, made_at=_NEVER
            ).on_conflict_ignore().execute()
            # Whoever comes at the same moment with the same call waits here.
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
    """The job that a repeat of this call would get."""
    this_call = (MadeCall.call_sha256 == call_sha256) & MadeCall.job_id.is_null(False)
    with reading():
        found = MadeCall.select(MadeCall.job_id).where(this_call, MadeCall.made_at > now - CALL_RETENTION).first()
    return None if found is None else found.job_id


def delete_expired_calls(now: datetime) -> int:
    """Forget calls that nobody will repeat any more; answers how many. Quick when there are none.

    Raises:
        StoreUnavailable: the database is away.
    """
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
