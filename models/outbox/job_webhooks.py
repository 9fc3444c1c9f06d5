"""LlamaCloud-style webhooks requested with a submission, and their outbox events."""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID, uuid4, uuid5

from domain.errors import NotFound
from domain.job.states import JobState
from domain.wire.sealing import seal, unseal
from models.db.database import reading, transaction
from models.outbox.deliveries import EventSubject, create_deliveries
from models.tables import Delivery, Job, JobWebhook

TARGET: Final = "webhook:"
"""The prefix of a delivery target; the webhook's id follows."""
PENDING: Final = "parse.pending"
PARTIAL: Final = "parse.partial_success"
_EVENTS: Final[Mapping[JobState, str]] = {
    JobState.PARSING: "parse.running",
    JobState.INGESTING: "parse.running",
    JobState.COMPLETED: "parse.success",
    JobState.FAILED: "parse.error",
    JobState.REJECTED: "parse.error",
    JobState.CANCELLED: "parse.cancelled",
}
EVENTS: Final = (PENDING, "parse.running", "parse.success", "parse.error", PARTIAL, "parse.cancelled")
PENDING_LEASE: Final = timedelta(seconds=45)
"""When the scheduler sends a `parse.pending` event whose message was lost.

It is longer than a receiver may take (30 s), or the event would be sent twice. It is shorter than the wait of a new job
whose message was lost too (60 s), so that the event still comes first.
"""


@dataclass(frozen=True)
class Webhook:
    """A requested webhook.

    `events` is None for all events. `output_format` is ``json``, or ``string`` for JSON inside a JSON string. `sealed`
    is the encrypted ``{"secret": ..., "headers": {...}}``.
    """

    url: str
    events: Sequence[str] | None
    output_format: str
    sealed: str


def add_webhooks(
    job: Job, webhooks: Sequence[Webhook], now: datetime, *, deliver: Callable[[UUID], None] | None = None
) -> None:
    """Store a job's webhooks and add their `parse.pending` event. Call it in the submission's transaction.

    Args:
        deliver: receives the id of each delivery, for a caller that enqueues them after the commit. Without it, the
            scheduler sends them at its next sweep, by which time the job may have ended.
    """
    if not webhooks:
        return
    Job.update(has_webhooks=True).where(Job.job_id == job.job_id).execute()
    for webhook in webhooks:
        JobWebhook.create(
            webhook_id=uuid4(),
            job=job.job_id,
            url=webhook.url,
            events=None if webhook.events is None else list(webhook.events),
            output_format=webhook.output_format,
            sealed=webhook.sealed,
        )
    if deliver is None:
        _add_event(job, PENDING, now)
        return
    for delivery in _add_event(job, PENDING, now, due_at=now + PENDING_LEASE):
        deliver(delivery.delivery_id)


def webhooks_of(job_id: UUID) -> Sequence[Webhook]:
    """Return a job's webhooks, to be copied to a retry. A redo gets none."""
    return [
        Webhook(row.url, row.events, row.output_format, row.sealed)
        for row in JobWebhook.select().where(JobWebhook.job == job_id)
    ]


def add_state_event(job: Job, now: datetime, *, due_at: datetime | None = None) -> Sequence[Delivery]:
    """Add the event for a job's current state to the outbox, once per subscribed webhook, and return the deliveries.

    Call it in the transaction that changes the state.
    """
    event = _EVENTS.get(job.state)
    if not job.has_webhooks or event is None:
        return []
    if job.state == JobState.COMPLETED and job.failed_pages:
        event = PARTIAL
    return _add_event(job, event, now, due_at)


def _add_event(job: Job, event: str, now: datetime, due_at: datetime | None = None) -> list[Delivery]:
    added: list[Delivery] = []
    about = EventSubject(job.tenant, job.job_id)
    for webhook in JobWebhook.select().where(JobWebhook.job == job.job_id):
        if webhook.events is None or event in webhook.events:
            body = _body(webhook, event, now)
            added += create_deliveries(about, event, {f"{TARGET}{webhook.webhook_id}": body}, now, due_at=due_at)
    return added


def _body(webhook: JobWebhook, event: str, now: datetime) -> str:
    """The event in LlamaCloud's format. Its id is the same on every retry."""
    payload = {
        "event_id": str(uuid5(webhook.webhook_id, event)),
        "event_type": event,
        "timestamp": now.timestamp(),
        "data": {"id": str(webhook.job_id), "job_id": str(webhook.job_id)},
    }
    body = json.dumps(payload)
    return body if webhook.output_format == "json" else json.dumps(body)


def webhook_of(target: str) -> JobWebhook:
    """The webhook that a delivery target names. Raises `NotFound`."""
    with reading():
        found: JobWebhook | None = JobWebhook.get_or_none(JobWebhook.webhook_id == UUID(target.removeprefix(TARGET)))
    if found is None:
        raise NotFound("Webhook not found.")
    return found


def urls_of(targets: Iterable[str]) -> dict[str, str]:
    """Map delivery targets to URLs. A webhook that was deleted with its document maps to an empty string."""
    webhook_ids = {target: UUID(target.removeprefix(TARGET)) for target in targets if target.startswith(TARGET)}
    with reading():
        rows = JobWebhook.select().where(JobWebhook.webhook_id.in_(list(webhook_ids.values()))) if webhook_ids else ()
        found = {row.webhook_id: row.url for row in rows}
    return {target: found.get(webhook_ids[target], "") if target in webhook_ids else target for target in targets}


def reseal(secret_keys: Sequence[bytes]) -> int:
    """Re-encrypt all webhook secrets with the newest key, and return how many there were.

    `secret_keys` are newest first. Raises `BadSetting` if no key opens one of the secrets.
    """
    with transaction():
        found = list(JobWebhook.select())
        for webhook in found:
            sealed = seal(secret_keys, unseal(secret_keys, webhook.sealed))
            JobWebhook.update(sealed=sealed).where(JobWebhook.webhook_id == webhook.webhook_id).execute()
    return len(found)
