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

BATCH_SIZE: Final = 500
"""Messages in one statement: far below what either database takes of values."""
_JOB_BY: Final[dict[str, tuple[Any, Any]]] = {
    "job_id": (Job.job_id, Job.job_id),
    "delivery_id": (Delivery.delivery_id, Delivery.job),
}
ID_NAMES: Final = tuple(_JOB_BY)
"""The ids by which a message's job is found."""


class MessageOutcome(StrEnum):
    """What became of a message."""

    DONE = "done"
    POSTPONED = "put_off"
    INTERRUPTED = "interrupted"
    FAILED = "failed"


@dataclass(frozen=True)
class HandledMessage:
    """A message that a worker has had in hand.

    Args:
        about: one of `ABOUT`, and its value.
        at: when it was taken in hand, UTC.
    """

    about: tuple[str, UUID]
    actor: str
    fate: MessageOutcome
    at: datetime


def record_messages(handled: Sequence[HandledMessage]) -> None:
    """Put up to `AT_ONCE` messages on their jobs' records; those that are about no known job leave nothing.

    Raises:
        StoreUnavailable: the database is away.
    """
    jobs, grouped = _jobs_of(handled), defaultdict[tuple[UUID, str, MessageOutcome], list[datetime]](list)
    for message in handled:
        if message.about in jobs:
            grouped[jobs[message.about], message.actor, message.fate].append(message.at)
    if grouped:
        # In one order: else two workers may wait for each other's rows.
        _upsert([(*key, len(times), min(times), max(times)) for key, times in sorted(grouped.items())])


def _jobs_of(handled: Sequence[HandledMessage]) -> dict[tuple[str, UUID], UUID]:
    found = {}
    for name, (key, job) in _JOB_BY.items():
        if ids := {message.about[1] for message in handled if message.about[0] == name}:
            query = key.model.select(key, job).where(key.in_(ids), job.is_null(False))
            with reading():
                found.update({(name, value): job_id for value, job_id in query.tuples()})
    return found


def _upsert(rows: Sequence[tuple[UUID, str, MessageOutcome, int, datetime, datetime]]) -> None:
    least, greatest = (fn.LEAST, fn.GREATEST) if is_postgres() else (fn.MIN, fn.MAX)
    key = [PastMessage.job_id, PastMessage.actor, PastMessage.fate]
    merged = {
        PastMessage.times: PastMessage.times + EXCLUDED.times,
        PastMessage.first_at: least(PastMessage.first_at, EXCLUDED.first_at),
        PastMessage.last_at: greatest(PastMessage.last_at, EXCLUDED.last_at),
    }
    with transaction():
        PastMessage.insert_many(rows, [*key, *merged]).on_conflict(conflict_target=key, update=merged).execute()


def messages_of(job_id: UUID) -> Sequence[PastMessage]:
    """A job's messages, oldest first.

    Raises:
        StoreUnavailable: the database is away.
    """
    with reading():
        return list(PastMessage.select().where(PastMessage.job_id == job_id).order_by(PastMessage.first_at))
