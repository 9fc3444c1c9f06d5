"""A saving is what the same requests would have cost more if sent straight to the provider."""

import pytest

from domain.money.amounts import Millicredits
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.tables import Attempt, Job
from tests.support import arrange
from tests.support.dashboard import dashboard_page
from tests.support.page_ranges import daily_budget, retry, run, submit
from tests.support.provider.proxy import provider_proxy
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.routed_files import word_pages
from tests.support.serving_site import changing_results, site_of

BOOK = mixed_pdf("pTp")
"""It costs 30 credits, or 10 with routing."""
NO_CACHE = {"disable_cache": True}


def pages(selection):
    return {"page_ranges": {"target_pages": selection}}


def test_a_repetition_within_48_hours_saves_nothing(both):
    jobs = [both.send(BOOK, name=name) for name in ("book.pdf", "book.pdf", "book")]
    assert [(job["credits"], job["saved_credits"]) for job in jobs] == [(30, 0), (0, 0), (0, 0)]
    assert both.saved() == both.difference() == 0
    assert "% less" not in dashboard_page(both.site.gateway, "")


def test_a_routed_file_that_is_sent_daily_saves_on_the_days_when_the_provider_would_bill(both):
    saved = []
    for _ in range(5):
        saved.append(both.send(mixed_pdf("pp"), routing="auto")["saved_credits"])
        both.wait(hours=25)
    assert saved == [20, 0, 20, 0, 20]
    assert both.saved() == both.difference()


def test_another_selection_saves_the_pages_that_it_copies_once(both):
    both.send(BOOK, options=pages("1-2"))
    assert [both.send(BOOK)["saved_credits"] for _ in range(2)] == [20, 0]
    assert both.saved() == both.difference() == 20


def test_paying_for_the_local_pages_after_all_takes_their_saving_back(both):
    assert both.send(BOOK, routing="auto")["saved_credits"] == 20
    assert both.send(BOOK)["credits"] == 20
    assert both.saved() == both.difference() == 0


def test_a_request_is_the_same_in_another_tenant_and_after_a_deletion(both):
    easy = mixed_pdf("pp")
    job_id = both.send(easy, routing="auto")["job_id"]
    both.site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
    assert both.send(easy, routing="auto", split="true")["saved_credits"] == 0
    both.site.gateway.client(TokenScope.ADMIN, "other")
    assert both.send(easy, routing="auto")["saved_credits"] == 0
    assert both.usage().json()["saved_credits"] == both.difference() == 20


def test_a_hit_in_the_providers_cache_saves_nothing(both):
    both.send(BOOK)
    both.site.gateway.client(TokenScope.ADMIN, "other")
    job = both.send(BOOK)
    assert (job["provenance"], job["credits"]) == ("cached", 0)
    assert both.saved() == both.difference() == 0


def test_disable_cache_is_billed_every_time_and_starts_the_48_hours_again(both):
    easy = mixed_pdf("pp")
    saved = [both.send(easy, routing="auto", options=options)["saved_credits"] for options in ({}, NO_CACHE, NO_CACHE)]
    assert saved == [20, 20, 20]
    # Whether or not the provider caches the last result, the next request is not billed both now and in 47 hours.
    for _ in range(2):
        both.wait(hours=47)
        assert both.send(easy, routing="auto")["saved_credits"] == 0
    assert both.saved() == 60 <= both.difference()


def test_local_mode_saves_nothing_and_leaves_the_saving_to_the_next_request(both):
    easy = mixed_pdf("pp")
    both.site.gateway.client(TokenScope.ADMIN)
    assert both.quote(easy, routing="auto", mode="mock")["saved_credits"] == 0
    both.site.world.mode = Mode.LOCAL
    assert run(both.site, submit(both.site, easy, tier="agentic", routing="auto"))["saved_credits"] == 0
    both.site.world.mode = Mode.REAL
    assert both.send(easy, routing="auto")["saved_credits"] == both.saved() == 20


def test_a_word_files_blank_page_saves_nothing(both):
    job = both.send(word_pages("one", "", "three"), "letter.docx", routing="auto")
    assert (job["local_pages"], job["saved_credits"]) == (3, 20)


def test_a_result_with_fallback_pages_saves_nothing(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="mock") as site:
        run(site, submit(site, mixed_pdf("pTT", "fallback"), tier="agentic", options=pages("2")))
        daily_budget(site, 10)
        job = run(site, submit(site, mixed_pdf("pTT", "fallback"), tier="agentic", routing="auto"))
        assert (job["state"], job["provenance"], job["credits"]) == ("completed", "mixed", 0)
        assert job["saved_credits"] == site.http.get("/v1/usage").json()["saved_credits"] == 0


def test_a_truncated_result_saves_nothing(simulator, hooks, tmp_path):
    def drop_last_page(result):
        for part in ("markdown", "items", "text"):
            if result.get(part):
                del result[part]["pages"][1:]

    hooks.on_response = changing_results(drop_last_page)
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as url,
        site_of(simulator, tmp_path, url) as site,
    ):
        # The local pages are worth more than the page that was paid for and not delivered.
        job = run(site, submit(site, mixed_pdf("pppTT"), tier="agentic", routing="auto"))
        assert (job["state"], job["truncated"], job["local_pages"]) == ("completed", True, 3)
        assert job["saved_credits"] == site.http.get("/v1/usage").json()["saved_credits"] == 0


def test_a_retry_reports_the_pages_that_its_first_job_copied(both):
    site = both.site
    both.send(BOOK, options=pages("1"))
    daily_budget(site, 20)
    job_id = submit(site, BOOK, tier="agentic")
    assert run(site, job_id)["state"] == "deferred"
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    assert run(site, retry(site, job_id))["saved_credits"] == 10
    both.send_directly(BOOK)
    assert both.saved() == both.difference() == 10


def test_copying_from_a_cancelled_job_for_the_same_request_saves_nothing(both):
    site = both.site
    daily_budget(site, 20)
    job_id = submit(site, BOOK, tier="agentic", split="true")
    assert run(site, job_id)["credits"] == 20
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    assert both.send(BOOK)["credits"] == 10
    assert both.saved() == both.difference() == 0


def test_a_bill_above_the_price_lowers_the_saving_until_it_is_corrected(both):
    both.send(BOOK, routing="auto")
    for billed, saved in ((25, 5), (50, 0), (10, 20)):
        attempt = Attempt.get()
        arrange.set_attempt(attempt, assumed=True)
        assert arrange.correct(attempt, Millicredits(billed * 1000), now=both.site.world.now())
        assert both.saved() == saved


def test_pages_whose_price_varies_count_at_the_lowest(both):
    optimized = {"processing_options": {"cost_optimizer": {"enable": True}}}
    assert both.send(BOOK, options=optimized, routing="auto")["saved_credits"] == 6
    assert both.send(BOOK, options=optimized | pages("2"))["saved_credits"] == 3
    assert both.saved() == 9 <= both.difference()


def test_one_quote_for_two_equal_files_predicts_one_saving(both):
    quoted = both.quote(BOOK, BOOK, routing="auto")
    assert [file["saved_credits"] for file in quoted["files"]] == [20, 0]
    assert quoted["saved_credits"] == quoted["routing_saved_credits"] == 20


def test_a_redo_does_not_repeat_the_saving_that_an_earlier_release_stored(both):
    site = both.site
    site.gateway.client(TokenScope.ADMIN)
    site.world.mode = Mode.LOCAL
    run(site, submit(site, BOOK, tier="agentic", routing="auto"))
    Job.update(routing_saved=20_000).execute()
    site.world.mode = Mode.REAL
    [redo] = site.http.post("/v1/redo", json={"provenance": "mock"}).raise_for_status().json()["jobs"]
    assert run(site, redo["job_id"])["credits"] == 10
    both.send_directly(BOOK)
    assert both.usage().json()["saved_credits"] == both.difference() == 20


@pytest.mark.slow
def test_the_dashboard_shows_a_jobs_saving_and_its_share_of_the_direct_bill(both):
    both.send(BOOK, options=pages("2"))
    job_id = both.send(BOOK)["job_id"]
    both.send(BOOK)
    assert (both.direct_credits, both.saved()) == (40, 10)
    assert "25% less" in dashboard_page(both.site.gateway, "")
    page = dashboard_page(both.site.gateway, f"jobs/{job_id}")
    assert "10 credits" in page.partition("Saved by reuse")[2].partition("</dd>")[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "content", "options"),
    [
        ("book.pdf", BOOK, {}),
        ("book.pdf", BOOK, {"processing_options": {"cost_optimizer": {"enable": True}}}),
        ("book.pdf", BOOK, {"processing_options": {"forms": "enrich"}}),
        ("notes.txt", b"A line of notes.\n" * 200, {}),
        ("table.csv", b"a,b\n" + b"1,2\n" * 700, {}),
    ],
    ids=["counted", "cost_optimizer", "forms", "estimated", "spreadsheet"],
)
def test_a_copy_after_three_days_saves_the_whole_bill(both, name, content, options):
    billed = both.send(content, name, options=options)["credits"]
    both.wait(hours=72)
    assert [both.send(content, name, options=options)["saved_credits"] for _ in range(2)] == [billed, 0]
    assert both.saved() == both.difference() == billed > 0
