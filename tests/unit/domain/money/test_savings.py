"""The rules of "saved" give the lower figure wherever the truth is unknown."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from domain.job.documents import PageCount
from domain.money.prices import LATEST_PRICES
from domain.money.savings import (
    PageOrigins,
    Request,
    Saving,
    has_uncertain_price,
    highest_price,
    price_of_free_pages,
)

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
PRICES = replace(LATEST_PRICES, tiers={"agentic": 10, "cost_effective": 3}, sheet=2, thousand_cells=7)
REQUEST = Request(content_sha256="0" * 64, tier="agentic", options={}, sent_at=NOW)
OPTIMIZED = replace(REQUEST, options={"processing_options": {"cost_optimizer": {"enable": True}}})
ESTIMATE = PageCount(3, True, "office")


def sheets(count, cell_blocks):
    return PageCount(count + cell_blocks, True, "office", sheets=count)


@pytest.mark.parametrize(("overpaid", "left"), [(0, (20, 30)), (10, (20, 20)), (40, (10, 0)), (60, (0, 0))])
def test_an_overpayment_comes_off_routing_first_and_leaves_nothing_negative(overpaid, left):
    assert Saving(reuse=20, routing=30).less(overpaid) == left


@pytest.mark.parametrize(
    ("fields", "is_same"),
    [
        ({"sent_at": NOW + timedelta(days=9)}, True),
        ({"options": {"disable_cache": True}}, True),
        ({"options": {"version": "latest"}}, True),
        ({"options": {"processing_options": {"cost_optimizer": {"enable": False}}}}, True),
        ({"options": OPTIMIZED.options}, False),
        ({"options": {"page_ranges": {"target_pages": "1"}}}, False),
        ({"tier": "fast"}, False),
        ({"content_sha256": "1" * 64}, False),
    ],
)
def test_requests_have_one_key_if_the_providers_cache_may_take_them_for_the_same(fields, is_same):
    assert (replace(REQUEST, **fields).key == REQUEST.key) is is_same


def test_the_stored_key_of_a_request_never_changes():
    assert (
        replace(REQUEST, options={"version": "2026-01-08", **OPTIMIZED.options}).key
        == "6e14d7a7f4780e82f0e48d2e21f036fb"
    )


@pytest.mark.parametrize(("parse_minutes", "counted_minutes"), [(-5, 0), (20, 20), (600, 60)])
def test_the_cache_lasts_48_hours_from_the_end_of_a_parse_of_at_most_an_hour(parse_minutes, counted_minutes):
    cached_until = REQUEST.cached_until(NOW + timedelta(minutes=parse_minutes))
    assert cached_until == NOW + timedelta(hours=48, minutes=counted_minutes)


def test_only_mixed_prices_and_spreadsheets_make_a_price_uncertain():
    assert [has_uncertain_price(REQUEST, count) for count in (None, ESTIMATE, sheets(1, 1))] == [False, False, True]
    assert has_uncertain_price(OPTIMIZED, None)


FREE_PAGES = {
    "counted pages": (REQUEST, PageOrigins(bought=1, copied=2, local=3), None, None, (20, 30)),
    "mixed prices count at the lowest": (OPTIMIZED, PageOrigins(copied=2, local=3), None, None, (6, 9)),
    "more local pages than estimated": (REQUEST, PageOrigins(local=5), ESTIMATE, None, (0, 30)),
    "fewer local pages than estimated": (REQUEST, PageOrigins(local=2), ESTIMATE, None, (0, 20)),
    "a whole copy saves its last bill": (OPTIMIZED, PageOrigins(copied=3), None, 16, (16, 0)),
    "a whole copy of an estimate": (OPTIMIZED, PageOrigins(copied=3), ESTIMATE, 16, (16, 0)),
    "a last bill above the price": (OPTIMIZED, PageOrigins(copied=3), None, 99, (30, 0)),
    "a last bill that includes bought pages": (OPTIMIZED, PageOrigins(bought=1, copied=2), None, 16, (6, 0)),
    "a last bill that includes local pages": (OPTIMIZED, PageOrigins(copied=1, local=2), None, 16, (3, 6)),
    "a last bill for a local estimate": (OPTIMIZED, PageOrigins(local=2), ESTIMATE, 16, (0, 6)),
    "a local spreadsheet saves its last bill": (REQUEST, PageOrigins(local=1), sheets(1, 2), 16, (0, 16)),
    "cells do not count": (REQUEST, PageOrigins(local=9), sheets(2, 5), None, (0, 4)),
    "empty sheets do not count": (REQUEST, PageOrigins(local=3), sheets(3, 1), None, (0, 2)),
    "sheets whose cells were not counted": (REQUEST, PageOrigins(local=3), sheets(3, 0), None, (0, 6)),
    "only the copied sheets": (REQUEST, PageOrigins(bought=2, copied=1), sheets(3, 3), None, (2, 0)),
}


@pytest.mark.parametrize("case", FREE_PAGES)
def test_free_pages_save_the_least_that_the_provider_would_have_billed(case):
    request, pages, count, last_bill, saving = FREE_PAGES[case]
    assert price_of_free_pages(request, pages, count, PRICES, last_bill=last_bill) == saving


@pytest.mark.parametrize(
    ("pages", "count", "price"), [(2, None, 20), (2, ESTIMATE, 20), (1, sheets(3, 5), 41), (0, sheets(3, 5), 0)]
)
def test_the_highest_price_of_a_spreadsheet_includes_all_sheets_and_cells(pages, count, price):
    assert highest_price(OPTIMIZED, pages, count, PRICES) == price
