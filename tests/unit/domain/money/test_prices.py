"""Dated price lists, overrides from settings, and their validation."""

from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.errors import BadSetting
from domain.money.prices import (
    HIGH_CONFIDENCE,
    LATEST_PRICES,
    TIER_NAMES,
    Override,
    parse_prices,
    parse_usd_per_credit,
    price_change_days,
    prices_at,
)
from domain.settings import read_settings
from tests.support.pricing import price

DAY = date(2026, 11, 24)
NOON = datetime(2027, 1, 15, 12, tzinfo=UTC)
days = st.dates(date(2020, 1, 1), date(2035, 12, 31))
millicredits = st.integers(0, 10**9)
named = st.dictionaries(st.sampled_from([*TIER_NAMES, HIGH_CONFIDENCE]), millicredits)


@st.composite
def overrides(draw: st.DrawFn, since: st.SearchStrategy[date] = days) -> Override:
    usd = draw(st.none() | st.decimals("0.000001", "1000", places=6))
    return Override(draw(since), draw(named), usd)  # type: ignore[arg-type]


def test_latest_prices_match_the_providers() -> None:
    assert dict(LATEST_PRICES.tiers) == {
        "fast": 1000,
        "cost_effective": 3000,
        "agentic": 10_000,
        "agentic_plus": 25_000,
    }
    assert (LATEST_PRICES.high_confidence, LATEST_PRICES.usd_per_credit) == (5000, Decimal("0.0015"))


@pytest.mark.slow
@given(st.lists(overrides(), max_size=5), overrides(), days)
def test_a_later_price_does_not_rewrite_history(known: list[Override], later: Override, day: date) -> None:
    if day < later.since:
        assert prices_at(day, [*known, later]) == prices_at(day, known)


@pytest.mark.slow
@given(st.lists(overrides(), max_size=5), days)
def test_tiers_without_an_override_keep_the_provider_price(changes: list[Override], day: date) -> None:
    prices = prices_at(day, changes)
    effective = [change for change in changes if change.since <= day]
    for tier, amount in LATEST_PRICES.tiers.items():
        if not any(tier in change.credits for change in effective):
            assert prices.tiers[tier] == amount
    assert set(prices.tiers) == set(TIER_NAMES)


@pytest.mark.slow
@given(st.lists(overrides(), max_size=5), days, days)
def test_credit_price_is_constant_between_change_days(changes: list[Override], first: date, second: date) -> None:
    first, second = min(first, second), max(first, second)
    if not any(first < day <= second for day in price_change_days(changes)):
        assert prices_at(first, changes).usd_per_credit == prices_at(second, changes).usd_per_credit


@pytest.mark.parametrize(
    ("environment", "rate"),
    [
        ({}, "$1.50 per 1,000 credits (the pay_as_you_go list price as of 2026-11-25)"),
        (
            {"PARSEGATE_PLAN": "Pay-as-you-go"},
            "$1.50 per 1,000 credits (the pay_as_you_go list price as of 2026-11-25)",
        ),
        ({"PARSEGATE_PLAN": "pro"}, "$1.25 per 1,000 credits (the pro list price as of 2026-11-25)"),
        (
            {"PARSEGATE_PLAN": "pro", "PARSEGATE_USD_PER_CREDIT": "0.001125"},
            "$1.125 per 1,000 credits (set by PARSEGATE_USD_PER_CREDIT)",
        ),
        (
            {"PARSEGATE_USD_PER_CREDIT": "2027-01-01: 0.01; 2027-02-01: 0.02"},
            "$10.00 per 1,000 credits (set by PARSEGATE_USD_PER_CREDIT from 2027-01-01)",
        ),
    ],
)
def test_the_plan_chooses_the_rate_unless_a_setting_overrides_it(environment, rate):
    assert str(read_settings(environment, None).prices_at(NOON).rate) == rate


@given(st.lists(overrides(since=st.just(date.min) | days), min_size=1, max_size=4, unique_by=lambda one: one.since))
def test_overrides_round_trip_through_text(changes: list[Override]) -> None:
    credits_only = [Override(change.since, change.credits) for change in changes if change.credits]
    shown = "; ".join(str(change) for change in credits_only)
    if shown:
        assert sorted(parse_prices(shown), key=str) == sorted(credits_only, key=str)
    dollars = [Override(change.since, {}, change.usd_per_credit) for change in changes if change.usd_per_credit]
    shown = "; ".join(str(change) for change in dollars)
    if shown:
        assert sorted(parse_usd_per_credit(shown), key=str) == sorted(dollars, key=str)


def test_price_settings_accept_a_start_date() -> None:
    settings = read_settings(
        {
            "PARSEGATE_PRICES": "fast=1.5, high_confidence=4; 2026-11-25: fast=2",
            "PARSEGATE_USD_PER_CREDIT": "0.00125; 2026-11-25: 0.0015",
            "PARSEGATE_BUDGET_TIMEZONE": "Europe/Berlin",
        },
        None,
    )
    before = settings.prices_at(datetime(2026, 11, 24, 22, 59, 59, tzinfo=UTC))
    after = settings.prices_at(datetime(2026, 11, 24, 23, 0, tzinfo=UTC))
    assert (before.tiers["fast"], before.high_confidence, before.usd_per_credit) == (1500, 4000, Decimal("0.00125"))
    assert (after.tiers["fast"], after.high_confidence, after.usd_per_credit) == (2000, 4000, Decimal("0.0015"))
    assert settings.price_change_days == [date(2026, 11, 25)]
    assert read_settings({}, None).prices_at(NOON) == LATEST_PRICES


def test_a_fraction_of_a_credit_is_priced_to_the_millicredit() -> None:
    prices = prices_at(DAY, parse_prices("fast=0.3333,high_confidence=0.5"))
    high = {"processing_options": {"confidence_score_effort": "high"}}
    assert price(3, "fast", {}, prices).amount == 3 * 334, "rounded up: never held too little"
    assert price(3, "fast", high, prices).amount == 3 * 834


def test_most_expensive_tier_is_chosen_by_current_prices() -> None:
    options = {"processing_options": {"auto_mode_configuration": [{"parsing_conf": {"tier": "agentic"}}]}}
    assert price(1, "fast", options, prices_at(DAY, parse_prices("fast=20"))).page_price == 20_000


TIERS = "fast, cost_effective, agentic, agentic_plus, high_confidence, forms, sheet, thousand_cells"
FORM = ["TIER=CREDITS"]


@pytest.mark.parametrize(
    ("name", "text", "named"),
    [
        *[
            ("PARSEGATE_PRICES", f"fast={number}", ["fast", "1,000,000"])
            for number in ("-1", "NaN", "inf", "Infinity", "1e9", "1000001", "", "one", "1_0", "１", "0x1", "9" * 40)
        ],
        ("PARSEGATE_PLAN", "enterprise", ["pay_as_you_go", "pro"]),
        ("PARSEGATE_PRICES", "gold=1", ["'gold'", TIERS]),
        ("PARSEGATE_PRICES", "fast", FORM),
        ("PARSEGATE_PRICES", "3", FORM),
        ("PARSEGATE_PRICES", "fast=1,,agentic=2", FORM),
        ("PARSEGATE_PRICES", "fast=1,fast=2", ["fast", "twice"]),
        ("PARSEGATE_PRICES", "fast=1;agentic=2", ["two"]),
        ("PARSEGATE_PRICES", "2026-12-01:fast=1;2026-12-01:agentic=2", ["two", "2026-12-01"]),
        ("PARSEGATE_PRICES", "2026-02-30:fast=1", ["2026-02-30"]),
        ("PARSEGATE_PRICES", "tomorrow:fast=1", ["'tomorrow:fast'", TIERS]),
        *[
            ("PARSEGATE_USD_PER_CREDIT", number, ["0.000001", "1,000"])
            for number in ("0", "-0.1", "NaN", "inf", "1001", "0.0000001", "free", "€1", "0.001,5", ";")
        ],
    ],
)
def test_invalid_price_setting_gives_a_one_line_error(name: str, text: str, named: list[str]) -> None:
    with pytest.raises(BadSetting) as caught:
        read_settings({name: text}, None)
    [line] = str(caught.value).splitlines()
    assert line.startswith(name)
    assert all(part in line for part in named)
