"""Polls the provider for a job's attempt and applies the outcome. A webhook only triggers the `GET`."""

from __future__ import annotations

from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Final

from actors.admission.admit import admit_after
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job, cancel_at_provider
from actors.results.deadlines import OPERATOR_WAIT, extend_if_queued, is_overdue, next_poll_at, start_timeout
from actors.results.fetch import collect_result
from actors.results.late_events import record_late_event, record_rejected_event, was_sent
from actors.results.ownership import confirm_origin
from actors.results.settlement import (
    price_varies,
    provider_for,
    read_bill,
    recheck_drifts,
    settle_late,
    settle_or_wait,
    with_cache_hit,
)
from actors.steps.finish import complete_job, fail_job
from actors.steps.parse_locally import finish_local_parse
from actors.steps.retry import retry_job
from actors.steps.reuse import finish_reuse
from domain.errors import (
    CallRefused,
    DocumentRefused,
    Misconfigured,
    NotFound,
    OddAnswer,
    ParsegateError,
    Permanent,
    ProviderBusy,
    ProviderUnavailable,
    Transient,
)
from domain.job.states import ATTEMPT_FINAL, FINAL, AttemptState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, EventMessage
from domain.wire.signatures import EVENT_ROUTE
from llamaparse.provider import JobStatus, Missing, ProviderJob, ProviderResult
from models.jobs import attempts, records
from models.recovery.webhook_hints import record_hint
from models.tables import Attempt, Job

CANCEL_TIMEOUT_S: Final = 600.0
"""How long the provider has to cancel a stuck job. The document is sent again only after the provider confirms."""
ABANDON_AFTER_S: Final = 86_400.0
"""How long past its deadline a provider job that never ends keeps its reservation, at least."""
ATTEMPT_STATE_FOR: Final = {
    JobStatus.COMPLETED: AttemptState.COMPLETED,
    JobStatus.FAILED: AttemptState.FAILED,
    JobStatus.CANCELLED: AttemptState.CANCELLED,
}


def ingest_result(context: Context, event: EventMessage) -> None:
    """Fetch the status of a job's attempt, and store the result if it is ready. Idempotent.

    Raises:
        StoreUnavailable: the store or the database is unavailable.
    """
    job = records.find_job(event.job_id)
    if job is None:
        log.warning("event for an unknown job", job_id=str(event.job_id), event_id=event.event_id)
        record_rejected_event(context, event, EVENT_ROUTE, "unknown_job")
        return
    job_attempts = attempts.for_job(job.job_id)
    record_hint(job_attempts, event.provider_job_id)
    attempt = next((attempt for attempt in job_attempts if attempt.state not in ATTEMPT_FINAL), None)
    if attempt is not None:
        _poll_attempt(context, job, attempt, event)
        _end_if_abandoned(context, job, attempt)
    else:
        _record_ignored(context, event)
    if ended := [other.attempt_id for other in job_attempts if other.state in ATTEMPT_FINAL]:
        # The result comes first: only a message's first call is guaranteed a permit.
        settle_late(context, records.get_job(job.job_id), ended)
        recheck_drifts(context, job)
    admit_after(context, job)


def _end_if_abandoned(context: Context, job: Job, attempt: Attempt) -> None:
    """Abandon the attempt of a job that ended long ago, so that its reservation can be settled."""
    wait_s = max(ABANDON_AFTER_S, context.settings.usage_wait_seconds)
    if job.state in FINAL and attempt.state == AttemptState.SENT and is_overdue(context, attempt, wait_s):
        _abandon(context, attempt, DocumentRefused("The provider never finished the job.", reason="stuck"))


def _record_ignored(context: Context, event: EventMessage) -> None:
    """Record an event that is late or names a provider job that this job never created."""
    if was_sent(event.job_id, event.provider_job_id):
        record_late_event(context, event, event.event_type)
    elif event.provider_job_id is not None:
        record_rejected_event(context, event, EVENT_ROUTE, "no_such_parse")


def _poll_attempt(context: Context, job: Job, attempt: Attempt, event: EventMessage) -> None:
    if attempt.state == AttemptState.OPEN and job.state not in FINAL:
        # Not for an ended job: its create call may have been in flight, so the event may be genuine.
        _record_ignored(context, event)
    if attempt.provenance == Provenance.MOCK:
        finish_local_parse(context, job.job_id)
        return
    if attempt.provenance == Provenance.CACHED:
        finish_reuse(context, job.job_id)
        return
    if attempt.provider_job_id is not None and event.provider_job_id not in (None, attempt.provider_job_id):
        record_rejected_event(context, event, EVENT_ROUTE, "other_provider_job")
    provider_job_id = attempt.provider_job_id or event.provider_job_id
    if provider_job_id is None or attempt.state == AttemptState.OPEN:
        if job.state in FINAL:
            # The job was cancelled during the create call. Find the provider job, if any, and cancel it.
            context.enqueue("search_in_doubt", job_id=job.job_id)
        return
    result = _fetch(context, job, attempt, provider_job_id, event)
    if result is None:
        return
    if attempt.state != AttemptState.SENT:
        bind_provider_job(context, job.job_id, attempt.attempt_id, result.job)
        job, attempt = records.get_job(job.job_id), attempts.get_attempt(attempt.attempt_id)
    if attempt.state == AttemptState.SENT and attempt.provider_job_id == result.job.id:
        _handle_status(context, job, confirm_origin(context, attempt, result.job), result, event.event_id)


def _fetch(
    context: Context, job: Job, attempt: Attempt, provider_job_id: str, event: EventMessage
) -> ProviderResult | None:
    """Fetch the provider job. None if that failed and was rescheduled, or if it belongs to another attempt."""
    provider = provider_for(context, attempt)
    if provider is None:
        message = f"The job was sent to {attempt.base_url}, but this worker is not configured for that provider."
        wait_s = 0.0 if job.state in FINAL else OPERATOR_WAIT.total_seconds()
        if is_overdue(context, attempt, wait_s) and attempt.state == AttemptState.SENT:
            _abandon(context, attempt, DocumentRefused(message, reason="sent_elsewhere"))
        else:
            # The operator may restore the URL, so keep waiting for the paid result.
            schedule_poll(context, job, attempt, message)
        return None
    try:
        # An ended job needs only the cost, and its result may be the part that cannot be read.
        if job.state in FINAL:
            result = SimpleNamespace(job=provider.get(provider_job_id, with_cost=True))
        else:
            result = provider.fetch_result(provider_job_id, job.tier, job.options)
    except (OddAnswer, CallRefused, NotFound) as error:
        # If this error persists, no result will ever come.
        log.warning("could not fetch result", job_id=str(job.job_id), error=_describe(attempt, error))
        _retry_or_give_up(context, job, attempt, error)
        return None
    except (Transient, Misconfigured) as error:
        log.warning("could not poll the provider", job_id=str(job.job_id), error=str(error))
        _retry_unreachable(context, job, attempt, error)
        return None
    if attempt.unreachable_since is not None:
        attempts.set_attempt(attempt, unreachable_since=None)
    # A stored id was verified when it was bound, and a GET may omit the metadata.
    if attempt.provider_job_id is None and not result.job.tags.match(context.instance, attempt.attempt_id):
        # A signed event may name any provider job. Only that job's metadata binds it to an attempt.
        log.error(
            "provider job does not belong to this attempt", job_id=str(job.job_id), provider_job_id=provider_job_id
        )
        bounded = event.model_copy(update={"provider_job_id": provider_job_id[:MAX_EVENT_FIELD_CHARS]})
        record_rejected_event(context, bounded, EVENT_ROUTE, "not_this_attempts_job")
        return None
    return result


def schedule_poll(
    context: Context, job: Job, attempt: Attempt, message: str | None, *, due_at: datetime | None = None
) -> None:
    """Schedule the attempt's next poll: at `due_at`, or after a backoff."""
    if attempt.state != AttemptState.SENT:
        # A webhook triggered this poll. The in-doubt search has its own schedule.
        return
    if job.due_at is not None:
        records.postpone(job, due_at or next_poll_at(context, attempt, job.tries + 1), message=message)
    elif attempt.due_at is not None:
        attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries), tries=attempt.tries + 1)


def _describe(attempt: Attempt, error: ParsegateError) -> str:
    """The error's text, unless it could quote a borrowed job's name or metadata."""
    return f"Could not read the provider's cached result ({error.reason})." if attempt.borrowed else str(error)


def _retry_unreachable(context: Context, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """Retry after a transient error, unless every request has failed for too long."""
    settings, now = context.settings, context.clock()
    max_wait = OPERATOR_WAIT
    if isinstance(error, ProviderUnavailable):
        max_wait = timedelta(seconds=settings.stuck_after_seconds + settings.usage_wait_seconds)
    if attempt.state == AttemptState.SENT and job.state not in FINAL:
        if attempt.unreachable_since is None:
            attempts.set_attempt(attempt, unreachable_since=now)
        elif now >= attempt.unreachable_since + max_wait:
            # The attempt stays recoverable: a retry fetches its result before paying again.
            message = f"Could not fetch the result: {_describe(attempt, error)}"
            _abandon(context, attempt, DocumentRefused(message, reason="no_result"))
            return
    # A webhook may have announced the result, so retry soon instead of at the next poll.
    schedule_poll(
        context, job, attempt, f"Will poll again: {_describe(attempt, error)}", due_at=context.retry_at(job.tries)
    )


def _retry_or_give_up(context: Context, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    if attempt.borrowed and (isinstance(error, Permanent) or job.state in FINAL or is_overdue(context, attempt)):
        _stop_borrowing(context, job, attempt, _describe(attempt, error))
        return
    if not is_overdue(context, attempt) or attempt.state != AttemptState.SENT:
        schedule_poll(context, job, attempt, f"Will poll again: {_describe(attempt, error)}")
        return
    if isinstance(error, Missing):
        gone = DocumentRefused(f"The provider no longer has the job: {error}", reason="gone_at_provider")
        _abandon(context, attempt, gone)
        return
    _give_up(context, job, attempt, DocumentRefused(f"Could not fetch the result: {error}", reason="no_result"))


def _stop_borrowing(context: Context, job: Job, attempt: Attempt, why: str) -> None:
    """Drop a borrowed job that yields no result, at no cost, and send the document once more, bypassing the cache."""
    if attempts.has_borrowed_before(attempt):
        _abandon(context, attempt, DocumentRefused(f"Could not fetch the result: {why}", reason="no_result"))
    else:
        retry_job(context, job, attempt, AttemptState.CANCELLED, Bill(ZERO), why=why)


def _abandon(context: Context, attempt: Attempt, error: Permanent) -> None:
    """End an attempt that the provider no longer reports on. Its cost is eventually assumed."""
    now = context.clock()
    with records.lock_job(attempt.job_id) as job:
        if attempts.step_attempt(attempt, AttemptState.SENT, AttemptState.CANCELLED, why=str(error), now=now):
            attempts.set_attempt(attempt, due_at=now)
            _fail(context, job, error)


def _give_up(context: Context, job: Job, attempt: Attempt, error: Permanent) -> None:
    """Fail a job whose result never comes. Its attempt keeps the reservation until the provider ends it."""
    with records.lock_job(job.job_id) as locked:
        if not attempts.is_active(attempt):
            return
        _fail(context, locked, error)
        attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries, first_s=60.0), tries=attempt.tries + 1)
    if attempt.provider_job_id is not None:
        cancel_at_provider(context, attempt, attempt.provider_job_id)


def _fail(context: Context, job: Job, error: ParsegateError) -> None:
    if job.state not in FINAL:
        fail_job(context, job, error, who="ingest_result")


def _handle_status(context: Context, job: Job, attempt: Attempt, result: ProviderResult, event_id: str | None) -> None:
    status = result.job.status
    if attempt.borrowed and status is not JobStatus.COMPLETED and (status.is_final or job.state in FINAL):
        _stop_borrowing(context, job, attempt, f"The job from the provider's cache has status {status.value}.")
    elif not status.is_final:
        _handle_unfinished(context, job, attempt, result.job)
    elif job.state in FINAL:
        _close(context, job, attempt, result, None)
    elif status is JobStatus.COMPLETED:
        _handle_completed(context, job, attempt, result, event_id)
    elif status is JobStatus.FAILED:
        _handle_failed(context, job, attempt, result, result.job.error)
    else:
        _handle_cancelled(context, job, attempt, result)


def _handle_unfinished(context: Context, job: Job, attempt: Attempt, provider_job: ProviderJob) -> None:
    if job.state in FINAL:
        if attempt.provider_job_id is not None:
            # The result is no longer needed. Cancel, so that no more pages are billed.
            cancel_at_provider(context, attempt, attempt.provider_job_id)
        schedule_poll(context, job, attempt, None)
        return
    try:
        attempt = extend_if_queued(context, start_timeout(context, job, attempt, provider_job.status), provider_job)
    except ProviderBusy as error:
        schedule_poll(context, job, attempt, f"Will poll again: {error}", due_at=context.retry_at(job.tries))
        return
    if is_overdue(context, attempt):
        _handle_stuck(context, job, attempt, provider_job)
        return
    with records.lock_job(job.job_id) as locked:
        # A webhook that arrived during this poll has moved `due_at`, and may be newer than the response.
        if locked.due_at == job.due_at:
            schedule_poll(context, job, attempt, None)


def _handle_stuck(context: Context, job: Job, attempt: Attempt, provider_job: ProviderJob) -> None:
    """Cancel a stuck job so that it can be sent once more, or fail it if that was tried or cannot be done."""
    assert attempt.submitted_at is not None, "it is overdue"
    now = context.clock()
    hours = (now - attempt.submitted_at).total_seconds() / 3600
    message = f"The provider job is still {provider_job.status.value} after {hours:.1f} hours."
    cancelling_s = (now - (attempt.cancel_requested_at or now)).total_seconds()
    if attempt.borrowed:
        _stop_borrowing(context, job, attempt, message)
    elif attempts.was_made_before(attempt) or cancelling_s >= CANCEL_TIMEOUT_S:
        _give_up(context, job, attempt, DocumentRefused(message, reason="stuck"))
    else:
        if attempt.cancel_requested_at is None:
            # This freezes the deadline, so that the cancellation is later recognized as ours.
            attempts.set_attempt(attempt, cancel_requested_at=now)
        cancel_at_provider(context, attempt, provider_job.id)
        due_at = context.after(min(max(cancelling_s, 5.0), 120.0))
        records.postpone(job, due_at, message="The provider job is stuck. It will be cancelled and sent once more.")


def _handle_completed(
    context: Context, job: Job, attempt: Attempt, result: ProviderResult, event_id: str | None
) -> None:
    try:
        with collect_result(context, job, attempt, result) as parsed:
            bill = read_bill(result, parsed_pages=len(parsed.pages), price_varies=price_varies(job))
            bill = with_cache_hit(attempt, bill)
            provenance = Provenance.CACHED if bill.cached else Provenance.REAL
            # The job's state may be stale: the create call's response may have been recorded since.
            complete_job(context, job, attempt, parsed, provenance=provenance, bill=bill, webhook_event=event_id)
    except ProviderBusy as error:
        schedule_poll(context, job, attempt, str(error), due_at=context.after(error.retry_after_s or 1.0))
    except OddAnswer as error:
        if attempt.borrowed:
            _retry_or_give_up(context, job, attempt, error)
        elif is_overdue(context, attempt):
            _close(
                context,
                job,
                attempt,
                result,
                DocumentRefused(f"Could not fetch the result: {error}", reason="no_result"),
            )
        else:
            schedule_poll(context, job, attempt, f"Will poll again: {error}")


def _handle_failed(context: Context, job: Job, attempt: Attempt, result: ProviderResult, error: ParsegateError) -> None:
    if isinstance(error, Transient) and not attempts.was_made_before(attempt):
        _send_again(context, job, attempt, result, why=str(error))
    else:
        _close(context, job, attempt, result, error)


def _handle_cancelled(context: Context, job: Job, attempt: Attempt, result: ProviderResult) -> None:
    if is_overdue(context, attempt) and not attempts.was_made_before(attempt):
        _send_again(context, job, attempt, result, why="stuck provider job cancelled")
    else:
        error = DocumentRefused("The job was cancelled at the provider.", reason="cancelled_at_provider")
        _close(context, job, attempt, result, error)


def _send_again(context: Context, job: Job, attempt: Attempt, result: ProviderResult, *, why: str) -> None:
    """Retry with a new reservation. A document gets at most two provider jobs."""
    bill = read_bill(result, parsed_pages=None, price_varies=False)
    retry_job(context, job, attempt, ATTEMPT_STATE_FOR[result.job.status], bill, why=why)


def _close(context: Context, job: Job, attempt: Attempt, result: ProviderResult, error: ParsegateError | None) -> None:
    """End the attempt without a result and settle its cost. Fail the job with `error`; None if it has already ended."""
    ended = ATTEMPT_STATE_FOR[result.job.status]
    with records.lock_job(job.job_id) as locked:
        why = str(error or f"provider job {result.job.id} is {result.job.status.value}")
        if not attempts.step_attempt(attempt, AttemptState.SENT, ended, why=why, now=context.clock()):
            return
        bill = read_bill(result, parsed_pages=None, price_varies=False)
        settle_or_wait(context, attempts.get_attempt(attempt.attempt_id), bill)
        if error is not None:
            _fail(context, locked, error)
