"""Sends a document to the provider: the free upload, then the billable create call.

Paying takes two steps. The `submitting` state is committed before the create call, and the call carries the attempt id.
If the outcome is unknown, the provider's job list can be searched for that id (`actors.recovery.in_doubt`).
"""

from __future__ import annotations

import logging
import mimetypes
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from actors.admission.admission_pass import Shortage
from actors.admission.admit import NoRoom, admit_after, admit_if_waiting, defer, page_price, price_now
from actors.context import LEASE, Context, log
from actors.recovery.in_doubt import MAX_CREATE_CALL_S, bind_provider_job, mark_in_doubt
from actors.recovery.orphans import handle_orphan
from actors.recovery.salvage import salvage_paid_result
from actors.results.ownership import Origin, classify_created
from actors.steps.create_request import build_parse_request
from actors.steps.finish import fail_job
from actors.steps.parse_locally import parse_locally
from actors.steps.quota import handle_exhausted_credits
from actors.steps.retry_limit import NEVER_TAKEN, apply_call_limit, blame_api_key, is_document_fault
from actors.steps.reuse import find_abandoned, lock_duplicates, reuse_result
from domain.clock import boot_seconds
from domain.errors import (
    AnswerLost,
    BadSetting,
    CallRefused,
    CreditsExhausted,
    Misconfigured,
    OrderRefused,
    ParsegateError,
    Permanent,
    ProviderBusy,
    ProviderUnavailable,
    Transient,
)
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode
from llamaparse.client import LlamaParseClient
from llamaparse.router import Engine
from llamaparse.schemas import Created, ParseRequest
from models.db.database import savepoint, transaction
from models.jobs import attempts, duplicates, queue, records
from models.jobs.attempts import FILE_GONE
from models.money import ledger
from models.storage import erasures
from models.tables import Attempt, Job

UPLOAD_LEASE_S: Final = 960.0
"""Longer than the client's deadline for an upload."""
CREATE_TIMEOUT_S: Final = 90.0
"""The create call's time limit. Together with `MAX_CLAIM_AGE` it must stay below the time until an attempt is in doubt.
"""
MAX_CLAIM_AGE: Final = timedelta(seconds=30)
"""The create call is made this soon after its claim, or not at all. Far below `PARSEGATE_DOUBT_SECONDS`."""
MAX_MISSING_FILE_REUPLOADS: Final = 3
MAX_REUPLOADS: Final = {"http_404": MAX_MISSING_FILE_REUPLOADS, "http_403": 1}
"""By the create call's error. After a key change, a 403 may mean that the file is in the old key's project."""
DUPLICATE_RECHECK: Final = timedelta(seconds=5)
RESTORED_MESSAGE: Final = "The database was restored from a backup. Checking the provider's jobs to avoid paying twice."
RESTORED_WAIT_S: Final = 15.0
MISCONFIGURED_WAIT_S: Final = 60.0
"""The retry delay while the API key is rejected or a setting is wrong."""


def upload_file(context: Context, job_id: UUID) -> None:
    """Upload a reserved job's document to the provider, which is free, unless the job is handled locally."""
    found = _load_reserved(job_id)
    if found is None:
        return
    job, attempt = found
    if _handle_without_provider(context, job, attempt):
        return
    try:
        provider = require_provider(context)
        if attempt.file_id is None or attempt.base_url != provider.base_url:
            _upload(context, provider, job, attempt)
    except ParsegateError as error:
        _handle_send_error(context, job, attempt, error)
        return
    context.enqueue("start_parse", job_id=job_id)


def _upload(context: Context, provider: LlamaParseClient, job: Job, attempt: Attempt) -> None:
    document = job.document
    with transaction():
        # Outlast the upload, so that the scheduler does not start a second one.
        records.postpone(job, context.after(UPLOAD_LEASE_S), counts=False)
        if attempt.base_url != provider.base_url:
            # Record the destination first, so that the file can be found and deleted even if the response is lost.
            attempts.record_upload(attempt, base_url=provider.base_url, file_id=None)
    content_type = mimetypes.guess_type(document.filename)[0] or "application/octet-stream"
    with context.store.open(document.raw_path) as content:
        file = provider.upload_file(
            content, document.filename, content_type=content_type, external_file_id=str(attempt.attempt_id)
        )
    with transaction():
        # Lock order: the job, then its attempt.
        records.postpone(job, context.clock() + LEASE, counts=False)
        is_open = attempts.record_upload(
            attempt,
            file_id=file.id,
            base_url=provider.base_url,
            project_id=file.project_id,
            provider_date=file.server_date or context.clock(),
        )
        if not is_open:
            # If the document was deleted during the upload, this file must be deleted too.
            erasures.reopen_erasure(job.document_id, context.clock())


def start_parse(context: Context, job_id: UUID) -> None:
    """Make the billable create call for a reserved job whose file is uploaded."""
    found = _load_reserved(job_id)
    if found is None:
        return
    job, attempt = found
    if _handle_without_provider(context, job, attempt):
        return
    try:
        provider = require_provider(context)
        request = build_parse_request(context, job, attempt)
    except ParsegateError as error:
        _handle_send_error(context, job, attempt, error)
        return
    if attempt.file_id is None or attempt.base_url != provider.base_url:
        context.enqueue("upload_file", job_id=job_id)
        return
    if attempts.has_borrowed_before(attempt):
        # The provider's cache would return the same unusable job again.
        request = replace(request, disable_cache=True)
    if context.restored() is not None:
        records.postpone(job, context.after(RESTORED_WAIT_S), message=RESTORED_MESSAGE, counts=False)
        return
    try:
        abandoned = find_abandoned(context, job)
        if salvage_paid_result(context, provider, job, attempt, abandoned):
            admit_if_waiting(context)
            return
    except (Transient, Misconfigured) as error:
        _handle_send_error(context, job, attempt, error)
        return
    if _claim(context, job, attempt, provider.key_id, abandoned):
        _create_job(context, provider, job_id, attempt.attempt_id, request)
        admit_after(context, job)


def _claim(context: Context, job: Job, attempt: Attempt, key_id: str, checked: Sequence[Attempt]) -> bool:
    """Commit the intent to make the create call. Return False if this worker must not make it.

    Args:
        checked: attempts of abandoned duplicates that are known to have no result.
    """
    now = context.clock()
    with records.lock_job(job.job_id) as locked:
        if not attempts.is_active(attempt):
            return False
        duplicate_id = lock_duplicates(context, locked).job_id
        if duplicate_id is not None:
            _wait_for_duplicate(locked, attempt, duplicate_id, now)
            return False
        if _provider_job_ids(find_abandoned(context, locked)) - _provider_job_ids(checked):
            # A duplicate was just cancelled, or its provider job just found. Check its result before paying.
            records.postpone(locked, now, counts=False)
            return False
        if ledger.is_reserved(attempt.attempt_id):
            try:
                with savepoint():
                    return _begin_submitting(context, locked, attempt, key_id)
            except NoRoom as error:
                # The reservation belongs to an earlier budget window, and the current one has no room.
                defer(context, locked, Shortage.from_refusal(locked, error.refusal))
        elif not records.step(
            job.job_id,
            JobState.RESERVED,
            JobState.DEFERRED,
            who="start_parse",
            why="no reservation",
            now=now,
            due_at=now,
        ):
            # Nothing is sent without a reservation. Another worker has parsed the job locally, or an older release made
            # no reservation.
            return False
        if attempts.never_made(attempt, AttemptState.OPEN, why="not sent", now=now):
            queue.requeue(locked)
    return False


def _provider_job_ids(abandoned: Sequence[Attempt]) -> set[tuple[UUID, str | None]]:
    return {(attempt.attempt_id, attempt.provider_job_id) for attempt in abandoned}


def _wait_for_duplicate(job: Job, attempt: Attempt, duplicate_id: UUID, now: datetime) -> None:
    """Defer the job, so that admission gives it a copy of its duplicate's result."""
    why = f"duplicate of job {duplicate_id}"
    moved = records.step(
        job.job_id, JobState.RESERVED, JobState.DEFERRED, who="start_parse", why=why, now=now, due_at=now
    )
    if moved and attempts.never_made(attempt, AttemptState.OPEN, why="not sent", now=now):
        # Recheck soon, because the duplicate may have just finished.
        duplicates.wait_for_duplicate(job, duplicate_id, now + DUPLICATE_RECHECK)


def _begin_submitting(context: Context, job: Job, attempt: Attempt, key_id: str) -> bool:
    """Move the job and its attempt to `submitting`, and the reservation into the current budget window.

    Raises:
        NoRoom: the current window has no room. The caller must roll back.
    """
    now = context.clock()
    moved = records.step(
        job.job_id,
        JobState.RESERVED,
        JobState.SUBMITTING,
        who="start_parse",
        why="sending the create request (billable)",
        now=now,
        due_at=context.after(MAX_CREATE_CALL_S),
        message=None,
    )
    if not moved or not attempts.step_attempt(
        attempt,
        AttemptState.OPEN,
        AttemptState.SUBMITTING,
        why="sending the create request (billable)",
        now=now,
        submitted_at=now,
        key_id=key_id,
        # Record what is actually sent: another worker may have just uploaded the file elsewhere.
        base_url=attempt.base_url,
        file_id=attempt.file_id,
    ):
        return False
    settings, amount = context.settings, price_now(context, job)
    if amount != attempt.estimate:
        # The price changed after admission, and the reservation must cover the bill.
        attempts.set_attempt(attempt, estimate=amount, page_price=page_price(job, amount))
        queue.wake_next(now)
    refusal = ledger.move(
        attempt.attempt_id,
        amount,
        now=now,
        zone=settings.budget_timezone,
        usd_per_credit=settings.prices_at(now).usd_per_credit,
    )
    if refusal is not None:
        raise NoRoom(refusal)
    return True


def _create_job(
    context: Context, provider: LlamaParseClient, job_id: UUID, attempt_id: UUID, request: ParseRequest
) -> None:
    # Fix the deadline before checking the claim's age, so that a stall after the check cannot delay the request.
    until = boot_seconds() + CREATE_TIMEOUT_S
    attempt = attempts.get_attempt(attempt_id)
    if attempt.submitted_at is None or context.clock() - attempt.submitted_at > MAX_CLAIM_AGE:
        # This process was suspended. Other workers may already be searching for the provider job.
        _undo_claim(context, job_id, attempt_id, ProviderUnavailable("The worker was too slow to send the request."))
        return
    try:
        created = provider.create_job(request, until=until)
    except AnswerLost as error:
        mark_in_doubt(context, job_id, attempt_id, why=str(error))
    except (CallRefused, OrderRefused) as error:
        if attempts.count_reopenings(attempt, FILE_GONE) < MAX_REUPLOADS.get(error.reason, 0):
            # Upload it again, which is free.
            gone = Transient(f"The provider no longer has the uploaded file: {error}", reason=FILE_GONE)
            _undo_claim(context, job_id, attempt_id, gone, file_id=None)
        elif (key_error := blame_api_key(context, error)) is not None:
            _undo_claim(context, job_id, attempt_id, key_error)
        else:
            _fail_refused(context, job_id, attempt_id, error)
    except (Transient, Misconfigured) as error:
        _undo_claim(context, job_id, attempt_id, error)
    else:
        _record_created(context, attempt, request, created)


def _record_created(context: Context, attempt: Attempt, request: ParseRequest, created: Created) -> None:
    """Bind an attempt to the provider job that its create call returned."""
    origin = classify_created(context, attempt, created)
    if origin is Origin.UNRELATED:
        # The response belongs to another request, so it is unknown whether this one created a job.
        why = f"the provider returned an unrelated job, {created.job.id}"
        mark_in_doubt(context, attempt.job_id, attempt.attempt_id, why=why)
        return
    bound = bind_provider_job(
        context, attempt.job_id, attempt.attempt_id, created.job, borrowed=origin is Origin.BORROWED
    )
    if not bound and origin is Origin.CREATED and attempts.get_attempt(attempt.attempt_id).state == AttemptState.OPEN:
        # The database failed over to a replica that lacks the claim.
        handle_orphan(context, created.job.model_copy(update={"user_metadata": request.user_metadata}))


def _fail_refused(context: Context, job_id: UUID, attempt_id: UUID, error: Permanent) -> None:
    """Fail a job whose create call the provider rejected."""
    now = context.clock()
    with records.lock_job(job_id) as job:
        if attempts.never_made(attempts.get_attempt(attempt_id), AttemptState.SUBMITTING, why=str(error), now=now):
            # No effect if the job was cancelled meanwhile.
            fail_job(context, job, error, who="start_parse")


def _undo_claim(context: Context, job_id: UUID, attempt_id: UUID, error: ParsegateError, **changes: Any) -> None:
    """Reopen an attempt whose create call is known to have created nothing."""
    now = context.clock()
    attempt = attempts.get_attempt(attempt_id)
    with records.lock_job(job_id) as locked:
        if locked.state == JobState.CANCELLED:
            attempts.never_made(attempt, AttemptState.SUBMITTING, why=str(error), now=now)
            return
        if not attempts.step_attempt(
            attempt, AttemptState.SUBMITTING, AttemptState.OPEN, why=str(error), code=error.reason, now=now, **changes
        ):
            # The attempt was closed while this process was suspended. The job's state belongs to a later attempt.
            return
        records.step(
            job_id,
            JobState.SUBMITTING,
            JobState.RESERVED,
            who="start_parse",
            why=f"not sent: {error}",
            now=now,
            due_at=now + LEASE,
        )
    job = records.get_job(job_id)
    if job.state == JobState.RESERVED:  # it may have just been cancelled
        _handle_send_error(context, job, attempts.get_attempt(attempt_id), error)


def _handle_send_error(context: Context, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """Fail, defer, retry or locally parse a reserved job that could not be sent."""
    error = blame_api_key(context, error) or apply_call_limit(context, job, error)
    if isinstance(error, Permanent):
        now = context.clock()
        with records.lock_job(job.job_id) as locked:
            # A duplicate job may still provide a result.
            may_wait = error.reason == NEVER_TAKEN and attempts.is_active(attempt)
            duplicate_id = lock_duplicates(context, locked).job_id if may_wait else None
            if duplicate_id is not None:
                _wait_for_duplicate(locked, attempt, duplicate_id, now)
            elif attempts.never_made(attempt, AttemptState.OPEN, why=str(error), now=now):
                fail_job(context, locked, error, who="parsegate")
        admit_if_waiting(context)
        return
    if isinstance(error, CreditsExhausted):
        handle_exhausted_credits(context, job, attempt, error)
        return
    if isinstance(error, ProviderUnavailable) and _should_fall_back(context, job):
        parse_locally(context, job, attempt, why=f"provider unavailable: {error}")
        admit_if_waiting(context)
        return
    if isinstance(error, Misconfigured):
        log.error("sending paused by a configuration error", job_id=str(job.job_id), error=str(error))
        records.postpone(job, context.after(MISCONFIGURED_WAIT_S), message=str(error), counts=False)
        return
    if not isinstance(error, Transient):
        raise error
    due_at = context.retry_at(attempt.tries)
    if isinstance(error, ProviderBusy) and error.retry_after_s is not None:
        due_at = context.after(error.retry_after_s)
    attempts.set_attempt(attempt, tries=attempt.tries + 1)
    records.postpone(
        job, due_at, message=f"Not sent yet, will retry: {error}", counts=is_document_fault(context, error)
    )
    log.log(logging.WARNING, "job not sent, will retry", job_id=str(job.job_id), error=str(error), due_at=str(due_at))
    if isinstance(error, ProviderUnavailable) and context.mode_of(job) is Mode.HYBRID:
        # If the outage continues, the breaker opens within seconds and the local parser takes over.
        context.parsers.get_ready()


def _handle_without_provider(context: Context, job: Job, attempt: Attempt) -> bool:
    """Reuse a result, parse locally or handle exhausted credits. Return False if the job should be sent."""
    if attempt.provenance == Provenance.CACHED:
        reuse_result(context, job, attempt)
    elif context.route_of(job) is Engine.LOCAL or attempt.provenance == Provenance.MOCK:
        parse_locally(context, job, attempt, why="parsed locally")
        admit_if_waiting(context)
    elif (account := context.exhausted()) is not None:
        handle_exhausted_credits(context, job, attempt, CreditsExhausted(account.message))
    else:
        return False
    return True


def _should_fall_back(context: Context, job: Job) -> bool:
    """Whether to use the local parser. The breakers are read again, because this failure may have opened one."""
    context.endpoints.invalidate()
    return context.route_of(job) is Engine.LOCAL


def _load_reserved(job_id: UUID) -> tuple[Job, Attempt] | None:
    job = records.find_job(job_id)
    if job is None or job.state != JobState.RESERVED:
        return None
    attempt = attempts.active_attempt(job_id)
    if attempt is None or attempt.state != AttemptState.OPEN:
        return None
    return job, attempt


def require_provider(context: Context) -> LlamaParseClient:
    """Return the provider's client, or raise `BadSetting` if there is no API key."""
    if context.provider is None:
        raise BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it to use the provider.")
    return context.provider
