"""Gives a job its own copy of an earlier result for the same content and options, so that nothing is paid twice."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from hashlib import sha256
from typing import Final

from actors.context import LEASE, Context, log
from actors.results.fetch import with_archive
from actors.results.staging import markdown_chunks
from actors.steps.finish import complete_job
from actors.transitions import apply
from domain.errors import NotFound
from domain.job import events
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.duplicates import keyed_options, work_key_for
from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.states import JobState, Provenance
from domain.job.submission import archive_path
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from domain.result.stored import decode_pages
from models.db.database import reading, transaction
from models.jobs import duplicates, records
from models.jobs.duplicates import Duplicates
from models.jobs.snapshot import Snapshot
from models.storage.result_archive import open_archive
from models.storage.store import staged_path
from models.tables import Attempt, Job, Result

PAGES_ONLY_WARNING: Final = (
    "This is a copy of a result that was stored with Markdown and text only. Parsegate is fetching the rest from the "
    "provider; if this warning stays, submit the document again with the option disable_cache."
)


def work_key_of(context: Context, job: Job) -> str | None:
    """The job's deduplication key; None if reuse is off or the document is not fetched yet."""
    return _work_key(context, job, is_routed=job.local_pages > 0, local_version=job.local_version)


def outdated_duplicate(context: Context, job: Job) -> Job | None:
    """A routed job whose result `job` could copy, if an earlier local parser had not made some of its pages.

    None if there is a current duplicate too, whose result is then copied as usual.
    """
    for version in range(LOCAL_VERSION, FIRST_LOCAL_VERSION - 1, -1):
        key = _work_key(context, job, is_routed=True, local_version=version)
        found = duplicates.find_duplicates(key, context.settings, context.clock(), job=job)
        if version == LOCAL_VERSION and found.job_id is not None:
            return None
        if found.result_id is not None:
            return records.find_job(found.result_id)
    return None


def _work_key(context: Context, job: Job, *, is_routed: bool, local_version: int) -> str | None:
    document = job.document
    if document.raw_sha256 is None:
        return None
    options = keyed_options(job.options, is_routed=is_routed, local_version=local_version)
    return work_key_for(context.settings, document.raw_sha256, document.filename, job.tier, options, job.tenant)


def find_duplicates(context: Context, job: Job, *, lock_leader: bool = False) -> Duplicates:
    """Find the other jobs that have done or are doing the same work, in one statement."""
    if job.paid_pages:
        return Duplicates()  # It leads. A retry must not copy the result whose gaps it fills, either.
    return duplicates.find_duplicates(job.work_key, context.settings, context.clock(), job=job, lock_leader=lock_leader)


def lock_duplicates(context: Context, job: Job) -> Duplicates:
    """`find_duplicates` for the transaction that claims the create call, so that two duplicates cannot both find none.

    Admission's check is not enough, because a restored database adopts provider jobs without admitting them.
    """
    duplicates.lock_work_key(job)
    return find_duplicates(context, job)


def completed_work_keys(context: Context, waiting: Sequence[Job]) -> set[str]:
    """The work keys among `waiting` that may have a reusable result."""
    seconds, keys = context.settings.reuse_seconds, [job.work_key for job in waiting if job.work_key is not None]
    return duplicates.completed_work_keys(keys, context.after(-seconds)) if seconds and keys else set()


def find_abandoned(context: Context, job: Job) -> Sequence[Attempt]:
    """Attempts of cancelled or failed duplicates that may have been paid for."""
    return duplicates.abandoned_attempts(job, context.after(-context.settings.reuse_seconds))


def reuse_result(context: Context, snapshot: Snapshot, attempt: Attempt) -> None:
    """Copy the result for a job that was admitted for reuse. If that result is gone, queue the job for parsing."""
    why = f"reusing the result of job {snapshot.job.reused_from}"
    event = events.IngestStarted(
        attempt_id=attempt.attempt_id,
        provenance=Provenance.CACHED,
        who="reuse",
        why=why,
        due_at=context.clock() + LEASE,
    )
    if started := apply(context, snapshot, event):
        finish_reuse(context, started.snapshot)


def finish_reuse(context: Context, snapshot: Snapshot) -> None:
    """Copy the result for an `ingesting` job. Idempotent."""
    job, attempt = snapshot.job, snapshot.attempt
    if job.state != JobState.INGESTING or attempt is None or attempt.provenance != Provenance.CACHED:
        return
    with ExitStack() as stack:
        try:
            source = _source_job(job)
            parsed = _read_pages(context, source, has_routed=job.remaining_pages is not None)
            is_paged = source.parsed_pages is not None
            if source.archive_bytes is not None:
                parsed = stack.enter_context(with_archive(context, parsed, _copy_archive(context, source, job)))
            elif source.warnings is None:  # stored by release 0.1
                parsed = replace(parsed, warnings=(PAGES_ONLY_WARNING,))
        except (NotFound, ValueError) as error:
            _requeue_for_parsing(context, snapshot, attempt, why=f"could not reuse the result: {error}")
            return
        bill = Bill(ZERO, cached=True)
        complete_job(context, snapshot, attempt, parsed, provenance=Provenance.CACHED, bill=bill, is_paged=is_paged)
    if parsed.warnings:
        context.enqueue("refetch_result", job_id=job.job_id)


def _source_job(job: Job) -> Job:
    """The job whose result is copied. Raises `NotFound` if its document was deleted."""
    source = None if job.reused_from is None else records.find_job(job.reused_from)
    if source is None or source.document.deleted_at is not None:
        raise NotFound("The original document was deleted.")
    return source


def _read_pages(context: Context, source: Job, *, has_routed: bool) -> ParsedDocument:
    """Read a job's stored pages. Raises `NotFound` if they are missing and `ValueError` if they are damaged."""
    with reading():
        stored: Result = Result.get(Result.job == source.job_id)
    parsed, digest = decode_pages(context.store.read(stored.pages_path)), sha256()
    for chunk in markdown_chunks(parsed, is_paged=source.parsed_pages is not None):
        digest.update(chunk)
    if digest.hexdigest() != source.parsed_sha256:
        raise ValueError("The stored result does not match its checksum.")
    # Pages that routing kept local were never the provider's.
    pages = (page if page.provenance is Provenance.LOCAL else replace(page, provenance=None) for page in parsed.pages)
    if not has_routed:
        pages = (replace(page, reason=None) for page in pages)
    return ParsedDocument(tuple(pages))


def _copy_archive(context: Context, source: Job, job: Job) -> StagedArchive:
    """Stage a copy of `source`'s archive for `job`. On a local disk it takes no further space.

    Raises:
        NotFound: the archive is missing or damaged.
    """
    with open_archive(context.store, source) as archive:
        assert archive is not None
        archive.verify()
    path = staged_path(job.job_id)
    context.store.link(archive_path(source.document.user_id, source.document_id), path)
    return StagedArchive(path, source.archive_bytes or 0, tuple(source.warnings or ()))


def _requeue_for_parsing(context: Context, snapshot: Snapshot, attempt: Attempt, *, why: str) -> None:
    log.warning("reuse failed, parsing instead", job_id=str(snapshot.job.job_id), error=why)
    with transaction():
        if apply(context, snapshot, events.CopyFailed(attempt_id=attempt.attempt_id, why=why)):
            # Keep later duplicates from trying the same unusable result.
            duplicates.disable_reuse(snapshot.job.reused_from)
