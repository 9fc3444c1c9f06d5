"""`split`: a document is parsed in ranges as the budget allows."""

import pytest

from domain.job.states import JobState
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.storage.usage import used_bytes
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, next_day, page_numbers, partial_files, result, retry, run, submit
from tests.support.provider.proxy import PARSE
from tests.support.provider.scenarios import advance
from tests.support.provider.simulator_control import body_of, make_pdf
from tests.support.samples.mixed_pdfs import mixed_pdf


def test_a_document_above_the_daily_budget_is_parsed_over_several_days(site, asked):
    daily_budget(site, 10)
    assert run(site, submit(site, 25))["reason"] == "over_a_whole_window"
    job_id = submit(site, 25, split="true")
    job = run(site, job_id)
    assert (job["state"], job["pages"], job["parsed_pages"], job["remaining_pages"]) == ("deferred", 25, 10, "11-25")
    partial = result(site, job_id)
    assert (len(partial["pages"]), partial["truncated"]) == (10, True)
    assert "11-25" in partial["warnings"][0]
    for _ in range(2):
        next_day(site)
        job = run(site, job_id)
    assert (job["state"], job["credits"], job["truncated"], job["warnings"]) == ("completed", 25, False, [])
    assert asked == ["1-10", "11-20", "21-25"]
    pages = result(site, job_id)["pages"]
    assert [(body_of(page["text"]), page["provenance"]) for page in pages] == [
        (f"This is page {number}.", "real") for number in range(1, 26)
    ]
    assert site.world.stats()["credits_billed"] == 25
    assert partial_files(site) == []


def test_a_split_job_does_not_take_scraps_of_budget(site, asked):
    daily_budget(site, 40)
    run(site, submit(site, 37))
    assert run(site, submit(site, 50, split="true"))["parsed_pages"] is None
    assert asked == [37]


def test_a_split_job_leaves_budget_for_jobs_that_wait(site, asked):
    daily_budget(site, 20)
    big = submit(site, 100, split="true")
    run(site, big)
    small = submit(site, 8)
    assert run(site, small)["state"] == "deferred"
    next_day(site)
    assert run(site, small)["state"] == "completed"
    assert run(site, big)["parsed_pages"] >= 30


def test_a_cancelled_job_keeps_its_pages_and_its_retry_pays_for_the_rest(site, asked):
    daily_budget(site, 4)
    job_id = submit(site, 7, split="true")
    run(site, job_id)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    assert page_numbers(site, job_id) == [1, 2, 3, 4]
    daily_budget(site, None)
    assert run(site, retry(site, job_id))["credits"] == 3
    assert (asked, page_numbers(site, job_id), partial_files(site)) == (["1-4", "5-7"], [*range(1, 8)], [])
    files = [path for path in (site.folder / "store").rglob("*") if path.is_file()]
    assert used_bytes("default") == sum(path.stat().st_size for path in files)


def test_a_failed_range_leaves_the_earlier_ones_readable(site, asked):
    daily_budget(site, 4)
    job_id = submit(site, 7, split="true")
    run(site, job_id)
    site.world.faults(job_fails=1)
    next_day(site)
    assert (run(site, job_id)["state"], page_numbers(site, job_id)) == ("failed", [1, 2, 3, 4])
    site.world.faults(job_fails=0)
    advance(site.world, seconds=6)  # The failed range keeps its reservation until its bill of 0 is confirmed.
    assert run(site, retry(site, job_id))["state"] == "completed"
    assert asked == ["1-4", "5-7", "5-7"]


def test_a_range_of_blank_pages_does_not_end_the_job(site):
    daily_budget(site, 2)
    content = make_pdf(site.folder / "gaps.pdf", ["One.", "Two.", None, None, "Five."]).read_bytes()
    job_id = submit(site, content, split="true")
    run(site, job_id)
    next_day(site)
    job = run(site, job_id)
    assert (job["state"], job["failed_pages"], job["parsed_pages"]) == ("completed", [3, 4], 5)


def test_a_duplicate_waits_for_a_split_job_and_copies_its_result(site, asked):
    daily_budget(site, 4)
    first = submit(site, pdf(7), split="true")
    run(site, first)
    second = submit(
        site, (site.folder / "store" / get_job(uuid_of(first)).document.raw_path).read_bytes(), split="true"
    )
    site.world.drain()
    next_day(site)
    run(site, first)
    assert site.wait(second).state == JobState.COMPLETED
    assert {page["provenance"] for page in result(site, second)["pages"]} == {"cached"}
    assert asked == ["1-4", "5-7"]


def test_a_duplicate_of_a_cancelled_job_pays_only_for_the_rest(site, asked):
    daily_budget(site, 4)
    content = pdf(7)
    first = submit(site, content, split="true")
    run(site, first)
    site.http.post(f"/v1/documents/{first}/cancel").raise_for_status()
    daily_budget(site, None)
    job = run(site, submit(site, content))
    assert (job["credits"], job["parsed_pages"], job["provenance"], asked) == (3, 7, "mixed", ["1-4", "5-7"])


def test_deletion_removes_every_range_here_and_at_the_provider(site, hooks):
    daily_budget(site, 2)
    job_id = submit(site, 7, split="true")
    run(site, job_id)
    next_day(site)
    run(site, job_id)
    assert len(partial_files(site)) == 6
    deleted = []
    hooks.on_request = lambda exchange: deleted.append(exchange.path) if exchange.method == "DELETE" else None
    site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
    site.world.drain()
    assert (partial_files(site), used_bytes("default")) == ([], 0)
    assert len({path for path in deleted if path.startswith(PARSE)}) == 2


def test_redo_pays_only_for_the_fallback_pages(site, asked):
    daily_budget(site, 12)
    job_id = submit(site, 7, tier="cost_effective", split="true")
    run(site, job_id)
    site.world.mode = Mode.LOCAL
    next_day(site)
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["fallback_pages"]) == ("completed", "mixed", "5-7")
    assert [page["provenance"] for page in result(site, job_id)["pages"]] == ["real"] * 4 + ["mock"] * 3
    assert page_numbers(site, job_id, "items") == [*range(1, 8)]
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    redo = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin).raise_for_status().json()
    assert (redo["pages"], redo["credits"]) == (3, 9)
    redone = run(site, redo["jobs"][0]["job_id"])
    assert redone["provenance"] == "real"
    rows = site.http.get("/v1/usage?by=provenance").json()["rows"]
    assert {row["key"]: row["pages"] for row in rows if row["pages"]} == {"real": redone["parsed_pages"]}
    assert (asked, result(site, job_id)["provenance"]) == (["1-4", "5-7"], "real")


@pytest.mark.parametrize(("last_page", "state"), [("p", "completed"), ("S", "failed")])
def test_the_share_of_pages_that_may_fail_refers_to_the_whole_document(site, last_page, state):
    daily_budget(site, 10)
    job_id = submit(site, mixed_pdf("S" + "p" * 18 + last_page), split="true")  # The simulator fails a scan.
    assert run(site, job_id)["state"] == "deferred"
    next_day(site)
    job = run(site, job_id)
    assert (job["state"], job["failed_pages"]) == (state, [1])


def test_a_page_that_the_local_parser_failed_on_points_to_redo(site):
    site.world.mode = Mode.LOCAL
    job = run(site, submit(site, mixed_pdf("pS")))
    assert job["failed_pages"] == [2]
    assert "jobs redo" in job["warnings"][0]
    assert "pay" not in job["warnings"][0]


def test_a_spreadsheet_is_never_split(site, asked):
    daily_budget(site, 2)
    rows = "".join(f"{number},a,b,c\n" for number in range(2000)).encode()
    assert run(site, submit(site, rows, "table.csv", split="true"))["reason"] == "over_a_whole_window"
    assert asked == []


def test_quote_and_validation(site):
    daily_budget(site, 10)
    quote = {"pages": 25, "tier": "fast"}
    assert site.http.post("/v1/quote", json=quote).json()["starts_at"] == "never"
    split = site.http.post("/v1/quote", json={**quote, "split": True}).json()
    assert (split["fits"], split["credits"]) == (True, 25)
    assert "page ranges" in split["files"][0]["reason"]
    refused = site.http.post("/v1/documents", files={"file": ("a.pdf", pdf(1))}, data={"split": "maybe"})
    assert (refused.status_code, "split" in refused.json()["detail"]) == (422, True)
