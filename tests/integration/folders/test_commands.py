"""What ``parse``, ``quote`` and ``compare`` leave out, keep local and report."""

import json
import re
import shutil
from contextlib import chdir
from pathlib import Path

import pytest

from domain.errors import RequestRejected
from domain.settings import Routing
from tests.integration.folders.history import Request
from tests.integration.folders.outputs import read_outputs
from tests.support.samples.mixed_pdfs import mixed_pdf

COMMANDS = {
    "printing": ("parse", "in/a.pdf"),
    "another folder": ("parse", "in", "-o", "other"),
    "compare": ("compare", "in", "-o", "report.html"),
}


def uploaded_since(site, before):
    return {job.name for job in site.provider_jobs()[before:]}


@pytest.mark.parametrize("name", COMMANDS)
def test_bytes_with_the_tag_are_not_uploaded_until_the_advice_is_followed(history, site, name):
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    history.parse(Request(path="in/a.pdf", has_tag=True))
    before = len(site.provider_jobs())

    outcome = site.run(*COMMANDS[name])
    assert outcome.status == 0
    assert uploaded_since(site, before) <= {"b.pdf"}

    assert "jobs delete" not in outcome.output
    advice = site.run("parse", "in/a.pdf", "--upload-local", "--dry-run").output
    job_ids = re.search(r"'parsegate jobs delete ([^']+)'", advice)[1].split()
    assert site.run("jobs", "delete", "--yes", *job_ids).status == 0
    shutil.rmtree("other", ignore_errors=True)
    site.run(*COMMANDS[name], expected=[RequestRejected])
    assert uploaded_since(site, before) <= {"b.pdf"}
    site.run(*COMMANDS["printing" if name == "compare" else name], "--upload-local")
    assert "a.pdf" in uploaded_since(site, before)


def test_another_tenants_tag_does_not_keep_a_file_local(history, site, monkeypatch):
    history.write("in/a.pdf")
    history.parse(Request(has_tag=True))
    monkeypatch.setattr(site, "token", site.gateway.token(tenant="other"))
    assert site.run("parse", "in", "-o", "other").status == 0
    assert read_outputs("other")[Path("other/a.md")].is_all_paid


def test_the_three_commands_choose_the_same_files(history, site):
    for name in ("a.pdf", "b", "old/c.pdf", "@eaDir/d.pdf"):
        Path("in", name).parent.mkdir(parents=True, exist_ok=True)
        Path("in", name).write_bytes(mixed_pdf("p", name))
    Path("in/setup.dmg").write_bytes(bytes(range(256)) * 12_000)
    Path("in/Icon\r").touch()
    arguments = ("in", "--exclude", "old")

    assert json.loads(site.run("quote", *arguments, "--json").output)["documents"] == 2
    compared = site.run("compare", *arguments, "--dry-run")
    assert (compared.status, "in 2 files" in compared.output) == (0, True)
    assert site.run("parse", *arguments, "-o", "out").status == 0
    assert sorted(job["filename"] for job in site.jobs()) == ["a.pdf", "b"]


def test_the_quote_is_short_and_the_run_ends_with_the_saving_that_it_announced(history, site):
    history.write("in/a.pdf")
    history.copy("in/a.pdf", "in/copy.pdf")
    Path("in/long.html").write_text(f"<p>{Path.cwd()}</p><script>more()</script>")
    Path("in/table.csv").write_text(f"a,b\n{Path.cwd()},2")
    Path("in/letter.rtf").write_text(rf"{{\rtf1 {Path.cwd()}}}")
    arguments = ("parse", "in", "-o", "out", "--routing", "auto", "--tier", "agentic")

    quote = site.run(*arguments, "--dry-run").output
    assert len(quote[quote.index("Quote:") :].splitlines()) == 3
    saving = re.search(r"saves (\$[\d.]+\d)", quote)[1]
    assert f"Saved: {saving}." in site.run(*arguments).output


def test_a_file_whose_name_only_spells_its_type_differently_is_not_paid_for_again(history, site):
    Path("in").mkdir()
    Path("in/Report v1.2").write_bytes(mixed_pdf("p", str(Path.cwd())))
    site.run("parse", "in", "-o", "out")
    history.delete_at_server()
    for old, new in (("Report v1.2", "Report v1.3"), ("Report v1.3", "Report.pdf")):
        Path("in", old).rename(f"in/{new}")
        assert "1 copied" in site.run("parse", "in", "-o", "out").output
    assert "1 unchanged" in site.run("parse", "in", "-o", "out").output


def test_inputs_that_are_copied_with_their_output_folder_keep_their_names(history, site):
    Path("first").mkdir()
    with chdir("first"):
        history.write("in/a.pdf")
        site.run("parse", "in", "-o", "out")
    shutil.copytree("first", "second")
    assert "1 unchanged" in site.run("parse", "second/in", "-o", "second/out").output


def test_local_pages_do_not_pass_for_the_providers_under_the_same_document_id(history, site):
    history.write("in/a.pdf")
    arguments = ("parse", "in", "-o", "out", "--document-id", Path.cwd().name)
    site.run(*arguments, routing=Routing.AUTO)
    assert site.run(*arguments).status == 1
    assert site.run(*arguments, routing=Routing.AUTO).status == 0


def test_a_deleted_output_is_written_again_for_free(history, site):
    history.write("in/a.pdf")
    site.run("parse", "in", "-o", "out")
    result = Path("out/a.md")
    before = site.billed(), result.read_text()
    result.unlink()

    assert site.run("parse", "in", "-o", "out").status == 0
    assert (site.billed(), result.read_text()) == before


def test_no_hidden_copy_of_a_replaced_result_remains(history, site):
    for _ in range(2):
        history.write("in/a.pdf")
        assert site.run("parse", "in", "-o", "out").status == 0
    assert list(Path("out").rglob("*.md")) == [Path("out/a.md")]


def test_a_run_with_the_tag_confirms_the_protection_but_a_dry_run_does_not(history, site):
    history.write("in/a.pdf")
    arguments = ("parse", "in", "-o", "out", "--tag", "local-only")
    assert "Protected from upload" not in site.run(*arguments, "--dry-run").output
    assert "Protected from upload" in site.run(*arguments).output


def test_a_repeated_comparison_does_not_pay_for_a_permanent_failure_again(history, site):
    history.write("in/a.pdf")
    at_start = site.billed()
    site.world.faults(job_fails_free_text=1, failure_billed=1)
    try:
        site.run(*COMMANDS["compare"])
    finally:
        site.world.faults(job_fails_free_text=0, failure_billed=0)
    after_failure = site.billed()

    site.run(*COMMANDS["compare"])

    assert at_start < after_failure == site.billed()


def test_an_input_that_is_copied_without_its_output_folder_leaves_the_original_its_result(history, site):
    history.write("in/a.pdf")
    site.run("parse", "in", "-o", "out")
    original = Path("out/a.md").read_text()
    shutil.copytree("in", "second/in")
    site.run("parse", "second/in", "-o", "out")
    history.write("second/in/a.pdf")

    assert site.run("parse", "second/in", "-o", "out").status == 0
    assert Path("out/a.md").read_text() == original
