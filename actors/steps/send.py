"""Sending a document: the free upload and the paid call, one provider call a message.

Paying is a two-step. `submitting` is committed with the attempt's id before the call, and the id travels in the job's
`user_metadata`; whatever goes wrong after that, the attempt can be looked for (`actors.recovery.in_doubt`).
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
from actors.context import LEASE, Services, log
from actors.recovery.in_doubt import PAID_CALL_S, bind, into_doubt
from actors.recovery.orphans import look_at_stray
from actors.recovery.salvage import take_what_was_paid
from actors.results.ownership import Origin, classify_created
from actors.steps.create_request import parse_request
from actors.steps.finish import fail_job
from actors.steps.parse_locally import parse_here
from actors.steps.quota import out_of_credits
from actors.steps.retry_limit import NEVER_TAKEN, is_its_own, judged, key_cannot_send
from actors.steps.reuse import find_abandoned, find_twin, reuse_here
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
from llamaparse.router import Way
from llamaparse.schemas import Created, ParseRequest
from models.db.database import savepoint, transaction
from models.jobs import attempts, duplicates, queue, records
from models.jobs.attempts import FILE_GONE
from models.money import ledger
from models.storage import erasures
from models.tables import Attempt, Job

UPLOAD_S: Final = 960.0
"""Above the client's own deadline for a call that carries a document."""
CALL_S: Final = 90.0
"""How long the paid call may take from the last look at the clock, in seconds: with `FRESH` less than `PAID_CALL_S`."""
FRESH: Final = timedelta(seconds=30)
"""A paid call is made this soon after it was claimed, or not at all: far less than `PARSEGATE_DOUBT_SECONDS`."""
MOST_UPLOADS: Final = 3
"""Beyond the first one, if the provider does not have the file any more."""
MAX_REUPLOADS: Final = {"http_404": MOST_UPLOADS, "http_403": 1}
"""By the create call's error. After a change of keys, a 403 may mean that the file is in the old key's project."""
TWIN_SOON: Final = timedelta(seconds=5)
RESTORED: Final = "The database was restored from a backup. Checking the provider's jobs to avoid paying twice."
RESTORED_WAIT_S: Final = 15.0
CREDENTIAL_WAIT_S: Final = 60.0
"""Seconds between tries while the credential is refused, or a setting is wrong."""


def upload_file(services: Services, job_id: UUID) -> None:
    """Upload a reserved document's bytes to the provider, which is free, or parse it here if the mode says so.

    Raises:
        StoreUnavailable: our own store or database can't be used now.
    """
    found = _reserved(job_id)
    if found is None:
        return
    job, attempt = found
    if _is_done_here(services, job, attempt):
        return
    try:
        provider = provider_of(services)
        if attempt.file_id is None or attempt.base_url != provider.base_url:
            _upload(services, provider, job, attempt)
    except ParsegateError as error:
        _not_sent(services, job, attempt, error)
        return
    services.nudge("start_parse", job_id=job_id)


def _upload(services: Services, provider: LlamaParseClient, job: Job, attempt: Attempt) -> None:
    document = job.document
    with transaction():
        # Longer than the upload can take: the clock must not start another one beside it.
        records.postpone(job, services.after(UPLOAD_S), counts=False)
        if attempt.base_url != provider.base_url:
            # Whatever becomes of this call: it is known where its file may be, and under which id.
            attempts.record_upload(attempt, base_url=provider.base_url, file_id=None)
    content_type = mimetypes.guess_type(document.filename)[0] or "application/octet-stream"
    with services.store.open(document.raw_path) as content:
        file = provider.upload_file(
            content, document.filename, content_type=content_type, external_file_id=str(attempt.attempt_id)
        )
    with transaction():
        # First the job, then its attempt, as everywhere.
        records.postpone(job, services.clock() + LEASE, counts=False)
        is_open = attempts.record_upload(
            attempt,
            file_id=file.id,
            base_url=provider.base_url,
            project_id=file.project_id,
            provider_date=file.server_date or services.clock(),
        )
        if not is_open:
            # Its document may have been deleted while the upload was under way: then this is removed too.
            erasures.reopen_erasure(job.document_id, services.clock())


def start_parse(services: Services, job_id: UUID) -> None:
    """Make the paid call for a reserved document whose file is at the provider.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    found = _reserved(job_id)
    if found is None:
        return
    job, attempt = found
    if _is_done_here(services, job, attempt):
        return
    try:
        provider = provider_of(services)
        request = parse_request(services, job, attempt)
    except ParsegateError as error:
        _not_sent(services, job, attempt, error)
        return
    if attempt.file_id is None or attempt.base_url != provider.base_url:
        services.nudge("upload_file", job_id=job_id)
        return
    if attempts.has_borrowed_before(attempt):
        # The provider's cache would answer with the same useless job again.
        request = replace(request, disable_cache=True)
    if services.restored() is not None:
        records.postpone(job, services.after(RESTORED_WAIT_S), message=RESTORED, counts=False)
        return
    try:
        abandoned = find_abandoned(services, job)
        if take_what_was_paid(services, provider, job, attempt, abandoned):
            admit_if_waiting(services)
            return
    except (Transient, Misconfigured) as error:
        _not_sent(services, job, attempt, error)
        return
    if _claim(services, job, attempt, provider.key_id, abandoned):
        _pay(services, provider, job_id, attempt.attempt_id, request)
        admit_after(services, job)


def _claim(services: Services, job: Job, attempt: Attempt, key_id: str, in_vain: Sequence[Attempt]) -> bool:
    """Commit that the paid call is about to be made; False if somebody else makes it, or no budget allows it now.

    Args:
        in_vain: attempts of abandoned twins that were looked at, and have no result.
    """
    now = services.clock()
    with records.owning(job.job_id) as owned:
        if not attempts.is_under_way(attempt):
            return False
        twin_id = find_twin(services, owned)
        if twin_id is not None:
            _wait_for_twin(owned, attempt, twin_id, now)
            return False
        if _as_known(find_abandoned(services, owned)) - _as_known(in_vain):
            # A twin was cancelled, or its job found, in this moment: what it has paid for is looked at first.
            records.postpone(owned, now, counts=False)
            return False
        if ledger.is_held(attempt.attempt_id):
            try:
                with savepoint():
                    return _submitting(services, owned, attempt, key_id)
            except NoRoom as error:
                # The hold was taken before midnight, and the new day has no room for it.
                defer(services, owned, Shortage.of(owned, error.refusal))
        elif not records.step(
            job.job_id,
            JobState.RESERVED,
            JobState.DEFERRED,
            who="start_parse",
            why="no reservation",
            now=now,
            due_at=now,
        ):
            # Nothing is ever sent without a hold: somebody else has parsed it here meanwhile, or an older version took
            # none.
            return False
        if attempts.never_made(attempt, AttemptState.OPEN, why="not sent", now=now):
            queue.enqueue_again(owned)
    return False


def _as_known(abandoned: Sequence[Attempt]) -> set[tuple[UUID, str | None]]:
    return {(attempt.attempt_id, attempt.provider_job_id) for attempt in abandoned}


def _wait_for_twin(job: Job, attempt: Attempt, twin_id: UUID, now: datetime) -> None:
    """What another job does, or has done, is not paid again: admission gives this one a copy."""
    why = f"duplicate of job {twin_id}"
    moved = records.step(
        job.job_id, JobState.RESERVED, JobState.DEFERRED, who="start_parse", why=why, now=now, due_at=now
    )
    if moved and attempts.never_made(attempt, AttemptState.OPEN, why="not sent", now=now):
        # Looked at again soon, in any case: it may have ended in this moment.
        duplicates.wait_for_twin(job, twin_id, now + TWIN_SOON)


def _submitting(services: Services, job: Job, attempt: Attempt, key_id: str) -> bool:
    """Take a reserved job and its attempt into the paid call, its hold in the window that it is sent in.

    Raises:
        NoRoom: a new window has begun, and has no room; the transaction must be rolled back.
    """
    now = services.clock()
    moved = records.step(
        job.job_id,
        JobState.RESERVED,
        JobState.SUBMITTING,
        who="start_parse",
        why="sending the create request (billable)",
        now=now,
        due_at=services.after(PAID_CALL_S),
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
        # As it is sent: another process may have uploaded it elsewhere a moment ago.
        base_url=attempt.base_url,
        file_id=attempt.file_id,
    ):
        return False
    settings, amount = services.settings, price_now(services, job)
    if amount != attempt.estimate:
        # The price has changed since it was admitted: what is held must be what the bill can be.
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


def _pay(services: Services, provider: LlamaParseClient, job_id: UUID, attempt_id: UUID, request: ParseRequest) -> None:
    # Taken first: whatever this process is held up by after the look at the clock, nothing is sent later than this.
    until = boot_seconds() + CALL_S
    attempt = attempts.get_attempt(attempt_id)
    if attempt.submitted_at is None or services.clock() - attempt.submitted_at > FRESH:
        # This process was frozen since: others may count the call as made, and look for it already.
        _take_back(services, job_id, attempt_id, ProviderUnavailable("The worker was too slow to send the request."))
        return
    try:
        created = provider.create_job(request, until=until)
    except AnswerLost as error:
        into_doubt(services, job_id, attempt_id, why=str(error))
    except (CallRefused, OrderRefused) as error:
        if attempts.times_open_again(attempt, FILE_GONE) < MAX_REUPLOADS.get(error.reason, 0):
            # It is uploaded once more, which is free.
            gone = Transient(f"The provider no longer has the uploaded file: {error}", reason=FILE_GONE)
            _take_back(services, job_id, attempt_id, gone, file_id=None)
        elif (key_error := key_cannot_send(services, error)) is not None:
            _take_back(services, job_id, attempt_id, key_error)
        else:
            _refused(services, job_id, attempt_id, error)
    except (Transient, Misconfigured) as error:
        _take_back(services, job_id, attempt_id, error)
    else:
        _record_created(services, attempt, request, created)


def _record_created(services: Services, attempt: Attempt, request: ParseRequest, created: Created) -> None:
    """Bind an attempt to the job that its create call returned."""
    origin = classify_created(services, attempt, created)
    if origin is Origin.UNRELATED:
        # Somebody's answer got mixed up with ours: whether our job was made is not known.
        why = f"the provider returned an unrelated job, {created.job.id}"
        into_doubt(services, attempt.job_id, attempt.attempt_id, why=why)
        return
    bound = bind(services, attempt.job_id, attempt.attempt_id, created.job, borrowed=origin is Origin.BORROWED)
    if not bound and origin is Origin.CREATED and attempts.get_attempt(attempt.attempt_id).state == AttemptState.OPEN:
        # A database took over that lacks the last commits.
        look_at_stray(services, created.job.model_copy(update={"user_metadata": request.user_metadata}))


def _refused(services: Services, job_id: UUID, attempt_id: UUID, error: Permanent) -> None:
    """The provider refused the call: nothing was made, and the document fails."""
    now = services.clock()
    with records.owning(job_id) as job:
        if attempts.never_made(attempts.get_attempt(attempt_id), AttemptState.SUBMITTING, why=str(error), now=now):
            # Unless it was cancelled meanwhile.
            fail_job(services, job, error, who="start_parse")


def _take_back(services: Services, job_id: UUID, attempt_id: UUID, error: ParsegateError, **changes: Any) -> None:
    """The provider made nothing, and said so or was never reached: the attempt is as it was before."""
    now = services.clock()
    attempt = attempts.get_attempt(attempt_id)
    with records.owning(job_id) as owned:
        if owned.state == JobState.CANCELLED:
            attempts.never_made(attempt, AttemptState.SUBMITTING, why=str(error), now=now)
            return
        if not attempts.step_attempt(
            attempt, AttemptState.SUBMITTING, AttemptState.OPEN, why=str(error), code=error.reason, now=now, **changes
        ):
            # It was given up while this process was frozen: what the job is at now is another attempt's.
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
    if job.state == JobState.RESERVED:  # or somebody has cancelled it in this moment
        _not_sent(services, job, attempts.get_attempt(attempt_id), error)


def _not_sent(services: Services, job: Job, attempt: Attempt, error: ParsegateError) -> None:
    """Decide what becomes of a reserved job that could not be sent for `error`."""
    error = key_cannot_send(services, error) or judged(services, job, error)
    if isinstance(error, Permanent):
        now = services.clock()
        with records.owning(job.job_id) as owned:
            # Another order of the same work may yet give it a copy.
            may_wait = error.reason == NEVER_TAKEN and attempts.is_under_way(attempt)
            twin_id = find_twin(services, owned) if may_wait else None
            if twin_id is not None:
                _wait_for_twin(owned, attempt, twin_id, now)
            elif attempts.never_made(attempt, AttemptState.OPEN, why=str(error), now=now):
                fail_job(services, owned, error, who="parsegate")
        admit_if_waiting(services)
        return
    if isinstance(error, CreditsExhausted):
        out_of_credits(services, job, attempt, error)
        return
    if isinstance(error, ProviderUnavailable) and _falls_back(services, job):
        parse_here(services, job, attempt, why=f"provider unavailable: {error}")
        admit_if_waiting(services)
        return
    if isinstance(error, Misconfigured):
        log.error("sending paused by a configuration error", job_id=str(job.job_id), error=str(error))
        records.postpone(job, services.after(CREDENTIAL_WAIT_S), message=str(error), counts=False)
        return
    if not isinstance(error, Transient):
        raise error
    due_at = services.retry_at(attempt.tries)
    if isinstance(error, ProviderBusy) and error.retry_after_s is not None:
        due_at = services.after(error.retry_after_s)
    attempts.set_attempt(attempt, tries=attempt.tries + 1)
    records.postpone(job, due_at, message=f"Not sent yet, will retry: {error}", counts=is_its_own(services, error))
    log.log(logging.WARNING, "job not sent, will retry", job_id=str(job.job_id), error=str(error), due_at=str(due_at))
    if isinstance(error, ProviderUnavailable) and services.mode_of(job) is Mode.HYBRID:
        # If this goes on, the breaker opens in seconds, and the local parser stands in.
        services.parsers.get_ready()


def _is_done_here(services: Services, job: Job, attempt: Attempt) -> bool:
    """True if a reserved job needs no call: it got a copy, was parsed here, or the account has no credits left."""
    if attempt.provenance == Provenance.CACHED:
        reuse_here(services, job, attempt)
    elif services.route_of(job) is Way.LOCAL or attempt.provenance == Provenance.MOCK:
        parse_here(services, job, attempt, why="parsed locally")
        admit_if_waiting(services)
    elif (account := services.exhausted()) is not None:
        out_of_credits(services, job, attempt, CreditsExhausted(account.said))
    else:
        return False
    return True


def _falls_back(services: Services, job: Job) -> bool:
    """True if the local parser stands in now: this very failure may have opened the breaker."""
    services.endpoints.forget()
    return services.route_of(job) is Way.LOCAL


def _reserved(job_id: UUID) -> tuple[Job, Attempt] | None:
    job = records.find_job(job_id)
    if job is None or job.state != JobState.RESERVED:
        return None
    attempt = attempts.attempt_under_way(job_id)
    if attempt is None or attempt.state != AttemptState.OPEN:
        return None
    return job, attempt


def provider_of(services: Services) -> LlamaParseClient:
    """The provider's client.

    Raises:
        BadSetting: there is no API key.
    """
    if services.provider is None:
        raise BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it to use the provider.")
    return services.provider
