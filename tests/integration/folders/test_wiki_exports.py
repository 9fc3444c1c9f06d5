"""What the commands do with MHTML under the name of a Word file, and with a truncated result of its source."""

import json
from pathlib import Path

import pytest

from tests.integration.folders.history import start_spending
from tests.support.samples.encoded_text import BASE64, PNG, WORDS, priced_as_ordinary_text, wiki_export

RAW_SOURCE = BASE64[:20].decode()
PARSE = ("parse", "in", "-o", "out")
TWO_PAGES_CREDITS = 6


@pytest.fixture(autouse=True)
def export(site, history, tmp_path):
    start_spending(site)
    Path("in").mkdir(exist_ok=True)
    Path("in/a.doc").write_bytes(wiki_export(f"{WORDS} {tmp_path.name}"))


def run_for_free(site, *arguments, status=0):
    before = len(site.provider_jobs())
    outcome = site.run(*arguments)
    assert (outcome.status, outcome.price, outcome.cost) == (status, 0, 0), outcome.output
    assert len(site.provider_jobs()) == before
    return outcome.output


def leave_truncated_result(site):
    with priced_as_ordinary_text(), site.budget_only_today(TWO_PAGES_CREDITS):
        assert "truncated" in site.run(*PARSE).output
    return Path("out/a.md").read_text()


def test_it_is_quoted_and_parsed_for_free(site):
    assert json.loads(run_for_free(site, "quote", "in", "--offline", "--json"))["left_out"]
    run_for_free(site, *PARSE)
    assert WORDS in Path("out/a.md").read_text()
    assert RAW_SOURCE not in Path("out/a.md").read_text()


@pytest.mark.parametrize("flags", [[], ["--retry-failed"], ["--mode", "local"]], ids=str)
def test_the_warning_of_its_picture_causes_no_further_job(site, tmp_path, flags):
    Path("in/a.doc").write_bytes(wiki_export(f"{WORDS} {tmp_path.name}", PNG))
    assert "Pictures were not read" in run_for_free(site, *PARSE, *flags)
    jobs = [job["job_id"] for job in site.jobs()]

    run_for_free(site, *PARSE, *flags)
    assert [job["job_id"] for job in site.jobs()] == jobs


@pytest.mark.parametrize("flags", [[], ["--retry-failed"], ["--format", "json"]], ids=str)
def test_the_rest_of_its_source_is_not_bought(site, flags):
    result = leave_truncated_result(site)
    dry_run = run_for_free(site, *PARSE, "--dry-run", *flags)
    output = run_for_free(site, *PARSE, *flags, status=1)

    assert Path("out/a.md").read_text() == result
    assert "new output folder" in dry_run
    assert "new output folder" in output
    assert "run this again" not in output


@pytest.mark.parametrize("flags", [[], ["--mode", "local"]], ids=str)
def test_a_new_output_folder_gives_the_text_for_free(site, flags):
    leave_truncated_result(site)
    run_for_free(site, "parse", "in/a.doc", "-o", "new", *flags)
    assert WORDS in Path("new/a.md").read_text()
    assert RAW_SOURCE not in Path("new/a.md").read_text()


def test_the_mode_real_buys_the_rest(site):
    result = leave_truncated_result(site)
    assert site.run(*PARSE, "--mode", "real").cost > 0
    assert len(Path("out/a.md").read_text()) > len(result)


def test_the_rest_of_an_ordinary_text_is_bought(site):
    Path("in/a.doc").rename("in/a.txt")
    leave_truncated_result(site)
    with site.budget(0):
        waiting = site.run(*PARSE, "--json")
    assert (waiting.status, waiting.lines[0]["missing_pages"]) == (1, [3])

    whole = site.run(*PARSE, "--json")
    assert (whole.status, whole.lines[0]["missing_pages"], whole.lines[0]["provenance"]) == (0, [], "real")
    assert whole.cost > 0


def test_a_waiting_retry_of_an_earlier_run_is_withdrawn(site):
    leave_truncated_result(site)
    with site.budget(0):
        site.run(*PARSE, "--mode", "real")
        assert site.jobs()[0]["state"] == "deferred"
        run_for_free(site, *PARSE, status=1)
        assert site.jobs()[0]["state"] == "cancelled"
    run_for_free(site, *PARSE, status=1)


def test_a_waiting_retry_that_a_person_asked_for_goes_on(site):
    leave_truncated_result(site)
    with site.budget(0):
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/retry").raise_for_status()
        site.run(*PARSE)
        assert site.jobs()[0]["state"] == "deferred"
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel").raise_for_status()


def test_a_withdrawn_job_of_an_earlier_release_is_parsed_for_free(site):
    with priced_as_ordinary_text(), site.budget(0):
        site.run(*PARSE)
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel").raise_for_status()
    run_for_free(site, *PARSE)
    assert RAW_SOURCE not in Path("out/a.md").read_text()
