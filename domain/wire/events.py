"""Outgoing events, in the CloudEvents 1.0 JSON format (cloudevents.io).

Annotations are not postponed here, because a `TypedDict` would then not know which of its keys are required.
"""

import json
from collections.abc import Mapping
from datetime import datetime
from enum import StrEnum
from typing import Any, Final, NotRequired, Required, TypedDict
from uuid import UUID, uuid4, uuid5

from domain.clock import format_utc


class EventType(StrEnum):
    """Routing keys on the events exchange; the last part of a CloudEvent's type."""

    PARSED = "document.parsed"
    FAILED = "document.failed"
    DEFERRED = "document.deferred"
    THRESHOLD = "budget.threshold"
    EXHAUSTED = "budget.exhausted"
    DRIFT = "billing.drift"
    DEGRADED = "service.degraded"
    RECOVERED = "service.recovered"
    BATCH_COMPLETED = "batch.completed"
    ENDPOINT_DISABLED = "endpoint.disabled"
    # Not under `document.`, whose consumers expect a job's fields.
    DELETION_REQUESTED = "deletion.requested"
    TENANT_DELETED = "tenant.deleted"


class DocumentData(TypedDict):
    """The state of a document's job.

    `status_003` is the state's name in the "003" format. `credits` is final once `settled` is true. `parsed_path` is
    the result's store path and `parsed_sha256` its checksum. `reason` and `message` explain why there is no result.
    `truncated` and `failed_pages` (page numbers) flag an incomplete result, and `warnings` says how to get the rest.
    `simulated` is true if the bundled simulator stood in for the provider.

    `is_fallback` is true if the local parser stood in for pages that were meant for the provider. `is_encoded_text`,
    `is_non_document` and `has_long_sheet` name the other reasons why a file is parsed locally in place of an upload.
    """

    job_id: str
    document_id: str
    user_id: str
    correlation_id: str
    batch_id: str | None
    tenant: str
    metadata: dict[str, str]
    state: str
    status_003: str
    tier: str
    pages: int | None
    parsed_pages: int | None
    provenance: str | None
    is_fallback: NotRequired[bool]
    is_encoded_text: NotRequired[bool]
    is_non_document: NotRequired[bool]
    has_long_sheet: NotRequired[bool]
    simulated: bool
    truncated: bool
    failed_pages: list[int] | None
    warnings: list[str]
    credits: float
    settled: bool
    parsed_path: str | None
    parsed_sha256: str | None
    reason: str | None
    message: str | None


class ThresholdData(TypedDict):
    """A budget has reached an alert threshold. Reserved credits count as used."""

    percent: int
    budget: str
    window: str
    limit_credits: float
    limit_usd: float
    spent_credits: float
    spent_usd: float
    reserved_credits: float
    reserved_usd: float
    simulated: bool


class ExhaustedData(TypedDict, total=False):
    """A document did not fit in a budget.

    If `budget` is ``account``, the provider account is out of credits. The event then has no amounts: `until` says when
    sending resumes, and `why` gives the cause.
    """

    budget: Required[str]
    window: str
    limit_credits: float
    limit_usd: float
    free_credits: float
    free_usd: float
    until: str
    why: str
    simulated: Required[bool]


class DriftData(TypedDict):
    """The provider's bill differs from the expected price. `billed_credits` is null if no bill was reported."""

    drift: str
    job_id: str
    attempt_id: str
    correlation_id: str
    priced_credits: float
    billed_credits: float | None
    explanation: str | None
    simulated: bool


class DegradedData(TypedDict):
    """Parsegate has stopped calling one of the provider's endpoints.

    The `cause` is ``unavailable`` or ``credential_refused``.
    """

    endpoint: str
    why: str
    cause: str
    next_try_at: str | None
    simulated: bool


class RecoveredData(TypedDict):
    """Parsegate has resumed calling one of the provider's endpoints. `seconds` is the length of the outage."""

    endpoint: str
    why: str
    seconds: float
    simulated: bool


class BatchData(TypedDict):
    """A batch has finished. `states` counts its jobs by state. `credits` is final once `settled` is true."""

    batch_id: str
    correlation_id: str
    tenant: str
    documents: int
    states: dict[str, int]
    pages: int
    credits: float
    settled: bool
    simulated: bool


class ReceiverData(TypedDict):
    """A callback endpoint was disabled and receives no further deliveries."""

    endpoint_id: str
    tenant: str
    url: str
    failing_since: str
    failures: int
    last_error: str | None
    simulated: bool


class DeletionData(TypedDict):
    """Someone deleted a document, even one that had expired, or blocked its id. Retention publishes nothing.

    The ids are as in the document's other events. For a blocked id, `user_id` is the nil UUID unless the token was
    private.
    """

    tenant: str
    document_id: str
    user_id: str
    simulated: bool


class TenantData(TypedDict):
    """A tenant's deletion has finished. It stands for all of its documents, which get no events of their own."""

    tenant: str
    simulated: bool


EVENT_DATA_TYPES: Final[Mapping[EventType, type]] = {
    EventType.PARSED: DocumentData,
    EventType.FAILED: DocumentData,
    EventType.DEFERRED: DocumentData,
    EventType.THRESHOLD: ThresholdData,
    EventType.EXHAUSTED: ExhaustedData,
    EventType.DRIFT: DriftData,
    EventType.DEGRADED: DegradedData,
    EventType.RECOVERED: RecoveredData,
    EventType.BATCH_COMPLETED: BatchData,
    EventType.ENDPOINT_DISABLED: ReceiverData,
    EventType.DELETION_REQUESTED: DeletionData,
    EventType.TENANT_DELETED: TenantData,
}
"""The payload type of each event. Every payload also has a `correlation_id`."""


def cloud_event(
    event_type: EventType, subject: UUID | str, data: Mapping[str, Any], *, instance: str, now: datetime
) -> dict[str, Any]:
    """Build an event. The id of a job or batch event is deterministic, so building it again gives the same id.

    An event that no submission caused uses its own id as the correlation id.

    Args:
        subject: a job or batch id, or the name of a budget, endpoint, document or tenant.
        data: JSON values.
        instance: this installation's id.
    """
    event_id = str(uuid5(subject, event_type.value) if isinstance(subject, UUID) else uuid4())
    return {
        "specversion": "1.0",
        "id": event_id,
        "source": f"/parsegate/{instance}",
        "type": event_type.value,
        "subject": str(subject),
        "time": format_utc(now),
        "datacontenttype": "application/json",
        "data": {"correlation_id": event_id, **data},
    }


def encode_event(event: Mapping[str, Any]) -> str:
    return json.dumps(event, separators=(",", ":"), ensure_ascii=False)
