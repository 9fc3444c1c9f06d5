"""End to end with one RabbitMQ user per role, using the permissions in definitions.json."""

import json
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import pika
import pytest

from domain.wire.messages import EVENTS_EXCHANGE, SUBMIT_EXCHANGE
from tests.support.samples.documents import make_documents
from tests.support.samples.fifty_documents import check_result, stats_of, submit_message, upload
from tests.support.system.installation import Start, installation
from tests.support.system.processes import Program
from tests.support.system.servers import ROOT

ROLES: Final = ("gateway", "worker", "clock", "uploads")


@pytest.fixture
def urls(fresh_amqp_url: str, management_url: str) -> Iterator[dict[str, str]]:
    """The URL of a user for each role, in a vhost in which nothing is declared yet."""
    parts, password = urlsplit(fresh_amqp_url), secrets.token_hex(16)
    rights = {entry["user"]: entry for entry in json.loads((ROOT / "definitions.json").read_text())["permissions"]}
    with httpx.Client(base_url=management_url) as rabbit:
        users = {role: f"{role}-{secrets.token_hex(4)}" for role in ROLES}
        for role, user in users.items():
            rabbit.put(f"/api/users/{user}", json={"password": password, "tags": ""}).raise_for_status()
            given = {what: rights[role][what] for what in ("configure", "write", "read")}
            rabbit.put(f"/api/permissions{parts.path}/{user}", json=given).raise_for_status()
        host = f"{parts.hostname}:{parts.port}"
        yield {role: f"amqp://{user}:{password}@{host}{parts.path}" for role, user in users.items()}
        for user in users.values():
            rabbit.delete(f"/api/users/{user}").raise_for_status()


def as_its_user(start: Start, urls: dict[str, str]) -> Start:
    """Start each part with the URL of its own user."""

    def started(command: str, *words: str, environment: dict[str, str] | None = None) -> Program:
        if command in urls:
            environment = {**(environment or {}), "PARSEGATE_AMQP_URL": urls[command]}
        return start(command, *words, environment=environment)

    return started


def test_each_part_works_with_the_rights_of_its_role(
    start_program: Start, urls: dict[str, str], fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    """The gateway starts first and declares the topology. One document is submitted by message and one over HTTP."""
    one, two = [made for made in make_documents(8, tmp_path, seed=5) if made.failure is None][:2]
    with installation(as_its_user(start_program, urls), fresh_amqp_url, postgres_url, tmp_path) as system:
        by_message, by_http = uuid4(), uuid4()
        uploads = pika.BlockingConnection(pika.URLParameters(urls["uploads"]))
        channel = uploads.channel()
        channel.confirm_delivery()
        channel.basic_publish(SUBMIT_EXCHANGE, "", submit_message(one, "fast", by_message), mandatory=True)
        uploads.close()
        upload(system.http, two, "fast", by_http)
        for document, document_id in ((one, by_message), (two, by_http)):
            check_result(system.http, document, system.http.get(f"/v1/documents/{system.job_of(document_id)}").json())
        assert stats_of(system.simulator_url)["webhooks"]["delivered"] > 0


def test_the_scheduler_may_publish_events(urls: dict[str, str]) -> None:
    """It publishes the event of a job that it ends itself."""
    with pika.BlockingConnection(pika.URLParameters(urls["clock"])) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare(EVENTS_EXCHANGE, "topic", durable=True)
        channel.basic_publish(EVENTS_EXCHANGE, "document.failed", b"{}")
        assert channel.is_open
