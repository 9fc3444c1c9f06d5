"""Processes that learn a provider's rate limit, on a virtual clock."""

from datetime import UTC, datetime, timedelta
from uuid import uuid4

from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from domain.settings import Rate, Settings
from llamaparse.simulator.provider.rate_limit import LIMITERS
from llamaparse.simulator.settings import Limit
from models.ratelimit.limiter import Granted, RateLimiter
from models.ratelimit.status import list_limits

START = datetime(2026, 11, 24, 12, tzinfo=UTC)
DEFAULTS = configured_limits(Settings())


class Installation:
    """Three processes that take turns calling a provider with one limit, on a virtual clock."""

    def __init__(self, limit, algorithm="sliding"):
        self.now = START
        self.provider = LIMITERS[algorithm](Limit.parse(limit), lambda: self.seconds)
        self.outcomes = []
        self.restart()

    @property
    def seconds(self):
        return (self.now - START).total_seconds()

    def restart(self):
        self.limiters = [RateLimiter(DEFAULTS, lambda: self.now) for _ in range(3)]

    def call_until(self, seconds, groups=(EndpointGroup.CREATE,)):
        """Return the outcomes of the calls."""
        first = len(self.outcomes)
        while self.seconds < seconds:
            self.call(groups[len(self.outcomes) % len(groups)])
        return self.outcomes[first:]

    def call(self, group):
        limiter, holder = self.limiters[len(self.outcomes) // 2 % 3], uuid4()
        while not isinstance(answer := limiter.acquire(group, holder), Granted):
            self.now = answer.at
        outcome = CallOutcome.OK if self.provider.try_acquire() else CallOutcome.BUSY
        self.now += timedelta(milliseconds=15)
        limiter.finish(answer.permit_id, outcome)
        self.outcomes.append(outcome)

    def learned(self):
        limits = list_limits(DEFAULTS, self.now)
        return {one.name: Rate(one.learned.ceiling, one.learned.window_s) for one in limits if one.learned}
