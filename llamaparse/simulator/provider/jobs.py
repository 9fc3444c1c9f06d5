"""The job store and the job lifecycle: PENDING, RUNNING, then COMPLETED, FAILED or CANCELLED."""

import asyncio
import contextlib
import random
import uuid
from collections import OrderedDict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

import httpx

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.formats.documents import DocumentReader, ExtractedDocument, ReadingFaults
from llamaparse.simulator.formats.pages import NO_TEXT_LAYER, UnreadableDocument
from llamaparse.simulator.provider.background import BackgroundTasks
from llamaparse.simulator.provider.billing import compute_bill
from llamaparse.simulator.provider.files import FileStore, SpooledFile, StoredFile, download_source
from llamaparse.simulator.provider.job import Job, JobFaults, JobStatus, Result
from llamaparse.simulator.provider.webhooks import WebhookSender
from llamaparse.simulator.settings import SimulatorSettings

PENDING_SHARE: Final = 0.3
"""The share of a job's latency that it spends in the queue."""
LATENCY_SPREAD: Final = 0.25
"""The sigma of the log-normal latency: nine jobs of ten take between 0.66 and 1.5 of the median."""
PARSE_THREADS: Final = 4
WRONG_BILL_FACTOR: Final = 2.0
"""The price multiplier of the `usage-wrong` fault."""

CacheKey = tuple[str, str, str]


@dataclass(frozen=True)
class CacheEntry:
    result: Result
    stored_at: float
    job: Job


class JobStore:
    def __init__(
        self,
        settings: SimulatorSettings,
        clock: Callable[[], float],
        files: FileStore,
        faults: Faults,
        webhooks: WebhookSender,
        background: BackgroundTasks,
    ) -> None:
        self._settings = settings
        self._clock = clock
        self._files = files
        self._faults = faults
        self._webhooks = webhooks
        self._background = background
        self._latency = random.Random(f"{settings.seed}/latency")  # noqa: S311 - repeatable, not secret
        self._threads = ThreadPoolExecutor(PARSE_THREADS, thread_name_prefix="simulator-parse")
        self._client: httpx.AsyncClient | None = None
        self._cache: OrderedDict[CacheKey, CacheEntry] = OrderedDict()
        self._jobs: dict[str, Job] = {}
        limit = settings.max_running_jobs
        # A semaphore wakes its waiters first in, first out.
        self._capacity = contextlib.nullcontext() if limit is None else asyncio.Semaphore(limit)
        self._running = 0
        self.peak_running = 0
        self.unpaused = asyncio.Event()
        """While this is clear, new jobs stay pending."""
        self.unpaused.set()

    def __iter__(self) -> Iterator[Job]:
        """Iterate over all jobs, including deleted ones."""
        return iter(self._jobs.values())

    def create(self, params: ParseParams, project_id: str, source: StoredFile | None) -> Job:
        """Create a job and start it."""
        faults = self._draw_faults()
        job = Job(
            id=f"pjb-{uuid.uuid4()}",
            project_id=project_id,
            sequence=len(self._jobs) + 1,
            params=params,
            name=source.name if source else (params.source_url or ""),
            source=source,
            faults=faults,
            latency_s=self._settings.latency_s * self._latency.lognormvariate(0, LATENCY_SPREAD),
            listed_at=self._clock() + self._settings.list_lag_s + faults.list_lag * self._settings.fault_list_lag_s,
            channels=tuple(self._webhooks.channel(configuration) for configuration in params.webhook_configurations),
        )
        self._jobs[job.id] = job
        self._emit_event(job)
        job.task = self._background.start(self._process(job))
        return job

    def get(self, job_id: str, project_id: str) -> Job:
        """Return a project's job.

        Raises:
            ApiError: 404, also for another project's job.
        """
        job = self.find(job_id)
        if job is None or job.project_id != project_id:
            raise ApiError(404, f"Parse job {job_id} not found")
        return job

    def find(self, job_id: str) -> Job | None:
        """Look up a job in any project."""
        job = self._jobs.get(job_id)
        return None if job is None or job.is_gone else job

    def find_cached_job(self, params: ParseParams, project_id: str, source: StoredFile) -> Job | None:
        """Return the completed job whose cached result matches this request."""
        cached = self._cache_get(params, project_id, source.sha256)
        if cached is None or cached.job.is_gone or cached.job.status is not JobStatus.COMPLETED:
            return None
        return cached.job

    def forget_all(self) -> None:
        """Drop every job and the cache, as at the end of the provider's retention. The statistics keep them."""
        self._cache.clear()
        for job in self._jobs.values():
            job.forgotten = True
            job.result = None
            job.end_long_polls()
            if job.task is not None:
                job.task.cancel()

    def list_for_project(self, project_id: str) -> list[Job]:
        """Return the jobs that are visible in a project's list, newest first."""
        now = self._clock()
        return [
            job
            for job in reversed(self._jobs.values())
            if job.project_id == project_id and not job.is_gone and job.listed_at <= now
        ]

    def cancel(self, job: Job) -> None:
        """Cancel a job without billing it.

        Raises:
            ApiError: 400 if the job has already ended.
        """
        if job.is_terminal:
            raise ApiError(400, f"Job {job.id} is already in a terminal state ({job.status}) and cannot be cancelled")
        if job.task is not None:
            job.task.cancel()
        self._set_status(job, JobStatus.CANCELLED)

    def delete(self, job: Job) -> None:
        """Delete a job and its result.

        Raises:
            ApiError: 400 if the job has not ended.
        """
        if not job.is_terminal:
            raise ApiError(400, f"Job {job.id} is not in a terminal state ({job.status}) and cannot be deleted")
        job.deleted = True
        job.result = None

    def reported_credits(self, job: Job) -> float | None:
        return job.reported_credits(self._clock(), self._settings.usage_delay_s)

    async def wait_until_done(self, job: Job) -> None:
        """Wait until the job has ended and its webhooks have been delivered or abandoned."""
        if job.task is not None:
            await asyncio.wait([job.task])
        await self._webhooks.drain(job.channels)

    def end_long_polls(self) -> None:
        """Have every long poll answered now."""
        for job in self._jobs.values():
            job.end_long_polls()

    async def close(self) -> None:
        self.end_long_polls()
        if self._client is not None:
            await self._client.aclose()
            self._client = None
        self._threads.shutdown(wait=True, cancel_futures=True)

    def _draw_faults(self) -> JobFaults:
        fires = self._faults.fires
        return JobFaults(
            stuck=fires("job-stuck"),
            timeout=fires("job-timeout"),
            expires=fires("job-expires"),
            fails=fires("job-fails"),
            fails_free_text=fires("job-fails-free-text"),
            failure_billed=fires("failure-billed"),
            failure_usage_null=fires("failure-usage-null"),
            cache_hit_unmarked=fires("cache-hit-unmarked"),
            short_result_keys=fires("short-result-keys"),
            list_lag=fires("list-lag"),
            usage_never=fires("usage-never"),
            usage_zero=fires("usage-zero"),
            usage_zero_once=fires("usage-zero-once"),
            usage_wrong=fires("usage-wrong"),
            range_billed_as_whole=fires("range-billed-as-whole"),
            reading=ReadingFaults(
                long_page_whole=fires("long-page-whole"),
                long_page_refused=fires("long-page-refused"),
                markdown_pictures_drawn=fires("markdown-pictures-drawn"),
                markdown_refused=fires("markdown-refused"),
            ),
        )

    async def _process(self, job: Job) -> None:
        if job.faults.stuck:
            return
        await self.unpaused.wait()
        hit = self._cache_get(job.params, job.project_id, job.source.sha256) if job.source else None
        if hit is not None and job.injected_failure is None:
            self._complete(job, hit.result, cache_hit=True)
            return
        async with self._capacity:
            self._running += 1
            self.peak_running = max(self.peak_running, self._running)
            try:
                await self._run(job)
            finally:
                self._running -= 1

    async def _run(self, job: Job) -> None:
        started = asyncio.get_running_loop().time()
        if self._settings.max_running_jobs is None:  # otherwise the job has already waited in the real queue
            await asyncio.sleep(job.latency_s * PENDING_SHARE)
        self._set_status(job, JobStatus.RUNNING)
        result: Result | None = None
        reason, cache_hit = "", False
        try:
            result, cache_hit = await self._parse(job)
        except UnreadableDocument as error:
            reason = error.reason
        await asyncio.sleep(started + job.latency_s - asyncio.get_running_loop().time())
        if job.injected_failure is not None:
            if result is not None and job.faults.failure_billed:
                job.billed = result.bill.credits
            self._fail(job, job.injected_failure)
        elif result is None:
            self._fail(job, reason)
        else:
            self._complete(job, result, cache_hit=cache_hit)

    async def _parse(self, job: Job) -> tuple[Result, bool]:
        """Return the job's result and whether it came from the cache."""
        file: SpooledFile | StoredFile
        if job.source is None:
            file, job.name = await download_source(self._http_client(), self._files, job.params.source_url or "")
            if hit := self._cache_get(job.params, job.project_id, file.sha256):
                file.path.unlink(missing_ok=True)
                return hit.result, True
        else:
            file = job.source
        settings = self._settings
        reader = DocumentReader(settings.max_document_pages, settings.max_page_text_bytes, job.faults.reading)
        try:
            document = await asyncio.get_running_loop().run_in_executor(
                self._threads, reader.read, file.path, job.name, job.params
            )
        except OSError as error:
            raise UnreadableDocument("FILE_NOT_FOUND") from error
        finally:
            if job.source is None:
                file.path.unlink(missing_ok=True)
        result = _build_result(job.params, job.name, document)
        self._cache_put(job, file.sha256, result)
        return result, False

    def _http_client(self) -> httpx.AsyncClient:
        if self._client is None:
            self._client = httpx.AsyncClient(
                verify=httpx.create_ssl_context(),
                trust_env=False,
                follow_redirects=True,
                max_redirects=5,
                timeout=self._settings.source_timeout_s,
            )
        return self._client

    def _cache_get(self, params: ParseParams, project_id: str, sha256: str) -> CacheEntry | None:
        if params.disable_cache:
            return None
        cached = self._cache.get((project_id, sha256, params.fingerprint()))
        if cached is None or self._clock() - cached.stored_at >= self._settings.cache_hours * 3600:
            return None
        return cached

    def _cache_put(self, job: Job, sha256: str, result: Result) -> None:
        if job.injected_failure is not None:
            return
        key = (job.project_id, sha256, job.params.fingerprint())
        self._cache[key] = CacheEntry(result, self._clock(), job)
        self._cache.move_to_end(key)
        if len(self._cache) > self._settings.cache_entries:
            self._cache.popitem(last=False)

    def _complete(self, job: Job, result: Result, *, cache_hit: bool) -> None:
        job.result = result
        job.cache_hit = cache_hit
        if not cache_hit:
            job.billed = result.bill.credits * (WRONG_BILL_FACTOR if job.faults.usage_wrong else 1.0)
            if job.faults.range_billed_as_whole and job.params.page_ranges.target_pages is not None:
                job.billed = job.billed * result.document.total_pages / len(result.document.pages)
        self._set_status(job, JobStatus.COMPLETED)

    def _fail(self, job: Job, reason: str) -> None:
        job.error_message = reason
        self._set_status(job, JobStatus.FAILED)

    def _set_status(self, job: Job, status: JobStatus) -> None:
        job.status = status
        job.updated_at = datetime.now(UTC)
        job.started.set()
        if job.is_terminal:
            job.ended_at = self._clock()
            job.ended.set()
        self._emit_event(job)

    def _emit_event(self, job: Job) -> None:
        for channel in job.channels:
            self._webhooks.emit(channel, job.id, job.event, last=job.is_terminal)


def _build_result(params: ParseParams, name: str, document: ExtractedDocument) -> Result:
    """Build the result unless too many pages failed.

    Raises:
        UnreadableDocument: more pages failed than `processing_control.job_failure_conditions` allows.
    """
    if document.failed_pages > params.allowed_page_failure_ratio * len(document.pages):
        reason = "NO_DATA_FOUND_IN_FILE"
        if document.failed_pages < len(document.pages):
            reason = f"TOO_MANY_FAILED_PAGES: {document.failed_pages} of {len(document.pages)}"
        if any(page.error == NO_TEXT_LAYER for page in document.pages):
            # The provider would read a scan, so say that this failure is the simulator's own.
            reason = f"{reason} ({NO_TEXT_LAYER})"
        raise UnreadableDocument(reason)
    return Result(params, document, compute_bill(params, name, document))
