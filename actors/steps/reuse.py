"""Using a result again: the same bytes with the same options are not paid twice, and each order owns its copy."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from hashlib import sha256
from typing import Final
from uuid import UUID

from actors.context import LEASE, Services, log
from actors.results.fetch import with_archive
from actors.results.staging import markdown_chunks
from actors.steps.finish import complete_job, tell_webhooks
from domain.errors import NotFound
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.duplicates import work_key_under
from domain.job.results import decode_pages
from domain.job.states import AttemptState, JobState, Provenance
from domain.job.submission import archive_path
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from models.db.database import reading, transaction
from models.jobs import attempts, duplicates, records
from models.jobs.queue import enqueue_again
from models.storage.result_archive import open_archive
from models.storage.store import staged_path
from models.tables import Attempt, Job, Result

PAGES_ONLY: Final = (
    "This is a copy of a result that was stored with Markdown and text only. Parsegate is fetching the rest from the "
    "provider; if this warning stays, submit the document again with the option disable_cache."
)


def work_key_of(services: Services, job: Job) -> str | None:
    """See `domain.job.duplicates`; None also while its document was not fetched."""
    document = job.document
    if document.raw_sha256 is None:
        return None
    return work_key_under(services.settings, document.raw_sha256, document.filename, job.tier, job.options, job.tenant)


def find_result(services: Services, job: Job) -> Job | None:
    """The job whose result can be used again for `job`, if there is one."""
    seconds = services.settings.reuse_seconds
    return duplicates.find_result(job, services.clock() - timedelta(seconds=seconds)) if seconds else None


def works_done(services: Services, waiting: Sequence[Job]) -> set[str]:
    """The work keys of some jobs for which there may be a result that can be used again."""
    seconds, keys = services.settings.reuse_seconds, [job.work_key for job in waiting if job.work_key is not None]
    return duplicates.works_done(keys, services.clock() - timedelta(seconds=seconds)) if seconds and keys else set()


def find_twin(services: Services, job: Job) -> UUID | None:
    """Another job that has done the work of `job` since it was admitted, or does it now; None if there is none.

    Call it in the transaction that claims the paid call: nobody else finds none at the same time.

    There may be one although admission found none: a restored copy adopts what was paid for a job that it had not
    admitted.
    """
    if not services.settings.reuse_seconds or job.work_key is None:
        return None
    duplicates.claim_work(job)
    return duplicates.find_twin(job.work_key, services.settings, services.clock(), besides=job.job_id)


def find_abandoned(services: Services, job: Job) -> Sequence[Attempt]:
    """What other orders of the same work, which were cancelled or given up, may have paid for."""
    return duplicates.abandoned_attempts(job, services.after(-services.settings.reuse_seconds))


def reuse_here(services: Services, job: Job, attempt: Attempt) -> None:
    """Take a reserved job that was admitted to a copy, and give it one; if there is none any more, it is parsed."""
    now, why = services.clock(), f"reusing the result of job {job.reused_from}"
    with records.owning(job.job_id):
        moved = attempts.begin_ingest(attempt, JobState.RESERVED, who="reuse", why=why, now=now, due_at=now + LEASE)
        if moved:
            tell_webhooks(services, records.get_job(job.job_id))
    if moved:
        finish_reuse(services, job.job_id)


def finish_reuse(services: Services, job_id: UUID) -> None:
    """Give a job that is `ingesting` its copy. Repeating it changes nothing."""
    job, attempt = records.get_job(job_id), attempts.attempt_under_way(job_id)
    if job.state != JobState.INGESTING or attempt is None or attempt.provenance != Provenance.CACHED:
        return
    with ExitStack() as stack:
        try:
            source = _source(job)
            parsed, is_paged = _pages_of(services, source), source.parsed_pages is not None
            if source.archive_bytes is not None:
                parsed = stack.enter_context(with_archive(services, parsed, _copy_archive(services, source, job)))
            elif source.warnings is None:  # stored by release 0.1
                parsed = replace(parsed, warnings=(PAGES_ONLY,))
        except (NotFound, ValueError) as error:
            _parse_after_all(services, job, attempt, why=f"could not reuse the result: {error}")
            return
        bill = Bill(ZERO, cached=True)
        complete_job(services, job, attempt, parsed, provenance=Provenance.CACHED, bill=bill, is_paged=is_paged)
    if parsed.warnings:
        services.nudge("refetch_result", job_id=job_id)


def _source(job: Job) -> Job:
    """The job whose result is to be copied.

    Raises:
        NotFound: its document was deleted.
    """
    source = None if job.reused_from is None else records.find_job(job.reused_from)
    if source is None or source.document.deleted_at is not None:
        raise NotFound("The original document was deleted.")
    return source


def _pages_of(services: Services, source: Job) -> ParsedDocument:
    """A job's stored pages.

    Raises:
        NotFound: they are not there any more.
        ValueError: they are not what was stored.
    """
    with reading():
        stored: Result = Result.get(Result.job == source.job_id)
    parsed, digest = decode_pages(services.store.read(stored.pages_path)), sha256()
    for chunk in markdown_chunks(parsed, is_paged=source.parsed_pages is not None):
        digest.update(chunk)
    if digest.hexdigest() != source.parsed_sha256:
        raise ValueError("The stored result does not match its checksum.")
    return parsed


def _copy_archive(services: Services, source: Job, job: Job) -> StagedArchive:
    """Stage a copy of `source`'s archive for `job`. On a local disk it takes no further space.

    Raises:
        NotFound: the archive is missing or damaged.
    """
    with open_archive(services.store, source) as archive:
        assert archive is not None
        archive.verify()
    path = staged_path(job.job_id)
    services.store.share(archive_path(source.document.user_id, source.document_id), path)
    return StagedArchive(path, source.archive_bytes or 0, tuple(source.warnings or ()))


def _parse_after_all(services: Services, job: Job, attempt: Attempt, *, why: str) -> None:
    now = services.clock()
    log.warning("reuse failed, parsing instead", job_id=str(job.job_id), error=why)
    with records.owning(job.job_id) as owned, transaction():
        if not attempts.never_made(attempt, AttemptState.OPEN, why=why, now=now):
            return
        records.step(
            job.job_id, JobState(owned.state), JobState.DEFERRED, who="reuse", why=why, now=now, due_at=now, message=why
        )
        # Its source is of no use to anybody: the next twin is not sent to it again.
        duplicates.forget(owned.reused_from)
        enqueue_again(owned, reused_from=None)
