"""Display data for today's budgets, and spending by hour and tenant."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from decimal import Decimal
from itertools import pairwise, starmap
from typing import Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.money.amounts import allowance_credits, format_credits_with_unit, format_usd, format_usd_estimate, to_usd
from domain.money.budgets import (
    GLOBAL_DAY,
    BudgetKey,
    BudgetScope,
    Period,
    Window,
    hour_starts,
    reached_thresholds,
    window_at,
)
from domain.money.forecast import STOPPED_WORK, Forecast
from domain.money.prices import CreditRate
from domain.reach import Reach
from domain.settings import SIMULATOR_KEY, Settings
from gateway.dashboard.words.labels import MAX_COUNT
from gateway.v1.money.budget import MAX_LISTED_USERS, inherited_by_default, visible_balances
from models.admin.tokens import Bearer, TokenScope
from models.jobs.budget_waits import count_over_limit, count_waiting_for
from models.jobs.user_names import UserName, latest_user_names
from models.money import drifts
from models.money.budgets import Balance, find_balances, find_ended_tokens
from models.money.dollar_limits import Dollars, in_dollars
from models.money.forecasts import forecast_budgets
from models.money.price_history import budget_rate_history, past_prices
from models.money.settled_sums import spent_by_hour
from models.money.usage import Breakdown, Calendar, UsageFilter, UsageRow, spending_breakdown
from models.tables import Job

BUDGETS_PATH: Final = "/dashboard/budgets"
MAX_TENANTS: Final = 20
_MEMBERS: Final = {BudgetScope.EACH_USER: "user", BudgetScope.EACH_TENANT: "tenant"}


@dataclass(frozen=True)
class Amount:
    """An amount formatted in both units."""

    usd: str
    credits: str

    @classmethod
    def of(cls, usd: Decimal, millicredits: int) -> Amount:
        return cls(format_usd(usd), format_credits_with_unit(millicredits))

    @property
    def decimals(self) -> int:
        return len(self.usd.partition(".")[2])

    def padded(self, decimals: int) -> str:
        """The dollars with zeros added, so that they have as many decimals as the other amounts in their column."""
        return self.usd + "0" * (decimals - self.decimals)


@dataclass(frozen=True)
class BudgetView:
    """A budget's current window, formatted for display.

    Args:
        limit, remaining, percent: None if the budget is unlimited.
        allowed: the limit with its temporary increase.
        extra: the temporary increase and its end, if any.
        spent_percent, reserved_percent: segment widths of a bar that ends at 100; None if unlimited.
        thresholds: the marks on that bar, in percent.
        level: ``calm``, ``near`` (from the last threshold below 100) or ``full``.
        alert: a message about the highest threshold reached, if any.
        member: ``user`` or ``tenant`` for a default limit, which each of them gets; otherwise None.
        extra_total: a sentence about the increase's total, if it lasts into another day or month.
        waiting: how many of the viewer's jobs wait for it, up to one more than `MAX_COUNT`.
        over_limit: how many of those exceed its whole limit.
        is_unused: its token is revoked or expired, and no job waits for it.
    """

    key: str
    name: str
    is_global: bool
    member: str | None
    is_inherited: bool
    limit: Amount | None
    allowed: Amount | None
    spent: Amount
    reserved: Amount
    remaining: Amount | None
    extra: tuple[Amount, str] | None
    extra_total: str | None
    waiting: int
    over_limit: int
    is_unused: bool
    spent_percent: float | None
    reserved_percent: float | None
    thresholds: Sequence[int]
    percent: str | None
    level: str
    alert: str | None
    forecast: str
    ends: str
    resets: str


@dataclass(frozen=True)
class UserView:
    """A user's balance under ``each-user``, or a tenant's under ``each-tenant``. `key` is that of their budget."""

    key: str
    user: str
    name: UserName | None
    tenant: str
    used: Amount
    remaining: Amount | None
    is_full: bool


@dataclass(frozen=True)
class UsersView:
    """The users or tenants (`member`) that have reserved or spent under a default. `listed` has the top spenders."""

    member: str
    period: Period
    active: int
    exhausted: int
    listed: Sequence[UserView]


@dataclass(frozen=True)
class HourView:
    """One hour's settled spending. `label` is its local start time, with the zone name if the hour repeats."""

    label: str
    amount: Amount
    usd: float
    is_future: bool


@dataclass(frozen=True)
class TenantView:
    """A tenant's settled spending today. `percent` is its share of the visible total."""

    name: str
    amount: Amount
    percent: int


@dataclass(frozen=True)
class MoneyOverview:
    """Today's figures, for the home and budget pages.

    Args:
        audience: the tenants or user whose spending is shown.
        users: for an admin, the users or tenants under each default, by its key.
        others: the number of tenants beyond those shown and their total, if any.
        open_drifts: the number of unexplained discrepancies.
        differs_from_budget: a daily budget for the same jobs has spent another amount than `total`.
    """

    day: str
    date: str
    bounds: str
    audience: str
    at: str
    is_simulated: bool
    rate: CreditRate
    has_no_daily_budget: bool
    sees_global_money: bool
    budgets: Sequence[BudgetView]
    users: Mapping[str, UsersView]
    total: Amount
    differs_from_budget: bool
    hours: Sequence[HourView]
    tenants: Sequence[TenantView]
    others: tuple[int, Amount] | None
    open_drifts: int
    is_admin: bool


@dataclass(frozen=True)
class Viewer:
    """What a session can see: every tenant's data, one tenant's, or one user's."""

    bearer: Bearer

    @property
    def is_admin(self) -> bool:
        return self.bearer.has_scope(TokenScope.ADMIN)

    @property
    def sees_all_tenants(self) -> bool:
        return self.bearer.sees_all_tenants

    @property
    def user_id(self) -> UUID | None:
        """The user to filter by, if any."""
        return self.reach.user_id

    @property
    def description(self) -> str:
        if self.sees_all_tenants:
            return "all tenants"
        return f"tenant {self.bearer.tenant}" if self.user_id is None else f"user {self.bearer.given_user_id}"

    def describe_within(self, tenant: str | None) -> str:
        """Describe what is shown with a filter by tenant. It narrows nothing for a token of one tenant."""
        return f"tenant {tenant}" if tenant and self.sees_all_tenants else self.description

    @property
    def reach(self) -> Reach:
        return self.bearer.reach


@dataclass(frozen=True)
class Formatter:
    """Formats amounts and times for display."""

    zone: ZoneInfo
    usd_per_credit: Decimal
    now: datetime
    settings: Settings

    @classmethod
    def at(cls, now: datetime, settings: Settings) -> Formatter:
        return cls(settings.budget_timezone, settings.prices_at(now).usd_per_credit, now, settings)

    def priced_at(self, moment: datetime) -> Formatter:
        """Return a formatter that converts at the price of an earlier time."""
        return replace(self, usd_per_credit=past_prices(self.settings, moment).usd_per_credit)

    def priced_for(self, job: Job) -> Formatter:
        """Return a formatter that converts a job's amounts as the API does."""
        return self.priced_at(job.finished_at or job.updated_at)

    def amount(self, millicredits: int) -> Amount:
        return Amount.of(to_usd(millicredits, self.usd_per_credit), millicredits)

    def limit(self, balance: Balance) -> Amount | None:
        """Format a budget's limit, or return None if it is unlimited."""
        return _format_allowances(balance, self.dollars(balance))[0]

    def dollars(self, balance: Balance) -> Dollars:
        return in_dollars(balance, budget_rate_history(self.settings), self.now)

    def time(self, moment: datetime) -> str:
        """Format a local time, with the date unless it is today."""
        local = moment.astimezone(self.zone)
        is_today = local.date() == self.now.astimezone(self.zone).date()
        return f"{local:%H:%M %Z}" if is_today else f"{local:%Y-%m-%d %H:%M %Z}"

    def precise_time(self, moment: datetime) -> str:
        """Format a local date and time with milliseconds."""
        return moment.astimezone(self.zone).isoformat(" ", "milliseconds")[:23]


def load_overview(bearer: Bearer, now: datetime, settings: Settings, *, all_users: bool = False) -> MoneyOverview:
    """Load today's figures as visible to a token."""
    viewer, zone = Viewer(bearer), settings.budget_timezone
    formatter, day = Formatter.at(now, settings), window_at(Period.DAY, now, zone)
    visible = [one for one in visible_balances(bearer, now, zone) if not one.is_placeholder]
    users = inherited_by_default(bearer, visible, now, zone)
    spent = _spent_today(day, viewer, formatter)
    tenants, others = tenant_views(spent.tenants)
    return MoneyOverview(
        day=f"{now.astimezone(zone):%A} {int(day.name[-2:])} {day.starts_at.astimezone(zone):%B %Y}",
        date=day.name,
        bounds=describe_day(day, zone),
        audience=viewer.description,
        at=f"{now.astimezone(zone):%H:%M:%S %Z}",
        is_simulated=settings.api_key is not None and settings.api_key.get_secret_value() == SIMULATOR_KEY,
        rate=settings.prices_at(now).rate,
        has_no_daily_budget=all(balance.is_placeholder for balance in find_balances([GLOBAL_DAY], now, zone)),
        sees_global_money=viewer.reach.sees_global_money,
        budgets=budget_views(visible, viewer, formatter),
        users={str(key): _users_view(key, found, formatter, all_users) for key, found in users.items()},
        total=Amount.of(spent.total.usd, spent.total.billed),
        differs_from_budget=_differs_from_budget(spent, visible, viewer),
        hours=hour_views(day, spent.days, formatter),
        tenants=tenants,
        others=others,
        open_drifts=drifts.count_open(reach=viewer.reach),
        is_admin=viewer.is_admin,
    )


def _differs_from_budget(spent: Breakdown, balances: Sequence[Balance], viewer: Viewer) -> bool:
    """True if a bill was settled on another day than its job started, as far as the viewer's daily budgets show."""
    daily = [balance for balance in balances if balance.key.period is Period.DAY]
    total = spent.total.billed
    if viewer.sees_all_tenants:
        return any(balance.spent != total for balance in daily if balance.key == GLOBAL_DAY)
    # These cover at least the viewer's jobs, so only a lower amount is surprising.
    covering = {BudgetScope.GLOBAL, BudgetScope.TENANT, BudgetScope.USER}
    return any(balance.spent < total for balance in daily if balance.key.scope in covering)


def _users_view(default: BudgetKey, balances: Sequence[Balance], formatter: Formatter, all_users: bool) -> UsersView:
    rates = budget_rate_history(formatter.settings)
    shown = balances if all_users else balances[:MAX_LISTED_USERS]
    names = _user_names([balance.key for balance in shown if balance.key.scope is BudgetScope.USER])
    listed = []
    for balance in shown:
        key, dollars = balance.key, in_dollars(balance, rates, formatter.now)
        used = Amount.of(dollars.spent + dollars.reserved, balance.used)
        _, _, remaining = _format_allowances(balance, dollars)
        name = names[key.tenant].get(UUID(key.internal_subject)) if key.scope is BudgetScope.USER else None
        is_full = balance.remaining == 0
        listed.append(UserView(str(key), key.subject, name, key.tenant, used, remaining, is_full=is_full))
    exhausted = sum(balance.remaining == 0 for balance in balances)
    return UsersView(_MEMBERS[default.scope], default.period, len(balances), exhausted, listed)


def _user_names(keys: Sequence[BudgetKey]) -> dict[str, dict[UUID, UserName]]:
    """Return what apps call the users of these budgets, by tenant."""
    user_ids: defaultdict[str, set[UUID]] = defaultdict(set)
    for key in keys:
        user_ids[key.tenant].add(UUID(key.internal_subject))
    return {tenant: latest_user_names(ids, tenant) for tenant, ids in user_ids.items()}


def describe_day(day: Window, zone: ZoneInfo) -> str:
    """Describe a day's start and end, and its length if the clocks change."""
    begins, ends = day.starts_at.astimezone(zone), day.ends_at.astimezone(zone)
    length = day.ends_at - day.starts_at
    change = "" if length == timedelta(hours=24) else f", {length / timedelta(hours=1):g} hours due to a clock change"
    return f"{begins:%H:%M %Z} to {ends:%H:%M %Z} the next day ({zone.key}){change}"


def budget_views(balances: Sequence[Balance], viewer: Viewer, formatter: Formatter) -> list[BudgetView]:
    """Load what the cards of these budgets show."""
    keys = [balance.key for balance in balances]
    forecasts = forecast_budgets(balances, formatter.now, formatter.zone)
    ended = find_ended_tokens(keys, formatter.now)
    return [
        _budget_view(balance, forecasts[balance.key], viewer, formatter, has_ended=balance.key in ended)
        for balance in balances
    ]


def _budget_view(
    balance: Balance, forecast: Forecast, viewer: Viewer, formatter: Formatter, *, has_ended: bool
) -> BudgetView:
    """Format a budget. `has_ended` means that its token is revoked or expired."""
    waiting = count_waiting_for(balance.key, viewer.reach, MAX_COUNT + 1)
    thresholds = formatter.settings.thresholds
    is_unused = has_ended and not waiting
    used, limit = balance.spent + balance.reserved, balance.limit
    crossed = [] if not limit else reached_thresholds(thresholds, used, limit)
    is_full = limit is not None and used >= limit
    spent_percent = _percent_of(balance.spent, limit)
    dollars = formatter.dollars(balance)
    base_limit, allowed, remaining = _format_allowances(balance, dollars)
    return BudgetView(
        key=str(balance.key),
        name=_budget_title(balance),
        is_global=balance.key.scope is BudgetScope.GLOBAL,
        member=_MEMBERS.get(balance.key.scope),
        is_inherited=balance.is_inherited,
        limit=base_limit,
        allowed=allowed,
        spent=Amount.of(dollars.spent, balance.spent),
        reserved=Amount.of(dollars.reserved, balance.reserved),
        remaining=remaining,
        extra=_format_extra(balance, dollars, formatter),
        extra_total=_describe_extra_total(balance, dollars, formatter),
        waiting=waiting,
        over_limit=count_over_limit(balance, viewer.reach, MAX_COUNT + 1) if waiting else 0,
        is_unused=is_unused,
        spent_percent=spent_percent,
        reserved_percent=None
        if spent_percent is None
        else min(100 - spent_percent, _percent_of(balance.reserved, limit) or 0),
        thresholds=[percent for percent in thresholds if 0 < percent < 100],
        percent=None if limit is None else f"{used * 100 // limit}%" if limit else "100%",
        level="calm" if is_unused else _level(is_full, crossed, thresholds),
        alert=None if is_unused else _format_alert(is_full, crossed, balance, formatter),
        forecast=_format_forecast(forecast, balance, dollars, formatter),
        ends=formatter.time(balance.window.ends_at),
        resets=_describe_reset(balance),
    )


def _describe_reset(balance: Balance) -> str:
    """Say when a budget has room again."""
    if balance.largest_job == 0:
        return "the limit is raised"
    return "midnight" if balance.key.period is Period.DAY else "the end of the month"


def _level(is_full: bool, crossed: Sequence[int], thresholds: Sequence[int]) -> str:
    if is_full:
        return "full"
    near = max((percent for percent in thresholds if percent < 100), default=100)
    return "near" if near in crossed else "calm"


def _budget_title(balance: Balance) -> str:
    """Upper-case only the first letter, so that a tenant or token name keeps its case."""
    description = balance.key.description.removeprefix("the ")
    return description[:1].upper() + description[1:]


def _format_allowances(balance: Balance, dollars: Dollars) -> tuple[Amount | None, Amount | None, Amount | None]:
    """Format the limit, the limit with its increase, and what remains. All are None if the budget is unlimited."""
    if balance.amount is None or dollars.limit is None or dollars.remaining is None:
        return None, None, None
    limit = _shown_credits(balance.amount, balance.usd)
    allowed = limit + _shown_credits(balance.extra, balance.extra_usd)
    return (
        Amount.of(dollars.limit, limit),
        Amount.of(dollars.limit + dollars.extra, allowed),
        Amount.of(dollars.remaining, max(0, allowed - balance.spent - balance.reserved)),
    )


def _shown_credits(amount: int, entered_usd: Decimal | None) -> int:
    """Return the millicredits to show for a limit or an increase. Dollars are shown as the whole credits they buy."""
    return amount if entered_usd is None else allowance_credits(amount)


def _format_extra(balance: Balance, dollars: Dollars, formatter: Formatter) -> tuple[Amount, str] | None:
    if not balance.extra or balance.extra_until is None:
        return None
    extra = Amount.of(dollars.extra, _shown_credits(balance.extra, balance.extra_usd))
    return extra, formatter.time(balance.extra_until)


def _describe_extra_total(balance: Balance, dollars: Dollars, formatter: Formatter) -> str | None:
    count = balance.count_extra_windows(formatter.now, formatter.zone)
    if count <= 1:
        return None
    total = format_usd(dollars.extra * count)
    return f"Each of {count:,} {balance.key.period}s gets the whole increase: {total} in total."


def _percent_of(amount: int, limit: int | None) -> float | None:
    if limit is None:
        return None
    return round(min(100.0, amount * 100 / limit), 2) if limit else 100.0


def _format_alert(is_full: bool, crossed: Sequence[int], balance: Balance, formatter: Formatter) -> str | None:
    if is_full and not balance.amount:
        return "Budget used up. Raise the limit to start new paid jobs."
    if is_full:
        ends_at = formatter.time(balance.window.ends_at)
        return f"Budget used up until {ends_at}. Raise the limit to start paid jobs sooner."
    return f"Reached {max(crossed)}% of the limit." if crossed else None


def _format_forecast(forecast: Forecast, balance: Balance, dollars: Dollars, formatter: Formatter) -> str:
    window = "day" if balance.key.period is Period.DAY else "month"
    if balance.remaining == 0:
        return f"At this limit, nothing more is spent before the end of the {window}."
    if forecast.has_stopped_work:
        return STOPPED_WORK
    if not forecast.high:
        return f"No spending so far, and none forecast for the rest of the {window}."
    if forecast.reaches_limit_at is not None:
        return f"Forecast: spending stops at the limit at about {formatter.time(forecast.reaches_limit_at)}."
    amounts = forecast.low, forecast.expected, forecast.high
    low, middle, high = (format_usd_estimate(dollars.total_of(amount)) for amount in amounts)
    spread = "" if low == high else f" (likely {low} to {high})"
    return f"Forecast: about {middle} by the end of the {window}{spread}."


def hours_of(day: Window) -> list[Window]:
    return [Window(f"{start}", start, end) for start, end in pairwise([*hour_starts(day), day.ends_at])]


def _spent_today(day: Window, viewer: Viewer, formatter: Formatter) -> Breakdown:
    """Return the day's spending by tenant, with its hours as the `days`."""
    hours = hours_of(day)
    calendar = Calendar.from_settings(formatter.settings)
    if calendar.rates.earlier_periods(day.starts_at, formatter.now):
        # The running totals are cheaper, but do not know which side of a price change an amount was on.
        return spending_breakdown(hours, UsageFilter(day.starts_at, day.ends_at, viewer.reach), calendar)
    rate = calendar.rates.at(formatter.now)

    def row(key: str, amounts: Iterable[int]) -> UsageRow:
        billed = sum(amounts)
        return UsageRow(key, billed=billed, usd=to_usd(billed, rate))

    spent = spent_by_hour(day, viewer.reach)
    by_hour = [row(hour.name, (amounts[index] for amounts in spent.values())) for index, hour in enumerate(hours)]
    tenants = sorted(starmap(row, spent.items()), key=lambda tenant: (-tenant.billed, tenant.key))
    return Breakdown(row(day.name, map(sum, spent.values())), by_hour, tenants, tiers=())


def hour_views(day: Window, hours: Sequence[UsageRow], formatter: Formatter) -> list[HourView]:
    """Return every hour of the day, including future ones."""
    begins = hour_starts(day)
    labels = [f"{moment.astimezone(formatter.zone):%H:%M}" for moment in begins]
    return [
        HourView(
            label=f"{label} {moment.astimezone(formatter.zone):%Z}" if labels.count(label) > 1 else label,
            amount=Amount.of(hour.usd, hour.billed),
            usd=float(hour.usd),
            is_future=moment > formatter.now,
        )
        for moment, label, hour in zip(begins, labels, hours, strict=True)
    ]


def tenant_views(tenants: Sequence[UsageRow]) -> tuple[list[TenantView], tuple[int, Amount] | None]:
    """Return the top-spending tenants, and the count and total of the rest."""
    total = sum(tenant.billed for tenant in tenants) or 1
    shown = [
        TenantView(tenant.key, Amount.of(tenant.usd, tenant.billed), round(tenant.billed * 100 / total))
        for tenant in tenants[:MAX_TENANTS]
    ]
    if not (rest := tenants[MAX_TENANTS:]):
        return shown, None
    usd = sum((tenant.usd for tenant in rest), Decimal(0))
    return shown, (len(rest), Amount.of(usd, sum(tenant.billed for tenant in rest)))
