"""One simulated provider: all its state, and what it knows of itself."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import lru_cache
from typing import Final

from llamaparse.simulator.api.asgi import AsgiApp
from llamaparse.simulator.api.parse_request import ParseOrder
from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.provider.background import Background
from llamaparse.simulator.provider.files import FileStore, StoredFile
from llamaparse.simulator.provider.job import Job, JobStatus
from llamaparse.simulator.provider.jobs import Jobs
from llamaparse.simulator.provider.links import Links
from llamaparse.simulator.provider.rate_limit import SlidingWindow, WindowPeak
from llamaparse.simulator.provider.webhooks import Webhooks
from llamaparse.simulator.results.outputs import Outputs
from llamaparse.simulator.settings import Limit, SimulatorSettings

RENDERED_RESULTS: Final = 32
"""How many results keep their rendered outputs between a GET and the downloads that follow it."""


@dataclass
class Tally:
    """Calls, whatever they were answered with. `requests` counts those under /api, so no downloads."""

    requests: int = 0
    answers_429: int = 0
    uploads: int = 0
    cancel_requests: int = 0
    delete_requests: int = 0
    downloads: int = 0
    downloads_with_authorization: int = 0
    earlier_jobs_returned: int = 0


class Simulator:
    """Everything lives in one event loop: call its methods there, or speak HTTP to it.

    Args:
        settings: how it behaves.
        clock: seconds; rules limits, the cache's age, links, late usage and the list's lag. Latencies and waits use the
            event loop's time.

    Attributes:
        app: its ASGI application, which `create_simulator` sets.
    """

    app: AsgiApp

    def __init__(self, settings: SimulatorSettings, clock: Callable[[], float] = time.monotonic) -> None:
        self.settings = settings
        self.clock = clock
        self._begin()

    def _begin(self) -> None:
        self.tally = Tally()
        self.faults = Faults(self.settings.seed, self.settings.faults)
        self.files = FileStore(self.settings)
        self.links = Links(self.clock)
        self._outputs = lru_cache(RENDERED_RESULTS)(Outputs)
        self._forbidden: set[str] = set()
        self.background = Background()
        self.webhooks = Webhooks(self.settings, self.faults, self.background)
        self.jobs = Jobs(self.settings, self.clock, self.files, self.faults, self.webhooks, self.background)
        parse_limit = Limit.parse(self.settings.parse_limit)
        # The provider counts parse creations for the organization and uploads for the project.
        self._creates = SlidingWindow(parse_limit, self.clock)
        self._uploads: dict[str, SlidingWindow] = {}
        self._granted_peak = WindowPeak(parse_limit.seconds, self.clock)
        self._asked_peak = WindowPeak(parse_limit.seconds, self.clock)

    def may_create(self) -> bool:
        """Take a place in the window of parse creations."""
        self._asked_peak.count()
        if not self._creates.take():
            return False
        self._granted_peak.count()
        return True

    def may_upload(self, project_id: str) -> bool:
        """Take a place in the project's window of uploads."""
        window = self._uploads.get(project_id)
        if window is None:
            window = SlidingWindow(Limit.parse(self.settings.upload_limit), self.clock)
            self._uploads[project_id] = window
        return window.take()

    def outputs(self, job: Job) -> Outputs | None:
        return None if job.result is None else self._outputs(job.result)

    def check_access(self, resource: str, label: str) -> None:
        """Apply the fault `document-forbidden`. A resource that it struck once stays forbidden.

        Raises:
            ApiError: 403, naming the resource by `label`.
        """
        if resource in self._forbidden or self.faults.strikes("document-forbidden"):
            self._forbidden.add(resource)
            raise ApiError(403, f"You do not have access to {label}: it belongs to another project")

    def create_late(self, order: ParseOrder, project_id: str, source: StoredFile | None) -> None:
        """Make a job some time after its creator has been told nothing, or that it was not made."""

        async def make() -> None:
            await asyncio.sleep(self.settings.late_create_s)
            self.jobs.create(order, project_id, source)

        self.background.start(make())

    async def reset(self) -> None:
        """Forget everything and throw the dice from the start again. The faults are those of the settings."""
        await self.close()
        self._begin()

    async def close(self) -> None:
        await self.background.cancel_all()
        await self.webhooks.close()
        await self.jobs.close()
        self.files.close()

    def stats(self) -> dict[str, object]:
        """The truth: what was made and billed, whatever the answers said."""
        jobs = list(self.jobs)
        return {
            **asdict(self.tally),
            "files": len(self.files),
            "jobs_created": len(jobs),
            "jobs": {status.value: sum(job.status is status for job in jobs) for status in JobStatus},
            "jobs_deleted": sum(job.deleted for job in jobs),
            "max_jobs_running": self.jobs.peak_running,
            "cache_hits": sum(job.cache_hit for job in jobs) + self.tally.earlier_jobs_returned,
            "by_parsegate_job": _tagged(jobs, "parsegate_job", lambda _job: 1),
            "by_parsegate_attempt": _tagged(jobs, "parsegate_attempt", lambda _job: 1),
            "credits_billed": sum(job.billed for job in jobs),
            "credits_by_job": _tagged(jobs, "parsegate_job", lambda job: job.billed),
            "credits_by_attempt": _tagged(jobs, "parsegate_attempt", lambda job: job.billed),
            "max_creates_in_window": self._granted_peak.peak,
            "max_create_requests_in_window": self._asked_peak.peak,
            "webhooks": dict(self.webhooks.counts),
            "faults": dict(self.faults.struck),
        }


def _tagged(jobs: list[Job], key: str, amount: Callable[[Job], float]) -> dict[str, float]:
    """Sums by a tag of `user_metadata`, over the jobs that carry it."""
    sums: dict[str, float] = {}
    for job in jobs:
        if (tag := job.metadata.get(key)) is not None:
            sums[tag] = sums.get(tag, 0) + amount(job)
    return sums
