"""``POST /v1/redo``: re-parse fallback results with LlamaParse."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict
from datetime import datetime
from functools import partial
from typing import Final, Literal
from uuid import UUID
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field, StrictBool, ValidationError

from domain.errors import NotFound, RequestRejected
from domain.job.coverage import is_uncounted
from domain.job.fallback import was_meant_to_be_local
from domain.job.price_fields import PRICE_FIELDS, refuse_ignored
from domain.job.states import JobState
from domain.money.amounts import Millicredits, to_credits, to_usd
from domain.money.budgets import BudgetKey, applicable_budgets
from domain.money.page_limits import PagePlan, replan_again
from domain.money.prices import Prices
from domain.money.shared_purchases import mark_duplicates
from domain.money.upper_bounds import covers_job
from domain.settings import Mode
from domain.time_ranges import BOUND_HINT, parse_bound
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json
from gateway.http.loose_fields import query_fields
from gateway.http.responses import (
    DocumentId,
    JobId,
    Number,
    Omittable,
    ResponseModel,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.admin.operations import check_mode
from gateway.v1.documents.actions import RetryResponse
from gateway.v1.documents.redo_candidates import RedoCandidates, find_redo_candidates, map_concurrently
from gateway.v1.documents.resource import FIRST_CHECK_DELAY
from gateway.v1.money.rate import AssumedRate
from models.admin.runtime_settings import read_flags
from models.admin.tokens import Bearer, TokenScope
from models.jobs.purchases import purchase_key
from models.jobs.records import latest_job
from models.jobs.redo import RedoSelection, create_redo, redoable_pages
from models.money.budgets import find_balances
from models.tables import Job

MAX_JSON: Final = 64 * 1024
MAX_JOBS: Final = 1000
"""Per request. Repeat the request for the rest."""
MAX_TEXT_PAGE_BYTES: Final = 6000
"""Twice a full page of text. With more for each estimated page, the estimate has left out much of the file."""
USAGE: Final = 'Send JSON such as {"provenance": "mock"}. Add "dry_run": true to get only the price.'
SELECTING_FIELDS: Final = frozenset(
    {"provenance", "only_fallbacks", "tenant", "user_id", "document_id", "batch_id", "job_id", "job_ids"}
    | {"since", "until", "limit"}
)
"""A caller who sends one of these expects to pay for only some of the documents."""


class RedoRequest(BaseModel):
    """A request to re-parse fallback results with LlamaParse or, with `dry_run`, only to price that."""

    model_config = ConfigDict(extra="forbid", defer_build=True)

    provenance: Literal["mock"]
    dry_run: StrictBool = False
    only_fallbacks: StrictBool = Field(default=False, description="Leave out every result of local mode.")
    upload_local: StrictBool = Field(
        default=False, description="Include documents for which local mode was chosen. It needs `job_ids` or `since`."
    )
    job_ids: list[UUID] = Field(default=[], max_length=MAX_JOBS, description="Only the documents of these jobs.")
    since: str | None = Field(default=None, description="Only jobs submitted since a time, a day or an age (`7d`).")

    def selection(self, now: datetime, zone: ZoneInfo) -> RedoSelection:
        """Raises `RequestRejected` if the fields contradict each other, or `since` is invalid."""
        if self.upload_local and self.only_fallbacks:
            raise RequestRejected("upload_local includes what only_fallbacks leaves out. Send one of them.")
        if self.upload_local and not self.job_ids and self.since is None:
            raise RequestRejected("upload_local needs job_ids or since, to say which documents may be uploaded.")
        try:
            since = None if self.since is None else parse_bound(self.since, now, zone)
        except ValueError:
            raise RequestRejected(f"Invalid since. {BOUND_HINT}") from None
        return RedoSelection(
            only_fallbacks=self.only_fallbacks, upload_local=self.upload_local, job_ids=self.job_ids, since=since
        )


class RedoDocument(ResponseModel):
    """A document that a redo uploads."""

    job_id: JobId
    document_id: DocumentId
    tenant: str
    filename: str
    meant_to_be_local: bool | None = Field(
        description="False for a fallback in an outage or for want of budget. Null if an earlier release parsed it."
    )

    @classmethod
    def from_job(cls, job: Job) -> RedoDocument:
        return cls(
            job_id=job.job_id,
            document_id=job.document.given_id,
            tenant=job.tenant,
            filename=job.document.filename,
            meant_to_be_local=was_meant_to_be_local(job),
        )


class RedoResponse(AssumedRate):
    """The price and the jobs created. `more` is true if further documents remain.

    Identical files are priced once. Unless `is_upper_bound` is true, the jobs can cost more.
    """

    documents: int
    kept_local: int = Field(description="How many documents were left out because local mode was chosen for them.")
    more: bool
    pages: int
    pages_guessed: bool
    credits: Number
    usd: Number
    is_upper_bound: bool
    fits: bool
    files: list[RedoDocument]
    jobs: Omittable[list[RetryResponse]] = None


class Redo(Resource):
    """``POST /v1/redo``."""

    @requires(TokenScope.ADMIN)
    @operation(
        "redoMocked",
        {200: json_response(RedoResponse), 202: json_response(RedoResponse)},
        errors=(409, 415, 422),
        body={JSON: RedoRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Re-parse local-mode and fallback results with LlamaParse (billable).

        This covers fallbacks, and the results of a server that had no API key. It includes a document for which local
        mode was chosen only with `upload_local`. It never includes bytes that have the tag `local-only`, a file that is
        not a document, encoded text such as e-mail, or a spreadsheet that LlamaParse would cut.
        Returns the documents, their price and, without `dry_run`, the jobs created.

        Raises:
            Problem: 400, 415, 422.
            RequestConflict: 409, the server was switched to local mode.
            RequestRejected: 422.
        """
        request = await _read_request(req)
        terms = {**request.model_dump(), "mode": Mode.REAL}
        refuse_ignored(query_fields(req), terms, USAGE, names=PRICE_FIELDS | SELECTING_FIELDS)
        check_mode(Mode.REAL, self._settings)
        selection = request.selection(await run_in(self._pool, self._clock), self._settings.budget_timezone)
        found = await find_redo_candidates(self._pool, self._store, MAX_JOBS, selection)
        await map_concurrently(partial(self._count_again, asyncio.Lock()), list(filter(_may_lack_base64, found.jobs)))
        response, created = await run_in(self._pool, self._redo, bearer_of(req), request, found)
        for job_id in created:
            await self._dependencies.enqueue("check_budget", job_id=job_id)
        resp.media = response
        if created:
            resp.status = falcon.HTTP_202

    def _redo(self, bearer: Bearer, request: RedoRequest, found: RedoCandidates) -> tuple[RedoResponse, Sequence[UUID]]:
        now = self._clock()  # First, so that a switch that this request does not see stops its jobs.
        if (switch := read_flags().local_switch) is not None:
            raise switch.refusal()
        for job in filter(is_uncounted, found.jobs):
            _use_later_count(job)
        response = self._quote(found.jobs, found.kept_local)
        if request.dry_run:
            return response, []
        prices = self._settings.prices_at(now)
        create = partial(create_redo, initiator=bearer.name, now=now, due_at=now + FIRST_CHECK_DELAY)
        opened = [(job, create(job, quoted_price=_guessed_price(job, prices))) for job in found.jobs]
        jobs = [(job, job_id) for job, job_id in opened if job_id is not None]
        response.jobs = [
            RetryResponse(
                job_id=job_id,
                redoes=job.job_id,
                document_id=job.document.given_id,
                state=JobState.RECEIVED,
            )
            for job, job_id in jobs
        ]
        return response, [job_id for _, job_id in jobs]

    async def _count_again(self, counting: asyncio.Lock, job: Job) -> None:
        """Give a loaded job the estimate that its redo will get. It is not stored.

        Downloads overlap, but counts take turns, because other requests need the few parsers too.
        """
        with suppress(NotFound), ExitStack() as stack:
            content = await run_in(self._pool, stack.enter_context, self._store.open(job.document.raw_path))
            async with counting:
                count = await run_in(self._pool, self._dependencies.parsers.count, content, job.document.filename)
            job.page_count = asdict(count)

    def _quote(self, found: Sequence[Job], kept_local: int) -> RedoResponse:
        now = self._clock()
        prices = self._settings.prices_at(now)
        priced = [(job, plan) for job in found if (plan := _plan(job, prices)) is not None]
        marked = mark_duplicates(priced, lambda pair: self._purchase_key(pair[0]))
        paying = [pair for pair, is_duplicate in marked if not is_duplicate]
        plans = [plan for _, plan in paying]
        needed = Counter[BudgetKey]()
        for job, plan in paying:
            minimum = plan.amount(plan.minimum)
            needed.update(dict.fromkeys(applicable_budgets(job.tenant, job.document.given_user_id, job.token), minimum))
        total = Millicredits(sum(plan.amount(plan.wanted) for plan in plans))
        budgets = find_balances(list(needed), now, self._settings.budget_timezone)
        fits = all(budget.remaining is None or needed[budget.key] <= budget.remaining for budget in budgets)
        is_covered = all(covers_job(job, plan.wanted, redoable_pages(job)) for job, plan in priced)
        return RedoResponse(
            documents=len(found),
            kept_local=kept_local,
            more=len(found) == MAX_JOBS,
            pages=sum(plan.wanted for plan in plans),
            pages_guessed=any(job.pages_guessed for job in found),
            credits=to_credits(total),
            usd=to_usd(total, prices.usd_per_credit),
            is_upper_bound=is_covered and (fits or not self._settings.has_later_prices(now)),
            **dict(AssumedRate.from_rate(prices.rate)),
            fits=fits,
            files=[RedoDocument.from_job(job) for job in found],
        )

    def _purchase_key(self, job: Job) -> str | None:
        return purchase_key(job, redoable_pages(job), self._settings, tier=job.tier, is_private=job.is_private)


def _may_lack_base64(job: Job) -> bool:
    """Whether a text's stored estimate is far below its size. Before 0.12.1, estimates left out Base64."""
    if job.page_count is None or job.page_count.get("kind") != "text":
        return False
    return bool(job.document.counted_bytes > job.page_count["pages"] * MAX_TEXT_PAGE_BYTES)


def _use_later_count(job: Job) -> None:
    """Give a loaded job the count of a redo that stopped at its guess. It is not stored."""
    last = latest_job(job.document_id)
    if last is not None and last.pages is not None:
        job.pages, job.pages_guessed, job.page_count = last.pages, last.pages_guessed, last.page_count


def _guessed_price(job: Job, prices: Prices) -> Millicredits | None:
    """The price that was shown for a PDF or an image whose pages could not be counted. Its redo costs no more."""
    plan = _plan(job, prices) if is_uncounted(job) else None
    return None if plan is None else plan.amount(plan.wanted)


def _plan(job: Job, prices: Prices) -> PagePlan | None:
    """Price a job at current rates. Return None if that is impossible: the new job then fails at no cost."""
    try:
        return replan_again(job, redoable_pages(job), prices)
    except RequestRejected:
        return None


async def _read_request(req: falcon.asgi.Request) -> RedoRequest:
    body = await read_json(req, MAX_JSON, USAGE)
    try:
        return RedoRequest.model_validate(body)
    except ValidationError:
        raise RequestRejected(USAGE) from None
