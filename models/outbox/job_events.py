"""Outbox events about a job, written in the transaction that changes the job."""

from collections.abc import Sequence
from datetime import datetime

from domain.job.coverage import shows_result
from domain.job.encoded_text import is_encoded_text
from domain.job.fallback import is_fallback
from domain.job.long_sheets import has_long_sheet
from domain.job.non_documents import is_non_document
from domain.job.states import STATUS_003, JobState
from domain.money.amounts import to_credits
from domain.wire.events import DocumentData, EventType, cloud_event, encode_event
from models.jobs.snapshot import Snapshot
from models.outbox import deliveries
from models.storage.completeness import completeness_of
from models.tables import Delivery
from models.trial.open_data import is_simulated


def add_event(
    snapshot: Snapshot, event_type: EventType, *, instance: str, exchange: bool, now: datetime, due_at: datetime | None
) -> Sequence[Delivery]:
    """Add an event about a job to the outbox, once per receiver, and return the new deliveries."""
    job = snapshot.job
    targets = deliveries.targets_of(job.callback_url, exchange=exchange)
    if not targets:
        return ()
    body = encode_event(cloud_event(event_type, job.job_id, _event_data(snapshot), instance=instance, now=now))
    subject = deliveries.EventSubject(job.tenant, job.job_id)
    return deliveries.create_deliveries(subject, event_type, dict.fromkeys(targets, body), now, due_at=due_at)


def _event_data(snapshot: Snapshot) -> DocumentData:
    job = snapshot.job
    has_result = shows_result(job)
    return {
        "job_id": str(job.job_id),
        "document_id": str(job.document.given_id),
        "user_id": str(job.document.given_user_id),
        "correlation_id": str(job.correlation_id),
        "batch_id": None if job.batch_id is None else str(job.batch_id),
        "tenant": job.tenant,
        "metadata": job.document.metadata or {},
        "state": job.state.value,
        "status_003": STATUS_003[job.state],
        "tier": job.tier,
        "pages": job.pages,
        "parsed_pages": job.parsed_pages if has_result else None,
        "provenance": job.provenance.value if has_result and job.provenance else None,
        "is_fallback": has_result and is_fallback(job),
        "is_encoded_text": is_encoded_text(job),
        "is_non_document": is_non_document(job),
        "has_long_sheet": has_long_sheet(job),
        "simulated": is_simulated(job),
        **completeness_of(job),
        "credits": float(to_credits(job.cost)),
        "settled": all(attempt.settled_at is not None for attempt in snapshot.recent),
        # A partial result's files are replaced as it grows, so their path is not published.
        "parsed_path": job.parsed_path if job.state == JobState.COMPLETED else None,
        "parsed_sha256": job.parsed_sha256 if job.state == JobState.COMPLETED else None,
        "reason": job.reason,
        "message": job.message,
    }
