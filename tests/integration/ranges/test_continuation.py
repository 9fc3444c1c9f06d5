"""A result that reaches an estimated page limit goes on with the next range."""

import pytest

from domain.job.documents import PageCount
from parsegate_local.pool import ParserPool
from tests.support.money import pdf
from tests.support.page_ranges import (
    billed,
    budget_only_today,
    daily_budget,
    next_day,
    page_numbers,
    result,
    retry,
    run,
    submit,
)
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


def wait_with_five_of_eight_pages(site):
    daily_budget(site, 5)
    job = run(site, submit(site, 8))
    assert (job["state"], job["waits_for"], job["credits"], job["parsed_pages"]) == ("deferred", "budget", 5, 5)
    assert "needs 1 credit." in job["message"]
    return job["job_id"]


@pytest.mark.parametrize("relieve", [next_day, lambda site: daily_budget(site, None)], ids=["reset", "raised"])
def test_without_budget_it_waits_and_then_ends_whole(site, relieve):
    job_id = wait_with_five_of_eight_pages(site)
    assert site.http.get(f"/v1/documents/{job_id}/result").status_code == 409
    assert site.sdk.parsing.get(job_id).job.status == "PENDING"

    relieve(site)

    job = run(site, job_id)
    assert (job["state"], job["truncated"], job["credits"], billed(site)) == ("completed", False, 8, 8)
    assert page_numbers(site, job_id) == [*range(1, 9)]
    assert [kind for kind, _ in site.world.events if kind.startswith("document.")] == [
        "document.deferred",
        "document.parsed",
    ]


def test_a_waiting_job_that_is_cancelled_keeps_its_paid_pages(site):
    job_id = wait_with_five_of_eight_pages(site)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()

    assert page_numbers(site, job_id) == [*range(1, 6)]
    assert result(site, job_id)["truncated"]
    daily_budget(site, None)
    job = run(site, retry(site, job_id))
    assert (job["truncated"], job["parsed_pages"], billed(site)) == (False, 8, 8)


def test_if_no_reset_makes_room_it_ends_truncated_and_a_retry_pays_for_the_rest(site, asked):
    budget_only_today(site, 5)
    job_id = submit(site, 8)
    job = run(site, job_id)
    assert (job["state"], job["truncated"], job["parsed_pages"], job["provenance"]) == ("completed", True, 5, "real")
    assert "document.deferred" not in [kind for kind, _ in site.world.events]
    daily_budget(site, None)
    job = run(site, retry(site, job_id))
    assert (job["truncated"], job["credits"], asked) == (False, 3, [3, "4-5", "6-10"])
    assert page_numbers(site, job_id) == [*range(1, 9)]


def test_a_waiting_job_ends_truncated_once_the_limit_is_below_one_page(site):
    job_id = wait_with_five_of_eight_pages(site)

    daily_budget(site, 0)

    job = run(site, job_id)
    assert (job["state"], job["truncated"], billed(site)) == ("completed", True, 5)
    assert page_numbers(site, job_id) == [*range(1, 6)]


def test_a_repeat_that_has_only_copied_pages_waits_for_a_higher_limit(site):
    content = pdf(8)
    budget_only_today(site, 5)
    run(site, submit(site, content))

    job = run(site, submit(site, content))

    assert (job["state"], job["needs_higher_limit"]) == ("deferred", True)


def test_a_failed_continuation_ends_truncated(site, hooks, asked):
    hooks.on_request = lambda _: site.world.faults(job_fails=1) if len(asked) == 2 else None
    job = run(site, submit(site, 8))
    assert (job["state"], job["truncated"], job["parsed_pages"]) == ("completed", True, 3)
