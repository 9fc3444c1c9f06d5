"""Parsing and validation of budget change requests."""

from datetime import UTC, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.errors import RequestRejected
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.v1.money.budget_change import BudgetChange, parse_budget_change

NOW = datetime(2026, 11, 25, tzinfo=UTC)
ZONE = ZoneInfo("UTC")
USD_PER_CREDIT = Decimal("0.00125")
UNTIL = "2026-11-25T19:00:00+01:00"
ACME = parse_budget_key("tenant:acme/month")
INVALID_AMOUNTS: list[Any] = [
    None,
    True,
    False,
    "",
    "1,000",
    "NaN",
    [],
    {},
    -1,
    -0.01,
    1e400,
    -1e400,
    float("nan"),
    10**400,
]


@pytest.mark.parametrize(
    ("body", "change"),
    [
        ({"daily_limit_usd": 12.5}, BudgetChange(GLOBAL_DAY, 10_000_000, usd=Decimal("12.5"))),  # type: ignore[arg-type]
        ({"daily_limit_usd": 0}, BudgetChange(GLOBAL_DAY, 0, usd=Decimal("0"))),  # type: ignore[arg-type]
        ({"daily_limit_usd": 1_000_000}, BudgetChange(GLOBAL_DAY, 800_000_000_000, usd=Decimal("1000000"))),  # type: ignore[arg-type]
        ({"daily_limit_usd": "unlimited"}, BudgetChange(GLOBAL_DAY, None)),
        ({"limit_credits": 0.0019}, BudgetChange(GLOBAL_DAY, 1)),  # type: ignore[arg-type]
        ({"budget": "tenant:acme/month", "limit_usd": 1}, BudgetChange(ACME, 800_000, usd=Decimal(1))),  # type: ignore[arg-type]
        ({"budget": "tenant:acme/month", "limit_usd": "unlimited"}, BudgetChange(ACME, None)),
        (
            {"extra_usd": 5, "until": UNTIL},
            BudgetChange(GLOBAL_DAY, 4_000_000, True, datetime(2026, 11, 25, 18, tzinfo=UTC), Decimal(5)),
        ),
        ({"extra_credits": 0}, BudgetChange(GLOBAL_DAY, 0, True)),  # type: ignore[arg-type]
    ],
)
def test_valid_budget_change_is_parsed(body: dict[str, Any], change: BudgetChange) -> None:
    assert parse_budget_change(body, USD_PER_CREDIT, NOW, ZONE) == change


def test_dollars_convert_to_credits_at_the_current_price() -> None:
    assert parse_budget_change({"daily_limit_usd": 1}, Decimal("0.003"), NOW, ZONE).amount == 333_333, (
        "never more than was granted"
    )


@pytest.mark.parametrize("name", ["daily_limit_usd", "limit_usd", "limit_credits", "extra_usd", "extra_credits"])
@pytest.mark.parametrize("value", INVALID_AMOUNTS, ids=lambda value: repr(value)[:20])
def test_invalid_amount_is_rejected(name: str, value: object) -> None:
    expiry = {"until": UNTIL} if name.startswith("extra") else {}
    with pytest.raises(RequestRejected, match=rf"{name} must"):
        parse_budget_change({name: value, **expiry}, USD_PER_CREDIT, NOW, ZONE)


@pytest.mark.parametrize(
    ("body", "named"),
    [
        (None, "object"),
        ([], "object"),
        ({}, "exactly one"),
        ({"budget": "global/day"}, "exactly one"),
        ({"daily_limit_usd": 1, "limit_usd": 1}, "exactly one"),
        ({"daily_limit_usd": 1, "extra_usd": 1}, "exactly one"),
        ({"daily_limit_usd": 1, "budget": "tenant:acme"}, "daily_limit_usd.* limit_usd"),
        ({"daily_limit_usd": 1, "who": "me"}, "'who'"),
        ({"daily_limit_usd": 1_000_000.01}, "1,000,000"),
        ({"limit_credits": 800_000_001}, "800,000,000"),
        ({"extra_usd": "unlimited", "until": UNTIL}, "extra_usd must"),
        ({"limit_usd": 1, "until": UNTIL}, "until.*extra_usd or extra_credits"),
        ({"limit_usd": 1, "budget": 7}, "global/day"),
        ({"limit_usd": 1, "budget": "acme"}, "'acme'"),
        ({"limit_usd": 1, "budget": "tenant:/day"}, "tenant:/day"),
        ({"limit_usd": 1, "budget": "tenant:acme/week"}, "tenant:acme/week"),
        ({"limit_usd": 1, "budget": "user:b\nob/day"}, "user id.*128"),
        *[
            ({"extra_usd": 1, "until": until}, "until must be")
            for until in (None, 7, "", "soon", "2026-11-25T18:00:00", "0001-01-01T00:00:00+23:00")
        ],
        ({"extra_usd": 1}, "until must be"),
        ({"extra_usd": 0, "until": "soon"}, "until must be"),
    ],
)
def test_malformed_budget_change_is_rejected(body: object, named: str) -> None:
    with pytest.raises(RequestRejected, match=named):
        parse_budget_change(body, USD_PER_CREDIT, NOW, ZONE)


def test_a_user_is_named_by_uuid() -> None:
    body = {"budget": f"user:{UUID(int=7)}", "limit_usd": 1}
    assert str(parse_budget_change(body, USD_PER_CREDIT, NOW, ZONE).key) == f"user:{UUID(int=7)}/day"
