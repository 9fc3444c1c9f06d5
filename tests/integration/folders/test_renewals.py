"""After the local parser's version has risen, a run pays for and replaces only what its dry run showed."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.local_version import LOCAL_VERSION
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.integration.folders.history import History
from tests.integration.folders.test_earlier_jobs import PAGE_CREDITS
from tests.support.samples.mixed_pdfs import mixed_pdf

PARSE = ("parse", "in", "-o", "out")
ROUTED = (*PARSE, "--routing", "auto")
LOCAL = (*PARSE, "--mode", "local")
RETRYING = (*ROUTED, "--retry-failed")
NOTHING_NEW = "nothing new to submit"
RESULT = Path("out/a.md")
EDIT = "Corrected by hand."


@pytest.fixture(autouse=True)
def folder(site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    History(site, is_own_server=True)
    Path("in").mkdir()


def in_record(statement, *values):
    with closing(sqlite3.connect("out/.parsegate/manifest.db")) as database, database:
        return database.execute(statement, values).fetchall()


def keep_first_two_pages(parsers, content, *, pages, **_):
    classes = (PageClass(number, PageReason.PLAIN_TEXT if number <= 2 else PageReason.TABLE) for number in pages)
    return ClassifiedPages(tuple(classes), parsers.parse(content, "a.pdf", target_pages="1,2").pages)


def parse_with_earlier_release(site, kinds, arguments=ROUTED):
    """Its routing keeps two pages, even if they have a table."""
    Path("in/a.pdf").write_bytes(mixed_pdf(kinds, uuid4().hex))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "classify", keep_first_two_pages)
        assert site.run(*arguments).status == 0
    Job.update(local_version=LOCAL_VERSION - 1).execute()
    in_record("UPDATE entries SET entry = json_set(entry, '$.local_version', ?)", LOCAL_VERSION - 1)


@pytest.mark.parametrize("has_copy", [False, True])
def test_a_renewal_that_needs_the_provider_is_priced(site, has_copy):
    parse_with_earlier_release(site, "pTT")
    if has_copy:
        shutil.copy("in/a.pdf", "in/b.pdf")
    before = site.billed()
    assert NOTHING_NEW in site.run(*ROUTED, "--dry-run").output
    assert (site.run(*ROUTED).status, site.billed()) == (0, before)

    dry_run = site.run(*RETRYING, "--dry-run")
    outcome = site.run(*RETRYING)

    assert dry_run.price == outcome.cost == site.billed() - before == PAGE_CREDITS
    assert outcome.price == 2 * PAGE_CREDITS  # without routing
    assert NOTHING_NEW in site.run(*RETRYING, "--dry-run").output


def test_a_page_that_was_paid_on_another_tier_does_not_make_a_renewal_free(site):
    agentic = (*ROUTED, "--tier", "agentic")
    parse_with_earlier_release(site, "pT", agentic)
    site.run("parse", "in", "-o", "another", "--routing", "auto")
    before = site.billed()

    assert (site.run(*agentic).status, site.billed()) == (0, before)


@pytest.mark.parametrize("arguments", [ROUTED, RETRYING])
def test_a_dry_run_counts_a_free_renewal(site, arguments):
    parse_with_earlier_release(site, "ppT")
    before = site.billed()

    assert "1 result of an earlier local parser to renew, at no cost" in site.run(*arguments, "--dry-run").output
    assert len(site.jobs()) == 1
    assert "1 parsed." in site.run(*arguments).output
    assert site.billed() == before


@pytest.mark.parametrize(("kinds", "arguments"), [("pp", LOCAL), ("ppT", ROUTED), ("pTT", RETRYING)])
def test_an_edited_result_stays_until_it_is_deleted(site, kinds, arguments):
    parse_with_earlier_release(site, kinds, arguments)
    RESULT.write_text(EDIT)
    record = in_record("SELECT * FROM entries")

    assert NOTHING_NEW in site.run(*arguments, "--dry-run").output
    outcome = site.run(*arguments)

    assert (outcome.status, RESULT.read_text(), len(site.jobs())) == (0, EDIT, 1)
    assert "1 unchanged." in outcome.output
    assert "newer result is available" in outcome.output
    assert in_record("SELECT * FROM entries") == record
    RESULT.unlink()
    assert "1 parsed." in site.run(*arguments).output


def test_an_edited_result_stays_after_another_folder_has_renewed_its_document(site):
    parse_with_earlier_release(site, "ppT")
    site.run("parse", "in", "-o", "another", "--routing", "auto")
    assert "1 result of an earlier local parser" in site.run(*ROUTED, "--dry-run").output
    RESULT.write_text(EDIT)

    assert (site.run(*ROUTED).status, RESULT.read_text()) == (0, EDIT)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (LOCAL, (*LOCAL, "--format", "markdown", "--format", "json")),
        (LOCAL, PARSE),
        (ROUTED, PARSE),
        (ROUTED, (*ROUTED, "--tier", "agentic")),
    ],
)
def test_an_edit_is_still_a_conflict_if_there_is_another_reason_to_parse(site, first, second):
    parse_with_earlier_release(site, "pp", first)
    RESULT.write_text(EDIT)

    assert (site.run(*second).status, RESULT.read_text(), len(site.jobs())) == (1, EDIT, 1)
