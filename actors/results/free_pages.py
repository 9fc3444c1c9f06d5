"""Follows a job's plan until only pages remain that need an attempt."""

from actors.admission.reservations import plan_job, step_aside
from actors.context import Context
from actors.results.carry_over import carry_over
from actors.results.parts import finish_with_stored_pages
from actors.results.reuse import copy_pages
from actors.results.route_pages import route_pages
from domain.job.coverage import awaits_routing
from domain.job.documents import PageCount
from domain.job.states import WAITING
from domain.money.page_limits import PagePlan
from models.db.database import transaction
from models.jobs.snapshot import Snapshot


def take_free_pages(context: Context, snapshot: Snapshot, count: PageCount, limits: PagePlan) -> Snapshot | None:
    """Give a counted job its document's earlier pages, its easy pages and those of other jobs.

    Returns the job if it is ready for admission. Returns None if it has completed, waits for another job's pages, or
    was moved on by another worker.
    """
    current: Snapshot | None = snapshot
    while current is not None and current.job.state in WAITING:
        plan = plan_job(context, current.job)
        if plan.is_ready_to_parse:
            return current
        if plan.keep is not None:
            current = carry_over(context, current, plan.keep).applied
        elif awaits_routing(current.job):
            current = route_pages(context, current, plan.classify, count, limits).applied
        elif plan.wait_for:
            with transaction():
                if step_aside(context, current, plan) is not None:
                    return None
        elif plan.copy:
            current = copy_pages(context, current, plan)
        else:
            finish_with_stored_pages(context, current, why="the job has all its pages")
            return None
    return None
