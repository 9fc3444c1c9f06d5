"""A job's page and its actions."""

from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, Final
from uuid import UUID

import falcon
import falcon.asgi

from domain.errors import RequestConflict, ResultLost
from domain.job.coverage import has_readable_result, remaining_pages, retryable_pages, shows_result
from domain.job.long_sheets import has_long_sheet
from domain.job.non_documents import is_non_document
from domain.job.states import FINAL, JobState
from domain.job.submission import NO_USER
from domain.money.page_limits import estimate_of
from domain.ratelimit.policy import configured_limits
from domain.wire.dead_letters import REFUSED_SUBMISSIONS
from gateway.dashboard.drift_view import job_drift_views
from gateway.dashboard.frame import Page, redirect, single_param
from gateway.dashboard.html import HEADERS
from gateway.dashboard.job.renderer import Renderer
from gateway.dashboard.job.timeline import load_timeline
from gateway.dashboard.job.viewer import read_view, render_pages
from gateway.dashboard.job_view import JOBS_PATH, JobView, provenance_style, provenance_words
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.retry_offers import describe_routed_pages, offers_purchase, would_fail_again
from gateway.dashboard.session import current_session, read_form
from gateway.dashboard.words.withheld_files import describe_withheld
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_or_deleted_job
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.documents.actions import JobCancel
from models.admin.tokens import TokenScope
from models.jobs.local_choices import mode_kept_by_retry
from models.jobs.queue_position import estimate_start
from models.jobs.records import latest_job
from models.jobs.redo import WITHOUT_RESULT, job_with_result
from models.money.job_savings import saved_by_job
from models.storage.completeness import completeness_of
from models.tables import Job

MAX_LISTED_FILES: Final = 100
_HEADERS: Final = {
    # The provider can return a page's images inside its Markdown.
    "Content-Security-Policy": HEADERS["Content-Security-Policy"].replace("img-src 'self'", "img-src 'self' data:"),
    "X-DNS-Prefetch-Control": "off",
}


class JobPage(Page):
    """``GET /dashboard/jobs/{job_id}``."""

    def __init__(self, dependencies: Dependencies, renderer: Renderer) -> None:
        super().__init__(dependencies)
        self._renderer = renderer

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Show a job's document beside its result from `page` on, with its details and timeline.

        With `paid`, only the pages that the job bought are shown.
        """
        dependencies, bearer = self._dependencies, bearer_of(req)
        first_page = req.get_param_as_int("page", default=1) if single_param(req, "page") else 1
        only_paid = req.get_param_as_bool("paid", default=False, blank_as_true=False)
        job = await run_in(dependencies.pool, visible_or_deleted_job, job_id, bearer)
        if (job.state in FINAL or job.document.deleted_at) and req.get_header("HX-Request"):
            # The job ended while its page was polling. Reload once, as a page that no longer polls.
            resp.status = falcon.HTTP_204
            resp.set_header("HX-Refresh", "true")
            return
        if job.document.deleted_at is not None:
            await self._render_page(
                req, resp, "job_deleted.html", partial(_deleted_context, job_id, job.document.deleted_at)
            )
            resp.status = falcon.HTTP_410
            return
        source = await run_in(dependencies.pool, job_with_result, job)
        view = await read_view(dependencies, req, source, first_page, only_paid=only_paid)
        if view.pages:
            render = partial(render_pages, dependencies, source, view)
            view.pages = await self._renderer.run("results", bearer.tenant, render)
        if isinstance(view.problem, ResultLost):
            await dependencies.enqueue("refetch_result", job_id=source.job_id)
        listed_files = None if single_param(req, "files") == "all" else MAX_LISTED_FILES

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            return self._context(job, source, viewer, formatter) | {
                "view": view,
                "is_lost": isinstance(view.problem, ResultLost),
                "listed_files": view.artifacts[:listed_files],
            }

        await self._render_page(req, resp, "job.html", load)
        if view.pages:
            resp.set_headers(_HEADERS)

    def _context(self, job: Job, source: Job, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        """Build the template's variables.

        `source` is the job that holds the result: `job` itself, or a later one for the same document.
        """
        position = estimate_start(job, configured_limits(self._settings), formatter.now)
        state, may_change = job.state, viewer.bearer.has_scope(TokenScope.SUBMIT)
        is_own = viewer.bearer.user_id in (None, job.document.user_id)
        has_gaps = state is JobState.COMPLETED and source.job_id == job.job_id and bool(retryable_pages(job))
        parsed_at = source.parsed_at if source.copied_pages and shows_result(source) else None
        last = latest_job(job.document_id) or job
        may_resubmit = may_change and is_own and last.job_id == job.job_id and job.reason not in REFUSED_SUBMISSIONS
        may_retry = may_resubmit and (state in WITHOUT_RESULT or has_gaps) and not would_fail_again(job)
        saving = saved_by_job([job], viewer.reach)[job.job_id]
        estimate = estimate_of(job, self._settings.prices_at(formatter.now))
        seen = JobView.from_job(job, formatter, completeness_of(source), saving, is_retried=last.job_id != job.job_id)
        advises_options = (has_long_sheet(job) or is_non_document(job)) and not would_fail_again(job)
        timeline = load_timeline(job.job_id, formatter, is_admin=viewer.is_admin, reach=viewer.reach)
        return {
            "story": [(formatter.precise_time(entry.at), entry) for entry in timeline],
            "job": job,
            "source": source,
            "drifts": job_drift_views(job.job_id, formatter, viewer.reach),
            "seen": _as_withheld(seen) if advises_options else seen,
            "has_user": job.document.user_id != NO_USER,
            "is_final": state in FINAL,
            "estimate": None if estimate is None else formatter.priced_for(job).amount(estimate),
            "later_cost": None if source.job_id == job.job_id else formatter.priced_for(source).amount(source.cost),
            "routed_note": describe_routed_pages(source) if may_change else None,
            "provenance": source.provenance if shows_result(source) else None,
            "provenance_words": partial(provenance_words, job=source),
            "provenance_style": partial(provenance_style, job=source),
            "remaining": remaining_pages(job).describe() if has_readable_result(job) else "",
            "parsed_at": None if parsed_at is None else formatter.time(parsed_at),
            "before": position.jobs_ahead,
            "starts": None if position.starts_at is None else formatter.time(position.starts_at),
            "needs_higher_limit": position.needs_higher_limit,
            "may_delete": may_change and is_own,
            "may_cancel": may_change and is_own and state not in FINAL,
            "may_retry": may_retry,
            "advises_options": advises_options,
            "is_retry_local": may_retry and mode_kept_by_retry(job, job) is not None,
            "may_upload": may_resubmit and offers_purchase(self._dependencies, job),
            "retry_id": last.job_id if last.redoes and last.job_id != source.job_id else None,
        }


def _as_withheld(seen: JobView) -> JobView:
    warnings = [describe_withheld(warning, seen.filename) for warning in seen.warnings]
    return replace(seen, warnings=warnings, message=seen.message and describe_withheld(seen.message, seen.filename))


def _deleted_context(job_id: UUID, deleted_at: datetime, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
    return {"job_id": job_id, "deleted_at": formatter.time(deleted_at)}


class CancelJobAction(Page):
    """``POST /dashboard/jobs/{job_id}/cancel``."""

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        await read_form(req, current_session(req))
        try:
            await run_in(self._pool, JobCancel(self._dependencies).cancel, job_id, bearer_of(req))
        except RequestConflict:
            redirect(resp, f"{JOBS_PATH}/{job_id}?done=already_ended")
        else:
            redirect(resp, f"{JOBS_PATH}/{job_id}?done=cancelled")
