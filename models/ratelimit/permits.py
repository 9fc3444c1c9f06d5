"""The slots of the provider's pace as `policy` counts them, read from the database as far as it asks."""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Final
from uuid import UUID

from peewee import Case, fn

from domain.job.states import AttemptState, JobState, Provenance
from domain.ratelimit.policy import (
    STALLED_AFTER,
    Gate,
    Learned,
    Limits,
    Route,
    describe_rate,
    is_trusted,
    learning_window_s,
)
from domain.settings import Rate
from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.ratelimit.breakers import next_probe
from models.service_tables import Pace, Slot
from models.tables import Attempt, Job

BLOCK: Final = 64
GRACE: Final = timedelta(seconds=2)
"""How long after its time a slot that nobody came for keeps its place before the later ones."""
DEFAULT_CALL_DURATION: Final = timedelta(milliseconds=50)
MAX_CALL_ESTIMATE: Final = timedelta(seconds=5)
MAX_PARSE_DURATION: Final = timedelta(days=1)
POLLED_STATES: Final = (JobState.IN_DOUBT, JobState.PARSING, JobState.INGESTING)
AT_PROVIDER: Final = (AttemptState.SUBMITTING, AttemptState.IN_DOUBT, AttemptState.SENT)


class StoredCalls:
    """The calls of a route, or of all of them. Use it inside the transaction that holds the limiter's lock.

    Args:
        route: None for all routes.
        before: only slots that were asked for earlier are ahead; None: all that are still to be used.
        times: what is ahead, if it is known already, in order; else it is read.
        queue: whose slots are ahead, if not its own.
        under_way: if it is known already.
    """

    def __init__(
        self,
        route: Route | None,
        now: datetime,
        *,
        before: int | None = None,
        times: list[datetime] | None = None,
        queue: StoredCalls | None = None,
        under_way: int | None = None,
    ) -> None:
        self._route, self._queue, self._times, self._now = route, queue, times, now
        self._of_route = () if route is None else (Slot.route == route,)
        earlier = () if before is None else (Slot.slot_id < before,)
        self._ahead = (*self._of_route, Slot.done_at.is_null(), Slot.used_at.is_null(), Slot.at > now - GRACE, *earlier)
        self._block = 1 if times is None else BLOCK
        self._ends: dict[int, list[datetime]] = {}
        self._under_way = under_way

    @cached_property
    def in_progress(self) -> int:
        """How many calls have started and not ended."""
        if self._under_way is not None:
            return self._under_way
        return int(Slot.select().where(*self._of_route, Slot.done_at.is_null(), Slot.used_at.is_null(False)).count())

    @cached_property
    def stalled(self) -> int:
        """How many of those have been under way for long."""
        return int(
            Slot.select()
            .where(*self._of_route, Slot.done_at.is_null(), Slot.used_at <= self._now - STALLED_AFTER)
            .count()
        )

    @property
    def ahead(self) -> int:
        """How many slots were promised before and are still to be used."""
        if self._queue is not None:
            return self._queue.ahead
        return len(self._times) if self._times is not None else self._stored[0]

    @cached_property
    def _stored(self) -> tuple[int, datetime | None]:
        """How many slots are ahead, and the latest time among them."""
        rows: Any = Slot.select(fn.COUNT(Slot.slot_id), fn.MAX(Slot.at)).where(*self._ahead).tuples()
        count, latest = rows[0]
        return int(count), Slot.at.python_value(latest)

    @cached_property
    def typical_duration(self) -> timedelta:
        """How long the last calls took."""
        last: Any = Slot.select(Slot.used_at, Slot.done_at).where(*self._of_route, Slot.done_at.is_null(False))
        last = last.order_by(Slot.done_at.desc()).limit(5)
        took: list[timedelta] = [row.done_at - row.used_at for row in last]
        return min(sum(took, timedelta()) / len(took), MAX_CALL_ESTIMATE) if took else DEFAULT_CALL_DURATION

    def scheduled_at(self, rank: int) -> datetime:
        """The time of the `rank`-th latest of those ahead."""
        if self._queue is not None:
            return self._queue.scheduled_at(rank)
        if self._times is not None:
            return self._times[-rank]
        latest = self._stored[1]
        if rank == 1 and latest is not None:
            return latest
        slots: Any = Slot.select(Slot.at).where(*self._ahead).order_by(Slot.slot_id.desc())
        # Not `get`: it takes the first row whatever the offset.
        [slot] = slots.offset(rank - 1).limit(1)
        moment: datetime = slot.at
        return moment

    def ended_at(self, rank: int) -> datetime | None:
        """The end of the call that was the `rank`-th latest to end."""
        block, place = divmod(rank - 1, self._block)
        if block not in self._ends:
            limit, offset = self._block, block * self._block
            rows = _ENDS.rows(limit, offset) if self._route is None else _ENDS_OF.rows(self._route, limit, offset)
            self._ends[block] = [moment for (moment,) in rows]
        ends = self._ends[block]
        return ends[place] if place < len(ends) else None


def _ends(limit: Any, offset: Any) -> Any:
    ended = Slot.select(Slot.done_at).where(Slot.done_at.is_null(False))
    return ended.order_by(Slot.done_at.desc()).limit(limit).offset(offset).tuples()


_ENDS: Final[Prepared[tuple[datetime]]] = Prepared(_ends, Slot.slot_id, Slot.slot_id)
_ENDS_OF: Final[Prepared[tuple[datetime]]] = Prepared(
    lambda route, limit, offset: _ends(limit, offset).where(Slot.route == route),
    *(Slot.route, Slot.slot_id, Slot.slot_id),
)


@dataclass(frozen=True)
class Standing:
    """How a holder stands with a route, in one look.

    Args:
        slot_id: the slot it was promised, if there is one.
        waits: there are slots that are still to be used.
        under_way: how many calls of the route are.
        twice: a call of the holder's own is.
        oldest: when the first of those that are under way started.
    """

    slot_id: int | None
    waits: bool
    under_way: int
    twice: bool
    oldest: datetime | None


_STANDING: Final[Prepared[Any]] = Prepared(
    lambda holder, since, again, route: (
        Slot.select(
            fn.MAX(Case(None, [(Slot.used_at.is_null() & (Slot.holder == holder), Slot.slot_id)])),
            fn.COUNT(Slot.slot_id),
            fn.COUNT(Slot.used_at),
            fn.COUNT(Case(None, [((Slot.used_at > since) & (Slot.holder == again), Slot.slot_id)])),
            fn.MIN(Slot.used_at),
        )
        .where(Slot.route == route, Slot.done_at.is_null())
        .tuples()
    ),
    Slot.holder,
    Slot.used_at,
    Slot.holder,
    Slot.route,
)


def standing(route: Route, holder: UUID, since: datetime) -> Standing:
    """How a holder stands with a route.

    Args:
        since: its own calls that started before are not counted as under way twice.
    """
    [(slot_id, open_slots, under_way, twice, oldest)] = _STANDING.rows(holder, since, holder, route)
    return Standing(slot_id, open_slots > under_way, under_way, bool(twice), Slot.used_at.python_value(oldest))


def build_gate(
    route: Route, rows: dict[str, Pace], limits: Limits, published: Rate, calls: StoredCalls, now: datetime
) -> Gate:
    """What a next call of a route must heed now."""
    row, windows = rows[route], limits.routes[route]
    learned = load_learned(row, windows)
    told = [(rate, describe_rate(rate)) for rate in windows]
    kept = learned.reduced_rate(now)
    if kept is not None:
        told.append((kept, f"{describe_rate(kept)}, reduced after HTTP 429"))
    in_flight = limits.in_flight if route is Route.CREATE else None
    return Gate(
        calls=calls,
        windows=told,
        safe_rate=learned.safe_rate(
            trusted=is_trusted(route, windows, published, learned.proven, explicit=route in limits.explicit)
        ),
        paused_until=row.hold_until,
        breaker_opening=next_probe(row, now),
        all_calls=StoredCalls(None, now, queue=calls) if limits.hourly else None,
        hourly=limits.hourly,
        in_flight_remaining=None if in_flight is None else in_flight - attempts_in_flight(now),
    )


def load_learned(row: Pace, windows: Sequence[Rate]) -> Learned:
    """What is known of a route's limit; nothing if it was learned for another window."""
    window_s = learning_window_s(windows)
    if row.window_s != window_s or row.proven is None:
        return Learned.initial(window_s)
    return Learned(row.ceiling, row.cut_at, row.proven, window_s)


def attempts_in_flight(now: datetime) -> int:
    """How many attempts are at the provider, or just about to be."""
    # Nobody parses for so long: it went to an address, or a project, that can't be asked any more.
    is_fresh = Attempt.submitted_at.is_null() | (Attempt.submitted_at > now - MAX_PARSE_DURATION)
    at_provider = Attempt.state.in_(AT_PROVIDER) & (Attempt.provenance == Provenance.REAL) & is_fresh
    about_to_be = (
        Slot.select(Slot.slot_id)
        .join(Attempt, on=(Attempt.attempt_id == Slot.holder))
        .where(Slot.route == Route.CREATE, Slot.used_at.is_null(False), Slot.done_at.is_null())
        .where(Attempt.state == AttemptState.OPEN)
    )
    return int(Attempt.select().where(at_provider).count()) + int(about_to_be.count())


def last_answered_at(route: Route, holder: UUID, since: datetime) -> datetime | None:
    """When the last call of a holder ended, if that was after a moment."""
    with reading():
        [(latest,)] = _ANSWERED.rows(route, since, holder)
    answered: datetime | None = Slot.done_at.python_value(latest)
    return answered


_ANSWERED: Final[Prepared[tuple[Any]]] = Prepared(
    lambda route, since, holder: (
        Slot.select(fn.MAX(Slot.done_at))
        .where(Slot.route == route, Slot.done_at > since, Slot.holder == holder)
        .tuples()
    ),
    *(Slot.route, Slot.done_at, Slot.holder),
)


def count_last_window(route: Route, window: timedelta) -> int:
    """How many calls lay wholly inside the window that ended with the latest good answer."""
    [(latest,)] = _LAST_GOOD.rows(route, "ok")
    if latest is None:
        return 0
    latest = Slot.done_at.python_value(latest)
    [(count,)] = _GOOD.rows(route, "ok", latest - window, latest)
    return int(count)


_LAST_GOOD: Final[Prepared[tuple[Any]]] = Prepared(
    lambda route, outcome: (
        Slot.select(fn.MAX(Slot.done_at))
        # What has no end has no greatest one either: said so that SQLite uses the index of those that have.
        .where(Slot.route == route, Slot.outcome == outcome, Slot.done_at.is_null(False))
        .tuples()
    ),
    *(Slot.route, Slot.outcome),
)
_GOOD: Final[Prepared[tuple[int]]] = Prepared(
    lambda route, outcome, since, until: (
        Slot.select(fn.COUNT(Slot.slot_id))
        # The first of the two moments is what the index can begin at.
        .where(Slot.done_at > since, Slot.done_at <= until)
        .where(Slot.route == route, Slot.outcome == outcome, Slot.used_at > since)
        .tuples()
    ),
    *(Slot.route, Slot.outcome, Slot.used_at, Slot.done_at),
)


def count_busiest_window(route: Route, window: timedelta, now: datetime) -> int:
    """The most calls that lay wholly inside one window, of those windows that ended in the last quarter of one.

    The provider let through so many not long ago, so its limit was no lower.
    """
    ok: Any = Slot.select(Slot.used_at, Slot.done_at).where(
        Slot.route == route, Slot.outcome == "ok", Slot.done_at > now - window * 1.25, Slot.done_at <= now
    )
    most, started = 0, list[datetime]()
    for used_at, done_at in ok.order_by(Slot.done_at).tuples():
        insort(started, used_at)
        if done_at > now - window / 4:
            most = max(most, len(started) - bisect_right(started, done_at - window))
    return most


def clamp(now: datetime) -> None:
    """A clock was set back: what it put into the future has happened by now."""
    Slot.update(used_at=now).where(Slot.used_at > now).execute()
    Slot.update(at=now).where(Slot.used_at.is_null(False), Slot.at > now).execute()
    Slot.update(done_at=now).where(Slot.done_at > now).execute()


def delete_unneeded(local: bool, now: datetime) -> bool:
    """Give back slots whose job will not use them: it ended, went another way, or is parsed here now.

    Args:
        local: documents are parsed here: who waits to send is due now, unless its order asked for a mode of its own.
    """
    if local:
        waiting = Slot.select(Slot.job_id).where(_SENDING)
        goes_along = Job.job_id.in_(waiting) & Job.mode.is_null()
        Job.update(due_at=now).where(goes_along, Job.state == JobState.RESERVED).execute()
        gone = (
            Slot.delete().where(_SENDING, Slot.job_id.in_(Job.select(Job.job_id).where(Job.mode.is_null()))).execute()
        )
    else:
        gone = _NOT_READY.run()
    return bool(gone + _NOTHING_TO_ASK.run() + _NOBODYS.run(now - timedelta(minutes=1)))


def _not_ready() -> Any:
    ready = Attempt.state == AttemptState.OPEN, Job.state == JobState.RESERVED
    return Slot.delete().where(_SENDING, Slot.holder.not_in(Attempt.select(Attempt.attempt_id).join(Job).where(*ready)))


def _nothing_to_ask() -> Any:
    open_jobs = Job.select(Job.job_id).where(Job.due_at.is_null(False))
    unsettled = Attempt.select(Attempt.job).where(Attempt.due_at.is_null(False))
    return Slot.delete().where(_ASKING, Slot.job_id.not_in(open_jobs), Slot.job_id.not_in(unsettled))


_SENDING: Final[Any] = Slot.used_at.is_null() & Slot.route.in_([Route.UPLOAD, Route.CREATE])
_ASKING: Final[Any] = Slot.used_at.is_null() & (Slot.route == Route.READ)
_NOT_READY: Final[Prepared[Any]] = Prepared(_not_ready)
_NOTHING_TO_ASK: Final[Prepared[Any]] = Prepared(_nothing_to_ask)
_NOBODYS: Final[Prepared[Any]] = Prepared(
    lambda before: Slot.delete().where(_ASKING, Slot.job_id.is_null(), Slot.at < before), Slot.at
)


def reschedule_job(route: Route, job_id: UUID | None, at: datetime, **said: str | None) -> None:
    """The job is due at `at`, and says why it waits if there is something to say. Call it in a transaction."""
    if job_id is None:
        return
    states = POLLED_STATES if route is Route.READ else (JobState.RESERVED,)
    moved = Job.update(due_at=at, **said).where(Job.job_id == job_id, Job.state.in_(states)).execute()
    if not moved and route is Route.READ:
        # The job has ended; what waits is the question what it cost.
        Attempt.update(due_at=at).where(Attempt.job == job_id, Attempt.due_at.is_null(False)).execute()


def wake_senders(now: datetime) -> None:
    """Whoever is about to be sent, and has no call under way, is due now."""
    calling = Slot.select(Slot.job_id).where(
        Slot.used_at.is_null(False), Slot.done_at.is_null(), Slot.job_id.is_null(False)
    )
    Job.update(due_at=now).where(Job.state == JobState.RESERVED, Job.due_at > now, Job.job_id.not_in(calling)).execute()


def waiting_permits(route: Route, limit: int) -> list[Slot]:
    """The first slots that are still to be used, in order."""
    return _WAITING.rows(route, limit)


_WAITING: Final[Prepared[Slot]] = Prepared(
    lambda route, most: (
        Slot.select().where(Slot.route == route, Slot.used_at.is_null()).order_by(Slot.slot_id).limit(most)
    ),
    *(Slot.route, Slot.slot_id),
)


def routes_with_waiters() -> list[Route]:
    """The routes that somebody waits for."""
    return sorted(Route(route) for (route,) in _WAITED_FOR.rows())


_WAITED_FOR: Final[Prepared[tuple[str]]] = Prepared(
    lambda: Slot.select(Slot.route).distinct().where(Slot.used_at.is_null()).tuples()
)
