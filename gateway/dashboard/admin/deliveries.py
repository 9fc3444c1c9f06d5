"""The page of outgoing events: each delivery's outcome, resending, and receivers that keep failing."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.config.servers import redact_query
from domain.errors import RequestConflict
from gateway.dashboard.frame import Page, redirect
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.parameters import UuidParameter
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.admin.deliveries import JOB, STATE, Redelivery
from models.admin.tokens import TokenScope
from models.outbox.deliveries import DeliveryFilter, DeliveryState, get_delivery, list_deliveries, state_of
from models.outbox.endpoints import enable, list_endpoints
from models.outbox.job_webhooks import urls_of
from models.tables import Delivery

DELIVERIES_PATH: Final = "/dashboard/deliveries"
PAGE_SIZE: Final = 50
AFTER: Final = UuidParameter("after", "The last delivery of the previous page.")
STATE_LABELS: Final[Mapping[DeliveryState, str]] = {
    DeliveryState.OPEN: "pending",
    DeliveryState.DELIVERED: "delivered",
    DeliveryState.GIVEN_UP: "failed",
}


@dataclass(frozen=True)
class DeliveryView:
    """A delivery formatted for display. `at` is when it ended, or when it is tried next."""

    row: Delivery
    url: str
    state: DeliveryState
    created: str
    at: str

    @classmethod
    def from_delivery(cls, row: Delivery, url: str, formatter: Formatter) -> DeliveryView:
        at = row.due_at or row.delivered_at or row.given_up_at or row.created_at
        return cls(row, redact_query(url), state_of(row), formatter.time(row.created_at), formatter.time(at))


class DeliveriesPage(Page):
    """``/dashboard/deliveries``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._redelivery = Redelivery(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        await self._list(req, resp)

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Resend a delivery, or enable a receiver again."""
        fields, viewer = await read_form(req, current_session(req)), Viewer(bearer_of(req))
        if "endpoint" in fields:
            await run_in(self._pool, self._enable, _parse_id(fields["endpoint"]), viewer)
            redirect(resp, f"{DELIVERIES_PATH}?done=enabled")
            return
        delivery_id = _parse_id(fields.get("delivery", ""))
        await run_in(self._pool, get_delivery, delivery_id, viewer.reach)
        try:
            await self._redelivery.redeliver(delivery_id, viewer.bearer)
        except RequestConflict as error:
            await self._list(req, resp, error)
            return
        redirect(resp, f"{DELIVERIES_PATH}?done=resent")

    def _enable(self, endpoint_id: UUID, viewer: Viewer) -> None:
        if viewer.user_id is not None:
            raise Problem(
                403, "foreign_user", "This token is bound to a user and cannot change its tenant's receivers."
            )
        enable(endpoint_id, viewer.reach, initiator=viewer.bearer.name, now=self._clock())

    async def _list(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, form_error: RequestConflict | None = None
    ) -> None:
        state, job_id, after = STATE.parse(req), JOB.parse(req), AFTER.parse(req)

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            last = None if after is None else get_delivery(after, viewer.reach)
            rows = list_deliveries(DeliveryFilter(viewer.reach, state, job_id), PAGE_SIZE + 1, last)
            urls = urls_of([row.target for row in rows])
            endpoints = list_endpoints(viewer.reach, PAGE_SIZE)
            return {
                "deliveries": [
                    DeliveryView.from_delivery(row, urls[row.target], formatter) for row in rows[:PAGE_SIZE]
                ],
                "endpoints": [(row, redact_query(row.url), formatter.time(row.failing_since)) for row in endpoints],
                "labels": STATE_LABELS,
                "state": state,
                "job_id": job_id,
                "more": rows[PAGE_SIZE - 1].delivery_id if len(rows) > PAGE_SIZE else None,
                "is_later": after is not None,
                "whose": viewer.description,
                "may_resend": viewer.bearer.has_scope(TokenScope.SUBMIT),
            }

        await self._render_page(req, resp, "admin/deliveries.html", load, form_error=form_error)


def _parse_id(text: str) -> UUID:
    try:
        return UUID(text)
    except ValueError:
        raise Problem(400, "malformed_form", "The form data is invalid. Reload the page and try again.") from None
