"""The commands upload only documents."""

import json
from pathlib import Path
from unittest.mock import Mock

import pytest

from domain.ratelimit.parser_bulkhead import ParserBulkhead, ParsersBusy
from tests.integration.local_mode.installation import CREDITS, KEYLESS, LIVE, PAGE_CREDITS, sha256_of, write
from tests.support.samples.non_documents import NON_DOCUMENTS, POINTER, SETTINGS, keynote, unknown_types
from tests.support.samples.office import archive, docx
from tests.support.samples.outlook import msg


@pytest.fixture
def document(site):
    """The hash of the only document in a project's folder."""
    content = write("in/a.pdf")
    for name, text in NON_DOCUMENTS.items():
        Path("in", name).write_bytes(text)
    return content


def every_file():
    return sorted(map(str, Path("in").iterdir()))


@pytest.mark.parametrize("flags", [[], ["--upload-local"], ["--mode=real"]], ids=str)
@pytest.mark.parametrize("is_named", [False, True], ids=["a folder", "its files"])
def test_parse_buys_only_the_document_and_reads_the_text_for_free(any_site, document, is_named, flags):
    command = ["parse", *(every_file() if is_named else ["in"]), "-o", "out", *flags]

    outcome = any_site.command(*command)

    assert outcome.price == outcome.cost == CREDITS
    assert "only-a-sample" in Path("out/prod.md").read_text()
    jobs = any_site.jobs()
    any_site.command(*command)
    assert len(any_site.jobs()) == len(jobs)
    any_site.assert_bought(document)


@pytest.mark.parametrize("flags", [[], ["--upload-local"], ["--mode=real"]], ids=str)
def test_submit_buys_only_the_document(site, document, flags):
    site.command("submit", *every_file(), *flags)
    site.assert_bought(document)


def test_submit_and_quote_price_only_the_document(site, document):
    for command in (["quote"], ["submit", "--dry-run"]):
        output = site.command(*command, *every_file(), "--json").output
        assert json.loads(output[output.index("{") :])["credits"] == CREDITS


def test_compare_buys_only_pages_of_the_document(any_site, document):
    any_site.command("compare", *every_file(), "-o", "report.html")
    assert (any_site.bill, set(any_site.uploads)) == (CREDITS, {document})


@pytest.mark.parametrize("process", [LIVE, KEYLESS], ids=["live", "keyless"])
def test_no_redo_or_retry_uploads_one(site, document, process):
    site.restart(process)
    site.command("submit", *every_file())
    site.finish_jobs()
    site.restart(LIVE)

    for job in site.jobs():
        if job["filename"] != "a.pdf":
            site.command("jobs", "retry", job["job_id"], "--upload-local", status=None)
    site.command("jobs", "redo", "--upload-local", "--since", "30d", "--yes")

    site.assert_bought(document)


@pytest.mark.parametrize("command", [("submit",), ("parse",), ("parse", "-o", "out")], ids=str)
@pytest.mark.parametrize("name", ["prod.env", "server.key"])
def test_one_is_sent_only_as_the_only_input_with_mode_real(site, document, command, name):
    site.command(*command, f"in/{name}")
    site.command(*command, f"in/{name}", "--upload-local")
    site.assert_nothing_was_sent()

    site.command(*command, f"in/{name}", "--mode", "real", status=None)

    site.finish_jobs()
    assert site.uploads == [sha256_of(f"in/{name}")]


@pytest.mark.parametrize("path", ["in", "in/*"])
def test_a_folder_or_pattern_with_one_file_does_not_name_it(site, path):
    Path("in").mkdir()
    Path("in/prod.env").write_bytes(SETTINGS)
    site.command("parse", path, "-o", "out", "--mode", "real")
    site.assert_nothing_was_sent()


def test_the_whole_text_is_written_with_a_warning_about_the_selection(site):
    Path("prod.env").write_bytes(SETTINGS)

    outcome = site.command("parse", "prod.env", "-o", "out", "--pages", "2")

    assert "warning" in outcome.output
    assert "only-a-sample" in Path("out/prod.md").read_text()
    site.assert_nothing_was_sent()


def test_documents_with_similar_names_and_contents_are_bought(site):
    Path("in").mkdir()
    Path("in/talk.key").write_bytes(keynote())
    Path("in/notes.txt").write_bytes(SETTINGS)
    write("in/scan")

    outcome = site.parse(status=1)  # The simulator cannot read Keynote.

    assert sorted(site.uploads) == sorted(map(sha256_of, every_file()))
    assert outcome.cost == site.bill == CREDITS + PAGE_CREDITS


@pytest.fixture
def among_unknown_types(site):
    """The hash of the only document in a folder of databases and archives."""
    content = write("in/a.pdf")
    for name, stored in unknown_types().items():
        Path("in", name).write_bytes(stored)
    return content


@pytest.mark.parametrize("flags", [[], ["--mode=real"]], ids=str)
def test_parse_refuses_unknown_types_without_advice_to_send_them(any_site, among_unknown_types, flags):
    command = ["parse", *every_file(), "-o", "out", *flags]

    outcome = any_site.command(*command, status=1)

    assert outcome.price == outcome.cost == CREDITS
    refused = [job for job in any_site.jobs() if job["filename"] != "a.pdf"]
    assert {job["filename"] for job in refused} == set(unknown_types())
    assert {(job["reason"], job["is_non_document"]) for job in refused} == {("UNSUPPORTED_FILE_TYPE", True)}
    assert "not a document" in outcome.output
    assert "--mode real" not in outcome.output
    any_site.command(*command, status=1)
    assert len(any_site.jobs()) == len(refused) + 1
    any_site.command(*command, "--retry-failed", status=1)
    any_site.assert_bought(among_unknown_types)


def test_no_other_command_uploads_an_unknown_type(site, among_unknown_types):
    outputs = [site.command("submit", *every_file()).output]
    site.finish_jobs()
    for job in site.jobs():
        for flags in ([], ["--upload-local"]):
            outputs.append(site.command("jobs", "retry", job["job_id"], *flags, status=None).output)
            site.finish_jobs()
    outputs.append(site.command("compare", *every_file(), "-o", "report.html", status=1).output)

    assert (site.bill, set(site.uploads)) == (CREDITS, {among_unknown_types})
    assert "--mode real" not in "".join(outputs)


def test_a_quote_without_a_server_does_not_count_on_reading_an_unknown_type(site, among_unknown_types):
    quote = json.loads(site.command("quote", *every_file(), "--offline", "--json", status=1).stdout)
    assert (quote["documents"], len(quote["left_out"])) == (1, len(unknown_types()))
    assert "--mode real" not in str(quote["left_out"])


def test_an_unknown_type_is_sent_as_the_only_input_with_mode_real(site, among_unknown_types):
    site.command("parse", "in/app.db", "-o", "out", status=1)
    site.command("parse", "in/app.db", "-o", "out", "--mode", "real", status=1)
    assert site.uploads == [sha256_of("in/app.db")]


def test_a_word_file_named_zip_and_the_providers_other_types_are_uploaded(site):
    Path("in").mkdir()
    files = {
        "letter.zip": docx("<w:p><w:r><w:t>Dear tenants</w:t></w:r></w:p>"),
        "letter.pages": keynote(),
        "letter.hwp": bytes(range(256)),
        "sheet.123": b"\0\0\x1a\0" + bytes(range(256)),
    }
    for name, content in files.items():
        Path("in", name).write_bytes(content)

    outcome = site.command("parse", *every_file(), "-o", "out", status=None)

    assert sorted(site.uploads) == sorted(map(sha256_of, every_file()))
    assert outcome.cost == site.bill > 0


@pytest.mark.parametrize("command", [("parse", "-o", "out"), ("submit",)], ids=lambda command: command[0])
def test_a_zip_archive_under_a_documents_name_is_refused(site, command):
    content = write("in/a.pdf")
    for name in ("scans.pdf", "scans.PNG", "scans.txt"):
        Path("in", name).write_bytes(archive({"report.pdf": b"%PDF-1.7", ".env": SETTINGS + name.encode()}))

    site.command(*command, *every_file(), status=None)

    site.assert_bought(content)
    refused = [job for job in site.jobs() if job["filename"] != "a.pdf"]
    assert [(job["reason"], "Unpack" in job["message"]) for job in refused] == [("UNSUPPORTED_FILE_TYPE", True)] * 3


def test_a_damaged_outlook_file_stays_local_and_misnamed_documents_are_uploaded(site):
    write("in/report.msg")
    Path("in/note.msg").write_text("A plain note.")
    Path("in/letter.pdf").write_bytes(docx("<w:p><w:r><w:t>Dear tenants</w:t></w:r></w:p>"))
    documents = sorted(map(sha256_of, every_file()))
    Path("in/zeroed.msg").write_bytes(bytes(512) + msg()[512:])

    outcome = site.parse(status=1)

    assert sorted(site.uploads) == documents
    assert outcome.cost == site.bill


@pytest.mark.parametrize("flags", [[], ["--mode=local"], ["--mode=real"]], ids=str)
def test_a_pointer_of_git_lfs_fails_under_a_documents_name_and_is_left_out_otherwise(site, flags):
    Path("in").mkdir()
    Path("in/report.pdf").write_bytes(POINTER)
    Path("in/weights.bin").write_bytes(POINTER)

    outcome = site.parse(*flags, status=1)
    site.command("submit", "in/report.pdf", *flags, status=None)
    site.command("compare", "in", "-o", "report.html", status=None)

    assert "1 failed" in outcome.output
    assert list(Path("out").glob("*.md")) == []
    site.assert_nothing_was_sent()
    assert {job["reason"] for job in site.jobs()} <= {"lfs_pointer"}


@pytest.mark.parametrize("command", [("parse", "in", "-o", "out"), ("compare", "in", "-o", "report.html")], ids=str)
def test_exclude_ignores_case_and_a_list_stops_the_run(site, command):
    content = write("in/a.pdf")
    write("in/HR/b.pdf")
    write("in/legal/c.pdf")

    assert site.command(*command, "--exclude", "hr,legal", status=None).status != 0
    site.assert_nothing_was_sent()

    site.command(*command, "--exclude", "hr", "--exclude", "legal")
    assert (site.bill, set(site.uploads)) == (CREDITS, {content})


def test_a_document_without_an_extension_waits_for_a_busy_parser_before_its_upload(site, monkeypatch):
    content = write("contract")
    job_id = site.submit("contract")
    site.advance_jobs(1)

    with monkeypatch.context() as patch:
        patch.setattr(ParserBulkhead, "permit", Mock(side_effect=ParsersBusy(retry_after_s=1)))
        site.advance_jobs(1)

    assert (site.job(job_id)["state"], site.job(job_id)["message"]) == ("reserved", str(ParsersBusy(1)))
    site.assert_bought(content)
