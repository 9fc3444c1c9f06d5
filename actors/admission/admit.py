"""Admission: waiting documents get their reservation one at a time, in order.

It is one step that any process may take, one process at a time (`models.jobs.queue.one_at_a_time`). A document that a
budget refuses is deferred to that budget's next window, where it comes first; what fits meanwhile goes on.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Any, Final
from uuid import UUID

from actors.admission.admission_pass import ACCOUNT, REJECTED_BY_POLICY, Round, Shortage, keys_of
from actors.admission.budget_alerts import tell_exhausted
from actors.admission.page_plans import is_spreadsheet, least_price, plan_of
from actors.context import LEASE, Services
from actors.recovery.poison import about
from actors.steps.finish import announce, reject_job
from actors.steps.reuse import find_result, works_done
from domain.errors import OrderRefused, ParsegateError
from domain.job.states import JobState, Provenance
from domain.money.amounts import ZERO, Millicredits, format_usd, name_credits, to_usd
from domain.money.budgets import BudgetKey
from domain.money.page_limits import PagePlan
from domain.settings import Mode, OnExhausted
from domain.wire.events import EventType
from llamaparse.router import Way
from models.db.database import reading, savepoint, transaction
from models.jobs import attempts, duplicates, queue, records
from models.money.budgets import balances_of
from models.money.headroom import free_without_headroom
from models.money.ledger import Refusal, reserve
from models.tables import Attempt, Job

AHEAD: Final = 100
"""How many documents are admitted and not sent at most: enough for the provider's pace, few enough that a document of
higher priority, or of another tenant, does not wait long behind them."""
TWIN_WAIT: Final = timedelta(minutes=5)
"""When a job that waits for its twin is looked at in any case; it is due as soon as that one has ended."""


class NoRoom(ParsegateError):
    """Rolls back what was begun for a document that does not fit."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.key.words)
        self.refusal = refusal


def admit_waiting(services: Services, newcomer: UUID | None = None) -> Round:
    """Admit waiting documents in their order, until nobody is left who fits.

    Args:
        newcomer: the job that has just taken its place, if that is all that has changed. Once it is admitted, whoever
            was held up before still is.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    done = Round()
    while _admit_next(services, done) is not None:
        if newcomer in done.admitted or not queue.is_anyone_waiting():
            break
    for key, free in done.new_refusals.items():
        queue.hold_together(key, free)
    for refusal in done.exhausted.values():
        # Not within the round: who settles takes the same rows in another order.
        tell_exhausted(services, refusal)
    return done


def admit_if_waiting(services: Services) -> None:
    """Admit waiting documents after something became free; quick when nobody waits or too many are on their way."""
    if queue.is_anyone_waiting() and queue.admitted_not_sent() <= AHEAD // 2:
        admit_waiting(services)


def admit_after(services: Services, job: Job) -> None:
    """Admit waiting documents if what was done for a job has made way for them; quick where it has not.

    Half of those were sent that may be on their way at once, and somebody waits only for that; or it cost less than was
    held for it in a budget that somebody waits for.
    """
    if not queue.is_anyone_waiting() or queue.admitted_not_sent() > AHEAD // 2:
        return
    if queue.is_anyone_only_in_line() or (attempts.cost_less(job.job_id) and queue.is_anyone_waiting_for(keys_of(job))):
        admit_waiting(services)


def admit_free(services: Services, job: Job) -> bool:
    """Admit a waiting job that costs nothing, past the queue: its order asked for `mock`, or its work is done."""
    if job.mode != Mode.MOCK and find_result(services, job) is None:
        return False
    with queue.one_at_a_time():
        # Whoever was faster may have taken it on: from a later state nothing leads back to the queue.
        job = records.get_job(job.job_id)
        if job.turn is None or job.state not in records.WAITING:
            return False
        if job.mode == Mode.MOCK:
            _admit(services, job, Provenance.MOCK)
            return True
        return _admit_copy(services, job)


def _admit_next(services: Services, done: Round) -> Job | None:
    """Admit, hold back or set aside the first in the queue; answers it, or None if the round is over."""
    with queue.one_at_a_time():
        job = _next_in_turn(services, done)
        if job is not None:
            # Whoever has begun the round has nothing to do with it. A database that is away is nobody's failure.
            with about(job.job_id), reading():
                if not _goes_with_twin(services, job):
                    _admit_or_hold_back(services, job, done)
    return job


def _next_in_turn(services: Services, done: Round) -> Job | None:
    """Who is to be admitted next, past those whom a budget has refused before and has still no room for."""
    if services.route() is Way.LOCAL:
        return queue.next_waiting(done.blocked, free=True)
    while heads := queue.heads(done.blocked):
        refused = _still_refused(services, heads)
        for job in heads:
            if job.job_id in refused:
                done.refuse_again(job, refused[job.job_id])
            elif done.is_blocked(job):
                break  # there may be others behind it
            else:
                return job
    return None


def _still_refused(services: Services, heads: Sequence[Job]) -> dict[UUID, Refusal]:
    """Those that were deferred in the current window of a budget that has no more room for them than then."""
    waits = {job.job_id: key for job in heads for key in keys_of(job) if str(key) == job.waits_for}
    if not waits:
        return {}
    now, zone = services.clock(), services.settings.budget_timezone
    found = {one.key: one for one in balances_of(list(set(waits.values())), now, zone)}
    refused = {}
    copied = works_done(services, heads)  # a copy costs nothing
    for job in heads:
        one = found.get(waits[job.job_id]) if job.job_id in waits and job.work_key not in copied else None
        if one is None or one.limit is None or one.free is None or job.estimate is None:
            continue
        is_as_it_was = job.state == JobState.DEFERRED and job.due_at == one.window.ends_at
        if is_as_it_was and job.estimate > one.free and least_price(services, job) == job.estimate:
            refused[job.job_id] = Refusal(one.key, one.limit, one.free, one.window)
    return refused


def _admit_or_hold_back(services: Services, job: Job, done: Round) -> None:
    """Admit a job that its turn has come for, or say in `done` who else can't go."""
    if services.route_of(job) is Way.LOCAL:
        _admit(services, job, Provenance.MOCK)
        _was_admitted(job, done)
        return
    if queue.admitted_not_sent() >= AHEAD:
        done.blocked.paying = True
        queue.keep_in_line(job)
        return
    account = services.exhausted()
    if account is not None:
        done.stop(account)
        hold_back(services, job, Shortage.of_account(account))
        return
    try:
        _admit(services, job, Provenance.REAL)
        _was_admitted(job, done)
    except NoRoom as error:
        _refused(services, job, done, error.refusal)


def _was_admitted(job: Job, done: Round) -> None:
    queue.was_admitted(job)
    done.admitted.add(job.job_id)


def _refused(services: Services, job: Job, done: Round, refusal: Refusal) -> None:
    """A budget has no room for a job: others go on who need no more than what is left."""
    if (job.estimate or 0) > refusal.limit:
        done.set_aside(refusal)
        done.new_refusals[refusal.key] = refusal.limit
        refuse_for_good(services, job, refusal)
        return
    done.exhausted[refusal.key] = refusal
    if wait_for_headroom(services, job, done) or hold_back(services, job, Shortage.of(job, refusal)):
        done.refuse(refusal)
        done.new_refusals[refusal.key] = refusal.free


def wait_for_headroom(services: Services, job: Job, done: Round) -> bool:
    """Keep a job in the queue that would be rejected or parsed locally only because of other jobs' headroom.

    It is not deferred, so `PARSEGATE_ON_BUDGET_EXHAUSTED` still applies if the headroom gets spent after all.
    """
    settings = services.settings
    if job.state == JobState.DEFERRED or settings.on_budget_exhausted is OnExhausted.DEFER or done.account is not None:
        return False
    for key in done.exhausted.keys() & keys_of(job):
        if key not in done.free_soon:
            done.free_soon[key] = free_without_headroom(key, services.clock(), settings.budget_timezone)
        if (free := done.free_soon[key]) is not None and (job.estimate or 0) > free:
            return False
    message = "Waiting for running jobs to release the budget that they reserved as headroom."
    records.postpone(job, services.clock() + LEASE, message=message, counts=False)
    return True


def refuse_for_good(services: Services, job: Job, refusal: Refusal) -> None:
    """Reject a job whose estimate exceeds a budget's whole limit, unless the local parser may stand in for it.

    One that is deferred, or lacks room only for the page above its estimate, waits for a higher limit.
    """
    plan = plan_of(services, job)
    if job.state == JobState.RECEIVED and not may_be_mocked(services, job) and plan.estimate > refusal.limit:
        with transaction():
            reject_job(services, job, over_a_whole_window(services, plan, refusal.key, refusal.limit))
    else:
        hold_back(services, job, Shortage.of(job, refusal))


def may_be_mocked(services: Services, job: Job) -> bool:
    """True if the local parser takes a job that no budget has room for."""
    return services.settings.on_budget_exhausted is OnExhausted.MOCK and job.mode != Mode.REAL


def over_a_whole_window(services: Services, plan: PagePlan, key: BudgetKey, limit: int) -> OrderRefused:
    """What can never be reserved, however long it waits."""
    price = services.settings.prices_at(services.clock()).usd_per_credit
    needed, whole = (f"{name_credits(one)} ({format_usd(to_usd(one, price))})" for one in (plan.estimate, limit))
    cost, smaller = f"up to {needed}", "request fewer pages"
    if plan.floor:
        cost, smaller = f"an estimated {needed} for its sheets and cells", "use a smaller spreadsheet"
    elif plan.is_estimate:
        cost = f"an estimated {needed} for about {plan.estimated:,} page{'s' * (plan.estimated != 1)}"
    budget = key.words if key.is_private else f"{key.words}, which is {whole}"
    return OrderRefused(
        f"The job costs {cost}. That exceeds {budget}. Raise the budget, {smaller} or choose a cheaper tier.",
        reason="over_a_whole_window",
    )


def _goes_with_twin(services: Services, job: Job) -> bool:
    """True if a waiting job need not pay: it was admitted to a copy, or waits for another that does the same work.

    First who does it is asked for, and then what was done: so none who ends in between is missed.
    """
    if not services.settings.reuse_seconds or services.mode_of(job) is Mode.MOCK:
        return False
    now = services.clock()
    leader_id = duplicates.leader_of(job, now - timedelta(seconds=services.settings.stuck_after_seconds))
    if _admit_copy(services, job):
        queue.was_admitted(job)
        return True
    if leader_id is None or services.route_of(job) is Way.LOCAL:
        return False
    duplicates.wait_for_twin(job, leader_id, now + TWIN_WAIT)
    return True


def _admit_copy(services: Services, job: Job) -> bool:
    """Admit a job to a copy of a result that is there; False if there is none."""
    source = None if services.mode_of(job) is Mode.MOCK else find_result(services, job)
    if source is None:
        return False
    _admit(services, job, Provenance.CACHED, reused_from=source.job_id)
    return True


def hold_back(services: Services, job: Job, shortage: Shortage) -> bool:
    """There is no money for a waiting job: defer it, or do what `PARSEGATE_ON_BUDGET_EXHAUSTED` says.

    Returns:
        Whether it waits on, and others behind it.
    """
    with transaction():
        if job.state != JobState.DEFERRED and may_be_mocked(services, job):
            _admit(services, job, Provenance.MOCK)
        elif job.state == JobState.DEFERRED or services.settings.on_budget_exhausted is not OnExhausted.REJECT:
            defer(services, job, shortage)
            return True
        else:
            words = f"{shortage.words} {REJECTED_BY_POLICY}"
            reject_job(services, job, OrderRefused(words, reason="budget_exhausted"))
        return False


def _admit(services: Services, job: Job, provenance: Provenance, **changes: Any) -> None:
    """Take a job, and if it goes to the provider reserve its estimate and as much headroom as there is room for.

    Raises:
        NoRoom: a budget refused; nothing was changed but the estimate, to the price of the day.
    """
    plan = plan_of(services, job)
    if provenance is not Provenance.REAL:
        _open(services, job, provenance, ZERO, pages=plan.wanted, **changes)
        return
    if plan.amount(plan.least) != job.estimate:
        # Who is refused for good is left out by its estimate (`Blocked.room`).
        queue.set_estimate(job, plan.amount(plan.least))
    with_headroom(plan, lambda pages, amount: _open(services, job, provenance, amount, pages=pages, estimate=amount))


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
            if fitting is None or pages == plan.least:
                raise
            pages = min(fitting, pages - 1)


def _open(services: Services, job: Job, provenance: Provenance, amount: Millicredits, **changes: Any) -> None:
    pays, now, pages = provenance is Provenance.REAL, services.clock(), changes["pages"]
    with savepoint():
        moved = records.step(
            job.job_id,
            JobState(job.state),
            JobState.RESERVED,
            who="admission",
            why=f"{name_credits(amount)} reserved" if pays else _WHY_FREE[provenance],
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
            hold(services, attempt, job, pages)
        services.nudge("upload_file", job_id=job.job_id)


def price_now(services: Services, job: Job) -> Millicredits:
    """What a job's current page limit costs today: the price may have changed while it waited."""
    return plan_of(services, job).amount(job.pages or 1)


def page_price(job: Job, amount: Millicredits, pages: int | None = None) -> Millicredits | None:
    """What a page costs if `pages`, by default the job's limit, cost `amount`.

    None for a spreadsheet: it is not billed by the page, so its bill is only compared with its reservation.
    """
    return None if is_spreadsheet(job) else Millicredits(amount // (pages or job.pages or 1))


_WHY_FREE: Final = {
    Provenance.MOCK: "local parser, no charge",
    Provenance.CACHED: "reusing an existing result, no charge",
}


def hold(services: Services, attempt: Attempt, job: Job, pages: int | None = None) -> None:
    """Reserve an attempt's estimate in every budget of its job. Call it in a transaction.

    Args:
        pages: the page limit that it pays for; by default the job's.

    Raises:
        NoRoom: a budget refused; the transaction must be rolled back.
    """
    now, pages = services.clock(), pages or job.pages
    refusal = reserve(
        attempt.attempt_id,
        Millicredits(attempt.estimate),
        keys_of(job),
        now=now,
        zone=services.settings.budget_timezone,
        why=f"{job.tier}, pages: {pages}",
        usd_per_credit=services.settings.prices_at(now).usd_per_credit,
    )
    if refusal is not None:
        raise NoRoom(refusal)
    if job.page_count is not None:
        attempts.set_attempt(attempt, page_limit=pages)


def defer(services: Services, job: Job, shortage: Shortage) -> None:
    """Let a job wait for money, and tell its sender until when. Call it in a transaction."""
    now, until = services.clock(), shortage.until
    relief = "credits are available" if shortage.waits_for == ACCOUNT else "the budget is raised"
    why = f"{shortage.words} The job is deferred until {until:%Y-%m-%d %H:%M} UTC, or until {relief}."
    if job.state == JobState.DEFERRED:
        records.postpone(job, until, message=why, counts=False, waits_for=shortage.waits_for)
        return
    # A job that had been admitted gives up its headroom: it can start again as soon as its lowest limit fits.
    changes = {} if job.page_count is None else {"estimate": least_price(services, job)}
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
        announce(services, records.get_job(job.job_id), EventType.DEFERRED)
