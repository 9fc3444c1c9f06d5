"""Applies a signed "003" webhook, if it names the provider job that its job is waiting for."""

from actors.context import Context, log
from actors.recovery.late_events import record_late_event, record_rejected_event
from actors.results.parts import AttemptEnd, store_part
from actors.transitions import apply
from domain.errors import DocumentRefused, NotFound
from domain.job import events
from domain.job.parts import undivided_part
from domain.job.polling import was_sent
from domain.job.provider_request import range_of
from domain.job.states import FINAL, AttemptState, Provenance
from domain.money.settlement import Bill
from domain.result.stored import decode_pages
from domain.wire.messages import Event003Message
from domain.wire.webhook_003 import Status003
from models.jobs.snapshot import Snapshot, find_snapshot
from models.tables import Attempt


def ingest_003(context: Context, event: Event003Message) -> None:
    """Store the event's result or failure. An event that does not match is recorded and changes nothing."""
    if (snapshot := find_snapshot(event.job_id)) is None:
        record_rejected_event(context, event, "no_such_parse")
    else:
        _handle(context, snapshot, event)
    if event.result_path is not None:
        context.store.delete(event.result_path)


def _handle(context: Context, snapshot: Snapshot, event: Event003Message) -> None:
    # A hint from the provider's own webhook takes precedence.
    if not was_sent(snapshot, event.parse_job_id) and not any(other.hinted_job_id for other in snapshot.attempts):
        snapshot = apply(context, snapshot, events.Hinted(provider_job_id=event.parse_job_id)).snapshot
    attempt = snapshot.attempt
    if attempt is None or snapshot.job.state in FINAL:
        if was_sent(snapshot, event.parse_job_id):
            # A duplicate, or polling got the result first.
            log.info("a late event", job_id=str(event.job_id), status=event.status)
            record_late_event(context, event, event.status)
        else:
            record_rejected_event(context, event, "no_such_parse")
    elif attempt.state != AttemptState.SENT or event.parse_job_id != attempt.provider_job_id:
        record_rejected_event(context, event, "other_parse_job")
        context.enqueue("ingest_result", job_id=event.job_id)
    elif event.status is Status003.FAILED:
        # The attempt keeps its reservation until the provider reports the cost.
        error = DocumentRefused(event.error or "the parse failed", reason="failed_003")
        apply(
            context,
            snapshot,
            events.GaveUp(
                attempt_id=attempt.attempt_id,
                error=error,
                initiator="ingest_003",
                check_at=context.clock(),
                counts=False,
            ),
        )
    elif event.status is Status003.PARSED and event.result_path is not None and range_of(snapshot.job, attempt) is None:
        # The event's pages need not have the document's numbers, so a range is fetched from the provider instead.
        _complete(context, snapshot, attempt, event.result_path)
    else:
        context.enqueue("ingest_result", job_id=event.job_id)


def _complete(context: Context, snapshot: Snapshot, attempt: Attempt, path: str) -> None:
    try:
        parsed = decode_pages(context.store.read(path))
    except NotFound:
        return  # A redelivered message: the first delivery deleted the file.
    why = "result received in a signed 003 event"
    is_paged = len(parsed.pages) > 1
    part = undivided_part(snapshot.job, parsed, Provenance.REAL, why=why, parsed_at=context.clock(), is_paged=is_paged)
    store_part(context, snapshot, part, AttemptEnd(attempt, Bill(None), is_003=True))
