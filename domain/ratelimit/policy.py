"""Rate-limit policy: when the next call may start. Pure functions.

A call reaches the provider at an unknown moment between its start and the end of its response. A window of `count`
calls in `seconds` therefore has room only while the calls in progress, plus those that ended less than `seconds` ago,
number fewer than `count`. The provider then never sees more, whatever the network delay. The one exception is a live
process that stays silent for longer than `PERMIT_LEASE`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from math import ceil
from typing import Final, Protocol
from zoneinfo import ZoneInfo

from domain.settings import Rate, Settings

MAX_SPACING: Final = timedelta(milliseconds=5)
"""The gap between scheduled permits, so that waiting jobs do not all wake at once. High rates use a smaller one."""
INITIAL_SAFE_COUNT: Final = 10
"""Calls per window that are assumed safe while the provider's limit is unknown."""
MIN_PROBE_CONCURRENCY: Final = 3
STALLED_AFTER: Final = timedelta(seconds=20)
SAFE_CALLS_PER_PROBE: Final = 16
"""Above the rate known to be safe, one call may be in progress per 16 safe ones, and at least three.

This bounds the 429s that a wrong limit causes, and still finds a high limit quickly.
"""


class EndpointGroup(StrEnum):
    """A group of provider endpoints that share a rate limit."""

    UPLOAD = "upload"
    CREATE = "create"
    READ = "read"


class CallOutcome(StrEnum):
    """How a call ended, for the limiter and the circuit breakers.

    `busy` is a 429, `failed` a transient error, and `refused` a rejected API key. `unknown` says nothing about the
    provider. Any other response is `ok`.
    """

    OK = "ok"
    BUSY = "busy"
    FAILED = "failed"
    REFUSED = "refused"
    UNKNOWN = "unknown"


_UTC: Final = ZoneInfo("UTC")
_FIELDS: Final = {
    EndpointGroup.UPLOAD: "upload_limit",
    EndpointGroup.CREATE: "parse_limit",
    EndpointGroup.READ: "read_limit",
}
PUBLISHED: Final[dict[EndpointGroup, Rate]] = {
    group: Settings.model_fields[field].default[0] for group, field in _FIELDS.items()
}
"""The provider's published limits, which are also the default settings. An account may have less."""

ABANDONED_AFTER: Final = {
    EndpointGroup.UPLOAD: timedelta(seconds=930),
    EndpointGroup.CREATE: timedelta(seconds=90),
    EndpointGroup.READ: timedelta(seconds=330),
}
"""After this long a call has certainly ended: the client's deadline plus a margin."""
PERMIT_LEASE: Final = timedelta(seconds=15)
"""How long a call counts as in progress after its process last renewed the lease."""
RENEW_INTERVAL_S: Final = 3.0
"""A fifth of the lease, so that several renewals may fail before it expires."""


@dataclass(frozen=True)
class Limits:
    """The rate limits. Each may have several windows.

    Args:
        hourly: applies to all groups together.
        in_flight: the maximum number of attempts at the provider at once, or None for no limit.
        explicit: the groups whose limit was set by an operator instead of by default.
        zone: the time zone of the messages about them.
    """

    groups: dict[EndpointGroup, tuple[Rate, ...]]
    hourly: tuple[Rate, ...] = ()
    in_flight: int | None = None
    explicit: frozenset[EndpointGroup] = frozenset()
    zone: ZoneInfo = _UTC

    @property
    def longest_window(self) -> timedelta:
        rates = [*self.hourly, *(rate for windows in self.groups.values() for rate in windows)]
        return timedelta(seconds=max(rate.seconds for rate in rates))


def configured_limits(settings: Settings) -> Limits:
    groups = {group: getattr(settings, field) for group, field in _FIELDS.items()}
    explicit = {group for group, field in _FIELDS.items() if field in settings.model_fields_set}
    return Limits(
        groups, settings.hourly_limit or (), settings.max_in_flight, frozenset(explicit), settings.budget_timezone
    )


class Calls(Protocol):
    """The calls that count against a window.

    Attributes:
        in_progress: calls that have started and not ended.
        stalled: those that have been in progress for longer than `STALLED_AFTER`.
        ahead: unused permits that were scheduled before this one.
        typical_duration: used to estimate future times and to size a probe. The windows do not depend on it.
    """

    @property
    def in_progress(self) -> int: ...

    @property
    def stalled(self) -> int: ...

    @property
    def ahead(self) -> int: ...

    @property
    def typical_duration(self) -> timedelta: ...

    def ended_at(self, rank: int) -> datetime | None:
        """When the `rank`-th latest call ended, counting from 1, or None if there were fewer calls."""

    def scheduled_at(self, rank: int) -> datetime:
        """When the `rank`-th latest of the permits ahead is due, counting from 1."""


@dataclass(frozen=True)
class Opening:
    """When a call may start, and the reason for any wait."""

    at: datetime
    why: str = ""

    def later(self, at: datetime | None, why: str) -> Opening:
        return Opening(at, why) if at is not None and at > self.at else self


@dataclass(frozen=True)
class Gate:
    """Everything that constrains the next call on a group.

    Args:
        windows: each rate with its description.
        safe_rate: above this rate only a few calls may run at once. None if the configured limit is trusted.
        expects_429: a 429 is being confirmed, or a learned limit tested, so even fewer may.
        paused_until: the end of a pause that the provider requested.
        breaker_opening: the next probe, if the circuit breaker is open.
        all_calls: the calls of all groups, for `hourly`.
        hourly: the rates that apply to all groups together, configured or learned.
        in_flight_remaining: how many more attempts may be at the provider, or None for no limit.
    """

    calls: Calls
    windows: Sequence[tuple[Rate, str]]
    safe_rate: Rate | None = None
    paused_until: datetime | None = None
    breaker_opening: Opening | None = None
    all_calls: Calls | None = None
    hourly: Sequence[Rate] = ()
    in_flight_remaining: int | None = None
    expects_429: bool = False


def opens_at(gate: Gate, now: datetime) -> Opening:
    """Return when the next call may start. It may start now if and only if that time is not after `now`.

    A later time is an estimate, because the calls in progress have not ended yet.
    """
    opening = Opening(now).later(gate.paused_until, "the provider requested a pause")
    if gate.breaker_opening is not None:
        opening = opening.later(gate.breaker_opening.at, gate.breaker_opening.why)
    ahead = gate.calls.ahead
    if ahead:
        opening = opening.later(gate.calls.scheduled_at(1) + spacing(gate), "other jobs are ahead")
    for rate, why in gate.windows:
        opening = opening.later(_window_opens_at(rate, gate.calls, now), why)
    if gate.all_calls is not None:
        for rate in gate.hourly:
            opening = opening.later(
                _window_opens_at(rate, gate.all_calls, now), f"{describe_rate(rate)} across all routes"
            )
    if gate.safe_rate is not None:
        opening = opening.later(
            _probe_opens_at(gate, gate.safe_rate, now), f"probing for a limit above {describe_rate(gate.safe_rate)}"
        )
    if gate.in_flight_remaining is not None and gate.in_flight_remaining <= ahead:
        behind = ahead - gate.in_flight_remaining + 1
        opening = opening.later(now + timedelta(seconds=1.0) + behind * spacing(gate), "too many jobs are in flight")
    if gate.breaker_opening is not None and opening.at > now:
        return Opening(opening.at, gate.breaker_opening.why)  # The jobs that are ahead wait for the same reason.
    return opening


def _window_opens_at(rate: Rate, calls: Calls, now: datetime) -> datetime | None:
    """When the call `rate.count` places before the next one leaves the window, or None if there is no such call."""
    if rate.count <= calls.ahead:
        ended_at: datetime | None = max(now, calls.scheduled_at(rate.count)) + calls.typical_duration
    elif rate.count <= calls.ahead + calls.in_progress:
        ended_at = now + calls.typical_duration
    else:
        ended_at = calls.ended_at(rate.count - calls.ahead - calls.in_progress)
    return None if ended_at is None else ended_at + timedelta(seconds=rate.seconds)


def probe_concurrency(safe_rate: Rate, call_duration: timedelta = timedelta(), *, expects_429: bool) -> int:
    """How many calls may be in progress above the rate that is known to be safe.

    However long calls take, it is enough for twice that rate. Otherwise slow calls could never find a higher one.
    """
    for_twice_the_rate = ceil(2 * safe_rate.count * call_duration.total_seconds() / safe_rate.seconds)
    # Only a 429 makes the rate lower than the initial one, and three more would be a large share of such a limit.
    minimum = 1 if expects_429 or safe_rate.count < INITIAL_SAFE_COUNT else MIN_PROBE_CONCURRENCY
    return max(minimum, safe_rate.count // SAFE_CALLS_PER_PROBE, for_twice_the_rate)


def _probe_opens_at(gate: Gate, safe_rate: Rate, now: datetime) -> datetime | None:
    calls = gate.calls
    # A caller may overtake permits whose messages have not arrived yet, or the slowest would set the rate. The windows
    # still reserve room for them. Stalled calls may never end, so they count only against the windows.
    active = calls.in_progress - calls.stalled
    if active < probe_concurrency(safe_rate, expects_429=gate.expects_429):
        return None
    free_at = _window_opens_at(safe_rate, calls, now)
    if free_at is None or free_at <= now:
        return None
    concurrency = probe_concurrency(safe_rate, calls.typical_duration, expects_429=gate.expects_429)
    if active < concurrency:
        return None
    return min(free_at, now + calls.typical_duration * max(1, (calls.ahead + calls.in_progress) // concurrency))


def spacing(gate: Gate) -> timedelta:
    """The minimum gap between scheduled permits, well below what the windows require."""
    allowed = [timedelta(seconds=rate.seconds) / rate.count / 4 for rate, _ in gate.windows]
    return min([MAX_SPACING, *allowed])


def describe_rate(rate: Rate) -> str:
    """Format a rate, as in ``50 per 10 s``."""
    return f"{rate.count} per {rate.seconds} s"


def is_trusted(group: EndpointGroup, windows: Sequence[Rate], published: Rate, proven: int, *, explicit: bool) -> bool:
    """True if the limit needs no probing, because it does not exceed the published one.

    The create limit must also have been set explicitly, or reached once. Some accounts, such as those on the free plan,
    get less than the published limit, and a full burst would draw as many 429s.
    """
    if group is EndpointGroup.CREATE and not explicit and proven < min(rate.count for rate in windows):
        return False
    return any(
        rate.count <= published.count and rate.count * published.seconds <= published.count * rate.seconds
        for rate in windows
    )
