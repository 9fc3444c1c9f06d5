"""`routing=auto` keeps a text, HTML or Office file as a whole, and never mixes its pages with the provider's."""

import pytest
from llama_cloud import APIStatusError

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.job.page_classes import ClassifiedPages, PageReason
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.support.page_ranges import daily_budget, result, retry, run, submit
from tests.support.samples.local_parsing import saved
from tests.support.samples.routed_files import presentation, word_pages, workbook
from tests.support.serving_site import site_of

LEASE = word_pages("The rent", "The deposit", "The notice")
SCRIPTED = b"<html><p>The rent</p><script>more()</script></html>"


def routed(site, content=LEASE, name="a.docx", **fields):
    return submit(site, content, name, tier="agentic", routing="auto", **fields)


def origins(site, job_id):
    return [(page["provenance"], page["reason"]) for page in result(site, job_id)["pages"]]


def quote(site, content, name):
    fields = {"tier": "agentic", "routing": "auto"}
    return site.http.post("/v1/quote", files={"file": (name, content)}, data=fields).raise_for_status().json()


def large_workbook():
    book = workbook(*[range(1, 11)] * 250)
    book.create_sheet("Empty")
    return saved(book)


@pytest.mark.parametrize(
    ("name", "make", "pages", "saved_credits"),
    [
        ("a.docx", lambda: LEASE, 3, 30),
        ("a.pptx", lambda: saved(presentation("Plan", "Costs")), 2, 20),
        ("a.xlsx", large_workbook, 2, 1),
        ("a.txt", lambda: b"A line of a long note.\n" * 500, 1, 10),
        ("a.csv", lambda: b"item,price\ntea,3\n", 1, 1),
    ],
)
def test_an_understood_file_is_free_and_saves_the_lower_figure_as_quoted(site, name, make, pages, saved_credits):
    daily_budget(site, 0)
    quoted = quote(site, make(), name)
    assert (quoted["credits"], quoted["paid_pages"], quoted["fits"]) == (0, 0, True)
    job_id = routed(site, make(), name, split="true")
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["credits"]) == ("completed", "local", 0)
    assert (job["truncated"], job["remaining_pages"], job["warnings"]) == (False, None, [])
    assert job["pages"] == job["local_pages"] == len(origins(site, job_id)) == pages
    usage = site.http.get("/v1/usage").json()
    assert job["saved_credits"] == quoted["saved_credits"] == usage["saved_credits"] == saved_credits
    assert site.world.stats()["files"] == 0
    assert site.http.post(f"/v1/documents/{job_id}/retry").status_code == 409

    names = ("pages", "pages_guessed", "kind", "estimated_pages", "sheets", "local_pages")
    counts = [{name: file[name] for name in names if name in file} for file in quoted["files"]]
    again = site.http.post("/v1/quote", json={"documents": counts, "tier": "agentic", "routing": "auto"}).json()
    assert (again["credits"], again["saved_credits"]) == (0, saved_credits)


def test_a_file_that_is_not_understood_is_paid_for_and_says_why(site):
    quoted = quote(site, SCRIPTED, "a.html")
    job_id = routed(site, SCRIPTED, "a.html")
    job = run(site, job_id)
    assert (job["credits"], job["saved_credits"], quoted["saved_credits"]) == (10, 0, 0)
    assert job["routing_note"] == quoted["files"][0]["routing_note"]
    assert origins(site, job_id) == [("real", "script")]


def test_the_providers_pages_of_a_selection_never_join_the_local_ones(site):
    selected = routed(site, options={"page_ranges": {"target_pages": "1"}})
    run(site, selected)
    assert origins(site, selected) == [("real", "provider_option")]
    whole = routed(site)
    assert run(site, whole)["reused_from"] is None
    assert origins(site, whole) == [("local", "plain_text")] * 3


def test_a_local_result_is_never_copied_but_the_providers_is(site):
    run(site, routed(site))
    assert run(site, submit(site, LEASE, "a.docx", tier="agentic"))["provenance"] == "real"
    assert (quote(site, LEASE, "a.docx")["local_pages"], quote(site, LEASE, "a.docx")["credits"]) == (0, 0)
    copy = routed(site)
    assert run(site, copy)["credits"] == 0
    assert set(origins(site, copy)) == {("cached", "duplicate")}


def test_a_repeat_saves_nothing_more_because_the_provider_would_serve_it_free(site):
    assert [run(site, routed(site))["saved_credits"] for _ in range(2)] == [30, 0]
    assert site.http.get("/v1/usage").json()["saved_credits"] == 30


def test_the_retry_of_a_cancelled_job_keeps_the_whole_file(site):
    job_id = routed(site)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    again = retry(site, job_id)
    run(site, again)
    assert origins(site, again) == [("local", "plain_text")] * 3


@pytest.mark.parametrize("is_still_easy", [True, False])
def test_the_retry_of_an_outdated_file_replaces_all_of_it(site, monkeypatch, is_still_easy):
    job_id = routed(site)
    run(site, job_id)
    Job.update(local_version=FIRST_LOCAL_VERSION).execute()
    if not is_still_easy:
        monkeypatch.setattr(ParserPool, "classify", lambda *_, **__: ClassifiedPages(file_reason=PageReason.TABLE))
    again = retry(site, job_id)
    job = run(site, again)
    assert (job["state"], job["truncated"]) == ("completed", False)
    assert set(origins(site, again)) == {("local", "plain_text") if is_still_easy else ("real", "table")}
    assert "The notice" in result(site, again)["pages"][-1]["text"]


def test_a_redo_replaces_all_of_a_file_that_fell_back(site):
    site.world.mode = Mode.LOCAL
    kept, fallen = routed(site), routed(site, SCRIPTED, "a.html")
    assert (run(site, kept)["saved_credits"], run(site, fallen)["provenance"]) == (0, "mock")
    assert origins(site, fallen) == [("mock", "script")]
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    [redo] = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin).raise_for_status().json()["jobs"]
    run(site, redo["job_id"])
    assert origins(site, fallen) == [("real", "script")]


def test_the_sdk_gets_a_local_file_although_the_budget_rejects_others(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ROUTING="auto", PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        daily_budget(site, 0)
        job_id = site.sdk.parsing.create(upload_file=("a.docx", LEASE), tier="agentic", version="latest").id
        site.wait(job_id)
        got = site.sdk.parsing.get(job_id, expand=["markdown", "items"])
        assert [page.markdown for page in got.markdown.pages] == ["The rent", "The deposit", "The notice"]
        assert [page.page_number for page in got.items.pages] == [1, 2, 3]
        with pytest.raises(APIStatusError) as refusal:
            site.sdk.parsing.create(upload_file=("a.html", SCRIPTED), tier="agentic", version="latest")
        assert refusal.value.status_code == 402
