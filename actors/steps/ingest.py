"""Polls the provider for a job's attempt and stores the result. A webhook only triggers the poll."""

from actors.admission.admit import admit_after
from actors.context import Context, log
from actors.recovery.early_events import bind_if_early, remember_hint
from actors.recovery.late_events import (
    record_if_unexpected,
    record_late_event,
    record_rejected_event,
    record_unknown_job,
)
from actors.recovery.no_result import NoResult
from actors.recovery.nothing_to_fetch import is_about_earlier_range, resume_if_interrupted, search_if_cancelled
from actors.recovery.ownership import confirm_origin
from actors.results.empty_results import fail_empty_pages
from actors.results.fetch import collect_result
from actors.results.parse_locally import finish_local_parse
from actors.results.parts import AttemptEnd, store_part
from actors.results.settlement import provider_for, read_bill, recheck_drifts, settle_late, with_cache_hit
from domain.errors import InvalidResponse, Misconfigured, NotFound, ProviderBusy, ProviderRejected, Transient
from domain.job.coverage import requested_pages_of
from domain.job.parts import provider_part
from domain.job.states import FINAL, AttemptState, Provenance
from domain.money.pricing import has_mixed_prices
from domain.wire.messages import EventMessage
from llamaparse.provider import JobStatus, ProviderJob, ProviderResult
from models.jobs import attempts
from models.jobs.snapshot import Snapshot, find_snapshot
from models.storage.merging import with_document_numbers
from models.tables import Attempt


def ingest_result(context: Context, event: EventMessage) -> None:
    """Find the job, fetch its result, store it if it is ready, and settle. Idempotent."""
    snapshot = _find_job(context, event)
    if snapshot is None:
        return
    attempt = snapshot.attempt
    if attempt is None or attempt.provenance == Provenance.CACHED:
        resume_if_interrupted(context, snapshot)
    elif attempt.provenance == Provenance.STAND_IN:
        finish_local_parse(context, snapshot)
    else:
        _fetch_and_store(context, snapshot, attempt, event)
        NoResult(context, snapshot, attempt).abandon_if_expired()
    # The result comes first: only a message's first call is guaranteed a permit.
    _settle(context, snapshot)


def _find_job(context: Context, event: EventMessage) -> Snapshot | None:
    """Load the event's job. An event that comes early, comes late or matches nothing is recorded."""
    snapshot = find_snapshot(event.job_id)
    if snapshot is None:
        record_unknown_job(context, event)
        return None
    snapshot = remember_hint(context, snapshot, event)
    record_if_unexpected(context, snapshot, event)
    return snapshot


def _fetch_and_store(context: Context, snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> None:
    provider_job_id = _choose_provider_job(context, snapshot, attempt, event)
    if provider_job_id is None:
        return
    fetched = _fetch(context, snapshot, attempt, provider_job_id)
    if fetched is None:
        return
    provider_job, result = fetched
    current = _confirm_attempt(context, snapshot, attempt, provider_job, event)
    if current is None:
        return
    attempt = current.get(attempt.attempt_id)
    is_wanted = current.job.state not in FINAL
    if result is not None and provider_job.status is JobStatus.COMPLETED and is_wanted:
        _store(context, current, attempt, result, event.event_id)
    else:
        NoResult(context, current, attempt).handle_status(provider_job)


def _choose_provider_job(context: Context, snapshot: Snapshot, attempt: Attempt, event: EventMessage) -> str | None:
    """Return the id of the provider job to fetch. None if there is none, and the event has been handled."""
    is_unsent = attempt.state == AttemptState.OPEN
    if is_about_earlier_range(snapshot, attempt, event):
        if not is_unsent:
            record_late_event(context, event, event.event_type)
        return None
    provider_job_id = attempt.provider_job_id or event.provider_job_id
    if event.provider_job_id not in {None, provider_job_id}:
        record_rejected_event(context, event, "other_provider_job")
    if provider_job_id is None or is_unsent:
        search_if_cancelled(context, snapshot)
        return None
    return provider_job_id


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


def _confirm_attempt(
    context: Context, snapshot: Snapshot, attempt: Attempt, provider_job: ProviderJob, event: EventMessage
) -> Snapshot | None:
    """Check that the provider job is the attempt's. None if it is not, or if another worker has ended the attempt."""
    bound = bind_if_early(context, snapshot, attempt, provider_job, event)
    if bound is None:
        return None
    current = confirm_origin(context, bound, bound.get(attempt.attempt_id), provider_job)
    return current if current.is_active(attempt.attempt_id) else None


def _store(
    context: Context, snapshot: Snapshot, attempt: Attempt, result: ProviderResult, event_id: str | None
) -> None:
    """Store the result and its files. If its bill is known, the same transaction settles the attempt."""
    job = snapshot.job
    asked = requested_pages_of(attempt)
    try:
        with (
            collect_result(context, job, attempt, result) as fetched,
            with_document_numbers(context.store, job, asked, fetched) as numbered,
        ):
            parsed = fail_empty_pages(context, job, result, numbered)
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


def _settle(context: Context, snapshot: Snapshot) -> None:
    """Settle the bills that the provider reports late, and admit the jobs that can now start."""
    settle_late(context, snapshot)
    recheck_drifts(context, snapshot)
    admit_after(context, snapshot.job)
