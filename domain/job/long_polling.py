"""Rules for long polls: requests that the provider holds until a job ends. They replace webhooks for a few new jobs."""

from datetime import datetime, timedelta
from typing import Final

from domain.job.polling import by_deadline
from domain.job.rows import AttemptRow
from domain.settings import Rate, Settings

MAX_LONG_POLLS: Final = 5
"""For each process. More jobs share a listing, which takes fewer calls."""
MAX_HOLD_S: Final = 25.0
"""As in the provider's SDK, and less than the client's read timeout."""
MIN_HOLD_S: Final = 5.0
"""A shorter one would save no polls."""
MAX_JOB_AGE: Final = timedelta(minutes=1)
"""As in the provider's SDK. Beside a longer parse, the wait for a poll hardly matters."""
ANSWER_MARGIN_S: Final = 3.0
"""The scheduler polls this long after a hold should have ended, in case its answer or its process was lost."""
CALLS_PER_JOB: Final = 4
"""The upload, the create call, one long poll and the fetch. So five jobs fit into the free plan's 20 calls."""


def next_hold_s(now: datetime, attempt: AttemptRow) -> float | None:
    """How long the provider should hold a request for this attempt's job, or None if the job is too old for one."""
    remaining_s = ((attempt.submitted_at or now) + MAX_JOB_AGE - now).total_seconds()
    return min(remaining_s, MAX_HOLD_S) if remaining_s >= MIN_HOLD_S else None


def poll_after_hold_at(settings: Settings, now: datetime, attempt: AttemptRow, hold_s: float) -> datetime:
    """When the scheduler polls a job whose request is held from now on."""
    return by_deadline(settings, now, attempt, now + timedelta(seconds=hold_s + ANSWER_MARGIN_S))


def was_cut_short(elapsed_s: float, hold_s: float) -> bool:
    """Whether an answer without news came so early that asking again and again would waste calls."""
    return elapsed_s < hold_s / 2


def can_spare_a_call(rate: Rate, calls: int, jobs: int) -> bool:
    """Whether a limit over all calls has room for a long poll without delaying an upload or a result.

    Args:
        calls: those that count against its window now.
        jobs: those that are at the provider, or about to be sent. Each needs at least one more call.
    """
    return jobs * CALLS_PER_JOB <= rate.count and calls + jobs < rate.count
