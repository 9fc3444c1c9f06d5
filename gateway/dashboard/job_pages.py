"""The job list and its upload form."""

from __future__ import annotations

import asyncio
import hmac
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlencode
from uuid import UUID, uuid4

import falcon
import falcon.asgi

from domain.errors import OrderConflict, OrderRefused
from domain.job.completeness import Completeness
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.money.pricing import TIERS
from domain.wire.strict_json import check_text
from gateway.dashboard.frame import Page, redirect, single_param
from gateway.dashboard.money import Amount, Formatter, Viewer
from gateway.dashboard.session import FOREIGN_FORM_MESSAGE, FORM_KEY, current_session
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.problems import Problem, capitalize_detail
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadReceiver
from gateway.v1.documents.filters import MAX_CONCURRENT_SEARCHES, MAX_TEXT_LENGTH, decode_cursor, encode_cursor
from gateway.v1.documents.resource import accept_upload, uploaded_fields
from gateway.v1.documents.submission import FIELDS, SubmissionValidator, text_size
from models.admin.tokens import Bearer, Scope
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.records import Accepted
from models.storage.completeness import completeness_by_job
from models.tables import Job

PAGE_SIZE: Final = 50
JOBS_PATH: Final = "/dashboard/jobs"


@dataclass(frozen=True)
class JobView:
    """A job formatted for display. `message` says why it is waiting or why it failed."""

    job_id: UUID
    filename: str
    tenant: str
    state: JobState
    provenance: str | None
    tier: str
    pages: str
    cost: Amount
    submitted_at: str
    message: str | None
    warnings: Sequence[str]

    @classmethod
    def from_job(cls, job: Job, formatter: Formatter, completeness: Completeness) -> JobView:
        page_count = job.parsed_pages if job.parsed_pages is not None else job.pages
        is_estimate = job.parsed_pages is None and job.pages_guessed
        return cls(
            job.job_id,
            job.document.filename,
            job.tenant,
            JobState(job.state),
            job.provenance,
            job.tier,
            "" if page_count is None else f"at most {page_count}" if is_estimate else str(page_count),
            formatter.amount(job.cost),
            formatter.time(job.created_at),
            job.message,
            completeness["warnings"],
        )


class JobsPage(Page):
    """``/dashboard/jobs``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "POST": Scope.SUBMIT}

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._submissions = SubmissionValidator(dependencies.settings)
        self._searches = asyncio.Semaphore(MAX_CONCURRENT_SEARCHES)
        limit, fields = dependencies.settings.max_file_bytes, FIELDS | {FORM_KEY}
        self._uploads = UploadReceiver(dependencies.store, dependencies.pool, limit, fields)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the jobs that match the search, newest first."""
        await self._list(req, resp)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Submit the uploaded file and redirect to its job."""
        try:
            async with self._uploads.receive(req) as upload:
                keys = upload.fields.pop(FORM_KEY, [])
                if len(keys) != 1 or not hmac.compare_digest(keys[0].encode(), current_session(req).form_key.encode()):
                    raise Problem(403, "foreign_form", FOREIGN_FORM_MESSAGE)
                submission = await self._dependencies.read(
                    req, text_size(upload.fields), lambda: self._submissions.validate(req, uploaded_fields(upload))
                )
                accepted = await run_in(self._dependencies.pool, self._submit, submission, upload, bearer_of(req))
        except (OrderRefused, OrderConflict) as error:
            await self._list(req, resp, capitalize_detail(str(error)))
            return
        await self._dependencies.enqueue_job("check_budget", accepted.job)
        redirect(resp, f"{JOBS_PATH}/{accepted.job.job_id}?done=ordered")

    def _submit(self, submission: Submission, upload: Upload, bearer: Bearer) -> Accepted:
        now = self._dependencies.clock()
        return accept_upload(submission, upload, self._dependencies.store, who=bearer.name, now=now)

    async def _list(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, form_error: str | None = None) -> None:
        filters = {name: (single_param(req, name) or "").strip()[:MAX_TEXT_LENGTH] for name in ("q", "state", "tenant")}
        after = decode_cursor(single_param(req, "cursor") or "")
        for name, text in filters.items():
            try:
                check_text(text)
            except ValueError as error:
                raise Problem(400, "bad_parameter", f"Invalid search parameter '{name}': {error}.") from None

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            tenant = (filters["tenant"] or None) if viewer.is_admin else viewer.bearer.tenant
            states = [JobState(filters["state"])] if filters["state"] in set(JobState) else None
            job_filter = JobFilter(tenant=tenant, states=states, text=filters["q"] or None, user_id=viewer.user_id)
            jobs = list_jobs(job_filter, PAGE_SIZE + 1, after)
            completeness = completeness_by_job(jobs)
            query = {name: text for name, text in filters.items() if text}
            return {
                "jobs": [JobView.from_job(job, formatter, completeness[job.job_id]) for job in jobs[:PAGE_SIZE]],
                "more": urlencode(query | {"cursor": encode_cursor(jobs[PAGE_SIZE - 1])})
                if len(jobs) > PAGE_SIZE
                else None,
                "is_later": after is not None,
                "filters": filters,
                "new_id": uuid4(),  # a form that is sent twice creates one job
                "states": list(JobState),
                "tiers": list(TIERS),
                "whose": viewer.description,
                "is_admin": viewer.is_admin,
                "may_order": viewer.bearer.has_scope(Scope.SUBMIT),
            }

        # Text search scans every filename. Limit concurrent searches so that they do not block other requests.
        async with self._searches if filters["q"] else nullcontext():
            await self._render_page(req, resp, "jobs.html", load, form_error=form_error)
