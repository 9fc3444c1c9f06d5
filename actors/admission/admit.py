"""Admission: reserves budget for waiting jobs, one at a time and in queue order.

Any process may run it, under the admission lock. A job that a budget refuses is deferred to that budget's next window,
where it goes first. Smaller jobs that fit are admitted meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, Final
from uuid import UUID

from actors.admission.admission_pass import ACCOUNT, REJECTED_BY_POLICY, AdmissionPass, Shortage, budget_keys
from actors.admission.budget_alerts import report_exhausted
from actors.admission.page_plans import is_spreadsheet, min_reservation, plan_of
from actors.context import LEASE, Context
from actors.recovery.poison import attribute_errors_to
from actors.steps.finish import announce, reject_job
from actors.steps.reuse import completed_work_keys, find_result
from domain.errors import OrderRefused, ParsegateError
from domain.job.states import JobState, Provenance
from domain.money.amounts import ZERO, Millicredits, format_credits_with_unit, format_usd, to_usd
from domain.money.budgets import BudgetKey
from domain.money.page_limits import PagePlan
from domain.settings import Mode, OnExhausted
from domain.wire.events import EventType
from llamaparse.router import Engine
from models.db.database import reading, savepoint, transaction
from models.jobs import attempts, duplicates, queue, records
from models.money.budgets import find_balances
from models.money.headroom import free_without_headroom
from models.money.ledger import Refusal, reserve
from models.tables import Attempt, Job

MAX_UNSENT: Final = 100
"""The most jobs that may be admitted and not yet sent: enough to use the provider's rate limit, few enough that an
urgent job or another tenant's does not wait long behind them.
"""
DUPLICATE_WAIT: Final = timedelta(minutes=5)
"""When a job that waits for a duplicate is checked at the latest. It is also woken when the duplicate ends."""


class NoRoom(ParsegateError):
    """Rolls back what was begun for a document that does not fit."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.key.description)
        self.refusal = refusal


def admit_waiting(context: Context, newcomer: UUID | None = None) -> AdmissionPass:
    """Admit waiting documents in their order, until nobody is left who fits.

    Args:
        newcomer: the job that has just taken its place, if that is all that has changed. Once it is admitted, whoever
            was held up before still is.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    admission_pass = AdmissionPass()
    while _admit_next(context, admission_pass) is not None:
        if newcomer in admission_pass.admitted or not queue.has_waiting():
            break
    for key, free in admission_pass.new_refusals.items():
        queue.group_by_budget(key, free)
    for refusal in admission_pass.exhausted.values():
        # Not within the round: who settles takes the same rows in another order.
        report_exhausted(context, refusal)
    return admission_pass


def admit_if_waiting(context: Context) -> None:
    """Admit waiting documents after something became free; quick when nobody waits or too many are on their way."""
    if queue.has_waiting() and queue.count_unsent() <= MAX_UNSENT // 2:
        admit_waiting(context)


def admit_after(context: Context, job: Job) -> None:
    """Admit waiting documents if what was done for a job has made way for them; quick where it has not.

    Half of those were sent that may be on their way at once, and somebody waits only for that; or it cost less than was
    held for it in a budget that somebody waits for.
    """
    if not queue.has_waiting() or queue.count_unsent() > MAX_UNSENT // 2:
        return
    if queue.has_waiting_for_capacity() or (
        attempts.billed_below_reservation(job.job_id) and queue.has_waiting_for_budget(budget_keys(job))
    ):
        admit_waiting(context)


def admit_free(context: Context, job: Job) -> bool:
    """Admit a waiting job that costs nothing, past the queue: its order asked for `mock`, or its work is done."""
    if job.mode != Mode.MOCK and find_result(context, job) is None:
        return False
    with queue.admission_lock():
        # Whoever was faster may have taken it on: from a later state nothing leads back to the queue.
        job = records.get_job(job.job_id)
        if job.turn is None or job.state not in records.WAITING:
            return False
        if job.mode == Mode.MOCK:
            _admit(context, job, Provenance.MOCK)
            return True
        return _admit_copy(context, job)


def _admit_next(context: Context, admission_pass: AdmissionPass) -> Job | None:
    """Admit, hold back or set aside the first in the queue; answers it, or None if the round is over."""
    with queue.admission_lock():
        job = _next_in_turn(context, admission_pass)
        if job is not None:
            # Whoever has begun the round has nothing to do with it. A database that is away is nobody's failure.
            with attribute_errors_to(job.job_id), reading():
                if not _follows_duplicate(context, job):
                    _admit_or_refuse(context, job, admission_pass)
    return job


def _next_in_turn(context: Context, admission_pass: AdmissionPass) -> Job | None:
    """Who is to be admitted next, past those whom a budget has refused before and has still no room for."""
    if context.route() is Engine.LOCAL:
        return queue.next_waiting(admission_pass.blocked, free=True)
    while heads := queue.queue_heads(admission_pass.blocked):
        refused = _still_refused(context, heads)
        for job in heads:
            if job.job_id in refused:
                admission_pass.refuse_again(job, refused[job.job_id])
            elif admission_pass.is_blocked(job):
                break  # there may be others behind it
            else:
                return job
    return None


def _still_refused(context: Context, heads: Sequence[Job]) -> dict[UUID, Refusal]:
    """Those that were deferred in the current window of a budget that has no more room for them than then."""
    waits = {job.job_id: key for job in heads for key in budget_keys(job) if str(key) == job.waits_for}
    if not waits:
        return {}
    now, zone = context.clock(), context.settings.budget_timezone
    found = {one.key: one for one in find_balances(list(set(waits.values())), now, zone)}
    refused = {}
    copied = completed_work_keys(context, heads)  # a copy costs nothing
    for job in heads:
        one = found.get(waits[job.job_id]) if job.job_id in waits and job.work_key not in copied else None
        if one is None or one.limit is None or one.remaining is None or job.estimate is None:
            continue
        is_as_it_was = job.state == JobState.DEFERRED and job.due_at == one.window.ends_at
        if is_as_it_was and job.estimate > one.remaining and min_reservation(context, job) == job.estimate:
            refused[job.job_id] = Refusal(one.key, one.limit, one.remaining, one.window)
    return refused


def _admit_or_refuse(context: Context, job: Job, admission_pass: AdmissionPass) -> None:
    """Admit a job that its turn has come for, or say in `done` who else can't go."""
    if context.route_of(job) is Engine.LOCAL:
        _admit(context, job, Provenance.MOCK)
        _was_admitted(job, admission_pass)
        return
    if queue.count_unsent() >= MAX_UNSENT:
        admission_pass.blocked.paying = True
        queue.clear_waits_for(job)
        return
    account = context.exhausted()
    if account is not None:
        admission_pass.stop(account)
        handle_shortage(context, job, Shortage.from_account(account))
        return
    try:
        _admit(context, job, Provenance.REAL)
        _was_admitted(job, admission_pass)
    except NoRoom as error:
        _refused(context, job, admission_pass, error.refusal)


def _was_admitted(job: Job, admission_pass: AdmissionPass) -> None:
    queue.record_admitted(job)
    admission_pass.admitted.add(job.job_id)


def _refused(context: Context, job: Job, admission_pass: AdmissionPass, refusal: Refusal) -> None:
    """A budget has no room for a job: others go on who need no more than what is left."""
    if (job.estimate or 0) > refusal.limit:
        admission_pass.skip_oversized(refusal)
        admission_pass.new_refusals[refusal.key] = refusal.limit
        refuse_oversized(context, job, refusal)
        return
    admission_pass.exhausted[refusal.key] = refusal
    if wait_for_headroom(context, job, admission_pass) or handle_shortage(
        context, job, Shortage.from_refusal(job, refusal)
    ):
        admission_pass.refuse(refusal)
        admission_pass.new_refusals[refusal.key] = refusal.free


def wait_for_headroom(context: Context, job: Job, admission_pass: AdmissionPass) -> bool:
    """Keep a job in the queue that would be rejected or parsed locally only because of other jobs' headroom.

    It is not deferred, so `PARSEGATE_ON_BUDGET_EXHAUSTED` still applies if the headroom gets spent after all.
    """
    settings = context.settings
    if (
        job.state == JobState.DEFERRED
        or settings.on_budget_exhausted is OnExhausted.DEFER
        or admission_pass.account is not None
    ):
        return False
    for key in admission_pass.exhausted.keys() & budget_keys(job):
        if key not in admission_pass.free_soon:
            admission_pass.free_soon[key] = free_without_headroom(key, context.clock(), settings.budget_timezone)
        if (free := admission_pass.free_soon[key]) is not None and (job.estimate or 0) > free:
            return False
    message = "Waiting for running jobs to release the budget that they reserved as headroom."
    records.postpone(job, context.clock() + LEASE, message=message, counts=False)
    return True


def refuse_oversized(context: Context, job: Job, refusal: Refusal) -> None:
    """Reject a job whose estimate exceeds a budget's whole limit, unless the local parser may stand in for it.

    One that is deferred, or lacks room only for the page above its estimate, waits for a higher limit.
    """
    plan = plan_of(context, job)
    if job.state == JobState.RECEIVED and not may_fall_back(context, job) and plan.estimate > refusal.limit:
        with transaction():
            reject_job(context, job, over_a_whole_window(context, plan, refusal.key, refusal.limit))
    else:
        handle_shortage(context, job, Shortage.from_refusal(job, refusal))


def may_fall_back(context: Context, job: Job) -> bool:
    """True if the local parser takes a job that no budget has room for."""
    return context.settings.on_budget_exhausted is OnExhausted.MOCK and job.mode != Mode.REAL


def over_a_whole_window(context: Context, plan: PagePlan, key: BudgetKey, limit: int) -> OrderRefused:
    """What can never be reserved, however long it waits."""
    price = context.settings.prices_at(context.clock()).usd_per_credit
    needed, whole = (
        f"{format_credits_with_unit(one)} ({format_usd(to_usd(one, price))})" for one in (plan.estimate, limit)
    )
    cost, smaller = f"up to {needed}", "request fewer pages"
    if plan.floor:
        cost, smaller = f"an estimated {needed} for its sheets and cells", "use a smaller spreadsheet"
    elif plan.is_estimate:
        cost = f"an estimated {needed} for about {plan.estimated:,} page{'s' * (plan.estimated != 1)}"
    budget = key.description if key.is_private else f"{key.description}, which is {whole}"
    return OrderRefused(
        f"The job costs {cost}. That exceeds {budget}. Raise the budget, {smaller} or choose a cheaper tier.",
        reason="over_a_whole_window",
    )


def _follows_duplicate(context: Context, job: Job) -> bool:
    """True if a waiting job need not pay: it was admitted to a copy, or waits for another that does the same work.

    First who does it is asked for, and then what was done: so none who ends in between is missed.
    """
    if not context.settings.reuse_seconds or context.mode_of(job) is Mode.MOCK:
        return False
    now = context.clock()
    leader_id = duplicates.find_leader(job, now - timedelta(seconds=context.settings.stuck_after_seconds))
    if _admit_copy(context, job):
        queue.record_admitted(job)
        return True
    if leader_id is None or context.route_of(job) is Engine.LOCAL:
        return False
    duplicates.wait_for_duplicate(job, leader_id, now + DUPLICATE_WAIT)
    return True


def _admit_copy(context: Context, job: Job) -> bool:
    """Admit a job to a copy of a result that is there; False if there is none."""
    source = None if context.mode_of(job) is Mode.MOCK else find_result(context, job)
    if source is None:
        return False
    _admit(context, job, Provenance.CACHED, reused_from=source.job_id)
    return True


def handle_shortage(context: Context, job: Job, shortage: Shortage) -> bool:
    """There is no money for a waiting job: defer it, or do what `PARSEGATE_ON_BUDGET_EXHAUSTED` says.

    Returns:
        Whether it waits on, and others behind it.
    """
    with transaction():
        if job.state != JobState.DEFERRED and may_fall_back(context, job):
            _admit(context, job, Provenance.MOCK)
        elif job.state == JobState.DEFERRED or context.settings.on_budget_exhausted is not OnExhausted.REJECT:
            defer(context, job, shortage)
            return True
        else:
            message = f"{shortage.message} {REJECTED_BY_POLICY}"
            reject_job(context, job, OrderRefused(message, reason="budget_exhausted"))
        return False


def _admit(context: Context, job: Job, provenance: Provenance, **changes: Any) -> None:
    """Take a job, and if it goes to the provider reserve its estimate and as much headroom as there is room for.

    Raises:
        NoRoom: a budget refused; nothing was changed but the estimate, to the price of the day.
    """
    plan = plan_of(context, job)
    if provenance is not Provenance.REAL:
        _open(context, job, provenance, ZERO, pages=plan.wanted, **changes)
        return
    if plan.amount(plan.minimum) != job.estimate:
        # Who is refused for good is left out by its estimate (`Blocked.room`).
        queue.set_estimate(job, plan.amount(plan.minimum))
    with_headroom(plan, lambda pages, amount: _open(context, job, provenance, amount, pages=pages, estimate=amount))


def with_headroom(plan: PagePlan, reserve_pages: Callable[[int, Millicredits], None]) -> None:
    """Call `reserve_pages` with the highest page limit of a plan that every budget has room for, and its price.

    Args:
        reserve_pages: raises `NoRoom` after rolling back what it began.

    Raises:
        NoRoom: not even the lowest limit fits.
    """
    pages = plan.wanted
    while True:
        try:
            return reserve_pages(pages, plan.amount(pages))
        except NoRoom as error:
            fitting = plan.limit_within(error.refusal.free)
            if fitting is None or pages == plan.minimum:
                raise
            pages = min(fitting, pages - 1)


def _open(context: Context, job: Job, provenance: Provenance, amount: Millicredits, **changes: Any) -> None:
    pays, now, pages = provenance is Provenance.REAL, context.clock(), changes["pages"]
    with savepoint():
        moved = records.step(
            job.job_id,
            JobState(job.state),
            JobState.RESERVED,
            who="admission",
            why=f"{format_credits_with_unit(amount)} reserved" if pays else _WHY_FREE[provenance],
            now=now,
            due_at=now + LEASE,
            message=None,
            **changes,
        )
        attempt = moved and attempts.open_attempt(
            job,
            provenance=provenance,
            estimate=amount,
            now=now,
            page_price=page_price(job, amount, pages) if pays else None,
        )
        if not attempt:
            return
        if pays:
            reserve_estimate(context, attempt, job, pages)
        context.enqueue("upload_file", job_id=job.job_id)


def price_now(context: Context, job: Job) -> Millicredits:
    """What a job's current page limit costs today: the price may have changed while it waited."""
    return plan_of(context, job).amount(job.pages or 1)


def page_price(job: Job, amount: Millicredits, pages: int | None = None) -> Millicredits | None:
    """What a page costs if `pages`, by default the job's limit, cost `amount`.

    None for a spreadsheet: it is not billed by the page, so its bill is only compared with its reservation.
    """
    return None if is_spreadsheet(job) else Millicredits(amount // (pages or job.pages or 1))


_WHY_FREE: Final = {
    Provenance.MOCK: "local parser, no charge",
    Provenance.CACHED: "reusing an existing result, no charge",
}


def reserve_estimate(context: Context, attempt: Attempt, job: Job, pages: int | None = None) -> None:
    """Reserve an attempt's estimate in every budget of its job. Call it in a transaction.

    Args:
        pages: the page limit that it pays for; by default the job's.

    Raises:
        NoRoom: a budget refused; the transaction must be rolled back.
    """
    now, pages = context.clock(), pages or job.pages
    refusal = reserve(
        attempt.attempt_id,
        Millicredits(attempt.estimate),
        budget_keys(job),
        now=now,
        zone=context.settings.budget_timezone,
        why=f"{job.tier}, pages: {pages}",
        usd_per_credit=context.settings.prices_at(now).usd_per_credit,
    )
    if refusal is not None:
        raise NoRoom(refusal)
    if job.page_count is not None:
        attempts.set_attempt(attempt, page_limit=pages)


def defer(context: Context, job: Job, shortage: Shortage) -> None:
    """Let a job wait for money, and tell its sender until when. Call it in a transaction."""
    now, until = context.clock(), shortage.until
    relief = "credits are available" if shortage.waits_for == ACCOUNT else "the budget is raised"
    why = f"{shortage.message} The job is deferred until {until:%Y-%m-%d %H:%M} UTC, or until {relief}."
    if job.state == JobState.DEFERRED:
        records.postpone(job, until, message=why, counts=False, waits_for=shortage.waits_for)
        return
    # A job that had been admitted gives up its headroom: it can start again as soon as its lowest limit fits.
    changes = {} if job.page_count is None else {"estimate": min_reservation(context, job)}
    moved = records.step(
        job.job_id,
        JobState(job.state),
        JobState.DEFERRED,
        who="admission",
        why=why,
        now=now,
        due_at=until,
        message=why,
        waits_for=shortage.waits_for,
        **changes,
    )
    if moved:
        announce(context, records.get_job(job.job_id), EventType.DEFERRED)
