"""The responses of ``/v1/budget``."""

from collections.abc import Sequence
from datetime import datetime
from decimal import Decimal
from typing import Literal, Self
from zoneinfo import ZoneInfo

from pydantic import Field

from domain.clock import format_local
from domain.money.amounts import format_credits_with_unit, format_usd, to_credits
from domain.money.budgets import GLOBAL_DAY, BudgetScope, Window
from domain.money.forecast import STOPPED_WORK, Forecast
from gateway.http.responses import (
    Number,
    ResponseModel,
    Time,
)
from models.money.budgets import Balance
from models.money.dollar_limits import Dollars

Limit = Literal["unlimited"] | Number


class WindowResponse(ResponseModel):
    """A budget's current day or month."""

    name: str
    starts_at: Time
    ends_at: Time


class ForecastResponse(ResponseModel):
    """The projected spending at the end of the window, and how reliable the projection is."""

    expected_usd: Number = Field(description="The expected spending in the whole window, up to the limit.")
    low_usd: Number = Field(description="The lower end of the 80% interval.")
    high_usd: Number = Field(description="The upper end of the 80% interval.")
    past_days: int = Field(description="The number of complete days that the forecast is based on, at most 7.")
    reaches_limit_at: Time | None = Field(
        description="When spending is expected to reach the limit, or null if not within the window. "
        "It is the current time if the budget has already stopped work."
    )

    @classmethod
    def from_forecast(cls, forecast: Forecast, dollars: Dollars) -> Self:
        return cls(
            expected_usd=dollars.total_of(forecast.expected),
            low_usd=dollars.total_of(forecast.low),
            high_usd=dollars.total_of(forecast.high),
            past_days=forecast.past_days,
            reaches_limit_at=forecast.reaches_limit_at,
        )


class UsersResponse(ResponseModel):
    """The users to whom `each-user` applies, counted for each tenant, or the tenants under `each-tenant`."""

    active: int = Field(description="How many have reserved or spent anything in this window.")
    exhausted: int = Field(description="How many of them have nothing left.")

    @classmethod
    def from_balances(cls, balances: Sequence[Balance]) -> Self:
        return cls(active=len(balances), exhausted=sum(balance.remaining == 0 for balance in balances))


class BudgetSummary(ResponseModel):
    """The fields of the global daily budget that are repeated at the top level of the response."""

    spent_usd: Number = Field(description="Dollars spent in this window.")
    reserved_usd: Number = Field(description="Dollars reserved for running jobs.")
    free_usd: Number | None = Field(description="Dollars that remain for new jobs.")
    window: WindowResponse = Field(description="The current day or month.")
    note: str | None = Field(description="A warning for people, for example that the budget is exhausted.")
    forecast: ForecastResponse | None = Field(description="The projected spending at the end of the window.")


class BudgetResponse(BudgetSummary):
    """A budget and its current window. A limit is a number or `unlimited`; if unlimited, `free_*` is null.

    Nothing is booked to `each-user` or `each-tenant` itself: the spending is in budgets that are `inherited` from it.
    """

    budget: str = Field(description="The budget's key, such as `tenant:acme/month`.")
    name: str = Field(description="The budget's name in words.")
    unit: Literal["usd", "credits"] = Field(description="The unit in which the limit was set.")
    limit_usd: Limit = Field(description="The limit in dollars, without a temporary increase.")
    limit_credits: Limit = Field(description="The limit in credits, without a temporary increase.")
    extra_usd: Number = Field(description="The temporary increase, in dollars.")
    extra_credits: Number = Field(description="The temporary increase, in credits.")
    extra_until: Time | None = Field(description="When the temporary increase ends.")
    extra_windows: int = Field(description="How many days or months, from this one on, each get the whole increase.")
    spent_credits: Number = Field(description="Credits spent in this window.")
    reserved_credits: Number = Field(description="Credits reserved for running jobs.")
    free_credits: Number | None = Field(description="Credits that remain for new jobs.")
    changed_by: str = Field(description="Who last changed the budget.")
    changed_at: Time = Field(description="When the budget was last changed.")
    inherited: bool = Field(description="Whether the limit is that of `each-user` or `each-tenant`.")
    users: UsersResponse | None = Field(description="For `each-user` and an admin token, its users. Otherwise null.")
    tenants: UsersResponse | None = Field(description="For `each-tenant`, its tenants. Otherwise null.")
    waiting_jobs: int = Field(description="How many of the jobs that the token can see wait for this budget.")
    jobs_over_limit: int = Field(description="How many of them exceed its whole limit, so that no reset helps.")

    @classmethod
    def from_balance(
        cls,
        balance: Balance,
        forecast: Forecast,
        dollars: Dollars,
        *,
        inherited: Sequence[Balance] | None,
        waiting_jobs: int,
        jobs_over_limit: int,
        now: datetime,
        zone: ZoneInfo,
    ) -> Self:
        members = None if inherited is None else UsersResponse.from_balances(inherited)
        return cls(
            budget=str(balance.key),
            name=balance.key.description,
            unit="credits" if balance.in_credits else "usd",
            limit_usd="unlimited" if dollars.limit is None else dollars.limit,
            limit_credits="unlimited" if balance.amount is None else to_credits(balance.amount),
            extra_usd=dollars.extra,
            extra_credits=to_credits(balance.extra),
            extra_until=balance.extra_until if balance.extra else None,
            extra_windows=balance.count_extra_windows(now, zone),
            spent_usd=dollars.spent,
            spent_credits=to_credits(balance.spent),
            reserved_usd=dollars.reserved,
            reserved_credits=to_credits(balance.reserved),
            free_usd=dollars.remaining,
            free_credits=None if balance.remaining is None else to_credits(balance.remaining),
            window=WindowResponse.model_validate(balance.window),
            note=STOPPED_WORK if forecast.has_stopped_work else _exhaustion_note(balance, dollars, zone),
            forecast=ForecastResponse.from_forecast(forecast, dollars),
            changed_by=balance.changed_by,
            changed_at=balance.changed_at,
            inherited=balance.is_inherited,
            users=members if balance.key.scope is BudgetScope.EACH_USER else None,
            tenants=members if balance.key.scope is BudgetScope.EACH_TENANT else None,
            waiting_jobs=waiting_jobs,
            jobs_over_limit=jobs_over_limit,
        )


class BudgetsResponse(BudgetSummary):
    """Today's amounts, and every budget visible to the token. The limit is null if no daily budget is set.

    The amounts are those of the global daily budget if the token sees it, and otherwise its tenant's or user's.
    """

    daily_limit_usd: Limit | None = Field(description="The limit of the global daily budget, in dollars.")
    budgets: list[BudgetResponse] = Field(description="Every budget that the token may see.")
    timezone: str = Field(description="The time zone in which days and months begin, such as `Europe/Berlin`.")

    @classmethod
    def from_budgets(cls, budgets: list[BudgetResponse], today: Window, zone: ZoneInfo) -> Self:
        for budget in budgets:
            if budget.budget == str(GLOBAL_DAY):
                summary = {name: getattr(budget, name) for name in BudgetSummary.model_fields}
                return cls(**summary, daily_limit_usd=budget.limit_usd, budgets=budgets, timezone=zone.key)
        return cls(
            spent_usd=Decimal(0),
            reserved_usd=Decimal(0),
            free_usd=None,
            window=WindowResponse.model_validate(today),
            note="No daily budget is set, so no documents are sent to the provider.",
            forecast=None,
            daily_limit_usd=None,
            budgets=budgets,
            timezone=zone.key,
        )


class RemovalResponse(ResponseModel):
    """What the removal of a budget did."""

    budget: str = Field(description="The budget's key.")
    follows: str | None = Field(
        description="The budget whose limit applies instead: `each-user`, `each-tenant` or null."
    )
    released_jobs: int = Field(description="How many jobs waited for it, and now fit all their budgets.")
    waiting_jobs: int = Field(description="How many jobs waited for it, and still lack another budget.")


def _exhaustion_note(balance: Balance, dollars: Dollars, zone: ZoneInfo) -> str | None:
    committed = balance.spent + balance.reserved
    if balance.limit is None or dollars.limit is None or committed < balance.limit:
        return None

    def in_its_unit(amount: int, usd: Decimal) -> str:
        return format_credits_with_unit(amount) if balance.in_credits else format_usd(usd)

    limit = in_its_unit(balance.limit, dollars.limit + dollars.extra)
    status = f"The limit is {limit}."
    if committed:
        used = in_its_unit(committed, dollars.spent + dollars.reserved)
        status = f"{used} is spent or reserved, and the limit is {limit}."
    if not balance.amount:
        # With a limit of zero, the next window admits nothing either.
        return f"{status} Until the limit is raised, no paid work starts, and no new job can wait for it."
    ends = format_local(balance.window.ends_at, zone)
    return f"{status} No new paid work starts before {ends} unless the limit is raised."
