"""The order itself: its row and its bytes, before the message is acknowledged."""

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
"""Longer than a fetch can take: the clock must not start another one beside it."""
SOURCES_BUSY: Final = "Waiting for other source downloads to finish."
MAX_FETCH_TRIES: Final = 6
"""How often a source that does not answer is tried, over about a minute, before the job fails."""


def submit_document(context: Context, submission: Submission) -> None:
    """Take an order: make its job, and fetch its bytes into our store.

    When this returns the order is safe: its row is committed, and its bytes are in the store, or the job has failed
    for a stated reason, or the source does not answer and the job is due to ask again.

    Raises:
        OrderConflict: the same `document_id` was used with another order.
        StoreUnavailable: the order is not safe; the message must not be acknowledged.
    """
    now = context.clock()
    accepted = records.accept_submission(submission, who=SUBMITTER, now=now, due_at=now + FETCH_LEASE)
    job = accepted.job
    if job.reason == DEAD_SUBMISSION:
        # It failed because this message had not got here.
        job = create_retry(job, who=SUBMITTER, token=job.token, now=now, due_at=now + LEASE)
    # The job's own: an order may name none, or come again with another one.
    bind_contextvars(job_id=str(job.job_id), correlation_id=str(job.correlation_id), tenant=job.tenant)
    if not accepted.created:
        log.info("duplicate submission", job_id=str(job.job_id), document_id=str(submission.document_id))
    fetch_source(context, job.job_id)


def fetch_source(context: Context, job_id: UUID) -> None:
    """Bring a received document's bytes into our store.

    Raises:
        StoreUnavailable: our own store or database can't be used now.
    """
    job = records.find_job(job_id)
    if job is None or job.state not in records.WAITING:
        return
    if job.document.raw_sha256 is None and not _fetch_within_limit(context, job):
        return
    context.enqueue("check_budget", job_id=job_id)


def _fetch_within_limit(context: Context, job: Job) -> bool:
    """Fetch, unless so many others are fetching that slow sources could take every thread."""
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
    """It can't be had, and the job fails, unless another message has fetched it meanwhile."""
    with records.lock_job(job.job_id) as locked:
        if locked.document.raw_sha256 is None:
            fail_job(context, locked, error, who="fetch_source")


def _store_fetched(context: Context, job: Job, staged: str, content: StoredFile) -> None:
    """Put fetched bytes in their place, unless another message has done so, or they are not wanted any more."""
    with transaction():
        # Before the job, as whoever deletes it does.
        document = records.lock_document(job.document_id)
        is_needed = document.raw_sha256 is None and document.deleted_at is None and not _has_adopted(job)
        if is_needed:
            context.store.move(staged, document.raw_path)
            records.record_content(job, content, due_at=context.clock() + LEASE)
    if not is_needed:
        context.store.delete(staged)


def _has_adopted(job: Job) -> bool:
    """Whether a job without bytes has taken what was paid for before a restore: its source may have changed since.

    Called in a transaction, which holds the job's lock from then on.
    """
    with records.lock_job(job.job_id) as locked:
        return locked.state not in records.WAITING and bool(attempts.for_job(job.job_id))


def _allowed_paths(context: Context, document: Document) -> AllowedPaths:
    """The folders that are named, without what is no document to be ordered: secrets, the database, everybody's files.

    An upload service may keep its raw files in our store: each order may name its own. Others there may be named where
    the store, or a folder in it, is one of those that are named.
    """
    settings, store = context.settings, context.store.folder
    roots, default_store = (*settings.source_roots, settings.data_dir), settings.data_dir / "store"
    secret = _secret_paths(settings)
    if store is None:
        return AllowedPaths(roots, [default_store], secret=secret)
    own_file, store_root, files = store / document.raw_path, store.resolve(), (store / FILES).resolve()
    source_roots = {root.resolve() for root in settings.source_roots}
    # The data folder is one of sources by itself: to name it opens nobody's files, though the store may lie there.
    exposed = (source_roots & {store_root}) - {settings.data_dir.resolve()} | {
        root for root in source_roots if root.is_relative_to(files)
    }
    shared = [own_file.parent.resolve() / own_file.name, *exposed]
    # What lies beside these two in a store that was moved is no document of ours.
    stored = [store / STAGING, store / FILES, *([] if store_root == default_store.resolve() else [default_store])]
    return AllowedPaths(roots, stored, shared, secret)


def _secret_paths(settings: Settings) -> Sequence[Path]:
    folder = settings.data_dir
    # A secret whose writing was cut off has an ending of its own, and so has a copy that somebody made.
    copies = [path for name in (SECRET_KEY_FILE, TOKEN_FILE) for path in folder.glob(f"{name}.*")]
    private = [*(folder / name for name in PRIVATE_FILES), *copies]
    url = "" if settings.database_url is None else settings.database_url.get_secret_value()
    database_path = unquote(urlsplit(url).path)[1:] if url.startswith("sqlite:") else ""
    # SQLite keeps its other files beside the one that a link leads to.
    databases = [os.path.realpath(path) for path in (folder / "parsegate.db", database_path) if path]
    database_files = [Path(f"{path}{suffix}") for path in databases for suffix in ("", "-wal", "-shm", "-journal")]
    return [*private, *database_files, *settings.secret_files, folder / ".env", Path(".env").absolute()]
