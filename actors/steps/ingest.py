"""Polls the provider for a job's attempt and stores the result. A webhook only triggers the poll."""

from __future__ import annotations

from actors.admission.admit import admit_after
from actors.admission.reservations import plan_again
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job
from actors.recovery.late_events import record_ignored_event, record_late_event, record_rejected_event
from actors.recovery.no_result import NoResult
from actors.results.fetch import collect_result
from actors.results.parse_locally import finish_local_parse
from actors.results.parts import AttemptEnd, end_without_more_pages, store_part
from actors.results.settlement import provider_for, read_bill, recheck_drifts, settle_late, with_cache_hit
from actors.transitions import apply
from domain.errors import InvalidResponse, Misconfigured, NotFound, ProviderBusy, ProviderRejected, Transient
from domain.job import events
from domain.job.coverage import requested_pages_of
from domain.job.parts import provider_part
from domain.job.polling import was_sent, was_stored
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.pricing import has_mixed_prices
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, EventMessage
from llamaparse.provider import JobStatus, ProviderJob, ProviderResult
from models.jobs import attempts
from models.jobs.snapshot import Snapshot, find_snapshot
from models.storage.merging import with_document_numbers
from models.tables import Attempt


def ingest_result(context: Context, event: EventMessage) -> None:
    """Fetch the status of a job's attempt, and store the result if it is ready. Idempotent."""
    snapshot = find_snapshot(event.job_id)
    if snapshot is None:
        log.warning("event for an unknown job", job_id=str(event.job_id), event_id=event.event_id)
        record_rejected_event(context, event, "unknown_job")
        return
    if event.provider_job_id is not None and not was_sent(snapshot, event.provider_job_id):
        # Before any provider call, which the rate limiter may postpone: the scheduler's message will not name the job.
        snapshot = apply(context, snapshot, events.Hinted(provider_job_id=event.provider_job_id)).snapshot
    job = snapshot.job
    attempt = snapshot.attempt
    # An ended job's create call may have been in flight, so an event about its open attempt may be genuine.
    if attempt is None or (attempt.state == AttemptState.OPEN and job.state not in FINAL):
        record_ignored_event(context, snapshot, event)
    if attempt is None and job.state == JobState.INGESTING:
        end_without_more_pages(context, snapshot)  # The worker that stored its last range has stopped.
    elif attempt is not None:
        if attempt.provenance == Provenance.MOCK:
            finish_local_parse(context, snapshot)
        elif attempt.provenance == Provenance.CACHED:
            plan_again(context, snapshot, attempt.attempt_id)  # The worker that took a paid result has stopped.
        else:
            _poll_provider(context, snapshot, attempt, event)
            if job.state in FINAL:
                NoResult(context, snapshot, attempt).abandon_if_expired()
    # The result comes first: only a message's first call is guaranteed a permit.
    settle_late(context, snapshot)
    recheck_drifts(context, snapshot)
    admit_after(context, job)


def _poll_provider(context: Context, snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> None:
    job = snapshot.job
    if event.provider_job_id != attempt.provider_job_id and was_stored(snapshot, event.provider_job_id):
        if attempt.state != AttemptState.OPEN:
            record_late_event(context, event, event.event_type)
        return  # It is about an earlier range.
    provider_job_id = attempt.provider_job_id or event.provider_job_id
    if event.provider_job_id not in {None, provider_job_id}:
        record_rejected_event(context, event, "other_provider_job")
    if provider_job_id is None or attempt.state == AttemptState.OPEN:
        if job.state in FINAL:
            # The job was cancelled during the create call. Find the provider job, if any, and cancel it.
            context.enqueue("search_in_doubt", job_id=job.job_id)
        return
    if (fetched := _fetch(context, snapshot, attempt, provider_job_id)) is None:
        return
    provider_job, result = fetched
    if attempt.state != AttemptState.SENT:
        if (bound := _bind(context, snapshot, attempt, provider_job, event)) is None:
            return
        snapshot = bound
    snapshot = _confirm_origin(context, snapshot, snapshot.get(attempt.attempt_id), provider_job)
    if snapshot.is_active(attempt.attempt_id):  # Otherwise another worker has ended it.
        _handle_response(context, snapshot, snapshot.get(attempt.attempt_id), provider_job, result, event.event_id)


def _handle_response(
    context: Context,
    snapshot: Snapshot,
    attempt: Attempt,
    provider_job: ProviderJob,
    result: ProviderResult | None,
    event_id: str | None,
) -> None:
    if result is not None and provider_job.status is JobStatus.COMPLETED and snapshot.job.state not in FINAL:
        _store(context, snapshot, attempt, result, event_id)
    else:
        NoResult(context, snapshot, attempt).handle_status(provider_job)


def _fetch(
    context: Context, snapshot: Snapshot, attempt: Attempt, provider_job_id: str
) -> tuple[ProviderJob, ProviderResult | None] | None:
    """Fetch the provider job and its result. None if that failed, and the failure has been handled."""
    job = snapshot.job
    result = None
    provider = provider_for(context, attempt)
    if provider is None:
        NoResult(context, snapshot, attempt).handle_other_provider()
        return None
    try:
        if job.state in FINAL:
            # An ended job needs only the cost, and its result may be the part that cannot be read.
            provider_job = provider.get(provider_job_id, with_cost=True)
        else:
            result = provider.fetch_result(provider_job_id, job.tier, job.options)
            provider_job = result.job
    except (InvalidResponse, ProviderRejected, NotFound) as error:
        no_result = NoResult(context, snapshot, attempt)
        log.warning("could not fetch result", job_id=str(job.job_id), error=no_result.describe(error))
        no_result.handle_refusal(error)
        return None
    except (Transient, Misconfigured) as error:
        log.warning("could not poll the provider", job_id=str(job.job_id), error=str(error))
        NoResult(context, snapshot, attempt).handle_outage(error)
        return None
    if attempt.unreachable_since is not None:
        attempts.set_attempt(attempt, unreachable_since=None)
    return provider_job, result


def _bind(
    context: Context, snapshot: Snapshot, attempt: Attempt, provider_job: ProviderJob, event: EventMessage
) -> Snapshot | None:
    """Bind an attempt to the job that a webhook named before the create response was recorded; None if it is not."""
    job_id = snapshot.job.job_id
    attempt_id = attempt.attempt_id
    # A signed event may name any provider job. Only that job's tags bind it to an attempt.
    if not provider_job.tags.match(context.instance, attempt_id):
        log.error("provider job does not belong to this attempt", job_id=str(job_id), provider_job_id=provider_job.id)
        bounded = event.model_copy(update={"provider_job_id": provider_job.id[:MAX_EVENT_FIELD_CHARS]})
        record_rejected_event(context, bounded, "not_this_attempts_job")
        return None
    snapshot = bind_provider_job(context, snapshot, attempt_id, provider_job).snapshot
    attempt = snapshot.get(attempt_id)
    is_bound = attempt.state == AttemptState.SENT and attempt.provider_job_id == provider_job.id
    return snapshot if is_bound else None


def _confirm_origin(context: Context, snapshot: Snapshot, attempt: Attempt, provider_job: ProviderJob) -> Snapshot:
    """Correct a sent attempt's `borrowed` if a poll shows tags that the create response lacked."""
    is_wrong = provider_job.tags.match if attempt.borrowed else provider_job.tags.contradict
    if not is_wrong(context.instance, attempt.attempt_id) or attempts.is_shared(attempt):
        return snapshot
    event = events.OriginCorrected(attempt_id=attempt.attempt_id, borrowed=not attempt.borrowed)
    return apply(context, snapshot, event).snapshot


def _store(
    context: Context, snapshot: Snapshot, attempt: Attempt, result: ProviderResult, event_id: str | None
) -> None:
    job = snapshot.job
    asked = requested_pages_of(job, attempt)
    try:
        with (
            collect_result(context, job, attempt, result) as fetched,
            with_document_numbers(context.store, job, asked, fetched) as parsed,
        ):
            bill = read_bill(result.job, parsed_pages=len(parsed.pages), price_varies=has_mixed_prices(job.options))
            bill = with_cache_hit(attempt, bill)
            provenance = Provenance.CACHED if bill.cached else Provenance.REAL
            how = "found by polling" if event_id is None else f"reported by webhook {event_id}"
            why = f"provider job {attempt.provider_job_id} completed, {how}"
            parsed_at = context.clock()
            if attempt.borrowed and result.job.created_at is not None:
                parsed_at = min(parsed_at, result.job.created_at)
            part = provider_part(job, parsed, provenance, asked=asked, why=why, parsed_at=parsed_at)
            store_part(context, snapshot, part, AttemptEnd(attempt, bill))
    except ProviderBusy as error:
        NoResult(context, snapshot, attempt).again(str(error), context.after(error.retry_after_s or 1.0))
    except InvalidResponse as error:
        NoResult(context, snapshot, attempt).handle_unusable_result(result.job, error)
