"""The home page, and the part of it that is polled."""

import asyncio
from typing import Any, Final

import falcon.asgi

from domain.money.budgets import Period, window_at
from gateway.dashboard.frame import Page, text_params
from gateway.dashboard.home.attention import attention_items
from gateway.dashboard.home.dead_letter_count import DeadLetterCount
from gateway.dashboard.home.hourly_savings import HourlySavings
from gateway.dashboard.job_view import job_views
from gateway.dashboard.money import Formatter, Viewer, load_overview
from gateway.dashboard.purchase_lists import PurchaseLists
from gateway.dashboard.spending import Grouped, Savings, SpendingView, groupings_for, parse_grouping
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.urls import public_origin, url
from gateway.resource import requires
from gateway.v1.admin.operations import ModeResource
from models.admin.tokens import TokenScope
from models.jobs.listing import JobFilter, list_jobs
from models.money.usage import Calendar, GroupBy, UsageFilter, recent_days, spending_breakdown, usage_report

RECENT_JOBS: Final = 5
TOP_SPENDERS: Final = 4


class HomeFigures(Page):
    """``GET /dashboard/money``: the figures that are cheap enough to poll."""

    def __init__(
        self,
        dependencies: Dependencies,
        dead_letters: DeadLetterCount,
        savings: HourlySavings,
        purchases: PurchaseLists,
    ) -> None:
        super().__init__(dependencies)
        self._mode = ModeResource(dependencies)
        self._dead_letters = dead_letters
        self._savings = savings
        self._purchases = purchases

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            return self._figures(req, viewer, formatter, is_poll=True) | {"month": None}

        await self._render_page(req, resp, "home/figures.html", load)

    def _figures(
        self, req: falcon.asgi.Request, viewer: Viewer, formatter: Formatter, *, is_poll: bool
    ) -> dict[str, Any]:
        today = load_overview(viewer.bearer, formatter.now, self._settings)
        mode = self._mode.show()
        dead_letters = self._dead_letters.get() if viewer.is_admin else 0
        store_problem = self._dependencies.store_status.problem()
        jobs = list_jobs(JobFilter(viewer.reach), RECENT_JOBS)
        origin = public_origin() or f"{req.scheme}://{req.netloc}"
        return {
            "today": today,
            "hourly_savings": self._savings.get(viewer.reach, formatter, is_poll=is_poll),
            "mode": mode.mode,
            # An admin sees every budget, and only the global ones limit all that is shown here.
            "budgets": [one for one in today.budgets if one.is_global or not (viewer.sees_all_tenants or one.member)],
            "attention": attention_items(viewer, formatter, today, mode, dead_letters, store_problem, self._purchases),
            "jobs": job_views(jobs, formatter, viewer.reach),
            "submit_url": origin + url("/v1/documents"),
        }


class HomePage(HomeFigures):
    """``GET /dashboard?by=``. It adds this month's savings and spending, which take one report."""

    def __init__(
        self,
        dependencies: Dependencies,
        dead_letters: DeadLetterCount,
        savings: HourlySavings,
        purchases: PurchaseLists,
        reports: asyncio.Semaphore,
    ) -> None:
        super().__init__(dependencies, dead_letters, savings, purchases)
        self._reports = reports

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        by = parse_grouping(text_params(req, ["by"])["by"], Viewer(bearer_of(req)))

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            return self._figures(req, viewer, formatter, is_poll=False) | {"month": self._month(by, viewer, formatter)}

        async with self._reports:
            await self._render_page(req, resp, "home/page.html", load)

    def _month(self, by: GroupBy, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        today = formatter.now.astimezone(formatter.zone).date()
        days = recent_days(formatter.now, today.day, formatter.zone)
        month = window_at(Period.MONTH, formatter.now, formatter.zone)
        filters = UsageFilter(month.starts_at, days[-1].ends_at, viewer.reach)
        calendar = Calendar.from_settings(self._settings)
        if by is GroupBy.TENANT:
            spending = spending_breakdown(days, filters, calendar)
            total, rows = spending.total, spending.tenants
        else:
            report = usage_report(by, filters, calendar)
            total, rows = report.total, report.rows
        return {
            "name": f"{today:%B}",
            "as_of": formatter.time(formatter.now),
            "query": {"since": today.replace(day=1), "until": today},
            "spent": SpendingView.from_row(total, total).spent,
            "savings": Savings.from_total(total),
            "grouped": Grouped.from_rows(by, rows, total, TOP_SPENDERS),
            "groupings": groupings_for(viewer),
        }
