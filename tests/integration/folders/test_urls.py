"""A repeated run follows the changes of a stored file at a URL. Any other answer is free, and changes nothing."""

import os
import sqlite3
from contextlib import closing
from dataclasses import replace
from email.utils import formatdate
from functools import partial
from hashlib import sha256
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from itertools import chain, count, repeat
from pathlib import Path
from threading import Thread
from types import SimpleNamespace
from uuid import uuid4

import pytest

from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate.cli.parse.record.manifest import open_manifest
from parsegate.cli.parse.urls import changes
from parsegate.cli.parse.urls.changes import COMPARISON_GAP_S
from tests.integration.folders.history import start_spending
from tests.integration.folders.outputs import recorded
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.file_host import LONG_AGO, Answer, FileHost, redirect, stored

PAGE_CREDITS = 3
LOCAL = ("--mode", "local")
TAG = ("--tag", "local-only")


@pytest.fixture
def host(history, monkeypatch):
    monkeypatch.setenv("PARSEGATE_PRIVATE_HOSTS", "127.0.0.1")
    monkeypatch.setattr(changes, "COMPARISON_GAP_S", 0)
    with FileHost() as running:
        yield running


def new_text():
    return f"This is text{uuid4().hex}."


class Nights:
    """Repeated runs for one URL, whose query is a secret."""

    def __init__(self, site, host):
        self.site = site
        self.host = host
        self.url = f"{host.url}/a.txt?key=secret{uuid4().hex}"

    def publish(self, **headers):
        text = new_text()
        self.host.files["/a.txt"] = stored(text, **headers)
        return text

    def answer_in_turn(self, *answers):
        """The last answer is also that for all further requests."""
        remaining = chain(answers, repeat(answers[-1]))
        self.host.files["/a.txt"] = lambda _: next(remaining)

    def run(self, *flags, output="out", **named):
        """The outcome also has its only `line`, and the credits that the provider `billed` during it."""
        before = self.site.billed()
        outcome = self.site.run("parse", self.url, "-o", output, "--json", *flags, **named)
        outcome.billed = self.site.billed() - before
        assert "secret" not in outcome.output
        if outcome.status is not None:
            outcome.line = outcome.lines[-1]
        return outcome

    def expect_followed(self, text, *flags, credits=PAGE_CREDITS):
        night = self.run(*flags)
        assert (night.status, night.line["status"], night.billed, night.cost) == (0, "changed", credits, credits)
        assert text in Path("out/a.md").read_text()
        return night

    def expect_unchanged(self, text, *flags):
        night = self.run(*flags)
        assert (night.status, night.line["status"], night.billed) == (0, "unchanged", 0)
        assert "not checked" not in night.output
        assert text in Path("out/a.md").read_text()

    def expect_not_checked(self, text, *flags, credits=0):
        night = self.run(*flags)
        assert (night.status, night.line["status"], night.billed, night.cost) == (0, "unchanged", credits, credits)
        assert "1 not checked." in night.output
        assert night.line["message"]
        assert night.line["outputs"] == ["out/a.md"]
        assert text in Path("out/a.md").read_text()
        return night


@pytest.fixture
def nights(site, host):
    return Nights(site, host)


@pytest.fixture
def first(nights):
    """The text of the first run."""
    text = nights.publish()
    assert nights.run().billed == PAGE_CREDITS
    return text


@pytest.mark.parametrize("headers", [{}, {"ETag": None, "Last_Modified": LONG_AGO}], ids=["ETag", "Last-Modified"])
def test_an_unchanged_file_is_downloaded_once_by_the_server_and_once_by_the_command(nights, host, headers):
    text = nights.publish(**headers)
    nights.run()
    assert host.statuses == [200]

    for _ in range(3):
        nights.expect_unchanged(text)
    assert host.statuses == [200, 200, 304, 304]


def test_each_change_is_paid_once_and_an_earlier_version_is_free(nights, host, first):
    second = nights.publish()
    nights.expect_followed(second)
    nights.expect_unchanged(second)
    nights.expect_followed(nights.publish(ETag=None, Last_Modified=LONG_AGO))

    for text in (first, second):
        host.files["/a.txt"] = stored(text)
        nights.expect_followed(text, credits=0)


def test_a_pdf_behind_a_redirect_that_needs_its_cookie_is_followed(nights, host):
    nights.url = f"{host.url}/a.pdf"
    host.files["/a.pdf"] = lambda _: redirect(f"/store/a.pdf?signature={uuid4()}", **{"Set-Cookie": "pass=1; Path=/"})

    for pages, status in (("p", "new"), ("pT", "changed")):
        pdf = stored(mixed_pdf(pages, name=uuid4().hex), "application/pdf")
        host.files["/store/a.pdf"] = lambda headers, pdf=pdf: pdf if "Cookie" in headers else Answer(status=403)
        night = nights.run()
        assert (night.line["status"], night.billed) == (status, PAGE_CREDITS * len(pages))
    assert (nights.run().line["message"], host.statuses[-1]) == (None, 304)


def stamped():
    numbers = count()
    return lambda _: stored(f"Printed as copy {next(numbers)}.")


OTHER_ANSWERS = {
    "used link": Answer(status=410),
    "outage": Answer(status=503),
    "stamped bytes": stamped(),
    "login page": stored("<html><form><input type=password></form></html>", "text/html"),
    "unlabelled login page": stored("<!DOCTYPE html><html><form></form></html>"),
    "JSON error": stored('{"error": "expired"}', "application/json"),
    "unlabelled JSON error": stored('{"error": "expired"}'),
    "placeholder": redirect("/unavailable.txt"),
    "renamed in a header": stored("Not available.", Content_Disposition='attachment; filename="sorry.txt"'),
    "malformed headers": stored("Odd.", ETag="\xe9", Last_Modified="0", Content_Disposition="a; filename*=idna''%ff"),
    "empty": stored(""),
    "no-store": stored("Generated.", Cache_Control="private, No-Store"),
    "weak ETag": stored("Generated.", ETag='W/"1"'),
    "modified now": lambda _: stored("Generated.", ETag=None, Last_Modified=formatdate(usegmt=True)),
    "compressed": stored("Packed.", Content_Encoding="gzip"),
    "cut short": stored("The first half", Content_Length="99"),
    "redirect loop": redirect("/a.txt"),
}


@pytest.mark.parametrize("answer", OTHER_ANSWERS)
def test_another_answer_is_free_and_keeps_the_text(nights, host, first, answer):
    host.files["/unavailable.txt"] = stored("Not available.")
    for _ in ("before the command has seen the file", "and after"):
        host.files["/a.txt"] = OTHER_ANSWERS[answer]
        nights.expect_not_checked(first)
        host.files["/a.txt"] = stored(first)
        nights.expect_unchanged(first)


@pytest.mark.parametrize("validator", [{"ETag": '"1"'}, {"ETag": None, "Last_Modified": LONG_AGO}], ids=str)
def test_a_file_that_is_stamped_with_the_day_is_not_paid_every_night(nights, host, validator):
    """The host states the validator of the unstamped file, and ignores conditions."""

    def stamp():
        text = new_text()

        def answer(headers):
            del headers["If-None-Match"], headers["If-Modified-Since"]
            return stored(text, **validator)

        host.files["/a.txt"] = answer
        return text

    text = stamp()
    nights.run()
    nights.expect_unchanged(text)
    for _ in range(2):
        stamp()
        nights.expect_not_checked(text)
    nights.expect_followed(nights.publish())


def test_files_that_are_generated_with_the_time_are_free_and_share_one_wait(site, host, monkeypatch):
    """The clock moves only while the command sleeps, and ticks every two seconds, as that of a ZIP archive does."""
    clock = SimpleNamespace(now=0.0)

    def sleep(seconds):
        clock.now += seconds

    monkeypatch.setattr(changes, "time", SimpleNamespace(monotonic=lambda: clock.now, sleep=sleep))
    monkeypatch.setattr(changes, "COMPARISON_GAP_S", COMPARISON_GAP_S)
    monkeypatch.setattr(changes, "THREADS", 1)
    for name in "abc":
        text = new_text()
        host.files[f"/{name}.txt"] = lambda _, text=text: stored(f"{text} Printed at tick {clock.now // 2}.")
    arguments = ("parse", *(host.url + path for path in host.files), "-o", "out")
    site.run(*arguments)
    billed = site.billed()

    clock.now = 1000.0
    assert "3 not checked." in site.run(*arguments).output

    assert site.billed() == billed
    assert clock.now == pytest.approx(1000 + COMPARISON_GAP_S)


def test_a_file_with_an_earlier_time_is_followed_on_pythons_web_server(nights):
    Path("www").mkdir()

    def publish(modified_at):
        Path("www/a.txt").write_text(text := new_text())
        os.utime("www/a.txt", (modified_at, modified_at))
        return text

    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory="www")) as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            nights.url = f"http://127.0.0.1:{server.server_port}/a.txt"
            text = publish(1_600_000_000)
            nights.site.run("parse", nights.url, "-o", "out")
            for _ in range(2):
                nights.expect_unchanged(text)
            nights.expect_followed(publish(1_500_000_000))
            nights.expect_followed(publish(1_700_000_000))
        finally:
            server.shutdown()


VALIDATORS = {
    "S3": lambda digest: ({"ETag": f'"{digest[:32]}"', "Last-Modified": LONG_AGO}, ["ETag", "Last-Modified"]),
    "nginx": lambda digest: (
        {"ETag": f'"5ff2e720-{digest[:3]}"', "Last-Modified": LONG_AGO},
        ["ETag", "Last-Modified"],
    ),
    "Apache": lambda digest: ({"ETag": f'"2d-{digest[:13]}"', "Last-Modified": LONG_AGO}, ["ETag"]),
    "GitHub": lambda digest: ({"ETag": f'"{digest}"', "Cache-Control": "max-age=300"}, ["ETag"]),
    "a 304 without headers": lambda digest: ({"ETag": f'"{digest}"'}, []),
}
"""The headers that each kind of host sends for a file with some hash, and those that its 304 repeats."""


@pytest.mark.parametrize("kind", VALIDATORS)
def test_a_change_is_followed_on_common_hosts(nights, host, kind):
    def publish():
        text = new_text()
        headers, repeated = VALIDATORS[kind](sha256(text.encode()).hexdigest())
        whole = Answer(text.encode(), headers)
        not_modified = Answer(headers={name: headers[name] for name in repeated}, status=304)
        host.files["/a.txt"] = lambda request: not_modified if request["If-None-Match"] == headers["ETag"] else whole
        return text

    text = publish()
    nights.run()
    nights.expect_unchanged(text)
    nights.expect_followed(text := publish())
    nights.expect_unchanged(text)
    assert host.statuses == [200, 200, 200, 200, 200, 304]


def test_a_304_with_another_etag_confirms_nothing(nights, host, first):
    nights.expect_unchanged(first)
    answer = stored(text := new_text())
    not_modified = Answer(headers={"ETag": answer.headers["ETag"]}, status=304)
    host.files["/a.txt"] = lambda request: not_modified if "If-None-Match" in request else answer

    nights.expect_followed(text)


def test_a_result_that_was_set_aside_does_not_stand_for_the_next_version(nights, site, first):
    """The run with another tier sets it aside, and is then refused by the provider."""
    site.world.faults(job_fails=1)
    try:
        assert nights.run("--tier", "agentic").status == 1
    finally:
        site.world.faults(job_fails=0)
    assert list(Path("out/.parsegate/kept").iterdir())

    nights.expect_followed(nights.publish(), *LOCAL, credits=0)


def test_a_url_that_is_not_named_stays_until_its_files_are_deleted(nights, site, host, first):
    Path("drive").mkdir()
    Path("drive/b.txt").write_text(new_text())

    def prune(*flags):
        night = site.run("parse", "drive", "-o", "out", "--prune", "--json", *flags)
        assert night.status == 0
        return night.output, [(line["status"], line["removed"]) for line in night.lines if line["source"] == "a.txt"]

    output, lines = prune()
    assert ("1 URL that" in output, "out/a.md" in output, lines) == (True, True, [])
    Path("out/a.md").unlink()
    assert prune("--dry-run")[1] == []
    assert prune()[1] == [("pruned", ["out/a.md"])]
    output, lines = prune()
    assert ("a.md" in output, lines) == (False, [])

    back = nights.run()
    assert (back.line["status"], back.billed, first in Path("out/a.md").read_text()) == ("new", 0, True)


@pytest.mark.parametrize("status", [404, 410])
def test_pruning_keeps_the_result_of_a_url_that_has_gone(nights, host, first, status):
    host.files["/a.txt"] = Answer(status=status)
    nights.expect_not_checked(first, "--prune")


def test_a_download_link_that_changed_before_the_second_run_is_followed_from_its_next_change(nights, host):
    nights.url = f"{host.url}/a?id=secret"
    host.files["/a"] = redirect("/a.txt")
    first = nights.publish()
    assert nights.run().billed == 0  # Text whose URL has no extension is parsed locally.

    nights.publish()
    for _ in range(2):
        nights.expect_not_checked(first)
    host.files["/a"] = redirect("/unavailable.txt")
    host.files["/unavailable.txt"] = stored("Not available.")
    nights.expect_not_checked(first)
    host.files["/a"] = redirect("/a.txt")
    nights.expect_not_checked(first)
    nights.expect_followed(nights.publish(), credits=0)


def test_a_placeholder_for_a_named_file_is_not_followed_when_it_changes(nights, host, first):
    host.files["/a.txt"] = redirect("/unavailable.txt")
    for _ in range(2):
        host.files["/unavailable.txt"] = stored(new_text())
        nights.expect_not_checked(first)
    nights.expect_followed(nights.publish())


def test_a_host_that_the_command_may_not_reach_is_not_asked(nights, host, first, monkeypatch):
    monkeypatch.delenv("PARSEGATE_PRIVATE_HOSTS")
    nights.publish()

    assert "PARSEGATE_PRIVATE_HOSTS" in nights.expect_not_checked(first).line["message"]
    assert host.statuses == [200]


def test_a_host_that_is_down_keeps_its_result(site, host):
    with FileHost() as other:
        nights = Nights(site, other)
        text = nights.publish()
        nights.run()
    nights.expect_not_checked(text)


def test_a_document_id_is_not_checked(nights, host):
    flags = ("--document-id", str(uuid4()))
    text = nights.publish()
    nights.run(*flags)
    nights.publish()

    nights.expect_not_checked(text, *flags)
    assert host.statuses == [200]


def test_an_s3_url_is_not_checked(nights, first):
    """The site has no S3, so the record gets such a URL in place of the parsed one."""
    parsed, nights.url = nights.url, "s3://bucket/a.txt"
    old, new = (URL_SOURCE + sha256(url.encode()).hexdigest() for url in (parsed, nights.url))
    with open_manifest(Path("out"), print) as manifest:
        entry = manifest.by_source(old)
        manifest.save(replace(entry, source=new, fingerprint=entry.fingerprint.replace(old, new)))

    assert "s3://" in nights.expect_not_checked(first).line["message"]


def test_a_server_that_has_lost_the_job_is_not_needed_to_compare(nights, site, first):
    site.delete(site.jobs())
    nights.expect_unchanged(first)
    nights.expect_followed(nights.publish())


def make_record_of_earlier_release():
    with closing(sqlite3.connect("out/.parsegate/manifest.db")) as record:
        record.execute("DROP TABLE urls")


def test_the_hash_of_an_earlier_releases_result_comes_from_the_server(nights, first):
    make_record_of_earlier_release()
    nights.expect_followed(nights.publish())


def test_a_result_whose_hash_is_lost_stays_until_the_file_changes(nights, site, first):
    make_record_of_earlier_release()
    site.delete(site.jobs())

    for _ in range(2):
        nights.expect_not_checked(first)
    nights.expect_followed(nights.publish())


def test_other_bytes_for_the_server_keep_the_result_until_the_host_changes_again(nights, first):
    second = stored(new_text())
    nights.answer_in_turn(second, second, stored(new_text()), second)

    nights.expect_not_checked(first, credits=PAGE_CREDITS)
    nights.expect_not_checked(first)
    nights.expect_followed(nights.publish())


def test_a_deferred_job_with_other_bytes_is_cancelled(nights, site, first):
    start_spending(site)
    second = stored(new_text())
    nights.answer_in_turn(second, second, stored(new_text()), second)

    with site.budget(0):
        nights.expect_not_checked(first)
    assert site.jobs()[0]["state"] == "cancelled"
    nights.expect_not_checked(first)


def test_a_change_that_the_server_could_not_fetch_is_tried_again(nights, first):
    text = new_text()
    nights.answer_in_turn(stored(text), stored(text), Answer(status=403), stored(text))

    nights.expect_not_checked(first)
    nights.expect_followed(text)


@pytest.mark.parametrize("meanwhile", ["nothing", "outage", "another change", "undone"])
def test_the_old_text_stays_while_a_change_waits_for_budget(nights, site, host, first, meanwhile):
    start_spending(site)
    text = nights.publish()
    with site.budget(0):
        waiting = nights.run()
        assert (waiting.status, waiting.line["status"]) == (1, "deferred")
        assert first in Path("out/a.md").read_text()
        if meanwhile == "undone":
            host.files["/a.txt"] = stored(first)
            nights.expect_unchanged(first)
            assert site.jobs()[0]["state"] == "cancelled"
            return
        if meanwhile == "outage":
            host.files["/a.txt"] = Answer(status=503)
        if meanwhile == "another change":
            text = nights.publish()
        assert nights.run().line["status"] == "deferred"
    nights.expect_followed(text)


def test_a_file_that_could_not_be_parsed_is_followed_once_it_is_repaired(nights, host):
    nights.url = f"{host.url}/a.pdf"
    host.files["/a.pdf"] = stored(b"%PDF-1.7 broken", "application/pdf")
    assert [nights.run().line["status"] for _ in range(2)] == ["failed", "failed"]

    host.files["/a.pdf"] = stored(mixed_pdf("p", name=uuid4().hex), "application/pdf")
    assert nights.run().line["status"] == "new"


def test_other_options_never_bring_back_an_earlier_version(nights, first):
    nights.run("--tier", "agentic")
    nights.expect_followed(nights.publish())


@pytest.mark.parametrize("flags", [LOCAL, TAG], ids=" ".join)
@pytest.mark.parametrize("when", ["first", "after a purchase", "with the change", "in another folder"])
def test_a_chosen_or_tagged_url_stays_local(nights, site, flags, when):
    nights.publish()
    if when != "first":
        nights.run()
    if when in {"with the change", "in another folder"}:
        nights.publish()
    uploads = len(site.provider_jobs())
    nights.run(*flags, output="other" if when == "in another folder" else "out")

    for _ in range(2):
        assert nights.expect_followed(nights.publish(), credits=0).line["is_kept_local"]
    assert len(site.provider_jobs()) == uploads


def test_local_mode_by_a_setting_leaves_a_paid_urls_next_version_to_be_bought(nights, first, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("PARSEGATE_MODE", "local")
        nights.expect_unchanged(first)
    nights.expect_followed(nights.publish())


def test_a_chosen_url_is_bought_again_after_its_choice_has_ended(nights, first):
    text = nights.publish()
    nights.run(*LOCAL)
    nights.expect_followed(text, "--upload-local")
    nights.expect_followed(nights.publish())


def test_a_dry_run_asks_but_records_nothing(nights, first):
    text = nights.publish()
    before = recorded("out", "SELECT * FROM urls"), recorded("out", "SELECT * FROM entries")

    dry = nights.run("--dry-run")
    assert (dry.line["status"], dry.billed) == ("changed", 0)
    assert (recorded("out", "SELECT * FROM urls"), recorded("out", "SELECT * FROM entries")) == before
    nights.expect_followed(text)


@pytest.mark.tier("full")
def test_a_kill_at_any_write_loses_no_change_and_pays_once(nights, site, first):
    for kill_at in range(100):
        text = nights.publish()
        billed = site.billed()
        was_killed = nights.run(kill_at=kill_at).status is None
        assert nights.run().status == 0
        assert text in Path("out/a.md").read_text()
        assert site.billed() == billed + PAGE_CREDITS
        if not was_killed:
            break
    assert 10 < kill_at < 99


def test_a_host_gets_six_connections_and_none_after_a_429(site, host):
    with FileHost() as other:
        host.files = {f"/{number}.txt": stored(new_text()) for number in range(14)}
        other.files["/a.txt"] = stored(new_text())
        urls = [host.url + path for path in host.files] + [f"{other.url}/a.txt"]
        arguments = ("parse", *urls, "-o", "out", *LOCAL)
        site.run(*arguments)
        host.delay_s = 0.05
        assert "15 unchanged." in site.run(*arguments).output
        assert 1 < host.max_at_once <= 6

        host.files = dict.fromkeys(host.files, Answer(status=429))
        limited = site.run(*arguments)
    assert (limited.status, "1 unchanged, 14 not checked." in limited.output) == (0, True)
    assert host.statuses.count(429) <= 6
