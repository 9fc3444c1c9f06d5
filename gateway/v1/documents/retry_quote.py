"""``POST /v1/documents/{job_id}/quote-retry``: whether a retry would upload its document, and at what price."""

from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import partial
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.errors import NotFound, RequestRejected
from domain.job.coverage import is_uncounted
from domain.job.document_extensions import has_document_extension
from domain.job.local_kinds import has_local_kind
from domain.job.local_only import has_local_only_tag
from domain.job.page_sets import EMPTY, PageSet
from domain.job.price_fields import Fields
from domain.job.states import JobState
from domain.money.amounts import ZERO, Millicredits, to_credits, to_usd
from domain.money.page_limits import is_unknown_rest, replan_again
from domain.money.prices import Prices
from domain.money.upper_bounds import MAY_BE_SENT_AGAIN, MayCostMore, why_job_may_cost_more
from domain.settings import Mode, OnExhausted
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.loose_fields import read_loose_fields
from gateway.http.problems import Problem
from gateway.http.responses import Filename, Id, Number, Tier
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.actions import RetryRequest, read_retry_fields
from gateway.v1.money.page_counts import WAIT_S, PageCounter
from gateway.v1.money.rate import AssumedRate
from llamaparse.file_names import with_extension
from models.admin.runtime_settings import mode_of_process
from models.admin.tokens import Bearer, TokenScope
from models.jobs.known_pages import find_unpaid_pages
from models.jobs.local_kinds import count_for_job
from models.jobs.purchases import purchase_key
from models.jobs.records import latest_job
from models.jobs.redo import RetryPlan, plan_retry
from models.ratelimit.breakers import list_breakers
from models.tables import Job


@dataclass(frozen=True)
class RetryQuote:
    """What a retry would upload and cost.

    Attributes:
        mode: the one that it would run in.
        amount: None if the document's pages cannot be counted or priced yet, or it is longer than estimated.
        fallback_note: says why the local parser may stand in for the provider.
        purchase_key: equal for retries that buy the same pages.
        is_reused: it would copy every page from other jobs, and so upload nothing.
    """

    plan: RetryPlan
    mode: Mode
    is_uploaded: bool
    amount: Millicredits | None = ZERO
    may_cost_more: MayCostMore | None = None
    fallback_note: str | None = None
    purchase_key: str | None = None
    is_reused: bool = False

    @property
    def is_guess(self) -> bool:
        """Whether the amount is for a PDF or an image whose pages could not be counted, or not in time."""
        return self.may_cost_more is MayCostMore.GUESSED

    @property
    def price_notes(self) -> list[str]:
        """What can add to the amount, for people."""
        if not self.is_uploaded:
            return []
        return [MAY_BE_SENT_AGAIN] if self.may_cost_more is None else [MAY_BE_SENT_AGAIN, self.may_cost_more.value]


class RetryQuoteResponse(AssumedRate):
    """What a retry would upload and cost. Routing can make it cheaper."""

    filename: Filename
    tier: Tier
    mode: Mode = Field(description="The mode that the new job would run in.")
    is_uploaded: bool = Field(
        description="False if the document would stay local, if `is_reused`, or if no job would be created."
    )
    is_reused: bool = Field(description="True if other jobs have paid for every page, so that the retry is free.")
    credits: Number | None = Field(
        description="The price, in credits. Null if the pages cannot be counted yet, "
        "and for the rest of a document that is longer than estimated."
    )
    usd: Number | None = Field(description="The price, in dollars.")
    is_guess: bool = Field(
        description="True if the pages of a PDF or an image could not be counted, as on a busy server. "
        "Send `credits` as the retry's `quoted_credits`, so that it costs no more."
    )
    price_notes: list[str] = Field(description="What can add to the price, for people.")
    fallback_note: str | None = Field(description="Why the local parser may stand in for LlamaParse, for people.")
    purchase_key: str | None = Field(
        description="Equal for retries that buy the same pages. Only one of them pays, so add its price once."
    )
    retried_as: Id | None = Field(description="The job that already retries this one. A retry would only return it.")


class RetryQuotes(Resource):
    """``POST /v1/documents/{job_id}/quote-retry``."""

    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._counting = counting

    @requires(TokenScope.READ)
    @operation(
        "quoteRetry",
        {200: json_response(RetryQuoteResponse)},
        errors=(404, 409, 410, 422),
        body={JSON: RetryRequest},
        is_body_required=False,
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Get the price of a retry.

        Takes the same fields as the retry, and says whether it would upload the document. Nothing is created or billed.

        Raises:
            NotFound: the token cannot see such a job.
            RequestConflict: 409, as for the retry.
            RequestRejected: 422, as for the retry.
        """
        quote = await self.quote(job_id, bearer_of(req), fields=await read_loose_fields(req))
        prices = self._settings.prices_at(await run_in(self._pool, self._clock))
        last = quote.plan.last
        resp.media = RetryQuoteResponse(
            filename=last.document.filename,
            tier=quote.plan.tier,
            mode=quote.mode,
            is_uploaded=quote.is_uploaded,
            is_reused=quote.is_reused,
            credits=None if quote.amount is None else to_credits(quote.amount),
            usd=None if quote.amount is None else to_usd(quote.amount, prices.usd_per_credit),
            is_guess=quote.is_guess,
            price_notes=quote.price_notes,
            fallback_note=quote.fallback_note,
            purchase_key=quote.purchase_key,
            retried_as=last.job_id if quote.plan.is_repeat else None,
            **dict(AssumedRate.from_rate(prices.rate)),
        )

    async def quote(
        self, job_id: UUID, bearer: Bearer, *, fields: Fields = (), only_once: bool = False, may_count: bool = True
    ) -> RetryQuote:
        """Price what `JobRetry.retry` would do. With `may_count`, the file of a job that was never counted is read."""
        plan, mode = await run_in(self._pool, self._plan, job_id, bearer, fields, only_once)
        if plan.is_repeat or mode is Mode.LOCAL or has_local_only_tag(plan.last.tags):
            return RetryQuote(plan, mode, is_uploaded=False)
        if may_count and plan.last.pages is None:
            await self._count(plan.last)
        now = await run_in(self._pool, self._clock)
        unpaid = await self._find_unpaid_pages(plan, bearer, now, may_read=may_count)
        quote = _price(plan, mode, self._settings.prices_at(now), unpaid)
        if not quote.is_uploaded:
            return quote
        return replace(
            quote,
            fallback_note=await run_in(self._pool, self._describe_fallback, plan, mode),
            purchase_key=self._purchase_key(quote, bearer),
        )

    async def _find_unpaid_pages(
        self, plan: RetryPlan, bearer: Bearer, now: datetime, *, may_read: bool
    ) -> PageSet | None:
        """The pages that no other job has, or None if that cannot be known yet."""
        job = plan.last
        if job.pages is None or job.document.raw_sha256 is None or plan.fetches_source:
            return None
        name = job.document.filename
        if may_read and not has_document_extension(name):
            with suppress(NotFound, RequestRejected, Problem):
                extension = await self._counting.detect_extension(
                    self._store, job.document.raw_path, job.tenant, WAIT_S
                )
                name = with_extension(name, extension)
        is_private = job.is_private or bearer.is_private
        find = partial(find_unpaid_pages, upload_name=name, tier=plan.tier, is_private=is_private)
        return await run_in(self._pool, find, self._settings, now, job, plan.pages)

    def _purchase_key(self, quote: RetryQuote, bearer: Bearer) -> str | None:
        plan = quote.plan
        if quote.amount is None or plan.fetches_source:
            return None
        is_private = plan.last.is_private or bearer.is_private
        return purchase_key(plan.last, plan.pages, self._settings, tier=plan.tier, is_private=is_private)

    def _describe_fallback(self, plan: RetryPlan, mode: Mode) -> str | None:
        if mode is Mode.HYBRID and any(each.is_outage for each in list_breakers(self._clock())):
            return "LlamaParse is unavailable. Until it is back, a retry gets a fallback result from the local parser."
        if self._settings.on_budget_exhausted is OnExhausted.LOCAL and plan.mode.mode is not Mode.REAL:
            return "If a budget has no room, a retry gets a fallback result from the local parser."
        return None

    def _plan(self, job_id: UUID, bearer: Bearer, fields: Fields, only_once: bool) -> tuple[RetryPlan, Mode]:
        job = changeable_job(job_id, bearer)
        tier, flags = read_retry_fields(fields, latest_job(job.document_id) or job, bearer)
        plan = plan_retry(job, tier=tier, only_once=only_once, flags=flags, settings=self._settings)
        return plan, plan.mode.mode or mode_of_process(self._settings).mode

    async def _count(self, job: Job) -> None:
        """Give a loaded job the count that its retry will get, if its file can be read now. It is not stored."""
        document = job.document
        if document.raw_sha256 is None:
            return  # It was never downloaded.
        with suppress(NotFound, RequestRejected, Problem):
            counted = await self._counting.count_stored(self._store, document.raw_path, document.filename, job.tenant)
            count = await run_in(self._pool, count_for_job, job, counted)
            job.pages = count.pages
            job.pages_guessed = count.guessed
            job.page_count = asdict(count)


def _price(plan: RetryPlan, mode: Mode, prices: Prices, unpaid: PageSet | None) -> RetryQuote:
    job = plan.last
    unpriced = RetryQuote(plan, mode, is_uploaded=True, amount=None)
    if has_local_kind(job):
        return unpriced if plan.fetches_source else RetryQuote(plan, mode, is_uploaded=False)
    if job.pages is None:
        return unpriced
    if unpaid == EMPTY:
        return RetryQuote(plan, mode, is_uploaded=False, is_reused=True)
    try:
        page_plan = replan_again(job, plan.pages, prices, tier=plan.tier)
    except RequestRejected:
        return unpriced
    if is_unknown_rest(job, plan.pages, prices, tier=plan.tier):
        return unpriced
    pages = page_plan.wanted
    is_renewal = job.state == JobState.COMPLETED and not plan.pages
    if is_renewal and job.paid_pages:
        pages = max(0, pages - job.paid_pages)
    if unpaid is not None and not job.pages_guessed:
        pages = min(pages, len(unpaid))
    may_cost_more = why_job_may_cost_more(job, pages, plan.pages)
    if may_cost_more is MayCostMore.CONTINUES and is_uncounted(job):
        may_cost_more = MayCostMore.GUESSED
    if may_cost_more is None and plan.fetches_source:
        may_cost_more = MayCostMore.NEW_FILE
    return RetryQuote(plan, mode, is_uploaded=True, amount=page_plan.amount(pages), may_cost_more=may_cost_more)
