"""What a job says when a budget or the provider account has too little for it.

The texts are stored with the job and sent in its events, so they name only the amounts that all its readers may see.
"""

from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal

from domain.errors import NO_CREDITS, RequestRejected
from domain.job.failure_advice import RETRY_LATER
from domain.job.waiting import ACCOUNT
from domain.money.amounts import (
    Millicredits,
    allowance_credits,
    format_allowance,
    format_cost,
    format_credits,
    format_credits_with_unit,
)
from domain.money.budgets import ASK_ADMINISTRATOR, BudgetKey
from domain.money.page_limits import PagePlan
from domain.reach import Reach
from models.admin.runtime_settings import Exhausted
from models.money.budgets import Balance
from models.money.ledger import Refusal
from models.tables import Job


@dataclass(frozen=True)
class Shortage:
    """Why a job cannot be admitted now, and until when. `waits_for` is a budget's name or `ACCOUNT`."""

    message: str
    until: datetime
    waits_for: str

    @classmethod
    def from_refusal(cls, job: Job, refusal: Refusal, amount: Millicredits | None = None) -> Shortage:
        """`amount` is what the job needs, if that is not its estimate."""
        key = refusal.key
        readers = _readers_of(job)
        needed = format_credits_with_unit(amount or job.estimate or 0)
        if key.is_shared_with_others(readers):
            name = key.description_for(readers)
            message = f"This job needs {needed}, and too much of {name} is used up. {ASK_ADMINISTRATOR}"
        elif key.hides_remainder_from(readers):
            message = f"{key.title} has less than the {needed} that this job needs."
        else:
            free, limit = (format_credits(allowance_credits(amount)) for amount in (refusal.free, refusal.limit))
            message = f"{key.title} has {free} of {limit} credits left, and this job needs {needed}."
        return cls(message, refusal.window.ends_at, str(key))

    @classmethod
    def from_too_small(cls, job: Job, balance: Balance, needed: Millicredits) -> Shortage:
        """A budget whose whole limit the job exceeds. The job is still checked at each reset."""
        key = balance.key
        readers = _readers_of(job)
        name = key.description_for(readers)
        # While a temporary increase lasts, the largest job is what remains.
        if not key.hides_remainder_from(readers):
            name += f", which is {format_credits_with_unit(allowance_credits(balance.largest_job or 0))}"
        message = f"This job needs {format_credits_with_unit(needed)}, more than the whole of {name}."
        if key.is_shared_with_others(readers):
            message += f" {ASK_ADMINISTRATOR}"
        return cls(message, balance.window.ends_at, str(key))

    @classmethod
    def from_account(cls, account: Exhausted) -> Shortage:
        return cls(f"{NO_CREDITS} ({account.message.rstrip('.')}).", account.until, ACCOUNT)

    def rejection_message(self, job: Job) -> str:
        """The message for a job that may not wait. Only the operator's jobs name the setting."""
        cause = "this service does not let jobs wait"
        if _readers_of(job).sees_global_money:
            cause = "PARSEGATE_ON_BUDGET_EXHAUSTED is 'reject'"
        return f"{self.message} The job was rejected because {cause}. {RETRY_LATER}"


def over_a_whole_window(
    job: Job, plan: PagePlan, key: BudgetKey, limit: int, usd_per_credit: Decimal
) -> RequestRejected:
    """The error for a job whose estimate exceeds a budget's whole limit."""
    readers = _readers_of(job)
    needed = format_cost(plan.estimate, usd_per_credit)
    pages = f"{plan.estimated:,} page{'s' * (plan.estimated != 1)}"
    cost = f"up to {needed} for {pages}"
    other_way = "Through the API or a command, you can also request fewer pages or set split."
    if plan.floor:
        cost = f"an estimated {needed} for its sheets and cells"
        other_way = "You can also use a smaller spreadsheet."
    elif plan.is_estimate:
        cost = f"an estimated {needed} for about {pages}"
    budget = key.description_for(readers)
    if not key.is_private:
        budget += f", which is {format_allowance(limit, usd_per_credit)}"
    advice = f"Choose a cheaper tier. {other_way} {ASK_ADMINISTRATOR}"
    if readers.sees_global_money:
        advice = f"Raise the budget or choose a cheaper tier. {other_way}"
    return RequestRejected(f"The job costs {cost}. That exceeds {budget}. {advice}", reason="over_a_whole_window")


def _readers_of(job: Job) -> Reach:
    return Reach.of_owner(job.tenant, job.document.user_id)
