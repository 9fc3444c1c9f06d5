"""Sizing a job's reservation, and what becomes of the job when a budget has no room for it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.admission.admission_pass import ACCOUNT, Shortage
from actors.admission.page_plans import first_choice, min_reservation, plan_of, reservation_for, reserves_all_pages
from actors.context import Context
from actors.transitions import apply
from domain.job import events
from domain.job.coverage import coverage_of, needed_pages, runs_in_ranges
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import KnownPages, Plan, plan
from domain.job.states import AttemptState
from domain.settings import Mode
from models.jobs import duplicates, records
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.money import ledger
from models.tables import Attempt, Job

DUPLICATE_WAIT: Final = timedelta(minutes=5)
"""When a job that waits for a duplicate is checked at the latest. It is also woken when the duplicate ends."""


def reserve_with_headroom(
    context: Context,
    snapshot: Snapshot,
    event_for: Callable[[events.Reservation], events.Event],
    *,
    abort: bool = False,
) -> Outcome:
    """Apply an event with the highest page limit that every budget has room for. For `abort`, see `apply`."""
    limits = plan_of(context, snapshot.job)
    pages = first_choice(context, snapshot.job, limits)
    while True:
        outcome = apply(context, snapshot, event_for(reservation_for(snapshot.job, limits, pages)), abort=abort)
        fitting = None if outcome.refusal is None else limits.limit_within(outcome.refusal.free)
        if fitting is None or pages == limits.minimum:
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
    limits = plan_of(context, job)
    pages = job.pages
    if attempt.target_pages:
        pages = limits.wanted if reserves_all_pages(job) else attempt.page_limit
    needed = reservation_for(job, limits, pages or 1)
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
    if job.parsed_pages and needed_pages(job):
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


def plan_job(context: Context, job: Job, *, easy: PageSet = EMPTY) -> Plan:
    """Where a counted job's missing pages come from, as things are now."""
    known: Sequence[KnownPages] = ()
    if context.mode_of(job) is not Mode.MOCK:
        known = duplicates.find_duplicates(job, context.settings, context.clock()).known
    return plan(coverage_of(job), known, easy=easy, engine=context.engine_for(job))


def plan_before_paying(context: Context, job: Job) -> tuple[Plan, bool]:
    """Plan a job under its work key's lock, so that two jobs cannot both decide to buy a page.

    Admission's plan is not enough, because a restored database adopts provider jobs without admitting them. Also
    returns whether other jobs may have abandoned attempts.
    """
    duplicates.lock_work_key(job)
    found = duplicates.find_duplicates(job, context.settings, context.clock())
    return plan(coverage_of(job), found.known), found.may_have_abandoned


def step_aside(context: Context, snapshot: Snapshot, job_plan: Plan) -> Outcome | None:
    """Keep a waiting job out of admission until it has the pages that other jobs provide. Call it in a transaction.

    Returns None if the plan is out of date, because the job to wait for has just ended.
    """
    if job_plan.leader_id is None:
        return plan_again(context, snapshot)
    if not duplicates.lock_leader(job_plan.leader_id):
        return None
    return follow_duplicate(context, snapshot, job_plan.leader_id, context.clock() + DUPLICATE_WAIT)


def plan_again(context: Context, snapshot: Snapshot, attempt_id: UUID | None = None) -> Outcome:
    """Send a job back to the step that copies pages. For `attempt_id`, see `defer`."""
    outcome = apply(context, snapshot, events.PlanChanged(why="looking for pages to reuse", attempt_id=attempt_id))
    if outcome:
        context.enqueue("check_budget", job_id=snapshot.job.job_id)
    return outcome


def follow_duplicate(
    context: Context, snapshot: Snapshot, leader_id: UUID, due_at: datetime, attempt_id: UUID | None = None
) -> Outcome:
    """Make a job wait for the pages that another job is paying for. For `attempt_id`, see `defer`."""
    message = "Waiting for another job with the same document and options."
    if records.get_job(leader_id).tenant == snapshot.job.tenant:
        message = f"{message} To start this job instead, cancel job {leader_id}."
    event = events.DuplicateFound(leader_id=leader_id, message=message, due_at=due_at, attempt_id=attempt_id)
    return apply(context, snapshot, event)


def start_next_range(context: Context, snapshot: Snapshot) -> Outcome:
    """Reserve a job's next range or queue it for that, in the transaction that stored its last one.

    A split job queues behind the others. Any other job goes on at once; if it only has to find out whether the document
    goes on and the budget has no room for that, it ends with the pages that it has.
    """
    job = snapshot.job
    why = f"pages {needed_pages(job).describe()} remain"
    if job.split:
        context.enqueue("check_budget", job_id=job.job_id)
        return apply(context, snapshot, events.Paused(why=why, estimate=min_reservation(context, job)))
    if not plan_job(context, job).is_ready_to_parse:
        return plan_again(context, snapshot)
    outcome = reserve_with_headroom(
        context, snapshot, lambda reservation: events.NextRangeReserved(why=why, reservation=reservation)
    )
    if outcome.refusal is None:
        context.enqueue("upload_file", job_id=job.job_id)
        return outcome
    if not job.pages_guessed:
        return defer(context, snapshot, Shortage.from_refusal(job, outcome.refusal))
    context.enqueue("ingest_result", job_id=job.job_id)  # It finds the job without an attempt, and completes it.
    return Outcome(snapshot)
