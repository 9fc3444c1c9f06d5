"""The retry of one job: first its review, then the action."""

from typing import Any
from uuid import UUID

import falcon.asgi

from domain.errors import RequestConflict, RequestRejected
from domain.job.price_fields import Fields
from domain.money.pricing import TIERS
from gateway.dashboard.frame import Page, redirect, single_param
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.retries import REUSED, check_still_free, review_context
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.retry_offers import check_offer
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.loose_fields import query_fields
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.documents.actions import JobRetry, requested_flags
from gateway.v1.documents.retry_quote import RetryQuote, RetryQuotes
from models.admin.tokens import TokenScope


class RetryJobPage(Page):
    """``/dashboard/jobs/{job_id}/retry?tier=&upload_local=``."""

    def __init__(self, dependencies: Dependencies, quotes: RetryQuotes) -> None:
        super().__init__(dependencies)
        self._retry = JobRetry(dependencies)
        self._quotes = quotes

    @requires(TokenScope.SUBMIT)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Say whether the retry uploads the document, and what it costs."""
        try:
            await self._check_offer(req, job_id, query_fields(req))
            quote = await self._quotes.quote(job_id, bearer_of(req), fields=query_fields(req), only_once=True)
        except (RequestConflict, RequestRejected) as error:
            await self._render_review(req, resp, job_id, [], error)
            return
        if quote.plan.is_repeat:
            redirect(resp, f"{JOBS_PATH}/{quote.plan.last.job_id}?done=already_retried")
        else:
            await self._render_review(req, resp, job_id, [quote])

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Retry the job as the review described it."""
        form = await read_form(req, current_session(req))
        fields: Fields = [*query_fields(req), *form.items()]
        try:
            await self._check_offer(req, job_id, fields)
            if REUSED in form:
                check_still_free(await self._quotes.quote(job_id, bearer_of(req), fields=fields, only_once=True))
            job, is_repeat = await self._retry.retry(job_id, bearer_of(req), fields=fields, only_once=True)
        except RequestConflict as error:
            await self._render_review(req, resp, job_id, [], error)
            resp.status = falcon.HTTP_409
            return
        redirect(resp, f"{JOBS_PATH}/{job.job_id}?done={'already_retried' if is_repeat else 'retried'}")

    async def _check_offer(self, req: falcon.asgi.Request, job_id: UUID, fields: Fields) -> None:
        job = await run_in(self._pool, changeable_job, job_id, bearer_of(req))
        is_purchase = requested_flags(fields).upload_local
        await run_in(self._pool, check_offer, self._dependencies, job, is_purchase=is_purchase)

    async def _render_review(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        job_id: UUID,
        quotes: list[RetryQuote],
        refusal: RequestConflict | RequestRejected | None = None,
    ) -> None:
        job = await run_in(self._pool, changeable_job, job_id, bearer_of(req))

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            return review_context(quotes, formatter) | {
                "job": job,
                "refusal": refusal,
                "tiers": TIERS,
                "upload_local": single_param(req, "upload_local") or "",
            }

        await self._render_page(req, resp, "job_retry.html", load)
