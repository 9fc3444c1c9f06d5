"""Documents of known text, and an upload service that sends each until it is accepted."""

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Final, Self
from uuid import UUID

import httpx
import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError

from parsegate_local.estimates.page_count import count_pages
from tests.support.samples.documents import TestDocument, make_documents
from tests.support.samples.fifty_documents import submit_message, tier_of

PRICES: Final = {"fast": 1, "cost_effective": 3, "agentic": 10, "agentic_plus": 25}
"""Credits a page, from the provider's price list."""
PAUSE_S: Final = 0.2
PATIENCE_S: Final = 900.0
AMQP_S: Final = 5


@dataclass(frozen=True)
class Submission:
    """One logical submission, however often it is resent."""

    document: TestDocument
    tier: str
    document_id: UUID

    @property
    def max_credits(self) -> int:
        """Maximum cost, which admission also requires: a guessed page count needs room for one more page."""
        with self.document.path.open("rb") as content:
            count = count_pages(content, self.document.filename)
        return max(self.document.pages, count.pages + count.guessed) * PRICES[self.tier]


def make_submissions(count: int, folder: Path, seed: int) -> list[Submission]:
    """Submissions whose documents are unique to this seed."""
    folder.mkdir(parents=True)
    random = Random(seed)
    return [
        Submission(document, tier_of(number), UUID(int=random.getrandbits(128), version=4))
        for number, document in enumerate(make_documents(count, folder, seed))
    ]


def split_by_transport(
    submissions: Sequence[Submission], amqp_url: str | None
) -> tuple[Sequence[Submission], Sequence[Submission]]:
    """Those that go over HTTP, and those that go by message."""
    return (submissions, []) if amqp_url is None else (submissions[::2], submissions[1::2])


class UploadService:
    """Sends every other submission over HTTP, and the rest by message if there is a broker.

    Args:
        http: a client of the gateway.
        amqp_url: None if there is none.
        job_ids: of what was accepted over HTTP.
    """

    def __init__(self, http: httpx.Client, amqp_url: str | None) -> None:
        self._http, self._amqp_url = http, amqp_url
        self._senders = ThreadPoolExecutor(2)
        self._over = threading.Event()
        self.job_ids: list[str] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._over.set()
        self._senders.shutdown()

    def send(self, submissions: Sequence[Submission]) -> list[Future[None]]:
        """Begin to send these, after those that were given before."""
        by_http, by_message = split_by_transport(submissions, self._amqp_url)
        return [
            self._senders.submit(self._send_all, by_http, self._by_http),
            self._senders.submit(self._send_all, by_message, self._by_message),
        ]

    def _send_all(self, submissions: Sequence[Submission], accepted: Callable[[Submission], bool]) -> None:
        for submission in submissions:
            limit = time.monotonic() + PATIENCE_S
            while not accepted(submission):
                assert time.monotonic() < limit, (
                    f"{submission.document.filename} was not accepted in {PATIENCE_S:.0f} s"
                )
                if self._over.wait(PAUSE_S):
                    return

    def _by_http(self, submission: Submission) -> bool:
        document = submission.document
        form = {"tier": submission.tier, "document_id": str(submission.document_id)}
        try:
            answer = self._http.post(
                "/v1/documents", files={"file": (document.filename, document.path.read_bytes())}, data=form
            )
        except httpx.TransportError:
            return False
        if answer.status_code == 503:
            return False
        assert answer.status_code == 202, answer.text
        self.job_ids.append(answer.json()["job_id"])
        return True

    def _by_message(self, submission: Submission) -> bool:
        parameters = pika.URLParameters(self._amqp_url)
        parameters.socket_timeout = parameters.blocked_connection_timeout = AMQP_S
        try:
            with pika.BlockingConnection(parameters) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                body = submit_message(submission.document, submission.tier, submission.document_id)
                channel.basic_publish("", "submit", body, mandatory=True)
        except AMQPError, AMQPConnectorException, OSError:
            return False
        return True
