"""What the pages share: the frame around them, what they are looked at with, and where they lead."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import falcon
import falcon.asgi

from gateway.dashboard.html import render, show
from gateway.dashboard.money import Reader, Writer
from gateway.dashboard.session import session_of
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.threads import run_in
from gateway.openapi.description import Operation
from models.admin.tokens import Bearer, Scope
from models.money import drifts

NONE: Final[Mapping[str, Operation]] = {}
"""Pages are for people: ``/openapi.json`` does not describe them."""
Look = Callable[[Reader, Writer], Mapping[str, Any]]


class Page:
    """A page with the frame around it."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ}
    operations = NONE

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies

    async def _show(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        template: str,
        look: Look,
        *,
        fault: str | None = None,
    ) -> None:
        """Answer with a page.

        Args:
            look: finds what is on it; it may block.
            fault: a sentence about a form that can't be accepted.
        """
        bearer = bearer_of(req)

        def look_at_all() -> tuple[Mapping[str, Any], int, str]:
            reader = Reader(bearer)
            writer = Writer.at(self._dependencies.clock(), self._dependencies.settings)
            at = f"{writer.now.astimezone(writer.zone):%H:%M:%S %Z}"
            return look(reader, writer), drifts.count_open(tenant=bearer.sees, user_id=reader.user_id), at

        seen, open_drifts, at = await run_in(self._dependencies.pool, look_at_all)
        notice = NOTICES.get(one_of(req, "done") or "")
        around = {"notice": notice, "fault": fault, "at": at, "here": req.relative_uri}
        text = render(template, **around, **seen, **frame(req, open_drifts))
        show(resp, text, 200 if fault is None else 422)


NOTICES: Final[Mapping[str, str]] = {
    "cancelled": "Job cancelled.",
    "retried": "Document resubmitted. This is its new job.",
    "ordered": "Document submitted.",
    "mode": "Mode changed for all processes.",
    "limits": "Limit updated for all processes.",
    "replayed": "Message replayed.",
    "dropped": "Message dropped.",
}
"""What a page says after something was done, by the word in its address."""


def frame(req: falcon.asgi.Request, open_drifts: int) -> dict[str, object]:
    """What stands around every page."""
    bearer: Bearer = bearer_of(req)
    return {
        "path": req.path,
        "counts": {"drifts": open_drifts},
        "who": bearer.name,
        "sees_all": bearer.may(Scope.ADMIN),
        "form_key": session_of(req).form_key,
    }


def go_to(resp: falcon.asgi.Response, place: str) -> None:
    """Answer with another page, which the browser then asks for."""
    resp.status = falcon.HTTP_303
    resp.set_header("Location", place)


def one_of(req: falcon.asgi.Request, name: str) -> str | None:
    """A parameter of the query that comes once and says something; None otherwise."""
    said = req.params.get(name)
    return said or None if isinstance(said, str) else None
