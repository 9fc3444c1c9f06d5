"""The simulated provider's state and statistics."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import lru_cache
from typing import Final

from llamaparse.simulator.api.asgi import AsgiApp
from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.provider.background import BackgroundTasks
from llamaparse.simulator.provider.files import FileStore, StoredFile
from llamaparse.simulator.provider.job import Job, JobStatus
from llamaparse.simulator.provider.jobs import JobStore
from llamaparse.simulator.provider.links import Links
from llamaparse.simulator.provider.rate_limit import LIMITERS, Limiter, WindowPeak
from llamaparse.simulator.provider.webhooks import WebhookSender
from llamaparse.simulator.results.outputs import Outputs
from llamaparse.simulator.settings import Limit, SimulatorSettings

OUTPUT_CACHE_SIZE: Final = 32
"""How many results keep their rendered outputs between a GET and the downloads that follow it."""


@dataclass
class RequestCounts:
    """Request counts, regardless of the response. `requests` covers /api only, so it excludes downloads."""

    requests: int = 0
    answers_429: int = 0
    uploads: int = 0
    long_polls: int = 0
    cancel_requests: int = 0
    delete_requests: int = 0
    downloads: int = 0
    downloads_with_authorization: int = 0
    earlier_jobs_returned: int = 0


class Simulator:
    """A simulated provider. Call its methods only on its event loop, or use HTTP.

    Args:
        clock: monotonic seconds, used for rate limits, cache and link expiry, usage delay and list lag. Latencies and
            waits use the event loop's time.

    Attributes:
        app: the ASGI application, set by `create_simulator`.
    """

    app: AsgiApp

    def __init__(self, settings: SimulatorSettings, clock: Callable[[], float] = time.monotonic) -> None:
        self.settings = settings
        self.clock = clock
        self._init_state()

    def _init_state(self) -> None:
        self.tally = RequestCounts()
        self.faults = Faults(self.settings.seed, self.settings.faults)
        self.files = FileStore(self.settings)
        self.links = Links(self.clock)
        self._outputs = lru_cache(OUTPUT_CACHE_SIZE)(Outputs)
        self._forbidden: set[str] = set()
        self.background = BackgroundTasks()
        self.webhooks = WebhookSender(self.settings, self.faults, self.background)
        self.jobs = JobStore(self.settings, self.clock, self.files, self.faults, self.webhooks, self.background)
        parse_limit = Limit.parse(self.settings.parse_limit)
        # The provider counts parse creations for the organization and uploads for the project.
        self._creates = self._new_limiter(self.settings.parse_limit)
        self._uploads: dict[str, Limiter] = {}
        self._reads = None if self.settings.read_limit is None else self._new_limiter(self.settings.read_limit)
        self._all_calls = None if self.settings.total_limit is None else self._new_limiter(self.settings.total_limit)
        self._granted_peak = WindowPeak(parse_limit.seconds, self.clock)
        self._requested_peak = WindowPeak(parse_limit.seconds, self.clock)

    def _new_limiter(self, limit: str) -> Limiter:
        return LIMITERS[self.settings.limit_algorithm](Limit.parse(limit), self.clock)

    def may_call(self, method: str) -> bool:
        """Count an API call against the total limit, and a GET against the read limit. Return False if over either."""
        limiters = (self._all_calls, self._reads if method == "GET" else None)
        return all(limiter.try_acquire() for limiter in limiters if limiter is not None)

    def may_create(self) -> bool:
        """Count a create call against the rate limit. Return False if it exceeds the limit."""
        self._requested_peak.record()
        if not self._creates.try_acquire():
            return False
        self._granted_peak.record()
        return True

    def may_upload(self, project_id: str) -> bool:
        """Count an upload against the project's rate limit. Return False if it exceeds the limit."""
        window = self._uploads.get(project_id)
        if window is None:
            window = self._new_limiter(self.settings.upload_limit)
            self._uploads[project_id] = window
        return window.try_acquire()

    def outputs(self, job: Job) -> Outputs | None:
        return None if job.result is None else self._outputs(job.result)

    def check_access(self, resource: str, label: str) -> None:
        """Apply the `document-forbidden` fault. An affected resource stays forbidden.

        Raises:
            ApiError: 403, naming the resource by `label`.
        """
        if resource in self._forbidden or self.faults.fires("document-forbidden"):
            self._forbidden.add(resource)
            raise ApiError(403, f"You do not have access to {label}: it belongs to another project")

    def create_late(self, order: ParseParams, project_id: str, source: StoredFile | None) -> None:
        """Create a job after a delay, when the caller has already seen an error or no response."""

        async def create() -> None:
            await asyncio.sleep(self.settings.late_create_s)
            self.jobs.create(order, project_id, source)

        self.background.start(create())

    async def reset(self) -> None:
        """Clear all state, reseed the random generators and restore the configured fault rates."""
        await self.close()
        self._init_state()

    async def close(self) -> None:
        await self.background.cancel_all()
        await self.webhooks.close()
        await self.jobs.close()
        self.files.close()

    def stats(self) -> dict[str, object]:
        """Return what was actually created and billed, regardless of what responses reported."""
        jobs = list(self.jobs)
        return {
            **asdict(self.tally),
            "files": len(self.files),
            "jobs_created": len(jobs),
            "jobs": {status.value: sum(job.status is status for job in jobs) for status in JobStatus},
            "jobs_deleted": sum(job.deleted for job in jobs),
            "max_jobs_running": self.jobs.peak_running,
            "cache_hits": sum(job.cache_hit for job in jobs) + self.tally.earlier_jobs_returned,
            "by_parsegate_job": _sum_by_tag(jobs, "parsegate_job", lambda _job: 1),
            "by_parsegate_attempt": _sum_by_tag(jobs, "parsegate_attempt", lambda _job: 1),
            "credits_billed": sum(job.billed for job in jobs),
            "credits_by_job": _sum_by_tag(jobs, "parsegate_job", lambda job: job.billed),
            "credits_by_attempt": _sum_by_tag(jobs, "parsegate_attempt", lambda job: job.billed),
            "max_creates_in_window": self._granted_peak.peak,
            "max_create_requests_in_window": self._requested_peak.peak,
            "webhooks": dict(self.webhooks.counts),
            "faults": dict(self.faults.fired),
        }


def _sum_by_tag(jobs: list[Job], key: str, amount: Callable[[Job], float]) -> dict[str, float]:
    """Sum `amount` by the value of a `user_metadata` key, over the jobs that have it."""
    sums: dict[str, float] = {}
    for job in jobs:
        if (tag := job.metadata.get(key)) is not None:
            sums[tag] = sums.get(tag, 0) + amount(job)
    return sums
