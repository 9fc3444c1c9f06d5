"""Submits documents to the running deployment, and reads what happened from it."""

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final
from uuid import UUID

import httpx
import pika
from pika.adapters.blocking_connection import BlockingChannel

from demo.deployment import Deployment
from domain.settings import read_settings
from domain.wire.messages import EVENTS_EXCHANGE
from models.jobs.message_log import messages_of
from parsegate.demo.documents import Sample, sample_path
from parsegate.runtime.database import existing_database

Event = dict[str, Any]
"""A CloudEvent about a document."""

QUEUE: Final = "events.demo"
TIMEOUT_S: Final = 45.0
"""For one step, which takes a few seconds on an idle machine."""
POLL_S: Final = 0.1


class DemoFailed(Exception):
    """A step of the demo did not happen."""


class Pipeline:
    """The view of an upload service, an event consumer and an operator."""

    def __init__(self, deployment: Deployment, channel: BlockingChannel, http: httpx.Client) -> None:
        self._deployment, self._channel, self._http = deployment, channel, http
        self._events: list[Event] = []

    def submit(self, sample: Sample) -> str:
        """Give a file to the upload service, which publishes the message. Return the document id."""
        url = f"{self._deployment.upload_service_url}/documents/{sample.filename}"
        response = self._http.put(url, content=sample_path(sample).read_bytes()).raise_for_status()
        return str(response.json()["document_id"])

    def receive(self) -> Event | None:
        """Take the next event from the queue, if there is one."""
        _, _, body = self._channel.basic_get(QUEUE, auto_ack=True)
        if body is None:
            return None
        self._events.append(json.loads(body))
        return self._events[-1]

    def wait_for_event(self, document_id: str, *types: str) -> Event:
        """Return a document's first event of one of these types."""

        def find() -> Event | None:
            while self.receive():
                pass
            about_document = (event for event in self._events if event["data"]["document_id"] == document_id)
            return next((event for event in about_document if event["type"] in types), None)

        return self.wait_for(find, what=f"{' or '.join(types)} for the document {document_id}")

    def wait_for[T](self, look: Callable[[], T | None], *, what: str, timeout_s: float = TIMEOUT_S) -> T:
        """Poll until `look` returns something.

        Raises:
            DemoFailed: time is up.
            ProgramFailed: a process has exited.
        """
        deadline = time.monotonic() + timeout_s
        while True:
            self._deployment.check_running()
            if found := look():
                return found
            if time.monotonic() > deadline:
                raise DemoFailed(f"Waited {timeout_s:.0f} s for {what}.")
            time.sleep(POLL_S)

    def call(self, method: str, path: str, body: dict[str, str] | None = None) -> Any:
        """Call the gateway's API as an admin, and return the JSON response."""
        headers = {"Authorization": f"Bearer {self._deployment.token}"}
        response = self._http.request(method, self._deployment.gateway_url + path, json=body, headers=headers)
        return response.raise_for_status().json()

    def job_of(self, event: Event) -> Any:
        """Return an event's job, with its history."""
        return self.call("GET", f"/v1/documents/{event['data']['job_id']}")

    def text_of(self, event: Event) -> str:
        """Return the text of an event's result."""
        result = self.call("GET", f"/v1/documents/{event['data']['job_id']}/result?format=json")
        return "\n".join(page["text"] for page in result["pages"])

    def actors_of(self, job_id: str) -> list[str]:
        """Return the actors that handled a job, in order, as the dashboard's timeline has them."""
        with existing_database(read_settings(self._deployment.settings, dotenv=None)):
            return list(dict.fromkeys(message.actor for message in messages_of(UUID(job_id))))

    def post_webhook(self, path: str, body: bytes, signature: str) -> int:
        """Post a webhook to the gateway, and return the response's status."""
        headers = {"Content-Type": "application/json", "LC-Signature": signature}
        return self._http.post(self._deployment.gateway_url + path, content=body, headers=headers).status_code

    def provider_stats(self) -> Any:
        """Return the simulator's own record of what it created and billed."""
        return self._http.get(f"{self._deployment.simulator_url}/_sim/stats").raise_for_status().json()


@contextmanager
def connected_pipeline(deployment: Deployment) -> Iterator[Pipeline]:
    """Bind a queue to the events exchange, and yield the pipeline."""
    parameters = pika.URLParameters(deployment.amqp_url("events"))
    parameters.heartbeat = 0  # The connection is not serviced during the other steps.
    # It is left to end with RabbitMQ: a signal can interrupt pika in a state in which it cannot close.
    channel = pika.BlockingConnection(parameters).channel()
    channel.queue_declare(QUEUE, exclusive=True)
    channel.queue_bind(QUEUE, EVENTS_EXCHANGE, "document.*")
    with httpx.Client(timeout=TIMEOUT_S, trust_env=False) as http:
        yield Pipeline(deployment, channel, http)
