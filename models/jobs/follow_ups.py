"""Stores follow-ups (`domain.job.follow_ups`). A job has at most one of each kind, and a finished one is deleted."""

from datetime import datetime
from uuid import UUID

from peewee import fn

from domain.job.change import NextCheck
from domain.job.follow_ups import FIRST_DELAY, FollowUpKind
from models.db.database import reading, writing
from models.tables import Document, FollowUp, Job


def start(job_id: UUID, kind: FollowUpKind, now: datetime) -> None:
    """Schedule a follow-up. One that exists starts its schedule again."""
    times = {"started_at": now, "due_at": now + FIRST_DELAY}
    row = FollowUp.insert(job=job_id, kind=kind, **times)
    with writing():
        row.on_conflict(conflict_target=[FollowUp.job, FollowUp.kind], update=times).execute()


def find(job_id: UUID, kind: FollowUpKind) -> FollowUp | None:
    """A job's unfinished follow-up of this kind, if it has one."""
    with reading():
        found: FollowUp | None = FollowUp.get_or_none(FollowUp.job == job_id, FollowUp.kind == kind)
    return found


def postpone(follow_up: FollowUp, due_at: datetime) -> None:
    """Set when a follow-up runs next, unless it was started again since it was read."""
    with writing():
        FollowUp.update(due_at=due_at).where(*_unchanged(follow_up)).execute()


def finish(follow_up: FollowUp) -> None:
    """Delete a follow-up, unless it was started again since it was read."""
    with writing():
        FollowUp.delete().where(*_unchanged(follow_up)).execute()


def schedule_next(job_id: UUID, check: NextCheck) -> None:
    """Postpone or end a follow-up as an event decided, unless it was started again."""
    unchanged = (FollowUp.job == job_id, FollowUp.kind == check.kind, FollowUp.started_at == check.started_at)
    with writing():
        if check.due_at is None:
            FollowUp.delete().where(*unchanged).execute()
        else:
            FollowUp.update(due_at=check.due_at).where(*unchanged).execute()


def wake_copies(job_id: UUID, now: datetime) -> None:
    """Make the jobs that copied this job's incomplete result look for its files now."""
    is_copy = Job.select().where(Job.job_id == FollowUp.job, Job.reused_from == job_id)
    with writing():
        FollowUp.update(due_at=now).where(FollowUp.kind == FollowUpKind.MISSING_FILES, fn.EXISTS(is_copy)).execute()


def jobs_missing_files(raw_sha256: str | None) -> list[Job]:
    """The jobs of undeleted documents with these bytes that are still downloading result files."""
    query = (
        Job.select(Job, Document)
        .join(Document)
        .join_from(Job, FollowUp)
        .where(
            FollowUp.kind == FollowUpKind.MISSING_FILES,
            Document.raw_sha256 == raw_sha256,
            Document.deleted_at.is_null(),
        )
    )
    with reading():
        return list(query)


def _unchanged(follow_up: FollowUp) -> tuple[object, ...]:
    return FollowUp.follow_up_id == follow_up.follow_up_id, FollowUp.started_at == follow_up.started_at
