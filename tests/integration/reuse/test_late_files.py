"""Pages are copied while their result's files are still to arrive, and each job then gets its own pages' files."""

import json

import pytest

from actors.results import fetch
from tests.support.money import pdf
from tests.support.page_ranges import billed, run, select, submit
from tests.support.provider.scenarios import advance

OPTIONS = {"output_options": {"additional_outputs": ["word_bbox", "stripped_md"]}}


@pytest.fixture
def content(site, monkeypatch):
    """A document whose result is stored without its files."""
    monkeypatch.setattr(fetch, "MAX_DOWNLOAD_FAILURES", 0)  # only to save time
    content = pdf(6)
    site.world.faults(**{"download-fails": 1})
    assert run(site, submit(site, content, tier="cost_effective", options=OPTIONS))["warnings"]
    return content


def pages_in_files(site, job_id):
    base = f"/v1/documents/{job_id}/artifacts"
    words = site.http.get(f"{base}/raw_words.jsonl").raise_for_status().text.splitlines()
    stripped = site.http.get(f"{base}/stripped_markdown.json").raise_for_status().json()["pages"]
    return sorted({json.loads(word)["page_number"] for word in words}), [page["page_number"] for page in stripped]


def test_a_page_that_is_selected_meanwhile_is_free_and_so_are_later_ones(site, content):
    meanwhile = run(site, select(site, content, "2", OPTIONS, tier="cost_effective"))
    assert (meanwhile["state"], len(meanwhile["warnings"])) == ("completed", 1)
    site.world.faults(**{"download-fails": 0})
    advance(site.world, rounds=3, seconds=10)

    afterwards = run(site, select(site, content, "3-6", OPTIONS, tier="cost_effective"))

    assert billed(site) == 18
    assert run(site, meanwhile["job_id"])["warnings"] == afterwards["warnings"] == []
    assert pages_in_files(site, meanwhile["job_id"]) == ([2], [2])
    assert pages_in_files(site, afterwards["job_id"]) == ([3, 4, 5, 6], [3, 4, 5, 6])


@pytest.mark.slow
@pytest.mark.parametrize(("have_arrived", "calls"), [(True, 1), (False, 2)])
def test_a_result_is_copied_after_two_days_only_if_its_files_have_arrived(site, content, asked, have_arrived, calls):
    site.world.faults(**{"download-fails": 0 if have_arrived else 1})
    advance(site.world, days=3)
    run(site, submit(site, content, tier="cost_effective", options=OPTIONS))
    assert len(asked) == calls
