"""Fetches a completed provider job's linked files, and stages them in one archive with the response.

While downloads fail, the job waits for about a minute, and what has arrived is kept in a checkpoint. Then the result is
stored with a warning, and `actors.recovery.missing_files` takes over.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from hashlib import sha256
from typing import Final

from actors.context import LEASE, Context, log
from actors.results.downloads import DownloadPass, Submit
from domain.errors import NotFound, ProviderBusy, ResultLost
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.follow_ups import FIRST_DELAY
from llamaparse.provider import ProviderResult
from models.jobs import attempts, records
from models.storage.result_archive import ResultArchive, open_archive_at
from models.storage.store import STAGING, Store
from models.tables import Attempt, Job

MAX_DOWNLOAD_FAILURES: Final = 11
"""Failed downloads postpone a result this many times. Then it is stored without those files."""
FIRST_RENEWAL: Final = timedelta(seconds=1)


@contextmanager
def collect_result(context: Context, job: Job, attempt: Attempt, result: ProviderResult) -> Iterator[ParsedDocument]:
    """Download a completed job's files and yield the result. Call `store_part` inside the block.

    Raises:
        InvalidResponse: the response has no usable result.
        ProviderBusy: a linked file could not be downloaded; `attempt` counts this. Fetch again after `retry_after_s`.
    """
    parsed = result.document()
    checkpoint = _checkpoint_path(job, result)
    try:
        archive = _download_files(context, job, attempt, result, checkpoint)
    except ResultLost:
        context.store.delete(checkpoint)
        raise ProviderBusy("The files that were downloaded so far are damaged.", retry_after_s=1.0) from None
    with with_archive(context, parsed, archive) as complete:
        yield complete
    if attempt.download_failures:
        context.store.delete(checkpoint)


def _download_files(
    context: Context, job: Job, attempt: Attempt, result: ProviderResult, checkpoint: str
) -> StagedArchive:
    failures = attempt.download_failures
    renew_lease = lease_renewer(context, lambda until: records.postpone(job, until, counts=False))
    downloads = DownloadPass(result.download, on_progress=renew_lease, submit=download_threads_for(context, job))

    def is_final() -> bool:
        return downloads.retryable_error is None or failures >= MAX_DOWNLOAD_FAILURES

    with ExitStack() as stack:
        if failures:
            with suppress(ResultLost):  # There is no checkpoint until something has arrived.
                downloads.earlier = stack.enter_context(open_archive_at(context.store, checkpoint, job.job_id))
        archive = _stage(context.store, job, result, downloads, lambda: is_final() or downloads.has_progressed)
    if is_final():
        assert archive is not None
        if downloads.errors:
            log.error("result files missing", job_id=str(job.job_id), files=len(downloads.errors))
        return archive
    attempts.set_attempt(attempt, download_failures=failures + 1)
    if archive is not None:
        _save_checkpoint(context.store, job, archive, checkpoint)
    error = downloads.retryable_error
    log.warning("could not download result file", job_id=str(job.job_id), error=str(error))
    wait_s = FIRST_DELAY.total_seconds() if failures else 2.0
    raise ProviderBusy(f"A result file could not be downloaded: {error}", retry_after_s=wait_s)


def _checkpoint_path(job: Job, result: ProviderResult) -> str:
    """Return the path of a result's download checkpoint.

    It is in the staging area under the job's id, so that a deletion or the daily clean-up removes an abandoned one.
    """
    return f"{STAGING}/{job.job_id}.downloads-{sha256(result.job.id.encode()).hexdigest()[:16]}"


def _save_checkpoint(store: Store, job: Job, archive: StagedArchive, checkpoint: str) -> None:
    try:
        store.move(archive.path, checkpoint)
    except NotFound:
        return  # A deletion has removed the job's staged files.
    if records.get_job(job.job_id).document.deleted_at is not None:
        store.delete(checkpoint)


@contextmanager
def with_archive(context: Context, parsed: ParsedDocument, archive: StagedArchive) -> Iterator[ParsedDocument]:
    """Yield the pages with their archive, which is deleted afterwards unless the block has moved it into place."""
    try:
        yield replace(parsed, archive=archive, warnings=archive.warnings)
    finally:
        context.store.discard(archive.path)


def lease_renewer(context: Context, postpone: Callable[[datetime], object]) -> Callable[[], None]:
    """A callback that keeps the scheduler from starting a second download while this one makes progress."""
    renew_at = context.clock() + FIRST_RENEWAL

    def renew() -> None:
        nonlocal renew_at
        if (now := context.clock()) >= renew_at:
            postpone(now + LEASE)
            renew_at = now + LEASE / 4

    return renew


def download_threads_for(context: Context, job: Job) -> Submit:
    """Runs a job's downloads within its tenant's share of the process's threads."""
    return partial(context.download_threads.try_submit, job.tenant)


def stage_archive(
    context: Context, job: Job, result: ProviderResult, *, earlier: ResultArchive | None = None
) -> StagedArchive:
    """Stage a result with those of its files that can be downloaded now. The caller moves or deletes the archive.

    Args:
        earlier: an intact archive of the same result; its files are not downloaded again.
    """
    downloads = DownloadPass(result.download, earlier, submit=download_threads_for(context, job))
    archive = _stage(context.store, job, result, downloads, lambda: True)
    assert archive is not None
    return archive


def _stage(
    store: Store, job: Job, result: ProviderResult, downloads: DownloadPass, is_wanted: Callable[[], bool]
) -> StagedArchive | None:
    warnings = []
    if result.lacking:
        warnings.append(
            f"The provider refused to return these parts of the result: {', '.join(result.lacking)}. "
            "Request them from the provider directly; the job's history names the provider's job."
        )
    files = [replace(file, origin=(result.job.id, file.name)) for file in result.files]
    return downloads.stage(store, job.job_id, result.parts.items(), files, warnings=warnings, is_wanted=is_wanted)
