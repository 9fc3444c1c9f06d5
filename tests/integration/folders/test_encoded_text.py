"""What the commands do with mail and other encoded text."""

import json
from io import BytesIO
from pathlib import Path
from types import SimpleNamespace

import pytest

from domain.settings import Settings
from parsegate.cli.parse.inputs import finder
from tests.integration.folders.history import start_spending
from tests.support.samples import outlook
from tests.support.samples.encoded_text import BASE64, mail, mailbox, priced_as_ordinary_text, wiki_export
from tests.support.samples.large_text import beyond_text_limit

RAW_SOURCE = BASE64[:20].decode()


@pytest.fixture(autouse=True)
def content(site, history, tmp_path):
    start_spending(site)
    content = mailbox(tmp_path.name)
    Path("in").mkdir(exist_ok=True)
    Path("in/a.mbox").write_bytes(content)
    return content


def run_for_free(site, *arguments, status=0):
    before = len(site.provider_jobs())
    outcome = site.run(*arguments)
    assert (outcome.status, outcome.price, outcome.cost) == (status, 0, 0), outcome.output
    assert len(site.provider_jobs()) == before
    return outcome.output


@pytest.mark.parametrize("flags", [[], ["--routing", "auto"], ["--mode", "local"]], ids=str)
def test_parse_neither_uploads_it_nor_replaces_its_result(site, flags):
    run_for_free(site, "parse", "in", "-o", "out", "--dry-run", *flags)
    first = run_for_free(site, "parse", "in", "-o", "out", *flags)
    second = run_for_free(site, "parse", "in", "-o", "out", "--retry-failed", *flags)
    assert "(local parser)" in first
    assert "1 unchanged" in second
    assert "replaces" not in first + second
    assert RAW_SOURCE not in Path("out/a.md").read_text()


def test_standard_input_is_not_uploaded(site, content, monkeypatch):
    monkeypatch.setattr(finder, "sys", SimpleNamespace(stdin=SimpleNamespace(buffer=BytesIO(content))))
    run_for_free(site, "parse", "-", "-o", "out")
    assert RAW_SOURCE not in Path("out/stdin.md").read_text()


def test_a_paid_source_stays_and_a_new_output_folder_is_right_and_free(site):
    with priced_as_ordinary_text():
        site.run("parse", "in", "-o", "old")
    run_for_free(site, "parse", "in", "-o", "old")
    run_for_free(site, "parse", "in", "-o", "new")
    assert RAW_SOURCE in Path("old/a.md").read_text()
    assert RAW_SOURCE not in Path("new/a.md").read_text()


def test_a_quote_has_neither_a_price_nor_a_saving_for_it(site):
    quote = json.loads(run_for_free(site, "quote", "in/a.mbox", "--offline", "--json"))
    assert {(tier["credits"], tier["saved_credits"]) for tier in quote["tiers"]} == {(0, 0)}
    assert [file["path"] for file in quote["left_out"]] == ["in/a.mbox"]
    assert "for free" in run_for_free(site, "quote", "in")


def test_a_retry_is_not_advised_for_a_truncated_result_of_its_source(site, tmp_path):
    Path("in/a.doc").write_bytes(wiki_export(tmp_path.name))
    parse = ("parse", "in/a.doc", "-o", "out")
    with priced_as_ordinary_text(), site.budget_only_today(6):
        first = site.run(*parse).output
    second = run_for_free(site, *parse, status=1)

    for output in (first, second):
        assert "Instead of a retry" in output
        assert "retry it" not in output
    assert "retry it" in site.jobs()[0]["warnings"][0]
    # The output folder has kept the warning, which is right for a run that may buy the rest.
    with site.budget(0):
        assert "retry it" in site.run(*parse, "--mode", "real").output
        site.run("jobs", "cancel", "--folder", "out")


def test_no_quote_promises_to_read_a_file_that_is_too_large(site):
    Path("in/b.eml").write_bytes(beyond_text_limit(mail()))
    quote = run_for_free(site, "quote", "in")
    dry_run = run_for_free(site, "parse", "in", "-o", "out", "--dry-run")
    local_dry_run = run_for_free(site, "parse", "in", "-o", "out", "--dry-run", "--mode", "local")
    Path("in/b.eml").unlink()

    assert "1 file that the local parser reads" in quote
    assert "reads 1 of them" in dry_run
    for output in (quote, dry_run, local_dry_run):
        assert output.count("will be refused") == output.count("in/b.eml") == 1


def test_quotes_advise_on_a_mailbox_that_the_server_would_not_accept(site, content, monkeypatch):
    monkeypatch.setattr(site, "is_own_server", True)
    monkeypatch.setattr(Settings, "max_file_bytes", len(content))
    Path("in/b.mbox").write_bytes(content * 2)
    assert site.run("quote", "in").output.count("by year") == 1
    assert site.run("parse", "in", "-o", "out", "--dry-run", "--mode", "local").output.count("by year") == 1


def test_its_copy_named_txt_is_not_called_free(site, content):
    Path("in/b.txt").write_bytes(content)
    assert json.loads(site.run("quote", "in", "--json").output)["paid_pages"] > 0
    assert site.run("parse", "in", "-o", "out", "--dry-run").price > 0


def test_it_is_not_called_free_in_the_mode_real(site):
    assert site.run("parse", "in/a.mbox", "-o", "out", "--dry-run", "--mode", "real", "--routing", "auto").price > 0


def test_a_new_output_folder_withdraws_the_waiting_job_for_its_source(site, monkeypatch):
    monkeypatch.setattr(site, "is_own_server", True)
    with priced_as_ordinary_text(), site.budget(0):
        assert "1 deferred" in site.run("parse", "in", "-o", "old").output
    run_for_free(site, "parse", "in", "-o", "new")


def test_a_plain_run_does_not_retry_a_job_with_the_mode_real(site):
    with site.budget(0):
        site.run("parse", "in/a.mbox", "-o", "out", "--mode", "real")
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel").raise_for_status()
    run_for_free(site, "parse", "in", "-o", "out")


def test_the_mode_real_sends_a_file_that_was_refused(site):
    Path("in/a.mbox").write_bytes(b"MIME-Version: 1.0\nContent-Type: application/pkcs7-mime\n\n" + BASE64)
    assert site.run("parse", "in", "-o", "out").status == 1
    assert site.run("parse", "in/a.mbox", "-o", "out", "--mode", "real").status == 1
    assert site.run("parse", "in/a.mbox", "-o", "out", "--mode", "real", "--retry-failed").cost > 0


def test_a_request_for_forms_does_not_fail_it(site):
    options = json.dumps({"processing_options": {"forms": "enrich"}})
    run_for_free(site, "parse", "in", "-o", "out", "--format", "forms", "--options", options)
    assert json.loads(Path("out/a.forms.json").read_text())["pages"] == []


def test_an_earlier_document_id_does_not_buy_the_rest_of_its_source(site):
    with priced_as_ordinary_text(), site.budget_only_today(6):
        assert "truncated" in site.run("parse", "in", "-o", "old", "--document-id", "mail").output
    outcome = site.run("parse", "in", "-o", "new", "--document-id", "mail")
    assert (outcome.status, outcome.cost) == (1, 0)


@pytest.mark.parametrize("flags", [[], ["--routing", "auto"], ["--mode", "local"]], ids=str)
def test_outlook_messages_are_read_for_free_and_tried_once(site, tmp_path, flags):
    Path("in/b.msg").write_bytes(outlook.msg({outlook.HTML: f"<h1>{tmp_path.name}</h1>"}))
    Path("in/c").write_bytes(outlook.msg({outlook.RTF: outlook.rtf(rf"{{\rtf1\fromtext {tmp_path.name}}}")}))
    Path("in/d.msg").write_bytes(outlook.msg({outlook.CLASS: "IPM.Note.SMIME", outlook.SUBJECT: tmp_path.name}))
    run_for_free(site, "parse", "in", "-o", "out", *flags, status=1)
    jobs = len(site.jobs())
    run_for_free(site, "parse", "in", "-o", "out", *flags, status=1)

    assert len(site.jobs()) == jobs
    assert Path("out/b.md").read_text().strip().endswith(f"# {tmp_path.name}")
    assert Path("out/c.md").read_text().strip().endswith(tmp_path.name)
