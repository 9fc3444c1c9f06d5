"""What the page about money says: today's budgets, spending by hour and by tenant, and bills that nobody explained.

Plain values, ready to be read: the template only puts them in their places.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.money.amounts import format_usd, name_credits, to_usd
from domain.money.budgets import GLOBAL_DAY, Period, Window, hours_of, reached, window_at
from domain.money.budgets import Scope as Whose
from domain.money.forecast import Forecast
from domain.money.settlement import DriftKind
from domain.settings import SIMULATOR_KEY, Settings
from gateway.v1.money.budget import may_see
from models.admin.tokens import Bearer, Scope
from models.money import drifts
from models.money.budgets import Balance, balances
from models.money.forecasts import forecasts
from models.money.settled_sums import spent_by_hour
from models.tables import Drift

MOST_DRIFTS: Final = 100
MOST_TENANTS: Final = 20
KINDS: Final[Mapping[DriftKind, str]] = {
    DriftKind.OVER_RESERVATION: "Billed more than reserved",
    DriftKind.OVER_PRICE: "Billed more than expected",
    DriftKind.UNDER_PRICE: "Billed less than expected",
    DriftKind.WRONG_TIER: "Billed at another tier's price",
    DriftKind.UNEXPLAINED_ZERO: "Billed zero for no known reason",
    DriftKind.NEVER_TOLD: "Cost never reported",
    DriftKind.SURPLUS: "More provider jobs than submitted",
}


@dataclass(frozen=True)
class Amount:
    """Money, for people."""

    usd: str
    credits: str


@dataclass(frozen=True)
class BudgetSeen:
    """A budget in its current window.

    Args:
        name: whose it is and how long its window lasts.
        limit: None is unlimited.
        free: None is unlimited.
        extra: what is granted on top, and until when; None is nothing.
        spent_percent, held_percent: widths of a bar that ends at 100; None where nothing limits it.
        thresholds: the marks on that bar, in percent.
        percent: how much of the limit is spent or held, in words; None where nothing limits it.
        level: ``calm``, ``near`` from the last threshold below 100 on, ``full``.
        alert: a sentence about the highest threshold that was reached, or None.
        forecast: what is to be expected, in a sentence or two.
    """

    name: str
    limit: Amount | None
    spent: Amount
    reserved: Amount
    free: Amount | None
    extra: tuple[Amount, str] | None
    spent_percent: float | None
    held_percent: float | None
    thresholds: Sequence[int]
    percent: str | None
    level: str
    alert: str | None
    forecast: str
    ends: str


@dataclass(frozen=True)
class HourSeen:
    """What was settled in an hour of today.

    Args:
        label: when it begins, by the clock of the budget's zone; with the zone's name where the hour comes twice.
        usd: dollars, for the chart.
        is_ahead: it has not begun.
    """

    label: str
    amount: Amount
    usd: float
    is_ahead: bool


@dataclass(frozen=True)
class TenantSeen:
    """What was settled today for a tenant; `percent` is its share of what is shown."""

    name: str
    amount: Amount
    percent: int


@dataclass(frozen=True)
class DriftSeen:
    """A bill that is not what was priced."""

    drift_id: int
    kind: str
    job_id: UUID
    tenant: str
    priced: Amount
    billed: Amount | None
    settled: Amount | None
    is_assumed: bool
    at: str
    asked_again: str | None
    explained: str | None
    explanation: str | None


@dataclass(frozen=True)
class Today:
    """Everything on the page.

    Args:
        day: its date, its bounds and its zone, in words.
        whose: whose money is shown.
        is_simulated: the provider is the simulator, and nobody pays this money.
        no_daily: nothing real is sent, since there is no daily budget.
        others: how many tenants there are beyond those that are shown, and what was settled for them; or None.
        open_drifts: how many there are, of which at most `MOST_DRIFTS` are shown.
        may_explain: the reader may put a word on them.
    """

    day: str
    bounds: str
    whose: str
    at: str
    is_simulated: bool
    no_daily: bool
    budgets: Sequence[BudgetSeen]
    total: Amount
    hours: Sequence[HourSeen]
    tenants: Sequence[TenantSeen]
    others: tuple[int, Amount] | None
    drifts: Sequence[DriftSeen]
    open_drifts: int
    may_explain: bool


@dataclass(frozen=True)
class Reader:
    """Whose things somebody sees: an admin everybody's, a token bound to a user that user's, others their tenant's."""

    bearer: Bearer

    @property
    def is_admin(self) -> bool:
        """True for who sees everything, and may act."""
        return self.bearer.may(Scope.ADMIN)

    @property
    def user_id(self) -> UUID | None:
        """The one user whose things these are."""
        return None if self.is_admin else self.bearer.user_id

    @property
    def words(self) -> str:
        """For people."""
        if self.is_admin:
            return "all tenants"
        return f"tenant {self.bearer.tenant}" if self.user_id is None else f"user {self.user_id}"

    def sees(self, found: Balance) -> bool:
        """True for a budget that is shown."""
        hidden = () if self.user_id is None else (Whose.GLOBAL, Whose.TENANT)
        return found.key.scope not in hidden and may_see(self.bearer, found)


@dataclass(frozen=True)
class Writer:
    """How money and times are written."""

    zone: ZoneInfo
    usd_per_credit: Decimal
    now: datetime

    @classmethod
    def at(cls, now: datetime, settings: Settings) -> Writer:
        """For what is looked at now."""
        return cls(settings.budget_timezone, settings.prices_at(now).usd_per_credit, now)

    def amount(self, millicredits: int) -> Amount:
        """In dollars and credits."""
        return Amount(format_usd(to_usd(millicredits, self.usd_per_credit)), name_credits(millicredits))

    def time(self, moment: datetime) -> str:
        """A moment by the zone's clock: the hour today, else with its date."""
        local = moment.astimezone(self.zone)
        is_today = local.date() == self.now.astimezone(self.zone).date()
        return f"{local:%H:%M %Z}" if is_today else f"{local:%Y-%m-%d %H:%M %Z}"

    def second(self, moment: datetime) -> str:
        """A moment by the zone's clock, to the thousandth of a second."""
        return moment.astimezone(self.zone).isoformat(" ", "milliseconds")[:23]


def today(bearer: Bearer, now: datetime, settings: Settings) -> Today:
    """What the page says to somebody at a moment.

    Raises:
        StoreUnavailable: the database is away.
    """
    reader, zone = Reader(bearer), settings.budget_timezone
    writer, day = Writer.at(now, settings), window_at(Period.DAY, now, zone)
    known = balances(now, zone)
    visible = [found for found in known if reader.sees(found)]
    expected = forecasts(visible, now, zone)
    spent = spent_by_hour(day, tenant=bearer.sees, user_id=reader.user_id)
    open_drifts = drifts.find(MOST_DRIFTS, tenant=bearer.sees, user_id=reader.user_id)
    is_all = len(open_drifts) < MOST_DRIFTS
    tenants, others = by_tenant(spent, writer)
    return Today(
        day=f"{now.astimezone(zone):%A} {int(day.name[-2:])} {day.starts_at.astimezone(zone):%B %Y}",
        bounds=bounds_of(day, zone),
        whose=reader.words,
        at=f"{now.astimezone(zone):%H:%M:%S %Z}",
        is_simulated=settings.api_key is not None and settings.api_key.get_secret_value() == SIMULATOR_KEY,
        no_daily=all(found.key != GLOBAL_DAY for found in known),
        budgets=[budget(found, expected[found.key], settings.thresholds, writer) for found in visible],
        total=writer.amount(sum(map(sum, spent.values()))),
        hours=by_hour(day, spent, writer),
        tenants=tenants,
        others=others,
        drifts=[drift(found, writer) for found in open_drifts],
        open_drifts=len(open_drifts) if is_all else drifts.count_open(tenant=bearer.sees, user_id=reader.user_id),
        may_explain=reader.is_admin,
    )


def bounds_of(day: Window, zone: ZoneInfo) -> str:
    """When a day begins and ends, and how long it is if the clocks change."""
    begins, ends = day.starts_at.astimezone(zone), day.ends_at.astimezone(zone)
    length = day.ends_at - day.starts_at
    change = "" if length == timedelta(hours=24) else f", {length / timedelta(hours=1):g} hours due to a clock change"
    return f"{begins:%H:%M %Z} to {ends:%H:%M %Z} the next day ({zone.key}){change}"


def budget(found: Balance, expected: Forecast, thresholds: Sequence[int], writer: Writer) -> BudgetSeen:
    """A budget as it is shown."""
    taken, limit = found.spent + found.reserved, found.limit
    there = [] if not limit else reached(thresholds, taken, limit)
    is_full = limit is not None and taken >= limit
    near = max((percent for percent in thresholds if percent < 100), default=100)
    spent_percent = _share(found.spent, limit)
    return BudgetSeen(
        name=found.key.words.removeprefix("the ").capitalize() if not found.key.subject else _name(found),
        limit=None if found.amount is None else _limit(found, found.amount, writer),
        spent=writer.amount(found.spent),
        reserved=writer.amount(found.reserved),
        free=None if found.free is None else writer.amount(found.free),
        extra=_extra(found, writer),
        spent_percent=spent_percent,
        held_percent=None if spent_percent is None else min(100 - spent_percent, _share(found.reserved, limit) or 0),
        thresholds=[percent for percent in thresholds if 0 < percent < 100],
        percent=None if limit is None else f"{taken * 100 // limit}%" if limit else "100%",
        level="full" if is_full else "near" if near in there else "calm",
        alert=_alert(is_full, there, found, writer),
        forecast=_forecast(expected, found, writer),
        ends=writer.time(found.window.ends_at),
    )


def _name(found: Balance) -> str:
    """A name of somebody else's choice is not changed."""
    words = found.key.words.removeprefix("the ")
    return words[:1].upper() + words[1:]


def _limit(found: Balance, amount: int, writer: Writer) -> Amount:
    """As it was written, if that was in dollars."""
    shown = writer.amount(amount)
    return shown if found.usd is None else Amount(format_usd(found.usd), shown.credits)


def _extra(found: Balance, writer: Writer) -> tuple[Amount, str] | None:
    if not found.extra or found.extra_until is None:
        return None
    return writer.amount(found.extra), writer.time(found.extra_until)


def _share(amount: int, limit: int | None) -> float | None:
    if limit is None:
        return None
    return round(min(100.0, amount * 100 / limit), 2) if limit else 100.0


def _alert(is_full: bool, there: Sequence[int], found: Balance, writer: Writer) -> str | None:
    if is_full and not found.amount:
        return "Budget exhausted. Raise the limit to start new paid jobs."
    if is_full:
        return f"Budget exhausted until {writer.time(found.window.ends_at)}. Raise the limit to start paid jobs sooner."
    return f"Reached {max(there)}% of the limit." if there else None


def _forecast(expected: Forecast, found: Balance, writer: Writer) -> str:
    window = "day" if found.key.period is Period.DAY else "month"
    if not expected.high:
        return f"No spending so far, and none forecast for the rest of the {window}."
    low, middle, high = (writer.amount(one).usd for one in (expected.low, expected.expected, expected.high))
    words = f"Forecast: about {middle} by the end of the {window} (likely {low} to {high})."
    meets = expected.reaches_limit_at
    if meets is not None and meets > writer.now:
        words += f" Expected to reach the limit at about {writer.time(meets)}."
    return words


def by_hour(day: Window, spent: Mapping[str, Sequence[int]], writer: Writer) -> list[HourSeen]:
    """Each hour of a day, those that are ahead too."""
    begins = hours_of(day)
    clock = [f"{moment.astimezone(writer.zone):%H:%M}" for moment in begins]
    sums = [sum(column) for column in zip(*spent.values(), strict=True)] or [0] * len(begins)
    return [
        HourSeen(
            label=f"{label} {moment.astimezone(writer.zone):%Z}" if clock.count(label) > 1 else label,
            amount=writer.amount(amount),
            usd=float(to_usd(amount, writer.usd_per_credit)),
            is_ahead=moment > writer.now,
        )
        for moment, label, amount in zip(begins, clock, sums, strict=True)
    ]


def by_tenant(spent: Mapping[str, Sequence[int]], writer: Writer) -> tuple[list[TenantSeen], tuple[int, Amount] | None]:
    """The tenants for whom most was settled, and the rest in one."""
    sums = sorted(((sum(hours), name) for name, hours in spent.items()), key=lambda one: (-one[0], one[1]))
    whole = sum(amount for amount, _ in sums) or 1
    rest = [amount for amount, _ in sums[MOST_TENANTS:]]
    shown = [
        TenantSeen(name, writer.amount(amount), round(amount * 100 / whole)) for amount, name in sums[:MOST_TENANTS]
    ]
    return shown, (len(rest), writer.amount(sum(rest))) if rest else None


def drift(found: Drift, writer: Writer) -> DriftSeen:
    """A drift as it is shown."""
    attempt = found.attempt
    explained = found.explained_at
    return DriftSeen(
        drift_id=found.drift_id,
        kind=KINDS[DriftKind(found.kind)],
        job_id=attempt.job_id,
        tenant=attempt.job.tenant,
        priced=writer.amount(found.priced),
        billed=None if found.billed is None else writer.amount(found.billed),
        settled=None if attempt.billed is None else writer.amount(attempt.billed),
        is_assumed=attempt.assumed,
        at=writer.time(found.at),
        asked_again=None if found.due_at is None else writer.time(found.due_at),
        explained=None if explained is None else f"{writer.time(explained)} by {found.explained_by or 'the provider'}",
        explanation=found.explanation,
    )
