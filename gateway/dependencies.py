"""What the gateway works with, handed in when a process starts."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final, TypeVar
from uuid import UUID

import falcon.asgi

from domain.clock import Clock
from domain.settings import Mode, Settings
from domain.wire.messages import Message
from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json_body, read_json_body
from gateway.http.bulkhead import Bulkhead
from gateway.http.problems import RETRY_AFTER_S, Problem
from gateway.http.request_metrics import RequestTimes
from gateway.http.threads import run_in
from gateway.publishing.publisher import Publisher
from llamaparse.local.pool import MOST_CHILDREN, ParserPool
from models.jobs.correlation import labels_of, labels_of_job
from models.storage.store import Store
from models.tables import Job

MAX_INLINE_BYTES: Final = 4 * 1024
"""Bytes that take no longer to be read than a request takes anyway, whatever they say."""
PARSE_WAIT_S: Final = 5.0
"""How long a large request waits until others of its token are read: it is in memory meanwhile."""

T = TypeVar("T")


def host_now() -> datetime:
    """This host's time."""
    return datetime.now(UTC)


@dataclass(frozen=True)
class Dependencies:
    """Everything outside the gateway's own rules.

    Args:
        publisher: where messages go; who wires it starts it in the server's loop and stops it there.
        store: where raw files and results are.
        clock: the present moment, as all hosts agree on it; it may ask the database, so it is asked in the pool only.
        configured_mode: the mode that the settings say; it may be switched while running.
        pool: threads for the database and the store. Each keeps a database connection, which whoever wires it closes
            in the thread (`models.db.database.close_connection`).
        host_clock: this host's time, for the event loop.
        monotonic: seconds on a clock that never goes back.
        parsers: count pages, in processes of their own; whoever wires it closes them.
        times: how long requests took.
        reading: whose turn it is to have a large request read.
    """

    settings: Settings
    publisher: Publisher
    store: Store
    clock: Clock
    configured_mode: Mode
    pool: ThreadPoolExecutor
    host_clock: Clock = host_now
    monotonic: Callable[[], float] = time.monotonic
    # One more than a tenant's documents take (`gateway.v1.money.page_counts.MAX_COUNTS_PER_TENANT`): it starts only when another tenant comes.
    parsers: ParserPool = field(default_factory=lambda: ParserPool(most=MOST_CHILDREN + 1))
    times: RequestTimes = field(default_factory=RequestTimes)
    reading: Bulkhead = field(default_factory=lambda: Bulkhead(1))

    async def read(self, req: falcon.asgi.Request, size: int, reader: Callable[[], T]) -> T:
        """What `reader` makes of so many bytes, or characters, of a request.

        Two megabytes can take it a second. So what is not small is read in a thread, one request of a token after the
        other, and the event loop goes on.

        Raises:
            Problem: 503, others of this token take too long.
        """
        if size <= MAX_INLINE_BYTES:
            return reader()
        token = str(bearer_of(req).token_id)
        detail = "Other requests with this token are still being read. Try again shortly."
        busy = Problem(503, "reading_busy", detail, headers={"Retry-After": str(RETRY_AFTER_S)})
        async with self.reading.permit(token, PARSE_WAIT_S, busy):
            return await run_in(self.pool, reader)

    async def read_json(self, req: falcon.asgi.Request, max_bytes: int, usage: str) -> Any:
        """What a body says that may be large; see `gateway.http.bodies.read_json`."""
        body = await read_json_body(req, max_bytes, usage)
        return await self.read(req, len(body), lambda: parse_json_body(body))

    async def nudge_job(self, actor_name: str, job: Job) -> None:
        """Have an actor look at a job now. If that fails, the log says so: what is unfinished is due again."""
        message = Message.for_actor(actor_name, self.host_clock(), labels_of_job(job), job_id=job.job_id)
        await self.publisher.nudge(message)

    async def nudge(self, actor_name: str, **ids: UUID) -> None:
        """The same for something else, or a job of which only the id is at hand."""
        labels = await run_in(self.pool, labels_of, ids)
        await self.publisher.nudge(Message.for_actor(actor_name, self.host_clock(), labels, **ids))
