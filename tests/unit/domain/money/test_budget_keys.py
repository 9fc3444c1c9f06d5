"""Budget keys, the budgets that apply to a submission, and limit parsing."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.errors import RequestRejected
from domain.money.amounts import parse_amount_or_unlimited
from domain.money.budgets import (
    GLOBAL_DAY,
    Period,
    applicable_budgets,
    hour_starts,
    parse_budget_key,
    reached_thresholds,
    window_at,
)

USER = UUID("11111111-2222-4333-8444-555555555555")


@pytest.mark.parametrize(
    ("text", "full", "named"),
    [
        ("global", "global/day", ["daily"]),
        ("global/month", "global/month", ["monthly"]),
        ("tenant:acme", "tenant:acme/day", ["daily", "tenant", "acme"]),
        ("tenant:a/b:c/month", "tenant:a/b:c/month", ["monthly", "tenant", "a/b:c"]),
        (f"user:{str(USER).upper()}/month", f"user:{USER}/month", ["monthly", "user", str(USER)]),
        ("token:uploads/day", "token:uploads/day", ["daily", "token", "uploads"]),
        ("tenant:" + "x" * 255, "tenant:" + "x" * 255 + "/day", ["daily", "tenant", "x" * 255]),
    ],
)
def test_budget_key_is_parsed_and_described(text: str, full: str, named: list[str]) -> None:
    key = parse_budget_key(text)
    assert str(key) == full
    assert set(named) <= set(key.description.split())
    assert parse_budget_key(full) == key
    assert key.is_private == text.startswith("token:")


@pytest.mark.parametrize(
    "text", ["", "acme", "tenant:", "tenant", "global:x", "tenant:a/week", "tenant:" + "x" * 256, "/day"]
)
def test_invalid_budget_key_is_rejected(text: str) -> None:
    with pytest.raises(RequestRejected) as refused:
        parse_budget_key(text)
    assert repr(text[:80]) in str(refused.value)
    assert "tenant:NAME" in str(refused.value)


def test_user_budget_key_requires_a_valid_id() -> None:
    with pytest.raises(RequestRejected) as refused:
        parse_budget_key("user:b\nob/day")
    assert "128" in str(refused.value)


def test_applicable_budgets_are_listed_in_a_fixed_order() -> None:
    by_message = [str(key) for key in applicable_budgets("acme", USER, None)]
    assert by_message == [
        "global/day",
        "global/month",
        "tenant:acme/day",
        "tenant:acme/month",
        f"user:{USER}/day",
        f"user:{USER}/month",
        f"user@acme:{USER}/day",
        f"user@acme:{USER}/month",
    ]
    by_token = [str(key) for key in applicable_budgets("acme", USER, "uploads")]
    assert by_token == sorted([*by_message, "token:uploads/day", "token:uploads/month"])


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("12.50", 10_000_000),
        (" $12.50 ", 10_000_000),
        ("12.50USD", 10_000_000),
        ("8000credits", 8_000_000),
        ("0.0019 credits", 1),
        ("0", 0),
        ("1000000", 800_000_000_000),
        ("800000000credits", 800_000_000_000),
        ("Unlimited", None),
    ],
)
def test_limit_is_parsed_from_dollars_or_credits(text: str, limit: int | None) -> None:
    amount = parse_amount_or_unlimited(text)
    assert (None if amount is None else amount.millicredits(Decimal("0.00125"))) == limit


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("much", "8000credits"),
        ("", "8000credits"),
        ("-1", "1,000,000"),
        ("NaN", "1,000,000"),
        ("1000000.01", "1,000,000"),
        ("800000001credits", "800,000,000 credits"),
    ],
)
def test_invalid_limit_is_rejected(text: str, hint: str) -> None:
    with pytest.raises(ValueError, match=hint):
        parse_amount_or_unlimited(text)


def test_a_threshold_is_reached_exactly() -> None:
    assert reached_thresholds([50, 80, 100], 499, 1000) == []
    assert reached_thresholds([50, 80, 100], 500, 1000) == [50]
    assert reached_thresholds([50, 80, 100], 1000, 1000) == [50, 80, 100]


@pytest.mark.parametrize(("day", "hours"), [(24, 24), (25, 25)])
def test_hour_starts_cover_the_whole_day(day: int, hours: int) -> None:
    """The 25th of October 2026 is an hour longer in Berlin."""
    window = window_at(Period.DAY, datetime(2026, 10, day, 12, tzinfo=UTC), ZoneInfo("Europe/Berlin"))
    found = hour_starts(window)
    assert (len(found), found[0]) == (hours, window.starts_at)
    assert found[-1] + timedelta(hours=1) == window.ends_at


def test_windows_are_named_by_their_local_days() -> None:
    moment = datetime(2026, 12, 31, 23, 30, tzinfo=UTC)
    day, month = (window_at(period, moment, ZoneInfo("Europe/Berlin")) for period in (Period.DAY, Period.MONTH))
    assert (day.name, month.name) == ("2027-01-01", "2027-01")
    assert month.ends_at == datetime(2027, 1, 31, 23, tzinfo=UTC)
    assert str(GLOBAL_DAY) == "global/day"


@pytest.mark.parametrize("scope", ["tenant", "token"])
def test_a_tenants_or_tokens_budget_finds_its_jobs_by_name(scope: str) -> None:
    assert parse_budget_key(f"{scope}:acme/day").internal_subject == "acme"


def test_a_users_budget_may_name_its_tenant() -> None:
    key = parse_budget_key("user@acme:alice/day")
    assert (key.tenant, key.subject) == ("acme", "alice")
