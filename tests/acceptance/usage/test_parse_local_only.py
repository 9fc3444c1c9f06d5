"""``parsegate parse --tag local-only`` protects files from then on, also if they were parsed before."""

import shutil
import sqlite3
import threading
from contextlib import closing
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from tests.support.commands.parse import at_noon, parse, pdf, real
from tests.support.commands.parse_fixtures import in_tmp_path, shared_site, simulator, site

__all__ = ["in_tmp_path", "shared_site", "simulator", "site"]

TAG = ("--tag", "local-only")
FOLDERS = ("in", "-o", "out")


def uploads(provider_url):
    return httpx.get(f"{str(provider_url).rstrip('/')}/_sim/stats").json()["uploads"]


def test_a_local_result_is_protected_without_a_new_job_and_stays_protected(site):
    pdf("in/a.pdf")
    site.parse(*FOLDERS, "--mode", "local", "--tag", "case-1", "--user-id", uuid4().hex)
    jobs, uploaded = site.jobs(), uploads(site.provider.base_url)

    output = site.parse("in/*.pdf", "-o", "out", *TAG)
    assert "protected in/a.pdf" in output
    assert "uploaded" not in output
    assert (len(site.jobs()), site.jobs()[0]["tags"]) == (len(jobs), ["case-1", "local-only"])
    assert "1 unchanged" in site.parse(*FOLDERS)

    site.http.delete(f"/v1/documents/{jobs[0]['job_id']}").raise_for_status()
    shutil.copy("in/a.pdf", "in/copy.pdf")
    assert "2 parsed" in site.parse(*FOLDERS, "--tier", "agentic", "--mode", "real")
    Path("in").rename("moved")
    pdf("moved/a.pdf")
    assert "1 parsed" in site.parse("moved/a.pdf", "-o", "out")
    assert uploads(site.provider.base_url) == uploaded

    pdf("moved/other.pdf")
    assert "Quote: 1 document, up to 1 page" in site.parse("moved", "-o", "out")
    assert uploads(site.provider.base_url) == uploaded + 1


def test_a_paid_result_is_kept_and_its_upload_is_reported(site):
    pdf("in/a.pdf")
    site.parse(*FOLDERS)
    jobs = site.jobs()
    site.parse(*FOLDERS, *TAG, "--dry-run")
    assert site.jobs()[0]["tags"] == []
    assert "local-only" not in site.parse(*FOLDERS)
    output = site.parse(*FOLDERS, *TAG)
    assert "was uploaded to LlamaParse before" in output
    assert "1 unchanged. Cost: $0.00" in output
    assert (len(site.jobs()), site.jobs()[0]["tags"]) == (len(jobs), ["local-only"])


def test_an_earlier_local_result_of_the_same_file_is_protected_too(site):
    arguments = (*FOLDERS, "--mode", "local", "--user-id", uuid4().hex)
    pdf("in/a.pdf")
    site.parse(*arguments)
    pdf("in/a.pdf")
    site.parse(*arguments)
    site.parse(*arguments, "--tier", "fast")
    site.parse(*arguments, "--tier", "fast", *TAG)
    assert [job["tags"] for job in site.jobs()[:3]] == [["local-only"], ["local-only"], []]


def test_an_earlier_job_gets_the_tag_whatever_its_options(site):
    pdf("in/a.pdf", pages=2)
    site.parse(*FOLDERS, "--mode", "local", "--pages", "1")
    assert "Protected" in site.parse(*FOLDERS, *TAG)
    assert [job["tags"] for job in site.jobs()[:2]] == [["local-only"]] * 2


def test_a_tag_that_only_the_server_knows_of_survives_a_change(site):
    pdf("in/a.pdf")
    site.parse(*FOLDERS, "--mode", "local", *TAG)
    with closing(sqlite3.connect("out/.parsegate/manifest.db")) as database:
        database.executescript("DROP TABLE local_only; PRAGMA user_version = 1")  # as release 0.2 left it
    uploaded = uploads(site.provider.base_url)
    pdf("in/a.pdf")
    assert "1 parsed" in site.parse(*FOLDERS)
    assert uploads(site.provider.base_url) == uploaded


@pytest.mark.parametrize("flags", [(), ("--mode", "local")])
def test_a_waiting_job_gets_the_tag_before_the_commands_own_server_continues_it(simulator, flags):
    pdf("in/a.pdf", 2), pdf("in/b.pdf", 2)
    parse(*FOLDERS, environment=real(simulator, "0.01") | at_noon(), status=1)
    output = parse(*FOLDERS, *TAG, *flags, environment=real(simulator) | at_noon())
    assert "1 parsed, 1 unchanged" in output
    assert uploads(simulator.base_url) == 1


def test_a_job_that_a_trial_could_not_tag_gets_the_tag_before_the_next_live_run(simulator):
    pdf("in/a.pdf", 2), pdf("in/b.pdf", 2)
    parse(*FOLDERS, environment=real(simulator, "0.01") | at_noon(), status=1)
    parse(*FOLDERS, *TAG, "--simulator", status=1)
    parse(*FOLDERS, environment=real(simulator) | at_noon())
    assert uploads(simulator.base_url) == 1


def test_the_commands_own_server_does_not_upload_a_tagged_file_for_another_user(simulator):
    pdf("in/a.pdf", 2), pdf("in/b.pdf", 2)
    parse(*FOLDERS, "--user-id", "ann", environment=real(simulator, "0.01") | at_noon(), status=1)
    parse("in", "-o", "other", *TAG, environment=real(simulator) | at_noon())
    assert uploads(simulator.base_url) == 1


def test_a_tagged_url_stays_local_without_its_output_folder(site):
    pdf("site/a.pdf")
    uploaded = uploads(site.provider.base_url)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory="site")) as files:
        threading.Thread(target=files.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{files.server_port}/a.pdf"
        site.parse(url, "-o", "out", *TAG)
        assert "jobs delete" in site.parse(url, "--upload-local")
        files.shutdown()
    assert uploads(site.provider.base_url) == uploaded


def test_a_tag_that_the_server_cannot_keep_is_said_not_to_bind_other_users(site):
    pdf("in/a.pdf")
    site.parse(*FOLDERS)
    site.http.delete(f"/v1/documents/{site.jobs()[0]['job_id']}").raise_for_status()
    assert "other users' commands do not know the tag" in site.parse(*FOLDERS, *TAG)


def test_an_empty_tagged_file_does_not_protect_other_empty_files(site):
    Path("in").mkdir()
    Path("in/a.pdf").touch()
    site.parse("in/a.pdf", "-o", "out", *TAG, status=1)
    Path("in/b.pdf").touch()
    site.parse(*FOLDERS, status=1)
    pdf("in/b.pdf")
    assert "local-only" not in site.parse(*FOLDERS, status=1)
