"""Job records: lookups, locks and state changes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from domain.errors import NotFound, OrderConflict, ParsegateError
from domain.job.states import FINAL, JobState, can_transition
from domain.job.states import WAITING as WAITING
from domain.job.submission import Submission, raw_path
from domain.job.transitions import CRASH
from models.db.compiled_queries import Prepared, PreparedUpdate, create_once
from models.db.database import is_postgres, reading, transaction, writing
from models.jobs.snapshot import Snapshot, get_snapshot
from models.lifecycle import create_job
from models.tables import Document, History, Job


@dataclass(frozen=True)
class StoredFile:
    """The hash and size of a document's file in the store."""

    sha256: str
    size: int


@dataclass(frozen=True)
class Accepted:
    """A submission's job, and whether this submission created it."""

    snapshot: Snapshot
    created: bool

    @property
    def job(self) -> Job:
        """The job with its document."""
        return self.snapshot.job


def accept_submission(
    submission: Submission,
    *,
    who: str,
    now: datetime,
    due_at: datetime,
    content: StoredFile | None = None,
    user_metadata: Mapping[str, str] | None = None,
    batch_id: UUID | None = None,
    token: str | None = None,
) -> Accepted:
    """Create a submission's document and job, or return the job of an identical earlier submission.

    `content` is given if the file is already in the store; otherwise the source is fetched later. `token` names the
    submitter's API token, whose budget applies too. Raises `OrderConflict` if the `document_id` was used for a
    different submission or was deleted.
    """
    fingerprint = submission.fingerprint(content.sha256 if content else None)
    with transaction():
        document = create_once(
            Document,
            document_id=submission.document_id,
            user_id=submission.user_id,
            tenant=submission.tenant,
            order_sha256=fingerprint,
            source=submission.source,
            filename=submission.display_name,
            raw_path=raw_path(submission.user_id, submission.document_id, submission.display_name),
            raw_sha256=content.sha256 if content else None,
            raw_bytes=content.size if content else None,
            created_at=now,
        )
        if document is None:
            return Accepted(_existing_job(submission, fingerprint), created=False)
        # A redo copies these columns too.
        columns = {
            "tenant": submission.tenant,
            "tier": submission.tier,
            "options": submission.options,
            "tags": list(submission.tags),
            "priority": submission.priority,
            "mode": submission.mode,
            "correlation_id": submission.correlation_id or submission.document_id,
            "callback_url": submission.callback_url,
            "user_metadata": None if user_metadata is None else dict(user_metadata),
            "batch_id": batch_id,
            "token": token,
        }
        job = create_job(document, columns, who=who, why="submitted", now=now, due_at=due_at)
        return Accepted(Snapshot(job), created=True)


def _existing_job(submission: Submission, fingerprint: str) -> Snapshot:
    document = Document.get_by_id(submission.document_id)
    if document.deleted_at is not None:
        raise OrderConflict(f"Document {submission.document_id} was deleted. Submit it with a new document_id.")
    if document.order_sha256 != fingerprint:
        raise OrderConflict(
            f"Document {submission.document_id} was already submitted with different content or options. "
            "Use another document_id."
        )
    job: Job = Job.select().where(Job.document == submission.document_id).order_by(Job.created_at.desc()).get()
    return get_snapshot(job.job_id)


_BY_ID: Final[Prepared[Job]] = Prepared(
    lambda job_id: Job.select(Job, Document).join(Document).where(Job.job_id == job_id), Job.job_id
)
_LOCK: Final[Prepared[Any]] = Prepared(
    lambda job_id: Job.select(Job.job_id).where(Job.job_id == job_id).for_update().tuples(), Job.job_id
)
_IN_STATE: Final = PreparedUpdate(
    Job, lambda job_id, state: (Job.job_id == job_id) & (Job.state == state), Job.job_id, Job.state
)
_TWINS: Final = PreparedUpdate(Job, lambda job_id: Job.twin_of == job_id, Job.twin_of)


def find_job(job_id: UUID) -> Job | None:
    """The job with its document, or None."""
    with reading():
        return _BY_ID.first(job_id)


def get_job(job_id: UUID) -> Job:
    """The job with its document.

    Raises:
        NotFound: there is no such job.
    """
    job = find_job(job_id)
    if job is None:
        raise NotFound(f"Job {job_id} not found.")
    return job


def latest_job(document_id: UUID) -> Job | None:
    """The newest job of a document, or None."""
    with reading():
        return _LATEST.first(document_id)


def _latest(document_id: Any) -> Any:
    query = Job.select(Job, Document).join(Document).where(Job.document == document_id)
    return query.order_by(Job.created_at.desc(), Job.job_id.desc()).limit(1)


_LATEST: Final[Prepared[Job]] = Prepared(_latest, Document.document_id)


def first_job_id(document_id: UUID) -> UUID:
    """The id of a document's first job."""
    with reading():
        return Job.select(Job.job_id).where(Job.document == document_id).order_by(Job.created_at).scalar()  # type: ignore[no-any-return]


def lock_document(document_id: UUID) -> Document:
    """Lock a document, so that no job is added to it until the transaction ends. Take this lock before any job's."""
    [document] = _LOCKED_DOCUMENT.rows(document_id)
    return document


def _lock_document(document_id: Any) -> Any:
    query = Document.select().where(Document.document_id == document_id)
    # Not FOR UPDATE: a transaction that holds one of its jobs checks the foreign key, and would deadlock with this one.
    return query.for_update("FOR NO KEY UPDATE") if is_postgres() else query  # type: ignore[arg-type]


_LOCKED_DOCUMENT: Final[Prepared[Document]] = Prepared(_lock_document, Document.document_id)
_WITHOUT_BYTES: Final = PreparedUpdate(
    Document,
    lambda document_id: (Document.document_id == document_id) & Document.raw_sha256.is_null(),
    Document.document_id,
)


@contextmanager
def lock_job(job_id: UUID) -> Iterator[Job]:
    """Open a transaction that holds the job's row lock, which guards everything that belongs to the job.

    The lock order is job, attempt, budget windows. Raises `NotFound` if there is no such job.
    """
    with transaction():
        if is_postgres():
            _LOCK.rows(job_id)
        yield get_job(job_id)


def message_columns(message: str | None, code: str | None = None) -> dict[str, str | None]:
    """The columns to set for a job's message. A code never outlives the message that it belongs to."""
    return {"message": message, "message_code": code}


def record_content(job: Job, content: StoredFile, *, due_at: datetime) -> None:
    """The document's bytes are in our store now."""
    with transaction():
        bump_version(job.job_id)
        _WITHOUT_BYTES.run({"raw_sha256": content.sha256, "raw_bytes": content.size}, job.document_id)
        _IN_STATE.run({"due_at": due_at, "tries": 0, **message_columns(None)}, job.job_id, JobState.RECEIVED)


def step(
    job_id: UUID,
    before: JobState,
    after: JobState,
    *,
    who: str,
    why: str,
    now: datetime,
    due_at: datetime | None,
    **changes: Any,
) -> bool:
    """Take a job from `before` to `after`, if it is still there. Call it inside a transaction with what belongs to it.

    Args:
        due_at: when the job must be looked at again; None if and only if `after` is final.
        changes: other columns to set.

    Returns:
        False if somebody else was faster: then nothing was changed, and the caller has nothing more to do.
    """
    if not can_transition(before, after):
        raise ValueError(f"A job cannot go from {before} to {after}.")
    if (due_at is None) != (after in FINAL):
        raise ValueError(f"State {after} is incompatible with due_at={due_at}.")
    finished = now if after in FINAL else None
    if after not in WAITING:
        changes |= {"turn": None, "waits_for": None, "twin_of": None}
    if "message" in changes:
        changes |= message_columns(changes["message"])
    with transaction():
        changes |= {"state": after, "due_at": due_at, "updated_at": now, "finished_at": finished, "tries": 0}
        moved = _IN_STATE.run(changes, job_id, before)
        if moved:
            record(job_id, before, after, who=who, why=why, at=now)
            if after in FINAL or after in WAITING:
                # Whoever waits for the same work to be done is due: it is done, or somebody else must do it.
                _TWINS.run({"due_at": now, "twin_of": None}, job_id)
    return bool(moved)


def fail(job: Job, error: ParsegateError, *, who: str, now: datetime) -> bool:
    """End a job as failed, with the error's reason and sentence. Its attempt, and so its money, is not touched.

    Returns:
        False if it has ended already, cancelled perhaps.
    """
    if job.state in FINAL:
        return False
    return step(
        job.job_id,
        JobState(job.state),
        JobState.FAILED,
        who=who,
        why=str(error),
        now=now,
        due_at=None,
        reason=error.reason,
        message=str(error),
    )


def postpone(job: Job, due_at: datetime, *, message: str | None = None, counts: bool = True, **changes: Any) -> None:
    """Look at a job again at `due_at`, its state unchanged, and say why it waits.

    Args:
        counts: False if this is waiting, not trying again; the waits between tries grow with `tries`.
        changes: other columns to set.
    """
    changes["due_at"] = due_at
    if message is not None:
        changes |= message_columns(message)
    if counts:
        changes["tries"] = job.tries + 1
    with writing():
        _IN_STATE.run(changes, job.job_id, job.state)


def bump_version(job_id: UUID) -> None:
    """Invalidate snapshots after a write that bypasses `models.lifecycle`."""
    Job.update(version=Job.version + 1).where(Job.job_id == job_id).execute()


def record(
    job_id: UUID,
    before: str | None,
    after: str,
    *,
    who: str,
    why: str,
    at: datetime,
    attempt_id: UUID | None = None,
    code: str | None = None,
) -> None:
    """Add a transition to the history."""
    bump_version(job_id)
    _RECORD.run(job_id, attempt_id, before, after, who, why[:1000], code, at)


_RECORD: Final[Prepared[Any]] = Prepared(
    lambda job_id, attempt_id, before, after, who, why, code, at: History.insert(
        job_id=job_id, attempt_id=attempt_id, before=before, after=after, who=who, why=why, code=code, at=at
    ),
    *(History.job_id, History.attempt_id, History.before, History.after),
    *(History.who, History.why, History.code, History.at),
)


def history(job_id: UUID, after: int = 0) -> Sequence[History]:
    """A job's transitions after the entry with the id `after`, oldest first."""
    with reading():
        query = History.select().where(History.job_id == job_id, History.history_id > after)
        return list(query.order_by(History.history_id))


def count_crashes(job_id: UUID) -> int:
    """How many unexpected exceptions a job has had."""
    with reading():
        return int(History.select().where(History.job_id == job_id, History.who == CRASH).count())
