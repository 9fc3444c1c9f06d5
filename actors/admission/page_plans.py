"""A job's page limits and what they cost today; prices may change while a job waits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from actors.admission.admission_pass import budget_keys
from actors.context import Context
from domain.errors import RequestRejected
from domain.job.coverage import is_spreadsheet, needed_pages, runs_in_ranges
from domain.job.events import Reservation
from domain.job.page_sets import PageSet
from domain.money.amounts import Millicredits
from domain.money.page_limits import PagePlan, plan_range, replan_pages
from models.jobs import queue
from models.money.budgets import Balance, find_balances
from models.tables import Job

MAX_SPANS: Final = 250
"""The most ranges in one request, which keeps `target_pages` within its length limit."""


def plan_of(context: Context, job: Job) -> PagePlan:
    """The plan for a counted job's next attempt, at today's prices. If it has none, the job keeps its last price."""
    pages, prices = job.pages or 1, context.settings.prices_at(context.clock())
    try:
        whole = replan_pages(pages, job.page_count, job.tier, job.options, prices)
    except RequestRejected:
        if not runs_in_ranges(job):
            return PagePlan(pages, pages, pages, job.estimate or 0, pages)
        whole = PagePlan(pages, pages, pages, max(prices.tiers.values()), is_estimate=job.pages_guessed)
    if not runs_in_ranges(job):
        return whole
    missing = needed_pages(job)
    needed = len(missing if reserves_all_pages(job) else _one_request(missing))
    limit = None
    if job.split:
        limit = min((balance.limit for balance in _balances(context, job) if balance.limit is not None), default=None)
    return plan_range(whole, needed, job.parsed_pages or 0, split=job.split, limit=limit)


def reserves_all_pages(job: Job) -> bool:
    """True if a job starts only when the budget covers all its pages, even if they take several requests."""
    return not job.split and not job.pages_guessed


def _one_request(pages: PageSet) -> PageSet:
    return PageSet(pages.spans[:MAX_SPANS])


def first_choice(context: Context, job: Job, plan: PagePlan) -> int:
    """The page limit to try first. A split job that cannot finish now leaves half of the budget to waiting jobs."""
    if not job.split or not runs_in_ranges(job):
        return plan.wanted
    free = min((one.remaining for one in _balances(context, job) if one.remaining is not None), default=None)
    if free is None or plan.amount(plan.wanted) <= free:
        return plan.wanted
    return plan.limit_within(free // 2 if queue.has_waiting_besides(job) else free) or plan.minimum


def _balances(context: Context, job: Job) -> Sequence[Balance]:
    return find_balances(budget_keys(job), context.clock(), context.settings.budget_timezone)


def min_reservation(context: Context, job: Job) -> Millicredits:
    """The smallest reservation that a job can start with. The queue compares this with what a budget has left."""
    plan = plan_of(context, job)
    return plan.amount(plan.minimum)


def reservation_for(job: Job, plan: PagePlan, pages: int) -> Reservation:
    """The reservation for a page limit. A spreadsheet is not billed by the page, so it has no page price."""
    amount = plan.amount(pages)
    page_price = None if is_spreadsheet(job) else Millicredits(amount // pages)
    if not runs_in_ranges(job):
        return Reservation(pages, amount, page_price)
    target = _one_request(needed_pages(job).first(pages))
    return Reservation(len(target), amount, page_price, str(target))


def free_reservation(context: Context, job: Job) -> Reservation:
    """The empty reservation of a job that is parsed locally."""
    if runs_in_ranges(job):
        return Reservation(job.pages)
    return Reservation(plan_of(context, job).wanted)
