"""The price of a document before it is submitted."""

import pytest

from domain.errors import RequestRejected
from domain.job.documents import PageCount
from domain.money.document_price import price_document
from domain.money.pricing import Terms

PAGE_PRICE = 3000
TEN_PAGES = PageCount(10, guessed=False, kind="pdf")
ABOUT_TEN_PAGES = PageCount(10, guessed=True, kind="office", headroom=5)


def terms(**ranges):
    return Terms("cost_effective", PAGE_PRICE, ranges, 1000, 1000, PAGE_PRICE, 1000)


@pytest.mark.parametrize(
    ("local", "reused", "paid"), [(0, 0, 10), (4, 0, 6), (0, 3, 7), (4, 5, 1), (4, 6, 0), (10, 0, 0)]
)
def test_only_the_pages_that_are_neither_local_nor_reused_are_priced(local, reused, paid):
    price = price_document(TEN_PAGES, terms(), local=local, reused=reused)

    assert (price.local_pages, price.reused_pages) == (local, reused)
    assert price.minimum == paid * PAGE_PRICE
    assert price.is_free == (paid == 0)


def test_no_more_pages_are_free_than_the_request_selects():
    price = price_document(TEN_PAGES, terms(max_pages=5), local=3, reused=7)

    assert (price.local_pages, price.reused_pages, price.minimum) == (3, 2, 0)


def test_an_estimated_document_needs_one_page_more_than_its_estimate():
    assert price_document(ABOUT_TEN_PAGES, terms(), local=0, reused=0).minimum == 11 * PAGE_PRICE


def test_a_selection_past_the_last_page_has_no_price():
    with pytest.raises(RequestRejected) as raised:
        price_document(TEN_PAGES, terms(target_pages="11-12"), local=0, reused=0)

    assert raised.value.reason == "no_such_pages"
