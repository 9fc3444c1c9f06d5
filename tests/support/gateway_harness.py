"""Runs a gateway on a real socket in the test process, with SQLite or PostgreSQL and any publisher."""

import json
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Self
from urllib.parse import urlsplit
from uuid import uuid4

import httpx

from domain.clock import Clock
from domain.errors import StoreUnavailable
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import JobState, Provenance
from domain.job.submission import pages_path, parsed_path
from domain.ratelimit.breaker import MIN_BAD_CALLS
from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from domain.result.stored import encode_pages
from domain.settings import Settings
from domain.wire.messages import Message
from domain.wire.signatures import job_secret, lc_signature
from gateway.app import Dependencies, create_app
from gateway.dependencies import host_now
from gateway.http.threads import ElasticPool
from gateway.publishing.publisher import Publisher
from gateway.server.threaded import ServerThread, bind
from gateway.server.timeouts import ConnectionLimits
from models.admin.tokens import TokenScope, create_token
from models.db.database import server_now, transaction
from models.jobs.records import get_job
from models.ratelimit.limiter import Granted, RateLimiter
from models.storage.store import Store
from models.tables import Job
from tests.support.arrange import step
from tests.support.plan import PRO_PLAN
from tests.support.samples.parsers import shared_parsers

SECRET_KEY: Final = "0f" * 32
THREADS: Final = 4
EVENT: Final = {
    "event_id": "11111111-2222-4333-8444-555555555555",
    "event_type": "parse.success",
    "timestamp": 1753985275.1154444,
    "data": {"id": "pjb-1", "job_id": "pjb-1"},
}


@dataclass
class RecordingPublisher:
    """A publisher that records messages and can be made to fail."""

    sent: list[Message] = field(default_factory=list)
    enqueued: list[Message] = field(default_factory=list)
    ready: bool = True

    async def start(self) -> None:
        """Nothing to do."""

    async def stop(self) -> None:
        """Nothing to do."""

    async def send(self, message: Message) -> None:
        """Record the message, or fail if `ready` is False."""
        if not self.ready:
            raise StoreUnavailable("RabbitMQ at secret-host is not connected")
        self.sent.append(message)

    async def try_publish(self, message: Message) -> bool:
        """Record the message, and return `ready`."""
        self.enqueued.append(message)
        return self.ready


@dataclass
class Gateway:
    """A running gateway and what a test needs to know about it."""

    url: str
    folder: Path
    store: Store
    http: httpx.Client
    dependencies: Dependencies | None = None

    @property
    def address(self) -> tuple[str, int]:
        """Host and port."""
        parts = urlsplit(self.url)
        return str(parts.hostname), int(parts.port or 0)

    def token(self, scope: TokenScope = TokenScope.SUBMIT, tenant: str = "default") -> str:
        """A new token."""
        return create_token(f"{scope}-{uuid4()}", scope, now=host_now(), tenant=tenant)

    def client(self, scope: TokenScope = TokenScope.SUBMIT, tenant: str = "default") -> httpx.Client:
        """A client with a new token, over the same connections."""
        self.http.headers["Authorization"] = f"Bearer {self.token(scope, tenant)}"
        return self.http

    def files(self) -> set[str]:
        """Every file in the store, staging and unfinished ones included."""
        return {str(path.relative_to(self.folder)) for path in self.folder.rglob("*") if path.is_file()}

    def post_event(
        self,
        job_id: str,
        body: bytes | None = None,
        signature: str | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> httpx.Response:
        """Post an event, by default with a valid signature."""
        sent = json.dumps(EVENT).encode() if body is None else body
        signed = sign(job_id, sent) if signature is None else signature
        url = f"{self.url}/webhooks/llamaparse/{job_id}"
        return httpx.post(url, content=sent, headers={"LC-Signature": signed, **(headers or {})}, timeout=30)


def sign(job_id: str, body: bytes, key: str = SECRET_KEY) -> str:
    """Return an event's valid signature."""
    return lc_signature(job_secret(bytes.fromhex(key), job_id), body)


def settings_of(**environment: str) -> Settings:
    """Build settings from environment variables, with a default secret key."""
    values = {"PARSEGATE_SECRET_KEY": SECRET_KEY, "PARSEGATE_DAILY_BUDGET_USD": "10"} | PRO_PLAN | environment
    return Settings.model_validate({name: value for name, value in values.items() if value})


@contextmanager
def worker_threads() -> Iterator[ThreadPoolExecutor]:
    """A pool whose threads close their database connections at the end."""
    with ElasticPool(THREADS) as pool:
        yield pool


@contextmanager
def running_gateway(
    folder: Path,
    *,
    settings: Settings | None = None,
    publisher: Callable[[ThreadPoolExecutor], Publisher] | None = None,
    store: Store | None = None,
    monotonic: Callable[[], float] = time.monotonic,
    patience: ConnectionLimits | None = None,
    clock: Clock = host_now,
) -> Iterator[Gateway]:
    """A gateway over the database that the models are bound to, its store in `folder`.

    Args:
        publisher: builds the publisher from the pool. The default is a `RecordingPublisher`.
        store: a store to use instead of `folder`.
        clock: the current time, for both the database and the event loop.
    """
    settings = settings or settings_of()
    store = store or Store(str(folder))
    with worker_threads() as pool:
        made = publisher(pool) if publisher is not None else RecordingPublisher()
        dependencies = Dependencies(
            settings,
            made,
            store,
            clock,
            settings.effective_mode,
            pool,
            host_clock=clock,
            monotonic=monotonic,
            parsers=shared_parsers(),
            renderers=shared_parsers(),
        )
        listening = bind("127.0.0.1", 0)
        server = ServerThread(
            create_app(dependencies),
            listening,
            before=made.start,
            after=made.stop,
            limits=patience,
        )
        server.start()
        try:
            with httpx.Client(base_url=server.url, timeout=60) as http:
                yield Gateway(server.url, folder, store, http, dependencies)
        finally:
            dependencies.stopping.set()
            server.stop()
            dependencies.probe_pool.shutdown()


def complete(gateway: Gateway, job_id: str, pages: Sequence[ParsedPage]) -> ParsedDocument:
    """Complete a job with these pages, as the actors would."""
    job = get_job(uuid_of(job_id))
    document, parsed = job.document, ParsedDocument(tuple(pages))
    body = encode_pages(parsed, Provenance.STAND_IN, truncated=False)
    gateway.store.write_bytes(pages_path(document.user_id, document.document_id), body)
    path = parsed_path(document.user_id, document.document_id)
    content = gateway.store.write_bytes(path, parsed.markdown.encode())
    with transaction():
        walk(job, JobState.RESERVED, JobState.INGESTING)
        end(
            job,
            JobState.INGESTING,
            JobState.COMPLETED,
            provenance="mock",
            parsed_path=path,
            parsed_sha256=content.sha256,
        )
    return parsed


def walk(job: Job, *states: JobState) -> None:
    """Take a job through states that are not final."""
    for state in states:
        before = JobState(get_job(job.job_id).state)
        assert step(job.job_id, before, state, initiator="test", why="test", now=host_now(), due_at=host_now())


def end(job: Job, before: JobState, after: JobState, **changes: Any) -> None:
    """Take a job to a final state."""
    assert step(job.job_id, before, after, initiator="test", why="test", now=host_now(), due_at=None, **changes)


def stop_endpoint(group: EndpointGroup) -> None:
    """Open the circuit breaker of a provider endpoint."""
    limiter = RateLimiter(configured_limits(Settings()), server_now)
    for _ in range(MIN_BAD_CALLS):
        taken = limiter.acquire(group, uuid4())
        assert isinstance(taken, Granted)
        limiter.finish(taken.permit_id, CallOutcome.FAILED)


def uuid_of(text: str) -> Any:
    """A UUID, checked."""
    return Job.job_id.python_value(text)


class RawConnection:
    """A raw socket, for requests that an HTTP library would normalize."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.socket = socket.create_connection(address, timeout=30)
        self._reader = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._reader.close()
        self.socket.close()

    def send(self, head: str, body: bytes = b"") -> None:
        """Send a request line and headers, followed by raw bytes."""
        self.socket.sendall("\r\n".join([*head.strip().splitlines(), "", ""]).encode("latin-1") + body)

    def answer(self) -> tuple[int, dict[str, str], bytes]:
        """Read the next response: its status, lower-case headers and body."""
        status = int(self._reader.readline().split(b" ")[1])
        headers: dict[str, str] = {}
        while line := self._reader.readline().strip():
            name, _, value = line.decode("latin-1").partition(":")
            headers[name.lower()] = value.strip()
        return status, headers, self._reader.read(int(headers.get("content-length", "0")))
