"""Permits that wait for their time, and the jobs that are due when it comes. Call these in a transaction."""

from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.clock import format_time_of_day
from domain.job.states import AttemptState, JobState
from domain.ratelimit.policy import EndpointGroup, Opening
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.jobs.records import message_columns
from models.ratelimit.overrides import read_rows
from models.ratelimit.permits import IS_IN_PROGRESS, IS_WAITING, WAITING_ORDER
from models.service_tables import Permit
from models.tables import Attempt, Job

RATE_LIMITED: Final = "rate_limited"
"""The message code of a job that waits for a permit."""
POLLED_STATES: Final = (JobState.IN_DOUBT, JobState.PARSING, JobState.INGESTING)

_WAITING_GROUPS: Final[Prepared[tuple[str]]] = Prepared(
    lambda: Permit.select(Permit.group).distinct().where(IS_WAITING).tuples()
)


def groups_with_waiters() -> list[EndpointGroup]:
    """The groups on which a permit is waiting."""
    return sorted(EndpointGroup(group) for (group,) in _WAITING_GROUPS.rows())


def select_waiting(group: EndpointGroup) -> Any:
    """The query for a group's waiting permits, in order."""
    return Permit.select().where(Permit.group == group, IS_WAITING).order_by(*WAITING_ORDER)


def is_poll_awaiting_probe() -> bool:
    """True if the read breaker is open, and a job at the provider waits for a permit. Needs no transaction."""
    with reading():
        if read_rows()[EndpointGroup.READ].broken_at is None:
            return False
        waiting = select_waiting(EndpointGroup.READ).join(Job, on=(Job.job_id == Permit.job_id))
        return bool(waiting.where(Job.state == JobState.PARSING).exists())


def reschedule_job(group: EndpointGroup, job_id: UUID | None, at: datetime, **columns: str | None) -> None:
    """Make a job due at `at`, if it is still in a state that needs this group."""
    if job_id is None:
        return
    states = POLLED_STATES if group is EndpointGroup.READ else (JobState.RESERVED,)
    moved = Job.update(due_at=at, **columns).where(Job.job_id == job_id, Job.state.in_(states)).execute()
    if not moved and group is EndpointGroup.READ:
        # The job has ended, so the call is to ask what an attempt cost.
        Attempt.update(due_at=at).where(Attempt.job == job_id, Attempt.due_at.is_null(False)).execute()


def begin_wait(group: EndpointGroup, job_id: UUID | None, opening: Opening, zone: ZoneInfo) -> None:
    """Make a job due when its permit is, and say in its message why it waits."""
    until = format_time_of_day(opening.at, zone)
    message = f"Waiting until {until} for a permit to call the provider ({group}): {opening.why}"
    reschedule_job(group, job_id, opening.at, **message_columns(message, RATE_LIMITED))


def end_wait(job_id: UUID) -> None:
    """Clear the message that `begin_wait` set."""
    Job.update(**message_columns(None)).where(Job.job_id == job_id, Job.message_code == RATE_LIMITED).execute()


def wake_senders(due_at: datetime, job_id: UUID | None = None) -> None:
    """Make one reserved job due by `due_at`, or all of them that have no call in progress."""
    calling = Permit.select(Permit.job_id).where(IS_IN_PROGRESS, Permit.job_id.is_null(False))
    chosen = Job.job_id.not_in(calling) if job_id is None else Job.job_id == job_id
    Job.update(due_at=due_at).where(Job.state == JobState.RESERVED, Job.due_at > due_at, chosen).execute()


def delete_unneeded(now: datetime, *, local: bool) -> None:
    """Delete the waiting permits of jobs that have ended or no longer need the provider.

    Args:
        local: documents are parsed locally now. Jobs that wait to be sent become due, unless they have their own mode.
    """
    to_send = IS_WAITING & Permit.group.in_([EndpointGroup.UPLOAD, EndpointGroup.CREATE])
    to_read = IS_WAITING & (Permit.group == EndpointGroup.READ)
    if local:
        waits = Job.job_id.in_(Permit.select(Permit.job_id).where(to_send))
        Job.update(due_at=now).where(waits, Job.mode.is_null(), Job.state == JobState.RESERVED).execute()
        Permit.delete().where(to_send, Permit.job_id.in_(Job.select(Job.job_id).where(Job.mode.is_null()))).execute()
    is_ready = (Attempt.state == AttemptState.OPEN) & (Job.state == JobState.RESERVED)
    ready = Attempt.select(Attempt.attempt_id).join(Job).where(is_ready)
    Permit.delete().where(to_send, Permit.holder.not_in(ready)).execute()
    unfinished = Job.select(Job.job_id).where(Job.due_at.is_null(False))
    unsettled = Attempt.select(Attempt.job).where(Attempt.due_at.is_null(False))
    is_done = Permit.job_id.is_null(False) & Permit.job_id.not_in(unfinished) & Permit.job_id.not_in(unsettled)
    is_abandoned = Permit.job_id.is_null() & (Permit.at < now - timedelta(minutes=1))
    Permit.delete().where(to_read, is_done | is_abandoned).execute()
