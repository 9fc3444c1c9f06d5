"""The base class and helpers shared by dashboard pages."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import falcon
import falcon.asgi

from domain.errors import RequestRejected
from domain.wire.strict_json import check_text
from gateway.dashboard.form_errors import InvalidFields
from gateway.dashboard.html import render, send_html
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.navigation import visible_sections
from gateway.dashboard.return_paths import page_of_form, requested_page
from gateway.dashboard.session import current_session
from gateway.dashboard.words.local_files import WHY_LOCAL
from gateway.http.auth import bearer_of
from gateway.http.problems import Problem, capitalize_detail
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.resource import Resource
from gateway.v1.documents.filters import MAX_TEXT_LENGTH
from models.admin.tokens import Bearer, TokenScope
from models.money import drifts
from models.trial.open_data import is_trial

PageLoader = Callable[[Viewer, Formatter], Mapping[str, Any]]


class Page(Resource):
    """A page rendered inside the common layout."""

    async def _render_page(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        template: str,
        load: PageLoader,
        *,
        form_error: RequestRejected | None = None,
        warning: str | None = None,
        address: str | None = None,
    ) -> None:
        """Respond with a page. `load` returns its template context and may block. A `form_error` makes it a 422.

        A `warning` says that an action was only partly done.
        If the page answers a form, Back and reload open `address`. By default, that is the page of the form.
        """
        bearer = bearer_of(req)

        def load_all() -> tuple[Mapping[str, Any], int, str]:
            viewer = Viewer(bearer)
            formatter = Formatter.at(self._clock(), self._settings)
            at = f"{formatter.now.astimezone(formatter.zone):%H:%M:%S %Z}"
            return load(viewer, formatter), drifts.count_open(reach=viewer.reach), at

        content, open_drifts, at = await run_in(self._pool, load_all)
        done = single_param(req, "done") or ""
        common = {
            "notice": warning or NOTICES.get(done),
            "is_warning": warning is not None or done in WARNINGS,
            "at": at,
            "here": requested_page(req),
            "address": (address or page_of_form(req)) if req.method == "POST" else None,
            **_error_context(form_error),
        }
        text = render(template, **common, **content, **layout_context(req, open_drifts))
        send_html(resp, text, 200 if form_error is None else 422)


def _error_context(error: RequestRejected | None) -> dict[str, Any]:
    """Return the message above a form (`fault`), and the message beside each wrong field (`faults`)."""
    if error is None:
        return {"fault": None, "faults": {}}
    by_field = error.by_field if isinstance(error, InvalidFields) else {}
    summary = f"Correct the {len(by_field)} marked fields." if len(by_field) > 1 else capitalize_detail(str(error))
    return {"fault": summary, "faults": by_field}


NOTICES: Final[Mapping[str, str]] = {
    "cancelled": "Job cancelled.",
    "already_ended": "The job had already ended, so it was not cancelled.",
    "retried": "Document resubmitted. This is its new job.",
    "already_retried": "The job was already retried, so nothing was submitted. This is the document's latest job.",
    "deleted": "Document deleted.",
    "deleted_with_files": "Document and uploaded files deleted.",
    "ordered": "Document submitted.",
    **{name: f"Document submitted, and not sent to LlamaParse. {why}" for name, why in WHY_LOCAL.items()},
    "mode": "Mode changed for all processes.",
    "limits": "Limit updated for all processes.",
    "replayed": "Message replayed.",
    "dropped": "Message dropped.",
    "budget": "Budget saved.",
    "budget_removed": "Budget removed.",
    "budget_unused": "Budget saved.",
    "explained": "Explanation saved.",
    "token_saved": "Token saved.",
    "token_revoked": "Token revoked.",
    "resent": "Event queued for delivery.",
    "resent_all": "The failing events are queued for delivery.",
    "resent_none": "No events are failing any more, so none was sent.",
    "enabled": "Receiver enabled. The events that it missed are queued for delivery.",
}
"""Confirmation messages, keyed by the `done` query parameter."""
WARNINGS: Final = frozenset({"already_ended", "already_retried", "budget_unused", "resent_none"})
"""The notices that report no plain success."""


def layout_context(req: falcon.asgi.Request, open_drifts: int) -> dict[str, object]:
    """Return the template context of the common layout."""
    bearer: Bearer = bearer_of(req)
    return {
        "path": req.path,
        "sections": visible_sections(is_admin=bearer.has_scope(TokenScope.ADMIN)),
        "open_drifts": open_drifts,
        "may_submit": bearer.has_scope(TokenScope.SUBMIT),
        "is_trial": is_trial(),
        "token_id": bearer.token_id,
        "token_name": bearer.name,
        "is_admin": bearer.has_scope(TokenScope.ADMIN),
        "sees_all": bearer.sees_all_tenants,
        "sees_global_money": bearer.reach.sees_global_money,
        "is_private": bearer.is_private,
        "form_key": current_session(req).form_key,
    }


def redirect(resp: falcon.asgi.Response, path: str) -> None:
    """Redirect to a route path, which may have a query."""
    resp.status = falcon.HTTP_303
    resp.set_header("Location", url(path))


def single_param(req: falcon.asgi.Request, name: str) -> str | None:
    """Return a query parameter, or None if it is missing, empty or repeated."""
    value = req.params.get(name)
    return value or None if isinstance(value, str) else None


def text_params(req: falcon.asgi.Request, names: Iterable[str]) -> dict[str, str]:
    """Return the named query parameters, empty if missing. Raise a 400 `Problem` for text that cannot be stored."""
    params = {name: (single_param(req, name) or "").strip()[:MAX_TEXT_LENGTH] for name in names}
    for name, text in params.items():
        try:
            check_text(text)
        except ValueError as error:
            raise Problem(400, "bad_parameter", f"Invalid parameter '{name}': {error}.") from None
    return params
