"""The messages handled for each job, and their outcomes. For display only (decision 0040)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

from peewee import EXCLUDED, fn

from models.db.database import is_postgres, reading, writing
from models.service_tables import PastMessage
from models.tables import Delivery, Job

BATCH_SIZE: Final = 500
"""Messages per statement, well below either database's parameter limit."""
_JOB_BY: Final[dict[str, tuple[Any, Any]]] = {
    "job_id": (Job.job_id, Job.job_id),
    "delivery_id": (Delivery.delivery_id, Delivery.job),
}
ID_NAMES: Final = tuple(_JOB_BY)
"""The kwargs that identify a message's job."""


class MessageOutcome(StrEnum):
    """How a message ended."""

    DONE = "done"
    POSTPONED = "put_off"
    INTERRUPTED = "interrupted"
    FAILED = "failed"


@dataclass(frozen=True)
class HandledMessage:
    """A message that a worker handled.

    Attributes:
        subject: one of `ID_NAMES`, and its value.
        at: when handling began.
    """

    subject: tuple[str, UUID]
    actor: str
    outcome: MessageOutcome
    at: datetime


def record_messages(handled: Sequence[HandledMessage]) -> None:
    """Add up to `BATCH_SIZE` messages to their jobs' timelines. Messages of unknown jobs are dropped."""
    jobs, grouped = _jobs_of(handled), defaultdict[tuple[UUID, str, MessageOutcome], list[datetime]](list)
    for message in handled:
        if message.subject in jobs:
            grouped[jobs[message.subject], message.actor, message.outcome].append(message.at)
    if grouped:
        # Sorted, so that two workers cannot deadlock on each other's rows.
        _upsert([(*key, len(times), min(times), max(times)) for key, times in sorted(grouped.items())])


def _jobs_of(handled: Sequence[HandledMessage]) -> dict[tuple[str, UUID], UUID]:
    found = {}
    for name, (key, job) in _JOB_BY.items():
        if ids := {message.subject[1] for message in handled if message.subject[0] == name}:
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
    with writing():
        PastMessage.insert_many(rows, [*key, *merged]).on_conflict(conflict_target=key, update=merged).execute()


def messages_of(job_id: UUID) -> Sequence[PastMessage]:
    """Return a job's messages, oldest first."""
    with reading():
        return list(PastMessage.select().where(PastMessage.job_id == job_id).order_by(PastMessage.first_at))
