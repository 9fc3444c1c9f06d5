"""How much a budget would have left if running jobs had reserved no headroom."""

from datetime import datetime
from zoneinfo import ZoneInfo

from domain.money.budgets import BudgetKey
from models.db.database import reading
from models.jobs.attempts import ACTIVE_STATES
from models.money.budgets import budget_keys, find_balances
from models.tables import Attempt, Document, Job


def free_without_headroom(key: BudgetKey, now: datetime, zone: ZoneInfo) -> int | None:
    """Millicredits that a budget is expected to have left once its running jobs are settled; None if it has no limit.

    Headroom is what a job reserves for pages beyond its estimate. It is usually released, so it must not get another
    job rejected.
    """
    # Headroom first: a settlement between the two reads is then counted twice, which only makes a job wait.
    headroom = sum(_headroom_of(attempt) for attempt in _with_estimates() if key in budget_keys(attempt.job))
    return next(
        (balance.remaining + headroom for balance in find_balances([key], now, zone) if balance.remaining is not None),
        None,
    )


def _with_estimates() -> list[Attempt]:
    """The attempts that hold a reservation for an estimated document."""
    query = Attempt.select(Attempt, Job, Document).join(Job).join(Document)
    query = query.where(Attempt.page_limit.is_null(False), Job.page_count.is_null(False), Attempt.settled_at.is_null())
    # Two queries, since each has an index: attempts that are running, and those that wait for their cost.
    conditions = (Attempt.state.in_(ACTIVE_STATES), Attempt.state.not_in(ACTIVE_STATES) & Attempt.due_at.is_null(False))
    with reading():
        return [attempt for condition in conditions for attempt in query.where(condition)]


def _headroom_of(attempt: Attempt) -> int:
    limit = attempt.page_limit or 1
    return int(attempt.estimate * max(0, limit - attempt.job.page_count["pages"]) // limit)
