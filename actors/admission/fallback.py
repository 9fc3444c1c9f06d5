"""Which jobs hybrid mode gives to the local parser in an outage. It stands in for the provider, not for a budget.

A local result costs nothing, so without these rules a short outage would take the whole backlog of a budget.
"""

from actors.admission.reservations import min_reservation, page_limits_of
from actors.context import Context
from domain.job.engines import Engine
from domain.job.states import JobState
from domain.job.waiting import ACCOUNT
from domain.settings import Mode, OnExhausted
from models.jobs import queue
from models.money.budgets import budget_keys, find_balances
from models.money.ledger import Refusal
from models.tables import Job


def is_local_without_reservation(context: Context, job: Job) -> bool:
    """True if a waiting job is admitted for the local parser. In an outage, a deferred job has to reserve first."""
    if context.engine_for(job) is not Engine.LOCAL:
        return False
    return context.mode_of(job) is Mode.LOCAL or job.state != JobState.DEFERRED


def refusal_in_outage(context: Context, job: Job) -> Refusal | None:
    """The refusal that would defer a new job if the provider were up. A job that would be rejected falls back."""
    settings = context.settings
    if context.mode_of(job) is Mode.LOCAL or settings.on_budget_exhausted is not OnExhausted.DEFER:
        return None
    estimate = page_limits_of(context, job).estimate
    needed = min_reservation(context, job)
    refusal = None
    for balance in find_balances(budget_keys(job), context.clock(), settings.budget_timezone):
        if balance.limit is None or balance.remaining is None:
            continue
        if estimate > balance.limit:
            return None
        if refusal is None and needed > balance.remaining:
            refusal = Refusal(balance.key, balance.limit, balance.remaining, balance.window)
    return refusal


def waits_out_outage(context: Context, job: Job) -> bool:
    """True if a reserved job must not fall back, because it comes from a backlog that still waits for money.

    Its reservation would pass to the next job, which would fall back too, until none was left.
    """
    if context.mode_of(job) is Mode.LOCAL:
        return False
    return queue.has_waiting_for_budget([*budget_keys(job), ACCOUNT]) and queue.was_deferred(job)
