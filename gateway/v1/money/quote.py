"""``POST /v1/quote``: what documents would cost, and when they could start. Nothing is stored or billed."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from datetime import datetime
from decimal import Decimal
from typing import Final, Literal, NamedTuple, Self

import falcon.asgi
from pydantic import Field

from domain.errors import RequestRejected
from domain.job.local_only import own_mode
from domain.job.submission import Submission
from domain.money.amounts import Millicredits, to_credits, to_usd
from domain.money.budget_fit import BudgetCapacity, Fit, fit_all
from domain.money.budgets import BudgetKey, applicable_budgets
from domain.money.page_limits import PagePlan, plan_pages, plan_range, without_free_pages
from domain.money.prices import Prices
from domain.money.pricing import Terms, pricing_terms
from domain.money.savings import Saving
from domain.money.upper_bounds import MayCostMore, has_unknown_options, why_may_cost_more
from domain.reach import EVERYTHING
from domain.settings import Mode, OnExhausted, Routing, Settings
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import media_type, parse_json_body, read_body
from gateway.http.problems import Problem
from gateway.http.responses import (
    Filename,
    Number,
    Omittable,
    PagesGuessed,
    ResponseModel,
    Tier,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import FORM, JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.submission import SubmissionValidator, form_values, text_size
from gateway.v1.money.local_pages import LocalPageCounter, check_declared
from gateway.v1.money.page_counts import (
    Counted,
    CountedDocuments,
    CountedPages,
    FormFiles,
    PageCounter,
    Unpriced,
    declared_counts,
)
from gateway.v1.money.quoted_savings import SavingPredictor
from gateway.v1.money.rate import AssumedRate
from gateway.v1.money.reused_pages import with_reused_pages
from models.admin.runtime_settings import Exhausted, effective_mode, read_exhausted
from models.admin.tokens import Bearer, TokenScope
from models.money.budgets import find_balances
from models.money.forecasts import count_waiting

MAX_JSON: Final = 2 * 1024 * 1024
NEVER: Final[Literal["never"]] = "never"
Start = Literal["never"] | Time | None
"""Null means now."""
_OWN_FIELDS: Final = ("pages", "documents")


class _Pages(NamedTuple):
    """How many of the quoted pages come from where."""

    paid: int
    local: int
    reused: int


class RoutedPages(ResponseModel):
    """Present with `routing=auto` or reused pages: which pages would be paid for, and what the others save."""

    paid_pages: Omittable[int] = Field(
        default=None, description="With `routing=auto` or reused pages, the pages that would be billed."
    )
    local_pages: Omittable[int] = Field(
        default=None, description="With `routing=auto`, the pages that would be parsed locally, for free."
    )
    reused_pages: Omittable[int] = Field(
        default=None, description="The pages that are already paid for, and would be copied from an earlier result."
    )
    saved_credits: Omittable[Number] = Field(
        default=None, description="What going straight to LlamaParse would cost more, in credits."
    )
    saved_usd: Omittable[Number] = Field(
        default=None, description="What going straight to LlamaParse would cost more, in dollars."
    )
    routing_saved_credits: Omittable[Number] = Field(
        default=None, description="With `routing=auto`, the part of `saved_credits` that routing saves."
    )

    def set_free_pages(self, pages: _Pages, saving: Saving, prices: Prices, *, is_routed: bool) -> None:
        if not is_routed and not pages.reused:
            return
        self.paid_pages = pages.paid
        self.saved_credits = to_credits(saving.total)
        self.saved_usd = to_usd(saving.total, prices.usd_per_credit)
        if is_routed:
            self.local_pages = pages.local
            self.routing_saved_credits = to_credits(saving.routing)
        if pages.reused:
            self.reused_pages = pages.reused


class FileQuote(RoutedPages):
    """A document's price, whether it fits the budgets and, if not, when it could start.

    If `is_upper_bound` is false, the document can cost more, and `price_note` says why.

    If the page count is estimated, `pages` is the page limit including the headroom that the budgets allow, and the
    document fits if `estimated_pages` plus one page fits. A spreadsheet has `sheets`. A file that cannot be priced has
    a reason code in `error` and no pages. With `split`, a document fits if its first range does.

    With `routing=auto`, `credits` is the price of the `paid_pages`, and `routing_note` says why all pages are priced.
    Pages of an uploaded file that are already paid for count as `reused_pages`, and are not priced.
    """

    filename: Filename
    kind: str = Field(description="The detected file type.")
    pages: int = Field(description="The number of pages that are quoted.")
    pages_guessed: PagesGuessed
    tier: Tier
    credits: Number = Field(description="The price, in credits.")
    usd: Number = Field(description="The price, in dollars.")
    is_upper_bound: bool = Field(description="False if the submission can cost more than this price.")
    fits: bool = Field(description="True if the budgets have room now.")
    starts_at: Start = Field(description="Null if parsing could start now; otherwise the expected time, or `never`.")
    reason: str | None = Field(description="Why the document does not fit or cannot be priced, for people.")
    estimated_pages: Omittable[int] = Field(
        default=None, description="The estimated number of pages, without headroom."
    )
    estimated_credits: Omittable[Number] = Field(
        default=None, description="The cost of the estimated pages, in credits."
    )
    sheets: Omittable[int] = Field(default=None, description="The number of sheets in a spreadsheet.")
    routing_note: Omittable[str] = Field(default=None, description="Why every page is priced despite `routing=auto`.")
    price_note: Omittable[str] = Field(default=None, description="Why the document can cost more, for people.")
    error: Omittable[str] = Field(
        default=None, description="A stable code that says why the document cannot be priced."
    )

    @classmethod
    def unpriced(cls, filename: str, tier: str, error: RequestRejected) -> Self:
        return cls(
            filename=filename,
            kind="unknown",
            pages=0,
            pages_guessed=False,
            tier=tier,
            credits=Decimal(0),
            usd=Decimal(0),
            is_upper_bound=False,
            fits=False,
            starts_at=NEVER,
            reason=str(error),
            error=error.reason,
        )


class QuoteResponse(RoutedPages, AssumedRate):
    """The price of each document and in total. The totals and `fits` exclude files that cannot be priced.

    `is_upper_bound` is true if every file is priced and none can cost more.
    """

    files: list[FileQuote] = Field(description="The quote for each document, in the sequence given.")
    tier: Tier
    pages: int = Field(description="The number of pages that are quoted.")
    credits: Number = Field(description="The price, in credits.")
    usd: Number = Field(description="The price, in dollars.")
    is_upper_bound: bool = Field(description="False if the submission can cost more than this price.")
    fits: bool = Field(description="True if the budgets have room now.")
    starts_at: Start = Field(description="Null if parsing could start now; otherwise the expected time, or `never`.")
    waiting: int = Field(description="The number of jobs that are already waiting for admission.")
    mode: Mode = Field(description="The mode that the documents would be parsed in.")
    on_budget_exhausted: OnExhausted = Field(description="What happens to a document that does not fit.")


class Quotes(Resource):
    """``POST /v1/quote``."""

    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)
        self._counting = counting
        self._local_pages = LocalPageCounter(dependencies.pool, dependencies.parsers)

    @requires(TokenScope.READ)
    @operation(
        "quote",
        {200: json_response(QuoteResponse)},
        errors=(415, 422),
        body={FORM: FormFiles, JSON: CountedPages | CountedDocuments},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get a price quote.

        Returns the price of each document, in the sequence sent, and the total. Nothing is parsed or billed.

        Raises:
            Problem: 400, 403, 415.
            RequestRejected: 413, 422: among others options, or the only file, that can't be priced.
        """
        match media_type(req):
            case "multipart/form-data":
                submission, documents = await self._read_form(req)
            case "application/json":
                body = await read_body(req, MAX_JSON)
                submission, documents = await self._dependencies.read(
                    req, len(body), lambda: self._parse_json_request(req, body)
                )
            case _:
                raise Problem(
                    415, "unsupported_media_type", 'Send multipart/form-data with files, or JSON with "pages".'
                )
        resp.media = await run_in(self._pool, self._quote, submission, documents, bearer_of(req))

    async def _read_form(self, req: falcon.asgi.Request) -> tuple[Submission, Sequence[Counted | Unpriced]]:
        async with AsyncExitStack() as files:
            counts = await self._counting.count(req, files)
            submission = await self._dependencies.read(
                req, text_size(counts.fields), lambda: self._validator.validate(req, form_values(counts.fields))
            )
            if submission.effective_routing is Routing.AUTO:
                return submission, await self._local_pages.count_all(submission, counts.documents)
        return submission, counts.documents

    def _parse_json_request(self, req: falcon.asgi.Request, body: bytes) -> tuple[Submission, Sequence[Counted]]:
        fields = parse_json_body(body)
        if not isinstance(fields, dict):
            raise RequestRejected("The request body must be a JSON object.")
        if fields.get("source_url") is not None:
            raise RequestRejected("Quotes do not fetch a source_url. Send the file or its page count.")
        documents = declared_counts(fields)
        submission = self._validator.validate(req, {name: fields[name] for name in fields if name not in _OWN_FIELDS})
        if submission.effective_routing is Routing.AUTO:
            return submission, [check_declared(submission, document) for document in documents]
        return submission, [replace(document, local_pages=None) for document in documents]

    def _quote(self, submission: Submission, documents: Sequence[Counted | Unpriced], bearer: Bearer) -> QuoteResponse:
        now = self._clock()
        prices = self._settings.prices_at(now)
        terms = pricing_terms(submission.tier, submission.options, prices)
        documents = [
            with_reused_pages(self._settings, now, submission, document) if isinstance(document, Counted) else document
            for document in documents
        ]
        plans = [_plan(terms, document) for document in documents]
        if len(plans) == 1 and isinstance(error := plans[0], RequestRejected):
            name = documents[0].filename
            raise (
                error
                if error.reason == "file_empty"
                else RequestRejected(f"File {name!r}: {error}", reason=error.reason)
            )
        keys = applicable_budgets(submission.tenant, submission.user_id, bearer.name)
        capacities = _capacities(self._settings, keys, now)
        priced = [plan for plan in plans if isinstance(plan, PagePlan)]
        fits = _check_capacities(self._settings, capacities, [plan.amount(plan.minimum) for plan in priced], now)
        if submission.split and not all(fit.fits for fit in fits):
            fits = _fits_in_ranges(self._settings, capacities, priced, fits, now)
        fits = [fit if plan.wanted else Fit(True, now, "") for plan, fit in zip(priced, fits, strict=True)]
        files: list[FileQuote] = []
        total = 0
        divisions: list[_Pages] = []
        savings: list[Saving] = []
        mode = own_mode(submission) or effective_mode(self._dependencies.configured_mode).mode
        predictor = SavingPredictor(self._settings, submission, mode, now)
        next_fits = iter(fits)
        is_routed = submission.effective_routing is Routing.AUTO
        common_reason = MayCostMore.UNKNOWN_OPTION if has_unknown_options(submission.options) else None
        for document, plan in zip(documents, plans, strict=True):
            if isinstance(plan, RequestRejected):
                files.append(FileQuote.unpriced(document.filename, submission.tier, plan))
                continue
            assert isinstance(document, Counted)
            fit = next(next_fits)
            pages = plan.wanted if submission.split and not plan.floor else _page_limit(plan, fit, capacities, now)
            files.append(_file_view(document, submission.tier, plan, pages, fit, prices))
            total += plan.amount(pages)
            may_wait = submission.split or not fit.fits
            reason = common_reason or _why_may_cost_more(submission, document, pages)
            if reason is None and may_wait and self._settings.has_later_prices(now):
                reason = MayCostMore.PRICE_CHANGE
            if reason is not None:
                files[-1].is_upper_bound = False
                files[-1].price_note = reason.value
            divisions.append(_divide(document, terms, pages))
            files[-1].pages = sum(divisions[-1])
            savings.append(predictor.predict(document, paid_pages=pages, local_pages=divisions[-1].local))
            files[-1].set_free_pages(divisions[-1], savings[-1], prices, is_routed=is_routed)
        response = QuoteResponse(
            files=files,
            tier=submission.tier,
            pages=sum(file.pages for file in files),
            credits=to_credits(total),
            usd=to_usd(total, prices.usd_per_credit),
            is_upper_bound=all(file.is_upper_bound for file in files),
            **dict(AssumedRate.from_rate(prices.rate)),
            fits=bool(fits) and all(fit.fits for fit in fits),
            starts_at=starts_at(fits) if fits else NEVER,
            waiting=count_waiting(bearer.reach if bearer.is_private else EVERYTHING),
            mode=mode,
            on_budget_exhausted=self._settings.on_budget_exhausted,
        )
        all_pages = _Pages(
            paid=sum(pages.paid for pages in divisions),
            local=sum(pages.local for pages in divisions),
            reused=sum(pages.reused for pages in divisions),
        )
        all_savings = Saving(sum(saving.reuse for saving in savings), sum(saving.routing for saving in savings))
        response.set_free_pages(all_pages, all_savings, prices, is_routed=is_routed)
        return response


def check_fits(
    settings: Settings, keys: Sequence[BudgetKey], amounts: Sequence[Millicredits], now: datetime
) -> list[Fit]:
    """Check whether successive amounts fit the given budgets, and the provider account if it has no credits left."""
    return _check_capacities(settings, _capacities(settings, keys, now), amounts, now)


def _capacities(settings: Settings, keys: Sequence[BudgetKey], now: datetime) -> list[BudgetCapacity]:
    return [
        BudgetCapacity(
            key=found.key,
            amount=found.amount,
            used=Millicredits(found.reserved + found.spent),
            extra=found.extra,
            extra_until=found.extra_until,
        )
        for found in find_balances(keys, now, settings.budget_timezone)
        if found.amount is not None
    ]


def _check_capacities(
    settings: Settings, capacities: Sequence[BudgetCapacity], amounts: Sequence[Millicredits], now: datetime
) -> list[Fit]:
    zone = settings.budget_timezone
    fits = fit_all(amounts, capacities, now=now, zone=zone, usd_per_credit=settings.prices_at(now).usd_per_credit)
    account = read_exhausted()
    return fits if account is None or account.until <= now else [_delay_until_refill(account, fit) for fit in fits]


def _fits_in_ranges(
    settings: Settings,
    capacities: Sequence[BudgetCapacity],
    plans: Sequence[PagePlan],
    whole: Sequence[Fit],
    now: datetime,
) -> list[Fit]:
    """Say for each document whether it fits with `split`.

    One that does not fit as a whole starts as soon as its smallest range does.
    """
    limit, amounts = min((capacity.limit_at(now) for capacity in capacities), default=None), []
    for plan, fit in zip(plans, whole, strict=True):
        first = plan if fit.fits or plan.floor else plan_range(plan, plan.wanted, split=True, limit=limit)
        amounts.append(first.amount(first.minimum))
    return [
        replace(fit, reason=f"it is parsed in page ranges, because {as_a_whole.reason}")
        if fit.fits and not as_a_whole.fits
        else fit
        for fit, as_a_whole in zip(_check_capacities(settings, capacities, amounts, now), whole, strict=True)
    ]


def _delay_until_refill(account: Exhausted, fit: Fit) -> Fit:
    starts = None if fit.starts_at is None else max(fit.starts_at, account.until)
    return Fit(False, starts, fit.reason or f"The provider account has no credits left ({account.message})")


def starts_at(fits: Sequence[Fit]) -> Start:
    """Return when the last document could start, or None if all can start now."""
    return None if all(fit.fits for fit in fits) else _latest([fit.starts_at for fit in fits])


def _plan(terms: Terms, document: Counted | Unpriced) -> PagePlan | RequestRejected:
    if isinstance(document, Unpriced):
        return document.error
    try:
        whole = plan_pages(document.pages, terms)
    except RequestRejected as error:
        return error
    return without_free_pages(whole, local=document.local_pages or 0, reused=document.reused_pages)


def _divide(document: Counted, terms: Terms, paid_pages: int) -> _Pages:
    whole = plan_pages(document.pages, terms)
    local = min(document.local_pages or 0, whole.wanted)
    reused = min(document.reused_pages, whole.wanted - local)
    return _Pages(paid_pages, local, reused)


def _page_limit(plan: PagePlan, fit: Fit, capacities: Sequence[BudgetCapacity], now: datetime) -> int:
    """Return the highest page limit that admission could grant: now if the document fits, else in an empty window."""
    remaining = [capacity.limit_at(now) - (capacity.used if fit.fits else 0) for capacity in capacities]
    return (plan.limit_within(min(remaining)) or plan.minimum) if remaining else plan.wanted


def _why_may_cost_more(submission: Submission, document: Counted, pages: int) -> MayCostMore | None:
    if document.local_pages:
        return MayCostMore.ROUTED
    if document.reused_pages and not pages:
        return MayCostMore.REUSED
    count = document.pages
    reason = why_may_cost_more(
        pages=pages + document.reused_pages,
        is_estimate=count.guessed,
        is_sheet=bool(count.sheets),
        options=submission.options,
    )
    return reason or (MayCostMore.REUSED if document.reused_pages else None)


def _file_view(document: Counted, tier: str, plan: PagePlan, pages: int, fit: Fit, prices: Prices) -> FileQuote:
    view = FileQuote(
        filename=document.filename,
        kind=document.pages.kind,
        pages=pages,
        pages_guessed=document.pages.guessed,
        tier=tier,
        credits=to_credits(plan.amount(pages)),
        usd=to_usd(plan.amount(pages), prices.usd_per_credit),
        is_upper_bound=True,
        fits=fit.fits,
        starts_at=starts_at([fit]),
        reason=fit.reason or None,
    )
    if plan.is_estimate:
        view.estimated_pages = plan.estimated
        view.estimated_credits = to_credits(plan.estimate)
    if document.pages.sheets:
        view.sheets = document.pages.sheets
    if document.routing_note is not None:
        view.routing_note = document.routing_note
    return view


def _latest(starts: Sequence[datetime | None]) -> Time | Literal["never"]:
    known = [start for start in starts if start is not None]
    return max(known) if len(known) == len(starts) else NEVER
