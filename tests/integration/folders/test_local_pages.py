"""What ``parse`` says about local pages, and how it gets them read again without an upload."""

import json
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from uuid import uuid4

import pytest

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from domain.job.local_version import LOCAL_VERSION
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.integration.folders.history import History
from tests.support.commands.earlier_runs import REDO_ALL
from tests.support.samples.local_parsing import scan
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.scans import encoded, scanned_pdf

PARSE = ("parse", "in", "-o", "out", "--format", "json")
LOCAL = ("--mode", "local")
LOCAL_ONLY = ("--tag", "local-only")
RETRY = "--retry-failed"


@pytest.fixture(autouse=True, params=[False, True], ids=["running server", "own server"])
def folder(request, site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    History(site, is_own_server=request.param)
    Path("in").mkdir()
    Path("in/a.pdf").write_bytes(mixed_pdf("ppp", uuid4().hex))


@contextmanager
def killed_on(*numbers):
    """Make the local parser fail these pages, as it does when Tesseract is killed."""
    parse = ParserPool.parse

    def fail(page):
        return ParsedPage(page.page_number, success=False, error="Killed.") if page.page_number in numbers else page

    def parse_and_fail(*arguments, **options):
        parsed = parse(*arguments, **options)
        pages = tuple(map(fail, parsed.pages))
        if options.get("require_text", True) and not any(page.success for page in pages):
            raise DocumentRefused("Killed.", reason="NO_DATA_FOUND_IN_FILE")
        return replace(parsed, pages=pages)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "parse", parse_and_fail)
        yield


def written():
    return json.loads(Path("out/a.json").read_text())


def was_uploaded(site):
    site.finish_jobs()
    return any(job["uploaded"] for job in site.jobs())


def test_a_run_says_once_how_many_pages_ocr_read(site):
    Path("in/b.pdf").write_bytes(scanned_pdf(scan(), scan()))
    Path("in/c.png").write_bytes(encoded(scan()))

    first = site.run("parse", "in", "-o", "out", *LOCAL)
    second = site.run("parse", "in", "-o", "out", *LOCAL)

    assert (first.status, first.output.count("OCR"), "OCR read 3 pages" in first.output) == (0, 1, True)
    assert "OCR" not in second.output


@pytest.mark.parametrize("request_option", [LOCAL, LOCAL_ONLY])
def test_failed_pages_of_a_local_job_are_read_again_on_request(site, request_option):
    command = (*PARSE, *request_option)
    with killed_on(2):
        site.run(*command)
        assert site.run(*command, RETRY).status == 1
    jobs = len(site.jobs())
    site.run(*command)
    dry_run = site.run(*command, RETRY, "--dry-run")
    assert (written()["failed_pages"], len(site.jobs()), "at no cost" in dry_run.output) == ([2], jobs, True)

    assert site.run(*command, RETRY).status == 0

    assert (written()["failed_pages"], len(written()["pages"]), was_uploaded(site)) == ([], 3, False)


@pytest.mark.parametrize("request_option", [LOCAL, pytest.param(LOCAL_ONLY, marks=pytest.mark.tier("full"))])
def test_a_routed_pdf_keeps_its_prose_and_its_failed_page_is_read_again_on_request(site, request_option):
    Path("in/a.pdf").write_bytes(mixed_pdf("pF"))
    command = (*PARSE, *request_option, "--routing", "auto")
    with killed_on(2):
        assert site.run(*command).status == 1
        assert site.run(*command, RETRY).status == 1
    assert written()["failed_pages"] == [2]

    assert site.run(*command, RETRY).status == 0

    assert (written()["warnings"], len(written()["pages"]), was_uploaded(site)) == ([], 2, False)


def test_a_result_that_lacks_a_page_fails_every_run_and_is_indexed_while_pruning_goes_on(site):
    def run():
        outcome = site.run(*PARSE, *LOCAL, "--prune", "--json")
        return outcome.status, [(line["status"], line["provenance"], line["missing_pages"]) for line in outcome.lines]

    assert run() == (0, [("new", "mock", [])])
    Path("in/a.pdf").unlink()
    Path("in/b.pdf").write_bytes(mixed_pdf("ppp", uuid4().hex))
    with killed_on(2):
        assert run() == (1, [("new", "mock", [2]), ("pruned", "mock", [])])
    site.delete(site.jobs())
    assert run() == (1, [("unchanged", "mock", [2])])


def test_failed_pages_of_a_keyless_result_are_retried_locally_after_a_key_was_added(site):
    site.set_key(False)
    with killed_on(2):
        site.run(*PARSE)
    site.set_key(True)

    assert site.run(*PARSE, *LOCAL, RETRY).status == 0

    assert (len(site.jobs()), was_uploaded(site)) == (2, False)


def test_a_keyless_job_that_failed_is_not_uploaded_by_a_local_run_after_a_key_was_added(site):
    site.set_key(False)
    with killed_on(1, 2, 3):
        assert site.run(*PARSE).status == 1
    site.set_key(True)

    assert site.run(*PARSE, *LOCAL, RETRY).status == 0

    assert (written()["provenance"], was_uploaded(site)) == ("mock", False)


def test_a_cancelled_redo_is_not_retried_for_the_failed_pages_of_a_local_job(site):
    with killed_on(2):
        site.run(*PARSE, *LOCAL)
    [redo] = site.http.post("/v1/redo", json=REDO_ALL).raise_for_status().json()["jobs"]
    site.http.post(f"/v1/documents/{redo['job_id']}/cancel").raise_for_status()

    site.run(*PARSE, *LOCAL, RETRY)

    assert (len(site.jobs()), was_uploaded(site)) == (2, False)


@pytest.mark.parametrize("first_options", [LOCAL, ("--routing", "auto")])
def test_a_new_document_id_parses_a_current_pdf_again_without_an_upload(site, first_options):
    """This is the command in ``docs/upgrade.md``."""
    site.run("parse", "in/a.pdf", "-o", "first", *first_options)
    Job.update(local_version=LOCAL_VERSION - 1).execute()

    site.run("parse", "in/a.pdf", "-o", "again", *LOCAL, "--document-id", f"again-{uuid4().hex}")

    assert [job["local_version"] for job in site.jobs()] == [LOCAL_VERSION, LOCAL_VERSION - 1]
    assert (Path("again/a.md").exists(), was_uploaded(site)) == (True, False)
