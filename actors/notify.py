"""Delivers events to the events exchange and to signed callback URLs."""

import json
from datetime import datetime
from http import HTTPStatus
from typing import Final
from uuid import UUID
from zoneinfo import ZoneInfo

import httpx

from actors.context import Context, log
from domain.clock import format_local
from domain.errors import (
    BadSetting,
    EventQueueFull,
    Misconfigured,
    ParsegateError,
    RequestRejected,
    ResultLost,
    SourceUnavailable,
    StoreUnavailable,
)
from domain.wire.sealing import unseal
from domain.wire.signatures import lc_signature, standard_webhook_headers
from models.db.database import after_commit, transaction
from models.jobs.reader_jobs import is_reader_job
from models.jobs.records import find_job
from models.outbox import deliveries, endpoints
from models.outbox.job_webhooks import TARGET, urls_of, webhook_of
from models.outbox.receivers import OPERATOR_TENANT
from models.service_tables import Endpoint
from models.storage.reader_results import ReaderSource, open_reader_result
from models.tables import Delivery

CALLBACK_DEADLINE_S: Final = 30.0
USER_AGENT: Final = "llamaindex-webhook-service/1.0"
"""The user agent that receivers of LlamaCloud's webhooks expect."""
MAX_WAIT_S: Final = 6 * 3600.0
MAX_EXCHANGE_WAIT_S: Final = 60.0
LABELS: Final = ("job_id", "correlation_id", "tenant")
"""Event fields copied into the AMQP headers, for operators who inspect a queue."""
CONTENT_TYPE_REFUSALS: Final = (HTTPStatus.BAD_REQUEST, HTTPStatus.UNSUPPORTED_MEDIA_TYPE)
"""What a chat that takes only `application/json` may answer to the content type of CloudEvents."""


def notify(context: Context, delivery_id: UUID) -> None:
    """Deliver one event, or schedule a retry. Raises `StoreUnavailable` if the database is unavailable."""
    delivery = deliveries.find_open(delivery_id)
    if delivery is not None:
        _deliver(context, delivery)


def notify_after_commit(context: Context, delivery: Delivery) -> None:
    """Deliver an event after the current transaction commits. If that fails, the scheduler retries.

    The events exchange is published to directly, since a message would go through the same broker. Callbacks may be
    slow, so they are enqueued.
    """
    after_commit(lambda: _deliver_or_enqueue(context, delivery))


def _deliver_or_enqueue(context: Context, delivery: Delivery) -> None:
    delivery_id = delivery.delivery_id
    try:
        if delivery.target == deliveries.EVENTS:
            _deliver(context, delivery)
        else:
            context.enqueue("notify", delivery_id=delivery_id)
    except StoreUnavailable as error:
        log.warning("could not publish event, the scheduler will retry", delivery_id=str(delivery_id), error=str(error))


def _deliver(context: Context, delivery: Delivery) -> None:
    try:
        if delivery.target == deliveries.EVENTS:
            _publish(context, delivery)
        elif not _post_within_bulkhead(context, delivery):
            return
    except (Misconfigured, RequestRejected, SourceUnavailable, StoreUnavailable) as error:
        _record_failure(context, delivery, error)
        return
    deliveries.mark_delivered(delivery.delivery_id, context.clock())


def _publish(context: Context, delivery: Delivery) -> None:
    if context.emit is None:
        raise StoreUnavailable("This process is not connected to a broker.")
    event = json.loads(delivery.body)
    headers = {name: str(event["data"][name]) for name in LABELS if event["data"].get(name)}
    context.emit(delivery.event_type, delivery.body, event_id=event["id"], headers=headers)


def _post_within_bulkhead(context: Context, delivery: Delivery) -> bool:
    """Post a callback. If the bulkhead is full, postpone it and return False."""
    bulkhead = context.bulkheads.callbacks
    tenant = str(delivery.tenant)
    if not bulkhead.try_acquire(delivery.delivery_id, tenant):
        deliveries.postpone(delivery.delivery_id, context.after(bulkhead.retry_after_s()))
        return False
    try:
        url = urls_of([delivery.target])[delivery.target]
        failing = endpoints.find_failing(tenant, url)
        _check_enabled(delivery, failing, context.settings.budget_timezone)
        _post(context, delivery)
        if failing is not None:
            endpoints.record_recovery(failing, delivery.delivery_id, context.clock())
    finally:
        next_id = bulkhead.release(tenant)
        if next_id is not None:
            context.enqueue("notify", delivery_id=next_id)
    return True


def _check_enabled(delivery: Delivery, failing: Endpoint | None, zone: ZoneInfo) -> None:
    """Raise `EndpointDisabled` for a disabled endpoint, unless this is the first try of a manual retry."""
    if failing is None or failing.disabled_at is None:
        return
    has_failed_since = delivery.release_at is not None
    if delivery.retried_at is None or has_failed_since:
        raise EndpointDisabled(
            f"The endpoint is disabled because it has been failing since {format_local(failing.failing_since, zone)}. "
            "Fix it, then enable it again."
        )


class EndpointDisabled(RequestRejected):
    """The callback endpoint has failed for days. It is disabled until it is enabled or a manual retry succeeds."""

    reason = "endpoint_disabled"


def _post(context: Context, delivery: Delivery) -> None:
    body = delivery.body.encode()
    if delivery.target.startswith(TARGET):
        body = _with_v1_result(context, delivery)
        url, headers = _llamacloud_request(context, delivery, body)
    else:
        url = delivery.target
        headers = _standard_webhook_headers(context, delivery, body)
    status = _send(context, url, body, headers)
    is_alert = delivery.tenant == OPERATOR_TENANT
    if is_alert and status in CONTENT_TYPE_REFUSALS:
        status = _send(context, url, body, headers | {"Content-Type": "application/json"})
    if not 200 <= status < 300:
        raise SourceUnavailable(f"The endpoint returned HTTP {status}.")


def _send(context: Context, url: str, body: bytes, headers: dict[str, str]) -> int:
    """Post a body, and return the response's status."""
    try:
        with context.http.stream(
            "POST",
            url,
            content=body,
            headers=headers,
            extensions={"deadline_s": CALLBACK_DEADLINE_S},
        ) as response:
            return response.status_code
    except httpx.RemoteProtocolError:
        # The error quotes the response, which may repeat the URL with its secret.
        raise SourceUnavailable("The endpoint closed the connection or sent an invalid response.") from None
    except httpx.TransportError as error:
        raise SourceUnavailable(f"The endpoint did not respond: {str(error) or type(error).__name__}") from error
    except httpx.InvalidURL as error:
        raise RequestRejected(f"Invalid callback URL: {error}") from None


def _with_v1_result(context: Context, delivery: Delivery) -> bytes:
    """Return a webhook's body. The reader's `webhook_url` expects the result itself, which is added at send time."""
    job = None if delivery.job_id is None else find_job(delivery.job_id)
    if job is None or not is_reader_job(job):
        return delivery.body.encode()
    try:
        with open_reader_result(context.store, ReaderSource.of(job)) as result:
            return json.dumps(json.loads(delivery.body) | result.webhook_fields()).encode()
    except ResultLost as error:
        context.enqueue("refetch_result", job_id=error.job_id)
        raise StoreUnavailable(str(error)) from error


def _standard_webhook_headers(context: Context, delivery: Delivery, body: bytes) -> dict[str, str]:
    keys = context.settings.secret_key_bytes
    if not keys:
        raise BadSetting("PARSEGATE_SECRET_KEY is not set. Set it so that callbacks can be signed.")
    headers = standard_webhook_headers(
        keys, str(delivery.tenant), json.loads(delivery.body)["id"], context.clock(), body
    )
    return headers | {"Content-Type": "application/cloudevents+json"}


def _llamacloud_request(context: Context, delivery: Delivery, body: bytes) -> tuple[str, dict[str, str]]:
    """Return the URL and headers as LlamaCloud sends them: the caller's headers, signed with the caller's secret."""
    webhook = webhook_of(delivery.target)
    credentials = unseal(context.settings.secret_key_bytes, webhook.sealed)
    payload = json.loads(delivery.body)
    event = json.loads(payload) if isinstance(payload, str) else payload
    headers = credentials["headers"] | {
        "content-type": "application/json",
        "user-agent": USER_AGENT,
        "x-webhook-event-id": event["event_id"],
        "x-webhook-event-type": event["event_type"],
    }
    headers.pop("lc-signature", None)
    if credentials["secret"] is not None:
        headers["lc-signature"] = lc_signature(credentials["secret"], body)
    return webhook.url, headers


def _record_failure(context: Context, delivery: Delivery, error: ParsegateError) -> None:
    now = context.clock()
    due_at: datetime | None
    refused = isinstance(error, EventQueueFull)
    if delivery.target == deliveries.EVENTS and not refused:
        # An outage of our own broker is temporary, so never give up.
        due_at = context.retry_at(delivery.tries, max_s=MAX_EXCHANGE_WAIT_S)
    elif isinstance(error, RequestRejected) or deliveries.is_given_up(delivery, now, refused=refused):
        due_at = None
    else:
        due_at = context.retry_at(delivery.tries, max_s=MAX_WAIT_S)
    with transaction():
        if isinstance(error, SourceUnavailable):
            # Only the endpoint's own failures count towards disabling it.
            url = urls_of([delivery.target])[delivery.target]
            disabled = endpoints.record_failure(str(delivery.tenant), url, str(error), now)
            if disabled is not None:
                context.events.endpoint_disabled(disabled, now)
        # After the endpoint, as in `record_recovery`, or the two could deadlock.
        deliveries.mark_failed(delivery.delivery_id, str(error), now=now, due_at=due_at)
    log.warning("event not delivered", delivery_id=str(delivery.delivery_id), error=str(error), due_at=str(due_at))
