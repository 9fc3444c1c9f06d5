"""Tells which of the local results that Home and Status list can be bought, as the review of a purchase would."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Final
from uuid import UUID

from domain.errors import StoreUnavailable, Waiting
from domain.job.known_files import Restriction
from domain.reach import Reach
from gateway.dashboard.joblist.bulk import MAX_JOBS
from gateway.dashboard.retry_offers import has_local_file, would_fail_again
from gateway.dependencies import Dependencies
from models.jobs.fallbacks import count_fallbacks, list_fallbacks
from models.jobs.local_choices import find_purchase_restrictions
from models.jobs.unbought import count_unbought, list_unbought
from models.tables import Job

MAX_READING_S: Final = 1.0
"""How long one list may read files. A file that is left counts as for sale until a later poll has read it."""
MAX_REMEMBERED_FILES: Final = 20_000
LONG_LIST: Final = 50
LONG_LIST_KEPT_S: Final = 30.0
"""Checking 500 documents takes 0.2 s, so a long list is reused while its length stays. The review checks it again."""
_RESTRICTED: Final[Mapping[Restriction, str]] = {
    Restriction.TAG: "A document with this file has the tag local-only.",
    Restriction.CHOICE: "Local mode was also chosen for this file. To buy it anyway, open its job.",
}
_LOCAL_FILE: Final = "It is no document, or LlamaParse cannot read it whole."
_UNREADABLE: Final = "No parser can read this file."


@dataclass(frozen=True)
class PurchaseList:
    """The newest documents of a list.

    Attributes:
        obstacles: why a job is not bought, by its id.
        count: how many documents of the whole list can be bought. That includes all those beyond `jobs`.
    """

    jobs: Sequence[Job]
    obstacles: Mapping[UUID, str]
    count: int

    @property
    def for_sale(self) -> list[Job]:
        """The jobs for one review."""
        return [job for job in self.jobs if job.job_id not in self.obstacles][:MAX_JOBS]


@dataclass(frozen=True)
class _KeptList:
    listed: PurchaseList
    length: int
    expires_at: float


class PurchaseLists:
    """Reads the lists, and blocks. They are polled, so it remembers what it has read in each job's file."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies
        self._is_local_file: dict[UUID, bool] = {}
        self._long_lists: dict[tuple[str, Reach], _KeptList] = {}

    def taken(self, reach: Reach, now: datetime) -> PurchaseList:
        """The documents that a switch of mode left without a paid result."""
        return self._get(("taken", reach), partial(list_unbought, reach, now), count_unbought(reach, now))

    def fallbacks(self, reach: Reach, now: datetime) -> PurchaseList:
        """The documents with a recent fallback result."""
        return self._get(("fallbacks", reach), partial(list_fallbacks, reach, now), count_fallbacks(reach, now))

    def find_obstacles(self, jobs: Sequence[Job]) -> dict[UUID, str]:
        """Say why a review would skip each job, unless it would not."""
        restrictions = find_purchase_restrictions(jobs)
        reading_ends = self._dependencies.monotonic() + MAX_READING_S
        obstacles = {}
        for job in jobs:
            if would_fail_again(job):
                obstacles[job.job_id] = _UNREADABLE
            elif self._has_local_file(job, reading_ends):
                obstacles[job.job_id] = _LOCAL_FILE
            elif job.job_id in restrictions:
                obstacles[job.job_id] = _RESTRICTED[restrictions[job.job_id]]
        return obstacles

    def _get(self, key: tuple[str, Reach], list_newest: Callable[[int], Sequence[Job]], length: int) -> PurchaseList:
        if not length:
            return PurchaseList([], {}, 0)
        if length < LONG_LIST:
            return self._read(list_newest, length)
        now = self._dependencies.monotonic()
        # Replaced and never changed, because other threads read it.
        current = {name: kept for name, kept in self._long_lists.items() if kept.expires_at > now}
        if key in current and current[key].length == length:
            return current[key].listed
        listed = self._read(list_newest, length)
        self._long_lists = current | {key: _KeptList(listed, length, now + LONG_LIST_KEPT_S)}
        return listed

    def _read(self, list_newest: Callable[[int], Sequence[Job]], length: int) -> PurchaseList:
        limit = MAX_JOBS
        while True:
            jobs = list_newest(limit)
            obstacles = self.find_obstacles(jobs)
            if len(jobs) < limit:
                return PurchaseList(jobs, obstacles, len(jobs) - len(obstacles))
            if len(obstacles) < len(jobs):
                return PurchaseList(jobs, obstacles, length - len(obstacles))
            limit *= 2  # Those that stay local must not hide the older ones.

    def _has_local_file(self, job: Job, reading_ends: float) -> bool:
        if job.job_id not in self._is_local_file and self._dependencies.monotonic() < reading_ends:
            if len(self._is_local_file) >= MAX_REMEMBERED_FILES:
                self._is_local_file.clear()
            with suppress(StoreUnavailable, Waiting):  # These pages must open during an outage.
                self._is_local_file[job.job_id] = has_local_file(self._dependencies, job)
        return self._is_local_file.get(job.job_id, False)
