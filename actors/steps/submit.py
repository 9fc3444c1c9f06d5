"""Accepts a submit message: creates the job and stores the document before the message is acknowledged."""

from __future__ import annotations

import os
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit
from uuid import UUID

from structlog.contextvars import bind_contextvars

from actors.context import LEASE, Context, log
from actors.steps.finish import fail_job
from actors.steps.source import DEADLINE_S, AllowedPaths, is_remote, read_source
from domain.config.sources import PRIVATE_FILES, SECRET_KEY_FILE, TOKEN_FILE
from domain.errors import OrderRefused, ParsegateError, SourceUnavailable
from domain.job.submission import Submission
from domain.settings import Settings
from domain.wire.dead_letters import DEAD_SUBMISSION
from models.db.database import transaction
from models.jobs import attempts, records
from models.jobs.records import StoredFile
from models.jobs.redo import create_retry
from models.storage.store import FILES, STAGING, staged_path
from models.tables import Document, Job

SUBMITTER: Final = "submit message"
FETCH_LEASE: Final = timedelta(seconds=DEADLINE_S + 60.0)
"""Longer than a fetch can take, so that the scheduler does not start a second one."""
SOURCES_BUSY: Final = "Waiting for other source downloads to finish."
MAX_FETCH_TRIES: Final = 6
"""Tries of an unreachable source, over about a minute, before the job fails."""


def submit_document(context: Context, submission: Submission) -> None:
    """Create the job for a submission and fetch its document into the store.

    On return the job row is committed, and the document is stored, or the job has failed with a reason, or a retry of
    the fetch is scheduled.

    Raises:
        OrderConflict: the `document_id` was already used for a different submission.
        StoreUnavailable: the submission is not durable, so the message must not be acknowledged.
    """
    now = context.clock()
    accepted = records.accept_submission(submission, who=SUBMITTER, now=now, due_at=now + FETCH_LEASE)
    job = accepted.job
    if job.reason == DEAD_SUBMISSION:
        # The job failed only because this message had been dead-lettered.
        job = create_retry(job, who=SUBMITTER, token=job.token, now=now, due_at=now + LEASE)
    # Use the job's correlation id: a submission may have none, or be repeated with another.
    bind_contextvars(job_id=str(job.job_id), correlation_id=str(job.correlation_id), tenant=job.tenant)
    if not accepted.created:
        log.info("duplicate submission", job_id=str(job.job_id), document_id=str(submission.document_id))
    fetch_source(context, job.job_id)


def fetch_source(context: Context, job_id: UUID) -> None:
    """Fetch a received job's document into the store."""
    job = records.find_job(job_id)
    if job is None or job.state not in records.WAITING:
        return
    if job.document.raw_sha256 is None and not _fetch_within_limit(context, job):
        return
    context.enqueue("check_budget", job_id=job_id)


def _fetch_within_limit(context: Context, job: Job) -> bool:
    """Fetch the document. Remote fetches are limited in number, so that slow sources cannot occupy every thread."""
    if not is_remote(job.document.source or ""):
        return _fetch(context, job)
    bulkhead = context.bulkheads.sources
    if not bulkhead.try_acquire(job.job_id, job.tenant):
        records.postpone(job, context.after(bulkhead.retry_after_s()), message=SOURCES_BUSY, counts=False)
        return False
    try:
        return _fetch(context, job)
    finally:
        next_job_id = bulkhead.release(job.tenant)
        if next_job_id is not None:
            context.enqueue("fetch_source", job_id=next_job_id)


def _fetch(context: Context, job: Job) -> bool:
    settings, document = context.settings, job.document
    if job.due_at is None or job.due_at < context.after(DEADLINE_S):
        records.postpone(job, context.clock() + FETCH_LEASE, counts=False)
    staged = staged_path(job.job_id)
    try:
        chunks = read_source(document.source or "", allowed=_allowed_paths(context, document), http=context.http)
        content = context.store.write(staged, chunks, max_bytes=settings.max_file_bytes)
    except OrderRefused as error:
        _fail_unless_fetched(context, job, error)
        return False
    except SourceUnavailable as error:
        if job.tries + 1 >= MAX_FETCH_TRIES:
            _fail_unless_fetched(context, job, error)
        else:
            records.postpone(job, context.retry_at(job.tries), message=f"Source not fetched yet, will retry: {error}")
        return False
    _store_fetched(context, job, staged, content)
    return True


def _fail_unless_fetched(context: Context, job: Job, error: ParsegateError) -> None:
    """Fail the job, unless another worker has fetched its document meanwhile."""
    with records.lock_job(job.job_id) as locked:
        if locked.document.raw_sha256 is None:
            fail_job(context, locked, error, who="fetch_source")


def _store_fetched(context: Context, job: Job, staged: str, content: StoredFile) -> None:
    """Move the staged file to its final path, unless another worker did so or the document is no longer needed."""
    with transaction():
        # Lock the document before the job, in the same order as deletion.
        document = records.lock_document(job.document_id)
        is_needed = document.raw_sha256 is None and document.deleted_at is None and not _has_adopted(job)
        if is_needed:
            context.store.move(staged, document.raw_path)
            records.record_content(job, content, due_at=context.clock() + LEASE)
    if not is_needed:
        context.store.delete(staged)


def _has_adopted(job: Job) -> bool:
    """Whether the job adopted a provider job paid for before a restore. Its source may have changed since then.

    The caller's transaction holds the job's lock from here on.
    """
    with records.lock_job(job.job_id) as locked:
        return locked.state not in records.WAITING and bool(attempts.for_job(job.job_id))


def _allowed_paths(context: Context, document: Document) -> AllowedPaths:
    """The paths a file source may name: the source roots, without secrets, the database and other users' files.

    An upload service may keep its raw files in Parsegate's store, so a submission may name its own file there. Other
    stored files are allowed only if the store, or a folder in it, is itself a source root.
    """
    settings, store = context.settings, context.store.folder
    roots, default_store = (*settings.source_roots, settings.data_dir), settings.data_dir / "store"
    secret = _secret_paths(settings)
    if store is None:
        return AllowedPaths(roots, [default_store], secret=secret)
    own_file, store_root, files = store / document.raw_path, store.resolve(), (store / FILES).resolve()
    source_roots = {root.resolve() for root in settings.source_roots}
    # The data folder is always a source root, so listing it does not expose a store inside it.
    exposed = (source_roots & {store_root}) - {settings.data_dir.resolve()} | {
        root for root in source_roots if root.is_relative_to(files)
    }
    shared = [own_file.parent.resolve() / own_file.name, *exposed]
    # In a relocated store, only these two folders hold Parsegate's files.
    stored = [store / STAGING, store / FILES, *([] if store_root == default_store.resolve() else [default_store])]
    return AllowedPaths(roots, stored, shared, secret)


def _secret_paths(settings: Settings) -> Sequence[Path]:
    folder = settings.data_dir
    # Interrupted writes and backup copies of a secret have an extra suffix.
    copies = [path for name in (SECRET_KEY_FILE, TOKEN_FILE) for path in folder.glob(f"{name}.*")]
    private = [*(folder / name for name in PRIVATE_FILES), *copies]
    url = "" if settings.database_url is None else settings.database_url.get_secret_value()
    database_path = unquote(urlsplit(url).path)[1:] if url.startswith("sqlite:") else ""
    # SQLite keeps its auxiliary files next to the target of a symlink.
    databases = [os.path.realpath(path) for path in (folder / "parsegate.db", database_path) if path]
    database_files = [Path(f"{path}{suffix}") for path in databases for suffix in ("", "-wal", "-shm", "-journal")]
    return [*private, *database_files, *settings.secret_files, folder / ".env", Path(".env").absolute()]
