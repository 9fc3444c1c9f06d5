"""What the actors work with, handed in when a process starts."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from random import Random
from typing import Final, Protocol
from uuid import UUID

import httpx
import structlog

from actors.bulkhead import Bulkheads
from actors.parser_bulkhead import ParserBulkhead
from domain.backoff import backoff_s
from domain.clock import Clock
from domain.errors import StoreUnavailable
from domain.ratelimit.policy import Route
from domain.settings import Mode, Settings
from domain.wire.messages import Message
from llamaparse.client import LlamaParseClient
from llamaparse.local.pool import ParserPool
from llamaparse.router import Engine, choose_engine
from models.admin.runtime_settings import Cached, Exhausted, read_exhausted
from models.db.database import after_commit
from models.outbox.service_events import ServiceEvents
from models.ratelimit.breakers import EndpointStatus, list_breakers
from models.ratelimit.limiter import RateLimiter
from models.recovery.checkpoint import Restored, read_restored
from models.storage.store import Store
from models.tables import Job

LEASE: Final = timedelta(seconds=60)
"""How long after a nudge a job is looked at again if nothing came of it."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class EventSink(Protocol):
    """Where events for the events exchange go."""

    def __call__(self, routing_key: str, body: str, *, event_id: str, headers: Mapping[str, str]) -> None:
        """Publish one event, confirmed.

        Raises:
            StoreUnavailable: the broker did not take it.
        """


@dataclass(frozen=True)
class Context:
    """Everything outside the actors' own rules.

    Args:
        mode: the mode in force.
        provider: None without an API key.
        send: publishes a message; it raises StoreUnavailable.
        emit: the events exchange; None where there is none (embedded).
        http: a guarded client for what strangers name.
        instance: this installation's id; it marks our jobs at the provider.
        pacer: hands out slots for calls to the provider.
        parsers: the local parser and page counter, in processes of their own.
        strangers: the places for calls to what strangers name.
        turns: to read documents.
        endpoints: the provider's circuit breakers, as they were within the last half second.
        account: what the provider last said of its account's credits, likewise.
        restored: what a restored copy of the database still waits for, likewise.
    """

    settings: Settings
    clock: Clock
    store: Store
    mode: Callable[[], Mode]
    provider: LlamaParseClient | None
    send: Callable[[Message], None]
    emit: EventSink | None
    http: httpx.Client
    instance: str
    limiter: RateLimiter
    random: Random = field(default_factory=Random)
    parsers: ParserPool = field(default_factory=ParserPool)
    bulkheads: Bulkheads = field(default_factory=Bulkheads)
    parser_bulkhead: ParserBulkhead = field(default_factory=ParserBulkhead)
    endpoints: Cached[Sequence[EndpointStatus]] = field(init=False)
    account: Cached[Exhausted | None] = field(default_factory=lambda: Cached(read_exhausted))
    restored: Cached[Restored | None] = field(default_factory=lambda: Cached(read_restored))

    def __post_init__(self) -> None:
        object.__setattr__(self, "endpoints", Cached(lambda: list_breakers(self.clock())))

    @property
    def events(self) -> ServiceEvents:
        """Events that are about no document."""
        return ServiceEvents(self.instance, exchange=self.emit is not None)

    def exhausted(self) -> Exhausted | None:
        """What the provider said of its account, while it has no credits left."""
        account = self.account()
        return account if account is not None and self.clock() < account.until else None

    def mode_of(self, job: Job) -> Mode:
        """The order's own mode, or the one in force."""
        return self.mode() if job.mode is None else Mode(job.mode)

    def route_of(self, job: Job) -> Engine:
        """Where a job's attempt goes if it has not been sent: by the order's own mode, or the one in force."""
        return self.route(self.mode_of(job))

    def route(self, requested_mode: Mode | None = None) -> Engine:
        """Where an attempt goes that has not been sent.

        Args:
            own: the mode that its order asked for.
        """
        mode = requested_mode or self.mode()
        return choose_engine(mode, is_down=mode is Mode.HYBRID and self._is_down())

    def _is_down(self) -> bool:
        """True if sending needs an endpoint whose breaker is open. A refused key is for a person to mend."""
        now = self.clock()
        return any(
            view.blocks_calls(now) and view.breaker.refused_key is None
            for view in self.endpoints()
            if view.route in {Route.UPLOAD, Route.CREATE}
        )

    def enqueue(self, actor_name: str, **kwargs: UUID) -> None:
        """Ask an actor to look at something, once the transaction that is open is committed.

        It may get lost without harm: what is unfinished is due again.
        """
        message = Message.for_actor(actor_name, self.clock(), **kwargs)
        after_commit(lambda: self._send(message))

    def _send(self, message: Message) -> None:
        try:
            self.send(message)
        except StoreUnavailable as error:
            fields = {"actor": message.actor_name, "error": str(error), **message.kwargs}
            log.log(logging.WARNING, "could not enqueue message, the scheduler will retry", **fields)

    def after(self, seconds: float) -> datetime:
        """The moment `seconds` from now."""
        return self.clock() + timedelta(seconds=seconds)

    def retry_at(self, tries: int, *, first_s: float = 2.0, max_s: float = 300.0) -> datetime:
        """When to try again after `tries` failures."""
        return self.after(backoff_s(tries, first_s=first_s, max_s=max_s, random=self.random))
