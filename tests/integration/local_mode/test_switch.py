"""``mode set local`` stops the uploads that were asked for before it, and no others."""

from pathlib import Path

import httpx
import pytest

from domain.job.states import JobState
from gateway.v1.admin import operations
from models.tables import Job
from parsegate.cli.parse.jobs import runner
from tests.integration.local_mode import ways_in
from tests.integration.local_mode.installation import (
    CREDITS,
    LIVE,
    LOCAL,
    PAGE_CREDITS,
    is_paid,
    write,
    write_long_page,
)


def submit_waiting(site, name, *arguments):
    """Submit a file whose job has not moved yet. Return its hash and the job's id."""
    return write(name), site.submit(name, *arguments)


@pytest.mark.parametrize("steps", [0, 1, 2], ids=["received", "reserved", "uploaded"])
@pytest.mark.parametrize("mode", ["real", "hybrid"])
def test_the_switch_cancels_a_job_that_asked_for_the_provider(site, mode, steps):
    _, job_id = submit_waiting(site, "a.pdf", "--mode", mode)
    site.advance_jobs(steps)
    uploads = list(site.uploads)

    assert "Cancelled 1 waiting job" in site.command("mode", "set", "local").output

    assert (site.bill, site.uploads, site.job(job_id)["state"]) == (0, uploads, "cancelled")


def test_the_switch_counts_the_jobs_that_a_worker_cancels_first(site, monkeypatch):
    submit_waiting(site, "a.pdf", "--mode", "real")
    site.advance_jobs(1)
    set_mode = operations.set_mode

    def set_mode_and_work(*arguments, **options):
        set_mode(*arguments, **options)
        site.world.drain()

    monkeypatch.setattr(operations, "set_mode", set_mode_and_work)

    assert "Cancelled 1 waiting job" in site.command("mode", "set", "local").output
    assert "Cancelled" not in site.command("mode", "set", "local").output
    assert site.bill == 0


def test_a_split_job_keeps_the_range_that_was_sent_and_sends_no_other(site):
    write("a.pdf", pages=4)
    with site.budget(CREDITS):
        job_id = site.submit("a.pdf", "--mode", "real", "--split")
        site.world.drain()
        assert site.job(job_id)["state"] == "parsing"
        site.set_mode("mock")
    assert site.bill == CREDITS
    job = site.job(job_id)
    assert (job["state"], job["parsed_pages"], job["fallback_pages"]) == ("cancelled", 2, None)

    site.set_mode("real")
    site.command("jobs", "retry", job_id)
    assert site.bill == 4 * PAGE_CREDITS


@pytest.mark.parametrize("way", ways_in.RETRIES)
def test_the_retry_of_a_stopped_job_is_refused_and_records_no_choice(site, way):
    content, job_id = submit_waiting(site, "a.pdf", "--mode", "real")
    site.set_mode("mock")

    ways_in.RETRIES[way](site, job_id)
    site.command("jobs", "retry", job_id, "--upload-local", status=1)
    with site.program() as http:
        refused = http.post(f"/v1/documents/{job_id}/retry", json={"mode": "real"})
    assert (refused.json()["type"], len(site.jobs())) == ("/problems/stays_local", 1)

    site.set_mode("real")
    ways_in.RETRIES[way](site, job_id)
    site.assert_bought(content)


def test_a_redo_that_the_switch_overtook_can_be_repeated_after_it(site):
    content = write("a.pdf")
    ways_in.local_result(site, "a.pdf")
    with site.budget(0):
        site.command("jobs", "redo", "--yes", status=None)
    site.set_mode("mock")
    assert "switched to local mode" in site.http.post("/v1/redo", json={"provenance": "mock"}).json()["detail"]
    site.assert_nothing_was_sent()

    site.set_mode("real")
    site.command("jobs", "redo", "--yes")
    site.assert_bought(content)


def test_a_job_that_asks_under_the_switch_goes_on_with_its_retry(site):
    site.set_mode("mock")
    content, job_id = submit_waiting(site, "a.pdf", "--mode", "real")
    site.cancel(job_id)
    site.command("jobs", "retry", job_id)
    site.assert_bought(content)


@pytest.mark.parametrize("first", [("--mode", "real"), ("--mode", "hybrid"), ()], ids=["real", "hybrid", "no mode"])
def test_a_repeated_parse_with_mode_real_buys_its_cancelled_file(any_site, first):
    site = any_site
    content = write("in/a.pdf")
    with site.budget(CREDITS):
        write("other.pdf")
        site.submit("other.pdf")
        site.finish_jobs()
        site.parse(*first, status=None)
        [waiting] = Job.select().where(Job.state == JobState.DEFERRED)
        if not first:
            site.cancel(waiting.job_id)
        site.set_mode("mock")
    site.uploads.clear()

    site.parse("--mode", "real")

    assert (site.bill, site.uploads, is_paid("out/a.md")) == (2 * CREDITS, [content], True)


@pytest.mark.parametrize("command", [("parse", "-o", "out"), ("submit",)], ids=["parse", "submit"])
def test_the_switch_stops_a_running_command_until_that_is_repeated(site, monkeypatch, command):
    contents = [write(name) for name in ("a.pdf", "b.pdf")]
    arguments = (*command, "a.pdf", "b.pdf", "--mode", "real")
    send = httpx.Client.send

    def switch_after_submission(client, request, **named):
        response = send(client, request, **named)
        if (request.method, request.url.path) == ("POST", "/v1/documents"):
            monkeypatch.setattr(httpx.Client, "send", send)
            site.set_mode("mock")
        return response

    monkeypatch.setattr(runner, "THREADS", 1)
    monkeypatch.setattr(httpx.Client, "send", switch_after_submission)
    site.command(*arguments, status=1)
    site.assert_nothing_was_sent()

    site.command(*arguments)
    site.assert_bought(*contents)


@pytest.mark.parametrize("flag", ["--upload-local", "--mode=real"])
def test_parse_buys_the_rest_of_a_document_that_the_switch_cut_short_only_with_a_flag(any_site, flag):
    site = any_site
    write_long_page("in/a.html")
    with site.budget(5 * PAGE_CREDITS):
        assert "1 deferred" in site.parse(status=1).output
        site.set_mode("mock")
        site.run_one_round()
        site.finish_jobs()
        site.parse(status=1)
        site.set_mode("real")

    plain = site.parse(status=1)
    assert ("--upload-local" in plain.output, "budget" in plain.output) == (True, False)
    assert (len(site.jobs()), site.bill) == (1, 5 * PAGE_CREDITS)

    site.parse(flag)
    assert ("The end" in Path("out/a.md").read_text(), site.bill) == (True, 8 * PAGE_CREDITS)
    assert "1 unchanged" in site.parse().output


def test_the_setting_is_no_switch(site):
    content, _ = submit_waiting(site, "a.pdf", "--mode", "real")
    site.restart(LOCAL)
    site.assert_bought(content)
    site.restart(LIVE)


def test_the_switch_leaves_a_tagged_job_to_the_local_parser(site):
    _, job_id = submit_waiting(site, "a.pdf", "--mode", "real", "--tag", "local-only")
    site.set_mode("mock")
    site.assert_nothing_was_sent()
    assert site.job(job_id)["state"] == "completed"


def test_a_programs_retry_stays_local_once_its_bytes_are_tagged_in_its_tenant(site):
    content = write("a.pdf")
    job_ids = {tenant: site.post("a.pdf", tenant=tenant).json()["job_id"] for tenant in ("default", "other")}
    for job_id in job_ids.values():
        site.cancel(job_id)
    site.post("a.pdf", tags="local-only")

    site.http.post(f"/v1/documents/{job_ids['default']}/retry").raise_for_status()
    site.assert_nothing_was_sent()

    site.http.post(f"/v1/documents/{job_ids['other']}/retry").raise_for_status()
    site.assert_bought(content)


def test_a_repeated_ocr_request_is_bought_although_its_bytes_were_tagged_since(site):
    content = write("a.pdf")
    with site.budget(0), pytest.raises(httpx.HTTPStatusError):
        ways_in.process(site, "a.pdf")
    site.post("a.pdf", tags="local-only")

    ways_in.process(site, "a.pdf")

    site.assert_bought(content)
