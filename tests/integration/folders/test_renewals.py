"""After the local parser's version has risen, a run pays for and replaces only what its dry run showed."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.local_version import LAST_CHANGED, LOCAL_VERSION, FileGroup
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from models.tables import Job
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.own_server import OwnServer
from parsegate_client import Client, ConnectionFailed
from parsegate_local.pool import ParserPool
from tests.integration.folders.history import History
from tests.support.commands.earlier_runs import PAGE_CREDITS, REDO_ALL
from tests.support.local_versions import WORD_CHANGED, with_older_changes
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.routed_files import word_pages

PARSE = ("parse", "in", "-o", "out")
ROUTED = (*PARSE, "--routing", "auto")
LOCAL = (*PARSE, "--mode", "local")
RETRYING = (*ROUTED, "--retry-failed")
NOTHING_NEW = "nothing new to submit"
RESULT = Path("out/a.md")
OUTDATED_FOR_PDF = 4
OUTDATED = "An earlier version of the local parser"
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
    kept = ",".join(str(number) for number in pages if number <= 2)
    return ClassifiedPages(tuple(classes), parsers.parse(content, "a.pdf", target_pages=kept).pages)


def parse_with_earlier_release(site, kinds, arguments=ROUTED, *, has_logo=False):
    """Its routing keeps two pages, even if they have a table."""
    Path("in/a.pdf").write_bytes(mixed_pdf(kinds, uuid4().hex, has_logo=has_logo))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "classify", keep_first_two_pages)
        assert site.run(*arguments).status == 0
    store_as_version(OUTDATED_FOR_PDF)


def store_as_version(version):
    Job.update(local_version=version).execute()
    in_record("UPDATE entries SET entry = json_set(entry, '$.local_version', ?)", version)


def parse_web_page_locally(site, *, has_document_id=True):
    """Return the command, without its output folder."""
    Path("in/a.html").write_text(f"<p>The rent of flat {uuid4().hex} is due.</p>")
    document_id = ("--document-id", uuid4().hex) if has_document_id else ()
    command = ("parse", "in/a.html", "--mode", "local", *document_id, "-o")
    site.run(*command, "out")
    return command


def request_redo(site):
    [redo] = site.http.post("/v1/redo", json=REDO_ALL).raise_for_status().json()["jobs"]
    return redo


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
        (LOCAL, (*PARSE, "--upload-local")),
        (ROUTED, PARSE),
        (ROUTED, (*ROUTED, "--tier", "agentic")),
    ],
)
def test_an_edit_is_still_a_conflict_if_there_is_another_reason_to_parse(site, first, second):
    parse_with_earlier_release(site, "pp", first)
    RESULT.write_text(EDIT)

    assert (site.run(*second).status, RESULT.read_text(), len(site.jobs())) == (1, EDIT, 1)


@pytest.mark.parametrize("arguments", [ROUTED, RETRYING, LOCAL])
@with_older_changes
def test_only_the_kinds_of_file_that_are_read_differently_are_renewed(site, monkeypatch, arguments):
    Path("in/a.pdf").write_bytes(mixed_pdf("pp", uuid4().hex))
    Path("in/b.docx").write_bytes(word_pages("The rent"))
    Path("in/c.html").write_text("<html><p>The rent is due.</p></html>")
    site.run(*arguments)
    store_as_version(WORD_CHANGED)
    RESULT.write_text(EDIT)

    outcome = site.run(*arguments)

    assert "1 parsed, 2 unchanged." in outcome.output
    assert "warning" not in outcome.output
    assert sorted(job["filename"] for job in site.jobs()) == ["a.pdf", "b.docx", "c.html", "c.html"]
    assert RESULT.read_text() == EDIT
    monkeypatch.delattr(Server, "jobs_of")  # The next run does not ask.
    assert "3 unchanged." in site.run(*arguments).output


@with_older_changes
def test_a_current_result_stays_if_the_run_moves_to_a_scratch_server(site, monkeypatch):
    parse_with_earlier_release(site, "pp", LOCAL)
    store_as_version(WORD_CHANGED)
    monkeypatch.setattr(OwnServer, "must_stay_idle", lambda _: True)

    assert "1 unchanged." in site.run(*LOCAL).output


@pytest.mark.parametrize("selection", [(), ("--pages", "2-4"), ("--max-pages", "3")])
@pytest.mark.parametrize("arguments", [ROUTED, RETRYING])
def test_a_renewal_does_not_pay_for_a_running_logo_again(site, arguments, selection):
    Path("in/a.pdf").write_bytes(mixed_pdf("pppp", uuid4().hex, has_logo=True))
    assert site.run(*arguments, *selection).cost == PAGE_CREDITS
    store_as_version(OUTDATED_FOR_PDF)
    before = site.billed(), RESULT.read_text()

    outcome = site.run(*arguments, *selection)

    assert (site.billed(), RESULT.read_text()) == before
    assert "to renew, at no cost" in outcome.output
    assert "1 parsed." in outcome.output


def test_a_page_that_is_hard_only_within_the_selection_is_not_renewed_as_free(site):
    """The first selected page with a running logo is hard. In the whole document, page 2 is not that page."""
    arguments = (*ROUTED, "--pages", "2-4")
    parse_with_earlier_release(site, "pppp", arguments, has_logo=True)
    before = site.billed()

    outcome = site.run(*arguments)

    assert (outcome.status, site.billed()) == (0, before)
    assert "at no cost" not in outcome.output
    assert site.run(*arguments, "--retry-failed").cost == PAGE_CREDITS


def test_a_paid_page_that_is_now_easy_stays_and_does_not_offset_one_that_is_now_hard(site):
    parse_with_earlier_release(site, "pTp")
    before = site.billed()

    assert (site.run(*ROUTED).status, site.billed()) == (0, before)
    assert site.run(*RETRYING).cost == site.billed() - before == PAGE_CREDITS
    assert site.jobs()[0]["local_pages"] == 1


def test_a_renewal_whose_quote_fails_is_not_taken_for_free(site, monkeypatch):
    parse_with_earlier_release(site, "pTT")
    before = site.billed()
    request = Client.request

    def fail_to_quote(client, method, path, **named):
        if path == "/v1/quote" and "files" in named:
            raise ConnectionFailed("The connection was reset.")
        return request(client, method, path, **named)

    monkeypatch.setattr(Client, "request", fail_to_quote)
    outcome = site.run(*ROUTED)

    assert (outcome.status, site.billed()) == (0, before)
    assert "at no cost" not in outcome.output


def test_a_run_that_writes_an_outdated_result_says_so(site):
    parse_with_earlier_release(site, "pTT")
    RESULT.unlink()

    outcome = site.run(*ROUTED)

    assert "1 fetched." in outcome.output
    assert outcome.output.count(OUTDATED) == 1
    assert site.run(*ROUTED).output.count(OUTDATED) == 1
    assert OUTDATED not in site.run(*RETRYING).output


def test_a_run_that_copies_an_outdated_result_says_so(site):
    parse_with_earlier_release(site, "pTT", LOCAL)
    shutil.copy("in/a.pdf", "b.pdf")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "classify", keep_first_two_pages)
        site.run("parse", "b.pdf", "-o", "out", "--routing", "auto", "--upload-local")
    store_as_version(OUTDATED_FOR_PDF)

    outcome = site.run(*ROUTED)

    assert "1 copied." in outcome.output
    assert OUTDATED in outcome.output


def test_a_new_folder_pays_for_a_renewal_within_its_price_and_the_next_one_pays_nothing(site):
    parse_with_earlier_release(site, "pTT")
    before = site.billed()

    first = site.run(*ROUTED, "-o", "another")
    second = site.run(*ROUTED, "-o", "third")

    assert first.price >= first.cost == site.billed() - before == PAGE_CREDITS
    assert (second.status, second.cost) == (0, 0)


@pytest.mark.parametrize("output", ["out", "another"])
@pytest.mark.parametrize("is_own_server", [False, True])
@pytest.mark.parametrize("has_cancelled_redo", [False, True])
def test_a_local_run_renews_a_document_id_unless_that_could_upload(site, has_cancelled_redo, is_own_server, output):
    site.is_own_server = is_own_server
    command = parse_web_page_locally(site)
    if has_cancelled_redo:
        redo = request_redo(site)
        site.http.post(f"/v1/documents/{redo['job_id']}/cancel").raise_for_status()
    store_as_version(OUTDATED_FOR_PDF)

    outcome = site.run(*command, output)
    site.finish_jobs()

    assert [job["uploaded"] for job in site.jobs()] == [False, False]
    assert outcome.status == 0
    assert ("could upload" in outcome.output) == has_cancelled_redo
    assert "The rent" in Path(output, "a.md").read_text()


def test_a_new_folder_gets_the_current_local_result_after_a_cancelled_redo(site):
    command = parse_web_page_locally(site)
    site.http.post(f"/v1/documents/{request_redo(site)['job_id']}/cancel").raise_for_status()

    outcome = site.run(*command, "another")

    assert [job["uploaded"] for job in site.jobs()] == [False, False]
    assert (outcome.status, Path("another/a.md").read_text()) == (0, RESULT.read_text())


def test_a_local_run_does_not_wait_for_an_unsent_redo(site):
    site.is_own_server = False
    command = parse_web_page_locally(site)
    Path("paid.pdf").write_bytes(mixed_pdf("p" * 6, uuid4().hex))
    site.run("parse", "paid.pdf")  # A budget that has paid for something defers a job instead of rejecting it.
    store_as_version(OUTDATED_FOR_PDF)
    with site.budget(0):
        request_redo(site)
        outcome = site.run(*command, "out")
        site.finish_jobs()
        assert site.jobs()[0]["state"] == "deferred"

    assert (outcome.status, "could upload" in outcome.output) == (0, True)


@pytest.mark.parametrize("has_document_id", [False, True])
def test_a_local_run_does_not_call_the_result_of_a_redo_local(site, has_document_id):
    command = parse_web_page_locally(site, has_document_id=has_document_id)
    request_redo(site)
    site.finish_jobs()

    outcome = site.run(*command, "another")

    assert "Parsed on" in Path("another/a.md").read_text()
    assert "(local parser)" not in outcome.output
    assert "1 unchanged" in site.run(*command, "another").output


@pytest.mark.parametrize("output", [("-o", "another"), ()], ids=["new folder", "standard output"])
@with_older_changes
def test_a_replaced_result_comes_with_the_warnings_of_its_retry(site, output):
    Path("in/a.pdf").write_bytes(mixed_pdf("T", uuid4().hex))
    site.run(*LOCAL)
    [job] = site.jobs()
    [warning] = job["warnings"]
    Job.update(local_version=LOCAL_VERSION - 1, warnings=[]).execute()
    site.http.post(f"/v1/documents/{job['job_id']}/retry").raise_for_status()
    site.finish_jobs()

    assert warning in site.run("parse", "in/a.pdf", *output, "--mode", "local").output
    assert len(site.jobs()) == 2


def test_a_current_result_of_the_last_release_is_not_rewritten_although_the_server_has_lost_it(site):
    Path("in/a.pdf").write_bytes(mixed_pdf("pp", uuid4().hex))
    site.run(*LOCAL)
    store_as_version(LAST_CHANGED[FileGroup.PDF_OR_IMAGE])
    site.delete(site.jobs())

    assert ("1 unchanged." in site.run(*LOCAL).output, site.jobs()) == (True, [])


def test_a_paid_run_does_not_rewrite_a_current_local_result_that_the_server_has_lost(site, monkeypatch):
    Path("in/a.pdf").write_bytes(mixed_pdf("pp", uuid4().hex))
    site.run(*LOCAL)
    store_as_version(LAST_CHANGED[FileGroup.PDF_OR_IMAGE])
    site.delete(site.jobs())
    # On another machine, only the output folder knows the choice.
    monkeypatch.setattr(ServerChoices, "search", lambda *_: None)
    monkeypatch.setattr(ServerChoices, "ask_for_results", lambda *_: None)

    assert ("1 unchanged." in site.run(*PARSE).output, site.jobs()) == (True, [])
