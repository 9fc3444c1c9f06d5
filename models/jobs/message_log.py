"""The messages handled for each job, and their outcomes.

For display only: an entry can be lost, or counted twice. Messages with the same job, actor and outcome share a row, so
that a repeated webhook cannot fill the timeline.
"""

import json
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

from domain.clock import format_utc
from models.db.database import database, is_postgres, reading, writing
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
    # Peewee would take longer to build one statement for all rows than the messages' own statements take.
    encoded = [
        [job_id.hex, actor, outcome, times, format_utc(first_at), format_utc(last_at)]
        for job_id, actor, outcome, times, first_at, last_at in rows
    ]
    with writing():
        database.run_sql(_UPSERT_POSTGRES if is_postgres() else _UPSERT_SQLITE, (json.dumps(encoded),))


_UPSERT: Final = """
INSERT INTO past_message (job_id, actor, fate, times, first_at, last_at) SELECT {rows} WHERE TRUE
ON CONFLICT (job_id, actor, fate) DO UPDATE SET
    times = past_message.times + excluded.times,
    first_at = {least}(past_message.first_at, excluded.first_at),
    last_at = {greatest}(past_message.last_at, excluded.last_at)
"""
_UPSERT_POSTGRES: Final = _UPSERT.format(
    rows="(value->>0)::uuid, value->>1, value->>2, (value->>3)::bigint, (value->>4)::timestamptz, "
    "(value->>5)::timestamptz FROM json_array_elements(%s::json)",
    least="least",
    greatest="greatest",
)
_UPSERT_SQLITE: Final = _UPSERT.format(
    rows=", ".join(f"json_extract(value, '$[{column}]')" for column in range(6)) + " FROM json_each(?)",
    least="min",
    greatest="max",
)


def messages_of(job_id: UUID) -> Sequence[PastMessage]:
    """Return a job's messages, oldest first."""
    with reading():
        return list(PastMessage.select().where(PastMessage.job_id == job_id).order_by(PastMessage.first_at))
