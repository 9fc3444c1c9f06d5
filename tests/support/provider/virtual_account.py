"""Runs the rate-limit policy against the simulator's limiters in virtual time, without a database.

Workers have an endless backlog. Each takes a document through its calls, and repeats a call that was refused.
"""

import heapq
from bisect import bisect_left
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from random import Random

from domain.ratelimit.account import SHARED, Account, shortest_window_s
from domain.ratelimit.learning import HISTORY, Call, CallHistory, Learned, pause_s
from domain.ratelimit.policy import PUBLISHED, EndpointGroup, configured_limits, opens_at
from domain.settings import Settings
from llamaparse.simulator.provider.rate_limit import LIMITERS
from llamaparse.simulator.settings import Limit

START = datetime(2026, 11, 24, 12, tzinfo=UTC)
CREATES_ONLY = (EndpointGroup.CREATE,)
UPKEEP_S = 2.0


@dataclass
class CallLog:
    """The `Calls` of one group or of all. Waiting workers keep no place in a queue."""

    typical_duration: timedelta
    ended: list[Call] = field(default_factory=list)
    in_progress: int = 0
    stalled: int = 0
    ahead: int = 0

    def ended_at(self, rank):
        return self.ended[-rank].ended_at if rank <= len(self.ended) else None

    def since(self, moment):
        return self.ended[bisect_left(self.ended, moment, key=lambda call: call.ended_at) :]


class VirtualAccount:
    """A provider account with its real `limits`, by group or `SHARED`, and a Parsegate that has the default settings.

    Attributes:
        is_stray: called with the time of each call. If it returns True, the call is refused whatever the limits say.
    """

    def __init__(self, algorithm, limits, *, route=CREATES_ONLY, workers=8, call_s=0.1, seed=0):
        self.random = Random(seed)
        self.seconds = 0.0
        self.is_stray = lambda seconds: False
        phase_s = self.random.uniform(0, 60)
        self.limiters = {
            name: LIMITERS[algorithm](Limit.parse(text), lambda: self.seconds + phase_s)
            for name, text in limits.items()
        }
        self._call_s = call_s
        names = (*EndpointGroup, SHARED)
        configured = configured_limits(Settings())
        self._learned = {name: Learned.initial(shortest_window_s(configured, name)) for name in names}
        self.account = Account(configured, self._learned, PUBLISHED)
        self._logs = {name: CallLog(timedelta(seconds=call_s)) for name in names}
        self._paused_until = dict.fromkeys(EndpointGroup, START)
        self._order = count()
        processes = [self._upkeep(), *(self._worker(route) for _ in range(workers))]
        self._agenda = [(0.0, next(self._order), process) for process in processes]

    @property
    def now(self):
        return START + timedelta(seconds=self.seconds)

    def run_until(self, seconds):
        while self._agenda[0][0] < seconds:
            self.seconds, _, process = heapq.heappop(self._agenda)
            heapq.heappush(self._agenda, (self.seconds + next(process), next(self._order), process))
        return self

    def count(self, since_s, until_s, *, refused, name=SHARED):
        calls = self._logs[name].since(START + timedelta(seconds=since_s))
        until = START + timedelta(seconds=until_s)
        return sum(call.is_refused == refused and call.ended_at < until for call in calls)

    def _worker(self, route):
        while True:
            for group in route:
                while not (yield from self._call(group)):
                    pass

    def _call(self, group):
        logs = (self._logs[group], self._logs[SHARED])
        while (wait_s := self._wait_s(group)) > 0:
            yield wait_s + self.random.uniform(0.001, self._call_s / 4)
        started_at = self.now
        for log in logs:
            log.in_progress += 1
        yield self._call_s * self.random.uniform(0.2, 0.8)
        limiters = [self.limiters[name] for name in (SHARED, group) if name in self.limiters]
        is_accepted = not self.is_stray(self.seconds) and all(limiter.try_acquire() for limiter in limiters)
        yield self._call_s * self.random.uniform(0.2, 0.8)
        for log in logs:
            log.in_progress -= 1
            log.ended.append(Call(group, started_at, self.now, not is_accepted))
        if not is_accepted:
            self._learn_from_refusal(group, started_at)
        return is_accepted

    def _wait_s(self, group):
        now = self.now
        gate = self.account.gate(group, self._logs[group], self._logs[SHARED], now)
        opening = opens_at(replace(gate, paused_until=self._paused_until[group]), now)
        # The scheduler moves waiting jobs forward when a hold ends.
        return min((opening.at - now).total_seconds(), 5.0)

    def _learn_from_refusal(self, group, started_at):
        now = self.now
        own, everything = (CallHistory(self._logs[name].since(now - HISTORY), now) for name in (group, SHARED))
        lesson = self.account.after_refusal(group, own, everything, started_at, now)
        self._learned.update(lesson.learned)
        for paused in lesson.paused:
            until = now + timedelta(seconds=pause_s(None, lesson.refused_for_s))
            self._paused_until[paused] = max(self._paused_until[paused], until)

    def _upkeep(self):
        while True:
            yield UPKEEP_S
            for name in self.account.learning_from_successes(self.now):
                if not (log := self._logs[name]).ended:
                    continue
                since = log.ended[-1].ended_at - timedelta(seconds=self._learned[name].window_s)
                succeeded = sum(not call.is_refused and call.started_at > since for call in log.since(since))
                self._learned[name] = self.account.after_success(name, succeeded, self.now)
