"""A job with its document and attempts, read in one statement and passed from step to step."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final, cast
from uuid import UUID

from peewee import JOIN, fn

from domain.errors import NotFound
from domain.job.change import find_attempt
from domain.job.states import ATTEMPT_FINAL, AttemptState
from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.db.rows import build_row, fields_of
from models.tables import Attempt, Document, Job


@dataclass(frozen=True)
class Snapshot:
    """A job with its document and its attempts.

    Attributes:
        recent: the attempts, oldest first, without earlier ranges that are stored and settled. A job may have hundreds
            of those, and no ordinary step needs them. The last attempt and all borrowed ones are always included.
    """

    job: Job
    recent: tuple[Attempt, ...] = ()

    @property
    def attempts(self) -> tuple[Attempt, ...]:
        """All attempts, oldest first. For a job with earlier ranges, each use takes a query."""
        if len(self.recent) == self.attempt_count:
            return self.recent
        with reading():
            rows = _EARLIER.raw_rows(self.job.job_id, self.attempt_count)
        earlier = (build_row(Attempt, _converted(_ATTEMPT, row), job=self.job) for row in rows)
        by_number = {attempt.number: attempt for attempt in (*earlier, *self.recent)}
        return tuple(by_number[number] for number in sorted(by_number))

    @property
    def attempt_count(self) -> int:
        """The number of `attempts`."""
        return self.recent[-1].number if self.recent else 0

    @property
    def attempt(self) -> Attempt | None:
        """The attempt that has not ended. A job has at most one."""
        return next((attempt for attempt in self.recent if attempt.state not in ATTEMPT_FINAL), None)

    @property
    def unsettled(self) -> list[Attempt]:
        """The attempts that have ended and are waiting for the provider to report their cost."""
        return [attempt for attempt in self.recent if attempt.state in ATTEMPT_FINAL and attempt.due_at is not None]

    def get(self, attempt_id: UUID) -> Attempt:
        """One of the job's attempts. Raises `NotFound`."""
        attempt = find_attempt(self, lambda attempt: attempt.attempt_id == attempt_id)
        if attempt is None:
            raise NotFound(f"Attempt {attempt_id} not found.")
        return cast(Attempt, attempt)

    def is_active(self, attempt_id: UUID) -> bool:
        """True if this is the attempt that has not ended."""
        return (attempt := self.attempt) is not None and attempt.attempt_id == attempt_id


def find_snapshot(job_id: UUID) -> Snapshot | None:
    """The job's current snapshot, or None if there is no such job."""
    with reading():
        rows = _LOAD.raw_rows(job_id)
    if not rows:
        return None
    last = rows[-1][len(_ATTEMPT) :]
    document = build_row(Document, _converted(_DOCUMENT, last))
    job = build_row(Job, _converted(_JOB, last[len(_DOCUMENT) :]), document=document)
    attempts = (_converted(_ATTEMPT, row) for row in rows)
    return Snapshot(job, tuple(build_row(Attempt, columns, job=job) for columns in attempts if columns["attempt_id"]))


def _converted(fields: Mapping[str, Any], row: Sequence[Any]) -> dict[str, Any]:
    return {name: field.python_value(value) for (name, field), value in zip(fields.items(), row, strict=False)}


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
    """A row for each recent attempt. Only the last has the job and its document, which are far wider."""
    wanted: Any = Job.alias()
    other: Any = Attempt.alias()
    is_last = Attempt.number == other.select(fn.max(other.number)).where(other.job == job_id)
    is_done = (
        (Attempt.state == AttemptState.COMPLETED)
        & Attempt.parsed_pages.is_null(False)
        & Attempt.settled_at.is_null(False)
        & Attempt.due_at.is_null()
        & ~Attempt.borrowed
    )
    return (
        wanted.select(Attempt, Document, Job)
        .join(Attempt, JOIN.LEFT_OUTER, on=(Attempt.job == wanted.job_id) & (is_last | ~is_done))
        .join(Job, JOIN.LEFT_OUTER, on=(Attempt.number.is_null() | is_last) & (Job.job_id == wanted.job_id))
        .join(Document, JOIN.LEFT_OUTER, on=Document.document_id == Job.document)
        .where(wanted.job_id == job_id)
        .order_by(Attempt.number)
        .tuples()
    )


def _earlier(job_id: Any, number: Any) -> Any:
    return Attempt.select().where(Attempt.job == job_id, Attempt.number < number).tuples()


def _lock(job_id: Any) -> Any:
    query = Job.select(*_COMPARED).where(Job.job_id == job_id).tuples()
    return query.for_update() if is_postgres() else query


_DOCUMENT, _JOB, _ATTEMPT = (fields_of(model) for model in (Document, Job, Attempt))
_COMPARED: Final = (Job.version, Job.state, Job.due_at, Job.tries, Job.erased_at)
_LOAD: Final[Prepared[tuple[Any, ...]]] = Prepared(_load, Job.job_id)
_EARLIER: Final[Prepared[tuple[Any, ...]]] = Prepared(_earlier, Job.job_id, Attempt.number)
_LOCK: Final[Prepared[tuple[Any, ...]]] = Prepared(_lock, Job.job_id)
