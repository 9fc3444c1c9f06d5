"""Operator pages: mode and rate limits, dead letters, and rejected webhooks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import falcon
import falcon.asgi

from domain.errors import RequestRejected
from domain.job.price_fields import refuse_ignored
from domain.ratelimit.breaker import BreakerState
from domain.ratelimit.policy import configured_limits
from domain.settings import Mode
from gateway.dashboard.fields import parse_choice
from gateway.dashboard.frame import Page, redirect
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.loose_fields import query_fields
from gateway.http.problems import Problem, capitalize_detail
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.admin.dead_letters import REPLAY_IS_UNCHANGED, DeadLetterService
from gateway.v1.admin.limits import LimitsResource
from gateway.v1.admin.operations import ModeResource, check_mode
from gateway.webhooks.rejections import RejectionLog
from models.admin.rejected_webhooks import count_rejections, latest_rejections
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.ratelimit.breakers import list_breakers
from models.ratelimit.status import list_limits, list_waiting_jobs

MAX_WAITING: Final = 50
MAX_LETTERS: Final = 100
MAX_REJECTED: Final = 100
MODES: Final[Mapping[Mode, str]] = {
    Mode.REAL: "LlamaParse parses every document",
    Mode.HYBRID: "LlamaParse, with the local parser as a fallback during outages",
    Mode.MOCK: "the local parser only, at no cost",
}


class ServicePage(Page):
    """``/dashboard/service``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._mode = ModeResource(dependencies)
        self._limits = LimitsResource(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the mode, provider status, rate limits and waiting jobs."""
        await self._render_page(req, resp, "service.html", self._load)

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Switch the mode or set a limit, depending on the form that was sent."""
        fields, pool = await read_form(req, current_session(req)), self._pool
        try:
            if "mode" in fields:
                done, mode = "mode", parse_choice("The mode", fields["mode"], Mode)
                check_mode(mode, self._settings)
                await run_in(pool, self._mode.switch, mode, bearer_of(req).name)
            else:
                done, body = "limits", {fields.get("limit", ""): fields.get("value", "").strip() or "default"}
                await run_in(pool, self._limits.apply, body, bearer_of(req))
        except (RequestRejected, Problem) as error:
            message = error.detail if isinstance(error, Problem) else str(error)
            await self._render_page(req, resp, "service.html", self._load, form_error=capitalize_detail(message))
            return
        redirect(resp, f"/dashboard/service?done={done}")

    def _load(self, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        mode, now = self._mode.show(), server_now()
        return {
            "mode": mode,
            "modes": MODES,
            "used": BREAKER_LABELS,
            "endpoints": [
                (view, formatter.time(view.breaker.opened_at) if view.breaker.opened_at is not None else None)
                for view in list_breakers(now)
            ],
            "limits": list_limits(configured_limits(self._settings), now),
            "waiting": [
                (job, "" if job.at is None else formatter.time(job.at))
                for job in list_waiting_jobs(MAX_WAITING, tenant=viewer.bearer.visible_tenant)
            ],
            "is_admin": viewer.is_admin,
        }


BREAKER_LABELS: Final = {
    BreakerState.CLOSED: "available",
    BreakerState.HALF_OPEN: "testing recovery",
    BreakerState.OPEN: "stopped",
}


class DeadLettersPage(Page):
    """``/dashboard/dead-letters``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._dead_letters = DeadLetterService(dependencies)

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List dead letters with the cost of replaying each."""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            listing = self._dead_letters.list(MAX_LETTERS)
            return {
                "letters": [letter.to_json() for letter in listing.items],
                "times": {letter.id: formatter.time(letter.at) for letter in listing.items if letter.at is not None},
                "totals": listing.counts,
                "has_broker": self._has_exchange,
            }

        await self._render_page(req, resp, "dead_letters.html", load)

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Replay or drop a dead letter."""
        fields = await read_form(req, current_session(req))
        action = {"replay": self._dead_letters.replay, "drop": self._dead_letters.drop}.get(fields.get("do", ""))
        if action is None:
            raise Problem(422, "unknown_action", "Unknown action. Use 'replay' or 'drop'.")
        if fields["do"] == "replay":
            refuse_ignored([*query_fields(req), *fields.items()], {}, REPLAY_IS_UNCHANGED)
        await run_in(self._pool, action, fields.get("letter", ""), bearer_of(req))
        redirect(resp, f"/dashboard/dead-letters?done={'replayed' if fields['do'] == 'replay' else 'dropped'}")


class WebhooksPage(Page):
    """``GET /dashboard/webhooks``."""

    def __init__(self, dependencies: Dependencies, rejections: RejectionLog) -> None:
        super().__init__(dependencies)
        self._rejections = rejections

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show rejected webhooks: totals by reason, and the most recent ones."""
        await self._rejections.flush()

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            return {
                "totals": count_rejections(),
                "rejected": [(formatter.time(row.at), row) for row in latest_rejections(MAX_REJECTED)],
            }

        await self._render_page(req, resp, "webhooks.html", load)
