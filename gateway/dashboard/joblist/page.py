"""The job list, and the form on it that submits files."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext
from typing import Any, Final
from uuid import uuid4

import falcon.asgi

from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.money.pricing import DEFAULT_TIER, TIERS
from gateway.dashboard.frame import Page, redirect, single_param, text_params
from gateway.dashboard.job_view import JOBS_PATH, JobView
from gateway.dashboard.joblist.outcomes import ActionResult
from gateway.dashboard.joblist.search import PARAMETERS, job_filter
from gateway.dashboard.joblist.upload import MAX_FILES, FileSubmitter
from gateway.dashboard.money import Formatter, Viewer
from gateway.dependencies import Dependencies
from gateway.http.forms import Fields
from gateway.http.problems import capitalize_detail
from gateway.resource import requires
from gateway.v1.documents.filters import MAX_CONCURRENT_SEARCHES, decode_cursor, encode_cursor
from models.admin.tokens import TokenScope
from models.jobs.listing import list_jobs
from models.storage.completeness import completeness_by_job

PAGE_SIZE: Final = 50


class JobsPage(Page):
    """``/dashboard/jobs``."""

    def __init__(self, dependencies: Dependencies, searches: asyncio.Semaphore) -> None:
        super().__init__(dependencies)
        self._files = FileSubmitter(dependencies)
        self._searches = searches

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the jobs that match the search, newest first."""
        await self._list(req, resp)

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Submit the uploaded files. One file leads to its job, and several to a list of their outcomes."""
        try:
            fields, outcomes = await self._files.submit(req)
        except RequestRejected as error:
            await self._list(req, resp, capitalize_detail(str(error)))
            return
        if len(outcomes) > 1:
            await self._render_page(req, resp, "joblist/outcomes.html", lambda *_: _summary(outcomes))
        elif outcomes[0].problem is None:
            redirect(resp, f"{JOBS_PATH}/{outcomes[0].job_id}?done=ordered")
        else:
            await self._list(req, resp, outcomes[0].problem, fields)

    async def _list(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        form_error: str | None = None,
        chosen: Fields | None = None,
    ) -> None:
        search, after = text_params(req, PARAMETERS), decode_cursor(single_param(req, "cursor") or "")
        chosen = chosen or {}

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            jobs = list_jobs(job_filter(search, viewer, formatter), PAGE_SIZE + 1, after)
            completeness = completeness_by_job(jobs)
            return {
                "jobs": [JobView.from_job(job, formatter, completeness[job.job_id]) for job in jobs[:PAGE_SIZE]],
                "reasons": {
                    job.job_id: job.reason for job in jobs if job.state in {JobState.FAILED, JobState.REJECTED}
                },
                "more": encode_cursor(jobs[PAGE_SIZE - 1]) if len(jobs) > PAGE_SIZE else None,
                "is_later": after is not None,
                "filters": search,
                "new_id": uuid4(),  # a form that is sent twice creates each job once
                "states": list(JobState),
                "tiers": list(TIERS),
                "tier": chosen.get("tier", [DEFAULT_TIER])[0],
                "routing": chosen.get("routing", [self._settings.routing])[0],
                "max_files": MAX_FILES,
                "whose": viewer.description,
                "is_admin": viewer.is_admin,
                "may_order": viewer.bearer.has_scope(TokenScope.SUBMIT),
            }

        async with self._searches if search["q"] else nullcontext():
            await self._render_page(req, resp, "joblist/jobs.html", load, form_error=form_error)


def search_limit() -> asyncio.Semaphore:
    """Text search may scan every filename. This limit keeps searches from blocking other requests."""
    return asyncio.Semaphore(MAX_CONCURRENT_SEARCHES)


def _summary(outcomes: Sequence[ActionResult]) -> dict[str, Any]:
    return {"outcomes": outcomes, "noun": "file", "verb": "submitted", "filters": {}}
