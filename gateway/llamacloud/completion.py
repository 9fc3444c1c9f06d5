"""``GET /api/v2/parse/{job_id}/completion``: the long poll with which the SDK waits for a job."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from enum import StrEnum
from typing import Final
from uuid import UUID

import falcon.asgi

from domain.job.states import FINAL, JobState
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.connection import connection_limit
from gateway.http.middleware import recheck_token
from gateway.http.parameters import ChoiceParameter, SecondsParameter
from gateway.http.problems import Problem
from gateway.job_watcher import JobWatcher, WaitEnd
from gateway.llamacloud.expanded_jobs import EXPANDED_JOB, PART_PARAMETERS, ExpandedJobs
from gateway.llamacloud.parameters import INVALID
from gateway.llamacloud.views import STATES
from gateway.resource import Resource, operation, requires
from models.admin.tokens import TokenScope
from models.jobs.waiting_callers import waits_for_budget
from models.tables import Job

MAX_WAIT_S: Final = 30.0
"""Above the 25 seconds that the SDK asks for, and below the minute after which proxies commonly give up."""
CONNECTIONS_PER_WAIT: Final = 4
"""A waiting request is never evicted, so only one connection in this many may wait. Webhooks need the others."""
AWAITED_STATES: Final[Mapping[str, Collection[JobState]]] = {
    "running": {*STATES["RUNNING"], *FINAL},
    "terminal": FINAL,
}

CONDITION: Final = ChoiceParameter(
    "condition",
    "Wait until the job has ended (`terminal`, the default), or has at least started (`running`).",
    choices=tuple(AWAITED_STATES),
    is_exact=True,
    rejection=INVALID,
)
TIMEOUT: Final = SecondsParameter(
    "timeout_seconds", f"The longest wait. The default and the maximum are {MAX_WAIT_S:g}.", rejection=INVALID
)
OUTCOME_HEADER: Final = "X-Wait-Outcome"
_HEADERS: Final = {
    **EXPANDED_JOB.headers,
    OUTCOME_HEADER: "`met`, `timeout` (ask again), or `skipped` (pause for a second or two, then ask again).",
}


class Outcome(StrEnum):
    MET = "met"
    TIMEOUT = "timeout"
    SKIPPED = "skipped"


class ParseCompletion(Resource):
    """``GET /api/v2/parse/{job_id}/completion``."""

    def __init__(self, dependencies: Dependencies, jobs: ExpandedJobs, watcher: JobWatcher) -> None:
        super().__init__(dependencies)
        self._jobs = jobs
        self._watcher = watcher
        self._waits_by_token = Counter[UUID]()

    @requires(TokenScope.READ)
    @operation(
        "getParseJobCompletion",
        {200: replace(EXPANDED_JOB, headers=_HEADERS)},
        errors=(400, 404, 422),
        parameters=[CONDITION.openapi, TIMEOUT.openapi, *PART_PARAMETERS],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Wait for a parse job, and then get it.

        The response is that of `GET /api/v2/parse/{job_id}`. It comes at once, with the outcome `skipped`, if the job
        waits for budget or too many requests are waiting. Waiting never changes the job.

        Raises:
            NotFound: 404.
            Problem: 400, an expansion is unknown or unavailable. 499, the client has left.
        """
        states = AWAITED_STATES[CONDITION.parse(req) or "terminal"]
        requested_s = TIMEOUT.parse(req)
        timeout_s = MAX_WAIT_S if requested_s is None else min(requested_s, MAX_WAIT_S)
        job, parts = await self._jobs.find(req, job_id)
        has_waited = False
        if self._should_wait(req, job, states):
            await self._wait(req, job, states, timeout_s)
            has_waited = True
            await recheck_token(req)
            job, parts = await self._jobs.find(req, job_id)
        await self._jobs.send(req, resp, job, parts)
        resp.set_header(OUTCOME_HEADER, _outcome(job, states, has_waited=has_waited))

    def _should_wait(self, req: falcon.asgi.Request, job: Job, states: Collection[JobState]) -> bool:
        if job.state in states or waits_for_budget(job):
            return False
        return self._has_room(req) and not self._dependencies.stopping.is_set()

    def _has_room(self, req: falcon.asgi.Request) -> bool:
        """True if one more request may wait. The OCR API's requests count too, and one token may have half."""
        max_waits = connection_limit(req) // CONNECTIONS_PER_WAIT
        token_waits = self._waits_by_token[bearer_of(req).token_id]
        return self._watcher.waiting_requests < max_waits and token_waits < max_waits // 2

    async def _wait(self, req: falcon.asgi.Request, job: Job, states: Collection[JobState], timeout_s: float) -> None:
        with self._counted(bearer_of(req).token_id):
            end = await self._watcher.wait(req, job.job_id, states, timeout_s)
        if end is WaitEnd.CLIENT_LEFT:
            raise Problem(499, "client_disconnected", "The client closed the connection. The job continues.")

    @contextmanager
    def _counted(self, token_id: UUID) -> Iterator[None]:
        self._waits_by_token[token_id] += 1
        try:
            yield
        finally:
            self._waits_by_token -= Counter([token_id])  # This also drops a count of zero.


def _outcome(job: Job, states: Collection[JobState], *, has_waited: bool) -> Outcome:
    if job.state in states:
        return Outcome.MET
    if has_waited and not waits_for_budget(job):
        return Outcome.TIMEOUT
    return Outcome.SKIPPED
