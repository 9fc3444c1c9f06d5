"""Polls the provider for a job's attempt and stores the result. A webhook only triggers the poll."""

from __future__ import annotations

from actors.admission.admit import admit_after
from actors.admission.reservations import plan_again
from actors.context import Context, log
from actors.recovery.in_doubt import bind_provider_job
from actors.results.fetch import collect_result
from actors.results.late_events import (
    record_ignored_event,
    record_late_event,
    record_rejected_event,
    was_sent,
    was_stored,
)
from actors.results.merging import with_document_numbers
from actors.results.no_result import Poll
from actors.results.ownership import confirm_origin
from actors.results.parts import AttemptEnd, finish_with_stored_pages, store_part
from actors.results.settlement import provider_for, read_bill, recheck_drifts, settle_late, with_cache_hit
from actors.steps.parse_locally import finish_local_parse
from actors.transitions import apply
from domain.errors import InvalidResponse, Misconfigured, NotFound, ProviderBusy, ProviderRejected, Transient
from domain.job import events
from domain.job.coverage import requested_pages_of
from domain.job.parts import provider_part
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.pricing import has_mixed_prices
from domain.wire.messages import MAX_EVENT_FIELD_CHARS, EventMessage
from llamaparse.provider import JobStatus, ProviderJob, ProviderResult
from models.jobs import attempts
from models.jobs.snapshot import find_snapshot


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
    job, attempt = snapshot.job, snapshot.attempt
    # An ended job's create call may have been in flight, so an event about its open attempt may be genuine.
    if attempt is None or (attempt.state == AttemptState.OPEN and job.state not in FINAL):
        record_ignored_event(context, snapshot, event)
    if attempt is None and job.state == JobState.INGESTING:
        finish_with_stored_pages(context, snapshot, why="no budget for more pages")
    elif attempt is not None:
        if attempt.provenance == Provenance.MOCK:
            finish_local_parse(context, snapshot)
        elif attempt.provenance == Provenance.CACHED:
            plan_again(context, snapshot, attempt.attempt_id)  # The worker that took a paid result has stopped.
        else:
            poll = Poll(context, snapshot, attempt)
            _poll_provider(poll, event)
            poll.abandon_if_expired()
    # The result comes first: only a message's first call is guaranteed a permit.
    settle_late(context, snapshot)
    recheck_drifts(context, snapshot)
    admit_after(context, job)


def _poll_provider(poll: Poll, event: EventMessage) -> None:
    context, job, attempt = poll.context, poll.job, poll.attempt
    if event.provider_job_id != attempt.provider_job_id and was_stored(poll.snapshot, event.provider_job_id):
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
    if (fetched := _fetch(poll, provider_job_id)) is None:
        return
    provider_job, result = fetched
    if attempt.state != AttemptState.SENT:
        if (bound := _bind(poll, provider_job, event)) is None:
            return
        poll = bound
    _handle_response(poll, provider_job, result, event)


def _handle_response(poll: Poll, provider_job: ProviderJob, result: ProviderResult | None, event: EventMessage) -> None:
    attempt_id = poll.attempt.attempt_id
    snapshot = confirm_origin(poll.context, poll.snapshot, poll.attempt, provider_job)
    if not snapshot.is_active(attempt_id):
        return  # Another worker has ended the attempt.
    poll = Poll(poll.context, snapshot, snapshot.get(attempt_id))
    if result is not None and provider_job.status is JobStatus.COMPLETED and poll.job.state not in FINAL:
        _store(poll, result, event.event_id)
    else:
        poll.handle_status(provider_job)


def _fetch(poll: Poll, provider_job_id: str) -> tuple[ProviderJob, ProviderResult | None] | None:
    """Fetch the provider job and its result. None if that failed, and the failure has been handled."""
    job, attempt, result = poll.job, poll.attempt, None
    provider = provider_for(poll.context, attempt)
    if provider is None:
        poll.handle_other_provider()
        return None
    try:
        if job.state in FINAL:
            # An ended job needs only the cost, and its result may be the part that cannot be read.
            provider_job = provider.get(provider_job_id, with_cost=True)
        else:
            result = provider.fetch_result(provider_job_id, job.tier, job.options)
            provider_job = result.job
    except (InvalidResponse, ProviderRejected, NotFound) as error:
        log.warning("could not fetch result", job_id=str(job.job_id), error=poll.describe(error))
        poll.handle_refusal(error)
        return None
    except (Transient, Misconfigured) as error:
        log.warning("could not poll the provider", job_id=str(job.job_id), error=str(error))
        poll.handle_outage(error)
        return None
    if attempt.unreachable_since is not None:
        attempts.set_attempt(attempt, unreachable_since=None)
    return provider_job, result


def _bind(poll: Poll, provider_job: ProviderJob, event: EventMessage) -> Poll | None:
    """Bind an attempt to the job that a webhook named before the create response was recorded; None if it is not."""
    context, job_id, attempt_id = poll.context, poll.job.job_id, poll.attempt.attempt_id
    # A signed event may name any provider job. Only that job's tags bind it to an attempt.
    if not provider_job.tags.match(context.instance, attempt_id):
        log.error("provider job does not belong to this attempt", job_id=str(job_id), provider_job_id=provider_job.id)
        bounded = event.model_copy(update={"provider_job_id": provider_job.id[:MAX_EVENT_FIELD_CHARS]})
        record_rejected_event(context, bounded, "not_this_attempts_job")
        return None
    snapshot = bind_provider_job(context, poll.snapshot, attempt_id, provider_job).snapshot
    attempt = snapshot.get(attempt_id)
    is_bound = attempt.state == AttemptState.SENT and attempt.provider_job_id == provider_job.id
    return Poll(context, snapshot, attempt) if is_bound else None


def _store(poll: Poll, result: ProviderResult, event_id: str | None) -> None:
    context, job, attempt = poll.context, poll.job, poll.attempt
    try:
        with (
            collect_result(context, job, attempt, result) as fetched,
            with_document_numbers(context.store, job, attempt, fetched) as parsed,
        ):
            bill = read_bill(result.job, parsed_pages=len(parsed.pages), price_varies=has_mixed_prices(job.options))
            bill = with_cache_hit(attempt, bill)
            provenance = Provenance.CACHED if bill.cached else Provenance.REAL
            how = "found by polling" if event_id is None else f"reported by webhook {event_id}"
            why = f"provider job {attempt.provider_job_id} completed, {how}"
            part = provider_part(job, parsed, provenance, asked=requested_pages_of(job, attempt), why=why)
            store_part(context, poll.snapshot, part, AttemptEnd(attempt, bill))
    except ProviderBusy as error:
        poll.again(str(error), context.after(error.retry_after_s or 1.0))
    except InvalidResponse as error:
        poll.handle_unusable_result(result.job, error)
