"""A result that reaches an estimated page limit goes on with the next range."""

import pytest

from domain.job.documents import PageCount
from parsegate_local.pool import ParserPool
from tests.support.page_ranges import daily_budget, page_numbers, retry, run, submit
from tests.support.provider.proxy import FILES


@pytest.fixture(autouse=True)
def _underestimate(monkeypatch):
    """Every document is estimated at one page, with a limit of three."""
    monkeypatch.setattr(ParserPool, "count", lambda *_: PageCount(1, True, "office", headroom=2))


@pytest.mark.parametrize(("pages", "ranges"), [(2, [3]), (3, [3, "4-6"]), (8, [3, "4-6", "7-12"])])
def test_it_goes_on_until_the_document_ends(site, hooks, asked, pages, ranges):
    uploads = []
    hooks.on_request = lambda exchange: (
        uploads.append(1) if (exchange.method, exchange.path) == ("POST", FILES) else None
    )
    job_id = submit(site, pages)
    job = run(site, job_id)
    assert (job["state"], job["truncated"], job["credits"], job["provenance"]) == ("completed", False, pages, "real")
    assert (asked, page_numbers(site, job_id), len(uploads)) == (ranges, [*range(1, pages + 1)], 1)
    assert [kind for kind, _ in site.world.events] == ["document.parsed"]


def test_it_stops_at_the_callers_own_limit(site, asked):
    job = run(site, submit(site, 8, options={"page_ranges": {"max_pages": 4}}))
    assert (job["parsed_pages"], job["truncated"], asked) == (4, False, [4])


def test_without_budget_it_ends_truncated_and_a_retry_pays_for_the_rest(site, asked):
    daily_budget(site, 5)
    job_id = submit(site, 8)
    job = run(site, job_id)
    assert (job["state"], job["truncated"], job["parsed_pages"], job["provenance"]) == ("completed", True, 5, "real")
    daily_budget(site, None)
    job = run(site, retry(site, job_id))
    assert (job["truncated"], job["credits"], asked) == (False, 3, [3, "4-5", "6-10"])
    assert page_numbers(site, job_id) == [*range(1, 9)]


def test_a_failed_continuation_ends_truncated(site, hooks, asked):
    hooks.on_request = lambda _: site.world.faults(job_fails=1) if len(asked) == 2 else None
    job = run(site, submit(site, 8))
    assert (job["state"], job["truncated"], job["parsed_pages"]) == ("completed", True, 3)
