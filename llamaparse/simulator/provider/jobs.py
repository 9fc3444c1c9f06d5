"""All jobs of a simulator and the life of each: PENDING, RUNNING, then COMPLETED, FAILED or CANCELLED."""

from __future__ import annotations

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

from llamaparse.simulator.api.parse_request import ParseOrder
from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.formats.documents import Reader, Reading
from llamaparse.simulator.formats.pages import Unreadable
from llamaparse.simulator.provider.background import Background
from llamaparse.simulator.provider.billing import bill
from llamaparse.simulator.provider.files import FileStore, Spooled, StoredFile, fetch
from llamaparse.simulator.provider.job import Job, JobFaults, JobStatus, Result
from llamaparse.simulator.provider.webhooks import Webhooks
from llamaparse.simulator.settings import SimulatorSettings

PENDING_SHARE: Final = 0.3
"""How much of a job's time it waits in the queue."""
LATENCY_SPREAD: Final = 0.25
"""The sigma of the log-normal latency: nine jobs of ten take between 0.66 and 1.5 of the median."""
PARSE_THREADS: Final = 4
WRONG_BILL: Final = 2.0
"""Fault `usage-wrong`: how many times the price is billed."""

CacheKey = tuple[str, str, str]


@dataclass(frozen=True)
class Cached:
    result: Result
    stored_at: float
    job: Job


class Jobs:
    def __init__(
        self,
        settings: SimulatorSettings,
        clock: Callable[[], float],
        files: FileStore,
        faults: Faults,
        webhooks: Webhooks,
        background: Background,
    ) -> None:
        self._settings = settings
        self._clock = clock
        self._files = files
        self._faults = faults
        self._webhooks = webhooks
        self._background = background
        self._reader = Reader(settings.max_document_pages, settings.max_page_text_bytes)
        self._latency = random.Random(f"{settings.seed}/latency")  # noqa: S311 - repeatable, not secret
        self._threads = ThreadPoolExecutor(PARSE_THREADS, thread_name_prefix="simulator-parse")
        self._client: httpx.AsyncClient | None = None
        self._cache: OrderedDict[CacheKey, Cached] = OrderedDict()
        self._jobs: dict[str, Job] = {}
        limit = settings.max_running_jobs
        # A semaphore wakes its waiters first in, first out.
        self._capacity = contextlib.nullcontext() if limit is None else asyncio.Semaphore(limit)
        self._running = 0
        self.peak_running = 0
        self.working = asyncio.Event()
        """While it is not set, new jobs stay pending."""
        self.working.set()

    def __iter__(self) -> Iterator[Job]:
        """Every job ever made, deleted ones too."""
        return iter(self._jobs.values())

    def create(self, order: ParseOrder, project_id: str, source: StoredFile | None) -> Job:
        """Make a job and start its life."""
        faults = self._thrown()
        job = Job(
            id=f"pjb-{uuid.uuid4()}",
            project_id=project_id,
            sequence=len(self._jobs) + 1,
            order=order,
            name=source.name if source else (order.source_url or ""),
            source=source,
            faults=faults,
            latency_s=self._settings.latency_s * self._latency.lognormvariate(0, LATENCY_SPREAD),
            listed_at=self._clock() + self._settings.list_lag_s + faults.list_lag * self._settings.fault_list_lag_s,
            channels=tuple(self._webhooks.channel(configuration) for configuration in order.webhook_configurations),
        )
        self._jobs[job.id] = job
        self._tell(job)
        job.work = self._background.start(self._live(job))
        return job

    def get(self, job_id: str, project_id: str) -> Job:
        """The project's job.

        Raises:
            ApiError: 404, also for a job of another project.
        """
        job = self.find(job_id)
        if job is None or job.project_id != project_id:
            raise ApiError(404, f"Parse job {job_id} not found")
        return job

    def find(self, job_id: str) -> Job | None:
        """A job of any project."""
        job = self._jobs.get(job_id)
        return None if job is None or job.is_gone else job

    def earlier(self, order: ParseOrder, project_id: str, source: StoredFile) -> Job | None:
        """The completed job whose cached result would answer this request."""
        cached = self._cached(order, project_id, source.sha256)
        if cached is None or cached.job.is_gone or cached.job.status is not JobStatus.COMPLETED:
            return None
        return cached.job

    def forget_all(self) -> None:
        """Drop every job and the cache, as at the end of the provider's retention. The statistics keep them."""
        self._cache.clear()
        for job in self._jobs.values():
            job.forgotten = True
            job.result = None
            if job.work is not None:
                job.work.cancel()

    def listed(self, project_id: str) -> list[Job]:
        """What the list shows now, newest first."""
        now = self._clock()
        return [
            job
            for job in reversed(self._jobs.values())
            if job.project_id == project_id and not job.is_gone and job.listed_at <= now
        ]

    def cancel(self, job: Job) -> None:
        """Stop a job; it is not billed.

        Raises:
            ApiError: 400, it has ended already.
        """
        if job.is_terminal:
            raise ApiError(400, f"Job {job.id} is already in a terminal state ({job.status}) and cannot be cancelled")
        if job.work is not None:
            job.work.cancel()
        self._move(job, JobStatus.CANCELLED)

    def delete(self, job: Job) -> None:
        """Forget a job and its result.

        Raises:
            ApiError: 400, it has not ended.
        """
        if not job.is_terminal:
            raise ApiError(400, f"Job {job.id} is not in a terminal state ({job.status}) and cannot be deleted")
        job.deleted = True
        job.result = None

    def told_credits(self, job: Job) -> float | None:
        return job.told_credits(self._clock(), self._settings.usage_delay_s)

    async def ended(self, job: Job) -> None:
        """Return when the job has ended and its webhooks have been delivered or given up."""
        if job.work is not None:
            await asyncio.wait([job.work])
        await self._webhooks.settled(job.channels)

    async def close(self) -> None:
        if self._client is not None:
            await self._client.aclose()
            self._client = None
        self._threads.shutdown(wait=True, cancel_futures=True)

    def _thrown(self) -> JobFaults:
        strikes = self._faults.strikes
        return JobFaults(
            stuck=strikes("job-stuck"),
            timeout=strikes("job-timeout"),
            fails=strikes("job-fails"),
            fails_free_text=strikes("job-fails-free-text"),
            failure_billed=strikes("failure-billed"),
            failure_usage_null=strikes("failure-usage-null"),
            cache_hit_unmarked=strikes("cache-hit-unmarked"),
            short_result_keys=strikes("short-result-keys"),
            list_lag=strikes("list-lag"),
            usage_never=strikes("usage-never"),
            usage_zero=strikes("usage-zero"),
            usage_zero_once=strikes("usage-zero-once"),
            usage_wrong=strikes("usage-wrong"),
        )

    async def _live(self, job: Job) -> None:
        if job.faults.stuck:
            return
        await self.working.wait()
        hit = self._cached(job.order, job.project_id, job.source.sha256) if job.source else None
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
        began = asyncio.get_running_loop().time()
        if self._settings.max_running_jobs is None:  # otherwise the real queue was the wait
            await asyncio.sleep(job.latency_s * PENDING_SHARE)
        self._move(job, JobStatus.RUNNING)
        result: Result | None = None
        reason, cache_hit = "", False
        try:
            result, cache_hit = await self._parse(job)
        except Unreadable as unreadable:
            reason = unreadable.reason
        await asyncio.sleep(began + job.latency_s - asyncio.get_running_loop().time())
        if job.injected_failure is not None:
            if result is not None and job.faults.failure_billed:
                job.billed = result.bill.credits
            self._fail(job, job.injected_failure)
        elif result is None:
            self._fail(job, reason)
        else:
            self._complete(job, result, cache_hit=cache_hit)

    async def _parse(self, job: Job) -> tuple[Result, bool]:
        """The job's result, and whether it came from the cache."""
        file: Spooled | StoredFile
        if job.source is None:
            file, job.name = await fetch(self._http(), self._files, job.order.source_url or "")
            if hit := self._cached(job.order, job.project_id, file.sha256):
                file.path.unlink(missing_ok=True)
                return hit.result, True
        else:
            file = job.source
        try:
            reading = await asyncio.get_running_loop().run_in_executor(
                self._threads, self._reader.read, file.path, job.name, job.order
            )
        except OSError as error:
            raise Unreadable("FILE_NOT_FOUND") from error
        finally:
            if job.source is None:
                file.path.unlink(missing_ok=True)
        result = _judged(job.order, job.name, reading)
        self._remember(job, file.sha256, result)
        return result, False

    def _http(self) -> httpx.AsyncClient:
        if self._client is None:
            self._client = httpx.AsyncClient(
                verify=httpx.create_ssl_context(),
                trust_env=False,
                follow_redirects=True,
                max_redirects=5,
                timeout=self._settings.source_timeout_s,
            )
        return self._client

    def _cached(self, order: ParseOrder, project_id: str, sha256: str) -> Cached | None:
        if order.disable_cache:
            return None
        cached = self._cache.get((project_id, sha256, order.fingerprint()))
        if cached is None or self._clock() - cached.stored_at >= self._settings.cache_hours * 3600:
            return None
        return cached

    def _remember(self, job: Job, sha256: str, result: Result) -> None:
        if job.injected_failure is not None:
            return
        key = (job.project_id, sha256, job.order.fingerprint())
        self._cache[key] = Cached(result, self._clock(), job)
        self._cache.move_to_end(key)
        if len(self._cache) > self._settings.cache_entries:
            self._cache.popitem(last=False)

    def _complete(self, job: Job, result: Result, *, cache_hit: bool) -> None:
        job.result = result
        job.cache_hit = cache_hit
        if not cache_hit:
            job.billed = result.bill.credits * (WRONG_BILL if job.faults.usage_wrong else 1.0)
        self._move(job, JobStatus.COMPLETED)

    def _fail(self, job: Job, reason: str) -> None:
        job.error_message = reason
        self._move(job, JobStatus.FAILED)

    def _move(self, job: Job, status: JobStatus) -> None:
        job.status = status
        job.updated_at = datetime.now(UTC)
        if job.is_terminal:
            job.ended_at = self._clock()
        self._tell(job)

    def _tell(self, job: Job) -> None:
        for channel in job.channels:
            self._webhooks.emit(channel, job.id, job.event, last=job.is_terminal)


def _judged(order: ParseOrder, name: str, reading: Reading) -> Result:
    """The result, if not too many of its pages failed.

    Raises:
        Unreadable: more failed than `processing_control.job_failure_conditions` allows.
    """
    if reading.failed > order.allowed_page_failure_ratio * len(reading.pages):
        if reading.failed == len(reading.pages):
            raise Unreadable("NO_DATA_FOUND_IN_FILE")
        raise Unreadable(f"TOO_MANY_FAILED_PAGES: {reading.failed} of {len(reading.pages)}")
    return Result(order, reading, bill(order, name, reading))
