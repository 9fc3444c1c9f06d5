"""A choice of local mode lasts with a separate gateway and workers, on RabbitMQ and PostgreSQL."""

from contextlib import closing
from uuid import uuid4

import pika
import pytest

from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import stats_of, submit_message, wait_for_jobs
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(400)


def run(site, *arguments, **changes):
    """Run a command against the gateway."""
    token = site.http.headers["Authorization"].removeprefix("Bearer ")
    return site.command(*arguments, PARSEGATE_URL=site.http.base_url, PARSEGATE_TOKEN=token, **changes)


def jobs(site):
    return site.http.get("/v1/documents").json()["items"]


def uploads_and_bill(site):
    wait_for_jobs(site.http, [job["job_id"] for job in jobs(site)], lambda: True)
    stats = stats_of(site.settings["LLAMA_CLOUD_BASE_URL"])
    return stats["uploads"], stats["credits_billed"]


def publish(site, name):
    path = site.pdf(name)
    message = submit_message(TestDocument(path.name, path, (), "pdf"), "cost_effective", uuid4())
    with closing(pika.BlockingConnection(pika.URLParameters(site.settings["PARSEGATE_AMQP_URL"]))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "submit", message, mandatory=True)


def test_the_choices_of_the_gateway_a_command_and_a_switch_outlast_a_backlog(site):
    [worker] = site.start("worker")
    site.start("gateway", PARSEGATE_MODE="local")
    worker.stop()
    site.submit("of-the-gateway")
    site.stop()

    site.start("gateway")
    run(site, "submit", str(site.pdf("of-a-command")), PARSEGATE_MODE="local")
    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    [cancelled, _] = site.submit("cancelled", "of-a-switch")
    site.http.post(f"/v1/documents/{cancelled}/cancel").raise_for_status()
    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()
    site.submit("paid")
    site.start("worker", "clock")
    assert uploads_and_bill(site) == (1, 3)

    run(site, "jobs", "retry", cancelled)
    run(site, "jobs", "redo", "--yes")
    assert "Kept 4 files" in run(site, "parse", "*.pdf", "-o", "out")
    assert uploads_and_bill(site) == (1, 3)

    run(site, "jobs", "retry", cancelled, "--upload-local")
    assert uploads_and_bill(site) == (2, 6)
    run(site, "parse", "*.pdf", "-o", "out", "--upload-local")
    assert uploads_and_bill(site) == (5, 15)


def test_the_workers_setting_is_a_choice_for_messages_and_requests(site):
    site.settings["PARSEGATE_SOURCE_ROOTS"] = site.folder
    site.start("gateway", "clock")
    [worker] = site.start("worker", PARSEGATE_MODE="local")
    publish(site, "taken")
    until(lambda: jobs(site), 60)
    worker.stop()
    site.submit("posted")
    publish(site, "not-taken")

    site.start("worker")
    until(lambda: len(jobs(site)) == 3, 60)
    assert uploads_and_bill(site) == (1, 3)
    run(site, "jobs", "redo", "--yes")
    run(site, "submit", str(site.pdf("taken")), str(site.pdf("posted")))
    assert uploads_and_bill(site) == (1, 3)

    run(site, "jobs", "redo", "--yes", "--upload-local", "--since", "1d")
    assert uploads_and_bill(site)[1] == 9


def test_the_switch_stops_a_redo_that_two_workers_are_sending(site):
    site.start("gateway", "clock")
    site.start("worker", "worker")
    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    local = site.submit(*(f"file-{number}" for number in range(12)))
    assert uploads_and_bill(site) == (0, 0)
    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()
    site.http.put("/v1/limits", json={"upload": "1/s"}).raise_for_status()
    run(site, "jobs", "redo", *local, "--upload-local", "--yes")
    until(lambda: stats_of(site.settings["LLAMA_CLOUD_BASE_URL"])["uploads"] >= 1, 60)

    cancelled = site.http.put("/v1/mode", json={"mode": "mock"}).json()["cancelled_jobs"]

    bought = len(local) - cancelled
    uploads, bill = uploads_and_bill(site)
    assert cancelled > 0
    assert (bill, uploads - bought) in {(3 * bought, 0), (3 * bought, 1)}  # One upload may have been under way.
    assert site.http.post("/v1/redo", json={"provenance": "mock"}).status_code == 409

    site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()
    site.http.put("/v1/limits", json={"upload": "default"}).raise_for_status()
    run(site, "jobs", "redo", *local, "--upload-local", "--yes")
    assert uploads_and_bill(site)[1] == 3 * len(local)
