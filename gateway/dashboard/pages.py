"""The dashboard's route table, and the login, money and discrepancy pages."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final

import falcon
import falcon.asgi
import structlog

from domain.errors import RequestRejected
from domain.money.amounts import Unit, parse_amount
from gateway.dashboard.admin.budgets import EditBudgetPage, NewBudgetPage
from gateway.dashboard.admin.deliveries import DELIVERIES_PATH, DeliveriesPage
from gateway.dashboard.admin.tokens import TOKENS_PATH, NewTokenPage, TokenPage, TokensPage
from gateway.dashboard.frame import NOTICES, Page, PageLoader, layout_context, redirect, single_param
from gateway.dashboard.html import render, send_html
from gateway.dashboard.job.routes import job_routes
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.bulk import BulkAction
from gateway.dashboard.joblist.page import JobsPage, search_limit
from gateway.dashboard.money import Formatter, MoneyOverview, Viewer, drift_view, load_overview
from gateway.dashboard.overview import OverviewPage
from gateway.dashboard.service_pages import DeadLettersPage, ServicePage, WebhooksPage
from gateway.dashboard.session import HOME, FailedLogins, Sessions, current_session, read_form, safe_next_path
from gateway.dashboard.static import StaticFile
from gateway.dependencies import Dependencies
from gateway.http.auth import MAX_TOKEN_LENGTH, bearer_of
from gateway.http.bodies import validate_object
from gateway.http.problems import Problem, capitalize_detail
from gateway.http.threads import run_in
from gateway.http.urls import path_prefix
from gateway.resource import Resource, requires
from gateway.v1.money.drifts import MAX_EXPLANATION_LENGTH, DriftService, Explanation
from gateway.webhooks.rejections import RejectionLog
from models.admin.tokens import Bearer, TokenScope, find_bearer, find_bearer_by_id
from models.money import drifts

INVALID_TOKEN_MESSAGE: Final = "Invalid API token. Check that it is complete and has not expired or been revoked."

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


def dashboard_routes(dependencies: Dependencies, sessions: Sessions, rejections: RejectionLog) -> dict[str, Resource]:
    """Return the dashboard's resources by URI template."""
    searches = search_limit()
    return {
        HOME: MoneyPage(dependencies),
        "/dashboard/money": MoneyFragment(dependencies),
        "/dashboard/drifts/{drift_id:int(min=1,max=9223372036854775807)}": DriftPage(dependencies),
        "/dashboard/overview": OverviewPage(dependencies),
        "/dashboard/budgets/new": NewBudgetPage(dependencies),
        "/dashboard/budgets/edit": EditBudgetPage(dependencies),
        TOKENS_PATH: TokensPage(dependencies),
        f"{TOKENS_PATH}/new": NewTokenPage(dependencies),
        f"{TOKENS_PATH}/{{token_id:uuid}}": TokenPage(dependencies),
        DELIVERIES_PATH: DeliveriesPage(dependencies),
        JOBS_PATH: JobsPage(dependencies, searches),
        f"{JOBS_PATH}/bulk": BulkAction(dependencies, searches),
        **job_routes(dependencies),
        "/dashboard/service": ServicePage(dependencies),
        "/dashboard/dead-letters": DeadLettersPage(dependencies),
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
        if session is not None:
            bearer = await run_in(self._pool, lambda: find_bearer_by_id(session.token_id, self._clock()))
        if bearer is not None:
            redirect(resp, next_path)
        else:
            send_html(resp, _render_login(next_path))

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
        await read_form(req, current_session(req))
        self._sessions.end(resp)
        redirect(resp, "/dashboard/login")


class MoneyPage(Resource):
    """``GET /dashboard``."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        overview = await run_in(self._pool, self._load, bearer_of(req))
        explained = single_param(req, "explained") or ""
        notice = NOTICES.get(single_param(req, "done") or "")
        if explained.isdecimal() and len(explained) < 20:
            notice = f"Explanation saved for discrepancy {explained}."
        send_html(
            resp, render("money.html", today=overview, notice=notice, **layout_context(req, overview.open_drifts))
        )

    def _load(self, bearer: Bearer) -> MoneyOverview:
        return load_overview(bearer, self._clock(), self._settings)


class MoneyFragment(MoneyPage):
    """``GET /dashboard/money``: the fragment that the money page polls."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        overview = await run_in(self._pool, self._load, bearer_of(req))
        send_html(resp, render("money_part.html", today=overview, counts={"drifts": overview.open_drifts}))


class DriftPage(Page):
    """``/dashboard/drifts/{drift_id}``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._drifts = DriftService(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Show a discrepancy, with the explanation form for an admin."""
        await self._render_page(req, resp, "drift.html", _drift_loader(drift_id, {}))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Explain a discrepancy, like ``POST /v1/drifts/{drift_id}/explain``."""
        fields = await read_form(req, current_session(req))
        try:
            billed = _parse_credits(fields.get("billed_credits", ""))
            body = {"explanation": fields.get("explanation", ""), "billed_credits": billed}
            explanation = validate_object(Explanation, body)
            await run_in(self._pool, self._drifts.explain, drift_id, explanation, bearer_of(req))
        except RequestRejected as error:
            await self._render_page(
                req, resp, "drift.html", _drift_loader(drift_id, fields), form_error=capitalize_detail(str(error))
            )
            return
        redirect(resp, f"{HOME}?explained={drift_id}#drifts")


def _drift_loader(drift_id: int, fields: Mapping[str, str]) -> PageLoader:
    def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        row = drifts.get_drift(drift_id, tenant=viewer.bearer.visible_tenant, user_id=viewer.user_id)
        context = {"drift": drift_view(row, formatter), "may_explain": viewer.is_admin}
        return {**context, "fields": fields, "most_words": MAX_EXPLANATION_LENGTH}

    return load


def _render_login(next_path: str, form_error: str | None = None) -> str:
    return render("login.html", wanted=next_path, fault=form_error)


def _parse_credits(text: str) -> Decimal | None:
    try:
        return parse_amount(text, Unit.CREDITS).value if text.strip() else None
    except ValueError as error:
        raise RequestRejected(f"The actual cost (billed_credits) {error}.") from None
