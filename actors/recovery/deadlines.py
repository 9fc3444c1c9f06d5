"""Reschedules the polls of a provider job that has not ended, and extends its deadline.

A job gets `PARSEGATE_STUCK_AFTER_SECONDS` from its submission. Small plans run a few jobs at once and queue the rest,
so that period restarts for a pending job whenever a job ahead of it makes progress. A running job gets its own timeout.
"""

from datetime import datetime, timedelta
from typing import Final

from actors.context import Context, log
from actors.results.settlement import provider_for
from domain.errors import Misconfigured, ProviderBusy, ProviderRejected, Transient
from domain.job.polling import (
    MIN_DELAY_S,
    aligned_poll_at,
    deadline_of,
    next_poll_at,
    poll_delay_s,
    scarce_poll_at,
    tries_at,
    uses_scarce_polls,
)
from domain.job.provider_options import to_provider_options
from domain.job.states import AttemptState
from llamaparse.provider import JobStatus, ProviderJob
from models.jobs import attempts, records
from models.jobs.attempts import last_progress_before
from models.tables import Attempt, Job

PAGES_PER_PERIOD: Final = 100
"""A running job gets one `PARSEGATE_STUCK_AFTER_SECONDS` per this many pages, and at least one."""
DEFAULT_BASE_TIMEOUT_S: Final = 1800
"""The provider's documented default for `processing_control.timeouts.base_in_seconds`."""
TIMEOUT_GRACE_S: Final = 300
"""Time for the provider to enforce a requested timeout itself."""
MAX_PERIODS_BEHIND_OTHERS: Final = 12
"""Other clients' jobs extend a pending job's wait to at most this many `PARSEGATE_STUCK_AFTER_SECONDS`."""
OPERATOR_WAIT: Final = timedelta(days=30)
"""How long a job that may be paid for waits for an operator, for example to restore the key that it was sent with."""


def is_overdue(context: Context, attempt: Attempt, margin_s: float = 0.0) -> bool:
    """True if an attempt's deadline passed at least `margin_s` seconds ago."""
    deadline = deadline_of(context.settings, attempt)
    return deadline is not None and context.clock() >= deadline + timedelta(seconds=margin_s)


def schedule_poll(
    context: Context, job: Job, attempt: Attempt, message: str | None, *, due_at: datetime | None = None
) -> None:
    """Schedule the attempt's next poll: at `due_at`, or after a backoff. `message` says what has gone wrong."""
    if attempt.state != AttemptState.SENT:
        return  # A webhook triggered this poll. The in-doubt search has its own schedule.
    if job.due_at is None:
        if attempt.due_at is not None:
            attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries), tries=attempt.tries + 1)
        return
    settings = context.settings
    now = context.clock()
    awaits_result_by_poll = settings.public_url is None and message is None and due_at is None
    backoff_s = poll_delay_s(settings, attempt, job.tries + 1)
    if awaits_result_by_poll and uses_scarce_polls(settings):
        poll_at = scarce_poll_at(settings, now, attempt, context.max_poll_delay_s())
        records.postpone_with_tries(job, poll_at, tries_at(max(MIN_DELAY_S, (poll_at - now).total_seconds())))
    elif awaits_result_by_poll and backoff_s > (delay_s := context.max_poll_delay_s()):
        # `tries` stops growing too, or a single failed poll of a long job would be retried after minutes.
        records.postpone_with_tries(job, aligned_poll_at(settings, now, attempt, delay_s), tries_at(delay_s))
    else:
        records.postpone(job, due_at or next_poll_at(settings, now, attempt, job.tries + 1), message=message)


def running_timeout_s(job: Job, stuck_after_s: int, page_limit: int | None = None) -> float:
    """How long a job may run at the provider, in seconds: by its size, and at least as long as it asked for."""
    pages = page_limit or job.pages or 1
    by_size = stuck_after_s * max(1.0, pages / PAGES_PER_PERIOD)
    control = to_provider_options(job.options).get("processing_control")
    timeouts = control.get("timeouts") if isinstance(control, dict) else None
    if not isinstance(timeouts, dict):
        return by_size
    # Jobs stored by earlier versions have options that were not validated.
    valid = {name: value for name, value in timeouts.items() if isinstance(value, int | float) and 0 <= value <= 86_400}
    if not valid:
        return by_size
    base_s = valid.get("base_in_seconds", DEFAULT_BASE_TIMEOUT_S)
    return max(by_size, base_s + valid.get("extra_time_per_page_in_seconds", 0) * pages + TIMEOUT_GRACE_S)


def start_timeout(context: Context, job: Job, attempt: Attempt, status: JobStatus) -> None:
    """Start a job's own timeout when it is first seen running. Updates `attempt`."""
    if status is JobStatus.RUNNING and attempt.started_at is None and attempt.cancel_requested_at is None:
        deadline = context.after(running_timeout_s(job, context.settings.stuck_after_seconds, attempt.page_limit))
        attempts.set_attempt(attempt, started_at=context.clock(), deadline_at=deadline)


def extend_if_queued(context: Context, attempt: Attempt, provider_job: ProviderJob) -> None:
    """Extend an overdue pending job's deadline if jobs ahead of it are making progress. May raise `ProviderBusy`."""
    is_pending = provider_job.status is JobStatus.PENDING and attempt.cancel_requested_at is None
    if not is_pending or not is_overdue(context, attempt):
        return
    now = context.clock()
    period = _period(context)
    progress_at = last_progress_before(attempt, since=now - period, now=now)
    progress_at = progress_at or _listed_progress(context, attempt, provider_job)
    if progress_at is not None and progress_at + period > now:
        attempts.set_attempt(attempt, deadline_at=progress_at + period)


def _listed_progress(context: Context, attempt: Attempt, provider_job: ProviderJob) -> datetime | None:
    """When an earlier job in the provider's list last made progress: other clients share the plan's queue."""
    assert attempt.submitted_at is not None, "it is overdue"
    provider = provider_for(context, attempt)
    now = context.clock()
    if provider is None or now >= attempt.submitted_at + MAX_PERIODS_BEHIND_OTHERS * _period(context):
        return None
    try:
        idle = provider.time_since_progress(provider_job, now)
    except ProviderBusy:
        raise
    except (Transient, Misconfigured, ProviderRejected) as error:
        log.warning("could not list the provider's running jobs", job_id=str(attempt.job_id), reason=error.reason)
        return None
    return None if idle is None else now - idle


def _period(context: Context) -> timedelta:
    return timedelta(seconds=context.settings.stuck_after_seconds)
