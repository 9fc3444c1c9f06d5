"""``POST /v1/quote``: what documents would cost, and when they could start. Nothing is stored or billed."""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from datetime import datetime
from decimal import Decimal
from typing import Final, Literal, NamedTuple, Self

import falcon.asgi
from pydantic import Field

from domain.errors import NO_CREDITS, RequestRejected
from domain.job.local_kinds import LOCAL_KINDS
from domain.job.local_only import own_mode
from domain.job.submission import Submission
from domain.job.waiting import WaitCause
from domain.money.amounts import Millicredits, to_credits, to_usd
from domain.money.budget_fit import BudgetCapacity, Fit, fit_all
from domain.money.budgets import BudgetKey, applicable_budgets
from domain.money.document_price import DocumentPrice, price_document
from domain.money.page_limits import PagePlan, plan_range
from domain.money.prices import Prices
from domain.money.pricing import Terms, pricing_terms
from domain.money.savings import Saving
from domain.money.upper_bounds import MayCostMore, has_unknown_options, why_may_cost_more
from domain.reach import EVERYTHING, Reach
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
    CountedBody,
    FormFiles,
    PageCounter,
    Unpriced,
    declared_counts,
)
from gateway.v1.money.quoted_savings import SavingPredictor
from gateway.v1.money.rate import AssumedRate
from gateway.v1.money.reused_pages import with_reused_pages
from models.admin.runtime_settings import Exhausted, read_exhausted
from models.admin.tokens import Bearer, TokenScope
from models.money.budgets import find_balances
from models.money.forecasts import count_waiting

MAX_JSON: Final = 2 * 1024 * 1024
NEVER: Final[Literal["never"]] = "never"
Start = Literal["never"] | Time | None
"""Null means now."""
_OWN_FIELDS: Final = ("pages", "documents")


class _Priced(NamedTuple):
    document: Counted
    price: DocumentPrice


class _Line(NamedTuple):
    """A priced document's part of a quote. `paid_pages` is the page limit that the budgets allow."""

    document: Counted
    price: DocumentPrice
    fit: Fit
    paid_pages: int
    saving: Saving
    may_cost_more: MayCostMore | None
    is_repeat: bool

    @property
    def amount(self) -> Millicredits:
        return self.price.plan.amount(self.paid_pages)


class RoutedPages(ResponseModel):
    """Present with `routing=auto`, reused pages or a free kind of file: the pages to pay for, and the saving."""

    paid_pages: Omittable[int] = Field(
        default=None,
        description="With `routing=auto`, reused pages or a free kind of file, the pages that would be billed.",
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

    def set_free_pages(self, lines: Sequence[_Line], submission: Submission, prices: Prices) -> None:
        is_routed = submission.effective_routing is Routing.AUTO
        reused_pages = sum(line.price.reused_pages for line in lines)
        has_local_kind = any(line.document.has_local_kind for line in lines)
        if not is_routed and not reused_pages and not has_local_kind:
            return
        saved = sum(line.saving.total for line in lines)
        self.paid_pages = sum(line.paid_pages for line in lines)
        self.saved_credits = to_credits(saved)
        self.saved_usd = to_usd(saved, prices.usd_per_credit)
        if is_routed:
            self.local_pages = sum(line.price.local_pages for line in lines if not line.document.has_local_kind)
            self.routing_saved_credits = to_credits(sum(line.saving.routing for line in lines))
        if reused_pages:
            self.reused_pages = reused_pages


class FileQuote(RoutedPages):
    """A document's price, whether it fits the budgets and, if not, when it could start.

    If `is_upper_bound` is false, the document can cost more, and `price_note` says why.

    If the page count is estimated, `pages` is the page limit including the headroom that the budgets allow, and the
    document fits if `estimated_pages` plus one page fits. A spreadsheet has `sheets`. A file that cannot be priced has
    a reason code in `error` and no pages. With `split`, a document fits if its first range does.

    With `routing=auto`, `credits` is the price of the `paid_pages`, and `routing_note` says why all pages are priced.
    Pages of an uploaded file that are already paid for count as `reused_pages`, and are not priced.
    A file of the kind `encoded_text`, such as e-mail, is parsed locally. It costs nothing and saves nothing.
    With `documents_only`, the same holds for the kind `non_document`, such as a private key.
    It also holds for `long_sheet`: a spreadsheet or CSV file with a sheet that LlamaParse would cut.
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
    waits_for: Omittable[WaitCause] = Field(
        default=None,
        description="What a priced document lacks if it does not fit: `budget`, or else the provider's `credits`.",
    )
    estimated_pages: Omittable[int] = Field(
        default=None, description="The estimated number of pages, without headroom."
    )
    estimated_credits: Omittable[Number] = Field(
        default=None, description="The cost of the estimated pages, in credits."
    )
    sheets: Omittable[int] = Field(default=None, description="The number of sheets in a spreadsheet.")
    reused_page_ranges: Omittable[str] = Field(
        default=None, description="Which pages the `reused_pages` are, such as `1-3,7`, if others must be paid for."
    )
    easy_page_ranges: Omittable[str] = Field(
        default=None,
        description="With `routing=auto`, the pages of an uploaded file that need no provider, such as `2-4,7`.",
    )
    is_repeat: Omittable[bool] = Field(
        default=None, description="Present if the tenant repeats a request that LlamaParse still has in its cache."
    )
    routing_note: Omittable[str] = Field(
        default=None,
        description="Why every page is priced despite `routing=auto`, why encoded text or a non-document is free, "
        "or that the local parser will refuse the file for its size.",
    )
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
    waiting: int = Field(
        description="The number of jobs that are already waiting for admission. A token that does not see the global "
        "budgets counts only its tenant's or user's."
    )
    mode: Mode = Field(description="The mode that the documents would be parsed in.")
    on_budget_exhausted: OnExhausted = Field(description="What happens to a document that does not fit.")
    is_reuse_off: Omittable[bool] = Field(
        default=None, description="Present if the server reuses no pages, so that each copy of a file is billed."
    )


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
        body={FORM: FormFiles, JSON: CountedBody},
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
            documents = [one.in_mode_of(submission) if isinstance(one, Counted) else one for one in counts.documents]
            if submission.effective_routing is Routing.AUTO:
                return submission, await self._local_pages.count_all(submission, documents)
        return submission, documents

    def _parse_json_request(self, req: falcon.asgi.Request, body: bytes) -> tuple[Submission, Sequence[Counted]]:
        fields = parse_json_body(body)
        if not isinstance(fields, dict):
            raise RequestRejected("The request body must be a JSON object.")
        if fields.get("source_url") is not None:
            raise RequestRejected("Quotes do not fetch a source_url. Send the file or its page count.")
        documents = declared_counts(fields)
        submission = self._validator.validate(req, {name: fields[name] for name in fields if name not in _OWN_FIELDS})
        documents = [document.in_mode_of(submission) for document in documents]
        if submission.effective_routing is Routing.AUTO:
            return submission, [check_declared(submission, document) for document in documents]
        return submission, [replace(document, local_pages=None) for document in documents]

    def _quote(self, submission: Submission, documents: Sequence[Counted | Unpriced], bearer: Bearer) -> QuoteResponse:
        now = self._clock()
        prices = self._settings.prices_at(now)
        terms = pricing_terms(submission.tier, submission.options, prices)
        requested = Mode.LOCAL if submission.keep_local else own_mode(submission)
        mode = requested or self._dependencies.read_mode().mode
        results = [self._price(submission, terms, document, mode, now) for document in documents]
        _reject_single_unpriced(results)
        priced = [result for result in results if isinstance(result, _Priced)]
        keys = applicable_budgets(submission.tenant, submission.user_id, bearer.name)
        capacities = _capacities(self._settings, keys, now, bearer.reach)
        fits = self._fits([one.price for one in priced], capacities, now, split=submission.split)
        predictor = SavingPredictor(self._settings, submission, mode, now)
        lines = [
            self._line(submission, one, fit, capacities, predictor, now) for one, fit in zip(priced, fits, strict=True)
        ]
        files = _files_in_order(results, lines, submission, prices)
        total = sum(line.amount for line in lines)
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
            waiting=count_waiting(EVERYTHING if bearer.reach.sees_global_money else bearer.reach),
            mode=mode,
            on_budget_exhausted=self._settings.on_budget_exhausted,
        )
        response.set_free_pages(lines, submission, prices)
        if self._settings.reuse_seconds == 0:
            response.is_reuse_off = True
        return response

    def _price(
        self, submission: Submission, terms: Terms, document: Counted | Unpriced, mode: Mode, now: datetime
    ) -> _Priced | Unpriced:
        if isinstance(document, Unpriced):
            return document
        if document.has_local_kind:
            document = replace(document, routing_note=LOCAL_KINDS[document.pages.kind].warning)
        else:
            document = with_reused_pages(self._settings, now, submission, document)
        is_parsed_locally = document.has_local_kind or mode is Mode.LOCAL
        if is_parsed_locally and document.size_refusal:
            document = replace(document, routing_note=document.size_refusal)
        try:
            price = price_document(document.pages, terms, local=document.local_pages or 0, reused=document.reused_pages)
        except RequestRejected as error:
            return Unpriced(document.filename, error)
        return _Priced(document, price)

    def _fits(
        self, prices: Sequence[DocumentPrice], capacities: Sequence[BudgetCapacity], now: datetime, *, split: bool
    ) -> list[Fit]:
        """Say for each document whether it fits after those before it. A free one always does."""
        fits = _check_capacities(self._settings, capacities, [price.minimum for price in prices], now)
        if split and not all(fit.fits for fit in fits):
            fits = _fits_in_ranges(self._settings, capacities, [price.plan for price in prices], fits, now)
        return [Fit(True, now, "") if price.is_free else fit for price, fit in zip(prices, fits, strict=True)]

    def _line(
        self,
        submission: Submission,
        priced: _Priced,
        fit: Fit,
        capacities: Sequence[BudgetCapacity],
        predictor: SavingPredictor,
        now: datetime,
    ) -> _Line:
        document, price = priced
        if document.has_local_kind:
            return _Line(document, price, fit, paid_pages=0, saving=Saving(), may_cost_more=None, is_repeat=False)
        plan = price.plan
        paid_pages = plan.wanted if submission.split and not plan.floor else _page_limit(plan, fit, capacities, now)
        may_cost_more = _why_may_cost_more(submission, document, paid_pages)
        may_wait = submission.split or not fit.fits
        if may_cost_more is None and may_wait and self._settings.has_later_prices(now):
            may_cost_more = MayCostMore.PRICE_CHANGE
        saving = predictor.predict(document, paid_pages=paid_pages, local_pages=price.local_pages)
        return _Line(document, price, fit, paid_pages, saving, may_cost_more, predictor.is_repeat(document))


def check_fits(
    settings: Settings, keys: Sequence[BudgetKey], amounts: Sequence[Millicredits], now: datetime, readers: Reach
) -> list[Fit]:
    """Check whether successive amounts fit the given budgets, and the provider account if it has no credits left.

    The reasons name only the amounts that `readers` may see.
    """
    return _check_capacities(settings, _capacities(settings, keys, now, readers), amounts, now)


def _capacities(settings: Settings, keys: Sequence[BudgetKey], now: datetime, readers: Reach) -> list[BudgetCapacity]:
    return [
        BudgetCapacity(
            key=found.key,
            amount=found.amount,
            used=Millicredits(found.reserved + found.spent),
            extra=found.extra,
            extra_until=found.extra_until,
            readers=readers,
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
    return Fit(False, starts, fit.reason or f"{NO_CREDITS} ({account.message})", lacks_only_credits=fit.fits)


def starts_at(fits: Sequence[Fit]) -> Start:
    """Return when the last document could start, or None if all can start now."""
    return None if all(fit.fits for fit in fits) else _latest([fit.starts_at for fit in fits])


def _reject_single_unpriced(results: Sequence[_Priced | Unpriced]) -> None:
    """Raise the error of a quote's only document. Among several, such a document is only marked."""
    match results:
        case [Unpriced(error=error)] if error.reason == "file_empty":
            raise error
        case [Unpriced(filename=filename, error=error)]:
            raise RequestRejected(f"File {filename!r}: {error}", reason=error.reason)


def _page_limit(plan: PagePlan, fit: Fit, capacities: Sequence[BudgetCapacity], now: datetime) -> int:
    """Return the highest page limit that admission could grant: now if the document fits, else in an empty window."""
    remaining = [capacity.limit_at(now) - (capacity.used if fit.fits else 0) for capacity in capacities]
    return (plan.limit_within(min(remaining)) or plan.minimum) if remaining else plan.wanted


def _why_may_cost_more(submission: Submission, document: Counted, pages: int) -> MayCostMore | None:
    if has_unknown_options(submission.options):
        return MayCostMore.UNKNOWN_OPTION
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


def _files_in_order(
    results: Sequence[_Priced | Unpriced], lines: Sequence[_Line], submission: Submission, prices: Prices
) -> list[FileQuote]:
    views = (_file_view(line, submission, prices) for line in lines)
    return [
        FileQuote.unpriced(result.filename, submission.tier, result.error)
        if isinstance(result, Unpriced)
        else next(views)
        for result in results
    ]


def _file_view(line: _Line, submission: Submission, prices: Prices) -> FileQuote:
    document = line.document
    plan = line.price.plan
    view = FileQuote(
        filename=document.filename,
        kind=document.pages.kind,
        pages=line.paid_pages + line.price.local_pages + line.price.reused_pages,
        pages_guessed=document.pages.guessed,
        tier=submission.tier,
        credits=to_credits(line.amount),
        usd=to_usd(line.amount, prices.usd_per_credit),
        is_upper_bound=line.may_cost_more is None,
        fits=line.fit.fits,
        starts_at=starts_at([line.fit]),
        reason=line.fit.reason or None,
    )
    view.set_free_pages([line], submission, prices)
    if not line.fit.fits:
        view.waits_for = WaitCause.CREDITS if line.fit.lacks_only_credits else WaitCause.BUDGET
    if line.may_cost_more is not None:
        view.price_note = line.may_cost_more.value
    if plan.is_estimate:
        view.estimated_pages = plan.estimated
        view.estimated_credits = to_credits(plan.estimate)
    if document.reused_ranges:
        view.reused_page_ranges = str(document.reused_ranges)
    if document.reused_ranges and document.pages.guessed:
        missing_pages = min(line.paid_pages, document.pages.pages - document.reused_pages)
        view.estimated_credits = to_credits(plan.amount(missing_pages))
    if document.easy:
        view.easy_page_ranges = str(document.easy.up_to(document.pages.pages))
    if line.is_repeat:
        view.is_repeat = True
    if document.pages.sheets:
        view.sheets = document.pages.sheets
    if document.routing_note is not None:
        view.routing_note = document.routing_note
    return view


def _latest(starts: Sequence[datetime | None]) -> Time | Literal["never"]:
    known = [start for start in starts if start is not None]
    return max(known) if len(known) == len(starts) else NEVER
