"""The page of outgoing events: each delivery's outcome, resending, and receivers that keep failing."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.errors import RequestConflict
from domain.job.waiting import ACCOUNT
from domain.money.budgets import parse_budget_key
from gateway.dashboard.frame import Page, redirect
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.paging import Paging
from gateway.dashboard.return_paths import confirming_page
from gateway.dashboard.session import current_session, read_form
from gateway.dashboard.words.labels import counted
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.parameters import UuidParameter
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.admin.deliveries import JOB, STATE, BacklogRedelivery, Redelivery
from models.admin.tokens import TokenScope
from models.outbox.backlog import count_backlog
from models.outbox.deliveries import (
    DeliveryFilter,
    DeliveryState,
    StateFilter,
    budget_of,
    filenames_of,
    get_delivery,
    is_failing,
    list_deliveries,
    state_of,
)
from models.outbox.endpoints import enable, list_endpoints
from models.outbox.job_webhooks import urls_of
from models.outbox.receivers import shown_url
from models.tables import Delivery

DELIVERIES_PATH: Final = "/dashboard/deliveries"
PAGE_SIZE: Final = 50
AFTER: Final = UuidParameter("after", "The last delivery of the previous page.")
TABS: Final[Mapping[StateFilter | None, str]] = {
    None: "All",
    StateFilter.OPEN: "Pending",
    StateFilter.DELIVERED: "Delivered",
    StateFilter.FAILED: "Failed",
}
_OUTCOMES: Final[Mapping[DeliveryState, str]] = {
    DeliveryState.OPEN: "pending",
    DeliveryState.DELIVERED: "delivered",
    DeliveryState.GIVEN_UP: "failed",
}


@dataclass(frozen=True)
class DeliveryView:
    """A delivery formatted for display. `at` is when it ended, or when it is tried next."""

    row: Delivery
    url: str
    filename: str | None
    budget: str | None
    outcome: str
    created: str
    at: str

    @classmethod
    def from_delivery(cls, row: Delivery, url: str, filename: str | None, formatter: Formatter) -> DeliveryView:
        return cls(
            row=row,
            url=shown_url(row.tenant, url),
            filename=filename,
            budget=_describe_budget(budget_of(row)),
            outcome="failing" if is_failing(row) else _OUTCOMES[state_of(row)],
            created=formatter.time(row.created_at),
            at=formatter.time(row.due_at or row.delivered_at or row.given_up_at or row.created_at),
        )


class DeliveriesPage(Page):
    """``/dashboard/deliveries``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._redelivery = Redelivery(dependencies)
        self._backlog = BacklogRedelivery(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        await self._list(req, resp)

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Resend one delivery or all failing ones, or enable a receiver again."""
        fields = await read_form(req, current_session(req))
        if "all" in fields:
            await self._resend_all(req, resp)
            return
        try:
            done = await self._act(fields, Viewer(bearer_of(req)))
        except RequestConflict as error:
            await self._list(req, resp, error)
            return
        redirect(resp, confirming_page(req, done))

    async def _act(self, fields: Mapping[str, str], viewer: Viewer) -> str:
        """Do what the form asks for, and return the key of its confirmation."""
        if "endpoint" in fields:
            await run_in(self._pool, self._enable, _parse_id(fields["endpoint"]), viewer)
            return "enabled"
        await self._redelivery.redeliver(_parse_id(fields.get("delivery", "")), viewer.bearer)
        return "resent"

    async def _resend_all(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        outcome = await run_in(self._pool, self._backlog.redeliver, bearer_of(req))
        if outcome.skipped:
            warning = (
                f"Queued {outcome.queued:,} of {counted(outcome.queued + outcome.skipped, 'event')}. "
                "An event can be resent only once a minute, so try again in a minute."
            )
            await self._list(req, resp, warning=warning)
        else:
            redirect(resp, confirming_page(req, "resent_all" if outcome.queued else "resent_none"))

    def _enable(self, endpoint_id: UUID, viewer: Viewer) -> None:
        if viewer.user_id is not None:
            raise Problem(
                403, "foreign_user", "This token is bound to a user and cannot change its tenant's receivers."
            )
        enable(endpoint_id, viewer.reach, initiator=viewer.bearer.name, now=self._clock())

    async def _list(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        form_error: RequestConflict | None = None,
        *,
        warning: str | None = None,
    ) -> None:
        state, job_id, after = STATE.parse(req), JOB.parse(req), AFTER.parse(req)
        paging = Paging(req, "receivers", PAGE_SIZE)

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            last = None if after is None else get_delivery(after, viewer.reach)
            rows = list_deliveries(DeliveryFilter(viewer.reach, state, job_id), PAGE_SIZE + 1, last)
            urls = urls_of([row.target for row in rows])
            filenames = filenames_of(rows)
            endpoints = paging.read(lambda limit: list_endpoints(viewer.reach, limit))
            return {
                "deliveries": [
                    DeliveryView.from_delivery(row, urls[row.target], filenames.get(row.job_id), formatter)
                    for row in rows[:PAGE_SIZE]
                ],
                "endpoints": [
                    (row, shown_url(row.tenant, row.url), formatter.time(row.failing_since)) for row in endpoints.rows
                ],
                "endpoint_page": endpoints,
                "backlog": count_backlog(viewer.reach),
                "tabs": TABS,
                "state": state,
                "job_id": job_id,
                "more": rows[PAGE_SIZE - 1].delivery_id if len(rows) > PAGE_SIZE else None,
                "is_later": after is not None,
                "whose": viewer.description,
                "may_resend": viewer.bearer.has_scope(TokenScope.SUBMIT),
            }

        await self._render_page(req, resp, "admin/deliveries.html", load, form_error=form_error, warning=warning)


def _describe_budget(key: str | None) -> str | None:
    if key is None:
        return None
    return "The LlamaParse account's credits" if key == ACCOUNT else parse_budget_key(key).title


def _parse_id(text: str) -> UUID:
    try:
        return UUID(text)
    except ValueError:
        raise Problem(400, "malformed_form", "The form data is invalid. Reload the page and try again.") from None
