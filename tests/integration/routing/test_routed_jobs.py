"""`routing=auto`: easy pages are parsed locally, and only the others are paid for."""

from dataclasses import replace
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.job.submission import Submission
from domain.settings import Mode, Routing
from models.admin.tokens import TokenScope
from models.jobs.duplicates import job_fingerprint
from models.jobs.records import get_job
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import daily_budget, next_day, page_numbers, partial_files, result, retry, run, submit
from tests.support.routed_jobs import LOCAL, PAID, origins, routed
from tests.support.samples.mixed_pdfs import marker, mixed_pdf


def test_only_hard_pages_are_paid_for(site, asked):
    job_id = routed(site, "pTppT")
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["truncated"], job["warnings"]) == ("completed", "mixed", False, [])
    assert (job["pages"], job["local_pages"], job["credits"], job["saved_credits"]) == (5, 3, 20, 30)
    assert (asked, site.world.stats()["credits_billed"]) == (["2,5"], 20)
    assert origins(site, job_id) == [LOCAL, PAID, LOCAL, LOCAL, PAID]
    assert page_numbers(site, job_id, "items") == [1, 2, 3, 4, 5]
    assert partial_files(site) == []


def test_an_easy_document_needs_no_budget_and_is_not_uploaded(site):
    daily_budget(site, 0)
    job_id = routed(site, "pp", tier="fast")
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["credits"], job["warnings"]) == ("completed", "local", 0, [])
    assert origins(site, job_id) == [LOCAL, LOCAL]
    assert (site.world.stats()["files"], site.world.stats()["jobs_created"]) == (0, 0)
    assert marker(2) in site.sdk.parsing.get(job_id, expand=["markdown"]).markdown.pages[1].markdown


@pytest.mark.parametrize(
    ("ranges", "pages", "paid"), [({"max_pages": 3}, [1, 2, 3], "2"), ({"target_pages": "4-9"}, [4, 5], "5")]
)
def test_only_selected_pages_are_routed(site, asked, ranges, pages, paid):
    job_id = routed(site, "pTppT", options={"page_ranges": ranges})
    assert run(site, job_id)["warnings"] == []
    assert (page_numbers(site, job_id), asked) == (pages, [paid])


def test_a_document_without_easy_pages_keeps_its_reasons(site):
    job_id = routed(site, "TT")
    job = run(site, job_id)
    assert (job["provenance"], job["credits"], job["saved_credits"]) == ("real", 20, 0)
    assert origins(site, job_id) == [PAID, PAID]


def test_local_pages_count_towards_the_share_of_pages_that_may_fail(site):
    job = run(site, routed(site, "p" * 18 + "TS"))  # The simulator fails a page without text.
    assert (job["state"], job["failed_pages"], job["parsed_pages"]) == ("completed", [20], 20)


def test_a_provider_option_switches_routing_off(site, asked):
    job_id = routed(site, "pT", options={"agentic_options": {"custom_prompt": "Translate."}})
    job = run(site, job_id)
    assert (job["provenance"], job["local_pages"], asked) == ("real", 0, [2])
    assert "agentic_options.custom_prompt" in job["routing_note"]
    [listed] = site.http.get("/v1/documents").json()["items"]
    assert (listed["routing"], listed["routing_note"]) == ("auto", job["routing_note"])
    assert origins(site, job_id) == [("real", "provider_option")] * 2


def test_other_files_go_to_the_provider_whole(site):
    text = submit(site, rb"{\rtf1 A note.}", "note.rtf", routing="auto")
    assert (run(site, text)["provenance"], result(site, text)["pages"][0]["reason"]) == ("real", "not_pdf")
    broken = run(site, submit(site, b"%PDF-1.7\nnothing", routing="auto"))
    assert (broken["reason"], get_job(uuid_of(broken["job_id"])).unrouted_reason) == ("PDF_IS_BROKEN", "unreadable")


def test_a_routed_results_local_pages_are_never_copied(site, asked):
    first = routed(site, "pT")
    run(site, first)
    again = run(site, routed(site, "pT"))
    assert (again["reused_from"], again["credits"]) == (first, 0)
    assert origins(site, again["job_id"]) == [LOCAL, ("cached", "table")]
    whole = run(site, submit(site, mixed_pdf("pT"), tier="agentic"))
    assert (whole["provenance"], whole["credits"], asked) == ("mixed", 10, ["2", "1"])
    # After a restore, an unrouted job must not adopt a routed job's provider job either.
    assert job_fingerprint(get_job(uuid_of(first))) != job_fingerprint(get_job(uuid_of(whole["job_id"])))


def test_a_routed_job_copies_a_whole_result_instead_of_paying(site, asked):
    run(site, submit(site, mixed_pdf("pT"), tier="agentic"))
    job = run(site, routed(site, "pT"))
    assert (job["provenance"], job["credits"], asked) == ("cached", 0, [2])


def test_a_waiting_job_reports_no_result_and_its_retry_keeps_the_local_pages(site, asked):
    daily_budget(site, 20)
    run(site, submit(site, 15))
    job_id = routed(site, "pTp")
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["parsed_path"], job["warnings"]) == ("deferred", None, None, [])
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    again = retry(site, job_id)
    assert (run(site, again)["saved_credits"], asked) == (20, [15, "2"])
    assert origins(site, again) == [LOCAL, PAID, LOCAL]


def test_a_split_job_pays_for_its_hard_pages_over_several_days(site, asked):
    daily_budget(site, 20)
    job_id = routed(site, "TpTpT", split="true")
    assert run(site, job_id)["remaining_pages"] == "5"
    assert page_numbers(site, job_id) == [1, 2, 3, 4]
    next_day(site)
    assert (run(site, job_id)["state"], asked) == ("completed", ["1,3", "5"])
    assert origins(site, job_id) == [PAID, LOCAL, PAID, LOCAL, PAID]
    assert site.http.get("/v1/usage").json()["saved_credits"] == 20


def test_a_redo_pays_only_for_the_hard_pages_that_fell_back(site, asked):
    site.world.mode = Mode.LOCAL
    job_id = routed(site, "pTp")
    assert (run(site, job_id)["saved_credits"], origins(site, job_id)) == (0, [LOCAL, ("mock", "table"), LOCAL])
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    redo = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin).raise_for_status().json()
    run(site, redo["jobs"][0]["job_id"])
    assert (asked, origins(site, job_id)) == (["2"], [LOCAL, PAID, LOCAL])


class Crash(BaseException):
    """Stands for the death of the worker."""


@pytest.mark.parametrize("step", ["actors.results.route_pages.store_part", "actors.steps.budget_check.admit_at_once"])
def test_routing_survives_a_crash(site, asked, monkeypatch, step):
    def crash(*arguments, **keywords):
        raise Crash

    job_id = routed(site, "pT")
    with monkeypatch.context() as patch:
        patch.setattr(step, crash)
        with pytest.raises(Crash):
            site.world.drain()
    assert get_job(uuid_of(job_id)).state == JobState.RECEIVED
    next_day(site)
    assert (run(site, job_id)["saved_credits"], asked) == (10, ["2"])
    assert origins(site, job_id) == [LOCAL, PAID]


def test_repeating_a_request_with_another_routing_is_a_conflict(site):
    def status(document_id, **fields):
        data = {"document_id": document_id, **fields}
        return site.http.post("/v1/documents", files={"file": ("a.pdf", mixed_pdf("p"))}, data=data).status_code

    assert [status("a"), status("a", routing="provider"), status("a", routing="auto")] == [202, 202, 409]
    assert [status("b", routing="auto"), status("b", routing="Auto"), status("b")] == [202, 202, 409]
    assert status("c", routing="cheap") == 422


def test_a_message_takes_the_default_and_survives_its_change(site):
    world, path = site.world, site.folder / "inbox" / "report.pdf"
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(mixed_pdf("p"))
    submission, plain = Submission(document_id=uuid4(), source=path.as_uri()), world.services
    world.services = replace(plain, settings=plain.settings.model_copy(update={"routing": Routing.AUTO}))
    job = world.run_until(world.submit(submission))
    assert job.provenance == "local"
    world.services = plain
    assert world.submit(submission).job_id == job.job_id
    assert job.document.request_sha256 == submission.fingerprint()
