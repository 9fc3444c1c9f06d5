"""Sends a document to the provider: the free upload, then the billable create call.

Paying takes two steps. The `submitting` state is committed before the create call, and the call carries the attempt id.
If the outcome is unknown, the provider's job list can be searched for that id (`actors.recovery.in_doubt`).
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final, NamedTuple, Protocol
from uuid import UUID

from actors.admission.admit import admit_after, admit_if_waiting
from actors.admission.fallback import waits_out_outage
from actors.admission.reservations import begin_submission, follow_duplicate, plan_again, plan_before_paying
from actors.context import Context, log
from actors.permits import take_permit
from actors.recovery.in_doubt import bind_provider_job, mark_in_doubt
from actors.recovery.long_poll import long_poll_after
from actors.recovery.orphans import handle_orphan
from actors.recovery.ownership import Origin, classify_created
from actors.recovery.quota import handle_exhausted_credits, record_acceptance, record_exhaustion
from actors.recovery.retry_limit import NEVER_ACCEPTED, apply_call_limit, blame_api_key, is_document_fault
from actors.recovery.salvage import salvage_paid_result
from actors.recovery.search import MAX_CREATE_CALL_S
from actors.results.parse_locally import parse_locally
from actors.results.provider_cache import would_return_retired_pages
from actors.steps.file_versions import review_before_sending
from actors.transitions import apply, continue_with
from domain.clock import boot_seconds
from domain.errors import (
    BadSetting,
    CreditsExhausted,
    Misconfigured,
    ParsegateError,
    Permanent,
    ProviderBusy,
    ProviderRejected,
    ProviderResponseLost,
    ProviderUnavailable,
    RequestRejected,
    RestartNeeded,
    Transient,
)
from domain.job import events
from domain.job.coverage import needed_pages, requested_pages_of, wanted_pages
from domain.job.engines import Engine
from domain.job.page_sets import PageSet
from domain.job.plan import Plan
from domain.job.provider_request import options_for_range, range_of
from domain.job.sharing import abandoned_since
from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.learning import DEFAULT_PAUSE_S
from domain.ratelimit.parser_bulkhead import ParsersBusy, retry_delay_s
from domain.settings import Mode, Settings
from domain.wire.signatures import EVENT_ROUTE, job_secret
from llamaparse.provider import Forbidden, JobRequest, Missing, Provider, ProviderJob, Tags
from models.admin.runtime_settings import read_flags
from models.jobs import attempts, records
from models.jobs.attempts import FILE_GONE
from models.jobs.duplicates import abandoned_attempts, find_duplicates, job_fingerprint
from models.jobs.snapshot import Snapshot, locked
from models.storage import erasures
from models.storage.document_file import open_document
from models.tables import Attempt, Job

UPLOAD_LEASE_S: Final = 960.0
"""Longer than the client's deadline for an upload."""
UPLOADS_BUSY: Final = "Waiting for other uploads to finish."
UPLOADS_BUSY_WAIT_S: Final = 10.0
"""The end of an upload wakes the next job of its process. After this long, a job tries any process again."""
CREATE_TIMEOUT_S: Final = 90.0
"""The create call's time limit. Together with `MAX_CLAIM_AGE` it must stay below `MAX_CREATE_CALL_S`."""
MAX_CLAIM_AGE: Final = timedelta(seconds=30)
"""The create call is made this soon after its claim, or not at all. Far below `PARSEGATE_DOUBT_SECONDS`."""
MAX_MISSING_FILE_REUPLOADS: Final = 3
MAX_REUPLOADS: Final[dict[type, int]] = {Missing: MAX_MISSING_FILE_REUPLOADS, Forbidden: 1}
"""By the create call's error. After a key change, the file may be forbidden because it is in the old key's project."""
DUPLICATE_RECHECK: Final = timedelta(seconds=5)
RESTORED_MESSAGE: Final = "The database was restored from a backup. Checking the provider's jobs to avoid paying twice."
RESTORED_WAIT_S: Final = 15.0
OUTAGE_MESSAGE: Final = "Waiting for LlamaParse. A backlog that waits for budget is not parsed locally in an outage."
OUTAGE_WAIT_S: Final = 15.0
MISCONFIGURED_WAIT_S: Final = 60.0
"""The retry delay while the API key is rejected or a setting is wrong."""


def upload_file(context: Context, snapshot: Snapshot) -> None:
    """Upload a reserved job's document to the provider, which is free, unless the job is handled locally."""
    if (found := _prepare_to_send(context, snapshot)) is None:
        return
    job = snapshot.job
    attempt, provider = found
    if _is_uploaded(attempt, provider):
        continue_with(context, "start_parse", snapshot)
        return
    bulkhead = context.bulkheads.uploads
    if not bulkhead.try_acquire(job.job_id, job.tenant, priority=job.priority):
        wait_s = min(UPLOADS_BUSY_WAIT_S, bulkhead.retry_after_s())
        records.postpone(job, context.after(wait_s), message=UPLOADS_BUSY, counts=False)
        return
    try:
        take_permit(attempt.attempt_id, job.job_id)
        _try_upload(context, provider, snapshot, attempt)
    finally:
        if (next_job_id := bulkhead.release(job.tenant)) is not None:
            context.enqueue("upload_file", job_id=next_job_id)


def _try_upload(context: Context, provider: Provider, snapshot: Snapshot, attempt: Attempt) -> None:
    try:
        uploaded = _upload(context, provider, snapshot, attempt.attempt_id)
    except (ParsersBusy, RestartNeeded) as error:  # A name without a type needs a parser to find one.
        records.postpone(snapshot.job, context.after(retry_delay_s(error)), message=str(error), counts=False)
    except ParsegateError as error:
        _handle_send_error(context, snapshot, attempt, error)
    else:
        continue_with(context, "start_parse", uploaded)


def start_parse(context: Context, snapshot: Snapshot) -> None:
    """Make the billable create call for a reserved job whose file is uploaded."""
    if (found := _prepare_to_send(context, snapshot)) is None:
        return
    job = snapshot.job
    attempt, provider = found
    if not _is_uploaded(attempt, provider):
        context.enqueue("upload_file", job_id=job.job_id)
        return
    if context.flags().is_frozen:
        records.postpone(job, context.after(RESTORED_WAIT_S), message=RESTORED_MESSAGE, counts=False)
        return
    take_permit(attempt.attempt_id, job.job_id)
    try:
        abandoned = _find_abandoned(context, job)
        may_be_paid = bool(abandoned) or _may_have_been_sent(job, attempt)
        if may_be_paid and salvage_paid_result(context, provider, job, attempt, abandoned):
            admit_if_waiting(context)
            return
    except (Transient, Misconfigured) as error:
        _handle_send_error(context, snapshot, attempt, error, is_own_call=False)
        return
    # If an earlier attempt got an unusable job from the provider's cache, this one would get it again.
    request = build_request(context, job, attempt, bypass_cache=any(other.borrowed for other in snapshot.recent))
    if (claimed := _claim(context, snapshot, attempt, provider.key_id, abandoned)) is not None:
        if claimed.must_bypass_cache:
            request = replace(request, bypass_cache=True)
        _create_job(context, provider, claimed.snapshot, claimed.snapshot.get(attempt.attempt_id), request)
        admit_after(context, job)


def _prepare_to_send(context: Context, snapshot: Snapshot) -> tuple[Attempt, Provider] | None:
    """Return a reserved job's attempt and provider, or handle one that is stopped, parsed locally or unsendable."""
    attempt = snapshot.attempt
    if snapshot.job.state != JobState.RESERVED or attempt is None or attempt.state != AttemptState.OPEN:
        return None
    if review_before_sending(context, snapshot):
        return None
    if (switch := context.flags().local_switch) is not None and switch.stops(snapshot.job):
        apply(context, snapshot, switch.cancellation())
    elif attempt.provenance == Provenance.CACHED:
        plan_again(context, snapshot, attempt.attempt_id)  # An earlier release admitted it for a copy.
    elif context.engine_for(snapshot.job) is Engine.LOCAL or attempt.provenance == Provenance.STAND_IN:
        if attempt.provenance == Provenance.REAL and waits_out_outage(context, snapshot.job):
            records.postpone(snapshot.job, context.after(OUTAGE_WAIT_S), message=OUTAGE_MESSAGE, counts=False)
        else:
            parse_locally(context, snapshot, attempt, why="parsed locally")
            admit_if_waiting(context)
    elif (account := context.exhausted()) is not None:
        handle_exhausted_credits(context, snapshot, attempt, account)
    elif context.provider is None:
        error = BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it to use the provider.")
        _handle_send_error(context, snapshot, attempt, error)
    else:
        return attempt, context.provider
    return None


def _may_have_been_sent(job: Job, attempt: Attempt) -> bool:
    """True if the provider may have a job for this document already."""
    if job.redoes is not None or attempt.number > 1 or attempt.hinted_job_id is not None:
        return True
    # Not the cached flags, which would miss an orphan that was recorded just now.
    return read_flags().may_have_orphans


def _is_uploaded(attempt: Attempt, provider: Provider) -> bool:
    return attempt.file_id is not None and attempt.base_url == provider.base_url


def _upload(context: Context, provider: Provider, snapshot: Snapshot, attempt_id: UUID) -> Snapshot:
    document = snapshot.job.document
    filename = context.upload_name_of(document)
    # Opened first: once the job has ended, a correction may replace the file whose hash the event records.
    with open_document(context.store, snapshot.job) as content:
        # Outlast the upload, so that the scheduler does not start a second one.
        due_at = context.after(UPLOAD_LEASE_S)
        start = events.UploadStarted(attempt_id=attempt_id, base_url=provider.base_url, due_at=due_at)
        started = apply(context, snapshot, start)
        if not started:
            return started.snapshot
        file = provider.upload(content, filename, attempt_id)
    event = events.Uploaded(
        attempt_id=attempt_id,
        base_url=provider.base_url,
        file_id=file.id,
        project_id=file.project_id,
        provider_date=file.server_date or context.clock(),
    )
    uploaded = apply(context, started.snapshot, event).snapshot
    if uploaded.get(attempt_id).state != AttemptState.OPEN:
        # If the document was deleted during the upload, this file must be deleted too.
        erasures.reopen_erasure(document.document_id, context.clock())
    return uploaded


class Sender(Protocol):
    """The installation that sends a request: a worker's `Context`, or a live check."""

    @property
    def settings(self) -> Settings: ...

    @property
    def instance(self) -> str: ...


def build_request(context: Sender, job: Job, attempt: Attempt, *, bypass_cache: bool = False) -> JobRequest:
    """Build the create request for an attempt whose document is counted and uploaded."""
    assert job.pages is not None
    assert attempt.file_id is not None
    settings = context.settings
    url = None
    secret = None
    if settings.public_url is not None and settings.secret_key:
        url = f"{settings.public_url}{EVENT_ROUTE.format(job_id=job.job_id)}"
        secret = job_secret(settings.secret_key_bytes[0], str(job.job_id))
    options = job.options
    pages = range_of(job, attempt)
    if pages:
        options = options_for_range(job, pages)
        # The provider's cache would return a page that failed before as failed again.
        bypass_cache = bypass_cache or bool(pages & PageSet.of(job.failed_pages or ()))
    return JobRequest(
        file_id=attempt.file_id,
        tier=job.tier,
        options=options,
        page_limit=attempt.page_limit or job.pages,
        tags=Tags(context.instance, job.job_id, attempt.attempt_id, job.document_id, job_fingerprint(job), pages=pages),
        webhook_url=url,
        webhook_secret=secret,
        # A free answer from the provider's cache would reveal that another user sent the file.
        bypass_cache=bypass_cache or job.is_private,
    )


class _Claim(NamedTuple):
    snapshot: Snapshot
    must_bypass_cache: bool


def _claim(
    context: Context, snapshot: Snapshot, attempt: Attempt, key_id: str, checked: Sequence[Attempt]
) -> _Claim | None:
    """Commit the intent to make the create call. Return None if this worker must not make it.

    Args:
        checked: attempts of abandoned duplicates that are known to have no result.
    """
    with locked(snapshot) as current:
        job = current.job
        if job.state != JobState.RESERVED or not current.is_active(attempt.attempt_id):
            return None
        plan, found = plan_before_paying(context, job)
        wanted = wanted_pages(job)
        if ((requested_pages_of(attempt) or wanted) & wanted) - plan.buy:
            _give_way(context, current, attempt, plan)
            return None
        if found.may_have_abandoned and _identities(_find_abandoned(context, job)) - _identities(checked):
            # A duplicate was just cancelled, or its provider job just found. Check its result before paying.
            records.postpone(current.job, context.clock(), counts=False)
            return None
        outcome = begin_submission(context, current, attempt, key_id, context.after(MAX_CREATE_CALL_S))
        if not outcome:
            return None
        claimed = outcome.snapshot
        if not found.freshness.retirements:
            return _Claim(claimed, must_bypass_cache=False)
        return _Claim(claimed, would_return_retired_pages(claimed, claimed.get(attempt.attempt_id), found.freshness))


def _identities(abandoned: Sequence[Attempt]) -> set[tuple[UUID, str | None]]:
    return {(attempt.attempt_id, attempt.provider_job_id) for attempt in abandoned}


def _find_abandoned(context: Context, job: Job) -> Sequence[Attempt]:
    """Attempts of cancelled or failed duplicates that may have been paid for, unless a new parse has retired them."""
    abandoned = abandoned_attempts(job, abandoned_since(context.clock(), context.settings.reuse_seconds))
    if not abandoned:
        return ()
    freshness = find_duplicates(job, context.settings, context.clock()).freshness
    needed = needed_pages(job)
    return [paid for paid in abandoned if not needed & freshness.retired_since(paid.submitted_at or paid.created_at)]


def _give_way(context: Context, snapshot: Snapshot, attempt: Attempt, plan: Plan) -> None:
    """Give up an unsent attempt, because the job can get some of its pages without paying."""
    if plan.leader_id is None:
        plan_again(context, snapshot, attempt.attempt_id)
    else:
        # Recheck soon, because the other job is not locked and may have just finished.
        follow_duplicate(context, snapshot, plan.leader_id, context.clock() + DUPLICATE_RECHECK, attempt.attempt_id)


def _create_job(
    context: Context, provider: Provider, snapshot: Snapshot, attempt: Attempt, request: JobRequest
) -> None:
    # Fix the deadline before checking the claim's age, so that a stall after the check cannot delay the request.
    until = boot_seconds() + CREATE_TIMEOUT_S
    if attempt.submitted_at is None or context.clock() - attempt.submitted_at > MAX_CLAIM_AGE:
        # This process was suspended. Other workers may already be searching for the provider job.
        _undo_claim(context, snapshot, attempt, ProviderUnavailable("The worker was too slow to send the request."))
        return
    try:
        provider_job = provider.create(request, until=until)
    except ProviderResponseLost as error:
        mark_in_doubt(context, snapshot, attempt.attempt_id, why=str(error))
    except (ProviderRejected, RequestRejected) as error:
        if attempts.count_reopenings(attempt, FILE_GONE) < MAX_REUPLOADS.get(type(error), 0):
            # Upload it again, which is free.
            gone = Transient(f"The provider no longer has the uploaded file: {error}", reason=FILE_GONE)
            _undo_claim(context, snapshot, attempt, gone)
        elif (key_error := blame_api_key(context, error)) is not None:
            _undo_claim(context, snapshot, attempt, key_error)
        else:
            apply(context, snapshot, events.CreateRefused(attempt_id=attempt.attempt_id, error=error))
    except (Transient, Misconfigured) as error:
        _undo_claim(context, snapshot, attempt, error)
    else:
        _record_created(context, snapshot, attempt, request, provider_job)
        record_acceptance(context, attempt.submitted_at)


def _record_created(
    context: Context, snapshot: Snapshot, attempt: Attempt, request: JobRequest, provider_job: ProviderJob
) -> None:
    """Bind an attempt to the provider job that its create call returned."""
    is_tagged = provider_job.tags.match(context.instance, attempt.attempt_id)
    if is_tagged and attempts.creator_of(provider_job.id, besides=attempt) is None:
        with long_poll_after(context, attempt, provider_job) as poll_at:
            created = events.Created(
                attempt_id=attempt.attempt_id,
                provider_job_id=provider_job.id,
                project_id=provider_job.project_id,
                is_finished=provider_job.status.is_final,
                poll_at=poll_at,
            )
            outcome = apply(context, snapshot, created)
        if outcome:
            return
    _record_unexpected(context, snapshot, attempt, request, provider_job)


def _record_unexpected(
    context: Context, snapshot: Snapshot, attempt: Attempt, request: JobRequest, provider_job: ProviderJob
) -> None:
    """Handle a provider job that may be an earlier one, or whose attempt has moved on during the create call."""
    origin = classify_created(context, attempt, provider_job)
    if origin is Origin.UNRELATED:
        # The response belongs to another request, so it is unknown whether this one created a job.
        why = f"the provider returned an unrelated job, {provider_job.id}"
        mark_in_doubt(context, snapshot, attempt.attempt_id, why=why)
        return
    bound = bind_provider_job(context, snapshot, attempt.attempt_id, provider_job, borrowed=origin is Origin.BORROWED)
    if origin is Origin.CREATED and bound.snapshot.get(attempt.attempt_id).state == AttemptState.OPEN:
        # The database failed over to a replica that lacks the claim.
        handle_orphan(context, replace(provider_job, tags=request.tags))


def _undo_claim(context: Context, snapshot: Snapshot, attempt: Attempt, error: ParsegateError) -> None:
    """Reopen an attempt whose create call is known to have created nothing."""
    undone = apply(
        context,
        snapshot,
        events.CreateFailed(attempt_id=attempt.attempt_id, error=error, file_gone=error.reason == FILE_GONE),
    )
    if undone and undone.snapshot.job.state == JobState.RESERVED:
        _handle_send_error(context, undone.snapshot, undone.snapshot.get(attempt.attempt_id), error)


def _handle_send_error(
    context: Context, snapshot: Snapshot, attempt: Attempt, error: ParsegateError, *, is_own_call: bool = True
) -> None:
    """Fail, defer, retry or locally parse a reserved job that could not be sent.

    Args:
        is_own_call: False if the error comes from looking for an earlier result, not from the upload or create call.
    """
    job = snapshot.job
    error = blame_api_key(context, error) or apply_call_limit(context, job, error)
    if isinstance(error, Permanent):
        with locked(snapshot) as current:
            # A duplicate job may still provide a result.
            plan = plan_before_paying(context, current.job)[0] if error.reason == NEVER_ACCEPTED else None
            if plan is None or plan.is_ready_to_parse:
                apply(context, current, events.Unsendable(attempt_id=attempt.attempt_id, error=error))
            else:
                _give_way(context, current, attempt, plan)
        admit_if_waiting(context)
    elif isinstance(error, CreditsExhausted):
        handle_exhausted_credits(context, snapshot, attempt, record_exhaustion(context, error))
    elif isinstance(error, ProviderUnavailable) and _should_fall_back(context, job):
        parse_locally(context, snapshot, attempt, why=f"provider unavailable: {error}")
        admit_if_waiting(context)
    elif isinstance(error, Misconfigured):
        log.error("sending paused by a configuration error", job_id=str(job.job_id), error=str(error))
        records.postpone(job, context.after(MISCONFIGURED_WAIT_S), message=str(error), counts=False)
    elif isinstance(error, ProviderBusy) and is_own_call:
        # A 429 is a wait, not a failure. The rate limiter decides when the call is made again.
        due_at = context.after(error.retry_after_s or DEFAULT_PAUSE_S)
        records.postpone(job, due_at, message=f"Not sent yet, will retry: {error}", counts=False)
        log.warning("job not sent, will retry", job_id=str(job.job_id), error=str(error), due_at=str(due_at))
    elif isinstance(error, Transient):
        _retry_later(context, job, attempt, error)
    else:
        raise error


def _should_fall_back(context: Context, job: Job) -> bool:
    """Whether to use the local parser. The breakers are read again, because this failure may have opened one."""
    context.endpoints.invalidate()
    return context.engine_for(job) is Engine.LOCAL and not waits_out_outage(context, job)


def _retry_later(context: Context, job: Job, attempt: Attempt, error: Transient) -> None:
    due_at = context.retry_at(attempt.tries)
    if isinstance(error, ProviderBusy) and error.retry_after_s is not None:
        due_at = context.after(error.retry_after_s)
    attempts.set_attempt(attempt, tries=attempt.tries + 1)
    message = f"Not sent yet, will retry: {error}"
    records.postpone(job, due_at, message=message, counts=is_document_fault(context, error))
    log.warning("job not sent, will retry", job_id=str(job.job_id), error=str(error), due_at=str(due_at))
    if isinstance(error, ProviderUnavailable) and context.mode_of(job) is Mode.HYBRID:
        # If the outage continues, the breaker opens within seconds and the local parser takes over.
        context.parsers.warm_up()
