"""The dependencies that actors receive, built once per process."""

import logging
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from random import Random
from typing import Protocol
from uuid import UUID

import httpx
import structlog

from actors.backlog import Backlog
from actors.long_poll_threads import LongPollThreads
from domain.backoff import backoff_s
from domain.clock import Clock
from domain.errors import StoreUnavailable
from domain.job.engines import Engine, choose_engine
from domain.job.local_kinds import job_mode
from domain.job.polling import MANY_JOBS, max_poll_delay_s
from domain.ratelimit.bulkhead import Bulkheads
from domain.ratelimit.parser_bulkhead import BACKGROUND, MAX_PERMITS, ParserBulkhead
from domain.ratelimit.shared_threads import SharedThreads
from domain.settings import Mode, Settings
from domain.wire.messages import ActorName, Message
from llamaparse.file_names import upload_name
from llamaparse.provider import Provider
from models.admin.runtime_settings import Cached, Exhausted, Flags, read_flags
from models.db.database import after_commit
from models.jobs.schedule import count_parsing
from models.jobs.unsent import resend_soon
from models.leases import LEASE as LEASE
from models.outbox.service_events import ServiceEvents
from models.ratelimit.breakers import EndpointStatus, list_breakers
from models.ratelimit.limiter import RateLimiter
from models.storage.store import Store
from models.tables import Document, Job
from parsegate_local.pool import ParserPool

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class EventSink(Protocol):
    """Publishes to the events exchange."""

    def __call__(self, routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        """Publish one event. Raises `StoreUnavailable` unless the broker confirms it."""


@dataclass(frozen=True)
class Context:
    """The actors' dependencies.

    Attributes:
        mode: returns the current mode.
        provider: None without an API key.
        send: publishes a message, or raises `StoreUnavailable`.
        emit: publishes to the events exchange; None in embedded mode.
        http: an SSRF-guarded client for user-supplied URLs.
        instance: this installation's id, which tags its jobs at the provider.
        parsers: the child processes that parse locally and count pages.
        bulkheads: concurrency limits for uploads, and for calls to user-supplied URLs.
        download_threads: download the linked files of results.
        long_polls: hold requests that the provider answers when a job ends. By default there are none.
        backlog: the scheduler's messages that may still be queued.
        endpoints: the provider's circuit breakers, cached for half a second.
        background_jobs: the ids of the jobs that must not keep their tenant's others from the local parser.
        spared_documents: the ids of the documents that retention keeps, because a command's price relies on them.
        flags: the quota state and the freeze after a database restore, cached likewise.
        max_poll_delay_s: the longest delay between polls without webhooks, cached likewise.
    """

    settings: Settings
    clock: Clock
    store: Store
    mode: Callable[[], Mode]
    provider: Provider | None
    send: Callable[[Message], None]
    emit: EventSink | None
    http: httpx.Client
    instance: str
    limiter: RateLimiter
    random: Random = field(default_factory=Random)
    parsers: ParserPool = field(default_factory=lambda: ParserPool(max_children=MAX_PERMITS))
    bulkheads: Bulkheads = field(default_factory=Bulkheads)
    download_threads: SharedThreads = field(default_factory=SharedThreads)
    long_polls: LongPollThreads = field(default_factory=LongPollThreads)
    parser_bulkhead: ParserBulkhead = field(default_factory=ParserBulkhead)
    counter_bulkhead: ParserBulkhead = field(default_factory=ParserBulkhead)
    background_jobs: Container[str] = ()
    spared_documents: set[UUID] = field(default_factory=set)
    backlog: Backlog = field(default_factory=lambda: Backlog(lambda queue: 0))
    endpoints: Cached[Sequence[EndpointStatus]] = field(init=False)
    flags: Cached[Flags] = field(default_factory=lambda: Cached(read_flags))
    max_poll_delay_s: Cached[float] = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "endpoints", Cached(lambda: list_breakers(self.clock())))
        object.__setattr__(self, "max_poll_delay_s", Cached(self.read_max_poll_delay_s))

    def read_max_poll_delay_s(self) -> float:
        """Read `max_poll_delay_s` without the cache."""
        return max_poll_delay_s(count_parsing(MANY_JOBS), self.limiter.polls_per_s())

    @property
    def events(self) -> ServiceEvents:
        """The publisher of events that are not about a document."""
        return ServiceEvents(self.instance, exchange=self.emit is not None)

    def exhausted(self) -> Exhausted | None:
        """Return the quota state while the provider account has no credits left, otherwise None."""
        account = self.flags().exhausted
        return account if account is not None and self.clock() < account.until else None

    def is_taken_by_local_mode(self, job: Job) -> bool:
        """Whether a job has no mode of its own, and the current one is local because a setting or a switch names it."""
        if job.mode is not None:
            return False
        settings = self.settings
        active = self.flags().mode(settings.effective_mode, names_local_mode=settings.names_local_mode)
        return active.is_local_by_choice and self.mode() is Mode.LOCAL

    def mode_of(self, job: Job) -> Mode:
        """Return the job's own mode, or else the current one."""
        if self.is_taken_by_local_mode(job):
            self.flags.invalidate()  # That binds the job for good, and it may be a purchase after the switch back.
        return job_mode(job) or self.mode()

    def parser_permit(self, job: Job) -> AbstractContextManager[None]:
        """Hold a permit for the local parser. Raises `ParsersBusy`."""
        if str(job.job_id) in self.background_jobs:
            return self.parser_bulkhead.permit(BACKGROUND)
        return self.parser_bulkhead.permit(job.tenant)

    def engine_for(self, job: Job) -> Engine:
        """Choose the engine for a job's unsent attempt."""
        return self.engine_in_mode(self.mode_of(job))

    def engine_in_mode(self, requested_mode: Mode | None = None) -> Engine:
        """Choose the engine for an unsent attempt. `requested_mode` overrides the current mode."""
        mode = requested_mode or self.mode()
        return choose_engine(mode, is_down=mode is Mode.HYBRID and self._is_down())

    def _is_down(self) -> bool:
        """True if an outage prevents sending now."""
        now = self.clock()
        return any(view.is_outage and view.blocks_calls(now) for view in self.endpoints())

    def upload_name_of(self, document: Document) -> str:
        """The name under which a stored document is uploaded. Its content is read only if the name shows no type.

        Raises:
            Waiting: every parser is busy.
            NotFound, StoreUnavailable: the document cannot be read.
        """

        def detect_extension() -> str | None:
            with self.counter_bulkhead.permit(document.tenant), self.store.open(document.raw_path) as content:
                return self.parsers.detect_extension(content)

        return upload_name(document.filename, detect_extension)

    def enqueue(self, actor_name: ActorName, **kwargs: UUID) -> None:
        """Send a message to an actor after the current transaction commits.

        Losing it is harmless, because the scheduler retries unfinished work.
        """
        message = Message.for_actor(actor_name, self.clock(), **kwargs)
        after_commit(lambda: self._send(message))

    def _send(self, message: Message) -> None:
        try:
            self.send(message)
        except StoreUnavailable as error:
            fields = {"actor": message.actor_name, "error": str(error), **message.kwargs}
            log.log(logging.WARNING, "could not enqueue message, the scheduler will retry", **fields)
            with suppress(StoreUnavailable):
                resend_soon([message], self.clock())

    def after(self, seconds: float) -> datetime:
        """Return the time `seconds` from now."""
        return self.clock() + timedelta(seconds=seconds)

    def retry_at(self, tries: int, *, first_s: float = 2.0, max_s: float = 300.0) -> datetime:
        """Return when to retry after `tries` failures."""
        return self.after(backoff_s(tries, first_s=first_s, max_s=max_s, random=self.random))
