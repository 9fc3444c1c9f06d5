"""Keeps downloading the files that a stored result lacks, for as long as the provider may have them.

The result may be whole or assembled from ranges, and its job need not have ended. Each missing file names its origin,
and is added to the stored archive under the name that it has there.
"""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from uuid import UUID, uuid5

from actors.context import Context, log
from actors.permits import take_permit
from actors.results.downloads import DownloadPass
from actors.results.fetch import download_threads_for, lease_renewer
from domain.errors import Misconfigured, NotFound, ProviderRejected, ResultLost, StoreUnavailable, Transient
from domain.job.follow_ups import FREQUENT_DOWNLOADS_FOR, STOP_DOWNLOADS_AFTER, FollowUpKind, download_delay
from domain.result.artifacts import IMAGE, Artifact, ResumePoint
from domain.result.missing_files import has_missing_files, with_missing_files
from llamaparse.provider import Download, DownloadFailed, Missing, ProviderResult
from models.jobs import follow_ups, provider_history, records
from models.storage.archive_updates import owns_result, replace_archive, replace_warnings
from models.storage.cutting import CannotCut, cut_download
from models.storage.result_archive import ResultArchive, open_archive
from models.tables import Document, FollowUp, Job


def fetch_missing_files(context: Context, job_id: UUID) -> None:
    """Try once more to download the missing files of a job's result, and schedule the next try."""
    follow_up = follow_ups.find(job_id, FollowUpKind.MISSING_FILES)
    if follow_up is None:
        return
    job = records.get_job(job_id)
    if not owns_result(job) or not has_missing_files(job.warnings):
        follow_ups.finish(follow_up)
        return
    # Before the work too, because the rate limiter may drop this message.
    _schedule_next(context, follow_up)
    try:
        is_finished = _complete_archive(context, job, follow_up)
    except ResultLost:
        is_finished = not _refetch_whole(context, follow_up)
    if is_finished:
        follow_ups.finish(follow_up)
        follow_ups.wake_copies(job_id, context.clock())
    else:
        _schedule_next(context, follow_up)


def knows_origins(archive: ResultArchive) -> bool:
    """False for an incomplete archive from an earlier release, which only `refetch_result` can complete."""
    return all(artifact.is_stored or artifact.origin is not None for artifact in archive.artifacts.values())


def provider_jobs_still_needed(context: Context, document: Document) -> set[str]:
    """The provider jobs from which other documents with the same bytes still have files to download."""
    needed: set[str] = set()
    for job in filter(owns_result, follow_ups.jobs_missing_files(document.raw_sha256)):
        with suppress(ResultLost), open_archive(context.store, job) as archive:
            files = [] if archive is None else archive.artifacts.values()
            needed.update(file.origin[0] for file in files if file.origin is not None and not file.is_stored)
    return needed


def _schedule_next(context: Context, follow_up: FollowUp) -> None:
    now = context.clock()
    follow_ups.postpone(follow_up, now + download_delay(now - follow_up.started_at))


def _complete_archive(context: Context, job: Job, follow_up: FollowUp) -> bool:
    """Add the files that can be downloaded now. Return True if there is no reason to try again."""
    age = context.clock() - follow_up.started_at
    with open_archive(context.store, job) as archive, _open_sources(context, job, age) as sources:
        assert archive is not None, "only an archive lists files"
        files = list(archive.artifacts.values())
        if not knows_origins(archive):
            return not _refetch_whole(context, follow_up) and _give_up(job, files)
        renew_lease = lease_renewer(context, lambda until: follow_ups.postpone(follow_up, until))
        downloads = DownloadPass(sources.open, archive, renew_lease)
        # Threads would share the original's archive: on S3 each would break off the others' read.
        if sources.original is None:
            downloads.submit = download_threads_for(context, job)
        staged = downloads.stage(
            context.store,
            job.job_id,
            ((name, archive.read_part(name) or b"") for name in archive.parts),
            files,
            warnings=job.warnings,
            is_wanted=lambda: downloads.has_progressed or not downloads.errors,
        )
    if staged is not None:
        if replace_archive(context.store, job, staged, context.clock()):
            log.info("missing result files fetched", job_id=str(job.job_id), remaining=len(downloads.errors))
            follow_ups.wake_copies(job.job_id, context.clock())
            return downloads.retryable_error is None
        return False
    is_hopeless = downloads.retryable_error is None or age >= STOP_DOWNLOADS_AFTER
    return is_hopeless and _give_up(job, files)


def _refetch_whole(context: Context, follow_up: FollowUp) -> bool:
    """Have an archive that cannot be added to written again. Return False if it is too late for that."""
    if context.clock() - follow_up.started_at >= STOP_DOWNLOADS_AFTER:
        return False
    context.enqueue("refetch_result", job_id=follow_up.job_id)
    return True


def _give_up(job: Job, files: Sequence[Artifact]) -> bool:
    log.error("gave up downloading result files", job_id=str(job.job_id))
    return replace_warnings(job, with_missing_files(job.warnings, files, is_retrying=False))


@dataclass
class _Sources:
    """Where a job's missing files come from: the result that it is a copy of, or else the provider.

    Args:
        age: how long the files have been missing.
        original: the archive of the job whose result was copied.
        is_original_fetching: that job is still downloading, so this one need not.
    """

    context: Context
    job: Job
    age: timedelta
    original: ResultArchive | None = None
    is_original_fetching: bool = False
    _listings: dict[str, ProviderResult | DownloadFailed] = field(default_factory=dict)

    def open(self, file: Artifact, resume_at: ResumePoint | None) -> AbstractContextManager[Download]:
        if file.kind != IMAGE and file.pages:
            return _only_own_pages(file, self._open(file, None))
        return self._open(file, resume_at)

    def _open(self, file: Artifact, resume_at: ResumePoint | None) -> AbstractContextManager[Download]:
        if self.original is not None and (stored := self.original.artifacts.get(file.name)) and stored.is_stored:
            return nullcontext(Download(stored.content_type, self.original.iter_artifact(file.name)))
        if self.is_original_fetching:
            raise DownloadFailed(str(file.error))
        assert file.origin is not None
        provider_job_id, name = file.origin
        if provider_job_id not in self._listings:
            self._listings[provider_job_id] = self._fetch_links(provider_job_id)
        listing = self._listings[provider_job_id]
        if isinstance(listing, DownloadFailed):
            raise listing
        listed = next((other for other in listing.files if other.name == name), None)
        if listed is None:
            raise DownloadFailed("the provider does not list the file")
        return listing.download(listed, resume_at)

    def _fetch_links(self, provider_job_id: str) -> ProviderResult | DownloadFailed:
        job = self.job
        provider = self.context.provider
        if provider is None or not provider_history.is_job_at(provider_job_id, provider.base_url):
            return DownloadFailed("this worker is not configured for the provider that has the file")
        take_permit(uuid5(job.job_id, "missing files"))
        try:
            return provider.fetch_links(provider_job_id, job.tier, job.options)
        except StoreUnavailable:
            raise
        except Missing, NotFound:
            # A 404 in the first minutes may be part of the outage.
            return DownloadFailed("the provider no longer has the job", permanent=self.age >= FREQUENT_DOWNLOADS_FOR)
        except (Transient, Misconfigured, ProviderRejected) as error:
            # Only the reason: the text could quote a borrowed job's name.
            log.warning("could not fetch download links", job_id=str(job.job_id), reason=error.reason)
            return DownloadFailed(f"the provider returned no links: {error.reason}")


@contextmanager
def _only_own_pages(file: Artifact, opening: AbstractContextManager[Download]) -> Iterator[Download]:
    """Download a file that the provider made for more pages than this job has."""
    try:
        with opening as download:
            yield Download(download.content_type, cut_download(file, download.chunks))
    except CannotCut as error:
        raise DownloadFailed(str(error), permanent=True) from None
    except DownloadFailed as error:
        error.resume_at = None  # Its offset is not one in the bytes that were kept.
        raise


@contextmanager
def _open_sources(context: Context, job: Job, age: timedelta) -> Iterator[_Sources]:
    sources = _Sources(context, job, age)
    original = None if job.reused_from is None else records.get_job(job.reused_from)
    with ExitStack() as stack:
        if original is not None and owns_result(original):
            # In this order: the original replaces its archive before it finishes its follow-up.
            is_fetching = follow_ups.find(original.job_id, FollowUpKind.MISSING_FILES) is not None
            with suppress(ResultLost):
                sources.original = stack.enter_context(open_archive(context.store, original))
                sources.is_original_fetching = is_fetching
        yield sources
