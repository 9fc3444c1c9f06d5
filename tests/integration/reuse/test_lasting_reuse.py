"""A page is reused for as long as any result with it is stored, and the newest parse wins."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from domain.job.states import JobState
from domain.job.submission import result_paths
from models.admin.tokens import TokenScope
from models.db.database import database
from models.jobs import duplicates
from models.jobs.records import get_job
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, page_numbers, result, retry, run, select, submit
from tests.support.provider.changed_pages import number_from_one
from tests.support.provider.simulator_control import body_of
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import changing_results

NEW_PARSE = {"disable_cache": True}


def later(site, **period):
    site.world.ahead += timedelta(**period)


def reuse_for(site, **period):
    seconds = int(timedelta(**period).total_seconds())
    settings = site.world.services.settings.model_copy(update={"reuse_seconds": seconds})
    site.world.services = replace(site.world.services, settings=settings)


def delete(site, job):
    site.http.delete(f"/v1/documents/{job['job_id']}").raise_for_status()
    site.world.drain()


def failing_page_two(asked, *, calls):
    def fail(payload):
        if len(asked) <= calls and payload.get("items"):
            for name in ("markdown", "items"):
                pages = payload[name]["pages"]
                failure = {"page_number": 2, "success": False, "error": "Unreadable."}
                pages[:] = [failure if page["page_number"] == 2 else page for page in pages]

    return changing_results(fail)


def test_a_result_is_reused_a_year_later_and_says_when_it_was_parsed(site, asked):
    content = pdf(3)
    first = run(site, submit(site, content))
    later(site, days=365)
    again = run(site, submit(site, content))
    assert (again["credits"], again["reused_from"], asked) == (0, first["job_id"], [3])
    assert again["parsed_at"] == first["parsed_at"]
    created_at, parsed_at, finished_at = (first[name] for name in ("created_at", "parsed_at", "finished_at"))
    assert datetime.fromisoformat(created_at) <= datetime.fromisoformat(parsed_at)
    assert datetime.fromisoformat(parsed_at) <= datetime.fromisoformat(finished_at)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["book.pdf", "notes.txt", "table.csv"])
def test_a_copy_is_a_source_once_its_original_is_deleted(site, asked, name):
    content = pdf(3) if name.endswith("pdf") else b"a,b\n1,2\n"
    original = run(site, submit(site, content, name))
    copy = run(site, submit(site, content, name))
    delete(site, original)
    third = run(site, submit(site, content, name))
    assert (third["reused_from"], third["parsed_at"], len(asked)) == (copy["job_id"], original["parsed_at"], 1)
    for job in (copy, third):
        delete(site, job)
    run(site, submit(site, content, name))
    assert len(asked) == 2


def test_a_routed_copy_offers_its_hard_pages_and_no_local_ones(site, asked):
    content = mixed_pdf("pTp")
    original = run(site, submit(site, content, tier="agentic", routing="auto"))
    run(site, submit(site, content, tier="agentic", routing="auto"))
    delete(site, original)
    job = run(site, submit(site, content, tier="agentic"))
    assert (job["local_pages"], asked) == (0, ["2", "1,3"])


def test_a_lost_original_is_replaced_by_its_copy(site, asked):
    content = pdf(2)
    original = run(site, submit(site, content))
    copy = run(site, submit(site, content))
    site.world.services.store.delete(result_paths(original["parsed_path"]).pages)
    assert (run(site, submit(site, content))["reused_from"], asked) == (copy["job_id"], [2])


def test_a_lost_result_is_offered_again_once_it_is_restored(site, asked):
    content = pdf(2)
    original = run(site, submit(site, content))
    site.world.services.store.delete(result_paths(original["parsed_path"]).pages)
    delete(site, run(site, select(site, content, "1")))
    assert site.http.get(f"/v1/documents/{original['job_id']}/result?format=json").status_code != 200
    site.world.drain()
    assert (run(site, select(site, content, "2"))["credits"], asked) == (0, [2, "1"])


def test_a_failed_page_is_copied_for_two_days_and_its_neighbours_for_good(site, hooks, asked):
    hooks.on_response = failing_page_two(asked, calls=1)
    content = pdf(3)
    run(site, submit(site, content, tier="cost_effective"))
    later(site, hours=47)
    assert run(site, submit(site, content, tier="cost_effective"))["failed_pages"] == [2]
    later(site, hours=2)
    assert (run(site, submit(site, content, tier="cost_effective"))["failed_pages"], asked) == ([], [3, "2"])


def test_a_reuse_period_counts_from_the_parse_and_the_newest_parse_wins(site, asked):
    reuse_for(site, hours=10)
    content = pdf(2)
    run(site, submit(site, content))
    later(site, hours=6)
    run(site, submit(site, content))
    later(site, hours=6)
    newest = run(site, select(site, content, "2"))
    assert asked == [2, "2"]
    reuse_for(site, days=30)
    assert run(site, submit(site, content))["copied_from"][0] == newest["job_id"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_disable_cache_retires_the_older_parse_and_shares_nothing(site, asked, is_deleted):
    content = pdf(2)
    for _ in range(2):
        run(site, submit(site, content))
    fresh = run(site, submit(site, content, options=NEW_PARSE))
    if is_deleted:
        delete(site, fresh)
    after = run(site, submit(site, content))
    assert (after["copied_from"], asked) == ([], [2, 2, 2])
    assert run(site, submit(site, content))["reused_from"] == after["job_id"]


@pytest.mark.slow
@pytest.mark.parametrize(("ordinary", "fresh"), [("auto", "provider"), ("provider", "auto")])
def test_a_retired_parse_does_not_come_back_from_the_providers_cache(site, ordinary, fresh):
    content = mixed_pdf("pTp")
    first = run(site, submit(site, content, tier="agentic", routing=ordinary))
    run(site, submit(site, content, tier="agentic", options=NEW_PARSE, routing=fresh))
    after = [run(site, submit(site, content, tier="agentic", routing=ordinary)) for _ in range(2)]
    assert [job["credits"] for job in after] == [first["credits"], 0]


def test_disable_cache_retires_only_its_own_pages_and_its_own_tenants(site, asked):
    content = pdf(3)
    run(site, submit(site, content))
    site.gateway.client(tenant="other")
    run(site, submit(site, content, options=NEW_PARSE))
    site.gateway.client()
    run(site, select(site, content, "2", NEW_PARSE))
    run(site, submit(site, content))
    assert asked == [3, 3, "2", "2"]


def test_a_parse_stays_retired_after_a_newer_one_of_the_same_selection(site, asked):
    content = pdf(3)
    undivided = {"output_options": {"markdown": {"tables": {"merge_continued_tables": True}}}}
    run(site, submit(site, content, options=undivided))
    for options in (undivided | NEW_PARSE, undivided):
        run(site, select(site, content, "2", options))
    run(site, submit(site, content, options=undivided))
    assert asked == [3, "2", "2", "2"]


def test_disable_cache_retires_a_parse_that_came_while_it_waited(site, asked):
    content = pdf(3)
    daily_budget(site, 3)
    run(site, submit(site, 1))
    waiting = submit(site, content, options=NEW_PARSE)
    assert run(site, waiting)["state"] == "deferred"
    run(site, select(site, content, "1"))
    daily_budget(site, None)
    run(site, waiting)
    assert run(site, select(site, content, "1"))["copied_from"] == []


def test_disable_cache_retires_the_result_of_a_cancelled_job(site, asked):
    content = pdf(2)
    first = submit(site, content)
    site.world.run_until(get_job(uuid_of(first)), JobState.PARSING)
    site.world.wait_for_provider_completion()
    site.http.post(f"/v1/documents/{first}/cancel").raise_for_status()
    run(site, submit(site, content, options=NEW_PARSE))
    run(site, submit(site, content))
    assert asked == [2, 2, 2]


def test_disable_cache_as_the_text_false_is_an_ordinary_request(site, asked):
    content = pdf(2)
    for options in ({}, {"disable_cache": "false"}, {}):
        run(site, submit(site, content, options=options))
    assert asked == [2]


def test_a_local_parse_with_disable_cache_retires_nothing(site, asked):
    content = pdf(2)
    run(site, submit(site, content))
    site.gateway.client(TokenScope.ADMIN)
    run(site, submit(site, content, options=NEW_PARSE, mode="mock"))
    assert (run(site, submit(site, content))["credits"], asked) == (0, [2])


def test_names_that_an_auto_mode_rule_tells_apart_share_nothing(site, asked):
    rule = {"filename_match_glob": "invoice*", "parsing_conf": {"tier": "agentic"}}
    options = {"processing_options": {"auto_mode_configuration": [rule]}}
    content = pdf(1)
    names = ["invoice-1.pdf", "letter.pdf", "invoice-2.pdf", "memo.pdf"]
    jobs = [run(site, submit(site, content, name, "cost_effective", options)) for name in names]
    assert [job["reused_from"] for job in jobs] == [None, None, jobs[0]["job_id"], jobs[1]["job_id"]]


def test_pages_stay_reusable_after_a_retry_on_another_tier(site, hooks, asked):
    hooks.on_response = failing_page_two(asked, calls=1)
    content = pdf(3)
    first = run(site, submit(site, content, tier="cost_effective"))["job_id"]
    again = site.http.post(f"/v1/documents/{first}/retry", json={"tier": "agentic"}).raise_for_status().json()
    run(site, again["job_id"])
    job = run(site, submit(site, content, tier="cost_effective"))
    assert (job["credits"], job["failed_pages"], asked) == (3, [], [3, "2", "2"])


def test_a_retry_names_the_jobs_that_its_pages_were_copied_from(site):
    content = pdf(6)
    source = run(site, select(site, content, "1-2"))
    daily_budget(site, 3)
    waiting = submit(site, content, split="true")
    run(site, waiting)
    site.http.post(f"/v1/documents/{waiting}/cancel").raise_for_status()
    daily_budget(site, None)
    job = run(site, retry(site, waiting))
    assert (job["copied_from"], job["parsed_at"]) == ([source["job_id"]], source["parsed_at"])


def test_a_selection_that_the_provider_numbers_from_one_gets_the_documents_numbers(site, hooks, asked):
    hooks.on_response = changing_results(number_from_one)
    content = pdf(5)
    selection = run(site, select(site, content, "2-4", tier="cost_effective"))["job_id"]
    assert page_numbers(site, selection) == page_numbers(site, selection, "items") == [2, 3, 4]
    whole = run(site, submit(site, content, tier="cost_effective"))["job_id"]
    assert asked == ["2-4", "1,5"]
    assert [body_of(page["text"]) for page in result(site, whole)["pages"]] == [
        f"This is page {number}." for number in range(1, 6)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("site", ["sqlite"], indirect=True)
@pytest.mark.parametrize("options", [{}, NEW_PARSE], ids=["copies", "new parses"])
def test_the_lookup_takes_the_same_steps_however_often_a_file_was_submitted(site, options):
    content = pdf(1)
    job = get_job(uuid_of(run(site, submit(site, content))["job_id"]))

    def steps_after(submissions):
        for _ in range(submissions):
            run(site, submit(site, content, options=options))
            run(site, submit(site, 1))
        steps = []
        database.connection().set_progress_handler(lambda: steps.append(None), 1)
        duplicates.find_duplicates(job, site.world.services.settings, site.world.now())
        database.connection().set_progress_handler(None, 1)
        return len(steps)

    few = steps_after(2)
    assert 0 < steps_after(6) <= few * 1.05
