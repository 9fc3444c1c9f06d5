"""The part of the migration `alert_urls` that needs Python: it hides the alert URL's path where that was copied."""

import json
from typing import Any

from domain.wire.events import EventType, encode_event
from models.admin.audit_log import ChangeKind
from models.outbox.receivers import OPERATOR_TENANT, only_host
from models.service_tables import Change, Endpoint
from models.tables import Delivery, JobWebhook


def hide_stored_alert_urls() -> None:
    """Cut the alert URL to its host in the audit log, and in the `endpoint.disabled` events of the outbox."""
    _hide_in_audit_log()
    _hide_in_events()


def _hide_in_audit_log() -> None:
    is_about_receiver = (Change.what == ChangeKind.ENDPOINT_ENABLED) & Change.subject.contains("://")
    for subject in list(Change.select(Change.subject).where(is_about_receiver).distinct().scalars()):
        if not _is_only_a_tenants(subject):
            Change.update(subject=only_host(subject)).where(is_about_receiver, Change.subject == subject).execute()


def _is_only_a_tenants(shown: str) -> bool:
    """True if stored rows prove that a URL is no alert URL. An audit entry does not say whose receiver it names."""
    address = shown.partition("?")[0]
    deliveries = Delivery.select(Delivery.tenant).where(Delivery.target.startswith(address)).distinct()
    endpoints = Endpoint.select(Endpoint.tenant).where(Endpoint.url.startswith(address))
    tenants = {*deliveries.scalars(), *endpoints.scalars()}
    if tenants:
        return OPERATOR_TENANT not in tenants
    return bool(JobWebhook.select(JobWebhook.url).where(JobWebhook.url.startswith(address)).exists())


def _hide_in_events() -> None:
    query: Any = Delivery.select(Delivery.delivery_id, Delivery.body).where(
        Delivery.job.is_null(), Delivery.event_type == EventType.ENDPOINT_DISABLED, Delivery.body != ""
    )
    for delivery_id, body in list(query.tuples()):
        event = json.loads(body)
        data = event["data"]
        if data["tenant"] == OPERATOR_TENANT:
            data["url"] = only_host(data["url"])
            data["last_error"] = data["last_error"].partition(":")[0]
            Delivery.update(body=encode_event(event)).where(Delivery.delivery_id == delivery_id).execute()
