"""``--encoding`` renews the text files that were guessed, and nothing else. It never buys a page again."""

import json
from base64 import b64encode
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from domain.result.encoding_advice import GUESS_ADVICE
from domain.result.provider_encoding import PROVIDER_ENCODING_WARNING
from domain.settings import Routing
from models.tables import Job
from tests.integration.folders.history import start_spending
from tests.support.samples.mixed_pdfs import mixed_pdf

NAMES = "Jörg Müller"
DOS = ("--encoding", "cp850")
LOCAL = ("--mode", "local")
ROUTED = ("--routing", "auto")


@pytest.fixture(autouse=True)
def files(site, history, tmp_path):
    start_spending(site)
    Path("in").mkdir(exist_ok=True)
    Path("in/dos.csv").write_bytes(f"name;note\n{NAMES};{tmp_path.name}\n".encode("cp850"))
    Path("in/unicode.csv").write_bytes(f"name;note\nZoë;{tmp_path.name}\n".encode())
    Path("in/page.html").write_bytes(f'<meta charset="windows-1250"><p>Bąk {tmp_path.name}'.encode("cp1250"))
    Path("in/letter.pdf").write_bytes(mixed_pdf("pT", tmp_path.name))


def parse(site, *flags, folder="out"):
    """Return the names of the files that are new or changed."""
    outcome = site.run("parse", "in", "-o", folder, "--json", *flags)
    assert outcome.status == 0, outcome.output
    lines = [json.loads(line) for line in outcome.output.splitlines() if line.startswith("{")]
    assert len(lines) == 4
    return [Path(line["source"]).name for line in lines if line["status"] != "unchanged"]


def result(name="dos.md", folder="out"):
    return Path(folder, name).read_text()


@pytest.mark.parametrize("flags", [LOCAL, ROUTED], ids=str)
def test_it_is_for_the_files_that_state_no_encoding(site, flags):
    parse(site, *flags, *DOS)
    assert NAMES in result()
    assert "Zoë" in result("unicode.md")
    assert "Bąk" in result("page.md")


def test_it_renews_only_the_guessed_file_and_a_later_run_keeps_that(site):
    parse(site, *LOCAL)
    assert NAMES not in result()
    jobs = len(site.jobs())

    assert parse(site, *LOCAL, *DOS) == ["dos.csv"]
    assert parse(site, *LOCAL, "--encoding", "IBM850") == []
    assert parse(site, *LOCAL) == []
    assert NAMES in result()
    assert len(site.jobs()) <= jobs + 1


def test_a_stored_warning_no_longer_suggests_windows_1252(site):
    parse(site, *LOCAL)
    guess = "The text's encoding is uncertain, and was assumed to be windows-1250 (cp1250)."
    advice_of_0_15 = (
        "If letters or signs are wrong, state the encoding, as in --encoding windows-1252 or under Encoding in "
        "the dashboard's Upload, or save the file as UTF-8."
    )
    Job.update(warnings=[f"{guess} {advice_of_0_15}"]).execute()

    output = site.run("parse", "in", "-o", "out", *LOCAL).output

    assert f"{guess} {GUESS_ADVICE}" in output
    assert "windows-1252" not in output


def test_a_wrong_name_can_be_corrected(site):
    for name in ("cp850", "windows-1251", "cp850"):
        assert "dos.csv" in parse(site, *LOCAL, "--encoding", name)
        assert (NAMES in result()) == (name == "cp850")


@pytest.mark.parametrize("flags", [LOCAL, ("--tag", "local-only")], ids=str)
def test_a_new_folder_does_not_get_the_earlier_guess(site, flags):
    parse(site, *flags)
    parse(site, *flags, *DOS, folder="new")
    assert NAMES in result(folder="new")


def test_with_the_id_of_a_guessed_result_it_is_refused_and_not_ignored(site):
    arguments = ("parse", "in/dos.csv", "-o", "out", "--tag", "local-only", "--document-id", Path.cwd().name)
    assert site.run(*arguments).status == 0
    guessed = result()
    outcome = site.run(*arguments, *DOS)
    assert (outcome.status, "document_id" in outcome.output, result()) == (1, True, guessed)
    assert site.run(*arguments).status == 0


def test_a_file_that_was_kept_local_is_renewed_locally_by_a_paid_run(site):
    parse(site, *LOCAL)
    before = site.billed()
    assert parse(site, *DOS) == ["dos.csv"]
    assert (NAMES in result(), site.billed()) == (True, before)


def test_a_long_sheet_is_renewed_beside_paid_files(site):
    Path("in/dos.csv").write_bytes(("name;note\n" + f"{NAMES};{'paid in full ' * 8}\n" * 6000).encode("cp850"))
    parse(site)
    before = site.billed()
    assert NAMES not in result()

    assert parse(site, *DOS) == ["dos.csv"]
    parse(site, *DOS, folder="new")
    assert (NAMES in result(), NAMES in result(folder="new"), site.billed()) == (True, True, before)


@pytest.mark.parametrize("flags", [(), ROUTED], ids=str)
def test_a_paid_result_is_not_bought_again_in_any_folder(site, flags):
    parse(site, *flags)
    before = site.billed()
    Job.update(work_key=None).execute()  # as after the reuse period

    assert parse(site, *flags, *DOS) == []
    parse(site, *flags, *DOS, folder="new")
    parse(site, *flags, "--encoding", "cp1252", folder="third")
    assert result() == result(folder="new") == result(folder="third")
    assert site.billed() == before


def test_leaving_it_out_buys_nothing_again(site):
    parse(site, *DOS)
    before = site.billed()
    Job.update(work_key=None).execute()
    assert parse(site) == []
    parse(site, folder="new")
    assert site.billed() == before


def test_a_file_that_waits_for_budget_is_routed_with_it(site):
    arguments = ("parse", "in/dos.csv", "-o", "out", *ROUTED)
    before = site.billed()
    with site.budget(0):
        assert "1 deferred" in site.run(*arguments).output
        outcome = site.run(*arguments, *DOS)
    site.finish_jobs()
    assert (outcome.status, NAMES in result(), site.billed()) == (0, True, before)


def test_prices_count_the_file_as_local(site):
    dry_run = ("parse", "in/dos.csv", "-o", "out", "--dry-run", *ROUTED)
    assert site.run(*dry_run).price > 0
    assert site.run(*dry_run, *DOS).price == 0
    for command in (("quote", "--offline"), ("quote", *ROUTED), ("compare", "--dry-run")):
        guessed, stated = (site.run(*command, "in/dos.csv", *flags) for flags in ((), DOS))
        assert (guessed.status, stated.status) == (0, 0)
        assert "encoding" not in stated.output
        assert guessed.output != stated.output


def test_submit_states_it(site):
    outcome = site.run("submit", "in/dos.csv", "--json", *DOS, routing=Routing.AUTO)
    assert outcome.status == 0, outcome.output
    site.finish_jobs()
    [job] = site.jobs()
    assert (job["local_pages"], job["credits"], job["warnings"]) == (1, 0, [])


@pytest.mark.parametrize("command", ["parse", "submit", "quote", "compare"])
@pytest.mark.parametrize("name", ["windows-9999", "base64", ""])
def test_an_unknown_name_is_refused_before_anything_is_sent(site, command, name):
    outcome = site.run(command, "in/dos.csv", "--encoding", name)
    assert (outcome.status, "--encoding" in outcome.output, site.jobs()) == (2, True, [])


@pytest.mark.parametrize(
    "source",
    [
        b"Content-Transfer-Encoding: base64\n\n" + b64encode(NAMES.encode("cp850")),
        b"Content-Transfer-Encoding: quoted-printable\n\nJ=94rg M=81ller",
        b"Subject: J\x94rg M\x81ller\nContent-Type: text/plain; charset=us-ascii\n\nHello",
    ],
    ids=["base64", "quoted-printable", "subject"],
)
def test_it_renews_a_mail_whose_text_states_no_charset(site, source):
    headers = f"From: a@example.org\nTo: b@example.org\nMessage-ID: <{Path.cwd().name}@example.org>\n".encode()
    Path("in/dos.csv").unlink()
    Path("in/page.html").unlink()
    Path("in/old.eml").write_bytes(headers + source)
    Path("in/new.eml").write_bytes(headers + b"Content-Transfer-Encoding: base64\n\n" + b64encode(NAMES.encode()))
    parse(site, *LOCAL)
    assert NAMES not in result("old.md")

    assert parse(site, *LOCAL, *DOS) == ["old.eml"]
    assert NAMES in result("old.md")


@pytest.mark.parametrize("flags", [LOCAL, ()], ids=str)
def test_it_renews_the_local_result_of_a_url_and_keeps_a_paid_one(site, flags, monkeypatch):
    monkeypatch.setattr(SimpleHTTPRequestHandler, "log_message", lambda *_: None)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory="in")) as server:
        Thread(target=server.serve_forever).start()
        arguments = ("parse", f"http://127.0.0.1:{server.server_port}/dos.csv", "-o", "out", *flags)
        try:
            assert site.run(*arguments).status == 0
            before, billed = result(), site.billed()
            Job.update(work_key=None).execute()
            assert site.run(*arguments, *DOS).status == 0
        finally:
            server.shutdown()
    assert (NAMES in result(), result() == before, site.billed()) == (flags == LOCAL, flags != LOCAL, billed)


def test_a_run_says_that_a_paid_result_ignores_it_and_its_advice_is_free(site):
    arguments = ("parse", "in", "-o", "out", *DOS)
    for _ in ("bought", "unchanged"):
        assert "--encoding does not apply to 1 result" in site.run(*arguments).output
    before = site.billed()

    outcome = site.run("parse", "in/dos.csv", "-o", "new", *DOS, *LOCAL)
    assert (NAMES in result(folder="new"), "does not apply" in outcome.output, site.billed()) == (True, False, before)


def test_a_routed_run_does_not_say_that_it_was_ignored(site):
    assert "does not apply" not in site.run("parse", "in", "-o", "out", *DOS, *ROUTED).output


def warnings_by_file(site, *flags, folder="out"):
    outcome = site.run("parse", "in", "-o", folder, "--json", *flags)
    assert outcome.status == 0, outcome.output
    return {Path(line["source"]).name: line["warnings"] for line in outcome.lines if line["warnings"]}


def test_a_paid_or_reused_result_warns_that_the_provider_chose_the_encoding(site):
    expected = {"dos.csv": [PROVIDER_ENCODING_WARNING]}
    assert warnings_by_file(site) == expected
    before, text = site.billed(), result()

    for flags in ((), DOS, ("--retry-failed",)):
        assert warnings_by_file(site, *flags) == expected
    Path("in/dos.csv").rename("in/copy.csv")
    assert warnings_by_file(site, *DOS, "--tag", "other", folder="new") == {"copy.csv": [PROVIDER_ENCODING_WARNING]}
    assert "cached" in [job["provenance"] for job in site.jobs() if job["filename"] == "copy.csv"]
    assert (site.billed(), result()) == (before, text)


def test_routing_keeps_a_confident_guess_with_its_warning(site):
    Path("in/dos.csv").unlink()
    Path("in/letter.pdf").unlink()
    text = "Мы получили ваше письмо и ответим на него в течение недели. Пожалуйста, проверьте адрес доставки."
    Path("in/letter.txt").write_bytes(text.encode("cp1251"))
    before = site.billed()
    for _ in ("new", "unchanged"):
        [(name, [warning])] = warnings_by_file(site, *ROUTED).items()
        assert (name, "windows-1251" in warning) == ("letter.txt", True)
    assert warnings_by_file(site, *ROUTED, "--encoding", "windows-1251") == {}
    assert (result("letter.md").strip(), site.billed()) == (text, before)
