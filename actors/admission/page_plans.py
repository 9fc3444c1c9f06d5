"""A job's page limits and what they cost today; prices may change while a job waits."""

from __future__ import annotations

from actors.context import Context
from domain.errors import OrderRefused
from domain.job.documents import PageCount
from domain.job.events import Reservation
from domain.money.amounts import Millicredits
from domain.money.page_limits import PagePlan, replan_pages
from models.tables import Job


def plan_of(context: Context, job: Job) -> PagePlan:
    """A counted job's page plan at today's prices. A job that can no longer be priced keeps its last price."""
    pages, prices = job.pages or 1, context.settings.prices_at(context.clock())
    try:
        return replan_pages(pages, job.page_count, job.tier, job.options, prices)
    except OrderRefused:
        return PagePlan(pages, pages, pages, job.estimate or 0, pages)


def min_reservation(context: Context, job: Job) -> Millicredits:
    """The smallest reservation that a job can start with. The queue compares this with what a budget has left."""
    plan = plan_of(context, job)
    return plan.amount(plan.minimum)


def is_spreadsheet(job: Job) -> bool:
    """True if a job is priced by sheets and cells."""
    return job.page_count is not None and PageCount(**job.page_count).sheets > 0


def reservation_for(job: Job, plan: PagePlan, pages: int) -> Reservation:
    """The reservation for a page limit. A spreadsheet is not billed by the page, so it has no page price."""
    amount = plan.amount(pages)
    return Reservation(pages, amount, None if is_spreadsheet(job) else Millicredits(amount // pages))
