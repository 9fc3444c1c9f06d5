"""Collects a completed provider job's pages and files for storing."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Final

from actors.context import LEASE, Context, log
from actors.results.linked_files import stage_archive
from domain.errors import ProviderBusy
from domain.job.documents import ParsedDocument, StagedArchive
from llamaparse.provider import DownloadFailed, ProviderResult
from models.jobs import attempts, records
from models.tables import Attempt, Job

MAX_DOWNLOAD_FAILURES: Final = 5
"""Failed downloads postpone a result this many times, about a minute in all. Then it is stored without those files."""
FIRST_RENEWAL: Final = timedelta(seconds=1)


@contextmanager
def collect_result(context: Context, job: Job, attempt: Attempt, result: ProviderResult) -> Iterator[ParsedDocument]:
    """Download a completed job's files and yield the result. Call `complete_job` inside the block.

    Args:
        attempt: the job's current attempt, which counts failed downloads.

    Raises:
        OddAnswer: the response has no usable result.
        ProviderBusy: a linked file could not be downloaded; fetch the result again after `retry_after_s`.
    """
    parsed, failures = result.document(), attempt.download_failures
    allow_missing = failures >= MAX_DOWNLOAD_FAILURES
    try:
        archive = stage_archive(
            context.store, job, result, allow_missing=allow_missing, on_progress=_lease_renewer(context, job)
        )
    except DownloadFailed as error:
        attempts.set_attempt(attempt, download_failures=failures + 1)
        log.warning("could not download result file", job_id=str(job.job_id), error=str(error))
        wait_s = (context.retry_at(failures) - context.clock()).total_seconds()
        raise ProviderBusy(f"A result file could not be downloaded: {error}", retry_after_s=wait_s) from None
    with with_archive(context, parsed, archive) as complete:
        yield complete


@contextmanager
def with_archive(context: Context, parsed: ParsedDocument, archive: StagedArchive) -> Iterator[ParsedDocument]:
    """Yield the pages with their archive, which is deleted afterwards unless the block has moved it into place."""
    try:
        yield replace(parsed, archive=archive, warnings=archive.warnings)
    finally:
        context.store.delete(archive.path)


def _lease_renewer(context: Context, job: Job) -> Callable[[], None]:
    """A callback that keeps the scheduler from starting a second download while this one makes progress."""
    renew_at = context.clock() + FIRST_RENEWAL

    def renew() -> None:
        nonlocal renew_at
        if (now := context.clock()) >= renew_at:
            records.postpone(job, now + LEASE, counts=False)
            renew_at = now + LEASE / 4

    return renew
