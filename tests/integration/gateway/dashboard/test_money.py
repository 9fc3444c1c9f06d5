"""The dashboard's spending figures match the ledger and respect each viewer's scope, on both databases."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period, hour_starts, window_at
from domain.money.settlement import DriftKind
from domain.settings import Settings
from gateway.dashboard.drift_view import DRIFT_LABELS as KIND_LABELS
from gateway.dashboard.drift_view import MAX_DRIFTS, drift_view, notes_for
from gateway.dashboard.money import (
    MAX_TENANTS,
    BudgetView,
    Formatter,
    MoneyOverview,
    Viewer,
    load_overview,
)
from models.admin.tokens import Bearer, TokenScope
from models.db.database import transaction
from models.money.budgets import grant_extra, set_budget
from models.money.drifts import list_drifts
from tests.browser.day import BERLIN, drifted, spend
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import settings_of

NOON: Final = datetime(2026, 11, 24, 11, 20, tzinfo=UTC)
USER: Final = UUID(int=5)
ADMIN: Final = Bearer(UUID(int=1), "operator", TokenScope.ADMIN, "default")
READER: Final = Bearer(UUID(int=2), "reader", TokenScope.READ, "acme")
BOUND: Final = Bearer(UUID(int=3), "bound", TokenScope.SUBMIT, "acme", USER)
SETTINGS: Final = settings_of(PARSEGATE_BUDGET_TIMEZONE="Europe/Berlin")
HOUR: Final = timedelta(hours=1)
BOUNDS: Final = r"\d\d:\d\d \w+|\w+/\w+|\d+ hours"


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


@pytest.fixture
def daily(state: str) -> str:
    set_limit(GLOBAL_DAY, 8000)
    return state


def set_limit(key: BudgetKey, credits_amount: int | None, usd: Decimal | None = None, now: datetime = NOON) -> None:
    amount = None if credits_amount is None else Millicredits(credits_amount * 1000)
    set_budget(key, amount, initiator="test", now=now, zone=BERLIN, usd=usd)


def seen(bearer: Bearer = ADMIN, now: datetime = NOON, settings: Settings = SETTINGS) -> MoneyOverview:
    return load_overview(bearer, now, settings)


def open_drifts(bearer=ADMIN):
    formatter = Formatter.at(NOON, SETTINGS)
    notes = notes_for(bearer.reach, formatter)
    return [drift_view(drift, formatter, notes) for drift in list_drifts(MAX_DRIFTS, reach=bearer.reach)]


def only(found: MoneyOverview) -> BudgetView:
    (one,) = found.budgets
    return one


def settled(found: MoneyOverview) -> dict[str, str]:
    return {hour.label: hour.amount.credits for hour in found.hours if hour.usd}


@pytest.mark.usefixtures("state")
def test_without_a_daily_budget_it_says_so() -> None:
    found = seen()
    assert found.has_no_daily_budget
    assert (found.budgets, found.tenants, open_drifts(), found.open_drifts) == ([], [], [], 0)
    assert len(found.hours) == 24
    assert (found.total.usd, found.total.credits) == ("$0.00", "0 credits")
    set_limit(GLOBAL_DAY, None)
    assert not seen().has_no_daily_budget
    unlimited = only(seen())
    assert (unlimited.limit, unlimited.remaining, unlimited.percent, unlimited.spent_percent) == (
        None,
        None,
        None,
        None,
    )
    assert (unlimited.level, unlimited.alert) == ("calm", None)


@pytest.mark.usefixtures("daily")
def test_a_budget_is_what_the_books_say() -> None:
    spend(1000, NOON)
    spend(500.5, NOON, settle=False)
    found = only(seen())
    assert (found.name, found.ends) == ("Daily budget", "2026-11-25 00:00 CET")
    assert (found.limit, found.spent) == (
        type(found.spent)("$10.00", "8,000 credits"),
        type(found.spent)("$1.25", "1,000 credits"),
    )
    assert (found.reserved.credits, found.reserved.usd) == ("500.5 credits", "$0.625625")
    assert found.remaining is not None
    assert (found.remaining.credits, found.remaining.usd) == ("6,499.5 credits", "$8.124375")
    assert (found.percent, found.spent_percent, found.reserved_percent) == ("18%", 12.5, 6.26)
    assert (found.level, found.alert, found.thresholds) == ("calm", None, [50, 80])
    assert (found.forecast.count("$"), "day" in found.forecast) == (3, True), "the expected amount and its range"


@pytest.mark.usefixtures("daily")
@pytest.mark.parametrize(
    ("taken", "level", "alert"),
    [
        (3999.999, "calm", None),
        (4000, "calm", "50%"),
        (6399, "calm", "50%"),
        (6400, "near", "80%"),
        (7999.999, "near", "80%"),
        (8000, "full", "2026-11-25 00:00 CET"),
    ],
)
def test_a_threshold_is_reached_to_the_millicredit(taken: float, level: str, alert: str | None) -> None:
    spend(taken, NOON, settle=False)
    found = only(seen())
    assert found.level == level
    assert found.alert is None if alert is None else alert in found.alert


@pytest.mark.usefixtures("daily")
def test_a_limit_is_shown_as_it_was_written_and_what_is_on_top_until_when() -> None:
    set_limit(GLOBAL_DAY, 10_000, Decimal("12.75"))
    grant_extra(GLOBAL_DAY, Millicredits(800_000), NOON + HOUR, initiator="test", now=NOON, zone=BERLIN)
    found = only(seen())
    assert found.limit is not None
    assert (found.limit.usd, found.limit.credits) == ("$12.75", "10,000 credits")
    assert found.extra is not None
    assert (found.extra[0].usd, found.extra[1]) == ("$1.00", "13:20 CET")
    assert found.remaining is not None
    assert found.remaining.credits == "10,800 credits"
    assert only(seen(now=NOON + HOUR)).extra is None


@pytest.mark.usefixtures("daily")
def test_a_limit_of_nothing_is_used_up() -> None:
    set_limit(GLOBAL_DAY, 0)
    found = only(seen())
    assert (found.level, found.percent, found.spent_percent, found.reserved_percent) == ("full", "100%", 100.0, 0)
    assert found.alert
    assert found.ends not in found.alert, "the next day does not help a limit of zero"


@pytest.mark.usefixtures("daily")
def test_money_is_in_the_hour_in_which_it_was_settled() -> None:
    begins = datetime(2026, 11, 23, 23, tzinfo=UTC)
    for at, amount in (
        (begins - timedelta(microseconds=1), 1),
        (begins, 2),
        (begins + HOUR - timedelta(microseconds=1), 4),
        (begins + HOUR, 8),
        (begins + 24 * HOUR - timedelta(microseconds=1), 16),
        (begins + 24 * HOUR, 32),
    ):
        spend(amount, at)
    found = seen()
    assert settled(found) == {"00:00": "6 credits", "01:00": "8 credits", "23:00": "16 credits"}
    assert found.total.credits == "30 credits"
    assert [hour.label for hour in found.hours] == [f"{number:02}:00" for number in range(24)]
    assert [hour.is_future for hour in found.hours] == [False] * 13 + [True] * 11
    assert re.findall(BOUNDS, found.bounds) == ["00:00 CET", "00:00 CET", "Europe/Berlin"]
    assert found.day == "Tuesday 24 November 2026"


@pytest.mark.parametrize(
    ("moment", "labels", "bounds"),
    [
        (
            datetime(2026, 3, 29, 10, tzinfo=UTC),
            ["00:00", "01:00", "03:00", "04:00"],
            ["00:00 CET", "00:00 CEST", "Europe/Berlin", "23 hours"],
        ),
        (
            datetime(2026, 10, 25, 10, tzinfo=UTC),
            ["00:00", "01:00", "02:00 CEST", "02:00 CET", "03:00"],
            ["00:00 CEST", "00:00 CET", "Europe/Berlin", "25 hours"],
        ),
    ],
)
def test_a_day_on_which_the_clocks_change_has_its_own_hours(
    state: str, moment: datetime, labels: list[str], bounds: list[str]
) -> None:
    set_limit(GLOBAL_DAY, 8000, now=moment)
    day = window_at(Period.DAY, moment, BERLIN)
    for number, begins in enumerate(hour_starts(day)):
        spend(number + 1, begins, zone=BERLIN)
    found = seen(now=moment)
    shown = [hour.label for hour in found.hours]
    assert (shown[: len(labels)], len(shown)) == (labels, len(set(shown)))
    assert [hour.amount.credits.split()[0] for hour in found.hours] == [str(n + 1) for n in range(len(shown))]
    assert re.findall(BOUNDS, found.bounds) == bounds
    assert len(shown) == {"03": 23, "10": 25}[f"{moment:%m}"]


def test_hour_boundaries_in_unusual_time_zones() -> None:
    """Midnight is skipped in Cairo; on Lord Howe the clocks change by half an hour."""

    def lengths(zone: str, moment: str) -> list[timedelta]:
        noon = datetime.fromisoformat(f"{moment}T12:00").replace(tzinfo=ZoneInfo(zone))
        day = window_at(Period.DAY, noon.astimezone(UTC), ZoneInfo(zone))
        begins = hour_starts(day)
        assert begins[0] == day.starts_at
        return [after - before for before, after in zip(begins, [*begins[1:], day.ends_at], strict=True)]

    assert lengths("Africa/Cairo", "2026-04-24") == [HOUR] * 23
    assert lengths("Australia/Lord_Howe", "2026-10-04")[-1] == timedelta(minutes=30)
    assert lengths("Asia/Kolkata", "2026-11-24") == [HOUR] * 24


@pytest.fixture
def everybodys(daily: str) -> None:
    """Spending of two tenants and two users, budgets of each, drifts of each."""
    for key in (
        BudgetKey(BudgetScope.TENANT, Period.DAY, "acme"),
        BudgetKey(BudgetScope.TENANT, Period.DAY, "other"),
        BudgetKey(BudgetScope.USER, Period.DAY, str(USER)),
    ):
        set_limit(key, 1000)
    spend(10, NOON, tenant="acme", user_id=USER)
    spend(20, NOON, tenant="acme")
    spend(30, NOON, tenant="other")
    spend(100, NOON, settle=False, tenant="acme")
    drifted(NOON, DriftKind.OVER_PRICE, 1, 2, "acme")
    drifted(NOON, DriftKind.UNEXPLAINED_ZERO, 3, 0, "other")


@pytest.mark.usefixtures("everybodys")
def test_an_admin_sees_all() -> None:
    found = seen()
    assert found.audience == "all tenants"
    assert [one.name for one in found.budgets] == [
        "Daily budget",
        "Daily budget of tenant acme",
        "Daily budget of tenant other",
        f"Daily budget of user {USER}",
    ]
    assert [(one.name, one.amount.credits, one.percent) for one in found.tenants] == [
        ("other", "33 credits", 51),
        ("acme", "32 credits", 49),
    ]
    assert found.total.credits == "65 credits"
    assert (len(open_drifts()), found.open_drifts, found.is_admin) == (2, 2, True)


@pytest.mark.usefixtures("everybodys")
def test_others_see_their_tenants() -> None:
    found = seen(READER)
    assert found.audience == "tenant acme"
    assert [one.name for one in found.budgets] == ["Daily budget of tenant acme"]
    assert [(one.name, one.amount.credits) for one in found.tenants] == [("acme", "32 credits")]
    assert (found.total.credits, settled(found)) == ("32 credits", {"12:00": "32 credits"})
    assert [one.tenant for one in open_drifts(READER)] == ["acme"]
    assert (found.open_drifts, found.is_admin) == (1, False)
    assert "tenant other" not in str(found)


@pytest.mark.usefixtures("everybodys")
def test_a_token_that_is_bound_to_a_user_sees_that_users() -> None:
    found = seen(BOUND)
    assert found.audience == f"user {USER}"
    assert [one.name for one in found.budgets] == [f"Daily budget of user {USER}"]
    assert only(found).spent.credits == "10 credits"
    assert (found.total.credits, settled(found)) == ("10 credits", {"12:00": "10 credits"})
    assert (open_drifts(BOUND), found.open_drifts, found.is_admin) == ([], 0, False)
    drifted(NOON, DriftKind.OVER_PRICE, 4, 5, "acme", user_id=USER)
    found = seen(BOUND)
    assert (found.total.credits, len(open_drifts(BOUND)), found.open_drifts) == ("15 credits", 1, 1)
    assert Viewer(Bearer(UUID(int=4), "root", TokenScope.ADMIN, "acme", USER)).user_id is None


@pytest.mark.usefixtures("daily")
def test_a_drift_says_what_is_known() -> None:
    reported = drifted(NOON - 2 * HOUR, DriftKind.OVER_RESERVATION, 40, 45, "acme")
    never = drifted(NOON - 30 * HOUR, DriftKind.NEVER_REPORTED, 8, None)
    second, first = open_drifts()
    assert (first.job_id, second.job_id) == (reported.job_id, never.job_id)
    assert first.kind == KIND_LABELS[DriftKind.OVER_RESERVATION]
    assert (first.priced.credits, first.tenant) == ("40 credits", "acme")
    assert first.billed is not None
    assert first.settled is not None
    assert (first.billed.credits, first.settled.credits, first.is_assumed) == ("45 credits", "45 credits", False)
    assert (first.at, first.next_check) == ("10:20 CET", None)
    assert second.kind == KIND_LABELS[DriftKind.NEVER_REPORTED]
    assert second.settled is not None
    assert (second.billed, second.settled.credits, second.is_assumed) == (None, "8 credits", True)
    assert (second.at, second.next_check) == ("2026-11-23 06:20 CET", "2026-11-23 07:20 CET")


@pytest.mark.usefixtures("daily")
def test_of_many_drifts_and_tenants_the_rest_is_counted() -> None:
    with transaction():
        for number in range(MAX_DRIFTS + 2):
            drifted(NOON, DriftKind.UNDER_PRICE, 2, 1, f"tenant-{number:03}")
    found = seen()
    assert (len(open_drifts()), found.open_drifts) == (MAX_DRIFTS, MAX_DRIFTS + 2)
    assert len(found.tenants) == MAX_TENANTS
    assert found.others is not None
    assert (found.others[0], found.others[1].credits) == (82, "82 credits")


@pytest.mark.usefixtures("daily")
def test_the_simulators_money_does_not_pass_for_real() -> None:
    assert seen(settings=settings_of(LLAMA_CLOUD_API_KEY="llx-simulator")).is_simulated
    assert not seen(settings=settings_of(LLAMA_CLOUD_API_KEY="llx-real")).is_simulated
