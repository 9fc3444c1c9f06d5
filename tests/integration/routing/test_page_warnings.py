"""A page's warnings stay with it, and go when the provider's page replaces it."""

from dataclasses import replace

import pytest

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.result.page_warnings import may_be_wrong, summarize
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.tables import Job
from parsegate_client import Client
from parsegate_local.pool import ParserPool
from tests.support.dashboard_visitor import Visitor
from tests.support.local_versions import with_older_changes
from tests.support.page_ranges import daily_budget, result, retry, run, select, submit
from tests.support.routed_jobs import routed
from tests.support.samples.drawn_pages import doubted_pdf
from tests.support.samples.mixed_pdfs import mixed_pdf

ABSENT = "absent"


def warning_counts(site, job_id):
    return [len(page["warnings"]) if "warnings" in page else ABSENT for page in result(site, job_id)["pages"]]


def parse_locally(site, layout, **fields):
    site.world.mode = Mode.LOCAL
    return run(site, submit(site, doubted_pdf(layout), **fields))


def half_paid(site, layout):
    """A job whose first two pages are the provider's, and whose others are from local mode."""
    daily_budget(site, 2)
    job_id = run(site, submit(site, doubted_pdf(layout), split="true"))["job_id"]
    site.world.mode = Mode.LOCAL
    daily_budget(site, None)
    return run(site, job_id)


def redo(site):
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    response = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin)
    return run(site, response.raise_for_status().json()["jobs"][0]["job_id"])


def change_parsed_pages(patch, change):
    parse = ParserPool.parse

    def parse_and_change(*arguments, **options):
        parsed = parse(*arguments, **options)
        pages = tuple(map(change, parsed.pages))
        has_warnings = any(page.warnings for page in pages)
        return replace(parsed, pages=pages, warnings=summarize(pages) if has_warnings else parsed.warnings)

    patch.setattr(ParserPool, "parse", parse_and_change)


def as_earlier_release(page):
    return replace(page, warnings=None)


def fail_third_page(page):
    return replace(page, success=False, error="Killed.", warnings=None) if page.page_number == 3 else page


def test_the_result_the_client_and_the_dashboard_show_each_warning(site):
    job_id = half_paid(site, "DDpD")["job_id"]
    token = site.gateway.token(TokenScope.READ)
    with Client(site.gateway.url, token) as client:
        pages = client.result(job_id).pages
    visitor = Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(token)
        sheets = visitor.http.get(f"/dashboard/jobs/{job_id}").text.split('<article class="sheet"')[1:]

    assert warning_counts(site, job_id) == [ABSENT, ABSENT, 0, 1]
    assert [page.warnings for page in pages[:3]] == [None, None, []]
    assert [pages[3].warnings[0] in sheet for sheet in sheets] == [False, False, False, True]


def test_the_formats_of_other_services_keep_their_shapes(site):
    job_id = parse_locally(site, "pD")["job_id"]
    expand = ["markdown", "text", "items", "metadata"]
    responses = [
        site.http.get(f"/api/v2/parse/{job_id}", params={"expand": expand}),
        site.http.get(f"/api/parsing/job/{job_id}/result/json"),
    ]
    parsed, reader = (response.raise_for_status().json() for response in responses)

    pages = [*reader["pages"], *(page for name in expand for page in parsed[name]["pages"])]
    assert ["warnings" in page for page in pages] == [False] * 10


def test_a_page_that_routing_kept_is_free_of_doubt(site):
    assert warning_counts(site, run(site, routed(site, "pT"))["job_id"]) == [0, ABSENT]


def test_a_pictures_warning_stays_off_the_job_through_a_renewal_and_goes_with_a_redo(site):
    site.world.mode = Mode.LOCAL
    old = run(site, submit(site, mixed_pdf("pF"), routing="auto"))
    assert (old["warnings"], warning_counts(site, old["job_id"])) == ([], [0, 1])
    Job.update(local_version=FIRST_LOCAL_VERSION).execute()

    new = run(site, retry(site, old["job_id"]))

    assert (new["warnings"], warning_counts(site, new["job_id"])) == ([], [0, 1])
    assert warning_counts(site, redo(site)["job_id"]) == [0, ABSENT]


def test_a_selection_and_a_duplicate_have_the_warnings_of_their_own_pages(site):
    parse_locally(site, "DpD")

    assert warning_counts(site, parse_locally(site, "DpD")["job_id"]) == [1, 0, 1]
    assert warning_counts(site, run(site, select(site, doubted_pdf("DpD"), "2-3"))["job_id"]) == [0, 1]


def test_a_redo_removes_the_warnings_from_the_pages_and_from_the_job(site):
    old = half_paid(site, "ppDD")

    new = redo(site)

    assert (len(old["warnings"]), new["warnings"], new["credits"]) == (1, [], 2)
    assert warning_counts(site, old["job_id"]) == [ABSENT] * 4


@pytest.mark.parametrize("tenant", ["default", "other"])
def test_a_copy_of_the_paid_pages_gets_no_warning_about_the_local_ones(site, tenant):
    half_paid(site, "ppDD")
    site.world.mode = Mode.REAL
    site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"

    copy = run(site, submit(site, doubted_pdf("ppDD"), tenant=tenant))

    assert (copy["warnings"], warning_counts(site, copy["job_id"])) == ([], [ABSENT] * 4)


def test_a_retry_keeps_the_warnings_and_summarizes_them_once(site, monkeypatch):
    expected = parse_locally(site, "DpDD")["warnings"]
    with monkeypatch.context() as patch:
        change_parsed_pages(patch, fail_third_page)
        old = parse_locally(site, "DpDD")["job_id"]
    assert warning_counts(site, old) == [1, 0, ABSENT, 1]

    new = run(site, retry(site, old))

    assert (new["warnings"], warning_counts(site, old)) == (expected, [1, 0, 1, 1])


def test_a_renewal_replaces_the_warnings_of_outdated_pages(site, monkeypatch):
    with monkeypatch.context() as patch:
        change_parsed_pages(patch, lambda page: replace(page, warnings=(may_be_wrong("it was misread."),)))
        old = half_paid(site, "pppp")
    Job.update(local_version=FIRST_LOCAL_VERSION).execute()

    new = run(site, retry(site, old["job_id"]))

    assert (len(old["warnings"]), new["warnings"]) == (1, [])
    assert warning_counts(site, new["job_id"]) == [ABSENT, ABSENT, 0, 0]


@with_older_changes
def test_pages_of_an_earlier_release_are_not_taken_for_verified_after_a_merge(site, monkeypatch):
    with monkeypatch.context() as patch:
        change_parsed_pages(patch, lambda page: as_earlier_release(fail_third_page(page)))
        old = parse_locally(site, "Dpp")
    Job.update(local_version=10).execute()

    new = run(site, retry(site, old["job_id"]))

    assert warning_counts(site, new["job_id"]) == [ABSENT, ABSENT, 0]
    assert new["warnings"] == old["warnings"][1:] != []


def test_a_cached_result_is_stale_once_a_retry_has_added_the_warnings(site, monkeypatch):
    with monkeypatch.context() as patch:
        change_parsed_pages(patch, as_earlier_release)
        old = parse_locally(site, "p")["job_id"]
    Job.update(local_version=10).execute()
    path = f"/v1/documents/{old}/result?format=json"
    etag = site.http.get(path).headers["ETag"]

    run(site, retry(site, old))

    assert site.http.get(path, headers={"If-None-Match": etag}).status_code == 200
