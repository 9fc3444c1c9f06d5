"""``/v1/deliveries`` and ``/v1/endpoints``: outgoing events and failing receivers."""

from collections.abc import Sequence
from typing import Final, Self
from uuid import UUID

import falcon.asgi

from domain.errors import RequestConflict
from gateway.http.auth import bearer_of
from gateway.http.parameters import ChoiceParameter, IntParameter, UuidParameter
from gateway.http.problems import Problem
from gateway.http.responses import (
    Id,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.resource import FIRST_CHECK_DELAY
from models.admin.tokens import Bearer, TokenScope
from models.outbox.backlog import count_backlog, resend_backlog
from models.outbox.deliveries import (
    DeliveryFilter,
    DeliveryState,
    StateFilter,
    budget_of,
    filenames_of,
    get_delivery,
    is_failing,
    list_deliveries,
    resend,
    state_of,
)
from models.outbox.endpoints import enable, list_endpoints
from models.outbox.job_webhooks import urls_of
from models.outbox.receivers import shown_url
from models.service_tables import Endpoint
from models.tables import Delivery

LIMIT: Final = IntParameter("limit", "Maximum number of deliveries to return.", default=100, maximum=1000)
STATE: Final = ChoiceParameter("state", "Return only deliveries in this state.", choices=StateFilter)
JOB: Final = UuidParameter("job_id", "Return only deliveries for this job.")


class DeliveryResponse(ResponseModel):
    """The delivery of an event to a callback URL or webhook.

    It is `failing` while it is open and its last try failed. `filename` is null unless its document exists.
    `budget` is the key of the budget that an alert is about, or `account` for the provider's credits.
    """

    delivery_id: Id
    event: str
    job_id: Id | None
    batch_id: Id | None
    tenant: str | None
    filename: str | None
    budget: str | None
    url: str
    state: DeliveryState
    failing: bool
    tries: int
    created_at: Time
    due_at: Time | None
    delivered_at: Time | None
    given_up_at: Time | None
    last_error: str | None

    @classmethod
    def from_delivery(cls, delivery: Delivery, url: str, filename: str | None) -> Self:
        return cls(
            delivery_id=delivery.delivery_id,
            event=delivery.event_type,
            job_id=delivery.job_id,
            batch_id=delivery.batch_id,
            tenant=delivery.tenant or None,
            filename=filename,
            budget=budget_of(delivery),
            url=shown_url(delivery.tenant, url),
            state=state_of(delivery),
            failing=is_failing(delivery),
            tries=delivery.tries,
            created_at=delivery.created_at,
            due_at=delivery.due_at,
            delivered_at=delivery.delivered_at,
            given_up_at=delivery.given_up_at,
            last_error=delivery.last_error,
        )


class DeliveriesResponse(ResponseModel):
    """Event deliveries, newest first."""

    items: list[DeliveryResponse]


class BacklogResponse(ResponseModel):
    """How many failing deliveries were queued, and how many were skipped because they were resent within a minute."""

    queued: int
    skipped: int


class EndpointResponse(ResponseModel):
    """A failing receiver. No events are sent to it after `disabled_at`."""

    endpoint_id: Id
    tenant: str
    url: str
    failing_since: Time
    failures: int
    last_error: str
    disabled_at: Time | None

    @classmethod
    def from_endpoint(cls, endpoint: Endpoint) -> Self:
        return cls(
            endpoint_id=endpoint.endpoint_id,
            tenant=endpoint.tenant,
            url=shown_url(endpoint.tenant, endpoint.url),
            failing_since=endpoint.failing_since,
            failures=endpoint.failures,
            last_error=endpoint.last_error,
            disabled_at=endpoint.disabled_at,
        )


class EndpointsResponse(ResponseModel):
    """Failing receivers, disabled ones first."""

    items: list[EndpointResponse]


class Deliveries(Resource):
    """``GET /v1/deliveries``."""

    @requires(TokenScope.READ)
    @operation(
        "listDeliveries",
        {200: json_response(DeliveriesResponse)},
        errors=(400,),
        parameters=[
            STATE.openapi,
            JOB.openapi,
            LIMIT.openapi,
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List event deliveries.

        Returns deliveries to callback URLs and webhooks, newest first. A non-admin token sees only its own tenant's.

        Raises:
            Problem: 400, a parameter is malformed.
        """
        limit = LIMIT.parse(req)
        filters = DeliveryFilter(bearer_of(req).reach, STATE.parse(req), JOB.parse(req))
        resp.media = await run_in(self._pool, _list_page, filters, limit)


class Redelivery(Resource):
    """``POST /v1/deliveries/{delivery_id}/redeliver``."""

    @requires(TokenScope.SUBMIT)
    @operation("redeliver", {202: json_response(DeliveryResponse)}, errors=(404, 409))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, delivery_id: UUID) -> None:
        """Redeliver an event.

        Sends the same event with the same id now, whether it is failing, was given up or was delivered.

        Raises:
            NotFound: there is none that the token may see.
            RequestConflict: 409, its body is not kept any more, it is on its way, or was sent again just now.
        """
        resp.media = await self.redeliver(delivery_id, bearer_of(req))
        resp.status = falcon.HTTP_202

    async def redeliver(self, delivery_id: UUID, bearer: Bearer) -> DeliveryResponse:
        """Reopen the delivery and enqueue it."""
        response = await run_in(self._pool, self._redeliver, delivery_id, bearer)
        await self._dependencies.enqueue("notify", delivery_id=delivery_id)
        return response

    def _redeliver(self, delivery_id: UUID, bearer: Bearer) -> DeliveryResponse:
        now = self._clock()
        delivery = get_delivery(delivery_id, bearer.reach)
        if not delivery.body:
            raise RequestConflict(
                "The event cannot be redelivered because its document was deleted.", reason="body_gone"
            )
        if not resend(delivery_id, initiator=bearer.name, now=now, due_at=now + FIRST_CHECK_DELAY):
            raise RequestConflict(_why_not_resent(delivery), reason="sent_just_now")
        return _responses([get_delivery(delivery_id, bearer.reach)])[0]


def _why_not_resent(delivery: Delivery) -> str:
    if state_of(delivery) is DeliveryState.OPEN and not is_failing(delivery):
        return "The event is already on its way. It can be sent again once this try has ended."
    return "The event was resent less than a minute ago. Try again in a minute."


class BacklogRedelivery(Resource):
    """``POST /v1/deliveries/redeliver``."""

    @requires(TokenScope.SUBMIT)
    @operation("redeliverFailing", {202: json_response(BacklogResponse)}, errors=(400,))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Redeliver all failing events.

        Sends every failing delivery that the token may see now, each at most once a minute.

        Raises:
            Problem: 400, the request has a parameter.
        """
        if req.params:
            raise Problem(400, "bad_parameter", "This route sends all failing deliveries, and takes no parameters.")
        resp.media = await run_in(self._pool, self.redeliver, bearer_of(req))
        resp.status = falcon.HTTP_202

    def redeliver(self, bearer: Bearer) -> BacklogResponse:
        """Make the failing deliveries due. The scheduler sends them."""
        failing = count_backlog(bearer.reach)
        queued = resend_backlog(bearer.reach, initiator=bearer.name, now=self._clock())
        return BacklogResponse(queued=queued, skipped=max(0, failing - queued))


class Endpoints(Resource):
    """``GET /v1/endpoints``."""

    @requires(TokenScope.READ)
    @operation("listEndpoints", {200: json_response(EndpointsResponse)}, errors=(400,), parameters=[LIMIT.openapi])
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List failing receivers.

        A non-admin token sees only its own tenant's.

        Raises:
            Problem: 400, a parameter is malformed.
        """
        limit = LIMIT.parse(req)
        endpoints = await run_in(self._pool, list_endpoints, bearer_of(req).reach, limit)
        resp.media = EndpointsResponse(items=[EndpointResponse.from_endpoint(endpoint) for endpoint in endpoints])


class EndpointEnable(Resource):
    """``POST /v1/endpoints/{endpoint_id}/enable``."""

    @requires(TokenScope.SUBMIT)
    @operation("enableEndpoint", {200: json_response(EndpointResponse)}, errors=(404,))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, endpoint_id: UUID) -> None:
        """Re-enable a receiver.

        Resumes deliveries, sends the events that a disabled receiver has missed, and returns the failure record that
        was cleared.

        Raises:
            NotFound: none fails that the token may see.
        """
        resp.media = await run_in(self._pool, self._enable, endpoint_id, bearer_of(req))

    def _enable(self, endpoint_id: UUID, bearer: Bearer) -> EndpointResponse:
        return EndpointResponse.from_endpoint(
            enable(endpoint_id, bearer.reach, initiator=bearer.name, now=self._clock())
        )


def _list_page(filters: DeliveryFilter, limit: int) -> DeliveriesResponse:
    return DeliveriesResponse(items=_responses(list_deliveries(filters, limit)))


def _responses(deliveries: Sequence[Delivery]) -> list[DeliveryResponse]:
    urls = urls_of([delivery.target for delivery in deliveries])
    filenames = filenames_of(deliveries)
    return [DeliveryResponse.from_delivery(one, urls[one.target], filenames.get(one.job_id)) for one in deliveries]
