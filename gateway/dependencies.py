"""The gateway's dependencies, injected at start-up."""

import asyncio
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.clock import Clock
from domain.errors import StoreUnavailable
from domain.job.local_choice import EffectiveMode
from domain.settings import Mode, Settings
from domain.wire.messages import ActorName, Message
from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json_body, read_json_body
from gateway.http.bulkhead import Bulkhead
from gateway.http.problems import Problem
from gateway.http.request_metrics import RequestTimes
from gateway.http.threads import ElasticPool, run_in
from gateway.publishing.publisher import Publisher
from models.admin.runtime_settings import effective_mode
from models.db.locations import database_url
from models.jobs.correlation import labels_of, labels_of_job
from models.jobs.unsent import resend_soon
from models.storage.store import Store
from models.storage.store_status import StoreStatus
from models.tables import Job
from parsegate_local.pool import MAX_CHILDREN, MAX_RENDERERS, ParserPool

MAX_INLINE_BYTES: Final = 4 * 1024
"""Requests up to this size are cheap enough to parse on the event loop."""
PARSE_WAIT_S: Final = 5.0
"""How long a large request waits, in memory, for the same token's other requests to be parsed."""
RESCHEDULE_WAIT_S: Final = 2.0
"""How long a response waits for the database after the broker has failed."""
_READING_BUSY: Final = Problem(
    503, "reading_busy", "Other requests with this token are still being read. Try again shortly."
)
_BUILDING_BUSY: Final = Problem(503, "rendering_busy", "Other documents are being rendered. Try again shortly.")


def host_now() -> datetime:
    return datetime.now(UTC)


@dataclass(frozen=True)
class Dependencies:
    """Everything that the gateway needs from its process.

    Args:
        publisher: sends messages. The caller starts and stops it in the server's event loop.
        store: holds raw files and results.
        clock: the time that all hosts share. It may query the database, so call it only in the pool.
        configured_mode: the mode from the settings, which can be overridden at run time.
        pool: threads for database and store calls. The caller closes each thread's connection.
        host_clock: this host's time, safe on the event loop.
        monotonic: monotonic time in seconds.
        parsers: processes that count pages. The caller closes them.
        times: the request duration histogram.
        reading: limits concurrent parsing of large requests.
        renderers: processes that render the dashboard's previews and results. The caller closes them.
        idle_queues: the queues that a worker in this process should consume but does not. It must not block.
        stopping: set before the server stops, so that requests that wait for a job are answered at once.
        large_results: limits the processes that build large responses, each of which may take gigabytes.
        probe_pool: the thread that tests the database for the metrics while `pool` is busy. The caller shuts it down.
    """

    settings: Settings
    publisher: Publisher
    store: Store
    clock: Clock
    configured_mode: Mode
    pool: ThreadPoolExecutor
    host_clock: Clock = host_now
    monotonic: Callable[[], float] = time.monotonic
    # One process more than a tenant may use. It starts only when a second tenant needs it.
    parsers: ParserPool = field(default_factory=lambda: ParserPool(max_children=MAX_CHILDREN + 1))
    times: RequestTimes = field(default_factory=RequestTimes)
    reading: Bulkhead = field(default_factory=lambda: Bulkhead(2, 1, busy=_READING_BUSY))
    renderers: ParserPool = field(default_factory=lambda: ParserPool(max_children=MAX_RENDERERS))
    idle_queues: Callable[[], list[str]] = list
    stopping: threading.Event = field(default_factory=threading.Event)
    large_results: Bulkhead = field(default_factory=lambda: Bulkhead(2, 1, busy=_BUILDING_BUSY))
    probe_pool: ThreadPoolExecutor = field(default_factory=lambda: ElasticPool(1))

    @cached_property
    def store_status(self) -> StoreStatus:
        """Whether the store accepts uploads, for the dashboard and the metrics."""
        return StoreStatus(self.store, database_url(self.settings), self.monotonic)

    def read_mode(self) -> EffectiveMode:
        """Read the mode for the work that this gateway receives. Blocks on the database."""
        settings = self.settings
        return effective_mode(
            self.configured_mode,
            settings.mode_source,
            names_local_mode=settings.names_local_mode,
            zone=settings.budget_timezone,
        )

    async def read[T](self, req: falcon.asgi.Request, size: int, reader: Callable[[], T]) -> T:
        """Run `reader`, which parses `size` bytes or characters of a request.

        Two megabytes can take a second, so large inputs are parsed in a thread, one request per token at a time.

        Raises:
            Problem: 503, the token's other requests take too long.
        """
        if size <= MAX_INLINE_BYTES:
            return reader()
        async with self.reading.permit(str(bearer_of(req).token_id), wait_s=PARSE_WAIT_S):
            return await run_in(self.pool, reader)

    async def read_json(self, req: falcon.asgi.Request, max_bytes: int, usage: str) -> Any:
        """Read and parse a JSON body that may be large."""
        body = await read_json_body(req, max_bytes, usage)
        return await self.read(req, len(body), lambda: parse_json_body(body))

    async def enqueue_job(self, actor_name: ActorName, job: Job, *, delivery_ids: Sequence[UUID] = ()) -> None:
        """Enqueue a job for an actor. If that fails, the scheduler does it.

        Args:
            delivery_ids: the job's events to enqueue ahead of it.
        """
        now = self.host_clock()
        labels = labels_of_job(job)
        messages = [Message.for_actor("notify", now, labels, delivery_id=delivery_id) for delivery_id in delivery_ids]
        messages.append(Message.for_actor(actor_name, now, labels, job_id=job.job_id))
        # They are published in this order but awaited together, so a stalled broker costs one timeout in all.
        were_sent = await asyncio.gather(*map(self.publisher.try_publish, messages))
        unsent = [message for message, was_sent in zip(messages, were_sent, strict=True) if not was_sent]
        if unsent:
            await self.leave_to_scheduler(unsent)

    async def enqueue(self, actor_name: ActorName, **ids: UUID) -> None:
        """Like `enqueue_job`, given only ids."""
        labels = await run_in(self.pool, labels_of, ids)
        message = Message.for_actor(actor_name, self.host_clock(), labels, **ids)
        if not await self.publisher.try_publish(message):
            await self.leave_to_scheduler([message])

    async def leave_to_scheduler(self, unsent: Sequence[Message]) -> None:
        """Have the scheduler soon replace messages that the broker did not take. If that fails, it does so later."""
        with suppress(StoreUnavailable, TimeoutError):
            async with asyncio.timeout(RESCHEDULE_WAIT_S):
                await run_in(self.pool, lambda: resend_soon(unsent, self.clock()))
