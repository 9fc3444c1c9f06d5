"""Usage counts each page of a document once, under its own provenance."""

from datetime import timedelta

from domain.settings import Mode
from models.money.usage import Calendar, UsageFilter, recent_days, spending_breakdown
from tests.support.page_ranges import daily_budget, next_day, retry, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import changing_results


def usage(site, by):
    until = (site.world.now() + timedelta(days=1)).isoformat()
    return site.http.get("/v1/usage", params={"by": by, "until": until}).raise_for_status().json()


def pages_by(site, by):
    report = usage(site, by)
    assert report["pages"] == sum(row["pages"] for row in report["rows"])
    return {row["key"]: row["pages"] for row in report["rows"]}


def test_a_cancelled_job_and_its_retry_count_each_page_on_the_day_it_was_parsed(site):
    daily_budget(site, 10)
    job_id = submit(site, 35, split="true")
    run(site, job_id)
    next_day(site)
    run(site, job_id)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    run(site, retry(site, job_id))
    assert list(pages_by(site, "day").values()) == [10, 25]


def test_a_failed_page_that_is_retried_counts_once(site, hooks, asked):
    def fail_one(payload):
        if len(asked) == 1 and payload.get("markdown"):
            payload["markdown"]["pages"][1] = {"page_number": 2, "success": False, "error": "Unreadable."}

    hooks.on_response = changing_results(fail_one)
    job_id = submit(site, 5, tier="cost_effective")
    assert run(site, job_id)["failed_pages"] == [2]
    assert pages_by(site, "tier") == {"cost_effective": 5}
    again = site.http.post(f"/v1/documents/{job_id}/retry", json={"tier": "agentic"}).raise_for_status().json()
    run(site, again["job_id"])
    assert pages_by(site, "tier") == {"cost_effective": 4, "agentic": 1}
    assert pages_by(site, "provenance") == {"real": 5}


def test_the_pages_of_a_routed_document_count_under_their_own_provenance(site):
    run(site, submit(site, mixed_pdf("pTp"), tier="cost_effective", routing="auto"))
    run(site, submit(site, mixed_pdf("p"), tier="cost_effective", routing="auto"))
    assert pages_by(site, "provenance") == {"real": 1, "local": 3}
    assert usage(site, "provenance")["routing_saved_credits"] == 9


def test_a_copy_counts_as_cached_and_the_dashboard_shows_the_same_saving(site):
    content = mixed_pdf("pTp")
    for _ in range(2):
        site.world.ahead += timedelta(days=3)
        run(site, submit(site, content, tier="cost_effective"))
    assert pages_by(site, "provenance") == {"real": 3, "cached": 3}
    calendar = Calendar.from_settings(site.world.services.settings)
    shown = spending_breakdown(recent_days(site.world.now(), 2, calendar.zone), UsageFilter(), calendar).total
    assert shown.saved / 1000 == usage(site, "day")["saved_credits"] == 9


def test_a_fallback_page_counts_as_mock(site):
    site.world.mode = Mode.LOCAL
    run(site, submit(site, 2))
    assert pages_by(site, "provenance") == {"mock": 2}


def test_a_document_that_is_partly_copied_counts_both_kinds_of_page(site):
    content = mixed_pdf("ppp")
    run(site, submit(site, content, options={"page_ranges": {"target_pages": "2"}}))
    run(site, submit(site, content))
    assert pages_by(site, "provenance") == {"real": 3, "cached": 1}
