"""A job keeps each range as a part of its own, and merges them when it completes."""

import pytest

from actors.transitions import apply
from domain.job import events
from domain.result import parts
from models.jobs.records import get_job
from models.jobs.snapshot import Snapshot, get_snapshot
from models.storage.usage import used_bytes
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, next_day, page_numbers, partial_files, result, retry, run, submit

OPTIONS = {"output_options": {"images_to_save": ["screenshot", "layout"], "additional_outputs": ["word_bbox"]}}


def after_ranges(site, content, ranges, options=OPTIONS):
    """A split job that has stored so many ranges of one page."""
    daily_budget(site, 3)
    job_id = submit(site, content, tier="cost_effective", options=options, split="true")
    run(site, job_id)
    for _ in range(ranges - 1):
        next_day(site)
        job = run(site, job_id)
    assert job["parsed_pages"] == ranges
    return job_id


def everything(site, job_id):
    base = f"/v1/documents/{job_id}"
    listed = site.http.get(f"{base}/artifacts").raise_for_status().json()["artifacts"]
    files = {
        file["name"]: (file["sha256"], site.http.get(f"{base}/artifacts/{file['name']}").raise_for_status().content)
        for file in listed
    }
    pages = {name: result(site, job_id, name)["pages"] for name in ("json", "items")}
    return files, pages, site.http.get(f"{base}/result?format=markdown").raise_for_status().text


def stored_bytes(site):
    return sum(path.stat().st_size for path in (site.folder / "store").rglob("*") if path.is_file())


def test_storing_a_range_leaves_the_earlier_files_alone(site):
    job_id = after_ranges(site, 4, 2)
    earlier = {path: path.stat().st_ino for path in partial_files(site)}
    etag = site.http.get(f"/v1/documents/{job_id}/result").headers["ETag"]
    next_day(site)
    run(site, job_id)
    assert earlier.items() < {path: path.stat().st_ino for path in partial_files(site)}.items()
    assert site.http.get(f"/v1/documents/{job_id}/result").headers["ETag"] != etag
    assert used_bytes("default") == stored_bytes(site)


@pytest.mark.parametrize("max_parts", [2, 16])
def test_a_result_in_parts_reads_like_the_same_pages_parsed_together(site, monkeypatch, max_parts):
    monkeypatch.setattr(parts, "MAX_PARTS", max_parts)
    content = pdf(6)
    job_id = after_ranges(site, content, 5)
    assert len(partial_files(site)) <= 3 * max_parts
    assert used_bytes("default") == stored_bytes(site)
    in_parts = everything(site, job_id)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    options = OPTIONS | {"page_ranges": {"max_pages": 5}, "disable_cache": True}
    together = submit(site, content, tier="cost_effective", options=options)
    run(site, together)
    assert in_parts == everything(site, together)


def test_a_retry_takes_over_every_part(site, asked):
    job_id = after_ranges(site, 5, 3)
    site.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    daily_budget(site, None)
    assert run(site, retry(site, job_id))["state"] == "completed"
    assert (asked, page_numbers(site, job_id, "items")) == (["1", "2", "3", "4-5"], [1, 2, 3, 4, 5])
    assert (partial_files(site), used_bytes("default")) == ([], stored_bytes(site))


@pytest.mark.parametrize("suffix", [".json", ".zip"])
def test_a_damaged_part_costs_no_more_than_its_own_pages(site, asked, suffix):
    job_id = after_ranges(site, 4, 3)
    second = get_job(uuid_of(job_id)).parts[1]["path"]
    (site.folder / "store" / second).with_suffix(suffix).write_text("damaged")
    assert site.http.get(f"/v1/documents/{job_id}/result").status_code == 404
    daily_budget(site, None)
    job = run(site, job_id)
    assert (job["state"], job["truncated"], page_numbers(site, job_id, "items")) == ("completed", False, [1, 2, 3, 4])
    assert asked in (["1", "2", "3", "4"], ["1", "2", "3", "4", "2"])
    assert partial_files(site) == []


def test_a_range_does_not_load_the_attempts_of_earlier_ranges(site, monkeypatch):
    job_id = after_ranges(site, 5, 3)
    assert [attempt.number for attempt in get_snapshot(uuid_of(job_id)).recent] == [3]
    monkeypatch.delattr(Snapshot, "attempts")
    next_day(site)
    assert run(site, job_id)["parsed_pages"] == 4


def test_the_cost_of_an_earlier_range_can_still_be_corrected(site):
    job_id = uuid_of(after_ranges(site, 4, 3))
    first = get_snapshot(job_id).attempts[0]
    event = events.CostCorrected(attempt_id=first.attempt_id, billed=1000, why="corrected", again=True)
    corrected = apply(site.world.services, get_snapshot(job_id), event).snapshot
    for snapshot in (corrected, get_snapshot(job_id)):
        assert ([attempt.billed for attempt in snapshot.attempts], snapshot.job.cost) == ([1000, 3000, 3000], 7000)
