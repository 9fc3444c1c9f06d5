"""The simulator's settings. Times are in seconds unless the name says otherwise."""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from llamaparse.simulator.faults import validate_rates

DURATIONS: Final = (
    "latency_s",
    "link_lifetime_s",
    "usage_delay_s",
    "list_lag_s",
    "late_create_s",
    "slow_s",
    "webhook_late_s",
)
LIMIT_ALGORITHMS: Final = ("sliding", "sliding-strict", "fixed", "bucket", "bucket-strict")
"""A sliding window, a fixed window or a token bucket. The strict ones count refused calls too."""


@dataclass(frozen=True)
class Limit:
    """At most `count` calls in any window of `seconds`."""

    count: int
    seconds: float

    @classmethod
    def parse(cls, text: str) -> Limit:
        """Parse a limit such as ``50/10``: 50 calls in any 10 seconds.

        Raises:
            ValueError: the text is not two positive numbers separated by a slash.
        """
        match = re.fullmatch(r"(\d{1,9})/(\d{1,9}(?:\.\d{1,6})?)", text.strip())
        if match is None or int(match[1]) < 1 or float(match[2]) <= 0:
            raise ValueError(f"Invalid rate limit {text!r}. Use calls/seconds, such as 50/10.")
        return cls(int(match[1]), float(match[2]))


@dataclass(frozen=True)
class SimulatorSettings:
    """A simulator's configuration. The defaults are the provider's published numbers where they exist.

    Published: the create and upload limits, 512 MB per file, the 48-hour cache, three webhook attempts of 30 s after
    waits of 1 s and 2 s, and 64 KB of text per page. Guessed: the `user_metadata` limits, list page sizes and the
    maximum page count.
    """

    seed: int = 0
    parse_limit: str = "500/10"
    """Parse creations for the organization (the whole simulator)."""
    upload_limit: str = "50/1"
    """File uploads for each project (each key)."""
    latency_s: float = 0.2
    """Median time from a job's creation to its end."""
    usage_delay_s: float = 0.0
    """How long after a job's end `usage.credits` stays null."""
    list_lag_s: float = 0.0
    """How long a new job is missing from the list."""
    webhook_retry_waits: tuple[float, ...] = (1.0, 2.0)
    """Waits between attempts: one attempt more than there are waits."""
    webhook_timeout_s: float = 30.0
    faults: Mapping[str, float] = field(default_factory=dict)
    """Rates (0 to 1) by the names in `llamaparse.simulator.faults.FAULTS`."""
    page_size: int = 50
    max_page_size: int = 1000
    max_file_mb: int = 512
    max_document_pages: int = 10_000
    max_page_text_bytes: int = 64 * 1024
    metadata_max_entries: int = 16
    metadata_max_key_chars: int = 64
    metadata_max_value_chars: int = 512
    cache_hours: float = 48.0
    cache_entries: int = 10_000
    """The cache's capacity. The oldest results are evicted first."""
    source_timeout_s: float = 30.0
    """The connect and read timeout for a `source_url`."""
    late_create_s: float = 3.0
    """Faults `create-answer-late` and `create-504-late-job`: the delay before the job is created."""
    slow_s: float = 5.0
    """Fault `slow`: the delay of the response."""
    webhook_late_s: float = 3.0
    """Fault `webhook-late`: the delay of the event."""
    fault_list_lag_s: float = 5.0
    """Fault `list-lag`: how long the job is missing from the list."""
    webhook_before_answer_wait_s: float = 5.0
    """Fault `webhook-before-answer`: how long the create call waits for the job's webhooks at most."""
    max_running_jobs: int | None = None
    """How many jobs run at once; the rest stay PENDING and start in the order of creation. None: no limit."""
    link_lifetime_s: float = 3600.0
    """How long a presigned URL works."""
    image_bytes: int = 0
    """Fill every image up to this size. The bytes are generated while they are sent."""
    read_limit: str | None = None
    """GET calls, such as the published ``80/1``. None: no limit, so that a test may poll freely."""
    total_limit: str | None = None
    """All API calls together, such as the free plan's ``20/60``. None: no limit."""
    limit_algorithm: str = "sliding"
    """How every rate limit is counted: one of `LIMIT_ALGORITHMS`."""

    def __post_init__(self) -> None:
        Limit.parse(self.parse_limit)
        Limit.parse(self.upload_limit)
        for limit in (self.read_limit, self.total_limit):
            if limit is not None:
                Limit.parse(limit)
        if self.limit_algorithm not in LIMIT_ALGORITHMS:
            names = ", ".join(LIMIT_ALGORITHMS)
            raise ValueError(f"Unknown limit algorithm {self.limit_algorithm!r}. Use one of: {names}.")
        validate_rates(self.faults)
        if self.max_running_jobs is not None and self.max_running_jobs < 1:
            raise ValueError(f"Invalid max_running_jobs {self.max_running_jobs!r}. Use 1 or more, or leave it unset.")
        if self.image_bytes < 0:
            raise ValueError(f"Invalid image_bytes {self.image_bytes!r}. Use 0 or more.")
        for name in DURATIONS:
            value: float = getattr(self, name)
            if not math.isfinite(value) or value < 0:
                raise ValueError(f"Invalid {name} {value!r}. Use a number of seconds, 0 or more.")

    @property
    def max_file_bytes(self) -> int:
        return self.max_file_mb * 1024 * 1024
