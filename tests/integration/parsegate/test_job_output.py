"""What a person reads about a job on the command line."""

import json
import re

import pytest

from models.admin.tokens import TokenScope
from tests.support.commands.in_process import run as command
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of


@pytest.fixture
def site(simulator, tmp_path, monkeypatch):
    monkeypatch.delenv("COLUMNS", raising=False)  # A narrow table has shortened ids.
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="local") as built:
        built.sdk.api_key = built.gateway.token(TokenScope.ADMIN)
        built.http.headers["Authorization"] = f"Bearer {built.sdk.api_key}"
        yield built


@pytest.fixture
def local_jobs(site):
    """A job for each use of the local parser, by its label."""
    daily_budget(site, 0)
    return {
        "routed": run(site, submit(site, mixed_pdf("p"), routing="auto")),
        "local mode": run(site, submit(site, 2, mode="mock")),
        "fallback": run(site, submit(site, 3)),
    }


def rows_of(site, *arguments):
    """The cells of each printed line, by its first cell."""
    lines = command(site, *arguments).stdout.splitlines()
    rows = [re.split(" {2,}", line.strip()) for line in lines if line.strip()]
    return {first: others for first, *others in rows}


def test_each_use_of_the_local_parser_has_one_label(site, local_jobs):
    listed = rows_of(site, "jobs", "list")
    for label, job in local_jobs.items():
        [shown] = rows_of(site, "jobs", "show", job["job_id"])["provenance"]
        assert shown.removesuffix(" (simulated)") == label
        assert shown in listed[job["job_id"]]


def test_usage_has_labels_in_its_table_and_codes_in_json(site, local_jobs):
    table = rows_of(site, "usage", "--by", "provenance")
    report = json.loads(command(site, "usage", "--by", "provenance", "--json").stdout)

    assert (table["routed"][0], table["local mode or fallback"][0]) == ("1", "2")
    assert {row["key"]: row["documents"] for row in report["rows"]} == {"local": 1, "mock": 2}


def test_a_redo_of_local_results_leaves_out_routed_ones(site, local_jobs):
    quote = json.loads(command(site, "jobs", "redo", "--upload-local", "--since", "1d", "--dry-run", "--json").stdout)

    expected = {local_jobs[label]["document_id"] for label in ("local mode", "fallback")}
    assert {file["document_id"] for file in quote["files"]} == expected


def test_show_begins_with_the_outcome_and_leaves_out_empty_fields(site):
    daily_budget(site, 1)
    job = run(site, submit(site, 4, mode="real"))

    shown = rows_of(site, "jobs", "show", job["job_id"])

    assert list(shown)[:6] == ["state", "credits", "usd", "reason", "message", "job_id"]
    assert (shown["credits"], shown["uploaded"]) == (["0"], ["False"])
    assert "4 pages" in shown["message"][0]
    assert shown.keys().isdisjoint({"provenance", "user_name", "tags", "metadata"})
    assert shown.keys() >= {name for name, value in job.items() if value}
