"""Taking in what the provider says of an attempt. A signed event only starts this; what counts is the `GET`."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from actors.admission.admit import admit_after
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job, cancel_at_provider, is_job_of_attempt, next_poll_at
from actors.results.deadlines import OPERATOR_WAIT, extend_if_queued, is_overdue, start_timeout
from actors.results.fetch import collect_result, fetch_result
from actors.results.late_events import record_late_event, record_rejected_event, was_sent
from actors.results.ownership import confirm_origin
from actors.results.settlement import (
    COST_EXPANSIONS,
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
from llamaparse.schemas import Job as ProviderJob
from llamaparse.schemas import JobStatus, ParseResult, failure_error, failure_text
from models.jobs import attempts, records
from models.recovery.webhook_hints import record_hint
from models.tables import Attempt, Job

CANCEL_TIMEOUT_S: Final = 600.0
"""How long the provider has to cancel what is stuck, in seconds. Only its word lets the document be sent again."""
ABANDON_AFTER_S: Final = 86_400.0
"""How long after its deadline a job that the provider does not end keeps its reservation at least, in seconds."""
ATTEMPT_STATE_FOR: Final = {
    JobStatus.COMPLETED: AttemptState.COMPLETED,
    JobStatus.FAILED: AttemptState.FAILED,
    JobStatus.CANCELLED: AttemptState.CANCELLED,
}


def ingest_result(context: Context, event: EventMessage) -> None:
    """Ask the provider how a job's attempt stands, and take the result in if there is one. Repeating it is harmless.

    Raises:
        StoreUnavailable: our own store or database can't be used now.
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
        # After the result: only a message's first call is sure of a slot.
        settle_late(context, records.get_job(job.job_id), ended)
        recheck_drifts(context, job)
    admit_after(context, job)


def _end_if_abandoned(context: Context, job: Job, attempt: Attempt) -> None:
    """Stop waiting for the provider to end the attempt of a job that ended long ago, so that it can be settled."""
    wait_s = max(ABANDON_AFTER_S, context.settings.usage_wait_seconds)
    if job.state in FINAL and attempt.state == AttemptState.SENT and is_overdue(context, attempt, wait_s):
        _abandon(context, attempt, DocumentRefused("The provider never finished the job.", reason="stuck"))


def _record_ignored(context: Context, event: EventMessage) -> None:
    """Keep an event that is late, or that names a job at the provider which is none of ours."""
    if was_sent(event.job_id, event.provider_job_id):
        record_late_event(context, event, event.event_type)
    elif event.provider_job_id is not None:
        record_rejected_event(context, event, EVENT_ROUTE, "no_such_parse")


def _poll_attempt(context: Context, job: Job, attempt: Attempt, event: EventMessage) -> None:
    if attempt.state == AttemptState.OPEN and job.state not in FINAL:
        # Of a job that has ended, the paid call may have been under way: then the event may be true.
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
            # It was cancelled while the paid call was under way: what that made is looked for, and stopped.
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
) -> ParseResult | None:
    """The provider's word, or None if it can't be had or isn't about this attempt; then the job is due later."""
    provider = provider_for(context, attempt)
    if provider is None:
        message = f"The job was sent to {attempt.base_url}, but this worker is not configured for that provider."
        wait_s = 0.0 if job.state in FINAL else OPERATOR_WAIT.total_seconds()
        if is_overdue(context, attempt, wait_s) and attempt.state == AttemptState.SENT:
            _abandon(context, attempt, DocumentRefused(message, reason="sent_elsewhere"))
        else:
            # The address may be put back: what was paid for there is not given up.
            schedule_poll(context, job, attempt, message)
        return None
    try:
        # Nobody waits for the result of a job that has ended: it may be the very part that can't be read.
        if job.state in FINAL:
            result = provider.get_job(provider_job_id, expand=COST_EXPANSIONS)
        else:
            result = fetch_result(provider, job, provider_job_id)
    except (OddAnswer, CallRefused, NotFound) as error:
        # Its own words, or nobody's: if that does not change, no result will ever come.
        log.warning("could not fetch result", job_id=str(job.job_id), error=_describe(attempt, error))
        _retry_or_give_up(context, job, attempt, error)
        return None
    except (Transient, Misconfigured) as error:
        log.warning("could not poll the provider", job_id=str(job.job_id), error=str(error))
        _retry_unreachable(context, job, attempt, error)
        return None
    if attempt.unreachable_since is not None:
        attempts.set_attempt(attempt, unreachable_since=None)
    # An id that is on record was verified when it was bound, and a GET need not repeat the metadata.
    if attempt.provider_job_id is None and not is_job_of_attempt(context, attempt, result.job):
        # A signed event may name any job of the provider's; only its own metadata binds it to an attempt.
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
    """The provider is asked about an attempt again, after a wait that grows.

    Args:
        due_at: when, if not at the next poll.
    """
    if attempt.state != AttemptState.SENT:
        # An event asked about it; what is in doubt is looked for at its own time.
        return
    if job.due_at is not None:
        records.postpone(job, due_at or next_poll_at(context, attempt, job.tries + 1), message=message)
    elif attempt.due_at is not None:
        attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries), tries=attempt.tries + 1)


def _describe(attempt: Attempt, error: ParsegateError) -> str:
    """An error's text, unless it may quote the name or metadata of a borrowed job."""
    return f"Could not read the provider's cached result ({error.reason})." if attempt.borrowed else str(error)


def _retry_unreachable(context: Context, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """Retry a request that failed for a temporary reason, unless every request has failed for too long."""
    settings, now = context.settings, context.clock()
    max_wait = OPERATOR_WAIT
    if isinstance(error, ProviderUnavailable):
        max_wait = timedelta(seconds=settings.stuck_after_seconds + settings.usage_wait_seconds)
    if attempt.state == AttemptState.SENT and job.state not in FINAL:
        if attempt.unreachable_since is None:
            attempts.set_attempt(attempt, unreachable_since=now)
        elif now >= attempt.unreachable_since + max_wait:
            # The attempt stays recoverable: a retry asks for its result before it pays again.
            message = f"Could not fetch the result: {_describe(attempt, error)}"
            _abandon(context, attempt, DocumentRefused(message, reason="no_result"))
            return
    # An event may have said that the result is there: that is not left to the next poll, minutes from now.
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
    if error.reason == "http_404":
        gone = DocumentRefused(f"The provider no longer has the job: {error}", reason="gone_at_provider")
        _abandon(context, attempt, gone)
        return
    _give_up(context, job, attempt, DocumentRefused(f"Could not fetch the result: {error}", reason="no_result"))


def _stop_borrowing(context: Context, job: Job, attempt: Attempt, why: str) -> None:
    """Leave a borrowed job that gives no result, at no cost. The document is sent once more, bypassing the cache."""
    if attempts.has_borrowed_before(attempt):
        _abandon(context, attempt, DocumentRefused(f"Could not fetch the result: {why}", reason="no_result"))
    else:
        retry_job(context, job, attempt, AttemptState.CANCELLED, Bill(ZERO), why=why)


def _abandon(context: Context, attempt: Attempt, error: Permanent) -> None:
    """End an attempt that the provider made and will not tell of any more: its cost is assumed in the end."""
    now = context.clock()
    with records.lock_job(attempt.job_id) as job:
        if attempts.step_attempt(attempt, AttemptState.SENT, AttemptState.CANCELLED, why=str(error), now=now):
            attempts.set_attempt(attempt, due_at=now)
            _fail(context, job, error)


def _give_up(context: Context, job: Job, attempt: Attempt, error: Permanent) -> None:
    """End a job whose result never comes. Its attempt stays, and with it the money, until the provider has ended it."""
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


def _handle_status(context: Context, job: Job, attempt: Attempt, result: ParseResult, event_id: str | None) -> None:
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
        _handle_failed(context, job, attempt, result, _failure_error(result.job))
    else:
        _handle_cancelled(context, job, attempt, result)


def _failure_error(provider_job: ProviderJob) -> ParsegateError:
    """Why a job failed, in the provider's own words where it gave more than a reason code."""
    error, text = (
        failure_error(provider_job) or DocumentRefused("The provider could not parse the document."),
        failure_text(provider_job),
    )
    return error if text in {"", error.reason} else type(error)(text, reason=error.reason)


def _handle_unfinished(context: Context, job: Job, attempt: Attempt, provider_job: ProviderJob) -> None:
    if job.state in FINAL:
        if attempt.provider_job_id is not None:
            # Nobody waits for it: what it has done so far is billed, and no more.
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
        # An event that was put off for this very question has moved the time, and may be newer than the answer.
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
            # From now on the deadline stays, so the cancellation is recognized as ours when it shows.
            attempts.set_attempt(attempt, cancel_requested_at=now)
        cancel_at_provider(context, attempt, provider_job.id)
        due_at = context.after(min(max(cancelling_s, 5.0), 120.0))
        records.postpone(job, due_at, message="The provider job is stuck. It will be cancelled and sent once more.")


def _handle_completed(context: Context, job: Job, attempt: Attempt, result: ParseResult, event_id: str | None) -> None:
    try:
        with collect_result(context, job, attempt, result) as parsed:
            bill = read_bill(result, parsed_pages=len(parsed.pages), price_varies=price_varies(job))
            bill = with_cache_hit(attempt, bill)
            provenance = Provenance.CACHED if bill.cached else Provenance.REAL
            # Whatever state `job` was read in: the answer to the paid call may have been taken in since.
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


def _handle_failed(context: Context, job: Job, attempt: Attempt, result: ParseResult, error: ParsegateError) -> None:
    if isinstance(error, Transient) and not attempts.was_made_before(attempt):
        _send_again(context, job, attempt, result, why=str(error))
    else:
        _close(context, job, attempt, result, error)


def _handle_cancelled(context: Context, job: Job, attempt: Attempt, result: ParseResult) -> None:
    if is_overdue(context, attempt) and not attempts.was_made_before(attempt):
        _send_again(context, job, attempt, result, why="stuck provider job cancelled")
    else:
        error = DocumentRefused("The job was cancelled at the provider.", reason="cancelled_at_provider")
        _close(context, job, attempt, result, error)


def _send_again(context: Context, job: Job, attempt: Attempt, result: ParseResult, *, why: str) -> None:
    """Once: a document gets two attempts that the provider makes, each with a reservation of its own."""
    bill = read_bill(result, parsed_pages=None, price_varies=False)
    retry_job(context, job, attempt, ATTEMPT_STATE_FOR[result.job.status], bill, why=why)


def _close(context: Context, job: Job, attempt: Attempt, result: ParseResult, error: ParsegateError | None) -> None:
    """The provider's word ends the attempt without a result; its job fails, and what was billed is settled.

    Args:
        error: why the job fails; None if it has ended before.
    """
    ended = ATTEMPT_STATE_FOR[result.job.status]
    with records.lock_job(job.job_id) as locked:
        why = str(error or f"provider job {result.job.id} is {result.job.status.value}")
        if not attempts.step_attempt(attempt, AttemptState.SENT, ended, why=why, now=context.clock()):
            return
        bill = read_bill(result, parsed_pages=None, price_varies=False)
        settle_or_wait(context, attempts.get_attempt(attempt.attempt_id), bill)
        if error is not None:
            _fail(context, locked, error)
