"""Sizing a job's reservation, and what becomes of the job when a budget has no room for it."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from uuid import UUID

from actors.admission.admission_pass import ACCOUNT, Shortage
from actors.admission.page_plans import first_choice, min_reservation, plan_of, reservation_for
from actors.context import Context
from actors.transitions import apply
from domain.job import events
from domain.job.coverage import needed_pages, runs_in_ranges
from domain.job.states import AttemptState
from models.jobs import records
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.money import ledger
from models.tables import Attempt


def reserve_with_headroom(
    context: Context,
    snapshot: Snapshot,
    event_for: Callable[[events.Reservation], events.Event],
    *,
    abort: bool = False,
) -> Outcome:
    """Apply an event with the highest page limit that every budget has room for. For `abort`, see `apply`."""
    plan = plan_of(context, snapshot.job)
    pages = first_choice(context, snapshot.job, plan)
    while True:
        outcome = apply(context, snapshot, event_for(reservation_for(snapshot.job, plan, pages)), abort=abort)
        fitting = None if outcome.refusal is None else plan.limit_within(outcome.refusal.free)
        if fitting is None or pages == plan.minimum:
            return outcome
        pages = min(fitting, pages - 1)


def begin_submission(context: Context, snapshot: Snapshot, attempt: Attempt, key_id: str, due_at: datetime) -> Outcome:
    """Record that an attempt's billable call is about to be made. The call may be made only if the outcome is true.

    The reservation must be in the current budget window and at the current price. If it cannot be renewed, the job is
    deferred. Call this with the job locked.
    """
    job, attempt_id = snapshot.job, attempt.attempt_id
    if not snapshot.is_active(attempt_id) or snapshot.get(attempt_id).state != AttemptState.OPEN:
        return Outcome(snapshot)
    reserved = ledger.open_reservations(attempt_id)
    if not reserved:
        return Outcome(apply(context, snapshot, events.ReservationMissing(attempt_id=attempt_id)).snapshot)
    pages = attempt.page_limit if attempt.target_pages else job.pages
    needed = reservation_for(job, plan_of(context, job), pages or 1)
    now, zone = context.clock(), context.settings.budget_timezone
    renewal = None if all(ledger.is_current(entry, needed.amount, now, zone) for entry in reserved) else needed
    event = events.Submitting(
        attempt_id=attempt_id,
        base_url=attempt.base_url,
        file_id=attempt.file_id,
        key_id=key_id,
        due_at=due_at,
        renewal=renewal,
    )
    outcome = apply(context, snapshot, event)
    if outcome.refusal is None:
        return outcome
    return Outcome(defer(context, snapshot, Shortage.from_refusal(job, outcome.refusal), attempt_id).snapshot)


def defer(context: Context, snapshot: Snapshot, shortage: Shortage, attempt_id: UUID | None = None) -> Outcome:
    """Make a job wait for money. `attempt_id` is the unsent attempt of a job that was admitted already."""
    job, until = snapshot.job, shortage.until
    relief = "credits are available" if shortage.waits_for == ACCOUNT else "the budget is raised"
    message = f"{shortage.message} The job is deferred until {until:%Y-%m-%d %H:%M} UTC, or until {relief}."
    if job.parsed_pages and job.remaining_pages:
        message = f"Pages {needed_pages(job).describe()} remain. {message}"
    # The job gives up its headroom: it can start again as soon as its lowest page limit fits.
    estimate = None if job.page_count is None and not runs_in_ranges(job) else min_reservation(context, job)
    return apply(
        context,
        snapshot,
        events.Deferred(
            message=message, until=until, waits_for=shortage.waits_for, estimate=estimate, attempt_id=attempt_id
        ),
    )


def follow_duplicate(
    context: Context, snapshot: Snapshot, leader_id: UUID, due_at: datetime, attempt_id: UUID | None = None
) -> Outcome:
    """Make a job wait for the result of a duplicate instead of paying for it. For `attempt_id`, see `defer`."""
    message = "Waiting for another job with the same document and options."
    if records.get_job(leader_id).tenant == snapshot.job.tenant:
        message = f"{message} To start this job instead, cancel job {leader_id}."
    return apply(
        context,
        snapshot,
        events.DuplicateFound(leader_id=leader_id, message=message, due_at=due_at, attempt_id=attempt_id),
    )
