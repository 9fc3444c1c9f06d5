"""A chat gets all of a long sheet, and says that the provider may have cut a page."""

import pytest

from domain.result.long_pages import LONG_PAGE_WARNING
from parsegate_local.pool import ParserPool
from tests.support.samples.long_sheets import LAST_ROW, sheet_of


@pytest.fixture
def unreadable_locally(monkeypatch):
    monkeypatch.setattr(ParserPool, "has_long_sheet", lambda *_: False)


def test_a_long_sheet_is_whole_and_free_and_has_no_notice(site):
    content = sheet_of(100)
    for _ in range(2):
        (page,) = site.process(content, "orders.xlsx").json()
        assert LAST_ROW in page["page_content"]
        assert "[Parsegate:" not in page["page_content"]
    assert site.world.stats()["jobs_created"] == 0


def test_a_cut_sheet_has_a_notice_and_a_repeat_is_free(site, unreadable_locally):
    content = sheet_of(100)
    for _ in range(2):
        (page,) = site.process(content, "orders.xlsx").json()
        assert LAST_ROW not in page["page_content"]
        assert page["page_content"].endswith(f"[Parsegate: {LONG_PAGE_WARNING}]")
    assert site.world.stats()["jobs_created"] == 1


def test_a_shorter_sheet_has_no_such_notice(site):
    (page,) = site.process(sheet_of(30), "orders.xlsx").json()
    assert LAST_ROW in page["page_content"]
    assert LONG_PAGE_WARNING not in page["page_content"]


def test_the_local_model_reads_a_sheet_that_was_cut_whole(site, unreadable_locally):
    content = sheet_of(100)
    site.process(content, "orders.xlsx").raise_for_status()
    (page,) = site.process(content, "orders.xlsx", {"Parsegate-Model": "local"}).json()
    assert LAST_ROW in page["page_content"]
    assert "[Parsegate:" not in page["page_content"]
    assert site.world.stats()["jobs_created"] == 1
