"""What the provider's documentation leaves open about page ranges never costs a page or a second payment."""

from domain.job.documents import PageCount
from parsegate_local.pool import ParserPool
from tests.support.page_ranges import daily_budget, next_day, page_numbers, result, run, submit
from tests.support.provider.changed_pages import number_from_one, omitting
from tests.support.provider.proxy import PARSE
from tests.support.serving_site import changing_results


def underestimate(monkeypatch):
    monkeypatch.setattr(ParserPool, "count", lambda *_: PageCount(1, True, "office", headroom=2))


def test_ranges_numbered_from_one_get_the_documents_numbers(site, hooks):
    hooks.on_response = changing_results(number_from_one)
    daily_budget(site, 6)
    job_id = submit(site, 4, tier="cost_effective", split="true")
    run(site, job_id)
    next_day(site)
    assert run(site, job_id)["truncated"] is False
    for name in ("json", "items"):
        pages = result(site, job_id, name)["pages"]
        assert [(page["page_number"], f"This is page {page['page_number']}." in str(page)) for page in pages] == [
            (number, True) for number in range(1, 5)
        ]


def test_a_continuation_numbered_from_one_goes_on(site, hooks, monkeypatch):
    underestimate(monkeypatch)
    hooks.on_response = changing_results(number_from_one)
    job_id = submit(site, 8)
    assert (run(site, job_id)["credits"], page_numbers(site, job_id)) == (8, [*range(1, 9)])


def test_an_ignored_range_after_the_end_adds_no_pages(site, hooks, monkeypatch):
    underestimate(monkeypatch)
    hooks.on_request = lambda call: (
        call.request_json.pop("page_ranges") if (call.method, call.path) == ("POST", PARSE) else None
    )
    job_id = submit(site, 3)
    assert (run(site, job_id)["state"], page_numbers(site, job_id)) == ("completed", [1, 2, 3])


def test_an_omitted_first_page_is_not_asked_for_again(site, hooks, asked):
    hooks.on_response = omitting(1)
    job = run(site, submit(site, 3))
    assert (job["parsed_pages"], job["truncated"], asked) == (2, True, [3])


def test_an_omitted_page_does_not_end_a_continuation(site, hooks, monkeypatch):
    underestimate(monkeypatch)
    hooks.on_response = omitting(2)
    job_id = submit(site, 5)
    run(site, job_id)
    assert page_numbers(site, job_id) == [1, 3, 4, 5]
