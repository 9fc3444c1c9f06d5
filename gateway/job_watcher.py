"""Lets requests wait for jobs without a thread. One query per interval covers all of them, and changes no job."""

import asyncio
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final
from uuid import UUID

import falcon.asgi
import structlog

from domain.errors import Transient
from domain.job.states import JobState
from gateway.dependencies import Dependencies
from gateway.http.connection import disconnected
from gateway.http.threads import run_in
from gateway.resource import Service
from models.jobs.waiting_callers import JobProgress, progress_of

POLL_INTERVAL_S: Final = 0.2

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class WaitEnd(Enum):
    """Why a wait has ended."""

    NEWS = auto()
    """The job is in an awaited state or waits for budget, or the gateway is stopping."""
    TIMEOUT = auto()
    CLIENT_LEFT = auto()


@dataclass(frozen=True)
class _Watch:
    job_id: UUID
    states: Collection[JobState]

    def has_news(self, progress: JobProgress | None) -> bool:
        return progress is not None and (progress.state in self.states or progress.waits_for_budget)


class JobWatcher(Service):
    """A process has one, which all routes share."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._watches: dict[asyncio.Future[None], _Watch] = {}
        self._polling: asyncio.Task[None] | None = None

    @property
    def waiting_requests(self) -> int:
        return len(self._watches)

    async def wait(
        self, req: falcon.asgi.Request, job_id: UUID, states: Collection[JobState], timeout_s: float
    ) -> WaitEnd:
        """Wait until a job is in one of `states`, or waits for budget. Call it only after the body was read."""
        left = asyncio.create_task(disconnected(req))
        try:
            with self._watching(_Watch(job_id, states)) as news:
                done, _ = await asyncio.wait([news, left], timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        finally:
            left.cancel()
        if left in done:
            return WaitEnd.CLIENT_LEFT
        return WaitEnd.NEWS if done else WaitEnd.TIMEOUT

    @contextmanager
    def _watching(self, watch: _Watch) -> Iterator[asyncio.Future[None]]:
        news: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._watches[news] = watch
        if self._polling is None or self._polling.done():
            self._polling = asyncio.create_task(self._poll())
        try:
            yield news
        finally:
            del self._watches[news]

    async def _poll(self) -> None:
        while self._watches:
            await asyncio.sleep(POLL_INTERVAL_S)
            is_stopping = self._dependencies.stopping.is_set()
            progress = {} if is_stopping else await self._look_up()
            for news, watch in self._watches.items():
                has_news = is_stopping or watch.has_news(progress.get(watch.job_id))
                if has_news and not news.done():
                    news.set_result(None)

    async def _look_up(self) -> dict[UUID, JobProgress]:
        job_ids = {watch.job_id for watch in self._watches.values()}
        if not job_ids:
            return {}
        try:
            return await run_in(self._pool, progress_of, job_ids)
        except Transient:
            return {}  # The jobs outlast a database outage, and so can their requests.
        except Exception:
            log.exception("cannot look up the jobs that requests wait for")
            return {}
