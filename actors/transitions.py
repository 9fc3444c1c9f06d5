"""Applies lifecycle events on behalf of an actor, and starts the job's next step."""

from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID

from actors.context import LEASE, Context, log
from actors.notify import notify_after_commit
from domain.job.events import Event
from domain.job.follow_ups import FollowUpKind
from domain.job.states import JobState
from domain.wire.messages import ActorName
from models import lifecycle
from models.db.database import after_commit
from models.jobs.snapshot import Snapshot
from models.lifecycle import Environment, Outcome


def environment_of(context: Context) -> Environment:
    """What a transition needs now. Its outbox events are delivered right after the commit."""
    now = context.clock()
    exchange = context.emit is not None
    deliver = partial(notify_after_commit, context)
    return Environment(now, context.instance, exchange, context.settings, deliver, now + LEASE, context.mode_of)


def apply(context: Context, target: Snapshot | UUID, event: Event, *, abort: bool = False) -> Outcome:
    """`models.lifecycle.apply` for an actor."""
    outcome = lifecycle.apply(target, event, environment_of(context), abort=abort)
    if outcome.change is None or not outcome.change.ends_job:
        return outcome
    job = outcome.snapshot.job
    if job.state in {JobState.FAILED, JobState.REJECTED}:
        after_commit(
            partial(log.info, f"job {job.state}", job_id=str(job.job_id), reason=job.reason, error=job.message)
        )
    if FollowUpKind.VERSIONS in outcome.change.follow_ups:
        context.enqueue("review_versions", job_id=job.job_id)
    return outcome


class Step(NamedTuple):
    """An actor to run for a job, and the job as the step before left it."""

    actor_name: ActorName
    snapshot: Snapshot


@dataclass
class Handoff:
    """What the steps of one message pass to each other.

    Attributes:
        job_id: the message's job. None for a submission, whose job may not exist yet.
        started_at: when the first step began, in monotonic seconds.
        snapshot: the running step's snapshot, if the step before supplied it.
    """

    job_id: UUID | None
    started_at: float
    snapshot: Snapshot | None = None
    next_step: Step | None = None


current_handoff: Final[ContextVar[Handoff | None]] = ContextVar("current_handoff", default=None)
"""Set by the `DirectSteps` middleware while a message may go straight on to further steps."""


def continue_with(context: Context, actor_name: ActorName, snapshot: Snapshot) -> None:
    """Start a job's next step, after the current transaction commits.

    For the message's own job, it normally runs in this thread once the current step has returned; if the job moves on
    again before that, only the later step runs. Otherwise a message is sent. The scheduler replaces either if it is
    lost.
    """
    job_id = snapshot.job.job_id
    handoff = current_handoff.get()
    if handoff is None or handoff.job_id not in {None, job_id}:
        context.enqueue(actor_name, job_id=job_id)
        return

    def hand_over() -> None:
        handoff.job_id = job_id
        handoff.next_step = Step(actor_name, snapshot)

    after_commit(hand_over)
