"""Waits for an OCR call's job, and ends a job that would wait for budget."""

import asyncio
from typing import Final
from uuid import UUID

import falcon.asgi

from domain.job.states import FINAL
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.problems import RETRY_AFTER_S, Problem
from gateway.http.threads import run_in
from gateway.job_watcher import JobWatcher, WaitEnd
from gateway.resource import Service
from models.admin.runtime_settings import instance_id
from models.jobs.records import get_job
from models.jobs.waiting_callers import give_up_if_deferred, waits_for_budget
from models.lifecycle import Environment
from models.tables import Job

HEADROOM_INTERVAL_S: Final = 1.0
"""Between two looks at a job that waits for other jobs' headroom. Each takes several queries."""
MAX_WAIT_S: Final = 900.0
"""Longer than any client's timeout. Open WebUI's external loader has none."""
RETRY_HEADERS: Final = {"Retry-After": str(RETRY_AFTER_S)}
_REPEAT: Final = "The job continues. Repeat the request to get its result at no further cost."


class JobWaiter(Service):
    def __init__(self, dependencies: Dependencies, watcher: JobWatcher) -> None:
        super().__init__(dependencies)
        self._watcher = watcher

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
        end = await self._watcher.wait(req, job_id, FINAL, deadline - self._dependencies.monotonic())
        if end is WaitEnd.CLIENT_LEFT:
            raise Problem(499, "client_disconnected", f"The client closed the connection. {_REPEAT}")
        if end is WaitEnd.TIMEOUT:
            raise Problem(504, "wait_timed_out", f"The document is not parsed yet. {_REPEAT}", headers=RETRY_HEADERS)

    def _reload(self, job_id: UUID, initiator: str) -> Job:
        job = get_job(job_id)
        if not waits_for_budget(job):
            return job
        now = self._clock()
        environment = Environment(now, instance_id(now), self._has_exchange)
        give_up_if_deferred(job_id, initiator=initiator, environment=environment, zone=self._settings.budget_timezone)
        return get_job(job_id)
