"""The list of billing discrepancies, and one discrepancy."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final
from urllib.parse import urlencode

import falcon.asgi

from domain.errors import RequestRejected
from domain.money.amounts import Unit, parse_amount
from gateway.dashboard.drift_view import DRIFTS_PATH, MAX_DRIFTS, drift_view, notes_for
from gateway.dashboard.form_errors import FieldChecks, only_field
from gateway.dashboard.frame import Page, PageLoader, redirect
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.return_paths import requested_page
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import validate_object
from gateway.http.parameters import BoolParameter, IntParameter
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.money.drifts import MAX_EXPLANATION_LENGTH, DriftService, Explanation
from models.admin.tokens import TokenScope
from models.money import drifts

EXPLAINED: Final = BoolParameter("explained", "List the explained discrepancies instead of the open ones.")
BEFORE: Final = IntParameter("before", "The last discrepancy of the previous page.", default=0, maximum=10**17)
SAME_PRICE: Final = BoolParameter("same_price", "Start with the explanation covering all bills at this price.")


class DriftsPage(Page):
    """``GET /dashboard/drifts``."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        is_explained = EXPLAINED.parse(req)
        before = BEFORE.parse(req) or None

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            rows = drifts.list_drifts(MAX_DRIFTS + 1, is_explained=is_explained, before=before, reach=viewer.reach)
            notes = notes_for(viewer.reach, formatter)
            wrong_prices = [] if is_explained else notes.wrong_prices
            return {
                "drifts": [drift_view(row, formatter, notes) for row in rows[:MAX_DRIFTS]],
                "wrong_prices": [(price, price.advice(notes.current)) for price in wrong_prices],
                "is_explained": is_explained,
                "before": before,
                "is_later": before is not None,
                "more": rows[MAX_DRIFTS - 1].drift_id if len(rows) > MAX_DRIFTS else None,
                "whose": viewer.description,
            }

        await self._render_page(req, resp, "drifts.html", load)


class DriftPage(Page):
    """``/dashboard/drifts/{drift_id}?before=``. `before` names the page of the list to return to."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._drifts = DriftService(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Show a discrepancy, with the explanation form for an admin."""
        fields = {"same_price": "on"} if SAME_PRICE.parse(req) else {}
        await self._render_page(req, resp, "drift.html", _drift_loader(req, drift_id, fields))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Explain a discrepancy, like ``POST /v1/drifts/{drift_id}/explain``."""
        fields = await read_form(req, current_session(req))
        before = BEFORE.parse(req)
        try:
            explanation = _parse_explanation(fields)
            with only_field("billed_credits"):  # Only an assumed cost can be corrected.
                explained = await run_in(self._pool, self._drifts.explain, drift_id, explanation, bearer_of(req))
        except RequestRejected as error:
            await self._render_page(req, resp, "drift.html", _drift_loader(req, drift_id, fields), form_error=error)
            return
        if explanation.billed_credits is not None and explanation.billed_credits > explained.priced_credits:
            redirect(resp, requested_page(req))  # That page asks to check the amount.
        else:
            list_page = {"before": before} if before else {}
            redirect(resp, f"{DRIFTS_PATH}?{urlencode({**list_page, 'done': 'explained'})}")


def _drift_loader(req: falcon.asgi.Request, drift_id: int, fields: Mapping[str, str]) -> PageLoader:
    before = BEFORE.parse(req) or None

    def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        row = drifts.get_drift(drift_id, reach=viewer.reach)
        notes = notes_for(viewer.reach, formatter)
        return {
            "drift": drift_view(row, formatter, notes),
            "before": before,
            "wrong_price": notes.wrong_price(row),
            "advice": notes.advice(row),
            "may_explain": viewer.is_admin,
            "may_correct": row.attempt.assumed or drifts.is_manually_explained(row),
            "fields": {"explanation": notes.explanation(row) if row.explained_at else "", **fields},
            "most_words": MAX_EXPLANATION_LENGTH,
        }

    return load


def _parse_explanation(fields: Mapping[str, str]) -> Explanation:
    body: dict[str, object] = {"explanation": fields.get("explanation", ""), "same_price": "same_price" in fields}
    checks = FieldChecks()
    with checks.field("explanation"):
        validate_object(Explanation, body)
    with checks.field("billed_credits"):
        body["billed_credits"] = _parse_credits(fields.get("billed_credits", ""))
    checks.finish()
    return validate_object(Explanation, body)


def _parse_credits(text: str) -> Decimal | None:
    if not text.strip():
        return None
    try:
        credits = parse_amount(text, Unit.CREDITS).value
    except ValueError as error:
        raise RequestRejected(f"The actual cost {error}.") from None
    if credits != round(credits, 3):
        raise RequestRejected("The actual cost can have at most three decimal places.")
    return credits
