"""Telling others: the events exchange, and callback URLs signed by Standard Webhooks."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Final
from uuid import UUID

import httpx

from actors.context import Services, log
from domain.errors import (
    BadSetting,
    ListenerFull,
    Misconfigured,
    OrderRefused,
    ParsegateError,
    ResultLost,
    SourceUnavailable,
    StoreUnavailable,
)
from domain.wire.sealing import unseal
from domain.wire.signatures import lc_signature, standard_webhook_headers
from models.db.database import after_commit, transaction
from models.jobs.reader_jobs import is_readers
from models.jobs.records import find_job
from models.outbox import deliveries, endpoints
from models.outbox.job_webhooks import TARGET, urls_of, webhook_of
from models.service_tables import Endpoint
from models.storage.reader_results import open_reader_result
from models.tables import Delivery

CALLBACK_DEADLINE_S: Final = 30.0
USER_AGENT: Final = "llamaindex-webhook-service/1.0"
"""What receivers of LlamaCloud's webhooks know."""
MOST_WAIT_S: Final = 6 * 3600.0
MOST_EXCHANGE_WAIT_S: Final = 60.0
LABELS: Final = ("job_id", "correlation_id", "tenant")
"""Of an event on the exchange, also in its headers: for who looks into a queue."""


def notify(services: Services, delivery_id: UUID) -> None:
    """Deliver one event to its receiver, or make it due again later.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    delivery = deliveries.find_open(delivery_id)
    if delivery is not None:
        _deliver(services, delivery)


def notify_soon(services: Services, delivery_id: UUID) -> None:
    """Deliver an event once the transaction that is open is committed. It may fail without harm: it is due again.

    Our own exchange is told in this thread, for a message about it would take the same way. Others may be slow.
    """
    after_commit(lambda: _tell_now(services, delivery_id))


def _tell_now(services: Services, delivery_id: UUID) -> None:
    try:
        delivery = deliveries.find_open(delivery_id)
        if delivery is not None and delivery.target == deliveries.EVENTS:
            _deliver(services, delivery)
        elif delivery is not None:
            services.nudge("notify", delivery_id=delivery_id)
    except StoreUnavailable as error:
        log.warning("could not publish event, the scheduler will retry", delivery_id=str(delivery_id), error=str(error))


def _deliver(services: Services, delivery: Delivery) -> None:
    try:
        if delivery.target == deliveries.EVENTS:
            _publish(services, delivery)
        elif not _post_in_its_place(services, delivery):
            return
    except (Misconfigured, OrderRefused, SourceUnavailable, StoreUnavailable) as error:
        _not_delivered(services, delivery, error)
        return
    deliveries.delivered(delivery.delivery_id, services.clock())


def _publish(services: Services, delivery: Delivery) -> None:
    if services.emit is None:
        raise StoreUnavailable("This process is not connected to a broker.")
    event = json.loads(delivery.body)
    headers = {name: str(event["data"][name]) for name in LABELS if event["data"].get(name)}
    services.emit(delivery.event_type, delivery.body, event_id=event["id"], headers=headers)


def _post_in_its_place(services: Services, delivery: Delivery) -> bool:
    """Post, unless so many others are posting that slow receivers could take every thread."""
    places = services.strangers.callbacks
    tenant = str(delivery.tenant)
    if not places.take(delivery.delivery_id, tenant):
        deliveries.postpone(delivery.delivery_id, services.after(places.look_again_s()))
        return False
    try:
        url = urls_of([delivery.target])[delivery.target]
        failing = endpoints.find_failing(tenant, url)
        _check_enabled(delivery, failing)
        _post(services, delivery)
        if failing is not None:
            endpoints.received(failing)
    finally:
        following = places.leave(tenant)
        if following is not None:
            services.nudge("notify", delivery_id=following)
    return True


def _check_enabled(delivery: Delivery, failing: Endpoint | None) -> None:
    """Refuse to post to a receiver that is disabled, unless a person has asked for just this.

    Raises:
        EndpointDisabled: it is.
    """
    if failing is None or failing.disabled_at is None:
        return
    if delivery.retried_at is None or delivery.tries:
        raise EndpointDisabled(
            f"The endpoint is disabled because it has been failing since {failing.failing_since:%Y-%m-%d %H:%M} UTC. "
            "Fix it, then enable it again."
        )


class EndpointDisabled(OrderRefused):
    """The callback endpoint has failed for days. It is disabled until it is enabled or a manual retry succeeds."""

    reason = "endpoint_disabled"


def _post(services: Services, delivery: Delivery) -> None:
    body = delivery.body.encode()
    if delivery.target.startswith(TARGET):
        body = _with_v1_result(services, delivery)
        url, headers = _as_llamacloud(services, delivery, body)
    else:
        url, headers = delivery.target, _as_standard_webhook(services, delivery, body)
    try:
        with services.http.stream(
            "POST",
            url,
            content=body,
            headers=headers,
            extensions={"deadline_s": CALLBACK_DEADLINE_S},
        ) as answer:
            status = answer.status_code
    except httpx.TransportError as error:
        raise SourceUnavailable(f"The endpoint did not respond: {str(error) or type(error).__name__}") from error
    except httpx.InvalidURL as error:
        raise OrderRefused(f"Invalid callback URL: {error}") from None
    if not 200 <= status < 300:
        raise SourceUnavailable(f"The endpoint returned HTTP {status}.")


def _with_v1_result(services: Services, delivery: Delivery) -> bytes:
    """A webhook's body. The reader's `webhook_url` expects the result itself, which is added when it is posted."""
    job = None if delivery.job_id is None else find_job(delivery.job_id)
    if job is None or not is_readers(job):
        return delivery.body.encode()
    try:
        with open_reader_result(services.store, job) as result:
            return json.dumps(json.loads(delivery.body) | result.webhook_fields()).encode()
    except ResultLost as error:
        services.nudge("refetch_result", job_id=error.job_id)
        raise StoreUnavailable(str(error)) from error


def _as_standard_webhook(services: Services, delivery: Delivery, body: bytes) -> dict[str, str]:
    keys = services.settings.secret_key_bytes
    if not keys:
        raise BadSetting("PARSEGATE_SECRET_KEY is not set. Set it so that callbacks can be signed.")
    headers = standard_webhook_headers(
        keys, str(delivery.tenant), json.loads(delivery.body)["id"], services.clock(), body
    )
    return headers | {"Content-Type": "application/cloudevents+json"}


def _as_llamacloud(services: Services, delivery: Delivery, body: bytes) -> tuple[str, dict[str, str]]:
    """As LlamaCloud posts it: with the caller's headers, and signed with the caller's secret, if there is one."""
    webhook = webhook_of(delivery.target)
    given = unseal(services.settings.secret_key_bytes, webhook.sealed)
    said = json.loads(delivery.body)
    event = json.loads(said) if isinstance(said, str) else said
    headers = given["headers"] | {
        "content-type": "application/json",
        "user-agent": USER_AGENT,
        "x-webhook-event-id": event["event_id"],
        "x-webhook-event-type": event["event_type"],
    }
    headers.pop("lc-signature", None)
    if given["secret"] is not None:
        headers["lc-signature"] = lc_signature(given["secret"], body)
    return webhook.url, headers


def _not_delivered(services: Services, delivery: Delivery, error: ParsegateError) -> None:
    now = services.clock()
    due_at: datetime | None
    refused = isinstance(error, ListenerFull)
    if delivery.target == deliveries.EVENTS and not refused:
        # Our own exchange: it is away for a while, never for good.
        due_at = services.retry_at(delivery.tries, most_s=MOST_EXCHANGE_WAIT_S)
    elif isinstance(error, OrderRefused) or deliveries.is_given_up(delivery, now, refused=refused):
        due_at = None
    else:
        due_at = services.retry_at(delivery.tries, most_s=MOST_WAIT_S)
    with transaction():
        deliveries.failed(delivery.delivery_id, str(error), now=now, due_at=due_at)
        if isinstance(error, SourceUnavailable):
            # It answered wrongly, or not at all. What is our own trouble is not held against it.
            url = urls_of([delivery.target])[delivery.target]
            disabled = endpoints.failed(str(delivery.tenant), url, str(error), now)
            if disabled is not None:
                services.events.endpoint_disabled(disabled, now)
    log.warning("event not delivered", delivery_id=str(delivery.delivery_id), error=str(error), due_at=str(due_at))
