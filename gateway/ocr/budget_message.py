"""Tells a person in a chat why there is no budget for their document, and when to come back."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from math import ceil
from typing import Final
from zoneinfo import ZoneInfo

from domain.money.budgets import BudgetScope, Period
from models.admin.runtime_settings import read_exhausted
from models.money.budgets import Balance, budget_keys, find_balances
from models.tables import Job

OVER_THE_LIMIT: Final = "over_a_whole_window"
NO_CREDITS: Final = "credits_exhausted"

_NO_CREDITS: Final = (
    "The credits for reading documents are used up until your administrator buys more credits "
    "or raises the credit limit."
)
_NO_BUDGET: Final = "There is no budget for reading documents, so waiting will not help; please ask your administrator."
_TOO_EXPENSIVE: Final = (
    "This document costs more than the whole budget for reading documents, so waiting will not help; "
    "please send a shorter one, or ask your administrator to raise the budget."
)
_FREE_AGAIN: Final = "The budget for reading documents was used up a moment ago, so please try again now."


def budget_message(job: Job, now: datetime, zone: ZoneInfo) -> str:
    """Return one sentence for a job that ended for lack of money. It reads the database.

    The job names only the first budget that refused it, but the person has to wait for all that are short.
    """
    needed = max(job.estimate or 0, 1)
    balances = find_balances(budget_keys(job), now, zone)
    short = [balance for balance in balances if balance.remaining is not None and balance.remaining < needed]
    last = max(short, key=lambda balance: balance.window.ends_at, default=None)
    limits_then = [] if last is None else _limits_at(balances, last.window.ends_at)
    if 0 in limits_then:
        return _NO_BUDGET
    if job.reason == OVER_THE_LIMIT or any(limit < needed for limit in limits_then):
        return _TOO_EXPENSIVE
    account = read_exhausted()
    if job.reason == NO_CREDITS or (account is not None and now < account.until):
        return _NO_CREDITS
    if last is None:
        return _FREE_AGAIN
    return f"{_describe_shortage(last)}, so please try again {_describe_time(last.window.ends_at, now, zone)}."


def _limits_at(balances: Sequence[Balance], moment: datetime) -> list[int]:
    """The limits that will apply at a later time, when a temporary increase may have ended."""
    limits = []
    for balance in balances:
        if balance.amount is not None:
            is_raised = balance.extra_until is not None and moment < balance.extra_until
            limits.append(balance.amount + (balance.extra if is_raised else 0))
    return limits


def _describe_shortage(balance: Balance) -> str:
    owner = "Your" if balance.key.scope is BudgetScope.USER else "The"
    period = "daily" if balance.key.period is Period.DAY else "monthly"
    state = "has too little left for this one" if balance.remaining else "is used up"
    return f"{owner} {period} budget for reading documents {state}"


def _describe_time(moment: datetime, now: datetime, zone: ZoneInfo) -> str:
    """Give the wait, which needs no time zone, and the time itself, because the message may be read much later."""
    local = moment.astimezone(zone)
    zone_name = f"{local:%Z}"
    if not zone_name.isalpha():
        zone_name = f"UTC{zone_name}"  # A zone without an abbreviation is named by its offset, such as "+04".
    return f"in {_describe_wait(moment - now)} (from {local.day} {local:%B}, {local:%H:%M} {zone_name})"


def _describe_wait(wait: timedelta) -> str:
    """Round a wait up, so that nobody comes back too early."""
    if wait <= timedelta(hours=2):
        unit = "minute"
    elif wait <= timedelta(days=2):
        unit = "hour"
    else:
        unit = "day"
    count = ceil(wait / timedelta(**{f"{unit}s": 1}))
    return f"1 {unit}" if count == 1 else f"{count} {unit}s"
