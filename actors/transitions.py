"""Applies lifecycle events on behalf of an actor."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from actors.context import LEASE, Context, log
from actors.notify import notify_after_commit
from domain.job.events import Event
from domain.job.states import JobState
from models import lifecycle
from models.db.database import after_commit
from models.jobs.snapshot import Snapshot
from models.lifecycle import Environment, Outcome


def apply(context: Context, target: Snapshot | UUID, event: Event, *, abort: bool = False) -> Outcome:
    """`models.lifecycle.apply`, with outbox events delivered right after the commit."""
    now, exchange, deliver = context.clock(), context.emit is not None, partial(notify_after_commit, context)
    environment = Environment(now, context.instance, exchange, context.settings, deliver, now + LEASE)
    outcome = lifecycle.apply(target, event, environment, abort=abort)
    if outcome.change is not None and outcome.change.job.get("state") in {JobState.FAILED, JobState.REJECTED}:
        job = outcome.snapshot.job
        after_commit(
            partial(log.info, f"job {job.state}", job_id=str(job.job_id), reason=job.reason, error=job.message)
        )
    return outcome
