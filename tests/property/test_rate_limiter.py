"""Checks the rate limiter against a model of the provider's windows, with random histories and a fake clock."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path
from typing import ClassVar, Final
from uuid import UUID

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.breaker import PROBE_PAUSE, PROBE_TIMEOUT, REFUSED_OPEN
from domain.ratelimit.policy import ABANDONED_AFTER, CallOutcome, EndpointGroup, Limits
from domain.settings import Rate, parse_rates
from models.db.database import database
from models.jobs import records
from models.ratelimit.breakers import BreakerChange
from models.ratelimit.limiter import MIN_RESCHEDULE, Granted, RateLimiter
from models.ratelimit.overrides import prepare_overrides
from models.ratelimit.permits import GRACE, MAX_CALL_ESTIMATE
from models.service_tables import Permit, RateLimitState
from models.tables import Attempt, Job
from tests.support.database import KINDS, make_submission, state_of

pytestmark = pytest.mark.tier("full")  # tries hundreds of inputs

START: Final = datetime(2026, 11, 24, 12, tzinfo=UTC)
EXAMPLES: Final = {"sqlite": 130, "postgresql": 80}
STEPS: Final = 50
MIN_STEP_RATIO: Final = 0.6
"""Minimum share of the possible steps that must run. Hypothesis ends some histories early."""
HOLDERS: Final = [UUID(int=number) for number in range(12)]
SECOND: Final = timedelta(seconds=1)
STATE: Final = (
    *("override", "ceiling", "cut_at", "proven", "window_s", "refused_at", "retest_at", "paused_until", "seen_at"),
    *("broken_at", "probe_at", "probe", "recovered_at", "refused_key"),
)

groups = st.sampled_from([EndpointGroup.CREATE, EndpointGroup.CREATE, EndpointGroup.UPLOAD])
steps = st.integers(1, 8_000).map(lambda ms: timedelta(milliseconds=ms))


@dataclass
class Call:
    """What the model knows of one call: it reached the provider at some moment from `start` to `end`.

    `start` and `end` are true times, whatever the database's clock says; without an `end` it is under way.
    """

    group: EndpointGroup
    holder: UUID
    permit_id: int
    start: datetime
    end: datetime | None = None

    def may_be_after(self, moment: datetime) -> bool:
        return self.end is None or self.end > moment


class Windows(RuleBasedStateMachine):
    """Models the worst case for when calls arrive at the provider."""

    judged: ClassVar[int]

    @initialize(
        create=st.sampled_from(["2/10", "3/10,4/30", "1/1", "200/10"]), hourly=st.sampled_from([(), (Rate(6, 120),)])
    )
    def begin(self, create: str, hourly: tuple[Rate, ...]) -> None:
        Permit.delete().execute()
        Attempt.update(state=AttemptState.OPEN).execute()
        RateLimitState.update(**dict.fromkeys(STATE), openings=0, broken_why="").execute()
        self.true = START
        self.skew = timedelta()
        self.calls: list[Call] = []
        self.asked: dict[tuple[EndpointGroup, UUID], int] = {}
        self.limits = {
            EndpointGroup.CREATE: parse_rates(create),
            EndpointGroup.UPLOAD: (Rate(2, 5),),
            EndpointGroup.READ: (Rate(9, 9),),
        }
        self.hourly = hourly
        self.learned = False
        self.changes: list[BreakerChange] = []
        limits = Limits(dict(self.limits), hourly)
        self.limiter = RateLimiter(limits, lambda: self.true + self.skew, on_change=self.changes.append)
        # Overrides and responses arrive in another process, so the first one's copy of the limits goes stale.
        self.other = RateLimiter(limits, lambda: self.true + self.skew, on_change=self.changes.append)

    @property
    def now(self) -> datetime:
        """The database's time."""
        return self.true + self.skew

    @rule(by=steps)
    def advance_time(self, by: timedelta) -> None:
        self.true += by
        for call in self.calls:
            given_up = call.start + ABANDONED_AFTER[call.group]
            if call.end is None and given_up <= self.true:
                call.end = given_up

    @rule(group=groups, holder=st.sampled_from(HOLDERS))
    def request_permit(self, group: EndpointGroup, holder: UUID) -> None:
        if any(call.holder == holder and call.group is group and call.end is None for call in self.calls):
            return
        before = self.waiting(group)
        row = RateLimitState.get(RateLimitState.name == group)
        answer = self.limiter.acquire(group, holder)
        if isinstance(answer, Granted):
            self.check_granted(group, holder, answer.permit_id, before)
            self.check_single_probe(row, answer.permit_id)
        else:
            assert answer.at > self.now
            assert answer.why
            (permit,) = [permit for permit in self.waiting(group) if permit.holder == holder]
            assert self.asked.setdefault((group, holder), permit.permit_id) == permit.permit_id

    def check_granted(self, group: EndpointGroup, holder: UUID, permit_id: int, before: list[Permit]) -> None:
        """No provider window may exceed its limit, whenever each call arrived between its start and end."""
        mine = self.asked.pop((group, holder), None)
        assert mine in {None, permit_id}
        first = [permit for permit in before if permit.permit_id < permit_id and permit.at > self.now - GRACE]
        for rate in self.limits[group]:
            assert self.within(rate, group) + len(first) + 1 <= rate.count
        for rate in self.hourly:
            assert self.within(rate, None) + 1 <= rate.count
        self.calls.append(Call(group, holder, permit_id, self.true))

    def check_single_probe(self, before: RateLimitState, permit_id: int) -> None:
        """No call starts during a pause. An open breaker allows one probe at a time, and none before `probe_at`."""
        row = RateLimitState.get(RateLimitState.name == before.name)
        assert row.paused_until is None or row.paused_until <= self.now
        if row.broken_at is None:
            return
        assert row.probe == permit_id
        assert before.probe is None or not self.is_under_way(before.probe)
        assert row.probe_at is not None
        assert row.probe_at <= self.now

    def is_under_way(self, permit_id: int) -> bool:
        return any(
            call.permit_id == permit_id and call.end is None and call.start > self.true - PROBE_TIMEOUT
            for call in self.calls
        )

    def within(self, rate: Rate, group: EndpointGroup | None) -> int:
        opened = self.true - timedelta(seconds=rate.seconds)
        return sum(call.may_be_after(opened) for call in self.calls if group in {None, call.group})

    def waiting(self, group: EndpointGroup) -> list[Permit]:
        return list(Permit.select().where(Permit.group == group, Permit.used_at.is_null()).order_by(Permit.permit_id))

    @precondition(lambda self: any(call.end is None for call in self.calls))
    @rule(data=st.data(), how=st.sampled_from(["ok", "ok", "ok", "failed", "failed", "busy", "refused", "unused"]))
    def end_call(self, data: st.DataObject, how: str) -> None:
        call = data.draw(st.sampled_from([call for call in self.calls if call.end is None]))
        if how == "unused":
            self.limiter.release(call.permit_id)
            self.calls.remove(call)
            return
        retry_after_s = data.draw(st.sampled_from([None, 3.0])) if how == "busy" else None
        before = RateLimitState.get(RateLimitState.name == call.group)
        self.other.finish(call.permit_id, CallOutcome(how), retry_after_s=retry_after_s, error="no", key_id="key")
        self.learned |= how == "busy"
        call.end = self.true
        row = RateLimitState.get(RateLimitState.name == call.group)
        if how == "refused":
            assert {
                row.refused_key for row in RateLimitState.select().where(RateLimitState.name.in_(list(EndpointGroup)))
            } == {"key"}
        elif before.probe == call.permit_id and before.broken_at is not None:
            assert (row.broken_at is None) == (how in {"ok", "busy"})
            assert row.probe_at is None or row.probe_at > self.now

    @rule()
    def replace_api_key(self) -> None:
        self.limiter.close_breakers(unless_key="another")
        assert not RateLimitState.select().where(RateLimitState.refused_key.is_null(False)).exists()

    @rule(holder=st.sampled_from(HOLDERS))
    def cancel_holder(self, holder: UUID) -> None:
        """A cancelled holder's permit is released automatically."""
        Attempt.update(state=AttemptState.CANCELLED).where(Attempt.attempt_id == holder).execute()
        self.limiter.maintain()
        for group in EndpointGroup:
            self.asked.pop((group, holder), None)
            assert holder not in [permit.holder for permit in self.waiting(group)]
        Attempt.update(state=AttemptState.OPEN).where(Attempt.attempt_id == holder).execute()

    @rule(by=st.sampled_from([1, 30, 3600]))
    def set_database_clock_back(self, by: int) -> None:
        self.limiter.maintain()
        self.skew -= timedelta(seconds=by)

    @rule(text=st.sampled_from(["1/10", "2/10", "5/10,6/20", "default"]))
    def override_limit(self, text: str) -> None:
        self.other.reconfigure(prepare_overrides({"parse": text}, "test"))
        self.limits[EndpointGroup.CREATE] = (
            self.limiter.limits.groups[EndpointGroup.CREATE] if text == "default" else parse_rates(text)
        )

    @invariant()
    def count_step(self) -> None:
        Windows.judged += 1

    @invariant()
    def one_permit_per_holder(self) -> None:
        found = [(permit.group, permit.holder) for group in EndpointGroup for permit in self.waiting(group)]
        assert len(found) == len(set(found))
        assert Permit.select().count() <= len(found) + len(self.calls)

    @invariant()
    def breaker_changes_are_reported(self) -> None:
        """Listeners know which breakers are open, and every open breaker is probed eventually."""
        reported = {change.group: change.after for change in self.changes}
        for row in RateLimitState.select().where(RateLimitState.name.in_(list(EndpointGroup))):
            assert (row.broken_at is not None) == (row.name in reported and reported[EndpointGroup(row.name)].is_open)
            if row.probe_at is not None and not self.skew:
                assert row.probe_at <= self.now + REFUSED_OPEN

    @rule(group=groups)
    def check_scheduled_times(self, group: EndpointGroup) -> None:
        """The first waiter gets freed capacity, and setting the clock back does not cause long waits."""
        self.limiter.maintain()
        permits = self.waiting(group)
        waiting = [permit.at for permit in permits if permit.at > self.now]
        if not waiting or len(waiting) != len(permits):
            return
        assert all(later > earlier - MIN_RESCHEDULE for earlier, later in pairwise(waiting))
        broken = RateLimitState.get(RateLimitState.name == group).broken_at is not None
        longest = max(rate.seconds for rate in (*self.limits[group], *self.hourly, Rate(1, 10)))
        longest = max(longest, REFUSED_OPEN // SECOND if broken else 0, PROBE_PAUSE // SECOND)
        # A window starts when the call that fills it ends. A call in progress is assumed to last as long as the others.
        under_way = MAX_CALL_ESTIMATE if any(call.end is None for call in self.calls) else timedelta()
        assert waiting[0] <= self.now + (longest + 1) * SECOND + under_way
        has_room = all(self.within(rate, group) < rate.count for rate in self.limits[group]) and all(
            self.within(rate, None) < rate.count for rate in self.hourly
        )
        is_known = self.skew == timedelta() and not self.learned and not broken and group is EndpointGroup.UPLOAD
        assert not (has_room and is_known) or waiting[0] <= self.now + MIN_RESCHEDULE


def make_holders() -> None:
    """Attempts that are about to be sent, each of a job of its own."""
    for holder in HOLDERS:
        job = records.accept_submission(make_submission(), initiator="test", now=START, due_at=START).job
        Job.update(state=JobState.RESERVED).where(Job.job_id == job.job_id).execute()
        Attempt.create(
            attempt_id=holder,
            job=job.job_id,
            number=1,
            state=AttemptState.OPEN,
            provenance=Provenance.REAL,
            estimate=0,
            created_at=START,
        )


@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", KINDS)
def test_no_window_ever_exceeds_its_limit(kind: str, tmp_path: Path) -> None:
    with state_of(kind, tmp_path):
        if kind == "sqlite":
            # Durability is not under test.
            database.execute_sql("PRAGMA synchronous = off")
        make_holders()
        Windows.judged = 0
        run_state_machine_as_test(
            Windows,
            settings=settings(
                max_examples=EXAMPLES[kind],
                stateful_step_count=STEPS,
                deadline=None,
                phases=(Phase.generate,),
                suppress_health_check=list(HealthCheck),
            ),
        )
        assert Windows.judged >= EXAMPLES[kind] * STEPS * MIN_STEP_RATIO
