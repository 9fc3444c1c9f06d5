"""Which messages were about a job, and what became of them. People read this; no decision does (decision 0040)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

from peewee import EXCLUDED, fn

from models.db.database import is_postgres, reading, transaction
from models.service_tables import PastMessage
from models.tables import Delivery, Job

AT_ONCE: Final = 500
"""Messages in one statement: far below what either database takes of values."""
_JOB_BY: Final[dict[str, tuple[Any, Any]]] = {
    "job_id": (Job.job_id, Job.job_id),
    "delivery_id": (Delivery.delivery_id, Delivery.job),
}
ABOUT: Final = tuple(_JOB_BY)
"""The ids by which a message's job is found."""


class Fate(StrEnum):
    """What became of a message."""

    DONE = "done"
    PUT_OFF = "put_off"
    INTERRUPTED = "interrupted"
    FAILED = "failed"


@dataclass(frozen=True)
class Handled:
    """A message that a worker has had in hand.

    Args:
        about: one of `ABOUT`, and its value.
        at: when it was taken in hand, UTC.
    """

    about: tuple[str, UUID]
    actor: str
    fate: Fate
    at: datetime


def keep_messages(handled: Sequence[Handled]) -> None:
    """Put up to `AT_ONCE` messages on their jobs' records; those that are about no known job leave nothing.

    Raises:
        StoreUnavailable: the database is away.
    """
    jobs, alike = _jobs_of(handled), defaultdict[tuple[UUID, str, Fate], list[datetime]](list)
    for one in handled:
        if one.about in jobs:
            alike[jobs[one.about], one.actor, one.fate].append(one.at)
    if alike:
        # In one order: else two workers may wait for each other's rows.
        _add([(*key, len(times), min(times), max(times)) for key, times in sorted(alike.items())])


def _jobs_of(handled: Sequence[Handled]) -> dict[tuple[str, UUID], UUID]:
    found = {}
    for name, (key, job) in _JOB_BY.items():
        if ids := {one.about[1] for one in handled if one.about[0] == name}:
            query = key.model.select(key, job).where(key.in_(ids), job.is_null(False))
            with reading():
                found.update({(name, value): job_id for value, job_id in query.tuples()})
    return found


def _add(rows: Sequence[tuple[UUID, str, Fate, int, datetime, datetime]]) -> None:
    least, greatest = (fn.LEAST, fn.GREATEST) if is_postgres() else (fn.MIN, fn.MAX)
    key = [PastMessage.job_id, PastMessage.actor, PastMessage.fate]
    together = {
        PastMessage.times: PastMessage.times + EXCLUDED.times,
        PastMessage.first_at: least(PastMessage.first_at, EXCLUDED.first_at),
        PastMessage.last_at: greatest(PastMessage.last_at, EXCLUDED.last_at),
    }
    with transaction():
        PastMessage.insert_many(rows, [*key, *together]).on_conflict(conflict_target=key, update=together).execute()


def messages_of(job_id: UUID) -> Sequence[PastMessage]:
    """A job's messages, oldest first.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        return list(PastMessage.select().where(PastMessage.job_id == job_id).order_by(PastMessage.first_at))
