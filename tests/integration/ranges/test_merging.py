"""Ranges merge into one result with their items and files, and a retry replaces only the pages that failed."""

import json

import pytest

from actors.results.parts import store_part
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.page_sets import PageSet
from domain.job.parts import Part
from domain.job.states import Provenance
from models.jobs.snapshot import get_snapshot
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, next_day, page_numbers, result, retry, run, submit
from tests.support.provider.complete_results import RICH, snapshot
from tests.support.serving_site import changing_results

OPTIONS = {name: value for name, value in RICH.items() if name != "tier"}


def in_two_ranges(site, content, credits):
    daily_budget(site, credits)
    job_id = submit(site, content, tier=RICH["tier"], options=OPTIONS, split="true")
    assert run(site, job_id)["parsed_pages"] == 2
    next_day(site)
    assert run(site, job_id)["state"] == "completed"
    return job_id


def test_the_sdk_sees_the_same_result_as_for_a_document_parsed_whole(site):
    content = pdf(4)
    whole_id = submit(site, content, tier=RICH["tier"], options=OPTIONS | {"disable_cache": True})
    half = run(site, whole_id)["estimate_credits"] // 2
    next_day(site)
    merged_id = in_two_ranges(site, content, half)
    whole, merged = (snapshot(site.sdk, job_id)["every expansion"] for job_id in (whole_id, merged_id))
    for name in ("markdown", "text", "items", "forms", "markdown_full", "text_full", "images_content_metadata"):
        assert merged[name] == whole[name], name
    assert merged["metadata"]["pages"] == whole["metadata"]["pages"]
    files, expected = merged["result_content_metadata"], whole["result_content_metadata"]
    for name in expected.keys() - {"xlsx", "outputPDF", "metadata"}:
        assert files[name] == expected[name], name
    assert {"outputPDF", "outputPDF_from_page_3"} <= files.keys()
    reader = site.http.get(f"/api/parsing/job/{merged_id}/result/json").raise_for_status().json()
    assert [len(page["images"]) for page in reader["pages"]] == [3] * 4
    assert reader["job_metadata"]["job_pages"] == 4


def test_images_with_the_same_name_stay_apart_and_linked(site, hooks):
    def number_from_one(payload):
        text = json.dumps(payload).replace("(page_3_figure_1.png)", "(page_1_figure_1.png)")
        payload.update(json.loads(text.replace('"page_3_figure_1.png"', '"page_1_figure_1.png"')))

    hooks.on_response = changing_results(number_from_one)
    job_id = in_two_ranges(site, pdf(4), 2 * site.http.post("/v1/quote", json=_quote()).json()["credits"])
    links = [page["markdown"].rpartition("(")[2].rstrip(")") for page in result(site, job_id)["pages"]]
    images = {site.http.get(f"/v1/documents/{job_id}/artifacts/{name}").raise_for_status().content for name in links}
    assert len(images) == 4
    assert links[2] in json.dumps(result(site, job_id, "items")["pages"][2])


def _quote():
    return {"pages": 1, "tier": RICH["tier"], "options": OPTIONS}


def test_a_lost_result_is_fetched_again_range_by_range(site):
    job_id = in_two_ranges(site, pdf(4), 2 * site.http.post("/v1/quote", json=_quote()).json()["credits"])
    site.archive_file().unlink()
    assert site.http.get(f"/v1/documents/{job_id}/result?format=items").status_code != 200
    site.world.drain()
    assert page_numbers(site, job_id, "items") == [1, 2, 3, 4]


def test_a_retry_pays_only_for_the_failed_pages(site, hooks, asked):
    def fail_two(payload):
        for name in ("markdown", "items"):
            for index in (1, 3):
                payload[name]["pages"][index] = {"page_number": index + 1, "success": False, "error": "Unreadable."}

    hooks.on_response = changing_results(
        lambda payload: fail_two(payload) if len(asked) == 1 and payload.get("items") else None
    )
    job_id = submit(site, 5, tier="cost_effective")
    assert run(site, job_id)["failed_pages"] == [2, 4]
    again = retry(site, job_id)
    assert "Retry the job" in run(site, job_id)["warnings"][0]
    job = run(site, again)
    assert run(site, job_id)["warnings"] == ["2 pages failed to parse. A later job has replaced this result."]
    assert (job["failed_pages"], job["credits"], job["parsed_pages"], asked) == ([], 6, 5, [5, "2,4"])
    assert [page["success"] for page in result(site, job_id, "items")["pages"]] == [True] * 5
    assert retry(site, job_id) == again
    assert site.http.post(f"/v1/documents/{again}/retry").status_code == 409


@pytest.mark.parametrize(("local", "ranges", "provenance"), [([1, 3], ["2,4"], "mixed"), ([1, 2, 3, 4], [], "local")])
def test_kept_pages_are_free_and_every_page_has_its_reason(site, asked, local, ranges, provenance):
    job_id = submit(site, 4, tier="cost_effective")
    pages = tuple(
        ParsedPage(number, "Easy.", "Easy.", provenance=Provenance.ROUTED, reason="prose") for number in local
    )
    rest, job = PageSet.parse("1-4") - PageSet.of(local), get_snapshot(uuid_of(job_id))
    reasons = dict.fromkeys(rest, "table")
    part = Part(
        parsed=ParsedDocument(pages), provenance=Provenance.ROUTED, why="routed", remaining=rest, reasons=reasons
    )
    store_part(site.world.services, job, part)
    job = run(site, job_id)
    assert (job["state"], job["provenance"], job["truncated"], asked) == ("completed", provenance, False, ranges)
    assert [(page["provenance"], page["reason"]) for page in result(site, job_id)["pages"]] == [
        ("local", "prose") if number in local else ("real", "table") for number in range(1, 5)
    ]
    assert page_numbers(site, job_id, "items") == [1, 2, 3, 4]
