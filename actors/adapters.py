"""Adapters that call an actor's function with the part of a message that it needs. mypy checks each call."""

from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID

from pydantic import BaseModel

from actors.context import Context, log
from actors.transitions import current_handoff
from domain.wire.messages import DeliveryMessage, DocumentMessage, JobMessage, QueueMessage
from models.jobs.correlation import remember_labels
from models.jobs.snapshot import Snapshot, find_snapshot


@dataclass(frozen=True)
class Adapter[Payload: BaseModel]:
    """The model that validates a message's kwargs, and the function that receives them as that model."""

    payload: type[Payload]
    call: Callable[[Context, Payload], None]


def with_payload[Payload: BaseModel](
    function: Callable[[Context, Payload], None], payload: type[Payload]
) -> Adapter[Payload]:
    """Pass the whole payload."""
    return Adapter(payload, function)


def without_payload(function: Callable[[Context], None]) -> Adapter[QueueMessage]:
    """Pass only the context, to a function that finds its work in the database."""
    return Adapter(QueueMessage, lambda context, _message: function(context))


def with_job_id(function: Callable[[Context, UUID], None]) -> Adapter[JobMessage]:
    """Pass the id of a job."""
    return Adapter(JobMessage, lambda context, message: function(context, message.job_id))


def with_document_id(function: Callable[[Context, UUID], None]) -> Adapter[DocumentMessage]:
    """Pass the id of a document."""
    return Adapter(DocumentMessage, lambda context, message: function(context, message.document_id))


def with_delivery_id(function: Callable[[Context, UUID], None]) -> Adapter[DeliveryMessage]:
    """Pass the id of an event's delivery."""
    return Adapter(DeliveryMessage, lambda context, message: function(context, message.delivery_id))


def with_snapshot(function: Callable[[Context, Snapshot], None]) -> Adapter[JobMessage]:
    """Pass the job with its document and attempts. A message for an unknown job is dropped."""

    def call(context: Context, message: JobMessage) -> None:
        snapshot = _snapshot_of(message.job_id)
        if snapshot is None:
            log.warning("message for an unknown job dropped")
            return
        remember_labels(snapshot.job)
        function(context, snapshot)

    return Adapter(JobMessage, call)


def _snapshot_of(job_id: UUID) -> Snapshot | None:
    """The snapshot that the step before has just written, or else the stored one."""
    handoff = current_handoff.get()
    if handoff is not None and handoff.snapshot is not None:
        return handoff.snapshot
    return find_snapshot(job_id)
