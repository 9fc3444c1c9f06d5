"""The dashboard's route table, and logging in and out."""

import asyncio
from typing import Final
from urllib.parse import urlencode

import falcon
import falcon.asgi
import structlog

from domain.errors import StoreUnavailable
from gateway.dashboard.admin.budgets import EditBudgetPage, NewBudgetPage
from gateway.dashboard.admin.deliveries import DELIVERIES_PATH, DeliveriesPage
from gateway.dashboard.admin.tokens import TOKENS_PATH, NewTokenPage, TokenPage, TokensPage
from gateway.dashboard.drift_pages import DriftPage, DriftsPage
from gateway.dashboard.drift_view import DRIFTS_PATH
from gateway.dashboard.frame import redirect, single_param
from gateway.dashboard.home.dead_letter_count import DeadLetterCount
from gateway.dashboard.home.hourly_savings import HourlySavings
from gateway.dashboard.home.page import HomeFigures, HomePage
from gateway.dashboard.html import render, send_html
from gateway.dashboard.job.routes import job_routes
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.bulk import BulkAction
from gateway.dashboard.joblist.kept_page import KEPT_PATH, KeptPage
from gateway.dashboard.joblist.page import JobsPage, UploadPage
from gateway.dashboard.login_redirect import MISSED_MESSAGES
from gateway.dashboard.money import BUDGETS_PATH
from gateway.dashboard.money_pages import BudgetsPage
from gateway.dashboard.overview import OverviewPage
from gateway.dashboard.purchase_lists import PurchaseLists
from gateway.dashboard.return_paths import HOME, LOGIN_PATH, safe_next_path
from gateway.dashboard.service_pages import DeadLettersPage, ServicePage, WebhooksPage
from gateway.dashboard.session import SESSION_LIFETIME, FailedLogins, LoginSession, Sessions, current_session, read_form
from gateway.dashboard.static import StaticFile
from gateway.dependencies import Dependencies
from gateway.http.auth import MAX_TOKEN_LENGTH
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.urls import path_prefix
from gateway.resource import Resource, requires
from gateway.v1.documents.filters import MAX_CONCURRENT_SEARCHES
from gateway.v1.documents.retry_quote import RetryQuotes
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.money.usage import MAX_CONCURRENT_REPORTS
from gateway.webhooks.rejections import RejectionLog
from models.admin.sessions import end_session, has_session_ended
from models.admin.tokens import Bearer, TokenScope, find_bearer, find_bearer_by_id

INVALID_TOKEN_MESSAGE: Final = "Invalid API token. Check that it is complete and has not expired or been revoked."
NOT_ENDED_MESSAGE: Final = (
    "This browser is logged out, but the database is unavailable, so a copy of its cookie works until it expires. "
    "To prevent that, revoke the token once the database is back."
)
ENDED_SESSION_KEPT_FOR: Final = 2 * SESSION_LIFETIME
"""Longer than the cookie lasts, because a gateway judges its age by its own clock, which may be behind."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


def dashboard_routes(
    dependencies: Dependencies, sessions: Sessions, rejections: RejectionLog, counting: PageCounter
) -> dict[str, Resource]:
    """Return the dashboard's resources by URI template."""
    # A text search may scan every filename, and so block other requests.
    searches = asyncio.Semaphore(MAX_CONCURRENT_SEARCHES)
    reports = asyncio.Semaphore(MAX_CONCURRENT_REPORTS)
    dead_letters = DeadLetterCount(dependencies)
    savings = HourlySavings()
    purchases = PurchaseLists(dependencies)
    retry_quotes = RetryQuotes(dependencies, counting)
    return {
        HOME: HomePage(dependencies, dead_letters, savings, purchases, reports),
        "/dashboard/money": HomeFigures(dependencies, dead_letters, savings, purchases),
        DRIFTS_PATH: DriftsPage(dependencies),
        "/dashboard/drifts/{drift_id:int(min=1,max=9223372036854775807)}": DriftPage(dependencies),
        "/dashboard/overview": OverviewPage(dependencies, reports),
        BUDGETS_PATH: BudgetsPage(dependencies),
        "/dashboard/budgets/new": NewBudgetPage(dependencies),
        "/dashboard/budgets/edit": EditBudgetPage(dependencies),
        TOKENS_PATH: TokensPage(dependencies),
        f"{TOKENS_PATH}/new": NewTokenPage(dependencies),
        f"{TOKENS_PATH}/{{token_id:uuid}}": TokenPage(dependencies),
        DELIVERIES_PATH: DeliveriesPage(dependencies),
        JOBS_PATH: JobsPage(dependencies, searches, counting),
        f"{JOBS_PATH}/bulk": BulkAction(dependencies, searches, retry_quotes),
        KEPT_PATH: KeptPage(dependencies),
        "/dashboard/upload": UploadPage(dependencies),
        **job_routes(dependencies, retry_quotes),
        "/dashboard/service": ServicePage(dependencies, purchases),
        "/dashboard/dead-letters": DeadLettersPage(dependencies, dead_letters),
        "/dashboard/webhooks": WebhooksPage(dependencies, rejections),
        "/dashboard/login": LogIn(dependencies, sessions),
        "/dashboard/logout": LogOut(dependencies, sessions),
        "/dashboard/static/{digest}/{name}": StaticFile(dependencies),
    }


class LogIn(Resource, public=True):
    """``/dashboard/login``."""

    def __init__(self, dependencies: Dependencies, sessions: Sessions) -> None:
        super().__init__(dependencies)
        self._sessions = sessions
        self._failed = FailedLogins(dependencies.monotonic)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        next_path = safe_next_path(single_param(req, "next"))
        # A link without the path prefix leads here, because the browser sends the cookie only under the prefix.
        session = self._sessions.from_request(req) if path_prefix() else None
        bearer = None
        if session is not None and not await run_in(self._pool, has_session_ended, session.session_id):
            bearer = await run_in(self._pool, lambda: find_bearer_by_id(session.token_id, self._clock()))
        if bearer is not None:
            redirect(resp, next_path)
        else:
            send_html(resp, _render_login(next_path, missed=MISSED_MESSAGES.get(single_param(req, "missed") or "")))

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Open a session for a valid token. The response does not say why a token is invalid."""
        fields, address = await read_form(req, None), req.remote_addr
        # Check and count without awaiting in between, or concurrent attempts would all pass the limit.
        wait_s = self._failed.wait_s(address)
        if wait_s:
            message = f"Too many failed logins. Try again in {wait_s} s."
            raise Problem(429, "too_many_logins", message, headers={"Retry-After": str(wait_s)})
        self._failed.record_attempt(address)
        bearer, next_path = (
            await self._authenticate(fields.get("token", "").strip()),
            safe_next_path(fields.get("next")),
        )
        if bearer is None:
            log.warning("login rejected")
            send_html(resp, _render_login(next_path, INVALID_TOKEN_MESSAGE), 403)
            return
        self._failed.record_success(address)
        self._sessions.open(bearer, req, resp)
        log.info("logged in", token=bearer.name)
        redirect(resp, next_path)

    async def _authenticate(self, token: str) -> Bearer | None:
        if not 0 < len(token) <= MAX_TOKEN_LENGTH:
            return None
        return await run_in(self._pool, lambda: find_bearer(token, self._clock()))


class LogOut(Resource):
    """``POST /dashboard/logout``."""

    def __init__(self, dependencies: Dependencies, sessions: Sessions) -> None:
        super().__init__(dependencies)
        self._sessions = sessions

    @requires(TokenScope.READ)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """End the session, also for every copy of its cookie. The token's other sessions go on."""
        session = current_session(req)
        await read_form(req, session)
        self._sessions.clear_cookie(resp)
        try:
            await run_in(self._pool, self._end, session)
        except StoreUnavailable:
            raise Problem(503, StoreUnavailable.reason, NOT_ENDED_MESSAGE) from None
        redirect(resp, "/dashboard/login")

    def _end(self, session: LoginSession) -> None:
        now = self._clock()
        end_session(session.session_id, kept_until=now + ENDED_SESSION_KEPT_FOR, now=now)


def _render_login(next_path: str, form_error: str | None = None, *, missed: str | None = None) -> str:
    address = None if form_error is None else f"{LOGIN_PATH}?{urlencode({'next': next_path})}"
    return render("login.html", wanted=next_path, fault=form_error, missed=missed, address=address)
