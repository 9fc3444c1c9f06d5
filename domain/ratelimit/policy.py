"""Rate-limit policy: when the next call may start, and what to learn from a 429. Pure functions.

A call reaches the provider at an unknown moment between its start and the end of its response. A window of `count`
calls in `seconds` therefore has room only while the calls in progress, plus those that ended less than `seconds` ago,
number fewer than `count`. The provider then never sees more, whatever the network delay. The one exception is a live
process that stays silent for longer than `PERMIT_LEASE`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Final, Protocol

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
STABLE_WINDOWS: Final = 12
"""How many windows a learned limit is kept before a higher one is tried."""
MAX_LEARNING_WINDOW_S: Final = 10
"""The length of the provider's own window."""
DEFAULT_PAUSE_S: Final = 1.0
"""The pause after a 429 without `Retry-After`."""
MAX_PAUSE_S: Final = 3600.0
"""The longest `Retry-After` that is obeyed."""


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
    """

    groups: dict[EndpointGroup, tuple[Rate, ...]]
    hourly: tuple[Rate, ...] = ()
    in_flight: int | None = None
    explicit: frozenset[EndpointGroup] = frozenset()

    @property
    def longest_window(self) -> timedelta:
        rates = [*self.hourly, *(rate for windows in self.groups.values() for rate in windows)]
        return timedelta(seconds=max(rate.seconds for rate in rates))


def configured_limits(settings: Settings) -> Limits:
    groups = {group: getattr(settings, field) for group, field in _FIELDS.items()}
    explicit = {group for group, field in _FIELDS.items() if field in settings.model_fields_set}
    return Limits(groups, settings.hourly_limit or (), settings.max_in_flight, frozenset(explicit))


class Calls(Protocol):
    """The calls that count against a window.

    Attributes:
        in_progress: calls that have started and not ended.
        stalled: those that have been in progress for longer than `STALLED_AFTER`.
        ahead: unused permits that were scheduled before this one.
        typical_duration: used only to estimate future times, never to grant a permit.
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
        paused_until: the end of a pause that the provider requested.
        breaker_opening: the next probe, if the circuit breaker is open.
        all_calls: the calls of all groups, for `hourly`.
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


def probe_concurrency(safe_rate: Rate) -> int:
    """How many calls may be in progress above the rate that is known to be safe."""
    return max(MIN_PROBE_CONCURRENCY, safe_rate.count // SAFE_CALLS_PER_PROBE)


def _probe_opens_at(gate: Gate, safe_rate: Rate, now: datetime) -> datetime | None:
    free_at, concurrency, calls = _window_opens_at(safe_rate, gate.calls, now), probe_concurrency(safe_rate), gate.calls
    if free_at is None or free_at <= now:
        return None
    # A caller may overtake permits whose messages have not arrived yet, or the slowest would set the rate. The windows
    # still reserve room for them. Stalled calls may never end, so they count only against the windows.
    if calls.in_progress - calls.stalled < concurrency:
        return None
    return min(free_at, now + calls.typical_duration * max(1, (calls.ahead + calls.in_progress) // concurrency))


def spacing(gate: Gate) -> timedelta:
    """The minimum gap between scheduled permits, well below what the windows require."""
    allowed = [timedelta(seconds=rate.seconds) / rate.count / 4 for rate, _ in gate.windows]
    return min([MAX_SPACING, *allowed])


def describe_rate(rate: Rate) -> str:
    """``50 per 10 s``."""
    return f"{rate.count} per {rate.seconds} s"


def learning_window_s(windows: Sequence[Rate]) -> int:
    """The window length for which a group's limit is learned."""
    return min(MAX_LEARNING_WINDOW_S, *(rate.seconds for rate in windows)) if windows else MAX_LEARNING_WINDOW_S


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


@dataclass(frozen=True)
class Learned:
    """What the provider's responses have shown about a group's real limit.

    Args:
        ceiling: the calls per window that succeeded before the last 429, or None if there was no 429.
        cut_at: the time of that 429.
        proven: the most calls that have succeeded in one window since, including those in progress at the time.
    """

    ceiling: int | None
    cut_at: datetime | None
    proven: int
    window_s: int

    @classmethod
    def initial(cls, window_s: int) -> Learned:
        return cls(None, None, INITIAL_SAFE_COUNT, window_s)

    def reduced_rate(self, now: datetime) -> Rate | None:
        """The rate to keep after a 429, or None if there was none.

        It starts at half the proven rate, recovers within one window, stays there for `STABLE_WINDOWS`, and then grows
        exponentially. A large overshoot costs no more 429s than a small one (see `probe_concurrency`), and fast growth
        soon corrects a ceiling that was learned too low.
        """
        if self.ceiling is None or self.cut_at is None:
            return None
        level = max(self.ceiling, self.proven)
        windows = max((now - self.cut_at) / timedelta(seconds=self.window_s), 0.0)
        if windows < 1:
            return Rate(max(1, int(level * (1 + windows) / 2)), self.window_s)
        steps = min(max(0, int(windows) - STABLE_WINDOWS), 20)
        return Rate(level + max(1, level // 10) * (2**steps - 1), self.window_s)

    def safe_rate(self, *, trusted: bool) -> Rate | None:
        """The rate known to be safe, or None if the configured limit is trusted and has never drawn a 429."""
        if self.ceiling is None and trusted:
            return None
        return Rate(max(1, self.proven), self.window_s)

    def after_refusal(self, succeeded: int, started_at: datetime, now: datetime) -> Learned:
        """Learn from a 429 for a call that began at `started_at`. Calls that were in progress together count once."""
        if self.cut_at is not None and started_at <= self.cut_at:
            return self
        ceiling = max(1, succeeded)
        return Learned(ceiling, now, ceiling, self.window_s)

    def after_success(self, succeeded: int) -> Learned:
        """Learn that `succeeded` calls succeeded within one window."""
        return replace(self, proven=max(self.proven, succeeded))


def pause_s(retry_after_s: float | None) -> float:
    """How long to pause a group after a 429, in seconds."""
    if retry_after_s is None:
        return DEFAULT_PAUSE_S
    return min(max(retry_after_s, 0.0), MAX_PAUSE_S)
