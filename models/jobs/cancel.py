"""Stopping a job at a person's word. What may have been paid for stays with its attempt, for the provider to settle."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from domain.errors import OrderConflict
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.wire.events import EventType
from models.jobs import attempts, records
from models.jobs.queue import wake_next
from models.outbox.job_events import announce
from models.tables import Job


def cancel_job(job_id: UUID, *, who: str, now: datetime, instance: str, exchange: bool) -> Job:
    """End a job as cancelled; one that is cancelled already stays as it is.

    An attempt that was not sent is closed, and what it held is free. One that was, or may have been, is due at once:
    whoever looks at it stops it at the provider, and settles what is billed for it (`actors.results.ingest`).

    Args:
        who: by whose word, for the history and the job's message.
        instance, exchange: see `models.outbox.job_events.announce`.

    Raises:
        NotFound: there is no such job.
        OrderConflict: it has ended otherwise.
    """
    with records.lock_job(job_id) as job:
        state = JobState(job.state)
        if state is JobState.CANCELLED:
            return job
        if state in FINAL:
            raise OrderConflict(f"The job has already ended ({state}) and cannot be cancelled.", reason="job_has_ended")
        words = f"cancelled by {who}"
        records.step(
            job_id,
            state,
            JobState.CANCELLED,
            who=who,
            why=words,
            now=now,
            due_at=None,
            reason="cancelled",
            message=words,
        )
        attempt = attempts.active_attempt(job_id)
        if attempt is not None:
            before = AttemptState(attempt.state)
            if before is AttemptState.OPEN or attempt.provenance != Provenance.REAL:
                attempts.never_made(attempt, before, why=words, now=now)
            else:
                attempts.set_attempt(attempt, due_at=now, tries=0)
        wake_next(now)  # it held money, or stood before others
        job = records.get_job(job_id)
        announce(job, EventType.FAILED, instance=instance, exchange=exchange, now=now)
        return job
