"""Fault injection: the available faults, their rates and a seeded random generator for each."""

import random
from collections import Counter
from collections.abc import Mapping
from typing import Final

FAULTS: Final[Mapping[str, str]] = frozendict(
    {
        # any call under /api
        "reset": "any call: the connection is reset; the call has no effect",
        "html-error": "any call: 502 with a proxy's HTML page; the call has no effect",
        "truncated-json": "any call: succeeds, but the JSON response is truncated",
        "slow": "any call: takes effect immediately, but the response is delayed by `slow_s`",
        "too-many-requests": "any call: 429; the call has no effect",
        "unauthorized": "any call: 401; the call has no effect",
        # creating a job
        "payment-required": "create: 402, no job",
        "create-500-before": "create: 500, no job",
        "create-500-after": "create: the job is created, then 500",
        "create-answer-lost": "create: the job is created, then the connection closes without a response",
        "create-answer-late": "create: the connection closes early; the job is created `late_create_s` later",
        "create-504-late-job": "create: 504; the job is created `late_create_s` later",
        "webhook-before-answer": "create: responds only after the job's webhooks are delivered",
        "cache-returns-earlier-job": "create: a cache hit returns the earlier COMPLETED job instead of a new one",
        "document-forbidden": "create or get: 403 for this file or job, permanently",
        # getting a job
        "get-without-metadata": "get: the job is returned without `user_metadata`",
        "fast-no-markdown": "get: 400 for Markdown of a `fast` job, whatever its version",
        "strict-expand": "get: 400 for an expansion whose output the job did not request",
        "short-result-keys": "the job's `result_content_metadata` has the keys `md`, `fullText` and `json`",
        # waiting for a job
        "long-poll-missing": "long poll: 404, as from a server without the route",
        "long-poll-skipped": "long poll: answered at once, with `X-Wait-Outcome: skipped`",
        # following a presigned link
        "download-fails": "download: 500",
        "download-truncated": "download: the connection closes after half of the announced bytes",
        "download-no-ranges": "download: the `Range` header is ignored",
        "download-redirect": "download: 302 to another path of the simulator",
        # uploading a file
        "upload-500": "file upload: 500, no file",
        # job lifecycle
        "job-stuck": "the job stays PENDING forever",
        "job-timeout": "the job ends FAILED with TIMEOUT",
        "job-expires": "the job ends FAILED with JOB_EXPIRE",
        "job-fails": "the job ends FAILED with INTERNAL_ERROR, an undocumented error code",
        "job-fails-free-text": "the job ends FAILED with a message that has no code and quotes the file name",
        "failure-usage-null": "`usage.credits` stays null if the job ends FAILED or CANCELLED",
        "cache-hit-unmarked": "`job_metadata` has no `job_is_cache_hit`: a cache hit shows only as 0 credits",
        "failure-billed": "the job is billed its price even though it ends FAILED",
        "list-lag": "the job is missing from the list for `fault_list_lag_s`",
        "usage-never": "the job is billed, but `usage.credits` stays null",
        "usage-zero": "the job is billed, but `usage.credits` is 0",
        "usage-zero-once": "the job is billed, but `usage.credits` is 0 on the first request",
        "usage-wrong": "the job is billed twice its price, and `usage.credits` reports that amount",
        "range-billed-as-whole": "a job with `target_pages` is billed for every page of its file",
        # reading a document
        "long-page-whole": "a page with more text than `max_page_text_bytes` is returned whole instead of cut",
        "long-page-refused": "a job with such a page ends FAILED with DOCUMENT_TOO_LARGE",
        "markdown-pictures-drawn": "a Markdown file's inline pictures are neither returned nor billed as text",
        "markdown-refused": "a Markdown file's job ends FAILED with UNSUPPORTED_FILE_TYPE",
        # webhooks, for each event of each configuration
        "webhook-lost": "the event is never sent",
        "webhook-doubled": "the event is delivered twice, with the same event id",
        "webhook-late": "the event is sent `webhook_late_s` late, after later events",
        "webhook-reordered": "the job's events for this configuration are sent in reverse order when it ends",
        "webhook-badly-signed": "the event is signed with the wrong secret",
        "webhook-unsigned": "the signature is missing",
    }
)
"""Every fault and its effect. A fault's rate is the share of calls, jobs or events that it affects."""


def validate_rates(rates: Mapping[str, object]) -> dict[str, float]:
    """Validate fault rates and convert them to floats.

    Raises:
        ValueError: a name is not in `FAULTS`, or a rate is not a number from 0 to 1.
    """
    checked: dict[str, float] = {}
    for name, rate in rates.items():
        if name not in FAULTS:
            raise ValueError(f"Unknown fault {name!r}. Use one of: {', '.join(FAULTS)}.")
        if isinstance(rate, bool) or not isinstance(rate, int | float) or not 0 <= rate <= 1:
            raise ValueError(f"Invalid rate {rate!r} for fault {name}. Use a number from 0 to 1.")
        checked[name] = float(rate)
    return checked


class Faults:
    """The current fault rates.

    Each fault has its own generator, seeded with the simulator's seed and the fault's name, so enabling one does not
    change when the others fire.
    """

    def __init__(self, seed: int, rates: Mapping[str, float]) -> None:
        self._rates = dict.fromkeys(FAULTS, 0.0) | validate_rates(rates)
        self._generators = {name: random.Random(f"{seed}/{name}") for name in FAULTS}  # noqa: S311 - repeatable, not secret
        self.fired: Counter[str] = Counter()

    @property
    def rates(self) -> dict[str, float]:
        return dict(self._rates)

    def update(self, rates: Mapping[str, object]) -> None:
        """Change the given rates atomically.

        Raises:
            ValueError: see `validate_rates`.
        """
        self._rates.update(validate_rates(rates))

    def fires(self, name: str) -> bool:
        """Decide whether a fault fires now. A disabled fault draws no random number."""
        rate = self._rates[name]
        if rate == 0 or self._generators[name].random() >= rate:
            return False
        self.fired[name] += 1
        return True
