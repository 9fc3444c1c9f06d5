"""What `parse`, `submit` and `compare` do with a file for which local mode was chosen earlier."""

import shutil
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from parsegate.cli import local_mode
from tests.integration.local_mode.installation import (
    CREDITS,
    KEYLESS,
    LIVE,
    LOCAL,
    LOCAL_SETTING,
    REFUSED_LOCALLY,
    is_paid,
    sha256_of,
    stopping,
    write,
)

LATER = {
    "the same run": ("parse", "in", "-o", "out"),
    "another tier": ("parse", "in", "-o", "out", "--tier", "agentic"),
    "hybrid mode": ("parse", "in", "-o", "out", "--mode", "hybrid"),
    "retry-failed": ("parse", "in", "-o", "out", "--retry-failed"),
    "another folder": ("parse", "in", "-o", "other"),
    "printing": ("parse", "in/a.pdf"),
    "submit": ("submit", "in/a.pdf"),
    "submit in hybrid mode": ("submit", "in/a.pdf", "--mode", "hybrid"),
}
UPLOADING = ["--upload-local", "--mode=real"]


class QuietFiles(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        """The log would mix with a command's output."""


@pytest.fixture
def chosen(any_site):
    """The hash of a file that ``parse --mode local`` has parsed."""
    content = write("in/a.pdf")
    any_site.parse("--mode", "local")
    return content


@pytest.mark.parametrize("command", LATER.values(), ids=list(LATER))
def test_a_later_command_keeps_the_file_local(any_site, chosen, command):
    outcome = any_site.command(*command)

    assert outcome.price == 0
    assert "--upload-local" in outcome.output
    any_site.assert_nothing_was_sent()


def test_a_paid_run_buys_only_the_other_files_and_counts_those_it_kept(any_site, chosen):
    other = write("in/b.pdf")
    shutil.copy("in/a.pdf", "in/copy.pdf")

    dry_run, outcome = any_site.parse("--dry-run"), any_site.parse()

    assert dry_run.price == outcome.price == outcome.cost == CREDITS
    assert "Kept 2 files" in dry_run.output
    assert "Kept 2 files" in outcome.output
    any_site.assert_bought(other)


def test_compare_samples_only_the_other_files(any_site, chosen):
    other = write("in/b.pdf")
    any_site.command("compare", "in", "-o", "report.html")
    assert (any_site.bill, set(any_site.uploads)) == (CREDITS, {other})


@pytest.mark.parametrize("change", ["edit", "rename", "edit and copy", "remove the output", "move the folder"])
def test_the_output_folder_remembers_the_path_and_the_content(site, change):
    write("in/a.pdf")
    site.parse("--mode", "local")
    site.delete(site.jobs())
    if "edit" in change:
        write("in/a.pdf")
    if change == "rename":
        Path("in/a.pdf").rename("in/b.pdf")
    if change == "edit and copy":
        shutil.copy("in/a.pdf", "in/b.pdf")
    if change == "remove the output":
        Path("out/a.md").unlink()
    if change == "move the folder":
        Path("in").rename("moved")
        write("moved/a.pdf")

    site.command("parse", "moved" if change == "move the folder" else "in", "-o", "out")

    site.assert_nothing_was_sent()


def test_a_url_stays_local_in_any_folder_until_the_flag(any_site, tmp_path):
    content = write("a.pdf")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(QuietFiles, directory=tmp_path)) as files:
        Thread(target=files.serve_forever).start()
        url = f"http://127.0.0.1:{files.server_port}/a.pdf"
        try:
            any_site.command("parse", url, "-o", "out", "--mode", "local")
            any_site.command("parse", url, "-o", "out")
            any_site.command("parse", url, "-o", "other")
            any_site.submit("a.pdf")
            any_site.assert_nothing_was_sent()

            any_site.command("parse", url, "-o", "out", "--upload-local")
            any_site.assert_bought(content)
        finally:
            files.shutdown()


def test_a_choice_for_one_user_binds_a_command_for_another(site):
    write("a.pdf")
    site.submit("a.pdf", "--mode", "local", "--user-id", "ann")
    site.command("parse", "a.pdf", "--user-id", "ben")
    site.assert_nothing_was_sent()


def test_a_dry_run_is_no_choice(site):
    content = write("in/a.pdf")
    site.parse("--mode", "local", "--dry-run")
    site.command("submit", "in/a.pdf", "--mode", "local", "--dry-run")
    site.parse()
    site.assert_bought(content)


def test_a_choice_counts_although_a_keyless_run_has_written_the_result(any_site):
    write("in/a.pdf")
    any_site.restart(KEYLESS)
    any_site.parse()
    any_site.parse("--mode", "local")

    any_site.restart(LIVE)
    any_site.command("jobs", "redo", "--yes")
    any_site.parse()
    any_site.submit("in/a.pdf")

    any_site.assert_nothing_was_sent()


@pytest.mark.parametrize("flag", UPLOADING)
def test_a_run_that_says_so_buys_the_file_and_ends_the_choice(any_site, chosen, flag):
    outcome = any_site.parse(flag)
    assert outcome.price == outcome.cost == CREDITS
    assert is_paid("out/a.md")

    assert "--upload-local" not in any_site.parse().output
    any_site.command("parse", "in", "-o", "other")
    assert is_paid("other/a.md")
    any_site.assert_bought(chosen)

    edited = write("in/a.pdf")
    any_site.parse()
    any_site.assert_bought(chosen, edited)


@pytest.mark.parametrize("flag", UPLOADING)
def test_a_submission_that_says_so_buys_the_file_for_the_folder_too(any_site, chosen, flag):
    any_site.submit("in/a.pdf", flag)
    any_site.assert_bought(chosen)

    any_site.command("parse", "in", "-o", "other")
    assert is_paid("other/a.md")
    any_site.parse("--upload-local")
    assert is_paid("out/a.md")
    any_site.assert_bought(chosen)


@pytest.mark.parametrize("output", ["out", "other"])
def test_the_flag_buys_a_file_whose_paid_job_was_retried_in_local_mode(any_site, output):
    content = write("in/a.pdf")
    with stopping():
        any_site.parse(status=130)
    any_site.command("jobs", "retry", "--state", "cancelled", "--yes", **LOCAL_SETTING)
    any_site.assert_nothing_was_sent()

    outcome = any_site.command("parse", "in", "-o", output, "--upload-local")

    assert outcome.price == outcome.cost == CREDITS
    assert is_paid(f"{output}/a.md")
    any_site.assert_bought(content)


def test_a_redo_refuses_under_local_settings_unless_it_is_a_dry_run(any_site):
    content = write("in/a.pdf")
    any_site.restart(KEYLESS)
    any_site.parse()
    any_site.restart(LIVE)

    any_site.command("jobs", "redo", "--yes", status=1, **LOCAL_SETTING)
    any_site.command("jobs", "redo", "--yes", "--dry-run", **LOCAL_SETTING)
    any_site.assert_nothing_was_sent()

    any_site.command("jobs", "redo", "--yes")
    any_site.finish_jobs()
    any_site.assert_bought(content)


def test_a_redo_with_upload_local_overrides_local_settings(any_site, chosen):
    any_site.command("jobs", "redo", "--upload-local", "--since", "30d", "--yes", **LOCAL_SETTING)
    any_site.finish_jobs()

    any_site.assert_bought(chosen)


def test_the_folder_collects_what_a_redo_has_bought(any_site, chosen):
    any_site.command("jobs", "redo", "--upload-local", "--since", "30d", "--yes")
    any_site.finish_jobs()

    any_site.parse()

    assert is_paid("out/a.md")
    any_site.assert_bought(chosen)


def test_a_file_that_the_local_parser_refused_stays_local_until_the_flag(any_site):
    Path("in").mkdir()
    Path("in/letter.doc").write_bytes(REFUSED_LOCALLY)
    any_site.parse("--mode", "local", status=1)
    any_site.parse(status=1)
    any_site.parse("--retry-failed", status=1)
    any_site.assert_nothing_was_sent()

    outcome = any_site.parse("--upload-local")

    assert any_site.uploads == [sha256_of("in/letter.doc")]
    assert outcome.cost == any_site.bill > 0


def test_bytes_that_the_provider_has_parsed_are_not_kept_local(any_site):
    content = write("in/a.pdf")
    any_site.command("parse", "in", "-o", "first")
    any_site.parse("--mode", "local")

    any_site.command("parse", "in", "-o", "other")

    assert is_paid("other/a.md")
    any_site.assert_bought(content)


def test_a_folder_of_ordinary_documents_is_bought_once(any_site):
    contents = [write(f"in/{name}.pdf") for name in "abc"]

    first, repeat = any_site.parse(), any_site.parse()

    assert (first.price, first.cost, repeat.price, repeat.cost) == (3 * CREDITS, 3 * CREDITS, 0, 0)
    assert "local" not in first.output
    any_site.assert_bought(*contents)


def test_a_program_gets_what_it_asks_for(site):
    content = write("a.pdf")
    site.submit("a.pdf", "--mode", "local")
    site.post("a.pdf").raise_for_status()
    site.assert_bought(content)


def test_another_tenants_choice_does_not_bind_a_command(site):
    content = write("a.pdf")
    site.post("a.pdf", tenant="other", mode="mock").raise_for_status()
    site.submit("a.pdf", PARSEGATE_TOKEN=site.gateway.token())
    site.assert_bought(content)


@pytest.mark.parametrize("flags", [[], *([flag] for flag in UPLOADING)], ids=str)
@pytest.mark.parametrize("command", [("submit", "in/a.pdf"), ("parse", "in", "-o", "out")], ids=["submit", "parse"])
def test_nothing_lifts_the_tag_while_its_document_exists(site, command, flags):
    write("in/a.pdf")
    site.post("in/a.pdf", tags="local-only").raise_for_status()
    site.command(*command, *flags)
    site.assert_nothing_was_sent()


@pytest.mark.parametrize("command", [("submit", "in/a.pdf"), ("parse", "in", "-o", "out")], ids=["submit", "parse"])
def test_the_tag_of_a_deleted_document_is_a_choice(site, command):
    content = write("in/a.pdf")
    site.post("in/a.pdf", tags="local-only").raise_for_status()
    site.finish_jobs()
    site.delete(site.jobs())

    site.command(*command)
    site.command("compare", "in", "-o", "report.html", status=None)
    site.assert_nothing_was_sent()

    site.command(*command, "--upload-local")
    site.assert_bought(content)


@pytest.mark.parametrize("first", ["flag", "setting", "server"])
@pytest.mark.parametrize("command", [("submit", "a.pdf"), ("parse", "a.pdf")], ids=["submit", "parse"])
def test_a_repeat_with_a_document_id_is_no_conflict(site, command, first, request):
    content = write("a.pdf")
    command = (*command, "--document-id", request.node.name)
    site.restart(LOCAL if first == "server" else LIVE)
    site.command(*command, *["--mode=local"] * (first == "flag"), **(LOCAL_SETTING if first == "setting" else {}))
    site.finish_jobs()
    site.restart(LIVE)

    site.command(*command)
    site.command(*command, **LOCAL_SETTING)
    site.assert_nothing_was_sent()
    assert len(site.jobs()) == 1

    site.command(*command, "--upload-local")
    site.assert_bought(content)
    site.command(*command, "--upload-local")
    site.command(*command)
    site.assert_bought(content)


@pytest.mark.parametrize("command", [("submit", "a.pdf"), ("parse", "a.pdf")], ids=["submit", "parse"])
def test_a_repeat_of_a_paid_document_id_under_a_local_setting_is_no_conflict(site, command, request):
    content = write("a.pdf")
    command = (*command, "--document-id", request.node.name)
    site.command(*command)
    site.finish_jobs()

    site.command(*command, **LOCAL_SETTING)
    site.restart(KEYLESS)
    site.command(*command)

    site.assert_bought(content)
    assert len(site.jobs()) == 1


@pytest.mark.parametrize(
    "command", [("submit", "in/a.pdf"), ("parse", "in", "-o", "out"), ("compare", "in", "-o", "report.html")]
)
def test_a_server_without_a_version_gets_no_file(site, monkeypatch, command):
    call = local_mode.call

    def as_an_older_server(*arguments, **named):
        return {name: value for name, value in call(*arguments, **named).items() if name != "version"}

    write("in/a.pdf")
    monkeypatch.setattr(local_mode, "call", as_an_older_server)
    files = site.gateway.files()

    assert site.command(*command, status=None).status != 0
    assert (site.jobs(), site.gateway.files()) == ([], files)


def test_a_choice_that_a_scratch_server_carried_out_is_remembered(site):
    waiting = write("waiting.pdf")
    write("in/a.pdf")
    site.submit("waiting.pdf")
    site.is_own_server = True

    site.parse("--mode", "local")
    assert [job["filename"] for job in site.jobs()] == ["waiting.pdf"]

    site.parse()
    site.command("parse", "in", "-o", "other")
    site.submit("in/a.pdf")
    site.assert_bought(waiting)


@pytest.mark.parametrize("purchase", ["one page", "another tenant's"])
def test_a_choice_holds_although_the_provider_has_seen_the_file(site, purchase):
    write("in/a.pdf")
    if purchase == "one page":
        site.command("parse", "in/a.pdf", "--pages", "1")
    else:
        site.post("in/a.pdf", tenant="acme").raise_for_status()
    site.parse("--mode", "local")
    before = site.bill

    site.submit("in/a.pdf")

    assert site.bill == before
