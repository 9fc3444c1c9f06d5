"""The rate limits in words, for the status page."""

from collections.abc import Sequence
from dataclasses import dataclass

from domain.settings import Rate
from gateway.dashboard.words.labels import describe_rate, describe_span
from models.ratelimit.overrides import NONE
from models.ratelimit.status import LimitStatus


@dataclass(frozen=True)
class LimitView:
    """A limit formatted for display.

    Args:
        lowered: the lower limit that the provider's responses have shown, while it applies.
        usage: a sentence and a percentage for each window.
    """

    status: LimitStatus
    allowed: str
    configured: str
    lowered: str | None
    usage: Sequence[tuple[str, int]]

    @classmethod
    def from_status(cls, status: LimitStatus) -> LimitView:
        learned = status.learned
        lowered = None
        if learned is not None and learned.ceiling is not None:
            lowered = describe_rate(Rate(learned.ceiling, learned.window_s))
        return cls(
            status=status,
            allowed=describe_limit(status.in_force),
            configured=describe_limit(status.configured),
            lowered=lowered,
            usage=[_usage(rate, count) for rate, count in status.used],
        )


def describe_limit(value: str) -> str:
    """Describe a limit as it is stored: ``50/10,200/60``, a number of jobs, or ``none``."""
    if value == NONE:
        return "No limit"
    if "/" not in value:
        return f"At most {int(value):,}"
    windows = (window.split("/") for window in value.split(","))
    return " and ".join(describe_rate(Rate(int(count), int(seconds))) for count, seconds in windows)


def _usage(rate: Rate, count: int) -> tuple[str, int]:
    sentence = f"{count:,} of {rate.count:,} in the last {describe_span(rate.seconds)}"
    return sentence, min(100, count * 100 // rate.count)
