"""The whole path over RabbitMQ and PostgreSQL with separate processes, driven over HTTP and AMQP only."""

import base64
import json
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit
from uuid import uuid4

import httpx
import pika
import psycopg
import pytest

from domain.wire.messages import QUEUES, SUBMIT_EXCHANGE
from tests.support.docs.markdown import examples_with
from tests.support.samples.documents import one_document
from tests.support.samples.fifty_documents import (
    billed,
    check_result,
    fifty,
    stats_of,
    submit_message,
    tier_of,
    upload,
    wait_for_jobs,
)
from tests.support.system.installation import Installation, Start, installation
from tests.support.system.processes import Program
from tests.support.waiting import until


@pytest.fixture
def system(start_program: Start, amqp_url: str, postgres_url: str, tmp_path: Path) -> Iterator[Installation]:
    with installation(start_program, amqp_url, postgres_url, tmp_path) as built:
        yield built


@pytest.mark.tier("default")
def test_fifty_documents_by_http_and_by_message(system: Installation, tmp_path: Path) -> None:
    documents = fifty(tmp_path / "documents")
    ids = [uuid4() for _ in documents]
    by_http: dict[int, str] = {}
    for number, (document, document_id) in enumerate(zip(documents, ids, strict=True)):
        if number % 2:
            by_http[number] = upload(system.http, document, tier_of(number), document_id)
        else:
            message = submit_message(document, tier_of(number), document_id)
            if number % 4:
                system.publish(message, exchange="parsegate.submit", routing_key="")
            else:
                system.publish(message)
    job_ids = [by_http.get(number) or system.job_of(ids[number]) for number in range(len(documents))]

    def settled() -> bool:
        return sum(cost_of(system.http, job_id) for job_id in job_ids) == billed(stats_of(system.simulator_url))

    jobs = wait_for_jobs(system.http, job_ids, settled)
    for document, job in zip(documents, jobs, strict=True):
        check_result(system.http, document, job)
    stats = stats_of(system.simulator_url)
    assert sum(round(job["credits"] * 1000) for job in jobs) == billed(stats)
    assert all(count == 1 for count in stats["by_parsegate_job"].values())
    assert stats["webhooks"]["delivered"] > 0
    for document_id, job_id in zip(ids, job_ids, strict=True):
        assert system.job_of(document_id) == job_id


def cost_of(http: httpx.Client, job_id: str) -> int:
    return round(float(http.get(f"/v1/documents/{job_id}").json()["credits"]) * 1000)


def test_invalid_messages_are_dead_lettered_without_blocking_others(system: Installation, tmp_path: Path) -> None:
    document = one_document(tmp_path)
    good = json.loads(submit_message(document, "fast", uuid4()))
    wrong = [
        b"not json",
        json.dumps(good | {"options": 7}).encode(),
        json.dumps(good | {"actor_name": "start_parse"}).encode(),
        json.dumps(good | {"queue_name": "nowhere"}).encode(),
        json.dumps(good | {"kwargs": {"document_id": "", "source": "x"}}).encode(),
        json.dumps(good | {"kwargs": {"source": "file:///x"}}).encode(),
    ]
    odd = json.dumps(good | {"kwargs": good["kwargs"] | {"options": {"version": "HERE"}}}).encode()
    for value in ("[" * 300 + "]" * 300, "NaN", "1" * 5000, str(2**64), r'"\u0000"', r'"\ud800"'):
        wrong.append(odd.replace(b'"HERE"', value.encode()))
    for body in wrong:
        system.publish(body)
    for queue in QUEUES[1:]:
        system.publish(b'{"options": null}', routing_key=queue)
    document_id = uuid4()
    system.publish(submit_message(document, "fast", document_id))
    job = system.http.get(f"/v1/documents/{system.job_of(document_id)}").json()
    check_result(system.http, document, job)
    found = system.dead_letters("submit", len(wrong))
    assert set(found) == set(wrong)
    assert "options" in found[wrong[1]]
    assert "document_id" in found[wrong[4]]
    for queue in QUEUES[1:]:
        assert len(system.dead_letters(queue, 1)) == 1


def test_conflicting_reuse_of_document_id_is_dead_lettered(system: Installation, tmp_path: Path) -> None:
    document, document_id = one_document(tmp_path), uuid4()
    message = submit_message(document, "fast", document_id)
    system.publish(message)
    job_id = system.job_of(document_id)
    system.publish(message)
    system.publish(submit_message(document, "agentic", document_id))
    (reason,) = system.dead_letters("submit", 1).values()
    assert "order_conflict" in reason
    assert stats_of(system.simulator_url)["by_parsegate_job"] == {job_id: 1}


def test_a_message_published_as_from_the_management_page(
    system: Installation, management_url: str, tmp_path: Path
) -> None:
    """With the manual's payload, but for the document."""
    document, document_id = one_document(tmp_path), uuid4()
    shown, *_ = examples_with("json", '"actor_name": "submit_document"')
    submission = json.loads(shown)
    submission["kwargs"] |= json.loads(submit_message(document, "fast", document_id))["kwargs"]
    vhost = urlsplit(system.settings["PARSEGATE_AMQP_URL"]).path[1:]
    parts = urlsplit(management_url)
    login = base64.b64encode(f"{unquote(parts.username or '')}:{unquote(parts.password or '')}".encode()).decode()
    answer = httpx.post(
        f"{parts.scheme}://{parts.hostname}:{parts.port}/api/exchanges/{vhost}/{SUBMIT_EXCHANGE}/publish",
        headers={"Authorization": f"Basic {login}"},
        json={
            "properties": {},
            "routing_key": "",
            "payload": json.dumps(submission),
            "payload_encoding": "string",
        },
    )
    assert answer.json() == {"routed": True}
    check_result(system.http, document, system.http.get(f"/v1/documents/{system.job_of(document_id)}").json())


def test_workers_record_each_message_of_a_job(system: Installation, tmp_path: Path) -> None:
    document, document_id = one_document(tmp_path), uuid4()
    with pika.BlockingConnection(pika.URLParameters(system.settings["PARSEGATE_AMQP_URL"])) as broker:
        broker.channel().basic_publish(SUBMIT_EXCHANGE, "", submit_message(document, "fast", document_id))
    job_id, wanted = (
        system.job_of(document_id),
        {"submit_document", "check_budget", "upload_file", "start_parse", "ingest_result"},
    )
    query = "SELECT actor FROM past_message WHERE job_id = %s AND fate = 'done'"
    with psycopg.connect(system.settings["PARSEGATE_DATABASE_URL"], autocommit=True) as database:
        until(lambda: wanted <= {actor for (actor,) in database.execute(query, (job_id,))}, 30)


def test_dramatiq_actors_is_a_plain_worker(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    with installation(start_program, fresh_amqp_url, postgres_url, tmp_path, workers=[]) as system:
        plain = Program(
            "-m", "dramatiq", "actors", "--processes", "1", "--threads", "2",
            folder=tmp_path, environment=system.settings, executable=sys.executable,
        )  # fmt: skip
        with plain:
            document, document_id = one_document(tmp_path), uuid4()
            system.publish(submit_message(document, "fast", document_id))
            check_result(system.http, document, system.http.get(f"/v1/documents/{system.job_of(document_id)}").json())


def test_mode_change_takes_effect_without_a_restart(system: Installation, tmp_path: Path) -> None:
    document = one_document(tmp_path)
    answer = system.http.put("/v1/mode", json={"mode": "mock"})
    assert answer.json()["mode"] == "mock"
    until = time.monotonic() + 5
    while True:
        job_id = upload(system.http, document, "fast", uuid4())
        (job,) = wait_for_jobs(system.http, [job_id], lambda: True)
        if job["provenance"] == "mock":
            break
        assert time.monotonic() < until
    assert stats_of(system.simulator_url)["by_parsegate_job"].get(job_id) is None
