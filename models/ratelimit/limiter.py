"""The rate limiter: grants permits for calls to the provider, in order, across all processes.

An ordinary permit takes one statement (`fast_path`). Everything else is decided under the limiter's lock, by the rules
in `domain.ratelimit.policy`. A call that may not start yet gets a waiting permit, and its job is due at that permit's
time. The time is an estimate: the rules are applied again when the job returns.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID, uuid4

from domain.clock import Clock
from domain.job.long_polling import can_spare_a_call
from domain.ratelimit.account import Account
from domain.ratelimit.learning import pause_s
from domain.ratelimit.policy import PERMIT_LEASE, PUBLISHED, CallOutcome, EndpointGroup, Gate, Limits, opens_at
from domain.settings import Rate
from models.db.compiled_queries import Prepared, PreparedUpdate, create
from models.db.database import is_postgres, reading, server_now, transaction, writing
from models.db.rows import refresh_row
from models.ratelimit import breakers, fast_path, learned_limits, permits, waiters
from models.ratelimit.breakers import BreakerChange
from models.ratelimit.call_log import archive_calls
from models.ratelimit.fast_path import Quota
from models.ratelimit.overrides import effective_limits, read_rows
from models.ratelimit.permits import GRACE, LOST, UPDATE_PERMIT, StoredCalls
from models.service_tables import Permit, RateLimitState

REPLAN_BATCH: Final = 200
"""How many waiting permits are rescheduled at once. Later ones follow as the queue moves."""
MIN_RESCHEDULE: Final = timedelta(milliseconds=20)
CALL_RETENTION: Final = timedelta(hours=1)
"""How long the permits of ended calls are kept for the metrics, unless a window needs them for longer."""
ARCHIVE_INTERVAL: Final = timedelta(seconds=10)
DUPLICATE_DELAY: Final = timedelta(seconds=1)
"""How long a second poll of a job waits while the first is in progress."""
SCHEDULER_LEAD: Final = timedelta(milliseconds=200)
"""The scheduler enqueues a job at most this long before it is due."""
HUNG_AFTER: Final = timedelta(seconds=60)
"""After this long, a holder with a call in progress may make another one."""
LONG_POLL_ARRIVAL: Final = timedelta(seconds=1)
"""A long poll is assumed to reach the provider within this time, and counts against the windows from then."""
IN_PROGRESS: Final = "an earlier request is still in progress"
SLOW_S: Final = 20.0
SLOW_UPLOAD_FACTOR: Final = 6

Rows = dict[str, RateLimitState]

_LOCK: Final[Prepared[RateLimitState]] = Prepared(
    lambda: RateLimitState.select().order_by(RateLimitState.name).for_update()
)
_UPDATE_ROW: Final = PreparedUpdate(RateLimitState, lambda name: RateLimitState.name == name, RateLimitState.name)
_DELETE_OPEN: Final[Prepared[Any]] = Prepared(
    lambda permit_id: Permit.delete().where(Permit.permit_id == permit_id, Permit.done_at.is_null()), Permit.permit_id
)


@dataclass(frozen=True)
class Granted:
    """The call may start now."""

    permit_id: int


@dataclass(frozen=True)
class Scheduled:
    """The call must wait until `at`, for the reason `why`."""

    at: datetime
    why: str


class RateLimiter:
    """Grants permits. Call its methods outside any transaction; each may raise `StoreUnavailable`.

    Args:
        limits: the configured limits.
        clock: the database's time.
        published: the provider's published limits.
        slow_s: a call that takes longer counts as slow. An upload may take `SLOW_UPLOAD_FACTOR` times as long.
        on_change: called for every breaker that opens or closes, in the transaction that changes it.
    """

    def __init__(
        self,
        limits: Limits,
        clock: Clock,
        published: dict[EndpointGroup, Rate] | None = None,
        *,
        slow_s: float = SLOW_S,
        on_change: Callable[[BreakerChange], None] | None = None,
    ) -> None:
        self.limits = limits
        self._clock, self._on_change = clock, on_change
        self._published = PUBLISHED if published is None else published
        self._slow = {group: timedelta(seconds=slow_s) for group in EndpointGroup}
        self._slow[EndpointGroup.UPLOAD] *= SLOW_UPLOAD_FACTOR
        self._held = set[int]()
        self._quotas: dict[EndpointGroup, Quota] = {}
        self._archived_at: datetime | None = None

    def acquire(
        self,
        group: EndpointGroup,
        holder: UUID,
        job_id: UUID | None = None,
        *,
        min_interval_s: float = 0.0,
        patience_s: float = 0.0,
    ) -> Granted | Scheduled:
        """Grant a permit, or schedule one and make the job due at its time. Asking again keeps the place in the queue.

        Args:
            holder: what the call is for. A holder makes one call at a time on a group.
            min_interval_s: the time that must have passed since the holder's last call ended.
            patience_s: the caller sleeps through a wait of up to this long, so the job is not rescheduled for it.
        """
        interval = timedelta(seconds=min_interval_s)
        permit_id = self._try_fast_path(group, holder, job_id, interval)
        if permit_id is None:
            answer = self._throttle(group, holder, job_id, interval) or self._decide(group, holder, job_id, patience_s)
            if isinstance(answer, Scheduled):
                return answer
            permit_id = answer.permit_id
        self._held.add(permit_id)
        return Granted(permit_id)

    def try_acquire_long_poll(self) -> int | None:
        """Count a long poll as a read, and return its permit's id. None if it would wait, or make other calls wait.

        The permit ends by itself after `LONG_POLL_ARRIVAL`. Until the answer, it would look like a slow call to the
        circuit breaker, and take the place of a call in progress. Call `finish` only to report a 429.
        """
        permit_id = self._try_fast_path(EndpointGroup.READ, uuid4(), None, timedelta()) or self._grant_spare_read()
        if permit_id is not None:
            with writing():
                UPDATE_PERMIT.run({"outcome": CallOutcome.OK, "done_at": self._clock() + LONG_POLL_ARRIVAL}, permit_id)
        return permit_id

    def finish(
        self,
        permit_id: int,
        outcome: CallOutcome = CallOutcome.OK,
        *,
        retry_after_s: float | None = None,
        error: str = "",
        key_id: str = "",
    ) -> None:
        """Record the end of a call. If that fails, the call counts as in progress until its lease expires.

        Args:
            retry_after_s: the `Retry-After` of a 429.
            error: the provider's message, if it rejected the API key.
            key_id: identifies the API key that the call used.
        """
        self._held.discard(permit_id)
        # Safe without the lock: a process that misses this end still counts the call as in progress.
        if outcome is CallOutcome.OK and fast_path.try_finish(permit_id, self._slow, self._statement_time()):
            return
        with self._lock() as (rows, now):
            permit = Permit.get_or_none(Permit.permit_id == permit_id)
            if permit is None or permit.used_at is None:
                return
            group = EndpointGroup(permit.group)
            permit.outcome = outcome if outcome in {CallOutcome.OK, CallOutcome.BUSY, CallOutcome.FAILED} else LOST
            permit.done_at = max(now, permit.used_at)
            UPDATE_PERMIT.run({"outcome": permit.outcome, "done_at": permit.done_at}, permit_id)
            slow = self._slow[group]
            changes = breakers.record_outcome(rows, permit, outcome, error=error, key_id=key_id, slow=slow, now=now)
            affected = {change.group for change in changes}
            if outcome is CallOutcome.BUSY:
                affected.update(self._learn_from_429(group, rows, permit.used_at, retry_after_s, now))
            self._announce(changes, rows)
            self._replan(sorted(affected), rows, now)

    def release(self, permit_id: int) -> None:
        """Return a permit whose call was never made."""
        self._held.discard(permit_id)
        with writing():
            _DELETE_OPEN.run(permit_id)

    def renew_leases(self) -> None:
        """Extend the leases of this process's calls in progress. Call it every `RENEW_INTERVAL_S`."""
        if held := self._held.copy():
            permits.renew_leases(held, self._clock())

    def maintain(self, *, local: bool = False) -> None:
        """Do the limiter's upkeep. The scheduler calls this about once a second.

        Expires leases, archives old calls, learns from successful ones, and moves waiting jobs forward where there is
        room. Takes the limiter's lock only if a job waits or something must be changed.

        Args:
            local: documents are parsed locally now, so no job needs to wait to be sent.
        """
        with reading():
            rows, now = read_rows(), self._clock()
            has_learned = bool(learned_limits.learn_from_successes(self._account(rows), now))
            needs_lock = has_learned or now < _last_seen(rows, now) or waiters.groups_with_waiters()
        permits.expire_leases(now, self._held)
        if self._archived_at is None or abs(now - self._archived_at) >= ARCHIVE_INTERVAL:
            archive_calls(now - max(CALL_RETENTION, effective_limits(self.limits, rows).longest_window))
            self._archived_at = now
        if needs_lock:
            with self._lock() as (rows, now):
                for name, learned in learned_limits.learn_from_successes(self._account(rows), now).items():
                    _update_row(rows, name, asdict(learned))
                waiters.delete_unneeded(now, local=local)
                self._replan(waiters.groups_with_waiters(), rows, now)

    def reconfigure(self, change: Callable[[Rows, datetime], None]) -> None:
        """Change the overrides under the lock, and reschedule the waiting jobs."""
        with self._lock() as (rows, now):
            change(rows, now)
            RateLimitState.update(revision=uuid4().hex).execute()
            self._replan(waiters.groups_with_waiters(), read_rows(), now)

    def close_breakers(self, *, unless_key: str | None = None) -> None:
        """Close the circuit breakers, because an operator has fixed the cause.

        Args:
            unless_key: close only the breakers that were opened by the rejection of another key than this one.
        """
        with reading():
            if all(row.broken_at is None for row in read_rows().values()):
                return
        with self._lock() as (rows, now):
            groups = [
                name for name in EndpointGroup if unless_key is None or rows[name].refused_key not in {None, unless_key}
            ]
            self._announce(breakers.close(rows, groups, now), rows)
            self._replan(waiters.groups_with_waiters(), rows, now)

    def polls_per_s(self) -> float:
        """The rate that frequent polls may use."""
        with reading():
            return self._account(read_rows()).polls_per_s()

    def erasure_calls_per_s(self) -> float:
        """The rate that the deletion of tenants may use."""
        with reading():
            return self._account(read_rows()).erasure_calls_per_s()

    def seconds_until(self, at: datetime) -> float:
        """The time left until a scheduled permit, by the limiter's clock. Negative once it has passed."""
        return (at - self._clock()).total_seconds()

    def _statement_time(self) -> datetime | None:
        """The time for `fast_path`. None lets PostgreSQL read its clock in the statement, saving a round trip."""
        return None if self._clock is server_now and is_postgres() else self._clock()

    def _try_fast_path(
        self, group: EndpointGroup, holder: UUID, job_id: UUID | None, interval: timedelta
    ) -> int | None:
        """Grant an ordinary permit without the lock, and return its id."""
        if not self._quotas:
            with reading():
                rows, now = read_rows(), self._clock()
            self._quotas = {name: self._quota(name, rows, now) for name in EndpointGroup}
        quota = self._quotas[group]
        if not quota.is_complete:
            return None
        slow, at = self._slow[group], self._statement_time()
        return fast_path.try_grant(quota, holder, job_id, slow=slow, min_interval=interval, now=at)

    def _grant_spare_read(self) -> int | None:
        """Grant a read that may start now, and that no limit over all calls needs for the jobs in progress."""
        group = EndpointGroup.READ
        with self._lock(group) as (rows, now):
            gate = self._gate(group, rows, StoredCalls(group, now), now)
            if rows[group].broken_at is not None or opens_at(gate, now).at > now:
                return None
            for rate in gate.hourly:
                calls = permits.count_calls(since=now - timedelta(seconds=rate.seconds))
                if not can_spare_a_call(rate, calls, permits.count_jobs_needing_calls(limit=rate.count)):
                    return None
            permit_id: int = create(Permit, group=group, holder=uuid4(), at=now, used_at=now).permit_id
            return permit_id

    def _throttle(
        self, group: EndpointGroup, holder: UUID, job_id: UUID | None, interval: timedelta
    ) -> Scheduled | None:
        """Postpone a call that follows the holder's last one too closely."""
        answered_at = permits.last_answered_at(group, holder, self._clock() - interval) if interval else None
        if answered_at is None:
            return None
        at = answered_at + interval + SCHEDULER_LEAD
        with transaction():
            waiters.reschedule_job(group, job_id, at)
        return Scheduled(at, "the same request was answered recently")

    def _decide(
        self, group: EndpointGroup, holder: UUID, job_id: UUID | None, patience_s: float
    ) -> Granted | Scheduled:
        """Apply the full rules under the lock."""
        with self._lock(group) as (rows, now):
            own = permits.find_open_permit(group, holder)
            if own is not None and own.used_at is not None:
                if now - own.used_at < HUNG_AFTER:
                    return _postpone_duplicate(group, job_id, now)
                # The hung call still counts against the windows, but no longer blocks its holder.
                UPDATE_PERMIT.run({"holder": uuid4()}, own.permit_id)
                own = None
            if own is None:
                place = permits.next_place(group, job_id, now)
            else:
                place = permits.Place(own.priority, own.queue_rank, own.permit_id)
            calls = StoredCalls(group, now, before=place)
            if rows[group].broken_at is None and now - min(calls.start_times, default=now) > self._slow[group]:
                self._announce(breakers.trip(rows, group, self._slow[group], now), rows)
            self._refresh_quota(group, rows, now)
            opening = opens_at(self._gate(group, rows, calls, now), now)
            used_at = now if opening.at <= now else None
            columns: dict[str, Any] = {"at": opening.at, "why": opening.why, "used_at": used_at}
            if own is None:
                columns |= {"priority": place.priority, "queue_rank": place.queue_rank}
                permit_id = create(Permit, group=group, holder=holder, job_id=job_id, **columns).permit_id
            else:
                UPDATE_PERMIT.run(columns, permit_id := own.permit_id)
            if opening.at > now:
                if opening.at > now + timedelta(seconds=patience_s):
                    waiters.begin_wait(group, job_id, opening, self.limits.zone)
                return Scheduled(opening.at, opening.why)
            if own is not None and job_id is not None:
                waiters.end_wait(job_id)
            if rows[group].broken_at is not None:
                breakers.begin_probe(rows[group], permit_id)
            return Granted(permit_id)

    @contextmanager
    def _lock(self, group: EndpointGroup = EndpointGroup.CREATE) -> Iterator[tuple[Rows, datetime]]:
        """Lock every row of the limiter, and count an acquisition on `group` for the sake of `fast_path`."""
        with transaction():
            rows = {row.name: row for row in _LOCK.rows()} if is_postgres() else read_rows()
            # Read under the lock, so that times are in the same order as the decisions.
            now = self._clock()
            if now < (seen_at := _last_seen(rows, now)):
                self._follow_clock_back(rows, seen_at - now, now)
            _update_row(rows, group, {"seen_at": now, "acquisitions": rows[group].acquisitions + 1})
            yield rows, now

    def _follow_clock_back(self, rows: Rows, shift: timedelta, now: datetime) -> None:
        """After the clock was set back, shift the stored times so that no wait becomes longer."""
        permits.clamp_to(now)
        for name, row in rows.items():
            columns = ("paused_until", "cut_at", "refused_at", "retest_at", "broken_at", "probe_at", "recovered_at")
            shifted = {column: at - shift for column in columns if (at := getattr(row, column)) is not None}
            _update_row(rows, name, {**shifted, "seen_at": now, "revision": uuid4().hex})
        self._replan(waiters.groups_with_waiters(), rows, now)

    def _announce(self, changes: Sequence[BreakerChange], rows: Rows) -> None:
        if changes:
            rows.update(read_rows())
        for change in changes:
            if change.after.is_open and not change.before.is_open and change.group is not EndpointGroup.READ:
                # In hybrid mode the local parser takes over now, so no job should wait for its next try.
                waiters.wake_senders(change.at)
            if self._on_change is not None:
                self._on_change(change)

    def _account(self, rows: Rows) -> Account:
        return learned_limits.load_account(self.limits, rows, self._published)

    def _quota(self, group: EndpointGroup, rows: Rows, now: datetime) -> Quota:
        account = self._account(rows)
        windows = tuple(rate for rate, _ in account.windows(group, now))
        has_in_flight_limit = group is EndpointGroup.CREATE and account.limits.in_flight is not None
        is_complete = not account.shared_windows(now) and not has_in_flight_limit
        safe_rate = account.safe_rate(group, now)
        return Quota(group, rows[group].revision, windows, safe_rate, account.expects_429(group, now), is_complete)

    def _refresh_quota(self, group: EndpointGroup, rows: Rows, now: datetime) -> None:
        """Replace the copy of a group's limits. An unchanged one is kept, with the room that it has counted."""
        if (quota := self._quota(group, rows, now)) != self._quotas[group]:
            self._quotas[group] = quota

    def _gate(self, group: EndpointGroup, rows: Rows, calls: StoredCalls, now: datetime) -> Gate:
        account = self._account(rows)
        in_flight = account.limits.in_flight if group is EndpointGroup.CREATE else None
        return replace(
            account.gate(group, calls, StoredCalls(None, now, queue=calls), now),
            paused_until=rows[group].paused_until,
            breaker_opening=breakers.next_probe(rows[group], now),
            in_flight_remaining=None if in_flight is None else in_flight - permits.attempts_in_flight(now),
        )

    def _learn_from_429(
        self, group: EndpointGroup, rows: Rows, started_at: datetime, retry_after_s: float | None, now: datetime
    ) -> Sequence[EndpointGroup]:
        """Record what a 429 shows. Pause the groups that it concerns, and return them."""
        lesson = learned_limits.learn_from_refusal(self._account(rows), group, started_at, now)
        for name, learned in lesson.learned.items():
            _update_row(rows, name, asdict(learned))
        until = now + timedelta(seconds=pause_s(retry_after_s, lesson.refused_for_s))
        for paused in lesson.paused:
            paused_until = max(until, rows[paused].paused_until or now)
            _update_row(rows, paused, {"paused_until": paused_until, "revision": uuid4().hex})
        return lesson.paused

    def _replan(self, groups: Iterable[EndpointGroup], rows: Rows, now: datetime) -> None:
        """Give the waiting permits new times, in order."""
        for group in groups:
            schedule: list[datetime] = []
            gate = self._gate(group, rows, StoredCalls(group, now, schedule=schedule), now)
            for permit in list(waiters.select_waiting(group).limit(REPLAN_BATCH)):
                if permit.at <= now:
                    # Its job is already due. After `GRACE` no room is kept for it, but it keeps its turn.
                    schedule += [permit.at] if permit.at > now - GRACE else []
                    continue
                opening = opens_at(gate, now)
                schedule.append(opening.at)
                if abs(opening.at - permit.at) > MIN_RESCHEDULE:
                    UPDATE_PERMIT.run({"at": opening.at, "why": opening.why}, permit.permit_id)
                    waiters.begin_wait(group, permit.job_id, opening, self.limits.zone)


def _last_seen(rows: Rows, default: datetime) -> datetime:
    return max((row.seen_at for row in rows.values() if row.seen_at is not None), default=default)


def _update_row(rows: Rows, name: str, columns: dict[str, Any]) -> None:
    if columns:
        _UPDATE_ROW.run(columns, name)
        refresh_row(rows[name], columns)


def _postpone_duplicate(group: EndpointGroup, job_id: UUID | None, now: datetime) -> Scheduled:
    """Postpone a second message while the holder's call is in progress. The job's message does not mention it."""
    if group is EndpointGroup.READ:
        # This poll may be the one that would bring the result, so it must not be lost.
        waiters.reschedule_job(group, job_id, at := now + DUPLICATE_DELAY)
        return Scheduled(at, IN_PROGRESS)
    # During an upload the job is not due for a quarter of an hour, and this message may be the first one,
    # redelivered because its worker died.
    at = now + PERMIT_LEASE + DUPLICATE_DELAY
    if job_id is not None:
        waiters.wake_senders(at, job_id)
    return Scheduled(at, IN_PROGRESS)
