"""`split` through each way of submitting, and the request of a job without it."""

import json

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.job.states import JobState
from domain.wire.messages import Message
from models.tables import Job
from parsegate.cli import cli
from parsegate_client import Client, JobDeferred
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.provider.proxy import PARSE


@pytest.fixture
def book(site):
    """Seven pages, of which a day's budget covers four."""
    daily_budget(site, 4)
    path = site.folder / "book.pdf"
    path.write_bytes(pdf(7))
    return path


def command(site, *arguments):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.sdk.api_key}
    with capture_logs():
        done = CliRunner().invoke(cli, [*map(str, arguments)], env=settings, catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done


def test_without_split_the_request_for_a_pdf_is_that_of_the_first_release(site, hooks):
    bodies = []
    hooks.on_request = lambda call: (
        bodies.append(call.request_json) if (call.method, call.path) == ("POST", PARSE) else None
    )
    assert run(site, submit(site, 3))["state"] == "completed"
    (body,) = bodies
    assert body.keys() - {"webhook_configurations"} == {"file_id", "page_ranges", "tier", "user_metadata", "version"}
    assert body["page_ranges"] == {"max_pages": 3}
    assert body["user_metadata"].keys() == {
        f"parsegate_{name}" for name in ("instance", "job", "attempt", "document", "order")
    }


def test_the_command_line_quotes_splits_and_shows_progress(site, book):
    quote = json.loads(command(site, "quote", book, "--tier", "fast", "--split", "--json").stdout)
    assert (quote["fits"], quote["credits"]) == (True, 7)
    job_id = json.loads(command(site, "submit", book, "--tier", "fast", "--split", "--json").stdout)[0]["job_id"]
    run(site, job_id)
    shown = [line.split() for line in command(site, "jobs", "show", job_id).stdout.splitlines()]
    assert all(line in shown for line in (["parsed_pages", "4"], ["remaining_pages", "5-7"], ["state", "deferred"]))
    partial = command(site, "result", job_id)
    assert (partial.stdout.count("This is page"), "5-7" in partial.stderr) == (4, True)


def test_the_client_splits_and_reads_the_finished_pages(site, book):
    with Client(site.gateway.url, site.sdk.api_key) as client:
        job = client.submit(book, tier="fast", split=True)
        run(site, job.job_id)
        with pytest.raises(JobDeferred) as raised:
            client.wait(job, timeout=0)
        assert (raised.value.job.split, raised.value.job.remaining_pages) == (True, "5-7")
        result = client.result(job)
    assert ([(page.page_number, page.provenance) for page in result.pages], result.truncated) == (
        [(number, "real") for number in range(1, 5)],
        True,
    )


def test_a_message_splits_and_its_event_names_no_partial_file(site, book):
    fields = {"document_id": "book", "source": book.as_uri(), "tier": "fast", "split": True}
    site.world.handle(Message("submit_document", fields, "one", 0))
    site.world.run_until(Job.select().get(), JobState.DEFERRED)
    ((kind, body),) = site.world.events
    data = json.loads(body)["data"]
    assert (kind, data["parsed_pages"], data["parsed_path"]) == ("document.deferred", 4, None)


def test_json_and_batches_take_split(site):
    url = "http://127.0.0.1:1/book.pdf"  # It is never fetched.
    site.http.post("/v1/documents", json={"source_url": url, "split": True}).raise_for_status()
    site.http.post("/v1/batches", json={"documents": [url], "split": True}).raise_for_status()
    assert [job["split"] for job in site.http.get("/v1/documents").json()["items"]] == [True, True]
    assert site.http.post("/v1/documents", json={"source_url": url, "split": "yes"}).status_code == 422
