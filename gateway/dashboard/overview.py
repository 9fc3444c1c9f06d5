"""The usage page: a period's spending, savings and jobs by state, and their CSV export."""

import asyncio
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

import falcon.asgi

from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.money.budgets import Period, Window, window_at
from gateway.dashboard.fields import parse_choice
from gateway.dashboard.form_errors import REVERSED_PERIOD, FieldChecks, only_field
from gateway.dashboard.frame import Page, text_params
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.paging import Paging
from gateway.dashboard.spending import (
    GROUPINGS,
    UNATTRIBUTED,
    Grouped,
    Savings,
    SpendingView,
    groupings_for,
    parse_grouping,
)
from gateway.dashboard.tenant_filter import parse_reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.money.usage_csv import CSV, to_csv
from models.admin.tokens import TokenScope
from models.jobs.counts import count_by_state
from models.money.usage import Calendar, GroupBy, UsageFilter, spending_breakdown, usage_report

DEFAULT_DAYS: Final = 7
MAX_DAYS: Final = 731
YEARS: Final = range(2000, 3000)
PARAMETERS: Final = ("since", "until", "tenant", "by")
MAX_ROWS: Final = 20
MAX_TENANT_IN_NAME: Final = 64
"""In characters. A file's name may have 255 bytes."""
_UNSAFE_IN_NAME: Final = re.compile(r"[^\w.@-]")


@dataclass(frozen=True)
class Days:
    """A range of days in the budget's time zone, including the first and the last."""

    first: date
    last: date

    @classmethod
    def parse(cls, params: Mapping[str, str], today: date) -> Days:
        """Read `since` and `until`. The default is the last `DEFAULT_DAYS` days. Raises `RequestRejected`."""
        checks = FieldChecks()
        with checks.field("since"):
            since = _parse_date("From", params["since"]) if params["since"] else None
        with checks.field("until"):
            last = _parse_date("To", params["until"]) if params["until"] else today
        checks.finish()
        first = since or last - timedelta(days=DEFAULT_DAYS - 1)
        with checks.field("until"):
            if last < first:
                raise RequestRejected(
                    REVERSED_PERIOD if params["until"] else "From is after today. Choose an earlier day."
                )
            if (last - first).days >= MAX_DAYS:
                raise RequestRejected("The period is longer than two years. Shorten it, or use 'parsegate usage'.")
        checks.finish()
        return cls(first, last)

    def windows(self, zone: ZoneInfo) -> list[Window]:
        days = (self.first + timedelta(days=number) for number in range((self.last - self.first).days + 1))
        return [window_at(Period.DAY, datetime(day.year, day.month, day.day, 12, tzinfo=zone), zone) for day in days]

    @property
    def description(self) -> str:
        first, last = (f"{day.day} {day:%B %Y}" for day in (self.first, self.last))
        return first if first == last else f"{first} to {last}"


class OverviewPage(Page):
    """``GET /dashboard/overview?since=&until=&tenant=&by=``. With a grouping in ``csv``, it is a download."""

    def __init__(self, dependencies: Dependencies, reports: asyncio.Semaphore) -> None:
        super().__init__(dependencies)
        self._reports = reports

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        params = text_params(req, (*PARAMETERS, "csv"))
        paging = Paging(req, "grouped", MAX_ROWS)
        async with self._reports:
            if params["csv"]:
                name, resp.text = await run_in(self._pool, self._export, params, Viewer(bearer_of(req)))
                resp.content_type, resp.downloadable_as = CSV, name
                return
            try:
                await self._render_page(req, resp, "overview.html", lambda *args: self._load(params, paging, *args))
            except RequestRejected as error:
                await self._render_page(
                    req, resp, "overview.html", lambda *args: _form(params, *args), form_error=error
                )

    def _calendar(self) -> Calendar:
        return Calendar.from_settings(self._settings)

    def _export(self, params: Mapping[str, str], viewer: Viewer) -> tuple[str, str]:
        by, zone = parse_choice("Parameter csv", params["csv"], GroupBy), self._settings.budget_timezone
        days = Days.parse(params, self._clock().astimezone(zone).date())
        filters = _usage_filter(days.windows(zone), params, viewer)
        report = usage_report(by, filters, self._calendar())
        for row in report.rows:
            row.key = UNATTRIBUTED.get((by, row.key), row.key)
        tenant = filters.reach.tenant
        return _export_name(by, days, tenant), to_csv(report, by, for_excel=True, tenant=tenant)

    def _load(self, params: Mapping[str, str], paging: Paging, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        days = Days.parse(params, formatter.now.astimezone(formatter.zone).date())
        windows = days.windows(formatter.zone)
        filters = _usage_filter(windows, params, viewer)
        spending = spending_breakdown(windows, filters, self._calendar())
        counts = count_by_state(windows[0].starts_at, windows[-1].ends_at, filters.reach)
        total = spending.total
        by = parse_grouping(params["by"], viewer)
        if by is GroupBy.TENANT:
            listed = paging.cut(spending.tenants)
            grouped = Grouped.from_rows(by, listed.rows, total, MAX_ROWS)
        else:
            report = usage_report(by, filters, self._calendar())
            listed = paging.cut(report.rows)
            grouped = Grouped.from_rows(by, listed.rows, report.total, MAX_ROWS, report.omitted)
        return _form({**params, "since": str(days.first), "until": str(days.last)}, viewer, formatter) | {
            "period": days.description,
            "total": SpendingView.from_row(total, total),
            "savings": Savings.from_total(total),
            "jobs": counts,
            "states": {state: counts.by_state[state] for state in JobState},
            "days": [SpendingView.from_row(row, total) for row in spending.days],
            "grouped": grouped,
            "grouped_page": listed,
            "groupings": groupings_for(viewer),
            "tiers": Grouped.from_rows(GroupBy.TIER, spending.tiers, total, MAX_ROWS),
        }


def _export_name(by: GroupBy, days: Days, tenant: str | None) -> str:
    subject = "usage" if tenant is None else f"usage-{_UNSAFE_IN_NAME.sub('_', tenant)[:MAX_TENANT_IN_NAME]}"
    return f"{subject}-by-{by}-{days.first}-to-{days.last}.csv"


def _form(params: Mapping[str, str], viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
    """Return the context of the period form, which is shown also when the period is invalid."""
    today = formatter.now.astimezone(formatter.zone).date()
    end_of_last_month = today.replace(day=1) - timedelta(days=1)
    tenant = params["tenant"] if viewer.sees_all_tenants else ""
    return {
        "query": {"since": params["since"], "until": params["until"], "tenant": tenant},
        "by": params["by"] if params["by"] in GROUPINGS else "",
        "presets": {
            "Today": Days(today, today),
            "7 days": Days(today - timedelta(days=6), today),
            "30 days": Days(today - timedelta(days=29), today),
            "This month": Days(today.replace(day=1), today),
            "Last month": Days(end_of_last_month.replace(day=1), end_of_last_month),
        },
        "whose": viewer.describe_within(tenant),
        "zone": formatter.zone.key,
    }


def _usage_filter(windows: list[Window], params: Mapping[str, str], viewer: Viewer) -> UsageFilter:
    with only_field("tenant"):
        reach = parse_reach(params["tenant"], viewer)
    return UsageFilter(windows[0].starts_at, windows[-1].ends_at, reach)


def _parse_date(label: str, text: str) -> date:
    try:
        day = date.fromisoformat(text)
    except ValueError:
        day = date.min
    if day.year not in YEARS:
        raise RequestRejected(f"{label} must be a date such as 2026-11-24, not {text[:40]!r}.")
    return day
