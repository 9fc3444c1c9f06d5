"""Rules for polling: which provider jobs a job knows, when one is polled next, and when it counts as stuck."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from math import ceil, log2
from typing import Final

from domain.job.change import Snapshot, find_attempt
from domain.job.rows import AttemptRow
from domain.settings import Settings

MIN_DELAY_S: Final = 2.0
"""The first delay without webhooks. Each later one is twice as long, up to `max_doublings` times."""
FEW_JOBS: Final = 100
"""As many as the provider's largest plan runs at once. More would mostly wait in its queue."""
MANY_JOBS: Final = 1200
"""From here on, `max_doublings` allows the longest delay, so further jobs need not be counted."""


def deadline_of(settings: Settings, attempt: AttemptRow) -> datetime | None:
    """When an attempt's job counts as stuck unless it makes progress; None if it was not sent."""
    if attempt.submitted_at is None:
        return None
    return attempt.deadline_at or attempt.submitted_at + timedelta(seconds=settings.stuck_after_seconds)


def poll_delay_s(settings: Settings, attempt: AttemptRow, tries: int) -> float:
    """Seconds until the next poll. The first one waits for the webhook, if one is expected."""
    # A borrowed job sends its webhooks to its creator.
    has_webhooks = settings.public_url is not None and not attempt.borrowed
    first = float(settings.poll_after_seconds) if has_webhooks else MIN_DELAY_S
    return float(min(first * 2.0 ** min(tries, 20), max(first, 300.0)))


def next_poll_at(
    settings: Settings, now: datetime, attempt: AttemptRow, tries: int, *, align: bool = False
) -> datetime:
    """When to poll next: after `poll_delay_s`, or at the attempt's deadline if that comes first.

    `align` rounds down to a multiple of `MIN_DELAY_S`, so that jobs are due together and one listing answers for them.
    """
    poll_at = now + timedelta(seconds=poll_delay_s(settings, attempt, tries))
    if align:
        poll_at = datetime.fromtimestamp(poll_at.timestamp() // MIN_DELAY_S * MIN_DELAY_S, UTC)
    stuck_at = deadline_of(settings, attempt)
    return min(poll_at, stuck_at) if stuck_at is not None and stuck_at > now else poll_at


def max_doublings(jobs: int, polls_per_s: float) -> int:
    """How often the delay may double without webhooks, with `jobs` at the provider and this rate for their polls."""
    # The square makes the polls of all jobs together rarer as their number grows, which saves CPU.
    delay_s = max(MIN_DELAY_S, MIN_DELAY_S * (jobs / FEW_JOBS) ** 2, jobs / polls_per_s)
    return ceil(log2(delay_s / MIN_DELAY_S))


def was_sent(snapshot: Snapshot, provider_job_id: str | None) -> bool:
    """True if one of the job's attempts has this provider job."""
    if provider_job_id is None:
        return False
    return find_attempt(snapshot, lambda attempt: attempt.provider_job_id == provider_job_id) is not None


def was_stored(snapshot: Snapshot, provider_job_id: str | None) -> bool:
    """True if this provider job's pages are in the job's result."""

    def has_its_pages(attempt: AttemptRow) -> bool:
        return attempt.provider_job_id == provider_job_id and attempt.parsed_pages is not None

    return provider_job_id is not None and find_attempt(snapshot, has_its_pages) is not None
