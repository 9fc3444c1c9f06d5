"""The limiter: slots for calls to the provider, handed out one at a time, in order, across all processes.

Whoever may not go yet is promised a time of its own, and its job is due then. The time is a promise as far as it can
be known: whether a call may go is decided anew when it comes, by the rule of `policy` under one lock. What is
returned moves the others forward (`Pacer.tidy`, which the clock calls).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from peewee import Case, fn

from domain.clock import Clock
from domain.job.states import JobState
from domain.ratelimit.breaker import WINDOW
from domain.ratelimit.policy import (
    PERMIT_LEASE,
    PUBLISHED,
    Gate,
    Learned,
    Limits,
    Opening,
    Outcome,
    Route,
    is_trusted,
    opens_at,
    pause_s,
)
from domain.settings import Rate
from models.db.compiled_queries import Prepared, PreparedUpdate, create
from models.db.database import is_postgres, reading, transaction, writing
from models.jobs.records import message_columns
from models.ratelimit import breakers
from models.ratelimit.breakers import BreakerChange
from models.ratelimit.call_log import archive_calls
from models.ratelimit.overrides import effective_limits
from models.ratelimit.permit_leases import PermitLeases
from models.ratelimit.permits import (
    GRACE,
    StoredCalls,
    build_gate,
    clamp,
    count_busiest_window,
    count_last_window,
    delete_unneeded,
    load_learned,
    reschedule_job,
    routes_with_waiters,
    standing,
    waiting_permits,
    wake_senders,
)
from models.service_tables import Pace, Slot
from models.tables import Job

REPLAN_BATCH: Final = 200
"""How many slots are promised new times at once; the later ones follow, since the clock looks again."""
MIN_RESCHEDULE: Final = timedelta(milliseconds=20)
CALL_RETENTION: Final = timedelta(hours=1)
"""How long an ended call keeps its slot, longer than any window counts it: for the metrics."""
DUPLICATE_DELAY: Final = timedelta(seconds=1)
"""How long a second question about a job waits while the first is being asked."""
HUNG_AFTER: Final = timedelta(seconds=60)
"""After so long, who has a call under way may make another: the first probably hangs."""
RATE_LIMITED: Final = "rate_limited"
"""The message code of a job that waits for a permit."""
IN_PROGRESS: Final = "an earlier request is still in progress"
SLOW_S: Final = 20.0
"""A call that takes longer is slow, seconds; an upload may take `SLOW_UPLOAD` times as long."""
SLOW_UPLOAD: Final = 6


@dataclass(frozen=True)
class Granted:
    """The call may go now."""

    permit_id: int


@dataclass(frozen=True)
class Scheduled:
    """The call may go at `at`; the job is due then. `why` says what it waits for."""

    at: datetime
    why: str


class RateLimiter:
    """Hands out slots.

    Args:
        limits: as they are set.
        clock: the database's own time, asked under the lock.
        published: what the provider publishes, by route.
        slow_s: a call that takes longer is slow, seconds; an upload may take longer (`SLOW_UPLOAD`).
        on_change: told of every breaker that opens or closes, in the transaction that makes it true.
    """

    def __init__(
        self,
        limits: Limits,
        clock: Clock,
        published: dict[Route, Rate] | None = None,
        *,
        slow_s: float = SLOW_S,
        on_change: Callable[[BreakerChange], None] | None = None,
    ) -> None:
        self.limits = limits
        self.leases = PermitLeases(clock)
        self._clock = clock
        self._published = PUBLISHED if published is None else published
        self._slow = {route: timedelta(seconds=slow_s) for route in Route}
        self._slow[Route.UPLOAD] *= SLOW_UPLOAD
        self._on_change = on_change

    def acquire(self, route: Route, holder: UUID, job_id: UUID | None = None) -> Granted | Scheduled:
        """Take a holder's slot if its call may go now; else it is promised, and the job is due at its time.

        Asking again gives the same slot. Call it outside any transaction.

        Raises:
            StoreUnavailable: the database is away; nothing may go.
        """
        with self._locked() as (rows, now):
            mine = standing(route, holder, now - HUNG_AFTER)
            if mine.twice:
                return _put_off(route, job_id, now)
            if mine.oldest is not None and now - mine.oldest > self._slow[route] and rows[route].broken_at is None:
                self._tell(breakers.trip(rows, route, self._slow[route], now), rows)
            self._learn_from_answers(route, rows)
            calls = StoredCalls(
                route, now, before=mine.slot_id, times=None if mine.waits else [], under_way=mine.under_way
            )
            opening = opens_at(self._gate(route, rows, calls, now), now)
            if opening.at > now:
                return _promise(route, holder, job_id, mine.slot_id, opening)
            taken = _use(route, holder, job_id, mine.slot_id, now)
            if rows[route].broken_at is not None:
                breakers.begin_probe(rows[route], taken.permit_id)
        self.leases.hold(taken.permit_id)
        return taken

    def finish(
        self,
        slot_id: int,
        outcome: Outcome = Outcome.OK,
        *,
        retry_after_s: float | None = None,
        error: str = "",
        key_id: str = "",
    ) -> None:
        """The call of a slot has ended.

        Args:
            retry_after_s: how long the provider said to wait, with a 429.
            said: why the credential was refused, if it was.
            key_id: which key the call was made with.

        Raises:
            StoreUnavailable: the database is away; the call counts as under way until its lease runs out.
        """
        self.leases.release(slot_id)
        now = self._clock()
        if outcome is Outcome.OK:
            # No lock is needed where this says nothing to a breaker: whoever does not see this end yet counts the call
            # as under way, and who comes next learns from it.
            quick = now - self._slow[Route.CREATE], now - self._slow[Route.UPLOAD]
            with writing():
                if _DONE.run(now, slot_id, *quick):
                    return
        with self._locked() as (rows, now):
            slot = Slot.get_or_none(Slot.slot_id == slot_id)
            if slot is None or slot.used_at is None:
                return
            slot.outcome = outcome if outcome in {Outcome.OK, Outcome.BUSY, Outcome.FAILED} else "lost"
            slot.done_at = max(now, slot.used_at)
            _SLOT.run({"outcome": slot.outcome, "done_at": slot.done_at}, slot_id)
            slow = self._slow[Route(slot.route)]
            changes = breakers.record_outcome(rows, slot, outcome, error=error, key_id=key_id, slow=slow, now=now)
            if outcome is Outcome.BUSY:
                self._learn_from_refusal(rows, slot, retry_after_s, now)
            self._tell(changes, rows)
            for route in {Route(slot.route)} if outcome is Outcome.BUSY else {change.route for change in changes}:
                self._replan(route, rows, now)

    def close_breakers(self, *, unless_key: str | None = None) -> None:
        """A person has mended what kept us out: every endpoint may be called again.

        Args:
            other_key_than: only those that another key than this one opened.
        """
        with reading():
            if not Pace.select().where(Pace.broken_at.is_null(False)).exists():
                return
        with self._locked() as (rows, now):
            routes = [
                route for route in Route if unless_key is None or rows[route].refused_key not in {None, unless_key}
            ]
            self._tell(breakers.close(rows, routes, now), rows)
            for route in routes_with_waiters():
                self._replan(route, rows, now)

    def _tell(self, changes: Sequence[BreakerChange], rows: dict[str, Pace]) -> None:
        """Read again what was changed, and tell of it."""
        if not changes:
            return
        rows.update(_rows())
        for change in changes:
            if change.after.is_open and not change.before.is_open and change.route is not Route.READ:
                # In hybrid mode the local parser may stand in now, and nobody is to wait for a next try first.
                wake_senders(change.at)
            if self._on_change is not None:
                self._on_change(change)

    def seconds_until(self, moment: datetime) -> float:
        """How far away a promised time is, by the clock that promised it; below 0 once it has passed."""
        return (moment - self._clock()).total_seconds()

    def release(self, slot_id: int) -> None:
        """No call was made: the slot returns."""
        self.leases.release(slot_id)
        with transaction():
            Slot.delete().where(Slot.slot_id == slot_id, Slot.done_at.is_null()).execute()

    def maintain(self, *, local: bool = False) -> None:
        """Return slots that nobody will use, and move those who wait forward where that makes room.

        Args:
            local: documents are parsed here now: nobody sends.

        Raises:
            StoreUnavailable: the database is away.
        """
        with reading():
            if not routes_with_waiters():
                return
        with self._locked() as (rows, now):
            delete_unneeded(local, now)
            for route in routes_with_waiters():
                self._learn_from_answers(route, rows)
                self._replan(route, rows, now)

    def reconfigure(self, change: Callable[[dict[str, Pace], datetime], None]) -> None:
        """Change what is set, under the lock, and promise new times to whoever waits."""
        with self._locked() as (rows, now):
            change(rows, now)
            rows = _rows()
            for route in routes_with_waiters():
                self._replan(route, rows, now)

    @contextmanager
    def _locked(self) -> Iterator[tuple[dict[str, Pace], datetime]]:
        """One at a time, with the time as it is once the lock is held: earlier it could belong to another order."""
        with transaction():
            rows = _rows()
            now = self._clock()
            seen = max((row.seen_at for row in rows.values() if row.seen_at is not None), default=now)
            self._set_back(rows, now, seen)
            yield rows, now

    def _set_back(self, rows: dict[str, Pace], now: datetime, seen: datetime) -> None:
        """Keep the latest time that was seen; if the clock went back, nothing may lie further ahead than before."""
        if now < seen:
            clamp(now)
            for name, row in rows.items():
                changes: dict[str, Any] = {"seen_at": now}
                for field in ("hold_until", "cut_at", "broken_at", "probe_at", "recovered_at"):
                    moment = getattr(row, field)
                    if moment is not None:
                        changes[field] = moment - (seen - now)
                _ROW.run(changes, name)
            rows.update(_rows())
            for route in routes_with_waiters():
                self._replan(route, rows, now)
        elif now - seen > timedelta(seconds=1) or rows[Route.CREATE].seen_at is None:
            _ROW.run({"seen_at": now}, Route.CREATE)
            self.leases.expire(now)
            archive_calls(now - max(CALL_RETENTION, self._longest(rows)))

    def _gate(self, route: Route, rows: dict[str, Pace], calls: StoredCalls, now: datetime) -> Gate:
        return build_gate(route, rows, effective_limits(self.limits, rows), self._published[route], calls, now)

    def _longest(self, rows: dict[str, Pace]) -> timedelta:
        limits = effective_limits(self.limits, rows)
        rates = [*limits.hourly, *(rate for windows in limits.routes.values() for rate in windows)]
        return max(WINDOW, *(timedelta(seconds=rate.seconds) for rate in rates))

    def _learn_from_answers(self, route: Route, rows: dict[str, Pace]) -> None:
        """Remember how many good answers there were in a window. Those who had them did not hold the lock."""
        row, windows = rows[route], effective_limits(self.limits, rows).routes[route]
        before = load_learned(row, windows)
        told = route in self.limits.explicit or row.override is not None
        if (
            before.safe_rate(trusted=is_trusted(route, windows, self._published[route], before.proven, explicit=told))
            is None
        ):
            return
        after = before.after_success(count_last_window(route, timedelta(seconds=before.window_s)))
        if after != before:
            _change(route, rows, _learned_columns(after))

    def _learn_from_refusal(
        self, rows: dict[str, Pace], slot: Slot, retry_after_s: float | None, now: datetime
    ) -> None:
        """Remember what a 429 teaches, and that nothing goes for a while."""
        route = Route(slot.route)
        before = load_learned(rows[route], effective_limits(self.limits, rows).routes[route])
        assert slot.used_at is not None
        # Only calls that the provider must have counted in one window: never more than its limit.
        went_through = count_busiest_window(route, timedelta(seconds=before.window_s), now)
        after = before.after_refusal(went_through, slot.used_at, now)
        until, held = now + timedelta(seconds=pause_s(retry_after_s)), rows[route].hold_until
        changes: dict[str, Any] = {"hold_until": until if held is None else max(held, until)}
        _change(route, rows, changes if after == before else changes | _learned_columns(after))

    def _replan(self, route: Route, rows: dict[str, Pace], now: datetime) -> None:
        """Promise those who wait the times that are right now, in order."""
        times: list[datetime] = []
        gate = self._gate(route, rows, StoredCalls(route, now, times=times), now)
        for slot in waiting_permits(route, REPLAN_BATCH):
            if slot.at <= now:
                # Its job was told already; if nobody comes for it, it loses its place (`GRACE`), not its turn.
                times += [slot.at] if slot.at > now - GRACE else []
                continue
            opening = opens_at(gate, now)
            times.append(opening.at)
            if abs(opening.at - slot.at) > MIN_RESCHEDULE:
                _SLOT.run({"at": opening.at, "why": opening.why}, slot.slot_id)
                reschedule_job(route, slot.job_id, opening.at, **_wait_for(route, opening))


def _done(now: Any, slot_id: Any, quick: Any, quick_upload: Any) -> Any:
    """A good answer that came soon, from an endpoint whose breaker is closed."""
    latest = fn.GREATEST if is_postgres() else fn.MAX
    was_quick = Case(Slot.route, [(str(Route.UPLOAD), Slot.used_at >= quick_upload)], Slot.used_at >= quick)
    broken = Pace.select(Pace.name).where(Pace.name == Slot.route, Pace.broken_at.is_null(False))
    return Slot.update(outcome="ok", done_at=latest(Slot.used_at, now)).where(
        Slot.slot_id == slot_id, was_quick, ~fn.EXISTS(broken)
    )


_DONE: Final[Prepared[Any]] = Prepared(_done, Slot.done_at, Slot.slot_id, Slot.used_at, Slot.used_at)


def _all_rows() -> Any:
    query = Pace.select().order_by(Pace.name)
    return query.for_update() if is_postgres() else query


_LOCKED: Final[Prepared[Pace]] = Prepared(_all_rows)
_ROW: Final = PreparedUpdate(Pace, lambda name: Pace.name == name, Pace.name)
_SLOT: Final = PreparedUpdate(Slot, lambda slot_id: Slot.slot_id == slot_id, Slot.slot_id)


def _rows() -> dict[str, Pace]:
    """What is set and learned, locked until the transaction ends: the limiter's one lock."""
    return {row.name: row for row in _LOCKED.rows()}


def _change(route: Route, rows: dict[str, Pace], columns: dict[str, Any]) -> None:
    _ROW.run(columns, route)
    rows.update(_rows())


def _learned_columns(learned: Learned) -> dict[str, Any]:
    return {
        "ceiling": learned.ceiling,
        "cut_at": learned.cut_at,
        "proven": learned.proven,
        "window_s": learned.window_s,
    }


def _put_off(route: Route, job_id: UUID | None, now: datetime) -> Scheduled:
    """A second message about the same thing waits until the first has its answer."""
    if route is not Route.READ:
        # Whoever sends has its own time to be looked at again. But in an upload that is a quarter of an hour away, and
        # this message may be the first one, handed out again because its worker died.
        at = now + PERMIT_LEASE + DUPLICATE_DELAY
        Job.update(due_at=at).where(Job.job_id == job_id, Job.state == JobState.RESERVED, Job.due_at > at).execute()
        return Scheduled(at, IN_PROGRESS)
    # A question could be the one that brings the result. It is no wait for a slot: nothing is said of it.
    reschedule_job(route, job_id, now + DUPLICATE_DELAY)
    return Scheduled(now + DUPLICATE_DELAY, IN_PROGRESS)


def _use(route: Route, holder: UUID, job_id: UUID | None, slot_id: int | None, now: datetime) -> Granted:
    if slot_id is None:
        return Granted(create(Slot, route=route, holder=holder, job_id=job_id, at=now, used_at=now).slot_id)
    _SLOT.run({"used_at": now, "at": now}, slot_id)
    if job_id is not None:
        # Rows from before migration 0032 have only the text that was written then.
        was_waiting = (Job.message_code == RATE_LIMITED) | Job.message.startswith("waits for its ")
        Job.update(**message_columns(None)).where(Job.job_id == job_id, was_waiting).execute()
    return Granted(slot_id)


def _promise(route: Route, holder: UUID, job_id: UUID | None, slot_id: int | None, opening: Opening) -> Scheduled:
    if slot_id is None:
        Slot.insert(route=route, holder=holder, job_id=job_id, at=opening.at, why=opening.why).execute()
    else:
        _SLOT.run({"at": opening.at, "why": opening.why}, slot_id)
    reschedule_job(route, job_id, opening.at, **_wait_for(route, opening))
    return Scheduled(opening.at, opening.why)


def _wait_for(route: Route, opening: Opening) -> dict[str, str | None]:
    message = f"Waiting until {opening.at:%H:%M:%S} UTC for a permit to call the provider ({route}): {opening.why}"
    return message_columns(message, RATE_LIMITED)
