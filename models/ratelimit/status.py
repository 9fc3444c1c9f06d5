"""The state of the rate limits and the waiting jobs, for the API and the dashboard."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.clock import format_time_of_day
from domain.job.states import JobState
from domain.job.waiting import ACCOUNT
from domain.ratelimit.account import SHARED, Account
from domain.ratelimit.learning import Learned
from domain.ratelimit.policy import EndpointGroup, Limits, describe_rate
from domain.reach import EVERYTHING, Reach
from domain.settings import Rate
from models.db.database import reading
from models.jobs.budget_waits import needs_higher_limit
from models.jobs.queue import waiting_jobs
from models.jobs.visibility import within
from models.ratelimit.breakers import load_breaker
from models.ratelimit.learned_limits import load_account
from models.ratelimit.overrides import NAMES, NONE, format_rates, read_rows
from models.ratelimit.permits import IS_IN_PROGRESS, IS_WAITING, attempts_in_flight
from models.ratelimit.waiters import select_waiting
from models.service_tables import Permit, RateLimitState
from models.tables import Job

_GROUPS: Final = ("parse", "upload", "read")
ADMISSION: Final = "admission"
_BEFORE_SENT: Final = (JobState.RECEIVED, JobState.RESERVED, JobState.IN_DOUBT)
NEXT_PASS: Final = "Queued for the next admission pass."


class HoldUp(StrEnum):
    """What keeps a job waiting, if that is not the limit in whose queue it is."""

    KEY_REJECTED = "key_rejected"
    OUTAGE = "outage"
    PROVIDER_PAUSE = "provider_pause"
    CREDITS = "credits"
    HOURLY = "hourly"
    IN_FLIGHT = "in_flight"


@dataclass(frozen=True)
class LimitStatus:
    """The state of one limit.

    Args:
        in_force: the effective limit, such as ``50/10``.
        configured: the limit in the settings.
        set_by: the author of the override, if there is one.
        used: the number of calls in each window.
        learned: the lower limit learned from 429 responses, until a test has exceeded it.
        next_at: when the first waiting permit is due.
        hold_up: what else keeps the calls of this limit waiting.
    """

    name: str
    in_force: str
    configured: str
    set_by: str | None
    set_at: datetime | None
    used: Sequence[tuple[Rate, int]]
    under_way: int
    waiting: int
    next_at: datetime | None
    learned: Learned | None
    explanation: str
    hold_up: HoldUp | None = None


@dataclass(frozen=True)
class WaitingJob:
    """A waiting job.

    Args:
        limit: the name of a rate limit, ``admission`` (fair queue or budget), ``twin`` (a duplicate job) or ``retry``.
        at: when the job is next due. None if only a higher limit can start it.
        cause: a `HoldUp`, or else `limit`.
    """

    job_id: UUID
    limit: str
    at: datetime | None
    why: str
    cause: str


def list_waiting_jobs(
    limit: int, reach: Reach = EVERYTHING, statuses: Sequence[LimitStatus] = (), *, now: datetime, zone: ZoneInfo
) -> list[WaitingJob]:
    """List up to `limit` waiting jobs: first those waiting for a permit, then for admission, then for a duplicate or a
    retry. `statuses`, from `list_limits`, give their causes.
    """
    causes = {status.name: status.hold_up for status in statuses}
    stoppages = (HoldUp.KEY_REJECTED, HoldUp.OUTAGE)
    stoppage = next((causes[name] for name in ("upload", "parse") if causes.get(name) in stoppages), None)
    names = {NAMES[name]: name for name in _GROUPS}
    permits: Any = Permit.select(Permit.job_id, Permit.group, Permit.at, Permit.why).join(
        Job, on=(Permit.job_id == Job.job_id)
    )
    # The permit of a cancelled job stays until the scheduler's next pass.
    permits = permits.where(IS_WAITING, Job.state != JobState.CANCELLED).order_by(Permit.at, Permit.permit_id)
    jobs = waiting_jobs()
    has_reason = Job.message.is_null(False) & Job.queue_rank.is_null() & Job.state.in_(_BEFORE_SENT)
    with_permit = Permit.select(Permit.job_id).where(IS_WAITING, Permit.job_id.is_null(False))
    others = Job.select().where(has_reason, Job.job_id.not_in(with_permit)).order_by(Job.due_at, Job.job_id)
    permits, jobs, others = (within(query, reach) for query in (permits, jobs, others))
    with reading():
        found = []
        for job_id, group, at, why in permits.limit(limit).tuples():
            name = names[group]
            found.append(WaitingJob(job_id, name, at, why, causes.get(name) or name))
        for job in jobs.limit(limit - len(found)):
            cause: str = HoldUp.CREDITS if job.waits_for == ACCOUNT else ADMISSION
            next_try_at = None if needs_higher_limit(job, now, zone) else job.due_at
            found.append(WaitingJob(job.job_id, ADMISSION, next_try_at, job.message or NEXT_PASS, cause))
        for job in others.limit(limit - len(found)):
            name = "retry" if job.leader_job_id is None else "twin"
            cause = stoppage if stoppage and job.state == JobState.RESERVED else name
            found.append(WaitingJob(job.job_id, name, job.due_at, str(job.message), cause))
        return found


def list_limits(limits: Limits, now: datetime) -> list[LimitStatus]:
    """Return the state of every limit."""
    with reading():
        rows = read_rows()
        account = load_account(limits, rows)
        current = account.limits
        found = [_group_status(name, rows, limits, account, now) for name in _GROUPS]
        hourly = _hourly_status(rows[SHARED], limits, account, now)
        in_flight = _in_flight_status(rows["in_flight"], limits, current, now)
    return [
        *found,
        replace(hourly, waiting=_count_held_up(found, HoldUp.HOURLY)),
        replace(in_flight, waiting=_count_held_up(found, HoldUp.IN_FLIGHT)),
    ]


def _count_held_up(groups: Sequence[LimitStatus], hold_up: HoldUp) -> int:
    """A limit on all calls has no queue of its own. The calls that it holds up wait in those of their groups."""
    return sum(group.waiting for group in groups if group.hold_up is hold_up)


def _group_status(
    name: str, rows: dict[str, RateLimitState], limits: Limits, account: Account, now: datetime
) -> LimitStatus:
    group = EndpointGroup(NAMES[name])
    row, windows = rows[group], account.limits.groups[group]
    learned = _lower_limit(account.learned[group], windows)
    rates = dict.fromkeys(rate for rate, _ in account.windows(group, now))
    used = [(rate, _count_calls(rate, group, now)) for rate in rates]
    waiting = select_waiting(group)
    first = waiting.limit(1).get_or_none()
    return LimitStatus(
        name,
        format_rates(windows),
        format_rates(limits.groups[group]),
        row.changed_by if row.override is not None else None,
        row.changed_at if row.override is not None else None,
        used,
        Permit.select().where(Permit.group == group, IS_IN_PROGRESS).count(),
        waiting.count(),
        None if first is None else first.at,
        learned,
        _explain(row, windows, learned, first, now, limits.zone),
        _hold_up(group, row, account, now),
    )


def _hold_up(group: EndpointGroup, row: RateLimitState, account: Account, now: datetime) -> HoldUp | None:
    breaker = load_breaker(row)
    if breaker.is_open:
        return HoldUp.KEY_REJECTED if breaker.is_key_rejected else HoldUp.OUTAGE
    if row.paused_until is not None and row.paused_until > now:
        return HoldUp.PROVIDER_PAUSE
    if any(_count_calls(rate, None, now) >= rate.count for rate in account.shared_windows(now)):
        return HoldUp.HOURLY
    in_flight = account.limits.in_flight
    if group is EndpointGroup.CREATE and in_flight is not None and attempts_in_flight(now) >= in_flight:
        return HoldUp.IN_FLIGHT
    return None


def _lower_limit(learned: Learned, windows: Sequence[Rate]) -> Learned | None:
    """`learned`, if it has a limit that is lower than the configured one."""
    if learned.ceiling is None or not learned.is_limited:
        return None
    is_covered = any(rate.seconds >= learned.window_s and rate.count <= learned.ceiling for rate in windows)
    return None if is_covered else learned


def _explain_learned(learned: Learned, now: datetime, zone: ZoneInfo) -> str:
    assert learned.cut_at is not None
    cut_at = format_time_of_day(learned.cut_at, zone)
    limit = f"{learned.ceiling} per {learned.window_s} s, learned from HTTP 429 at {cut_at}"
    if learned.held_rate(now) is None:
        return f"testing for a limit above {limit}"
    assert learned.retest_at is not None
    return f"reduced to {limit}; next test for a higher limit at {format_time_of_day(learned.retest_at, zone)}"


def _explain(
    row: RateLimitState,
    windows: Sequence[Rate],
    learned: Learned | None,
    first: Permit | None,
    now: datetime,
    zone: ZoneInfo,
) -> str:
    text = " and ".join(describe_rate(rate) for rate in windows)
    if learned is not None:
        text = f"{_explain_learned(learned, now, zone)}; configured: {text}"
    if row.broken_at is not None and row.probe_at is not None:
        probe = "testing now" if row.probe_at <= now else f"next test at {format_time_of_day(row.probe_at, zone)}"
        since = format_time_of_day(row.broken_at, zone)
        text += f"; circuit breaker open since {since} ({probe}): {str(row.broken_why).rstrip('.')}"
    if row.paused_until is not None and row.paused_until > now:
        text += f"; paused until {format_time_of_day(row.paused_until, zone)} at the provider's request"
    if first is not None:
        text += f"; next permit at {format_time_of_day(first.at, zone)}" + (f" ({first.why})" if first.why else "")
    return text


def _count_calls(rate: Rate, group: EndpointGroup | None, now: datetime) -> int:
    calls = Permit.used_at.is_null(False) & (
        Permit.done_at.is_null() | (Permit.done_at > now - timedelta(seconds=rate.seconds))
    )
    if group is not None:
        calls &= Permit.group == group
    return int(Permit.select().where(calls).count())


def _hourly_status(row: RateLimitState, limits: Limits, account: Account, now: datetime) -> LimitStatus:
    current = account.limits.hourly
    learned = _lower_limit(account.learned[SHARED], current)
    used = [(rate, _count_calls(rate, None, now)) for rate in dict.fromkeys(account.shared_windows(now))]
    parts = [] if learned is None else [_explain_learned(learned, now, limits.zone)]
    if used:
        parts.append(" and ".join(f"{count} of {describe_rate(rate)} used" for rate, count in used))
    if any(count >= rate.count for rate, count in used):
        parts.append("limit reached")
    explanation = "; ".join(parts) or "no combined limit across routes"
    status = _global_status(SHARED, row, format_rates(current), format_rates(limits.hourly), used, explanation)
    return replace(status, learned=learned)


def _in_flight_status(row: RateLimitState, limits: Limits, current: Limits, now: datetime) -> LimitStatus:
    at_provider, maximum = attempts_in_flight(now), current.in_flight
    explanation = f"{at_provider} running at the provider, " + ("no limit" if maximum is None else f"maximum {maximum}")
    if maximum is not None and at_provider >= maximum:
        explanation += "; limit reached"
    shown = (NONE if maximum is None else str(maximum), NONE if limits.in_flight is None else str(limits.in_flight))
    return _global_status("in_flight", row, *shown, [], explanation)


def _global_status(
    name: str, row: RateLimitState, current: str, configured: str, used: Sequence[tuple[Rate, int]], explanation: str
) -> LimitStatus:
    is_set = row.override is not None
    set_by, set_at = (row.changed_by, row.changed_at) if is_set else (None, None)
    return LimitStatus(name, current, configured, set_by, set_at, used, 0, 0, None, None, explanation)
