"""A job's page and its actions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

import falcon
import falcon.asgi

from domain.job.states import FINAL, JobState
from domain.ratelimit.policy import configured_limits
from domain.wire.dead_letters import MALFORMED_SUBMISSION
from gateway.dashboard.frame import NO_OPERATIONS, Page, redirect
from gateway.dashboard.job.timeline import load_timeline
from gateway.dashboard.job_pages import JOBS_PATH, JobView
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.session import current_session, read_form
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.threads import run_in
from gateway.v1.documents.actions import JobCancel, JobRetry
from gateway.v1.results.resource import Result
from models.admin.tokens import Scope
from models.jobs.queue_position import estimate_start
from models.jobs.redo import WITHOUT_RESULT, job_with_result
from models.storage.completeness import completeness_of


class JobPage(Page):
    """``GET /dashboard/jobs/{job_id}``."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Show a job's details and timeline."""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            job = visible_job(job_id, viewer.bearer)
            position = estimate_start(job, configured_limits(self._dependencies.settings), formatter.now)
            state, may_change = JobState(job.state), viewer.bearer.has_scope(Scope.SUBMIT)
            is_own = viewer.bearer.user_id in (None, job.document.user_id)
            return {
                "story": [
                    (formatter.precise_time(entry.at), entry)
                    for entry in load_timeline(job_id, formatter, is_admin=viewer.is_admin)
                ],
                "job": job,
                "seen": JobView.from_job(job, formatter, completeness_of(job_with_result(job))),
                "estimate": None if job.estimate is None else formatter.amount(job.estimate),
                "before": position.jobs_ahead,
                "starts": None if position.starts_at is None else formatter.time(position.starts_at),
                "may_cancel": may_change and is_own and state not in FINAL,
                "may_retry": may_change and is_own and state in WITHOUT_RESULT and job.reason != MALFORMED_SUBMISSION,
            }

        await self._render_page(req, resp, "job.html", load)


class CancelJobAction(Page):
    """``POST /dashboard/jobs/{job_id}/cancel``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        await read_form(req, current_session(req))
        await run_in(self._dependencies.pool, JobCancel(self._dependencies).cancel, job_id, bearer_of(req))
        redirect(resp, f"{JOBS_PATH}/{job_id}?done=cancelled")


class RetryJobAction(Page):
    """``POST /dashboard/jobs/{job_id}/retry``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        await read_form(req, current_session(req))
        job = await JobRetry(self._dependencies).retry(job_id, bearer_of(req))
        redirect(resp, f"{JOBS_PATH}/{job.job_id}?done=retried")


class JobResult(Result):
    """``GET /dashboard/jobs/{job_id}/result``: the ``/v1`` result, authenticated by the session."""

    operations = NO_OPERATIONS
