"""A job reserves and requests no more pages than its budget covers."""

from dataclasses import replace

import pytest

from domain.job.documents import PageCount
from domain.job.page_sets import PageSet
from domain.money.page_limits import PagePlan, plan_pages, plan_range, price_missing_pages, without_free_pages
from domain.money.prices import LATEST_PRICES
from domain.money.pricing import pricing_terms
from domain.money.upper_bounds import covers_job
from tests.support.job_rows import job_row

PRICES = replace(LATEST_PRICES, tiers={"fast": 10}, sheet=2, thousand_cells=7)
COUNTED = PagePlan(100, 100, 100, price=10)
ESTIMATED = PagePlan(4, 5, 20, price=10, is_estimate=True)


def limits(plan):
    return plan.minimum, plan.wanted


@pytest.mark.parametrize(("remaining", "limit"), [(49, None), (50, 5), (79, 7), (200, 20), (999, 20)])
def test_the_page_limit_is_the_highest_that_the_budget_covers(remaining, limit):
    assert ESTIMATED.limit_within(remaining) == limit


@pytest.mark.parametrize(
    ("ranges", "expected"), [({}, (5, 20)), ({"max_pages": 3}, (3, 3)), ({"max_pages": 99_999}, (5, 10_000))]
)
def test_an_estimate_needs_one_page_more_and_wants_its_headroom(ranges, expected):
    terms = pricing_terms("fast", {"page_ranges": ranges}, PRICES)
    assert limits(plan_pages(PageCount(4, True, "text", headroom=16), terms)) == expected


def test_a_spreadsheet_reserves_its_whole_price_at_any_limit_and_rounds_up():
    plan = plan_pages(PageCount(8, True, "office", headroom=8, sheets=3), pricing_terms("fast", {}, PRICES))
    assert [plan.amount(pages) for pages in (1, 8, 9)] == [41, 41, 47]
    assert plan.limit_within(52) == 10


@pytest.mark.parametrize(("max_rows", "wanted"), [(101, 66), ("101", 66), (0, 5016), (None, 16), ("many", 16)])
def test_a_split_of_long_sheets_adds_only_headroom(max_rows, wanted):
    terms = pricing_terms("fast", {"output_options": {"max_rows_per_table": max_rows}}, PRICES)
    plan = plan_pages(PageCount(8, True, "office", headroom=8, sheets=3), terms)
    assert (plan.estimate, *limits(plan)) == (41, 9, wanted)
    assert plan_pages(PageCount(4, True, "text", headroom=16), terms).wanted == 20


@pytest.mark.parametrize(
    ("whole", "local", "reused", "paid"),
    [(COUNTED, 20, 30, 50), (COUNTED, 0, 0, 100), (ESTIMATED, 1, 0, 0), (ESTIMATED, 0, 4, 0), (ESTIMATED, 0, 3, 17)],
)
def test_free_pages_are_not_reserved(whole, local, reused, paid):
    assert without_free_pages(whole, local=local, reused=reused).wanted == paid


@pytest.mark.parametrize(
    ("whole", "needed", "parsed", "terms", "expected"),
    [
        (COUNTED, 60, 40, {"split": False}, (60, 60)),
        (ESTIMATED, 999, 8, {"split": False}, (1, 20)),
        (ESTIMATED, 999, 50, {"split": False}, (1, 50)),
        (COUNTED, 60, 40, {"split": True}, (10, 60)),
        (COUNTED, 3, 97, {"split": True}, (3, 3)),
        (ESTIMATED, 999, 0, {"split": True}, (5, 20)),
        (COUNTED, 60, 40, {"split": True, "limit": 200}, (5, 60)),
        (COUNTED, 60, 40, {"split": True, "limit": 40}, (2, 60)),
        (COUNTED, 60, 40, {"split": True, "limit": 5}, (1, 60)),
    ],
)
def test_a_range_waits_for_no_more_pages_than_a_budget_can_cover(whole, needed, parsed, terms, expected):
    assert limits(plan_range(whole, needed, parsed, **terms)) == expected


@pytest.mark.parametrize(
    ("columns", "needed", "is_upper_bound"),
    [
        ({}, "", True),
        ({}, "1-10", True),
        ({}, "1-11", False),
        ({"pages_guessed": True}, "", False),
        ({"pages_guessed": True}, "2", True),
        ({"pages_guessed": True, "selection": "1-10"}, "", True),
        ({"pages_guessed": True, "selection": "1-11"}, "", False),
        ({"page_count": {"sheets": 1}}, "", False),
        ({"options": {"processing_options": {"unheard_of": True}}}, "", False),
    ],
    ids=str,
)
def test_a_price_is_called_an_upper_bound_only_if_it_is_one(columns, needed, is_upper_bound):
    assert covers_job(job_row(**columns), 10, PageSet.parse(needed)) is is_upper_bound


@pytest.mark.parametrize(
    ("columns", "price"),
    [
        ({}, 40),
        ({"parsed_pages": 3, "done_pages": "1-3"}, 10),
        ({"parsed_pages": 4, "done_pages": "1-4"}, None),
        ({"parsed_pages": 9, "done_pages": "1-9"}, None),
        ({"inherited_pages": "1-3"}, 10),
        ({"inherited_pages": "1-9"}, None),
        ({"inherited_pages": str(PageSet.selected_by({}))}, 0),
    ],
    ids=str,
)
def test_the_rest_of_a_document_has_a_price_only_within_its_estimate(columns, price):
    job = job_row(pages_guessed=True, page_count={"pages": 4, "guessed": True, "kind": "text"}, **columns)
    assert price_missing_pages(job, PRICES) == price
