"""Rules for polling: which provider jobs a job knows, when one is polled next, and when it counts as stuck."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from math import ceil, log2
from typing import Final

from domain.job.change import Snapshot, find_attempt
from domain.job.rows import AttemptRow
from domain.settings import Settings

MIN_DELAY_S: Final = 2.0
"""The first delay without webhooks. Each later one is twice as long, up to `max_poll_delay_s`."""
SMALL_FOLDER_JOBS: Final = range(2, 6)
"""So few can finish within one minute of the free plan's 20 calls, unless polls use those up. A lone job has enough."""
SMALL_FOLDER_DELAY_S: Final = 3.0
"""Their delay on every plan, because only a 429 reveals the free one. A result waits half as long on average."""
MIN_SCARCE_INTERVAL_S: Final = 4.0
"""Under a limit over all calls. Five jobs leave five of the free plan's 20 calls for polls, which then cover 16 s."""
MAX_SCARCE_INTERVAL_S: Final = 256.0
"""The last doubling within the five minutes that any backoff may reach."""
SHORT_JOB_S: Final = 12.0
"""The age at which that interval first doubles."""
SCARCE_INTERVAL_PER_AGE: Final = 1 / 3
"""It then grows up to this share of a job's age, so it doubles after 48 s, 96 s and so on."""
MIN_GAP_S: Final = 1.0
"""A poll that follows the create call or another poll more closely is unlikely to find anything new."""
FEW_JOBS: Final = 100
"""As many as the provider's largest plan runs at once. More would mostly wait in its queue."""
MANY_JOBS: Final = 1200
"""From here on, `max_poll_delay_s` allows the longest delay, so further jobs need not be counted."""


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


def next_poll_at(settings: Settings, now: datetime, attempt: AttemptRow, tries: int) -> datetime:
    """When to poll next: after `poll_delay_s`, or at the attempt's deadline if that comes first."""
    return by_deadline(settings, now, attempt, now + timedelta(seconds=poll_delay_s(settings, attempt, tries)))


def aligned_poll_at(settings: Settings, now: datetime, attempt: AttemptRow, delay_s: float) -> datetime:
    """Like `next_poll_at`, but rounded down, so that jobs are due together and one listing answers for them."""
    step_s = SMALL_FOLDER_DELAY_S if delay_s == SMALL_FOLDER_DELAY_S else MIN_DELAY_S
    poll_at = datetime.fromtimestamp((now.timestamp() + delay_s) // step_s * step_s, UTC)
    return by_deadline(settings, now, attempt, poll_at)


def uses_scarce_polls(settings: Settings) -> bool:
    """True under a limit over all calls that can sustain `scarce_poll_at`. Under a lower one, every delay doubles."""
    if not settings.hourly_limit:
        return False
    return all(rate.seconds / rate.count <= MIN_SCARCE_INTERVAL_S for rate in settings.hourly_limit)


def scarce_poll_at(settings: Settings, now: datetime, attempt: AttemptRow, max_delay_s: float) -> datetime:
    """When to poll without webhooks under a limit over all calls: at the next multiple of a growing interval.

    Each interval divides the longer ones, so older jobs are due together with newer ones and share their listing.
    """
    age_s = (now - (attempt.submitted_at or now)).total_seconds()
    by_age_s = MIN_SCARCE_INTERVAL_S
    if age_s >= SHORT_JOB_S:
        by_age_s = max(2 * MIN_SCARCE_INTERVAL_S, age_s * SCARCE_INTERVAL_PER_AGE)
    interval_s = min(2.0 ** int(log2(by_age_s)), max_delay_s, MAX_SCARCE_INTERVAL_S)
    poll_at = datetime.fromtimestamp(ceil((now.timestamp() + MIN_GAP_S) / interval_s) * interval_s, UTC)
    return by_deadline(settings, now, attempt, poll_at)


def first_poll_at(settings: Settings, now: datetime, attempt: AttemptRow, max_delay_s: Callable[[], float]) -> datetime:
    """When to poll a new provider job. `max_delay_s` reads `max_poll_delay_s`, and is called only if that is needed."""
    if settings.public_url is not None:
        return next_poll_at(settings, now, attempt, 0)
    if uses_scarce_polls(settings):
        return scarce_poll_at(settings, now, attempt, max_delay_s())
    if settings.hourly_limit:
        return next_poll_at(settings, now, attempt, 0)  # Later polls are rare, so the first is not hurried.
    return aligned_poll_at(settings, now, attempt, MIN_DELAY_S)


def by_deadline(settings: Settings, now: datetime, attempt: AttemptRow, poll_at: datetime) -> datetime:
    """`poll_at`, or the attempt's deadline if that is still ahead and comes first."""
    stuck_at = deadline_of(settings, attempt)
    return min(poll_at, stuck_at) if stuck_at is not None and stuck_at > now else poll_at


def max_poll_delay_s(jobs: int, polls_per_s: float) -> float:
    """The delay at which the doubling stops without webhooks, with `jobs` at the provider and this rate for polls."""
    # The square makes the polls of all jobs together rarer as their number grows, which saves CPU.
    delay_s = max(MIN_DELAY_S, MIN_DELAY_S * (jobs / FEW_JOBS) ** 2, max(jobs, 1) / polls_per_s)
    if jobs in SMALL_FOLDER_JOBS and delay_s <= SMALL_FOLDER_DELAY_S:
        return SMALL_FOLDER_DELAY_S
    return MIN_DELAY_S * 2.0 ** ceil(log2(delay_s / MIN_DELAY_S))


def tries_at(delay_s: float) -> int:
    """The `tries` of a job without webhooks whose delay has grown to `delay_s`."""
    return int(log2(delay_s / MIN_DELAY_S))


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
