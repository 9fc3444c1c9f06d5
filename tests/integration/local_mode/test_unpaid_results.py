"""A result that the provider did not make may have a private file's text, so no later command uploads it."""

import shutil
import sqlite3
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from parsegate.cli.parse.record.manifest import VERSION, open_manifest
from tests.integration.local_mode.installation import CREDITS, PAGE_CREDITS, sha256_of, write
from tests.support.samples.non_documents import SETTINGS

RECORD = Path("out/.parsegate/manifest.db")
pytestmark = pytest.mark.usefixtures("use_home")


@pytest.fixture
def parsed(site):
    """``out`` has the local results of two private files, and nothing was bought."""
    write("in/hr/pay.pdf")
    Path("in/hr/.local-only").touch()
    Path("in/prod.env").write_bytes(SETTINGS)
    site.parse("--format=markdown", "--format=text")
    return site


@pytest.mark.parametrize(
    "command",
    [
        ("parse", "out", "-o", "again", "--upload-local"),
        ("parse", "out/hr", "out/*.md", "-o", "again"),
        ("parse", "link.md", "-o", "out"),
        ("parse", "out/prod.md", "--mode=real"),
        ("submit", "out/prod.md", "out/hr/pay.txt", "link.md"),
        ("compare", "out", "-o", "report.html"),
    ],
    ids=" ".join,
)
def test_no_command_uploads_an_unpaid_result(parsed, command):
    Path("link.md").symlink_to("out/prod.md")
    with Path("out/prod.md").open("a") as edited:
        edited.write("A remark.")

    assert "Left out" in parsed.command(*command, status=1).output

    parsed.assert_nothing_was_sent()


@pytest.mark.parametrize("command", [("parse", "-o", "second"), ("submit",)], ids=lambda command: command[0])
def test_paid_markdown_and_the_users_own_files_there_are_bought(parsed, command):
    original = write("in/public.pdf")
    parsed.parse()
    Path("out/notes.md").write_text("My own notes.")
    report = write("out/report.pdf")

    outcome = parsed.command(*command, *sorted(str(path) for path in Path("out").rglob("[!.]*.*") if path != RECORD))

    bought = [original, report, sha256_of("out/notes.md"), sha256_of("out/public.md")]
    assert (parsed.bill, sorted(parsed.uploads)) == (2 * CREDITS + 2 * PAGE_CREDITS, sorted(bought))
    assert "Left out 4 results in out" in outcome.output


def test_submit_prints_each_job_beside_its_own_file_and_sends_no_remaining_secret(parsed):
    Path("other.env").write_bytes(SETTINGS + b"OTHER=1")

    outcome = parsed.command("submit", "out/prod.md", "other.env", "--mode=real")

    assert [line.split()[-1] for line in outcome.stdout.splitlines()] == ["other.env"]
    parsed.assert_nothing_was_sent()


@contextmanager
def damaged():
    RECORD.write_bytes(b"Not a database." * 100)
    yield


@contextmanager
def of_a_newer_release():
    with closing(sqlite3.connect(RECORD)) as record:
        record.execute(f"PRAGMA user_version = {VERSION + 1}")
    yield


def busy():
    return open_manifest(Path("out"), print)


@pytest.mark.parametrize("state", [busy, damaged, of_a_newer_release])
def test_without_the_record_only_the_files_that_could_be_results_fail(parsed, state):
    report = write("out/report.pdf")
    with state():
        outcome = parsed.command("parse", "out", "-o", "again", "--json", status=1)
        parsed.command("submit", "out/prod.md", status=1)

    failed = {line["source"] for line in outcome.lines if line["status"] == "failed"}
    assert failed == {"out/prod.md", "out/prod.txt", "out/hr/pay.md", "out/hr/pay.txt"}
    parsed.assert_bought(report)


def test_a_copy_of_a_killed_runs_folder_is_read_and_left_unchanged(parsed):
    """Its latest rows are only in the write-ahead log."""
    Path("out/late.md").write_text("Private.")
    with busy() as manifest:
        manifest.add_file("late", "late.md", sha256_of("out/late.md"))
        shutil.copytree("out", "backup", ignore=shutil.ignore_patterns("lock", "tmp"))
    before = {path: path.read_bytes() for path in Path("backup/.parsegate").iterdir()}

    parsed.command("parse", "backup", "-o", "again", status=1)

    parsed.assert_nothing_was_sent()
    assert {path: path.read_bytes() for path in Path("backup/.parsegate").iterdir()} == before


def test_a_waiting_job_for_a_result_is_cancelled(parsed):
    write("out/report.pdf")
    RECORD.rename("hidden.db")
    with parsed.budget(0):
        parsed.command("parse", "out", "-o", "again", status=1)
        Path("hidden.db").rename(RECORD)
        parsed.command("parse", "out", "-o", "again", status=1)

    parsed.assert_bought(sha256_of("out/report.pdf"))


def test_adding_the_output_folder_covers_the_copies_of_its_results(parsed):
    parsed.command("local", "add", "out")
    shutil.copy("out/prod.md", "copy.md")

    parsed.command("parse", "copy.md", "--upload-local")

    parsed.assert_nothing_was_sent()
