"""The rules of the job lifecycle: what each event changes. Pure functions; `models.lifecycle` writes the result.

Events may arrive late, twice or out of order, from a process that was frozen for minutes. So every rule begins with
the states that it applies to, and an event about an attempt never touches the job on behalf of another attempt.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from functools import singledispatch
from typing import Final
from uuid import UUID

from domain.errors import ParsegateError
from domain.job import events
from domain.job.callers import Caller
from domain.job.change import Change, Drift, HistoryEntry, NextCheck, Posting, PostingKind, Snapshot, Stale
from domain.job.columns import AttemptColumns, JobColumns, ResultColumns
from domain.job.coverage import offer_of, requested_pages_of
from domain.job.follow_ups import STOP_COST_CHECKS_AFTER, FollowUpKind, cost_check_delay, was_reported_free
from domain.job.local_only import has_local_only_tag, with_local_only_tag
from domain.job.local_switch import TAKEN_BY_LOCAL_MODE
from domain.job.offers import offer_of_pages
from domain.job.page_sets import PageSet
from domain.job.rows import AttemptRow
from domain.job.states import ATTEMPT_FINAL, FINAL, UNSENT, WAITING, AttemptState, JobState, Provenance
from domain.money.amounts import ZERO, Millicredits, format_credits_with_unit
from domain.money.settlement import DriftKind
from domain.result.missing_files import awaits_files, has_missing_files
from domain.settings import Mode
from domain.wire.events import EventType

RECHECK_AFTER: Final = timedelta(seconds=60)
"""When the scheduler takes over if the message for a job's next step is lost."""
CRASH: Final = "unexpected"
"""The `initiator` of the history entries that count a job's crashes."""
JOINED: Final = "another caller"
"""The `initiator` of the history entries which show that a job's first caller is not the only one to wait for it."""
CANCELLED_BY: Final = "cancelled by "
WAS_UPLOADED: Final = "Its file was already uploaded to LlamaParse, which keeps uploads for 48 hours."
"""Ends the message of a job that was cancelled after its upload, but before it was sent."""
UPLOAD_BEGAN: Final = "An upload of its file had begun, so LlamaParse may have it. It keeps uploads for 48 hours."
"""Takes its place unless the provider is known to have acknowledged the file."""
REFUSED_PROBE: Final = "refused_probe"
"""The `code` of the history entry that defers a job again, because the provider account still has no credits."""
_SOON: Final = timedelta(seconds=1)


def decide(snapshot: Snapshot, event: events.Event, now: datetime) -> Change | None:
    """What an event changes, or None if it does not apply to the job as it is."""
    change = Change(snapshot, now)
    try:
        _rule(event, change)
    except Stale:
        return None
    if "message" in change.job:
        change.job["message_code"] = None
    if _concerns_other_versions(change):
        change.follow_ups.append(FollowUpKind.VERSIONS)
    return change


def _concerns_other_versions(change: Change) -> bool:
    """Whether the job is a version's, and changes in a way that the rules of `domain.job.versions` look at."""
    if change.snapshot.job.document.file_version is None:
        return False
    return change.ends_job or "raw_sha256" in change.document or "tags" in change.job


@singledispatch
def _rule(event: events.Event, change: Change) -> None:
    raise TypeError(f"There is no rule for {type(event).__name__}.")


# Before admission


@_rule.register
def _file_stored(event: events.FileStored, change: Change) -> None:
    # After a restore, a job may adopt a paid result before its source is fetched. The source may have changed since.
    _require(change.state in WAITING or not change.snapshot.attempts)
    _require(change.snapshot.job.document.raw_sha256 is None)
    # A fetch may have outlasted a cancellation and a correction.
    _require(change.snapshot.job.replaced_by is None)
    change.document = {"raw_sha256": event.sha256, "raw_bytes": event.size}
    if event.charset is not None:  # A corrected upload has its own already.
        change.document["charset"] = event.charset
    if change.state is JobState.RECEIVED:
        change.job |= {"due_at": change.now + RECHECK_AFTER, "tries": 0, "message": None}


@_rule.register
def _source_failed(event: events.SourceFailed, change: Change) -> None:
    _require(change.state in WAITING and change.snapshot.job.document.raw_sha256 is None)
    _fail(change, event.error, "fetch_source")


@_rule.register
def _counted(event: events.Counted, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    _set_pricing(change, event.pricing)


@_rule.register
def _pages_kept(event: events.PagesKept, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    _store_part(change, event.job_columns)


@_rule.register
def _routing_skipped(event: events.RoutingSkipped, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    _require(change.snapshot.job.parsed_path is None)
    change.job |= {"unrouted_reason": event.reason, "routing_note": event.note}


@_rule.register
def _pages_lost(event: events.PagesLost, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    _require(change.snapshot.job.parsed_path is None)
    change.job["inherited_pages"] = None


@_rule.register
def _priced(event: events.Priced, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    _set_pricing(change, event.pricing)
    change.job |= {"leader_job_id": None, "waits_for": event.waits_for, "due_at": change.now + RECHECK_AFTER}
    change.queue = "back"


@_rule.register
def _pricing_failed(event: events.PricingFailed, change: Change) -> None:
    _require_waiting(change, is_queued=False)
    if event.pricing is None:
        _fail(change, event.error, "check_budget")
    else:
        _set_page_count(change, event.pricing)
        _fail(change, event.error, "admission", JobState.REJECTED)


# Admission


@_rule.register
def _admitted(event: events.Admitted, change: Change) -> None:
    _require_waiting(change, is_queued=event.pricing is None)
    if event.pricing is not None:
        _set_pricing(change, event.pricing)
    why = f"{format_credits_with_unit(event.reservation.amount)} reserved"
    if event.provenance is Provenance.STAND_IN:
        why = "local parser, no charge"
    if pages := PageSet.parse(event.reservation.target_pages):
        why = f"{why} for {pages.describe_with_noun()}"
    code = TAKEN_BY_LOCAL_MODE if event.is_local_by_choice else None
    _reserve(change, event.new_attempt_id, event.provenance, event.reservation, "admission", why, code)
    if event.is_local_by_choice:
        _keep_local(change)


@_rule.register
def _deferred(event: events.Deferred, change: Change) -> None:
    _give_up_unsent(change, event.attempt_id, event.message)
    _require(change.state not in FINAL)
    if change.state not in WAITING:
        change.queue = "front"
    change.job |= {"message": event.message, "waits_for": event.waits_for, "due_at": event.until}
    if change.state is not JobState.DEFERRED:
        code = REFUSED_PROBE if event.was_probe else None
        change.move_job(JobState.DEFERRED, "admission", event.message, event.until, code)
        change.publishes = EventType.DEFERRED
        if event.estimate is not None:
            change.job["estimate"] = event.estimate


@_rule.register
def _rejected(event: events.Rejected, change: Change) -> None:
    _give_up_unsent(change, event.attempt_id, str(event.error))
    # A deferred job was promised the next window.
    _require(change.state in {JobState.RECEIVED, JobState.RESERVED})
    _fail(change, event.error, "admission", JobState.REJECTED)


@_rule.register
def _duplicate_found(event: events.DuplicateFound, change: Change) -> None:
    _give_up_unsent(change, event.attempt_id, "not sent")
    if event.attempt_id is not None:
        change.move_job(JobState.DEFERRED, "start_parse", f"duplicate of job {event.leader_id}", event.due_at)
    _require(change.state in WAITING)
    change.job |= {
        "queue_rank": None,
        "leader_job_id": event.leader_id,
        "due_at": event.due_at,
        "message": event.message,
    }


@_rule.register
def _plan_changed(event: events.PlanChanged, change: Change) -> None:
    _require(change.state not in FINAL)
    if event.attempt_id is None:
        _require(change.active is None)
    else:
        attempt = change.attempt(event.attempt_id, AttemptState.OPEN)
        _require(change.state is JobState.RESERVED or attempt.provenance == Provenance.CACHED)
        _close_unpaid(change, attempt, event.why)
    if change.state not in WAITING:
        change.move_job(JobState.DEFERRED, "reuse", event.why, change.now)
    change.job |= {"queue_rank": None, "waits_for": None, "leader_job_id": None, "reused_from": None, "message": None}
    change.job["due_at"] = change.now + RECHECK_AFTER


# Sending


@_rule.register
def _marked_local_only(event: events.MarkedLocalOnly, change: Change) -> None:
    job = change.snapshot.job
    _require(not has_local_only_tag(job.tags))
    change.job["tags"] = with_local_only_tag(job.tags)
    waits_for_provider = job.queue_rank is not None or job.leader_job_id is not None or job.state is JobState.RESERVED
    if waits_for_provider:
        change.job["due_at"] = change.now


@_rule.register
def _upload_started(event: events.UploadStarted, change: Change) -> None:
    # No file is uploaded without this event. The job's version makes it fail if the tag was added a moment ago.
    _require(not has_local_only_tag(change.snapshot.job.tags))
    if _unsent(change, event.attempt_id).base_url != event.base_url:
        # Whatever becomes of the upload, an erasure now knows where to look for the file.
        change.set_attempt(event.attempt_id, base_url=event.base_url, file_id=None)
    change.sent_at = change.now
    change.job["due_at"] = event.due_at


@_rule.register
def _uploaded(event: events.Uploaded, change: Change) -> None:
    # A closed attempt records the file too, for an erasure to delete. A sent one keeps the file it was sent with.
    attempt = change.attempt(event.attempt_id, AttemptState.OPEN, AttemptState.NEVER_MADE)
    change.set_attempt(
        event.attempt_id,
        base_url=event.base_url,
        file_id=event.file_id,
        project_id=event.project_id,
        provider_date=event.provider_date,
    )
    if change.state is JobState.RESERVED and attempt.state == AttemptState.OPEN:
        change.job["due_at"] = change.now + RECHECK_AFTER


@_rule.register
def _unsendable(event: events.Unsendable, change: Change) -> None:
    _give_up_unsent(change, event.attempt_id, str(event.error))
    _fail(change, event.error, "parsegate")


@_rule.register
def _reservation_missing(event: events.ReservationMissing, change: Change) -> None:
    _give_up_unsent(change, event.attempt_id, "not sent")
    change.move_job(JobState.DEFERRED, "start_parse", "no reservation", change.now)
    change.queue = "front"


@_rule.register
def _submitting(event: events.Submitting, change: Change) -> None:
    attempt = _unsent(change, event.attempt_id)
    _require(not has_local_only_tag(change.snapshot.job.tags))  # It may have been tagged since its upload.
    why = "sending the create request (billable)"
    change.move_job(JobState.SUBMITTING, "start_parse", why, event.due_at)
    change.job["message"] = None
    # The file is recorded as it is sent: another process may have uploaded it elsewhere a moment ago.
    change.set_attempt(event.attempt_id, base_url=event.base_url, file_id=event.file_id)
    change.set_attempt(event.attempt_id, key_id=event.key_id, submitted_at=change.now)
    change.move_attempt(event.attempt_id, AttemptState.SUBMITTING, why)
    if event.renewal is not None:
        change.postings.append(Posting("renew", event.attempt_id, amount=event.renewal.amount))
        if event.renewal.amount != attempt.estimate:
            change.set_attempt(event.attempt_id, estimate=event.renewal.amount, page_price=event.renewal.page_price)
            change.wakes_queue = True


@_rule.register
def _created(event: events.Created, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, AttemptState.SUBMITTING, AttemptState.IN_DOUBT)
    _bind(change, event, attempt.hinted_job_id)


@_rule.register
def _origin_corrected(event: events.OriginCorrected, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, AttemptState.SENT)
    _require(attempt.borrowed != event.borrowed)
    change.set_attempt(event.attempt_id, borrowed=event.borrowed)


@_rule.register
def _create_failed(event: events.CreateFailed, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, AttemptState.SUBMITTING)
    if change.state in FINAL:
        _close_unpaid(change, attempt, str(event.error))
        return
    change.move_attempt(event.attempt_id, AttemptState.OPEN, str(event.error), event.error.reason)
    if event.file_gone:
        change.set_attempt(event.attempt_id, file_id=None)
    change.move_job(JobState.RESERVED, "start_parse", f"not sent: {event.error}", change.now + RECHECK_AFTER)


@_rule.register
def _create_refused(event: events.CreateRefused, change: Change) -> None:
    _close_unpaid(change, change.attempt(event.attempt_id, AttemptState.SUBMITTING), str(event.error))
    _fail(change, event.error, "start_parse")


@_rule.register
def _response_lost(event: events.ResponseLost, change: Change) -> None:
    change.attempt(event.attempt_id, AttemptState.SUBMITTING)
    change.move_attempt(event.attempt_id, AttemptState.IN_DOUBT, event.why)
    if change.state is JobState.SUBMITTING:
        message = "The provider's response was lost. Checking whether it created the job."
        change.move_job(JobState.IN_DOUBT, "start_parse", event.why, change.now + _SOON)
        change.job["message"] = message


# Results and costs


@_rule.register
def _ingest_started(event: events.IngestStarted, change: Change) -> None:
    attempt = _unsent(change, event.attempt_id)
    code = TAKEN_BY_LOCAL_MODE if event.is_local_by_choice else None
    change.move_job(JobState.INGESTING, event.initiator, event.why, event.due_at, code)
    change.job["message"] = None
    change.set_attempt(event.attempt_id, provenance=event.provenance, estimate=ZERO)
    _post(
        change, attempt, "release", "parsed locally" if event.provenance is Provenance.STAND_IN else "already paid for"
    )
    if event.provenance is Provenance.STAND_IN:
        change.job["in_local_mode"] = event.in_local_mode
    if event.is_local_by_choice:
        _keep_local(change)
    if event.pages is not None:
        change.job["pages"] = event.pages


@_rule.register
def _result_stored(event: events.ResultStored, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, AttemptState.SENT, AttemptState.OPEN)
    _require(attempt.state == AttemptState.SENT or change.state is JobState.INGESTING)
    if event.is_003 and change.state is JobState.PARSING:  # Its history shows this before the attempt's end.
        change.move_job(JobState.INGESTING, "ingest_003", event.why, change.now)
    change.move_attempt(event.attempt_id, event.ended, "result stored")
    _settle(change, attempt, event.cost)
    if change.state is JobState.PARSING:
        change.move_job(JobState.INGESTING, "ingest_result", event.why, change.now)
    if change.state is not JobState.INGESTING:
        return  # It has ended, and only the cost is recorded.
    change.set_attempt(event.attempt_id, parsed_pages=event.pages)
    _store_part(change, event.job_columns)
    if event.is_final:
        _complete(change, "ingest_result", {**event.result_columns, "attempt": event.attempt_id})


@_rule.register
def _next_range_reserved(event: events.NextRangeReserved, change: Change) -> None:
    _require(change.state is JobState.INGESTING and change.active is None)
    _reserve(change, event.new_attempt_id, Provenance.REAL, event.reservation, "parsegate", event.why)


@_rule.register
def _finished(event: events.Finished, change: Change) -> None:
    _require(change.active is None)
    if change.state is not JobState.INGESTING:
        _require_waiting(change, is_queued=False)
        change.move_job(JobState.INGESTING, "parsegate", event.why, change.now)
    _store_part(change, event.job_columns)
    _complete(change, "parsegate", {**event.result_columns, "attempt": None})


@_rule.register
def _paused(event: events.Paused, change: Change) -> None:
    _require(change.state is JobState.INGESTING and change.active is None)
    message = f"Waiting for budget: {event.why}."
    change.move_job(JobState.DEFERRED, "admission", event.why, change.now)
    change.job |= {"message": message, "estimate": event.estimate}
    change.queue = "back"
    change.publishes = EventType.DEFERRED


@_rule.register
def _attempt_ended(event: events.AttemptEnded, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, event.before)
    if event.ended is AttemptState.NEVER_MADE:
        _close_unpaid(change, attempt, event.why)
    else:
        change.move_attempt(event.attempt_id, event.ended, event.why)
        change.set_attempt(event.attempt_id, due_at=change.now)
        if event.cost is not None:
            _settle(change, attempt, event.cost)
    if event.error is not None:
        _fail(change, event.error, event.initiator)


@_rule.register
def _retried(event: events.Retried, change: Change) -> None:
    _require(change.active is None and change.state not in FINAL | WAITING)
    if event.reservation is None:
        # A restored database adopted the attempt before the file was fetched. The job now goes the way of a new one.
        change.move_job(JobState.DEFERRED, "parsegate", event.why, change.now)
    else:
        _reserve(change, event.new_attempt_id, Provenance.REAL, event.reservation, "parsegate", event.why)


@_rule.register
def _gave_up(event: events.GaveUp, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, AttemptState.SENT)
    change.set_attempt(event.attempt_id, due_at=event.check_at, tries=attempt.tries + event.counts)
    _fail(change, event.error, event.initiator)


@_rule.register
def _cost_reported(event: events.CostReported, change: Change) -> None:
    attempt = change.attempt(event.attempt_id, *ATTEMPT_FINAL)
    _require(attempt.settled_at is None)
    _settle(change, attempt, event.cost)


@_rule.register
def _cost_corrected(event: events.CostCorrected, change: Change) -> None:
    attempt = change.attempt(event.attempt_id)
    _require(attempt.settled_at is not None and (attempt.assumed or event.again))
    change.set_attempt(event.attempt_id, billed=event.billed, assumed=False)
    if difference := event.billed - (attempt.billed or 0):
        change.job["cost"] = change.snapshot.job.cost + difference
        _post(change, attempt, "adjust", event.why, Millicredits(difference))
        change.wakes_queue = difference < 0
    was_free = attempt.billed == 0 and event.billed > 0
    if was_free and attempt.parsed_pages and change.snapshot.job.provenance == Provenance.CACHED:
        change.job["provenance"] = Provenance.REAL  # Its zero was taken for a hit in the provider's cache.
    if event.billed > attempt.estimate and not event.is_manual:
        change.drifts.append(Drift(event.attempt_id, DriftKind.OVER_RESERVATION, event.billed))


@_rule.register
def _zero_costs_checked(event: events.ZeroCostsChecked, change: Change) -> None:
    age = change.now - event.started_at
    has_free_attempts = any(was_reported_free(attempt) for attempt in change.snapshot.attempts)
    # A deletion removes the provider's job, and with it the bill.
    is_erased = change.snapshot.job.erased_at is not None
    due_at = None
    if has_free_attempts and not is_erased and age < STOP_COST_CHECKS_AFTER:
        due_at = change.now + cost_check_delay(age)
    change.next_check = NextCheck(FollowUpKind.ZERO_COST, event.started_at, due_at)


# What a stored result offers for reuse


@_rule.register
def _offer_corrected(event: events.OfferCorrected, change: Change) -> None:
    job = change.snapshot.job
    _require((job.parsed_path, job.archive_bytes) == (event.parsed_path, event.archive_bytes))
    change.job |= event.offer.columns(job.options)


@_rule.register
def _files_restored(event: events.FilesRestored, change: Change) -> None:
    job = change.snapshot.job
    offer = replace(offer_of(job), is_lost=False)
    if "warnings" in event.job_columns:
        offer = replace(offer, lacks_files=has_missing_files(event.job_columns["warnings"]))
    change.job |= event.job_columns | offer.columns(job.options)


@_rule.register
def _work_key_upgraded(event: events.WorkKeyUpgraded, change: Change) -> None:
    job = change.snapshot.job
    _require(job.version == event.version)
    change.job |= {"work_key": event.work_key, "has_old_work_key": False}
    change.job |= event.offer.columns(job.options)


@_rule.register
def _sharing_ended(event: events.SharingEnded, change: Change) -> None:
    change.job["work_key"] = None


# Recovery


@_rule.register
def _hinted(event: events.Hinted, change: Change) -> None:
    # The provider sends a webhook only once. If the create response was lost and the job list lags, nothing else names
    # the job. So the latest attempt that may have created it keeps the id, even if that attempt was given up.
    attempts = change.snapshot.attempts
    hint = event.provider_job_id
    _require(hint and hint.isprintable())
    _require(all(hint not in (attempt.provider_job_id, attempt.hinted_job_id) for attempt in attempts))
    unanswered = [attempt for attempt in attempts if attempt.submitted_at and attempt.provider_job_id is None]
    _require(unanswered)
    change.set_attempt(unanswered[-1].attempt_id, hinted_job_id=hint)


@_rule.register
def _adopted(event: events.Adopted, change: Change) -> None:
    attempt_id = event.created.attempt_id
    why = f"adopted existing provider job {event.created.provider_job_id}"
    if event.reservation is None:
        _require(_unsent(change, attempt_id).provenance == Provenance.REAL)
    else:
        _require(all(attempt.attempt_id != attempt_id for attempt in change.snapshot.attempts))
        if change.state in WAITING:
            # The job may not have been priced yet, and its duplicates must be able to find it.
            change.move_job(JobState.RESERVED, "reconciler", why, change.now)
            change.job["work_key"] = event.work_key
        elif change.active is not None:
            _give_up_unsent(change, change.active.attempt_id, why)
        _require(change.state is JobState.RESERVED)
        _open_attempt(change, attempt_id, Provenance.REAL, event.reservation)
    _record_lost_upload(change, event.created_at)
    change.set_attempt(attempt_id, base_url=event.base_url, key_id=event.key_id, submitted_at=change.now)
    change.move_attempt(attempt_id, AttemptState.SUBMITTING, why)
    change.move_job(JobState.SUBMITTING, "reconciler", why, change.now)
    _bind(change, event.created, None if event.reservation else change.attempt(attempt_id).hinted_job_id)


@_rule.register
def _surplus_found(event: events.SurplusFound, change: Change) -> None:
    attempt = change.attempt(event.attempt_id)
    _require(
        all(known.provider_job_id != event.provider_job_id or known.borrowed for known in change.snapshot.attempts)
    )
    why = f"the provider created job {event.provider_job_id} for an abandoned attempt"
    change.drifts.append(Drift(event.attempt_id, DriftKind.SURPLUS, None, why))
    _record_lost_upload(change, event.created_at)
    if attempt.base_url is None:
        # A restored database may not know of the upload. An erasure looks for the file at the attempt's address.
        change.set_attempt(event.attempt_id, base_url=event.base_url)
    columns: AttemptColumns = {
        "provenance": Provenance.REAL,
        "provider_job_id": event.provider_job_id,
        "file_id": attempt.file_id if attempt.base_url == event.base_url else None,
        "base_url": event.base_url,
        "project_id": event.project_id,
        "provider_date": attempt.provider_date,
        "submitted_at": change.now,
        "due_at": change.now,
    }
    change.add_attempt(event.new_attempt_id, AttemptState.CANCELLED, why, columns)
    # An empty reservation always fits, and gives the coming bill its place in the ledger.
    asked = requested_pages_of(attempt) or PageSet()
    _reserve_for(change, event.new_attempt_id, events.Reservation(len(asked) or None, target_pages=str(asked)))


# At any time


@_rule.register
def _cancelled(event: events.Cancelled, change: Change) -> None:
    _require(change.state in UNSENT or not event.only_if_unsent)
    why = CANCELLED_BY + event.initiator
    _stop(change, why)
    change.move_job(JobState.CANCELLED, event.initiator, why, None, event.code)
    notes = [] if event.note is None else [event.note]
    uploads = [attempt for attempt in change.snapshot.recent if attempt.base_url]
    if event.only_if_unsent and uploads:
        has_arrived = any(attempt.file_id or attempt.provider_job_id for attempt in uploads)
        notes.append(WAS_UPLOADED if has_arrived else UPLOAD_BEGAN)
    change.job |= {"reason": "cancelled", "message": f"{why}. {' '.join(notes)}" if notes else why}
    change.publishes = EventType.FAILED
    change.wakes_queue = True  # The job had a reservation, or was ahead of others.


@_rule.register
def _joined(event: events.Joined, change: Change) -> None:
    _require(change.state not in FINAL)
    if event.caller is Caller.OTHER or change.snapshot.job.joined_by is None:
        change.job["joined_by"] = event.caller
    why = "submitted again"
    if event.correlation_id is not None:
        why = f"{why}, with the correlation id {event.correlation_id}"
    change.history.append(HistoryEntry(None, change.state, change.state, JOINED, why))


@_rule.register
def _failed(event: events.Failed, change: Change) -> None:
    _stop(change, str(event.error))
    _fail(change, event.error, event.initiator)


@_rule.register
def _crashed(event: events.Crashed, change: Change) -> None:
    _require(change.state not in FINAL)
    change.history.append(HistoryEntry(None, change.state, change.state, CRASH, event.kind))


# Building blocks


def _require(condition: object) -> None:
    if not condition:
        raise Stale


def _require_waiting(change: Change, *, is_queued: bool) -> None:
    _require(change.state in WAITING and (change.snapshot.job.queue_rank is not None) == is_queued)


def _set_page_count(change: Change, pricing: events.Pricing) -> None:
    change.job |= {"pages": pricing.pages, "pages_guessed": pricing.pages_guessed, "page_count": pricing.page_count}


def _set_pricing(change: Change, pricing: events.Pricing) -> None:
    _set_page_count(change, pricing)
    change.job |= {
        "estimate": pricing.estimate,
        "work_key": pricing.work_key,
        "retired_key": pricing.retired_key,
        "shared_key": pricing.shared_key,
    }
    _retire_earlier_parses(change)


def _store_part(change: Change, columns: JobColumns) -> None:
    change.job |= columns
    if awaits_files(columns.get("warnings")):
        change.follow_ups.append(FollowUpKind.MISSING_FILES)
    # Again, because other jobs may have parsed the pages while this one waited.
    _retire_earlier_parses(change)


def _retire_earlier_parses(change: Change) -> None:
    """Record that a job with `disable_cache` retires every parse of its pages until now. It offers none itself."""
    job = change.snapshot.job
    if change.job.get("retired_key", job.retired_key) is not None:
        change.job |= offer_of_pages(PageSet.selected_by(job.options), change.now).columns(job.options)
        # The lookup reads only the newest job for each key, and a later parse of the same pages must not hide this one.
        change.job["offer_key"] += "-retired"


def _unsent(change: Change, attempt_id: UUID) -> AttemptRow:
    _require(change.state is JobState.RESERVED)
    return change.attempt(attempt_id, AttemptState.OPEN)


def _give_up_unsent(change: Change, attempt_id: UUID | None, why: str) -> None:
    """Close a reserved job's unsent attempt. Without an id, the job must have no active attempt."""
    if attempt_id is None:
        _require(change.active is None)
    else:
        _close_unpaid(change, _unsent(change, attempt_id), why)


def _stop(change: Change, why: str) -> None:
    """Close an unsent attempt. One that may have been sent keeps its reservation until it is stopped and settled."""
    _require(change.state not in FINAL)
    if (attempt := change.active) is None:
        return
    if attempt.state == AttemptState.OPEN:
        _close_unpaid(change, attempt, why)
    else:
        change.set_attempt(attempt.attempt_id, due_at=change.now, tries=0)


def _complete(change: Change, initiator: str, result: ResultColumns) -> None:
    change.move_job(JobState.COMPLETED, initiator, "result stored", None)
    change.job["message"] = None
    change.result = {**result, "created_at": change.now}
    change.publishes = EventType.PARSED


def _fail(change: Change, error: ParsegateError, initiator: str, state: JobState = JobState.FAILED) -> None:
    """End the job without a result, unless it has ended already."""
    if change.state not in FINAL:
        change.move_job(state, initiator, str(error), None)
        change.job |= {"reason": error.reason, "message": str(error)}
        change.publishes = EventType.FAILED


def _keep_local(change: Change) -> None:
    """Bind a job to the local mode that was chosen while it waited."""
    change.job |= {"mode": Mode.LOCAL, "is_kept_local": True, "inherits_choice": True}


def _reserve(
    change: Change,
    attempt_id: UUID,
    provenance: Provenance,
    reservation: events.Reservation,
    initiator: str,
    why: str,
    code: str | None = None,
) -> None:
    job = change.snapshot.job
    change.move_job(JobState.RESERVED, initiator, why, change.now + RECHECK_AFTER, code)
    change.job["message"] = None
    if reservation.pages is not None and change.job.get("pages_guessed", job.pages_guessed):
        change.job["pages"] = (job.parsed_pages or 0) + reservation.pages
    if provenance is Provenance.REAL:
        change.job["estimate"] = reservation.amount
    _open_attempt(change, attempt_id, provenance, reservation)


def _open_attempt(change: Change, attempt_id: UUID, provenance: Provenance, reservation: events.Reservation) -> None:
    change.add_attempt(attempt_id, AttemptState.OPEN, "opened", {"provenance": provenance, "estimate": ZERO})
    if change.snapshot.recent:
        # The file that the previous attempt uploaded is used again.
        previous = change.snapshot.recent[-1]
        change.set_attempt(
            attempt_id,
            file_id=previous.file_id,
            base_url=previous.base_url,
            project_id=previous.project_id,
            provider_date=previous.provider_date,
        )
    if provenance is Provenance.REAL:
        _reserve_for(change, attempt_id, reservation)


def _reserve_for(change: Change, attempt_id: UUID, reservation: events.Reservation) -> None:
    job = change.snapshot.job
    change.set_attempt(
        attempt_id,
        estimate=reservation.amount,
        page_price=reservation.page_price,
        page_limit=reservation.pages,
        target_pages=reservation.target_pages,
    )
    change.postings.append(
        Posting("reserve", attempt_id, f"{job.tier}, pages: {reservation.pages}", reservation.amount)
    )


def _record_lost_upload(change: Change, created_at: datetime | None) -> None:
    """Record the upload that preceded a provider job, if a restored database knows of none."""
    if all(attempt.base_url is None for attempt in change.snapshot.attempts):
        change.sent_at = created_at or change.now


def _bind(change: Change, event: events.Created, hint: str | None) -> None:
    change.move_attempt(event.attempt_id, AttemptState.SENT, event.provider_job_id)
    change.set_attempt(
        event.attempt_id, provider_job_id=event.provider_job_id, project_id=event.project_id, borrowed=event.borrowed
    )
    if change.state in FINAL:
        change.set_attempt(event.attempt_id, due_at=change.now)  # To be cancelled at the provider.
        return
    # No webhook will come if it came already, or goes to the job's creator.
    no_webhook = event.borrowed or event.is_finished or hint == event.provider_job_id
    why = "served from the provider's cache" if event.borrowed else f"provider job {event.provider_job_id} created"
    poll_at = change.now + _SOON if no_webhook else event.poll_at
    change.move_job(JobState.PARSING, "provider", why, poll_at)
    change.job["message"] = None


def _close_unpaid(change: Change, attempt: AttemptRow, why: str) -> None:
    """Close an attempt that certainly created no provider job, and release its reservation."""
    change.move_attempt(attempt.attempt_id, AttemptState.NEVER_MADE, why)
    change.set_attempt(attempt.attempt_id, billed=0, settled_at=change.now, due_at=None)
    _post(change, attempt, "release", "the provider created no job")
    change.wakes_queue = True


def _settle(change: Change, attempt: AttemptRow, cost: events.Cost | events.CostPending) -> None:
    if isinstance(cost, events.CostPending):
        change.set_attempt(attempt.attempt_id, due_at=cost.ask_at, tries=attempt.tries + 1)
        return
    change.set_attempt(attempt.attempt_id, billed=cost.amount, assumed=cost.assumed, settled_at=change.now, due_at=None)
    change.job["cost"] = change.snapshot.job.cost + cost.amount
    _post(change, attempt, "settle", cost.why, cost.amount)
    if cost.drift is not None:
        change.drifts.append(Drift(attempt.attempt_id, cost.drift, cost.reported))
    if cost.may_be_corrected:
        change.follow_ups.append(FollowUpKind.ZERO_COST)


def _post(change: Change, attempt: AttemptRow, kind: PostingKind, why: str, amount: Millicredits = ZERO) -> None:
    if attempt.provenance == Provenance.REAL:  # Other attempts have no reservation.
        change.postings.append(Posting(kind, attempt.attempt_id, why, amount))
