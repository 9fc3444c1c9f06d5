"""``GET /v1/usage``: settled usage as JSON or CSV."""

import asyncio
from collections.abc import Sequence
from datetime import datetime
from typing import Final, Self
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import Field

from domain.errors import RequestRejected
from domain.money.amounts import to_credits
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.parameters import (
    ChoiceParameter,
    ChoicesParameter,
    Rejection,
    TextParameter,
    TimeBoundParameter,
    first_unknown,
    names_of,
)
from gateway.http.responses import (
    Number,
    Omittable,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.money.usage_csv import CSV, to_csv
from gateway.v1.unknown_tenant import UnknownTenantNote, add_tenant_note
from models.admin.tokens import TokenScope
from models.money.usage import Calendar, GroupBy, Usage, UsageFilter, UsageRow, usage_report

MAX_CONCURRENT_REPORTS: Final = 2
"""A report may aggregate years of data, on the same thread pool that accepts submissions."""

_INVALID: Final = Rejection(422, RequestRejected.reason)
BY: Final = ChoicesParameter(
    "by",
    "How to group the rows. Give several for a row per combination. Default: `day`.",
    choices=GroupBy,
    rejection=_INVALID,
)
SINCE: Final = TimeBoundParameter(
    "since", "The start of the period: a time, the beginning of a day or month, or an age (`7d`).", rejection=_INVALID
)
UNTIL: Final = TimeBoundParameter(
    "until", "The end of the period: a time, the end of a day or month, or an age.", is_end=True, rejection=_INVALID
)
TENANT: Final = TextParameter(
    "tenant", "Report only this tenant. Other tenants require the admin scope.", rejection=_INVALID
)
FORMAT: Final = ChoiceParameter(
    "format", "The response format. Default: `json`.", choices=("json", "csv"), rejection=_INVALID
)
PARAMETERS: Final = (BY, SINCE, UNTIL, TENANT, FORMAT)


class UsageSums(ResponseModel):
    """Totals of settled usage."""

    documents: int = Field(description="The number of documents.")
    pages: int = Field(description="The number of pages.")
    credits: Number = Field(description="The settled cost, in credits.")
    usd: Number = Field(description="The settled cost, in dollars.")


class UsageLine(UsageSums):
    """The settled usage of one group in the report. It has its own savings if the report has any."""

    key: str = Field(description="The group's value, such as a day or a tenant, or several joined by slashes.")
    keys: Omittable[dict[str, str]] = Field(default=None, description="With several groupings, the value of each.")
    user_name: Omittable[str] = Field(default=None, description="The name that an app last sent for this user.")
    user_email: Omittable[str] = Field(default=None, description="The e-mail address that came with that name.")
    saved_credits: Omittable[Number] = Field(
        default=None, description="What going straight to LlamaParse would have cost more, in credits."
    )
    saved_usd: Omittable[Number] = Field(
        default=None, description="What going straight to LlamaParse would have cost more, in dollars."
    )

    @classmethod
    def from_row(cls, row: UsageRow, *, with_savings: bool) -> Self:
        line = cls(key=row.key, documents=row.documents, pages=row.pages, credits=to_credits(row.billed), usd=row.usd)
        if len(row.keys) > 1:
            line.keys = {group.value: key for group, key in row.keys.items()}
        if with_savings:
            line.saved_credits = to_credits(row.saved)
            line.saved_usd = row.saved_usd
        if row.user is not None:
            line.user_name = row.user.name
            if row.user.email is not None:
                line.user_email = row.user.email
        return line


class UsageResponse(UsageSums):
    """Settled usage, in total and per group. Rows beyond the row limit are omitted.

    `saved_credits` and `saved_usd` are what the same requests would have cost more if sent straight to
    LlamaParse. That is what reuse and routing saved, less `privacy_cost_credits`, and never below 0.
    """

    by: str = Field(description="What the rows are grouped by. Several groupings are joined by commas.")
    since: Time | None = Field(description="The start of the period, or null if it has none.")
    until: Time | None = Field(description="The end of the period, or null if it has none.")
    rows: list[UsageLine] = Field(description="The usage of each group.")
    rows_left_off: int = Field(description="The number of rows omitted because of the row limit.")
    saved_credits: Number = Field(description="What going straight to LlamaParse would have cost more, in credits.")
    saved_usd: Number = Field(description="What going straight to LlamaParse would have cost more, in dollars.")
    routing_saved_credits: Omittable[Number] = Field(
        default=None, description="What routing added to `saved_credits`, if anything."
    )
    privacy_cost_credits: Omittable[Number] = Field(
        default=None, description="What was deducted from it, because users with private tokens paid for the same file."
    )
    note: UnknownTenantNote = None

    @classmethod
    def from_report(cls, report: Usage, by: Sequence[GroupBy], span: UsageFilter) -> Self:
        total = report.total
        has_savings = report.has_savings
        response = cls(
            by=",".join(by),
            since=span.since,
            until=span.until,
            documents=total.documents,
            pages=total.pages,
            credits=to_credits(total.billed),
            usd=total.usd,
            rows=[UsageLine.from_row(row, with_savings=has_savings) for row in report.rows],
            rows_left_off=report.omitted,
            saved_credits=to_credits(total.saved),
            saved_usd=total.saved_usd,
        )
        if total.routing_saved:
            response.routing_saved_credits = to_credits(total.routing_saved)
        if total.privacy_cost:
            response.privacy_cost_credits = to_credits(total.privacy_cost)
        return response


class UsageResource(Resource):
    """``GET /v1/usage?by=&since=&until=&tenant=&format=``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._report_limit = asyncio.Semaphore(MAX_CONCURRENT_REPORTS)

    @requires(TokenScope.READ)
    @operation(
        "getUsage",
        {200: ResponseSpec({JSON: UsageResponse, CSV: str})},
        errors=(422,),
        parameters=[parameter.openapi for parameter in PARAMETERS],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get a usage report.

        A non-admin token sees only its own tenant's usage. A user's token sees only that user's, and a private one no
        savings.

        Raises:
            Problem: 422, a parameter is unknown or malformed.
            RequestRejected: 422, another tenant, or a period that ends before it starts.
        """
        if (unknown := first_unknown(req, PARAMETERS)) is not None:
            raise _INVALID.problem(f"Unknown parameter {unknown!r}. Valid parameters: {names_of(PARAMETERS)}.")
        by = BY.parse(req) or (GroupBy.DAY,)
        format_name = FORMAT.parse(req)
        span = _parse_span(req, self._clock(), self._settings.budget_timezone)
        async with self._report_limit:
            report = await run_in(self._pool, lambda: usage_report(by, span, Calendar.from_settings(self._settings)))
        if format_name == "csv":
            resp.content_type = CSV
            resp.text = to_csv(report, *by)
        else:
            response = UsageResponse.from_report(report, by, span)
            await run_in(self._pool, add_tenant_note, response, span.reach)
            resp.media = response


def _parse_span(req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> UsageFilter:
    tenant = TENANT.parse(req)
    reach = bearer_of(req).reach.narrowed_to(tenant)
    if tenant not in (None, reach.tenant):
        raise RequestRejected("This token can see only its own tenant's usage.")
    since = SINCE.parse(req, now, zone)
    until = UNTIL.parse(req, now, zone)
    if since is not None and until is not None and until <= since:
        raise RequestRejected("'until' must be later than 'since'.")
    return UsageFilter(since, until, reach)
