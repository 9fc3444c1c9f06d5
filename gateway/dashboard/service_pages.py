"""The pages for who runs it: the provider's pace and the mode, dead letters, and webhooks that were not let in."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import falcon
import falcon.asgi

from domain.clock import parse_utc
from domain.errors import OrderRefused
from domain.ratelimit.breaker import BreakerState
from domain.ratelimit.policy import limits_of
from domain.settings import Mode
from gateway.dashboard.frame import Page, go_to
from gateway.dashboard.money import Reader, Writer
from gateway.dashboard.session import read_form, session_of
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.problems import Problem, sentence
from gateway.http.threads import run_in
from gateway.v1.admin.dead_letters import DeadLetterDesk
from gateway.v1.admin.limits import LimitsResource
from gateway.v1.admin.operations import ModeResource, check_mode
from gateway.webhooks.rejections import Rejections
from models.admin.rejected_webhooks import counts, latest
from models.admin.tokens import Scope
from models.db.database import server_now
from models.ratelimit.breakers import view_breakers
from models.ratelimit.status import view_limits, view_waiting

MOST_WAITING: Final = 50
MOST_LETTERS: Final = 100
MOST_REJECTED: Final = 100
MODES: Final[Mapping[Mode, str]] = {
    Mode.REAL: "LlamaParse parses every document",
    Mode.HYBRID: "LlamaParse, with the local parser as a fallback during outages",
    Mode.MOCK: "the local parser only, at no cost",
}


class ServicePage(Page):
    """``/dashboard/service``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "POST": Scope.ADMIN}

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._mode, self._limits = ModeResource(dependencies), LimitsResource(dependencies)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Who parses, how the provider is, what limits now, and who waits."""
        await self._show(req, resp, "service.html", self._look)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Switch the mode, or set a limit, whichever form was sent.

        Raises:
            Problem: as for `read_form`.
        """
        fields, pool = await read_form(req, session_of(req)), self._dependencies.pool
        try:
            if "mode" in fields:
                done, mode = "mode", _mode(fields["mode"])
                check_mode(mode, self._dependencies.settings)
                await run_in(pool, self._mode.switch, mode, bearer_of(req).name)
            else:
                done, body = "limits", {fields.get("limit", ""): fields.get("value", "").strip() or "default"}
                await run_in(pool, self._limits.apply, body, bearer_of(req))
        except (OrderRefused, Problem) as error:
            words = error.detail if isinstance(error, Problem) else str(error)
            await self._show(req, resp, "service.html", self._look, fault=sentence(words))
            return
        go_to(resp, f"/dashboard/service?done={done}")

    def _look(self, reader: Reader, writer: Writer) -> dict[str, Any]:
        mode, now = self._mode.show(), server_now()
        return {
            "mode": mode,
            "modes": MODES,
            "used": USED,
            "endpoints": [
                (view, writer.time(view.breaker.opened_at) if view.breaker.opened_at is not None else None)
                for view in view_breakers(now)
            ],
            "limits": view_limits(limits_of(self._dependencies.settings), now),
            "waiting": [
                (one, "" if one.at is None else writer.time(one.at))
                for one in view_waiting(MOST_WAITING, tenant=reader.bearer.sees)
            ],
            "is_admin": reader.is_admin,
        }


USED: Final = {
    BreakerState.CLOSED: "available",
    BreakerState.HALF_OPEN: "testing recovery",
    BreakerState.OPEN: "stopped",
}
"""An endpoint's breaker, in the words of who looks at the endpoint."""


def _mode(text: str) -> Mode:
    try:
        return Mode(text)
    except ValueError:
        raise OrderRefused(f"Invalid mode {text[:40]!r}. Choose one of: {', '.join(MODES)}.") from None


class DeadLettersPage(Page):
    """``/dashboard/dead-letters``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.ADMIN, "POST": Scope.ADMIN}

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._desk = DeadLetterDesk(dependencies)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Messages that were refused or failed, with what a replay can cost.

        Raises:
            StoreUnavailable: RabbitMQ can't be asked now.
        """

        def look(reader: Reader, writer: Writer) -> dict[str, Any]:
            said = self._desk.list(MOST_LETTERS)
            times = {one["id"]: "" if one["at"] is None else writer.time(parse_utc(one["at"])) for one in said["items"]}
            has_broker = self._dependencies.settings.amqp_url is not None
            return {"letters": said["items"], "times": times, "totals": said["counts"], "has_broker": has_broker}

        await self._show(req, resp, "dead_letters.html", look)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Send one again, or drop it.

        Raises:
            Problem: as for `read_form`; 422, no such thing can be done.
            NotFound: it is gone already.
        """
        fields = await read_form(req, session_of(req))
        work = {"replay": self._desk.replay, "drop": self._desk.drop}.get(fields.get("do", ""))
        if work is None:
            raise Problem(422, "unknown_action", "Unknown action. Use 'replay' or 'drop'.")
        await run_in(self._dependencies.pool, work, fields.get("letter", ""), bearer_of(req))
        go_to(resp, f"/dashboard/dead-letters?done={'replayed' if fields['do'] == 'replay' else 'dropped'}")


class WebhooksPage(Page):
    """``GET /dashboard/webhooks``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.ADMIN}

    def __init__(self, dependencies: Dependencies, rejections: Rejections) -> None:
        super().__init__(dependencies)
        self._rejections = rejections

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Webhooks that were not let in: how many for each reason, and the last of them."""
        await self._rejections.keep_waiting()

        def look(reader: Reader, writer: Writer) -> dict[str, Any]:
            return {
                "totals": counts(),
                "rejected": [(writer.time(row.at), row) for row in latest(MOST_REJECTED)],
            }

        await self._show(req, resp, "webhooks.html", look)
