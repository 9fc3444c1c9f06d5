"""An account's limits: the configured ones combined with what was learned from 429 responses. Pure functions."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from domain.ratelimit.learning import CallHistory, Learned, learning_window_s, shows_shared_limit
from domain.ratelimit.policy import Calls, EndpointGroup, Gate, Limits, describe_rate, is_trusted
from domain.settings import Rate

SHARED: Final = "hourly"
"""The name of the limit over all groups together."""
ONE_AT_A_TIME: Final = Rate(1, 60)
POLL_SHARE_OF_READS: Final = 2 / 3
"""The rest of the read limit is left for results, bills and searches."""
POLL_SHARE_OF_ALL_CALLS: Final = 1 / 5
"""Under a limit over all groups, every poll uses a permit that an upload or a create call could have had."""
ERASURE_SHARE: Final = 1 / 2
"""A tenant's deletion leaves the rest of each limit to the other tenants' jobs."""


@dataclass(frozen=True)
class Lesson:
    """What a 429 has changed.

    Args:
        learned: the new knowledge, by group or `SHARED`.
        paused: the groups that must pause.
        refused_for_s: how long they have been refused.
    """

    learned: Mapping[str, Learned]
    paused: tuple[EndpointGroup, ...]
    refused_for_s: float


@dataclass(frozen=True)
class Account:
    """The limits that apply to the provider account.

    Args:
        limits: the configured limits, with the operator's overrides.
        learned: by group, and for `SHARED`.
    """

    limits: Limits
    learned: Mapping[str, Learned]
    published: Mapping[EndpointGroup, Rate]

    def windows(self, group: EndpointGroup, now: datetime) -> list[tuple[Rate, str]]:
        """A group's rates, each with its description."""
        windows = [(rate, describe_rate(rate)) for rate in self.limits.groups[group]]
        if (held := self.learned[group].held_rate(now)) is not None:
            windows.append((held, f"{describe_rate(held)}, reduced after HTTP 429"))
        return windows

    def shared_windows(self, now: datetime) -> tuple[Rate, ...]:
        """The rates that apply to all groups together."""
        held = self.learned[SHARED].held_rate(now)
        return self.limits.hourly if held is None else (*self.limits.hourly, held)

    def safe_rate(self, group: EndpointGroup, now: datetime) -> Rate | None:
        """The rate at which a group's calls are not expected to be refused. See `Gate`."""
        if self.learned[SHARED].is_limited:
            return ONE_AT_A_TIME
        learned = self.learned[group]
        is_explicit = group in self.limits.explicit
        trusted = is_trusted(
            group, self.limits.groups[group], self.published[group], learned.proven, explicit=is_explicit
        )
        return learned.safe_rate(now, trusted=trusted)

    def polls_per_s(self) -> float:
        """The rate that frequent polls may use."""
        return self._share_per_s(POLL_SHARE_OF_READS, POLL_SHARE_OF_ALL_CALLS)

    def erasure_calls_per_s(self) -> float:
        """The rate that the deletion of tenants may use."""
        return self._share_per_s(ERASURE_SHARE, ERASURE_SHARE)

    def _share_per_s(self, of_reads: float, of_all_calls: float) -> float:
        """The rate of reads that stays within both shares. A learned limit counts also while it is lifted as a test."""
        reads = [*self.limits.groups[EndpointGroup.READ], *self.learned[EndpointGroup.READ].limits]
        all_calls = [*self.limits.hourly, *self.learned[SHARED].limits]
        shares = ((of_reads, reads), (of_all_calls, all_calls))
        return min(share * rate.count / rate.seconds for share, rates in shares for rate in rates)

    def expects_429(self, group: EndpointGroup, now: datetime) -> bool:
        """Whether a group was refused before, and has no reduced rate now. See `Gate`."""
        learned = self.learned[group]
        return learned.refused_at is not None and learned.held_rate(now) is None

    def gate(self, group: EndpointGroup, calls: Calls, all_calls: Calls, now: datetime) -> Gate:
        """What the rates demand of a group's next call."""
        return Gate(
            calls=calls,
            windows=self.windows(group, now),
            safe_rate=self.safe_rate(group, now),
            expects_429=self.expects_429(group, now),
            all_calls=all_calls,
            hourly=self.shared_windows(now),
        )

    def learning_from_successes(self, now: datetime) -> list[str]:
        """The names of the limits about which successful calls can tell something now."""
        names: list[str] = [group for group in EndpointGroup if self.safe_rate(group, now) is not None]
        if self.learned[SHARED].ceiling is not None:
            names.append(SHARED)
        return [name for name in names if self.learned[name].held_rate(now) is None]

    def after_success(self, name: str, succeeded: int, now: datetime) -> Learned:
        """Learn that `succeeded` calls succeeded within one window of a limit."""
        return self.learned[name].after_success(succeeded, now, shortest_window_s(self.limits, name))

    def after_refusal(
        self, group: EndpointGroup, own: CallHistory, everything: CallHistory, started_at: datetime, now: datetime
    ) -> Lesson:
        """Learn from a 429, given the recent calls of its group and those of all groups."""
        shared = self.learned[SHARED]
        if not shows_shared_limit(shared, everything):
            learned = self.learned[group].after_refusal(own, started_at, now)
            return Lesson({group: learned}, (group,), own.refused_for_s)
        if shared.ceiling is None:
            shared = replace(shared, refused_at=everything.refusals_in_a_row[0].ended_at)
        # Each group's own ceiling was only its share of the traffic.
        changes = {name.value: Learned.initial(shortest_window_s(self.limits, name)) for name in EndpointGroup}
        changes[SHARED] = shared.after_refusal(everything, started_at, now)
        return Lesson(changes, tuple(EndpointGroup), everything.refused_for_s)


def shortest_window_s(limits: Limits, name: str) -> int:
    """The shortest window for which the limit of a group, or `SHARED`, is learned."""
    return learning_window_s(() if name == SHARED else limits.groups[EndpointGroup(name)])
