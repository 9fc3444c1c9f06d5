"""Waits for jobs without a thread. One query per interval covers every request that waits in this process."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final
from uuid import UUID

import falcon.asgi
import structlog

from domain.errors import Transient
from domain.job.states import FINAL
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.connection import disconnected
from gateway.http.problems import RETRY_AFTER_S, Problem
from gateway.http.threads import run_in
from gateway.resource import Service
from models.admin.runtime_settings import instance_id
from models.jobs.records import get_job
from models.jobs.waiting_callers import ended_or_deferred, give_up_if_deferred, waits_for_budget
from models.lifecycle import Environment
from models.tables import Job

POLL_INTERVAL_S: Final = 0.2
HEADROOM_INTERVAL_S: Final = 1.0
"""Between two looks at a job that waits for other jobs' headroom. Each takes several queries."""
MAX_WAIT_S: Final = 900.0
"""Longer than any client's timeout. Open WebUI's external loader has none."""
RETRY_HEADERS: Final = {"Retry-After": str(RETRY_AFTER_S)}
_REPEAT: Final = "The job continues. Repeat the request to get its result at no further cost."

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class JobWaiter(Service):
    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._waiting: dict[asyncio.Future[None], UUID] = {}
        self._polling: asyncio.Task[None] | None = None

    async def wait(self, req: falcon.asgi.Request, job: Job) -> Job:
        """Return the job once it has ended. A job that has to wait for budget is ended here.

        Raises:
            Problem: 503 the gateway is stopping, 504 the wait is too long, 499 the client has left. The job goes on.
        """
        deadline = self._dependencies.monotonic() + MAX_WAIT_S
        while job.state not in FINAL:
            if self._dependencies.stopping.is_set():
                raise Problem(503, "stopping", f"The gateway is stopping. {_REPEAT}", headers=RETRY_HEADERS)
            await self._wait_for_news(req, job.job_id, deadline)
            if not self._dependencies.stopping.is_set():
                job = await run_in(self._pool, self._reload, job.job_id, bearer_of(req).name)
                if waits_for_budget(job):
                    await asyncio.sleep(HEADROOM_INTERVAL_S)
        return job

    async def _wait_for_news(self, req: falcon.asgi.Request, job_id: UUID, deadline: float) -> None:
        left = asyncio.create_task(disconnected(req))
        try:
            with self._watching(job_id) as news:
                timeout_s = deadline - self._dependencies.monotonic()
                done, _ = await asyncio.wait([news, left], timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        finally:
            left.cancel()
        if left in done:
            raise Problem(499, "client_disconnected", f"The client closed the connection. {_REPEAT}")
        if not done:
            raise Problem(504, "wait_timed_out", f"The document is not parsed yet. {_REPEAT}", headers=RETRY_HEADERS)

    @contextmanager
    def _watching(self, job_id: UUID) -> Iterator[asyncio.Future[None]]:
        news: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting[news] = job_id
        if self._polling is None or self._polling.done():
            self._polling = asyncio.create_task(self._poll())
        try:
            yield news
        finally:
            del self._waiting[news]

    async def _poll(self) -> None:
        while self._waiting:
            await asyncio.sleep(POLL_INTERVAL_S)
            ready = await self._ready_jobs()
            for news, job_id in self._waiting.items():
                if job_id in ready and not news.done():
                    news.set_result(None)

    async def _ready_jobs(self) -> set[UUID]:
        job_ids = set(self._waiting.values())
        if not job_ids or self._dependencies.stopping.is_set():
            return job_ids
        try:
            return set(await run_in(self._pool, ended_or_deferred, job_ids))
        except Transient:
            return set()  # The jobs outlast a database outage, and so can their requests.
        except Exception:
            log.exception("cannot look up the jobs that requests wait for")
            return set()

    def _reload(self, job_id: UUID, initiator: str) -> Job:
        job = get_job(job_id)
        if not waits_for_budget(job):
            return job
        now = self._clock()
        environment = Environment(now, instance_id(now), self._has_exchange)
        give_up_if_deferred(job_id, initiator=initiator, environment=environment, zone=self._settings.budget_timezone)
        return get_job(job_id)
