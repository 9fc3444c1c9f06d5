"""Every page, and those for log-in and log-out, money and drifts."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal, InvalidOperation
from typing import Any, Final

import falcon
import falcon.asgi
import structlog

from domain.errors import OrderRefused
from gateway.dashboard.frame import NONE, Look, Page, frame, go_to, one_of
from gateway.dashboard.html import render, show
from gateway.dashboard.job_pages import JOBS, JobCancelled, JobPage, JobResult, JobRetried, JobsPage
from gateway.dashboard.money import Reader, Today, Writer, drift, today
from gateway.dashboard.service_pages import DeadLettersPage, ServicePage, WebhooksPage
from gateway.dashboard.session import (
    HOME,
    FailedLogins,
    Sessions,
    read_form,
    safe_next,
    session_of,
)
from gateway.dashboard.static import StaticFile
from gateway.dependencies import Dependencies
from gateway.http.auth import MAX_TOKEN, Guarded, bearer_of
from gateway.http.problems import Problem, sentence
from gateway.http.threads import run_in
from gateway.v1.money.drifts import MOST_WORDS, DriftDesk, word_of
from gateway.webhooks.rejections import Rejections
from models.admin.tokens import Bearer, Scope, find_bearer
from models.money import drifts

REFUSED: Final = "Invalid API token. Check that it is complete and has not expired or been revoked."

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


def pages(dependencies: Dependencies, sessions: Sessions, rejections: Rejections) -> dict[str, Guarded]:
    """Every page: template to resource."""
    return {
        HOME: MoneyPage(dependencies),
        "/dashboard/money": MoneyPart(dependencies),
        "/dashboard/drifts/{drift_id:int(min=1,max=9223372036854775807)}": DriftPage(dependencies),
        JOBS: JobsPage(dependencies),
        f"{JOBS}/{{job_id:uuid}}": JobPage(dependencies),
        f"{JOBS}/{{job_id:uuid}}/cancel": JobCancelled(dependencies),
        f"{JOBS}/{{job_id:uuid}}/retry": JobRetried(dependencies),
        f"{JOBS}/{{job_id:uuid}}/result": JobResult(dependencies),
        "/dashboard/service": ServicePage(dependencies),
        "/dashboard/dead-letters": DeadLettersPage(dependencies),
        "/dashboard/webhooks": WebhooksPage(dependencies, rejections),
        "/dashboard/login": LogIn(dependencies, sessions),
        "/dashboard/logout": LogOut(sessions),
        "/dashboard/static/{digest}/{name}": StaticFile(),
    }


class LogIn:
    """``/dashboard/login``."""

    scopes: Mapping[str, Scope] | None = None
    operations = NONE

    def __init__(self, dependencies: Dependencies, sessions: Sessions) -> None:
        self._pool, self._clock, self._sessions = dependencies.pool, dependencies.clock, sessions
        self._failed = FailedLogins(dependencies.monotonic)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """The form."""
        show(resp, _log_in_page(safe_next(one_of(req, "next"))))

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Open a session for a token that is in force; what is wrong with another one is not said.

        Raises:
            Problem: 429, too many have failed; else as for `read_form`.
            StoreUnavailable: the token can't be looked up now.
        """
        fields, address = await read_form(req, None), req.remote_addr
        # Looked at and counted without a pause between: many at once would all be let try.
        wait_s = self._failed.wait_s(address)
        if wait_s:
            words = f"Too many failed logins. Try again in {wait_s} s."
            raise Problem(429, "too_many_logins", words, headers={"Retry-After": str(wait_s)})
        self._failed.count(address)
        bearer, wanted = await self._bearer(fields.get("token", "").strip()), safe_next(fields.get("next"))
        if bearer is None:
            log.warning("login rejected")
            show(resp, _log_in_page(wanted, REFUSED), 403)
            return
        self._failed.forgive(address)
        self._sessions.open(bearer, req, resp)
        log.info("logged in", token=bearer.name)
        go_to(resp, wanted)

    async def _bearer(self, token: str) -> Bearer | None:
        if not 0 < len(token) <= MAX_TOKEN:
            return None
        return await run_in(self._pool, lambda: find_bearer(token, self._clock()))


class LogOut:
    """``POST /dashboard/logout``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.READ}
    operations = NONE

    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Let the browser forget the session.

        Raises:
            Problem: as for `read_form`.
        """
        await read_form(req, session_of(req))
        self._sessions.end(resp)
        go_to(resp, "/dashboard/login")


class MoneyPage:
    """``GET /dashboard``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ}
    operations = NONE

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Today's money."""
        said = await run_in(self._dependencies.pool, self._look, bearer_of(req))
        explained = one_of(req, "explained") or ""
        notice = (
            f"Explanation saved for discrepancy {explained}." if explained.isdecimal() and len(explained) < 20 else None
        )
        show(resp, render("money.html", today=said, notice=notice, **frame(req, said.open_drifts)))

    def _look(self, bearer: Bearer) -> Today:
        return today(bearer, self._dependencies.clock(), self._dependencies.settings)


class MoneyPart(MoneyPage):
    """``GET /dashboard/money``: the part of the page that changes, which the page itself asks for."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """The same figures, without the frame."""
        said = await run_in(self._dependencies.pool, self._look, bearer_of(req))
        show(resp, render("money_part.html", today=said, counts={"drifts": said.open_drifts}))


class DriftPage(Page):
    """``/dashboard/drifts/{drift_id}``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "POST": Scope.ADMIN}

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._desk = DriftDesk(dependencies)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """A drift; with the form that explains it for an admin.

        Raises:
            NotFound: there is no such drift that the session sees.
        """
        await self._show(req, resp, "drift.html", _look_at_drift(drift_id, {}))

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Explain it, as ``POST /v1/drifts/{drift_id}/explain`` does.

        Raises:
            Problem: as for `read_form`.
            NotFound: there is no such drift.
        """
        fields = await read_form(req, session_of(req))
        try:
            word = word_of(fields.get("explanation"), _credits(fields.get("billed_credits", "")))
            await run_in(self._dependencies.pool, self._desk.explain, drift_id, word, bearer_of(req))
        except OrderRefused as error:
            await self._show(req, resp, "drift.html", _look_at_drift(drift_id, fields), fault=sentence(str(error)))
            return
        go_to(resp, f"{HOME}?explained={drift_id}#drifts")


def _look_at_drift(drift_id: int, fields: Mapping[str, str]) -> Look:
    def look(reader: Reader, writer: Writer) -> dict[str, Any]:
        found = drifts.get(drift_id, tenant=reader.bearer.sees, user_id=reader.user_id)
        seen = {"drift": drift(found, writer), "may_explain": reader.is_admin}
        return {**seen, "fields": fields, "most_words": MOST_WORDS}

    return look


def _log_in_page(wanted: str, fault: str | None = None) -> str:
    return render("login.html", wanted=wanted, fault=fault)


def _credits(text: str) -> object:
    """The amount in a field of a form: nothing if it is empty, and what it is not otherwise refuses itself."""
    try:
        return Decimal(text.strip()) if text.strip() else None
    except InvalidOperation:
        return text
