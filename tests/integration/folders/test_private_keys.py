"""What the commands do with private keys."""

import json
from hashlib import sha256
from pathlib import Path

import pytest

from domain.errors import RequestRejected
from models.tables import Document, Job
from tests.integration.folders.history import History, start_spending
from tests.support.commands.earlier_runs import states
from tests.support.samples.private_keys import long_pem, pem, placeholder

KEY = "in/key.txt"


@pytest.fixture(autouse=True)
def history(site, tmp_path, monkeypatch, request):
    """Has a document and a key."""
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site, is_own_server=getattr(request, "param", "") == "own server")
    history.write("in/a.pdf")
    Path(KEY).write_text(f"# {tmp_path.name}\n{pem()}")
    return history


def uploads(site, *arguments):
    before = len(site.provider_jobs())
    outcome = site.run(*arguments)
    assert outcome.status == 0, outcome.output
    return [job.name for job in site.provider_jobs()[before:]]


@pytest.mark.parametrize("path", ["in", "in/*"])
def test_a_key_that_is_found_is_not_uploaded(site, path):
    assert uploads(site, "parse", path, "-o", "out") == ["a.pdf"]


@pytest.mark.slow
def test_compare_uploads_no_key(site):
    assert set(uploads(site, "compare", "in", "-o", "report.html")) == {"a.pdf"}


def test_a_quote_lists_the_key_as_left_out(site):
    quote = json.loads(site.run("quote", "in", "--json").output)
    assert [file["path"] for file in quote["left_out"]] == [KEY]


def test_a_named_key_is_parsed_after_a_warning_and_its_result_stays(site):
    before_quote, _ = site.run("parse", "in", KEY, "-o", "out").output.split("Quote:", 1)
    assert f"warning   {KEY}" in before_quote
    assert uploads(site, "parse", "in", "-o", "out") == []
    assert Path("out/key.md").exists()


@pytest.mark.parametrize("command", ["quote", "quote --offline", "submit --dry-run", "compare --dry-run"])
def test_other_commands_warn_of_a_named_key_first(site, command):
    assert site.run(*command.split(), KEY).output.startswith(f"warning   {KEY}")


@pytest.mark.parametrize("history", ["own server", "running server"], indirect=True)
@pytest.mark.parametrize("is_only_file", [False, True])
def test_the_unsent_job_of_a_key_is_withdrawn(site, monkeypatch, is_only_file):
    monkeypatch.setenv("PARSEGATE_DAILY_BUDGET_USD", "unlimited")
    with site.budget(0):
        site.run("parse", KEY, "-o", "out", "--mode", "real")
    if is_only_file:
        Path("in/a.pdf").unlink()
        with pytest.raises(RequestRejected):
            site.run("parse", "in", "-o", "out")
    else:
        assert uploads(site, "parse", "in", "-o", "out") == ["a.pdf"]
    assert ("key.txt", "cancelled") in states(site)


@pytest.mark.parametrize("command", ["parse -o out", "quote"])
def test_a_long_key_is_not_explained_as_base64(site, command):
    Path("id_rsa").write_text(long_pem())
    output = site.run(*command.split(), "id_rsa").output
    assert ("private key" in output, "Base64" in output, "PDF" in output) == (True, False, False)


def tags_of(content):
    return [job.tags for job in Job.select().join(Document).where(Document.raw_sha256 == sha256(content).hexdigest())]


def write_notes():
    Path("in/keys.md").write_text(f"# Servers\n\nUse this key.\n\n```\n{pem()}```\n")
    Path("in/guide.txt").write_text(f"A key looks like this:\n\n{placeholder()}")


@pytest.mark.parametrize("flags", [[], ["--mode", "real"], ["--upload-local"]], ids=str)
def test_text_with_a_key_is_read_locally_and_keeps_its_result(site, flags):
    write_notes()
    assert sorted(uploads(site, "parse", "in", "-o", "out", *flags)) == ["a.pdf", "guide.txt"]
    assert uploads(site, "parse", "in", "-o", "out", "--prune", *flags) == []
    assert pem() in Path("out/keys.md").read_text()


def test_text_with_a_key_is_sent_as_the_only_input_and_its_paid_result_stays(site):
    write_notes()
    assert uploads(site, "parse", "in/keys.md", "-o", "out", "--mode", "real") == ["keys.md"]
    lines = site.run("parse", "in/keys.md", "-o", "out", "--json").output.splitlines()
    [line] = [json.loads(line) for line in lines if line.startswith("{")]
    assert (line["provenance"], line["credits"]) == ("real", 0)


def test_a_redo_skips_a_key_and_text_with_one_but_not_a_placeholder(site):
    write_notes()
    Path("in/id_rsa").write_text(pem())
    site.run("parse", "in/keys.md", KEY, "in/id_rsa", "in/guide.txt", "-o", "out", "--mode", "local")
    redo = json.loads(site.run("jobs", "redo", "--upload-local", "--since", "1d", "--dry-run", "--json").output)
    assert [file["filename"] for file in redo["files"]] == ["guide.txt"]


@pytest.mark.parametrize("change", ["none", "other output folder", "edited", "only file"])
def test_the_tag_local_only_reaches_the_earlier_job_of_a_key_that_is_left_out(site, change):
    content = Path(KEY).read_bytes()
    site.run("parse", KEY, "-o", "other" if change == "other output folder" else "out", "--mode", "local")
    if change == "edited":
        Path(KEY).write_bytes(content + b"\n")
    if change == "only file":
        Path("in/a.pdf").unlink()
    site.run("parse", "in", "-o", "out", "--tag", "local-only", expected=[RequestRejected])
    assert tags_of(content) == [["local-only"]]


def test_a_dry_run_and_a_run_without_the_tag_leave_a_key_untagged(site):
    site.run("parse", KEY, "-o", "out", "--mode", "local")
    site.run("parse", "in", "-o", "out", "--tag", "local-only", "--dry-run")
    site.run("parse", "in", "-o", "out")
    assert tags_of(Path(KEY).read_bytes()) == [[]]
