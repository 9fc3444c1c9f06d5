"""Accepts a submit message: creates the job and stores the document before the message is acknowledged."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Final

from structlog.contextvars import bind_contextvars

from actors.context import LEASE, Context, log
from actors.recovery.refusals import refuse_without_dead_letter
from actors.steps.file_versions import review_file
from actors.transitions import apply, continue_with, environment_of
from domain.errors import (
    NotFound,
    RequestConflict,
    RequestRejected,
    SourceUnavailable,
    StorageQuotaExceeded,
    StoreUnavailable,
    Waiting,
)
from domain.job import events
from domain.job.callers import Caller
from domain.job.states import WAITING, JobState
from domain.job.submission import Submission
from domain.wire.dead_letters import DEAD_SUBMISSION
from domain.wire.submit_message import SubmitMessage
from models.db.database import transaction
from models.jobs import records
from models.jobs.corrections import Corrects, clear_pending_bytes, superseded_files
from models.jobs.correlation import remember_labels
from models.jobs.redo import create_retry
from models.jobs.repeats import record_repeat
from models.jobs.snapshot import Snapshot, get_snapshot
from models.storage.blocks import is_blocked_by_user
from models.storage.erasures import open_erasure
from models.storage.placement import placing
from models.storage.remote.urls import split_s3_url
from models.storage.s3_sources import read_s3_source
from models.storage.sources import allowed_paths, is_remote, read_source
from models.storage.store import CHUNK_BYTES, staged_path
from models.storage.usage import check_not_full, enforce_quota, has_room
from models.tables import Document, Job
from models.versions.files import SUBMITTER, lock_and_adopt
from models.versions.messages import ObsoleteVersion, accept_deletion, accept_message
from parsegate.egress.source_downloads import DEADLINE_S

FETCH_LEASE: Final = timedelta(seconds=DEADLINE_S + 60.0)
"""Longer than a fetch can take, so that the scheduler does not start a second one."""
SOURCES_BUSY: Final = "Waiting for other source downloads to finish."
MAX_FETCH_TRIES: Final = 6
"""Tries of an unreachable source, over about a minute, before the job fails."""
OUTAGE_RETRY_S: Final = 10.0
"""The retry delay while the object store that holds a source is unavailable."""


def receive_submission(context: Context, message: SubmitMessage) -> None:
    """Handle a submit message: delete a file's versions, or go on with `submit_document`.

    A message for an obsolete version, or for a deleted or blocked id, is refused without a dead letter. That would keep
    its source and metadata.
    """
    if message.delete:
        review_file(context, accept_deletion(message, context.clock()).file_id)
        return
    try:
        submit_document(context, message)
    except ObsoleteVersion as error:
        refuse_without_dead_letter(context, message, f"Document {message.document_id} was refused. {error}")
    except RequestConflict:
        if not records.is_deleted(message.document_uuid):
            raise
        advice = "Submit it with a new document_id." if message.version is None else "Send a higher version."
        refuse_without_dead_letter(context, message, f"Document {message.document_id} was deleted. {advice}")


def submit_document(context: Context, submission: Submission) -> None:
    """Create the job for a submission and fetch its document into the store.

    On return the job row is committed, and the document is stored, or the job has failed with a reason, or a retry of
    the fetch is scheduled.

    Raises:
        RequestConflict: the `document_id` was deleted, or belongs to a different submission that cannot be corrected.
        StoreUnavailable: the submission is not durable, so the message must not be acknowledged.
    """
    environment = environment_of(context)
    now = environment.now
    submission = submission.received_with(context.settings)
    accepted = accept_message(
        submission, environment, initiator=SUBMITTER, due_at=now + FETCH_LEASE, corrects=Corrects.IF_NEW
    )
    snapshot = accepted.snapshot
    job = accepted.job
    _delete_if_blocked_by_user(context, submission)
    if job.reason == DEAD_SUBMISSION and job.replaced_by is None:
        # The job failed only because this message had been dead-lettered.
        due_at = now + LEASE
        job = create_retry(job, initiator=SUBMITTER, token=job.token, now=now, due_at=due_at, settings=context.settings)
        snapshot = get_snapshot(job.job_id)
    elif _is_source_corrected(context, job):
        now = context.clock()
        snapshot = records.accept_changed_source(
            submission, job, initiator=SUBMITTER, now=now, due_at=now + FETCH_LEASE
        )
        job = snapshot.job
    # Use the job's correlation id: a submission may have none, or be repeated with another.
    bind_contextvars(job_id=str(job.job_id), **remember_labels(job))
    if not accepted.created and job.job_id == accepted.job.job_id:
        record_repeat(job, Caller.OTHER, now, submission.correlation_id)
        log.info("duplicate submission", job_id=str(job.job_id), document_id=str(submission.document_id))
    if job.document.versioned_file_id is not None:
        review_file(context, job.document.versioned_file_id)
        snapshot = get_snapshot(job.job_id)
    fetch_source(context, snapshot)


def _delete_if_blocked_by_user(context: Context, submission: Submission) -> None:
    """Delete an accepted document and raise `RequestConflict`, if its user's private token has blocked the id.

    Call it once the document is committed. A block's request looks for the document after its own commit, so in a race
    one of the two finds the other.
    """
    if not is_blocked_by_user(submission):
        return
    open_erasure(
        submission.document_uuid,
        initiator=SUBMITTER,
        why="requested",
        now=context.clock(),
        instance=context.instance,
        exchange=context.events.exchange,
    )
    raise RequestConflict(f"Document {submission.document_id} was blocked by its user.")


def _is_source_corrected(context: Context, job: Job) -> bool:
    """Whether a failed or rejected job's source has other content now. The message alone does not tell."""
    has_failed = job.state in {JobState.FAILED, JobState.REJECTED} and job.replaced_by is None and not job.paid_pages
    # A source that did not answer could block a thread for each duplicate of the message.
    if not has_failed or job.reason == SourceUnavailable.reason:
        return False
    staged = staged_path(job.job_id)
    try:
        content = _download(context, job.document, staged)
    except RequestRejected, SourceUnavailable, Waiting:
        return False
    context.store.discard(staged)
    return content.sha256 != job.document.raw_sha256 and _fits(context, job.document, content)


def fetch_source(context: Context, snapshot: Snapshot) -> None:
    """Fetch a received job's document into the store, and continue with its budget check."""
    job = snapshot.job
    if job.state not in WAITING:
        return
    fetched = snapshot if job.document.raw_sha256 is not None else _fetch_within_limit(context, snapshot)
    if fetched is not None:
        continue_with(context, "check_budget", fetched)


def _fetch_within_limit(context: Context, snapshot: Snapshot) -> Snapshot | None:
    """Fetch the document. Remote fetches are limited in number, so that slow sources cannot occupy every thread."""
    job = snapshot.job
    if not is_remote(job.document.source or ""):
        return _fetch(context, snapshot)
    bulkhead = context.bulkheads.sources
    if not bulkhead.try_acquire(job.job_id, job.tenant):
        records.postpone(job, context.after(bulkhead.retry_after_s()), message=SOURCES_BUSY, counts=False)
        return None
    try:
        return _fetch(context, snapshot)
    finally:
        next_job_id = bulkhead.release(job.tenant)
        if next_job_id is not None:
            context.enqueue("fetch_source", job_id=next_job_id)


def _fetch(context: Context, snapshot: Snapshot) -> Snapshot | None:
    """Return the job's new snapshot, or None if the fetch has failed or will be retried."""
    job = snapshot.job
    if job.due_at is None or job.due_at < context.after(DEADLINE_S):
        records.postpone(job, context.clock() + FETCH_LEASE, counts=False)
    settings = context.settings
    staged = staged_path(job.job_id)
    try:
        if not job.document.pending_bytes:
            check_not_full(settings.storage_quotas, job.tenant)
        content = _download(context, job.document, staged)
    except (RequestRejected, SourceUnavailable) as error:
        if isinstance(error, RequestRejected) or job.tries + 1 >= MAX_FETCH_TRIES:
            apply(context, snapshot, events.SourceFailed(error=error))
        else:
            records.postpone(job, context.retry_at(job.tries), message=f"Source not fetched yet, will retry: {error}")
        return None
    except Waiting as error:
        records.postpone(job, context.after(OUTAGE_RETRY_S), message=str(error), counts=False)
        return None
    try:
        stored = _store(context, snapshot, staged, content)
    except StorageQuotaExceeded as error:
        apply(context, snapshot, events.SourceFailed(error=error))
        return None
    finally:
        context.store.discard(staged)
    if job.redoes is not None:
        _delete_superseded_files(context, job)
    return stored


def _download(context: Context, document: Document, staged: str) -> records.StoredFile:
    charsets: list[str] = []
    chunks = _read(context, document, charsets.append)
    content = context.store.write(staged, chunks, max_bytes=context.settings.max_file_bytes)
    return replace(content, charset=charsets[0] if charsets else None)


def _read(context: Context, document: Document, on_charset: Callable[[str], None]) -> Iterator[bytes]:
    source = document.source
    if source is None:
        return _read_corrected_upload(context, document)
    if split_s3_url(source) is not None:
        return read_s3_source(source, context.settings, document.raw_path)
    allowed = allowed_paths(context.settings, context.store.folder, document.raw_path)
    return read_source(source, allowed=allowed, http=context.http, filename=document.filename, on_charset=on_charset)


def _read_corrected_upload(context: Context, document: Document) -> Iterator[bytes]:
    try:
        with context.store.open(document.pending_path) as content:
            while chunk := content.read(CHUNK_BYTES):
                yield chunk
    except NotFound:
        raise RequestRejected("The upload is missing from the file store. Submit it with a new document_id.") from None


def _store(context: Context, snapshot: Snapshot, staged: str, content: records.StoredFile) -> Snapshot:
    """Move a fetched document into place, unless another worker was first or it was deleted. Enforces the quota."""
    job = snapshot.job
    path = snapshot.job.document.raw_path

    def is_wanted() -> bool:
        current = records.get_job(job.job_id)
        return _lacks_file(current) and _fits(context, current.document, content)

    with placing(context.store, job.document_id, {staged: path}, is_wanted), transaction():
        # Lock the document before the job, in the same order as deletion.
        document = lock_and_adopt(job.document_id)
        if document.raw_sha256 is not None or document.deleted_at is not None:
            return get_snapshot(job.job_id)
        if document.file_version != job.document.file_version:
            snapshot = get_snapshot(job.job_id)
        outcome = apply(
            context, snapshot, events.FileStored(sha256=content.sha256, size=content.size, charset=content.charset)
        )
        if outcome:
            clear_pending_bytes(document)
            if content.size > document.pending_bytes:
                enforce_quota(context.settings.storage_quotas, job.tenant, content.size - document.pending_bytes)
            context.store.move(staged, path)
    return outcome.snapshot


def _lacks_file(job: Job) -> bool:
    """False for a replaced job too: its fetch may have outlasted a cancellation and a correction."""
    return job.document.raw_sha256 is None and job.document.deleted_at is None and job.replaced_by is None


def _fits(context: Context, document: Document, content: records.StoredFile) -> bool:
    growth = content.size - document.counted_bytes
    return growth <= 0 or has_room(context.settings.storage_quotas, document.tenant, growth)


def _delete_superseded_files(context: Context, job: Job) -> None:
    """Delete the files that a correction replaced. If this fails, the files go when the document is deleted."""
    with suppress(StoreUnavailable):
        for path in superseded_files(records.get_job(job.job_id).document):
            context.store.delete(path)
