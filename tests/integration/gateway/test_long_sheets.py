"""A spreadsheet that the provider would cut is parsed locally, for free."""

import json

import pytest

from domain.job.long_sheets import LONG_SHEET_WARNING
from domain.result.long_pages import LONG_PAGE_WARNING
from domain.settings import Mode
from models.admin.tokens import TokenScope
from parsegate_local.pool import ParserPool
from tests.support.page_ranges import billed, daily_budget, result, run, submit
from tests.support.samples.long_sheets import LAST_ROW, csv_of, sheet_of, sheets_of
from tests.support.serving_site import site_of

LONG = sheet_of(100)
SPLIT_TABLES = {"output_options": {"max_rows_per_table": 30}}


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as site:
        site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
        yield site


def parse(site, content=LONG, name="orders.xlsx", **fields):
    return run(site, submit(site, content, name, **fields))


def quote(site, content=LONG, name="orders.xlsx", options=None, **fields):
    data = {"options": json.dumps(options or {}), **fields}
    return site.http.post("/v1/quote", files={"file": (name, content)}, data=data).raise_for_status().json()


def is_whole(site, job):
    return LAST_ROW in result(site, job["job_id"])["pages"][-1]["text"]


def redo(site, **fields):
    return site.http.post("/v1/redo", json={"provenance": "mock", **fields}).raise_for_status().json()


@pytest.mark.parametrize(
    "fields",
    [{}, {"mode": "hybrid"}, {"mode": "real", "documents_only": "true"}, {"routing": "auto"}, {"split": "true"}],
    ids=str,
)
def test_it_is_whole_and_free_as_quoted_and_needs_no_budget(site, fields):
    daily_budget(site, 0)
    for name, content in {"orders.xlsx": LONG, "orders.csv": csv_of(100), "last.xlsx": sheets_of(1, 100)}.items():
        quoted = quote(site, content, name, **fields)
        assert (quoted["credits"], quoted["saved_credits"], quoted["fits"]) == (0, 0, True)
        assert quoted["files"][0]["kind"] == "long_sheet"

        job = parse(site, content, name, **fields)

        assert is_whole(site, job)
        assert (job["provenance"], job["has_long_sheet"], job["is_fallback"]) == ("mock", True, False)
        assert (job["credits"], job["saved_credits"], job["warnings"]) == (0, 0, [LONG_SHEET_WARNING])
        assert {page["reason"] for page in result(site, job["job_id"])["pages"]} == {"long_sheet"}
    assert site.world.stats()["jobs_created"] == 0
    assert redo(site)["documents"] == 0


def test_a_cut_result_is_not_copied(site):
    cut = parse(site, mode="real")
    assert (is_whole(site, cut), cut["warnings"]) == (False, [LONG_PAGE_WARNING])
    assert "reused_pages" not in quote(site)
    assert is_whole(site, parse(site))
    assert parse(site, mode="real")["provenance"] == "cached"
    assert site.world.stats()["jobs_created"] == 1


@pytest.mark.parametrize(
    ("content", "fields", "whole"),
    [
        (sheet_of(55), {}, True),
        (sheets_of(40, 40, 40), {}, True),
        (LONG, {"options": SPLIT_TABLES}, True),
        (LONG, {"mode": "real"}, False),
        (LONG, {"options": {"page_ranges": {"target_pages": "1"}}}, False),
    ],
    ids=["short", "several short sheets", "max_rows_per_table", "real", "page selection"],
)
def test_other_requests_are_paid_as_quoted(site, content, fields, whole):
    assert quote(site, content, **fields)["credits"] > 0
    job = parse(site, content, **fields)
    assert (job["provenance"], job["has_long_sheet"], is_whole(site, job)) == ("real", False, whole)
    assert job["warnings"] == ([] if whole else [LONG_PAGE_WARNING])


@pytest.mark.parametrize(
    ("name", "content"),
    [("damaged.xlsx", LONG[:-200]), ("old.slk", b"ID;P\n" + b'C;Y1;X1;K"word"\n' * 9000), ("notes.txt", csv_of(100))],
    ids=["damaged", "read only as source", "text"],
)
def test_a_file_in_which_the_local_parser_finds_no_sheet_is_uploaded(site, name, content):
    assert quote(site, content, name)["credits"] > 0
    assert parse(site, content, name)["uploaded"]


def test_a_choice_of_local_mode_gives_no_warning(site):
    job = parse(site, mode="mock")
    assert (is_whole(site, job), job["warnings"]) == (True, [])
    assert redo(site, upload_local=True, job_ids=[job["job_id"]])["documents"] == 0

    retried = site.http.post(f"/v1/documents/{job['job_id']}/retry", json={"upload_local": True}).raise_for_status()
    assert run(site, retried.json()["job_id"])["has_long_sheet"]
    assert billed(site) == 0


def test_a_redo_leaves_out_the_whole_result_of_an_earlier_release(site):
    site.world.mode = Mode.LOCAL
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "has_long_sheet", lambda *_: False)
        parse(site)
        parse(site, sheet_of(5), "short.xlsx")
        parse(site, name="split.xlsx", options=SPLIT_TABLES)
    assert [file["filename"] for file in redo(site, dry_run=True)["files"]] == ["short.xlsx", "split.xlsx"]


def test_the_early_budget_check_lets_it_pass(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        daily_budget(site, 0)
        file = site.sdk.files.create(file=("orders.xlsx", LONG), purpose="parse")
        created = site.sdk.parsing.create(file_id=file.id, tier="agentic", version="latest")
        assert site.wait(created.id).state == "completed"


@pytest.mark.parametrize(("fields", "whole"), [({}, True), ({"hide_headers": "true"}, False)], ids=str)
def test_the_reader_gets_it_whole_unless_it_sets_an_option(site, fields, whole):
    job_id = site.http.post("/api/parsing/upload", files={"file": ("orders.xlsx", LONG)}, data=fields).json()["id"]
    site.wait(job_id)
    markdown = site.http.get(f"/api/parsing/job/{job_id}/result/markdown").raise_for_status().json()["markdown"]
    assert (LAST_ROW in markdown, billed(site) == 0) == (whole, whole)
