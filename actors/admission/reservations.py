"""Which pages a job pays for, what it reserves for them, and what becomes of it when a budget has no room."""

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.admission.shortage import Shortage
from actors.context import Context
from actors.transitions import apply, continue_with
from domain.clock import format_local
from domain.errors import RequestRejected
from domain.job import events
from domain.job.coverage import awaits_routing, coverage_of, inherited_pages, is_split, is_spreadsheet, needed_pages
from domain.job.events import Reservation
from domain.job.page_sets import EMPTY, PageSet
from domain.job.plan import KnownPages, Plan, plan
from domain.job.states import AttemptState
from domain.job.waiting import ACCOUNT, NEEDS_HIGHER_LIMIT
from domain.money.amounts import Millicredits
from domain.money.page_limits import PagePlan, plan_range, replan_pages
from domain.result.provider_encoding import knows_encoding_better
from domain.settings import Mode
from models.jobs import duplicates, queue, records
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome
from models.money import ledger
from models.money.budgets import Balance, budget_keys, find_balances, find_too_small_budget
from models.tables import Attempt, Job

MAX_SPANS: Final = 250
"""The most ranges in one request, which keeps `target_pages` within its length limit."""
DUPLICATE_WAIT: Final = timedelta(minutes=5)
"""When a job that waits for a duplicate is checked at the latest. It is also woken when the duplicate ends."""


# Which pages


def plan_job(context: Context, job: Job, *, easy: PageSet | None = None) -> Plan:
    """Where a counted job's missing pages come from, as things are now. `easy` is given once they are classified."""
    known: Sequence[KnownPages] = ()
    if context.mode_of(job) is not Mode.LOCAL:
        known = duplicates.find_duplicates(job, context.settings, context.clock()).known
    if not awaits_routing(job):
        easy = EMPTY
    prefers_easy = awaits_routing(job) and knows_encoding_better(
        job.page_count, encoding=job.document.encoding, charset=job.document.charset
    )
    engine = context.engine_for(job)
    return plan(
        coverage_of(job), known, inherited=inherited_pages(job), easy=easy, engine=engine, prefers_easy=prefers_easy
    )


def plan_before_paying(context: Context, job: Job) -> tuple[Plan, duplicates.Duplicates]:
    """Plan a job under its work key's lock, so that two jobs cannot both decide to buy a page.

    Admission's plan is not enough, because a restored database adopts provider jobs without admitting them. Also
    returns what the plan is based on.
    """
    duplicates.lock_work_key(job)
    found = duplicates.find_duplicates(job, context.settings, context.clock())
    return plan(coverage_of(job), found.known), found


def step_aside(context: Context, snapshot: Snapshot, job_plan: Plan) -> Outcome | None:
    """Keep a waiting job out of admission until it has the pages that other jobs provide. Call it in a transaction.

    Returns None if the plan is out of date, because the job to wait for has just ended.
    """
    if job_plan.leader_id is None:
        return plan_again(context, snapshot)
    if not duplicates.lock_leader(job_plan.leader_id):
        return None
    return follow_duplicate(context, snapshot, job_plan.leader_id, context.clock() + DUPLICATE_WAIT)


def plan_again(
    context: Context, snapshot: Snapshot, attempt_id: UUID | None = None, *, why: str = "looking for pages to reuse"
) -> Outcome:
    """Send a job back to the step that copies pages. For `attempt_id`, see `defer`."""
    outcome = apply(context, snapshot, events.PlanChanged(why=why, attempt_id=attempt_id))
    if outcome:
        context.enqueue("check_budget", job_id=snapshot.job.job_id)
    return outcome


def follow_duplicate(
    context: Context, snapshot: Snapshot, leader_id: UUID, due_at: datetime, attempt_id: UUID | None = None
) -> Outcome:
    """Make a job wait for the pages that another job is paying for. For `attempt_id`, see `defer`."""
    message = "Waiting for another job with the same document and options."
    job = snapshot.job
    leader = records.get_job(leader_id)
    # A private token may read this message, and must not hear of another user's job.
    if leader.tenant == job.tenant and leader.document.user_id == job.document.user_id:
        message = f"{message} To start this job instead, cancel job {leader_id}."
    event = events.DuplicateFound(leader_id=leader_id, message=message, due_at=due_at, attempt_id=attempt_id)
    return apply(context, snapshot, event)


# At what price. Prices may change while a job waits.


def page_limits_of(context: Context, job: Job) -> PagePlan:
    """The page limits of a counted job's next attempt, with their prices."""
    limits = document_limits_of(context, job)
    coverage = coverage_of(job)
    if not coverage.done and not is_split(job):
        return limits  # The attempt is for every page, so it must cover the document's estimate.
    needed = len(coverage.missing if reserves_all_pages(job) else _one_request(job, coverage.missing))
    limit = None
    if job.split:
        limit = min((balance.limit for balance in _balances(context, job) if balance.limit is not None), default=None)
    return plan_range(limits, needed, job.parsed_pages or 0, split=job.split, limit=limit)


def document_limits_of(context: Context, job: Job) -> PagePlan:
    """The page limits for all of a counted job's pages, at today's prices."""
    pages = job.pages or 1
    prices = context.settings.prices_at(context.clock())
    try:
        return replan_pages(pages, job.page_count, job.tier, job.options, prices)
    except RequestRejected:
        # Its tier or options have no price any more. Its estimate may be for only some of its pages.
        if coverage_of(job).done or is_split(job):
            return PagePlan(pages, pages, pages, max(prices.tiers.values()), is_estimate=job.pages_guessed)
        return PagePlan(pages, pages, pages, job.estimate or 0, pages)


def price_above_quote(context: Context, job: Job) -> Millicredits | None:
    """What a counted job would cost in all with its next purchase, if that is more than its `quoted_price`."""
    if job.quoted_price is None or context.mode_of(job) is Mode.LOCAL:
        return None
    job_plan = plan_job(context, job)
    if not job_plan.is_ready_to_parse:
        return None
    limits = document_limits_of(context, job)
    most_pages = max(limits.wanted, page_limits_of(context, job).wanted)  # A later range may exceed the guess.
    pages = min(len(job_plan.buy | job_plan.fallback), most_pages)
    price = Millicredits(job.cost + limits.amount(pages))
    return price if price > job.quoted_price else None


def reserves_all_pages(job: Job) -> bool:
    """True if a job starts only when the budget covers all its pages, even if they take several requests."""
    return not job.split and not job.pages_guessed


def _one_request(job: Job, pages: PageSet) -> PageSet:
    """The first of `pages` that one request can name. The caller's own selection always fits."""
    return PageSet(pages.spans[: max(MAX_SPANS, len(PageSet.selected_by(job.options).spans))])


def first_choice(context: Context, job: Job, plan: PagePlan) -> int:
    """The page limit to try first. A split job that cannot finish now leaves half of the budget to waiting jobs."""
    if not is_split(job):
        return plan.wanted
    free = min((one.remaining for one in _balances(context, job) if one.remaining is not None), default=None)
    if free is None or plan.amount(plan.wanted) <= free:
        return plan.wanted
    return plan.limit_within(free // 2 if queue.has_waiting_besides(job) else free) or plan.minimum


def _balances(context: Context, job: Job) -> Sequence[Balance]:
    return find_balances(budget_keys(job), context.clock(), context.settings.budget_timezone)


def min_reservation(context: Context, job: Job) -> Millicredits:
    """The smallest reservation that a job can start with. The queue compares this with what a budget has left."""
    plan = page_limits_of(context, job)
    return plan.amount(plan.minimum)


def reservation_for(job: Job, plan: PagePlan, pages: int) -> Reservation:
    """The reservation for a page limit. A spreadsheet is not billed by the page, so it has no page price."""
    amount = plan.amount(pages)
    page_price = None if is_spreadsheet(job) else Millicredits(amount // pages)
    target = _one_request(job, needed_pages(job).first(pages))
    return Reservation(len(target), amount, page_price, str(target))


def free_reservation(context: Context, job: Job) -> Reservation:
    """The empty reservation of a job that is parsed locally. One that has pages keeps its page limit."""
    return Reservation(None if job.parsed_pages else document_limits_of(context, job).wanted)


# Reserving


def reserve_with_headroom(
    context: Context,
    snapshot: Snapshot,
    event_for: Callable[[events.Reservation], events.Event],
    *,
    abort: bool = False,
) -> Outcome:
    """Apply an event with the highest page limit that every budget has room for. For `abort`, see `apply`."""
    limits = page_limits_of(context, snapshot.job)
    pages = first_choice(context, snapshot.job, limits)
    while True:
        outcome = apply(context, snapshot, event_for(reservation_for(snapshot.job, limits, pages)), abort=abort)
        fitting = None if outcome.refusal is None else limits.limit_within(outcome.refusal.free)
        if fitting is None or pages == limits.minimum:
            return outcome
        pages = min(fitting, pages - 1)


def begin_submission(context: Context, snapshot: Snapshot, attempt: Attempt, key_id: str, due_at: datetime) -> Outcome:
    """Record that an attempt's billable call is about to be made. The call may be made only if the outcome is true.

    The reservation must be in the current budget window and at the current price. If it cannot be renewed, or no longer
    fits a limit, the job is deferred. Call this with the job locked.
    """
    job = snapshot.job
    attempt_id = attempt.attempt_id
    if not snapshot.is_active(attempt_id) or snapshot.get(attempt_id).state != AttemptState.OPEN:
        return Outcome(snapshot)
    limits = page_limits_of(context, job)
    pages = limits.wanted if reserves_all_pages(job) else attempt.page_limit or job.pages
    needed = reservation_for(job, limits, pages or 1)
    now = context.clock()
    zone = context.settings.budget_timezone
    check = ledger.check_reservations(attempt_id, needed.amount, now=now, zone=zone)
    reserved = check.reservations
    if not reserved:
        return Outcome(apply(context, snapshot, events.ReservationMissing(attempt_id=attempt_id)).snapshot)
    if check.refusal is not None:
        return Outcome(defer(context, snapshot, Shortage.from_refusal(job, check.refusal), attempt_id).snapshot)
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


def defer(
    context: Context, snapshot: Snapshot, shortage: Shortage, attempt_id: UUID | None = None, *, was_probe: bool = False
) -> Outcome:
    """Make a job wait for money. `attempt_id` is the unsent attempt of a job that was admitted already."""
    job = snapshot.job
    # The job gives up its headroom: it can start again as soon as its lowest page limit fits.
    estimate = min_reservation(context, job)
    if shortage.waits_for == ACCOUNT:
        message = _until_message(context, shortage, "credits are available")
    elif (too_small := _too_small_budget(context, job, estimate)) is None:
        message = _until_message(context, shortage, "the budget is raised")
    elif _is_continuing(snapshot):
        return plan_again(context, snapshot, attempt_id)  # See `must_end_truncated`.
    else:
        shortage = Shortage.from_too_small(job, too_small, estimate)
        message = f"{shortage.message} {NEEDS_HIGHER_LIMIT}"
    if job.parsed_pages and needed_pages(job):
        message = f"Still to parse: {needed_pages(job).describe_with_noun()}. {message}"
    return apply(
        context,
        snapshot,
        events.Deferred(
            message=message,
            until=shortage.until,
            waits_for=shortage.waits_for,
            estimate=estimate,
            attempt_id=attempt_id,
            was_probe=was_probe,
        ),
    )


def _until_message(context: Context, shortage: Shortage, relief: str) -> str:
    local_time = format_local(shortage.until, context.settings.budget_timezone)
    return f"{shortage.message} The job is deferred until {local_time}, or until {relief}."


def _too_small_budget(context: Context, job: Job, amount: Millicredits) -> Balance | None:
    return find_too_small_budget(job, amount, context.clock(), context.settings.budget_timezone)


def _is_continuing(snapshot: Snapshot) -> bool:
    """True if a job has bought the pages that it was estimated at, and its document may have more."""
    job = snapshot.job
    return job.pages_guessed and not job.split and any(attempt.parsed_pages for attempt in snapshot.attempts)


def must_end_truncated(context: Context, snapshot: Snapshot) -> bool:
    """True if a document may be longer than estimated, and a limit will never have room for one more page.

    Its paid pages can be read only once the job has ended, so it must not wait for a reset that cannot help.
    """
    job = snapshot.job
    if not _is_continuing(snapshot) or not plan_job(context, job).is_ready_to_parse:
        return False
    return _too_small_budget(context, job, min_reservation(context, job)) is not None


def start_next_range(context: Context, snapshot: Snapshot) -> Outcome:
    """Reserve a job's next range or queue it for that, in the transaction that stored its last one.

    A split job queues behind the others. Any other job goes on at once, if the budget has room.
    """
    job = snapshot.job
    why = f"still to parse: {needed_pages(job).describe_with_noun()}"
    if price_above_quote(context, job) is not None:
        return plan_again(context, snapshot, why=why)  # That step ends the job with the pages that it has.
    if job.split:
        paused = apply(context, snapshot, events.Paused(why=why, estimate=min_reservation(context, job)))
        continue_with(context, "check_budget", paused.snapshot)
        return paused
    if not plan_job(context, job).is_ready_to_parse:
        return plan_again(context, snapshot)
    outcome = reserve_with_headroom(
        context, snapshot, lambda reservation: events.NextRangeReserved(why=why, reservation=reservation)
    )
    if outcome.refusal is None:
        continue_with(context, "upload_file", outcome.snapshot)
        return outcome
    # The job's estimate is still that of its last range.
    return defer(context, snapshot, Shortage.from_refusal(job, outcome.refusal, min_reservation(context, job)))
