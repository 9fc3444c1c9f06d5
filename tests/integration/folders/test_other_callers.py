"""A run's own server withdraws only what the commands of its tenant asked for, and says what a withdrawal keeps."""

import re
import shutil
from datetime import timedelta
from pathlib import Path
from uuid import UUID, uuid4

import pytest

from actors.steps.submit import submit_document
from domain.job.states import FINAL
from domain.wire.messages import read_submission
from models.admin.tokens import TokenScope
from parsegate_client import Client
from tests.integration.folders.history import History, start_spending
from tests.support.commands.earlier_runs import AGENTIC_CREDITS, PAGE_CREDITS, PLAIN_CREDITS, interrupt
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.raw_server import RawServer, answering, reply

FIRST = ("parse", "in", "-o", "out")
SECOND = ("parse", "in2", "-o", "out2")
SPLIT = (*FIRST, "--split")


@pytest.fixture(autouse=True)
def history(site, tmp_path, monkeypatch):
    """Has two folders with one input each."""
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site, is_own_server=True)
    history.write("in/a.pdf")
    history.write("in2/b.pdf")
    return history


@pytest.fixture
def client(site):
    with Client(site.gateway.url, site.token) as client:
        yield client


def leave_waiting(site, *arguments, credits=0):
    """Run a command that the budget stops, and return its job."""
    with site.budget(credits):
        site.run(*arguments)
    [job] = [job for job in site.jobs() if job["state"] not in FINAL]
    return job


def leave_half_paid(site):
    Path("in/a.pdf").write_bytes(mixed_pdf("p" * 24, str(Path.cwd())))
    job = leave_waiting(site, *SPLIT, credits=10 * PAGE_CREDITS)
    assert job["parsed_pages"] == 10
    return job


def bill_of(site, *arguments):
    """Run a command, and return the bill, which its price and its cost must equal."""
    before = site.billed()
    outcome = site.run(*arguments)
    assert outcome.price == outcome.cost == site.billed() - before, outcome.output
    return outcome.cost


@pytest.mark.parametrize(
    "command", [SECOND, (*SECOND, "--dry-run"), ("jobs", "cancel", "--folder", "out")], ids=["run", "dry", "cancel"]
)
def test_a_half_paid_job_is_withdrawn_without_advice_to_delete_its_pages(site, command):
    leave_half_paid(site)

    output = site.run(*command).output

    assert "10 paid pages." in output
    assert "jobs delete" not in output
    assert "unsent" not in output
    assert bill_of(site, *SPLIT) == 14 * PAGE_CREDITS


def test_a_withdrawal_says_until_when_retention_keeps_the_paid_pages(site, client, monkeypatch):
    monkeypatch.setitem(vars(site.gateway.dependencies.settings), "retention_days", 7)
    job = leave_half_paid(site)

    output = site.run(*SECOND).output

    until = client.job(job["job_id"]).finished_at + timedelta(days=7)
    assert f"10 paid pages until {until:%Y-%m-%d %H:%M} UTC" in output


def test_a_resumed_job_that_no_worker_has_seen_keeps_its_paid_pages_too(site, monkeypatch):
    leave_half_paid(site)
    site.run(*SECOND)
    interrupt(site, monkeypatch, *SPLIT[1:])

    assert "10 paid pages" in site.run(*SECOND).output
    assert bill_of(site, *SPLIT) == 14 * PAGE_CREDITS


@pytest.mark.parametrize("passes_id_on", [False, True])
def test_an_api_retry_on_another_tier_goes_on(site, client, passes_id_on):
    job = leave_waiting(site, *FIRST)
    client.cancel(job["job_id"])
    headers = {"Correlation-Id": job["correlation_id"]} if passes_id_on else {}
    client.request("POST", f"/v1/documents/{job['job_id']}/retry", json={"tier": "agentic"}, headers=headers)

    assert bill_of(site, *SECOND) == AGENTIC_CREDITS + PLAIN_CREDITS


def test_the_price_covers_an_api_retry_that_a_new_output_folder_collects(site, client):
    client.retry(client.cancel(leave_waiting(site, *FIRST)["job_id"]), tier="agentic")
    outcome = site.run("parse", "in", "-o", "new")
    assert outcome.price >= outcome.cost == AGENTIC_CREDITS


@pytest.mark.parametrize(("flags", "credits"), [((), AGENTIC_CREDITS), (("in", "--exclude", "a.pdf"), 0)])
def test_an_api_retry_that_the_output_folder_collects_goes_on_unless_it_is_excluded(site, client, flags, credits):
    client.retry(client.cancel(leave_waiting(site, *FIRST)["job_id"]), tier="agentic")
    leave_waiting(site, *FIRST)

    assert bill_of(site, "parse", "in2", *flags, "-o", "out") == credits + PLAIN_CREDITS


def test_a_redo_goes_on(site, client):
    site.set_key(False)
    site.run(*FIRST)
    site.set_key(True)
    client.request("POST", "/v1/redo", json={"provenance": "mock"})

    assert bill_of(site, *SECOND) == 2 * PLAIN_CREDITS


@pytest.mark.parametrize(
    ("deleted", "credits"), [(["a"], PLAIN_CREDITS), (["copy"], PLAIN_CREDITS), (["a", "copy"], 0)]
)
def test_a_redo_that_two_copies_share_goes_on_until_both_are_deleted(site, client, deleted, credits):
    site.set_key(False)
    site.run(*FIRST)
    shutil.copy("in/a.pdf", "in/copy.pdf")
    site.run(*FIRST)
    site.set_key(True)
    client.request("POST", "/v1/redo", json={"provenance": "mock"})
    assert leave_waiting(site, *FIRST)["redoes"]
    for name in deleted:
        Path(f"in/{name}.pdf").unlink()

    assert bill_of(site, "parse", "in2", "-o", "out") == credits + PLAIN_CREDITS


@pytest.mark.parametrize(("tenant", "credits"), [("other", PLAIN_CREDITS), ("default", 0)])
def test_a_remote_parse_goes_on_if_it_is_another_tenants(history, site, monkeypatch, tenant, credits):
    with history.running_server(), monkeypatch.context() as patch:
        patch.setattr(site, "token", site.gateway.token(TokenScope.SUBMIT, tenant))
        leave_waiting(site, *FIRST)

    assert bill_of(site, *SECOND) == credits + PLAIN_CREDITS


@pytest.mark.parametrize("output", ["out", "out2"])
@pytest.mark.parametrize("passes_id_on", [False, True])
def test_a_job_that_a_program_repeated_goes_on(site, client, output, passes_id_on):
    job = leave_waiting(site, *FIRST, "--document-id", str(uuid4()))
    correlation_id = job["correlation_id"] if passes_id_on else None
    client.submit(Path("in/a.pdf"), document_id=job["document_id"], correlation_id=correlation_id)
    leave_waiting(site, "parse", "in", "-o", "out3", "--document-id", job["document_id"])

    assert bill_of(site, "parse", "in2", "-o", output) == 2 * PLAIN_CREDITS


@pytest.mark.parametrize("correlation_id", [None, UUID(int=7)])
def test_a_job_that_a_message_repeated_goes_on(site, correlation_id):
    with RawServer(answering(reply(200, Path("in/a.pdf").read_bytes(), "application/pdf"))) as source:
        url = f"{source.url}/a.pdf"
        job = leave_waiting(site, "parse", url, "-o", "out", "--document-id", str(uuid4()))
    fields = {"document_id": job["document_id"], "source": url, "correlation_id": correlation_id}
    submit_document(site.world.services, read_submission(fields))

    assert bill_of(site, *SECOND) == 2 * PLAIN_CREDITS


def test_a_commands_retry_goes_on_if_a_program_asked_for_it_too(site, client):
    first = client.cancel(leave_waiting(site, *FIRST)["job_id"])
    retry = leave_waiting(site, *FIRST)
    assert client.retry(first).job_id == retry["job_id"]

    assert bill_of(site, *SECOND) == 2 * PLAIN_CREDITS


@pytest.mark.parametrize("flags", [(), ("--retry-failed",)], ids=["resumed", "retry-failed"])
def test_a_commands_own_retry_is_withdrawn(site, flags):
    leave_waiting(site, *FIRST)
    site.run(*SECOND)
    assert leave_waiting(site, *FIRST, *flags)["redoes"]

    assert bill_of(site, "parse", "in", "in2", "-o", "out2", "--exclude", "a.pdf") == 0


@pytest.mark.parametrize("is_own_server", [False, True])
def test_a_request_that_the_client_resent_is_still_the_commands_own(site, monkeypatch, is_own_server):
    def twice(send):
        def send_twice(*arguments, **named):
            send(*arguments, **named)
            return send(*arguments, **named)

        return send_twice

    site.is_own_server = is_own_server
    site.run("parse", "in2", "-o", "out")
    monkeypatch.setattr(Client, "submit", twice(Client.submit))
    monkeypatch.setattr(Client, "retry", twice(Client.retry))
    for is_retry in (False, True):
        assert bool(leave_waiting(site, *FIRST)["redoes"]) == is_retry
        site.run("parse", "in", "in2", "-o", "out", "--exclude", "a.pdf")
        assert site.jobs()[0]["state"] == "cancelled"


@pytest.mark.parametrize("is_own_server", [False, True])
def test_a_run_that_leaves_jobs_on_its_own_server_says_how_they_keep_their_place(site, is_own_server):
    site.is_own_server = is_own_server
    with site.budget(0):
        deferred = site.run(*FIRST)
    finished = site.run(*SECOND)

    advice = re.compile(r"another folder cancels.*'parsegate up'")
    has_advice = [bool(advice.search(outcome.output)) for outcome in (deferred, finished)]
    assert has_advice == [is_own_server, False]
