"""A job with its document and attempts, read in one statement and passed from step to step."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final
from uuid import UUID

from peewee import JOIN, fn

from domain.errors import NotFound
from domain.job.states import ATTEMPT_FINAL
from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.db.rows import build_row, fields_of
from models.tables import Attempt, Document, Job


@dataclass(frozen=True)
class Snapshot:
    """A job with its document, and all of its attempts, oldest first."""

    job: Job
    attempts: tuple[Attempt, ...] = ()

    @property
    def attempt(self) -> Attempt | None:
        """The attempt that has not ended. A job has at most one."""
        return next((attempt for attempt in self.attempts if attempt.state not in ATTEMPT_FINAL), None)

    @property
    def unsettled(self) -> list[Attempt]:
        """The attempts that have ended and are waiting for the provider to report their cost."""
        return [attempt for attempt in self.attempts if attempt.state in ATTEMPT_FINAL and attempt.due_at is not None]

    def get(self, attempt_id: UUID) -> Attempt:
        """One of the job's attempts. Raises `NotFound`."""
        for attempt in self.attempts:
            if attempt.attempt_id == attempt_id:
                return attempt
        raise NotFound(f"Attempt {attempt_id} not found.")

    def is_active(self, attempt_id: UUID) -> bool:
        """True if this is the attempt that has not ended."""
        return (attempt := self.attempt) is not None and attempt.attempt_id == attempt_id


def find_snapshot(job_id: UUID) -> Snapshot | None:
    """The job's current snapshot, or None if there is no such job."""
    with reading():
        rows = _LOAD.raw_rows(job_id)
    if not rows:
        return None
    first = rows[0][len(_ATTEMPT) :]
    document = build_row(Document, _converted(_DOCUMENT, first))
    job = build_row(Job, _converted(_JOB, first[len(_DOCUMENT) :]), document=document)
    attempts = (_attempt_columns(row[: len(_ATTEMPT)]) for row in rows)
    return Snapshot(job, tuple(build_row(Attempt, columns, job=job) for columns in attempts if columns["attempt_id"]))


def _converted(fields: Mapping[str, Any], row: Sequence[Any]) -> dict[str, Any]:
    return {name: field.python_value(value) for (name, field), value in zip(fields.items(), row, strict=False)}


@lru_cache(maxsize=2048)
def _attempt_columns(row: tuple[Any, ...]) -> Mapping[str, Any]:
    """A job in many ranges loads the same finished attempts at every step, and converting them is most of the work."""
    return _converted(_ATTEMPT, row)


def get_snapshot(job_id: UUID) -> Snapshot:
    """The job's current snapshot. Raises `NotFound`."""
    snapshot = find_snapshot(job_id)
    if snapshot is None:
        raise NotFound(f"Job {job_id} not found.")
    return snapshot


@contextmanager
def locked(target: Snapshot | UUID) -> Iterator[Snapshot]:
    """Open a transaction that holds the job's row lock, and yield its current snapshot. Raises `NotFound`.

    The lock order is document, job, attempt, budget windows.
    """
    job_id = target if isinstance(target, UUID) else target.job.job_id
    with transaction():
        # Lock first and read afterwards: a statement that waited for the lock would still see the old attempts.
        current = _LOCK.first(job_id)
        if isinstance(target, Snapshot) and current == tuple(getattr(target.job, field.name) for field in _COMPARED):
            yield target
        else:
            yield get_snapshot(job_id)


def _load(job_id: Any) -> Any:
    """A row for each attempt. Only the first has the job and its document, which are far wider."""
    wanted: Any = Job.alias()
    earlier: Any = Attempt.alias()
    first_number = earlier.select(fn.min(earlier.number)).where(earlier.job == job_id)
    is_first = Attempt.number.is_null() | (Attempt.number == first_number)
    return (
        wanted.select(Attempt, Document, Job)
        .join(Attempt, JOIN.LEFT_OUTER, on=Attempt.job == wanted.job_id)
        .join(Job, JOIN.LEFT_OUTER, on=is_first & (Job.job_id == wanted.job_id))
        .join(Document, JOIN.LEFT_OUTER, on=Document.document_id == Job.document)
        .where(wanted.job_id == job_id)
        .order_by(Attempt.number)
        .tuples()
    )


def _lock(job_id: Any) -> Any:
    query = Job.select(*_COMPARED).where(Job.job_id == job_id).tuples()
    return query.for_update() if is_postgres() else query


_DOCUMENT, _JOB, _ATTEMPT = (fields_of(model) for model in (Document, Job, Attempt))
_COMPARED: Final = (Job.version, Job.state, Job.due_at, Job.tries, Job.erased_at)
_LOAD: Final[Prepared[tuple[Any, ...]]] = Prepared(_load, Job.job_id)
_LOCK: Final[Prepared[tuple[Any, ...]]] = Prepared(_lock, Job.job_id)
