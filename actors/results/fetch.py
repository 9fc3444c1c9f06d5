"""Fetches a completed provider job's linked files, and stages them in one archive with the response."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from itertools import count
from typing import Final

from actors.context import LEASE, Context, log
from domain.errors import ProviderBusy
from domain.job.documents import ParsedDocument, StagedArchive
from domain.result.artifacts import Artifact
from llamaparse.provider import DownloadFailed, ProviderResult
from models.jobs import attempts, records
from models.storage.result_archive import ArchiveWriter, ResultArchive, write_archive
from models.storage.store import Store, staged_path
from models.tables import Attempt, Job

TRIES_PER_FILE: Final = 3
MAX_UNREACHABLE: Final = 3
"""After this many consecutive files whose server does not respond, the rest are skipped: each would time out."""
MAX_DOWNLOAD_FAILURES: Final = 5
"""Failed downloads postpone a result this many times, about a minute in all. Then it is stored without those files."""
FIRST_RENEWAL: Final = timedelta(seconds=1)


@contextmanager
def collect_result(context: Context, job: Job, attempt: Attempt, result: ProviderResult) -> Iterator[ParsedDocument]:
    """Download a completed job's files and yield the result. Call `complete_job` inside the block.

    Raises:
        OddAnswer: the response has no usable result.
        ProviderBusy: a linked file could not be downloaded; `attempt` counts this. Fetch again after `retry_after_s`.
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
        context.store.discard(archive.path)


def _lease_renewer(context: Context, job: Job) -> Callable[[], None]:
    """A callback that keeps the scheduler from starting a second download while this one makes progress."""
    renew_at = context.clock() + FIRST_RENEWAL

    def renew() -> None:
        nonlocal renew_at
        if (now := context.clock()) >= renew_at:
            records.postpone(job, now + LEASE, counts=False)
            renew_at = now + LEASE / 4

    return renew


def stage_archive(
    store: Store,
    job: Job,
    result: ProviderResult,
    *,
    allow_missing: bool,
    on_progress: Callable[[], None] = lambda: None,
    earlier: ResultArchive | None = None,
) -> StagedArchive:
    """Stream a result and its linked files to the store's staging area. The caller moves or deletes the file.

    Args:
        allow_missing: record a file that keeps failing as missing, instead of raising.
        on_progress: called for every downloaded chunk.
        earlier: an intact archive of the same result; its files are not downloaded again.

    Raises:
        DownloadFailed: a file failed for a reason that may pass.
        StoreUnavailable: the store can't be written now.
    """
    path, unreachable = staged_path(job.job_id), 0
    with store.writing(path) as writer, write_archive(writer) as archive:
        for name, part in result.parts.items():
            archive.add_part(name, part)
        for file in result.files:
            if earlier is not None and (stored := earlier.artifacts.get(file.name)) and stored.is_stored:
                archive.add_artifact(replace(stored, pointer=file.pointer), earlier.iter_artifact(file.name))
            elif unreachable >= MAX_UNREACHABLE:
                archive.add_missing(file, "the download server did not respond")
            elif (error := _download(result, file, archive, on_progress)) is None:
                unreachable = 0
            elif allow_missing or error.permanent:
                unreachable = unreachable + 1 if error.unreachable else 0
                archive.add_missing(file, str(error))
            else:
                raise error
    missing = [artifact for artifact in archive.artifacts if not artifact.is_stored]
    if missing:
        log.error("result files missing", job_id=str(job.job_id), files=len(missing), error=missing[0].error)
    return StagedArchive(path, writer.content.size, _warnings(result, missing, len(archive.artifacts)))


def _download(
    result: ProviderResult, file: Artifact, archive: ArchiveWriter, on_progress: Callable[[], None]
) -> DownloadFailed | None:
    """Download a file into the archive, with retries. Returns the last error if that failed."""

    def with_progress(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            on_progress()
            yield chunk

    for tries in count(1):
        on_progress()
        try:
            with result.download(file) as download:
                typed = replace(file, content_type=download.content_type or file.content_type)
                archive.add_artifact(typed, with_progress(download.chunks))
            break
        except DownloadFailed as error:
            if error.permanent or error.unreachable or tries == TRIES_PER_FILE:
                return error
    return None


def _warnings(result: ProviderResult, missing: list[Artifact], total: int) -> tuple[str, ...]:
    warnings = []
    if result.lacking:
        warnings.append(
            f"The provider refused to return these parts of the result: {', '.join(result.lacking)}. "
            "Request them from the provider directly; the job's history names the provider's job."
        )
    if missing:
        warnings.append(
            f"{len(missing):,} of the result's {total:,} files could not be downloaded from the provider "
            f"({str(missing[0].error).rstrip('.')}). The artifact list shows which. "
            "Requesting one makes Parsegate try again, at no cost."
        )
    return tuple(warnings)
