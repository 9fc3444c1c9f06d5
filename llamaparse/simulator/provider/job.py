"""A simulated parse job: its state, bill and faults."""

import asyncio
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from llamaparse.simulator.api.parse_request import Event, ParseParams
from llamaparse.simulator.formats.documents import ExtractedDocument, ReadingFaults
from llamaparse.simulator.provider.billing import Bill
from llamaparse.simulator.provider.files import StoredFile
from llamaparse.simulator.provider.webhooks import Channel


class JobStatus(StrEnum):
    PENDING = "PENDING"
    RUNNING = "RUNNING"
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    CANCELLED = "CANCELLED"


TERMINAL: Final = (JobStatus.COMPLETED, JobStatus.FAILED, JobStatus.CANCELLED)

EVENT_BY_STATUS: Final[dict[JobStatus, Event]] = {
    JobStatus.PENDING: "parse.pending",
    JobStatus.RUNNING: "parse.running",
    JobStatus.COMPLETED: "parse.success",
    JobStatus.FAILED: "parse.error",
    JobStatus.CANCELLED: "parse.cancelled",
}


@dataclass(frozen=True, eq=False)
class Result:
    """A completed job's result. Cache hits share it with the job that produced it.

    Attributes:
        params: the request that produced it.
        bill: the price of the pages, even if this job was not billed for them.
    """

    params: ParseParams
    document: ExtractedDocument
    bill: Bill


@dataclass(frozen=True)
class JobFaults:
    """The faults that affect a job, decided once at its creation."""

    stuck: bool
    timeout: bool
    expires: bool
    fails: bool
    fails_free_text: bool
    failure_billed: bool
    failure_usage_null: bool
    cache_hit_unmarked: bool
    short_result_keys: bool
    list_lag: bool
    usage_never: bool
    usage_zero: bool
    usage_zero_once: bool
    usage_wrong: bool
    range_billed_as_whole: bool
    reading: ReadingFaults


@dataclass(eq=False)
class Job:
    """A parse job. Only the event loop may modify it.

    Attributes:
        sequence: orders jobs by creation, for the list.
        source: the file, or None for a `source_url`.
        listed_at: when the job first appears in the list, on the simulator's clock.
        ended_at: when the job ended, on the simulator's clock. The usage delay counts from here.
        billed: the credits actually billed, as `/_sim/stats` reports, regardless of `usage`.
        usage_reads: how often `usage.credits` has been reported.
        deleted: removed by a DELETE and kept only for the statistics.
        forgotten: dropped by the provider and kept only for the statistics.
        started, ended: wake the long polls for the conditions `running` and `terminal`.
    """

    id: str
    project_id: str
    sequence: int
    params: ParseParams
    name: str
    source: StoredFile | None
    faults: JobFaults
    latency_s: float
    listed_at: float
    channels: tuple[Channel, ...]
    status: JobStatus = JobStatus.PENDING
    error_message: str | None = None
    result: Result | None = None
    cache_hit: bool = False
    billed: float = 0
    ended_at: float | None = None
    deleted: bool = False
    forgotten: bool = False
    usage_reads: int = 0
    created_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    updated_at: datetime = field(default_factory=lambda: datetime.now(UTC))
    task: asyncio.Task[None] | None = None
    started: asyncio.Event = field(default_factory=asyncio.Event)
    ended: asyncio.Event = field(default_factory=asyncio.Event)

    def end_long_polls(self) -> None:
        """Have every long poll for the job answered now."""
        self.started.set()
        self.ended.set()

    @property
    def is_terminal(self) -> bool:
        return self.status in TERMINAL

    @property
    def is_gone(self) -> bool:
        return self.deleted or self.forgotten

    @property
    def injected_failure(self) -> str | None:
        """The `error_message` that a fault ends this job with."""
        if self.faults.timeout:
            return "TIMEOUT"
        if self.faults.expires:
            return "JOB_EXPIRE"
        if self.faults.fails_free_text:
            return f"We could not process '{self.name}'. Please check the document and contact support."
        return "INTERNAL_ERROR" if self.faults.fails else None

    @property
    def metadata(self) -> dict[str, str]:
        return self.params.user_metadata or {}

    @property
    def event(self) -> Event:
        """The webhook event for the job's current state."""
        if self.result is not None and self.result.document.failed_pages:
            return "parse.partial_success"
        return EVENT_BY_STATUS[self.status]

    def reported_credits(self, now: float, delay_s: float) -> float | None:
        """Return `usage.credits` at `now`, which is null until billing has recorded it."""
        if self.ended_at is None or now - self.ended_at < delay_s or self.faults.usage_never:
            return None
        if self.faults.failure_usage_null and self.status is not JobStatus.COMPLETED:
            return None
        self.usage_reads += 1
        is_zero = self.faults.usage_zero or (self.faults.usage_zero_once and self.usage_reads == 1)
        return 0.0 if is_zero else float(self.billed)
