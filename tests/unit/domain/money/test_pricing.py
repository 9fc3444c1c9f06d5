"""A quote is an upper bound: the highest price the options can reach. Options that can't be priced are rejected."""

from decimal import Decimal
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.errors import RequestRejected
from domain.job.page_ranges import count_target_pages, parse_target_pages, take_target_pages
from domain.money.amounts import (
    Millicredits,
    format_credits,
    format_credits_with_unit,
    format_usd,
    from_credits,
    from_usd,
    to_credits,
    to_usd,
)
from domain.money.prices import LATEST_PRICES
from domain.money.pricing import TIERS, Quote
from tests.support.pricing import price

RATE = LATEST_PRICES.usd_per_credit


@pytest.mark.parametrize(
    ("tier", "credits_a_page"), [("fast", 1), ("cost_effective", 3), ("agentic", 10), ("agentic_plus", 25)]
)
def test_each_tier_has_its_price(tier: str, credits_a_page: int) -> None:
    assert price(7, tier, {}).amount == 7 * credits_a_page * 1000


@pytest.mark.parametrize(
    ("options", "credits_a_page"),
    [
        ({"processing_options": {"confidence_score_effort": "high"}}, 8),
        ({"processing_options": {"auto_mode_configuration": [{"parsing_conf": {"tier": "agentic_plus"}}]}}, 25),
        ({"processing_options": {"auto_mode_configuration": [{"parsing_conf": {"tier": "fast"}}]}}, 3),
        (
            {
                "processing_options": {
                    "confidence_score_effort": "high",
                    "auto_mode_configuration": [{"parsing_conf": {}}, {"parsing_conf": {"tier": "agentic"}}],
                }
            },
            15,
        ),
    ],
)
def test_most_expensive_reachable_option_is_priced(options: dict[str, Any], credits_a_page: int) -> None:
    assert price(2, "cost_effective", options).amount == 2 * credits_a_page * 1000


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"configuration_id": "cfg-1"}, ["'configuration_id'", "page_ranges"]),
        ({"webhook_configurations": [], "source_url": ""}, ["'source_url'", "page_ranges"]),
    ],
)
def test_reserved_options_are_rejected(options: dict[str, Any], named: list[str]) -> None:
    with pytest.raises(RequestRejected) as refused:
        price(5, "cost_effective", options)
    assert all(name in str(refused.value) for name in named)


@pytest.mark.parametrize(
    ("ranges", "named"),
    [
        ({"max_pages": 0}, ["max_pages"]),
        ({"max_pages": True}, ["max_pages"]),
        ({"max_pages": "3"}, ["max_pages"]),
        ({"target_pages": "3", "max_pages": 0}, ["max_pages"]),
        ({"target_pages": 3}, ["target_pages", "4,096"]),
        ({"target_pages": "1," * 2049}, ["target_pages", "4,096"]),
        ({"target_pages": ""}, ["target_pages", "''", "1,3,5-8"]),
        ({"target_pages": "12345678"}, ["target_pages", "'12345678'", "1,3,5-8"]),
        ({"target_pages": "0-3"}, ["target_pages", "'0-3'"]),
        ({"target_pages": "5-3"}, ["target_pages", "'5-3'"]),
        ({"target_pages": "1,2,2"}, ["target_pages", "'1,2,2'", "age 2"]),
        ({"target_pages": "1-4,3"}, ["target_pages", "'1-4,3'", "age 3"]),
        ({"pages": 3}, ["page_ranges", "'pages'"]),
    ],
)
def test_invalid_page_ranges_are_rejected(ranges: dict[str, Any], named: list[str]) -> None:
    with pytest.raises(RequestRejected) as refused:
        price(5, "cost_effective", {"page_ranges": ranges})
    assert all(name in str(refused.value) for name in named)


def test_free_options_are_accepted() -> None:
    harmless = {"forms": None, "specialized_chart_parsing": False, "confidence_score_effort": None}
    options = {"processing_options": harmless | {"auto_mode_configuration": None}, "page_ranges": None}
    assert price(5, "fast", options) == Quote("fast", 5, Millicredits(1000))
    assert price(5, "fast", {"processing_options": {"forms": "default"}}).amount == 5000


def test_an_unknown_tier_is_refused() -> None:
    with pytest.raises(RequestRejected) as refused:
        price(1, "premium", {})
    assert "'premium'" in str(refused.value)
    assert "fast, cost_effective, agentic, agentic_plus" in str(refused.value)


@pytest.mark.parametrize(
    ("ranges", "pages"),
    [
        ({"max_pages": 3}, 3),
        ({"max_pages": 30}, 10),
        ({"target_pages": "1,3,5-8"}, 6),
        ({"target_pages": "9-20", "max_pages": 1}, 2),
        ({"target_pages": "11"}, 0),
    ],
)
def test_only_the_pages_asked_for_are_priced(ranges: dict[str, Any], pages: int) -> None:
    assert price(10, "fast", {"page_ranges": ranges}).pages == pages


spans = st.lists(st.tuples(st.integers(1, 60), st.integers(0, 9)), min_size=1, max_size=6)


@given(spans, st.integers(1, 80), st.integers(1, 80))
def test_no_more_pages_are_asked_for_than_were_reserved(
    parts: list[tuple[int, int]], pages: int, reserved: int
) -> None:
    target = ",".join(f"{first}-{first + more}" for first, more in parts)
    try:
        parse_target_pages(target)
    except RequestRejected:
        return
    taken = take_target_pages(target, reserved)
    assert count_target_pages(taken, pages) <= min(reserved, count_target_pages(target, pages))
    named = {page for first, last in parse_target_pages(target) for page in range(first, last + 1)}
    kept = {page for first, last in parse_target_pages(taken) for page in range(first, last + 1)}
    assert kept <= named
    assert len(kept) == min(reserved, len(named))


@given(st.integers(0, 10**9))
def test_money_keeps_every_millicredit(amount: int) -> None:
    assert from_credits(to_credits(amount)) == amount
    assert from_usd(to_usd(amount, RATE), RATE) == amount


def test_fractional_millicredits_round_up_for_costs_and_down_for_limits() -> None:
    assert from_credits("0.0001") == 1
    assert from_usd(Decimal("0.0000019"), RATE) == 1
    assert (format_credits(1_234_500), format_usd(to_usd(3000, RATE))) == ("1,234.5", "$0.0045")
    assert [format_credits_with_unit(amount) for amount in (1000, 500, 0, 1_000_000)] == [
        "1 credit",
        "0.5 credits",
        "0 credits",
        "1,000 credits",
    ]


@pytest.mark.parametrize("amount", ["NaN", "-1", "Infinity"])
def test_invalid_amount_is_rejected(amount: str) -> None:
    with pytest.raises(ValueError) as refused:
        from_credits(amount)
    assert amount in str(refused.value)


def test_the_tiers_are_the_providers() -> None:
    assert dict(TIERS) == {"fast": 1, "cost_effective": 3, "agentic": 10, "agentic_plus": 25}
