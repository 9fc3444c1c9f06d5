"""No page of the same work is paid for twice, whichever jobs ask for it."""

import json
from dataclasses import replace
from hashlib import sha256

import pytest

from actors.startup import upgrade_old_work_keys
from domain.job.states import JobState
from domain.job.submission import result_paths
from domain.money.amounts import Millicredits
from domain.money.budgets import applicable_budgets
from domain.settings import OnExhausted
from models.jobs.records import get_job
from models.jobs.snapshot import get_snapshot
from models.money.budgets import set_budget
from models.tables import Job
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import billed, daily_budget, next_day, page_numbers, result, retry, run, select, submit
from tests.support.provider.simulator_control import body_of
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import changing_results


def provenances(site, job_id):
    return [page["provenance"] for page in result(site, job_id)["pages"]]


def test_a_retry_copies_what_a_duplicate_paid_for_meanwhile(site, asked):
    content = pdf(7)
    daily_budget(site, 4)
    first = submit(site, content, split="true")
    run(site, first)
    site.http.post(f"/v1/documents/{first}/cancel").raise_for_status()
    daily_budget(site, None)
    run(site, submit(site, content))
    job = run(site, retry(site, first))
    assert (job["state"], job["credits"], job["truncated"]) == ("completed", 0, False)
    assert provenances(site, job["job_id"]) == ["real"] * 4 + ["cached"] * 3
    assert (asked, billed(site)) == (["1-4", "5-7"], 7)


@pytest.mark.slow
@pytest.mark.parametrize("at_once", [False, True])
def test_failed_pages_of_two_copies_are_retried_once(site, hooks, asked, at_once):
    def fail_page_two(payload):
        if len(asked) == 1 and payload.get("items"):
            for name in ("markdown", "items"):
                payload[name]["pages"][1] = {"page_number": 2, "success": False, "error": "Unreadable."}

    hooks.on_response = changing_results(fail_page_two)
    content = pdf(3)
    copies = [run(site, submit(site, content, tier="cost_effective")) for _ in range(2)]
    assert [job["failed_pages"] for job in copies] == [[2], [2]]
    retries = []
    for job in copies:
        retries.append(retry(site, job["job_id"]))
        if not at_once:
            run(site, retries[-1])
    assert [run(site, job_id)["failed_pages"] for job_id in retries] == [[], []]
    assert asked == [3, "2"]


def test_a_routed_copy_waits_for_the_running_unrouted_job(site, asked):
    content = mixed_pdf("pTp")
    whole = submit(site, content, tier="agentic")
    site.world.run_until(get_job(uuid_of(whole)), JobState.PARSING)
    job = run(site, submit(site, content, tier="agentic", routing="auto"))
    assert (job["state"], job["credits"], asked) == ("completed", 0, [3])
    assert provenances(site, job["job_id"])[1] == "cached"


def test_an_unrouted_copy_pays_only_for_the_pages_that_routing_kept_local(site, asked):
    content = mixed_pdf("pTp")
    run(site, submit(site, content, tier="agentic", routing="auto"))
    job = run(site, submit(site, content, tier="agentic"))
    assert (job["credits"], job["local_pages"], asked) == (20, 0, ["2", "1,3"])
    assert provenances(site, job["job_id"]) == ["real", "cached", "real"]
    assert all(page.get("reason") is None for page in result(site, job["job_id"])["pages"])


@pytest.mark.parametrize("at_once", [False, True])
def test_overlapping_selections_pay_for_each_page_once(site, at_once):
    content = pdf(8)
    first = select(site, content, "1-5", tier="cost_effective")
    if not at_once:
        run(site, first)
    second = select(site, content, "4-8", tier="cost_effective")
    assert [run(site, job_id)["warnings"] for job_id in (second, first)] == [[], []]
    assert page_numbers(site, first) == [1, 2, 3, 4, 5]
    assert page_numbers(site, second) == page_numbers(site, second, "items") == [4, 5, 6, 7, 8]
    assert billed(site) == 8 * 3


def test_a_job_names_every_source_and_saves_what_the_usage_report_says(site):
    content = pdf(5)
    sources = {run(site, select(site, content, pages))["job_id"] for pages in ("1-2", "4")}
    job = run(site, submit(site, content))
    assert set(job["copied_from"]) == sources
    assert job["saved_credits"] == site.http.get("/v1/usage").json()["saved_credits"] == 3
    assert [job["saved_credits"] for job in site.http.get("/v1/documents").json()["items"]] == [3, 0, 0]


def test_two_pages_of_a_parsed_document_are_free_and_outlive_it(site, asked):
    content = pdf(5)
    whole = run(site, submit(site, content, tier="cost_effective"))["job_id"]
    daily_budget(site, 0)
    job = run(site, select(site, content, "2,4", tier="cost_effective"))
    assert (job["state"], job["provenance"], job["reused_from"], asked) == ("completed", "cached", whole, [5])
    assert get_snapshot(uuid_of(job["job_id"])).attempts == ()
    site.http.delete(f"/v1/documents/{whole}").raise_for_status()
    site.world.drain()
    assert [body_of(page["text"]) for page in result(site, job["job_id"])["pages"]] == [
        "This is page 2.",
        "This is page 4.",
    ]
    assert page_numbers(site, job["job_id"], "items") == [2, 4]
    assert site.http.get("/v1/usage").json()["saved_credits"] == 6


def test_a_document_is_assembled_from_several_selections(site, asked):
    content = pdf(6)
    for pages in ("1-2", "5-6"):
        run(site, select(site, content, pages))
    job = run(site, submit(site, content))
    assert (job["credits"], job["reused_from"], asked) == (2, None, ["1-2", "5-6", "3-4"])
    assert provenances(site, job["job_id"]) == ["cached"] * 2 + ["real"] * 2 + ["cached"] * 2


def test_a_job_does_not_wait_for_pages_that_a_deferred_job_only_plans_to_buy(site, asked):
    content = pdf(7)
    user_budget(site, "ann", 4)
    first = submit(site, content, split="true", user_id="ann")
    assert run(site, first)["state"] == "deferred"
    second = run(site, submit(site, content, user_id="bob"))
    assert (second["state"], second["credits"]) == ("completed", 3)
    next_day(site)
    assert (run(site, first)["state"], asked) == ("completed", ["1-4", "5-7"])


def test_a_deferred_job_copies_its_pages_as_soon_as_another_job_has_paid_for_them(site, asked):
    user_budget(site, "ann", 6)
    run(site, submit(site, 4, user_id="ann"))
    content = pdf(5)
    ahead = submit(site, 3, user_id="ann")
    behind = submit(site, content, user_id="ann")
    assert [run(site, job_id)["state"] for job_id in (ahead, behind)] == ["deferred", "deferred"]
    run(site, submit(site, content, user_id="bob"))
    job = site.world.run_until(get_job(uuid_of(behind)), JobState.COMPLETED)
    assert (job.cost, asked) == (0, [4, 5])
    assert run(site, ahead)["state"] == "deferred"


def user_budget(site, user_id, credits):
    keys = applicable_budgets("default", user_id, None)
    key = next(key for key in keys if key.scope.value == "user" and key.period.value == "day")
    zone = site.world.services.settings.budget_timezone
    set_budget(key, Millicredits(credits * 1000), initiator="test", now=site.world.now(), zone=zone)


def test_a_selection_takes_its_pages_from_a_cancelled_jobs_paid_result(site, asked):
    content = pdf(5)
    first = submit(site, content, tier="cost_effective")
    site.world.run_until(get_job(uuid_of(first)), JobState.PARSING)
    site.world.wait_for_provider_completion()
    site.http.post(f"/v1/documents/{first}/cancel").raise_for_status()
    job = run(site, select(site, content, "2-3", tier="cost_effective"))
    assert (job["credits"], job["truncated"], asked) == (0, False, [5])
    assert page_numbers(site, job["job_id"]) == page_numbers(site, job["job_id"], "items") == [2, 3]


def test_an_output_that_spans_pages_is_reused_only_for_the_same_selection(site, asked):
    content = pdf(4)
    options = {"output_options": {"markdown": {"tables": {"merge_continued_tables": True}}}}
    for pages in ("1-4", "2-3", "2-3"):
        run(site, select(site, content, pages, options, tier="cost_effective"))
    assert asked == ["1-4", "2-3"]


def test_a_routed_job_with_only_easy_pages_has_no_attempt(site):
    job = run(site, submit(site, mixed_pdf("pp"), routing="auto"))
    assert (job["state"], get_snapshot(uuid_of(job["job_id"])).attempts) == ("completed", ())


@pytest.mark.slow
def test_a_lost_result_with_copied_pages_is_fetched_again(site):
    content = pdf(4)
    run(site, select(site, content, "1-2", tier="cost_effective"))
    job = run(site, select(site, content, "2-4", tier="cost_effective"))
    site.world.services.store.delete(result_paths(job["parsed_path"]).archive)
    assert site.http.get(f"/v1/documents/{job['job_id']}/result?format=items").status_code != 200
    site.world.drain()
    assert page_numbers(site, job["job_id"], "items") == [2, 3, 4]


@pytest.mark.slow
def test_two_copies_that_are_retried_on_another_tier_pay_once_and_share_no_cheaper_page(site, asked):
    content = pdf(4)
    daily_budget(site, 2)
    copies = [submit(site, content, split="true") for _ in range(2)]
    for job_id in copies:
        run(site, job_id)
    site.world.drain()
    for job_id in copies:
        site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    for job_id in copies:
        again = site.http.post(f"/v1/documents/{job_id}/retry", json={"tier": "agentic"}).raise_for_status().json()
        assert run(site, again["job_id"])["parsed_pages"] == 4
    run(site, submit(site, content, tier="agentic"))
    assert asked == ["1-2", "3-4", "1-2"]


def mark_as_old(work_key):
    Job.update(work_key=work_key, offer=None, offer_key="", has_old_work_key=True).execute()


@pytest.mark.slow
@pytest.mark.parametrize("fields", [{"routing": "auto"}, {"options": {"page_ranges": {"target_pages": "2"}}}], ids=str)
def test_pages_under_an_old_work_key_are_reused_after_the_upgrade(site, asked, fields):
    content = mixed_pdf("pTp")
    old = get_job(uuid_of(run(site, submit(site, content, tier="agentic", **fields))["job_id"]))
    services = site.world.services
    keyed = {"routing": "auto"} if "routing" in fields else old.options
    work = [old.document.raw_sha256, "pdf", "agentic", keyed, services.settings.base_url, old.tenant]
    old_key = sha256(json.dumps(work, sort_keys=True, separators=(",", ":")).encode()).hexdigest()
    mark_as_old(old_key)
    upgrade_old_work_keys(services)
    run(site, submit(site, content, tier="agentic"))
    assert asked == ["2", "1,3"]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "extension"), [("download", "bin"), ("Report v1.2", "2")])
def test_an_old_result_of_a_file_without_an_extension_is_reused_under_any_name(site, name, extension):
    def upload(filename):
        response = site.http.post("/v1/documents", files={"file": (filename, content)}, data={"tier": "fast"})
        return get_job(uuid_of(run(site, response.json()["job_id"])["job_id"]))

    content = pdf(2)
    old = upload(name)
    work = [old.document.raw_sha256, extension, "fast", {}, site.world.services.settings.base_url, old.tenant]
    old_key = sha256(json.dumps(work, sort_keys=True, separators=(",", ":")).encode()).hexdigest()
    mark_as_old(old_key)
    upgrade_old_work_keys(site.world.services)
    assert [upload(filename).reused_from for filename in (name, "a.pdf")] == [old.job_id] * 2
    assert billed(site) == 2


def test_a_fallback_keeps_the_paid_pages_and_its_own_are_never_copied(site):
    content = pdf(4)
    run(site, select(site, content, "1-2"))
    settings = site.world.services.settings.model_copy(update={"on_budget_exhausted": OnExhausted.LOCAL})
    site.world.services = replace(site.world.services, settings=settings)
    daily_budget(site, 0)
    assert provenances(site, run(site, submit(site, content))["job_id"]) == ["cached"] * 2 + ["mock"] * 2
    daily_budget(site, None)
    assert provenances(site, run(site, submit(site, content))["job_id"]) == ["cached"] * 2 + ["real"] * 2
