"""Handles unexpected exceptions in actors: the job is retried a few times and then fails."""

from collections.abc import Mapping
from typing import Any, Final
from uuid import UUID

from actors.context import Context, log
from actors.crashes import JobCrash
from actors.notify import MAX_WAIT_S
from actors.transitions import apply
from domain.errors import NotFound, Permanent
from domain.job import events
from domain.job.states import AttemptState
from models.jobs import attempts, records
from models.jobs.snapshot import Snapshot, locked
from models.money import drifts
from models.outbox import deliveries
from models.storage import erasures
from parsegate_local.pool import ParserInternalError

MAX_FAILURES: Final = 5
FIRST_WAIT_S: Final = 60.0
MAX_BACKOFF_S: Final = 3600.0
MAX_PARSER_FAILURES: Final = 2
FIRST_PARSER_WAIT_S: Final = 1.0
"""The local parser reads nothing but its document, so waiting seldom changes its outcome."""


def record_crash(context: Context, kwargs: Mapping[str, Any], error: BaseException) -> None:
    """Count an unexpected exception against the job, delivery or erasure that a message's `kwargs` name.

    The message itself is dead-lettered. A job fails on its fifth exception, or on its second if the local parser raised
    that. One that may have been billed is instead retried with backoff until its attempt is closed.
    """
    if isinstance(error, JobCrash):
        kwargs = {"job_id": error.job_id}
        error = error.cause
    description = " ".join(f"{type(error).__name__}: {error}".split())
    if "delivery_id" in kwargs:
        _delivery_failed(context, UUID(str(kwargs["delivery_id"])), description)
    elif "job_id" in kwargs:
        job_id = UUID(str(kwargs["job_id"]))
        try:
            with locked(job_id) as snapshot:
                # Only the type: the text may contain paths and values, and tenants can read the history.
                if crashed := apply(context, snapshot, events.Crashed(kind=type(error).__name__)):
                    _retry_or_fail(context, crashed.snapshot, error)
                else:
                    _postpone_settlement(context, snapshot)
        except NotFound:
            log.warning("unexpected error for an unknown job", job_id=str(job_id), error=description)
    elif set(kwargs) == {"document_id"}:  # A submission has a document_id too, among other arguments.
        _erasure_failed(context, UUID(str(kwargs["document_id"])), description)


def _retry_or_fail(context: Context, snapshot: Snapshot, error: BaseException) -> None:
    job = snapshot.job
    kind = type(error).__name__
    # Crashes count over the job's whole life. Otherwise a bug that returns after every step would never end it.
    times = records.count_crashes(job.job_id)
    may_be_billed = snapshot.attempt is not None and snapshot.attempt.state != AttemptState.OPEN
    max_failures, first_wait_s = MAX_FAILURES, FIRST_WAIT_S
    if isinstance(error, ParserInternalError) and not may_be_billed:
        max_failures, first_wait_s = MAX_PARSER_FAILURES, FIRST_PARSER_WAIT_S
    if may_be_billed or times < max_failures:
        due_at = context.retry_at(times - 1, first_s=first_wait_s, max_s=MAX_BACKOFF_S)
        records.postpone(job, due_at, message=f"Internal error ({kind}), will retry. Failures: {times}.", counts=False)
        if times >= MAX_FAILURES:
            log.error("possibly billed job keeps failing", job_id=str(job.job_id), failures=times, error=kind)
        return
    why = f"The job failed {times} times with an internal error ({kind}). Search the worker logs for the job id."
    apply(context, snapshot, events.Failed(error=Permanent(why, reason="internal_error"), initiator="parsegate"))


def _postpone_settlement(context: Context, snapshot: Snapshot) -> None:
    """Back off the cost queries of a job that has ended."""
    for attempt in snapshot.unsettled:
        due_at = context.retry_at(attempt.tries, first_s=FIRST_WAIT_S, max_s=MAX_BACKOFF_S)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
    for drift in drifts.find_pending_rechecks(snapshot.job.job_id):
        drifts.schedule_recheck(drift, now=context.clock(), answered=True)


def _erasure_failed(context: Context, document_id: UUID, description: str) -> None:
    erasure = erasures.get_erasure(document_id)
    if erasure is not None and erasure.due_at is not None:
        due_at = context.retry_at(erasure.tries, first_s=FIRST_WAIT_S, max_s=MAX_BACKOFF_S)
        erasures.postpone_erasure(document_id, due_at, why=description)


def _delivery_failed(context: Context, delivery_id: UUID, description: str) -> None:
    delivery = deliveries.find_open(delivery_id)
    if delivery is None:
        return
    now = context.clock()
    due_at = (
        None
        if deliveries.is_given_up(delivery, now)
        else context.retry_at(delivery.tries, first_s=FIRST_WAIT_S, max_s=MAX_WAIT_S)
    )
    deliveries.mark_failed(delivery_id, description, now=now, due_at=due_at)
