"""What was sent to the provider, and when: what its list is compared with."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from peewee import fn

from domain.job_state import AttemptState
from models.database import reading
from models.prepared import Prepared
from models.tables import Attempt


def were_sent_since(moment: datetime) -> int:
    """How many were sent to the provider since a moment."""
    with reading():
        return int(Attempt.select().where(Attempt.submitted_at >= moment).count())


def last_sent_at() -> datetime | None:
    """When the latest paid call began; None if there was none."""
    with reading():
        [(last,)] = _LAST.rows()
    return last


_LAST: Final[Prepared[tuple[datetime | None]]] = Prepared(lambda: Attempt.select(fn.MAX(Attempt.submitted_at)).tuples())


def newest_sent(before: datetime) -> Attempt | None:
    """The one that was sent to the provider last, until a moment."""
    with reading():
        query = Attempt.select().where(Attempt.submitted_at < before)
        found: Attempt | None = query.order_by(Attempt.submitted_at.desc()).first()
        return found


def were_made(since: datetime, until: datetime) -> bool:
    """True if the provider has made a job of any that was sent between two moments."""
    made = Attempt.select().where(Attempt.submitted_at.between(since, until), Attempt.provider_job_id.is_null(False))
    with reading():
        return bool(made.exists())


def count_sent() -> int:
    """How many are at the provider, not ended."""
    with reading():
        return int(Attempt.select().where(Attempt.state == AttemptState.SENT).count())
