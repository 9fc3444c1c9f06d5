"""The ordinary case of the rate limiter: one statement to grant a permit, and one to record a good response.

Each statement does its work only where the limiter's full rules would certainly do the same. Otherwise it changes no
permit, and the caller takes the limiter's lock. On PostgreSQL no lock is held across a round trip.

A statement that waits for the group's row lock still counts permits in the snapshot from before the wait (READ
COMMITTED); only the locked row is read again. Every request for a permit therefore increments `acquisitions` in that
row, and the difference from the snapshot's value is counted as calls in progress. That keeps the limit exact.

The same counter saves counting the calls in the windows each time. A statement that finds room for n more calls returns
the counter's value n requests from now, and until then no statement of that process counts again. So the average cost
of a permit depends on how full the windows are, and not on their size.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Final
from uuid import UUID

from domain.ratelimit.policy import MAX_SPACING, EndpointGroup, probe_concurrency
from domain.settings import Rate
from models.db.database import database, is_postgres, retry_on_reconnect, transaction, writing
from models.ratelimit.permits import GRACE
from models.service_tables import Permit

# In these statements, `:name` is a parameter, `NOW` the current time, and `AGO(name)` the time a duration ago.
_CLAIM: Final = """
UPDATE pace
SET acquisitions = pace.acquisitions + 1, seen_at = CASE WHEN seen_at > NOW THEN seen_at ELSE NOW END
FROM (
    SELECT
        count(used_at) AS in_progress,
        count(*) FILTER (WHERE used_at IS NULL AND at > AGO(grace)) AS arriving,
        count(*) FILTER (WHERE used_at IS NULL AND at > AGO(spacing)) AS waiting,
        count(*) FILTER (WHERE used_at < AGO(slow)) AS slow,
        (SELECT acquisitions FROM pace WHERE name = :route) AS acquisitions
    FROM slot WHERE route = :route AND done_at IS NULL
) AS seen
WHERE name = :route AND revision = :revision AND broken_at IS NULL AND (hold_until IS NULL OR hold_until <= NOW)
    AND seen.waiting = 0 AND seen.slow = 0 AND {conditions}
"""
_IN_PROGRESS: Final = "seen.in_progress + pace.acquisitions - seen.acquisitions"
_ENDED: Final = "FROM slot WHERE route = :route AND done_at > AGO({name})"
_ROOM: Final = f"(:{{name}}_count - (SELECT count(*) {_ENDED}))"
_HAS_ROOM: Final = f"{_IN_PROGRESS} + seen.arriving < {_ROOM}"
_ROOM_UNTIL: Final = """
CASE WHEN pace.acquisitions < :room_until THEN :room_until ELSE {counter} + {room} - (
    SELECT count(used_at) FROM slot WHERE route = :route AND done_at IS NULL
) END
"""
# The conflict is with another open permit of the same holder.
_INSERT: Final = """
INSERT INTO slot (route, holder, job_id, why, at, used_at) SELECT :route, :holder, :job_id, '', {source}
ON CONFLICT DO NOTHING RETURNING {returned}
"""
_FINISH: Final = """
UPDATE slot SET outcome = 'ok', done_at = CASE WHEN used_at > NOW THEN used_at ELSE NOW END
WHERE slot_id = :permit_id AND used_at >= CASE route WHEN 'upload' THEN AGO(slow_upload) ELSE AGO(slow) END
    AND NOT EXISTS (SELECT 1 FROM pace WHERE name = slot.route AND broken_at IS NOT NULL)
RETURNING slot_id
"""


@dataclass
class Quota:
    """A process's copy of a group's limits. Until `revision` changes they can only become looser, so it stays safe.

    Args:
        safe_rate, expects_429: as in `Gate`.
        is_complete: False if the hourly or the in-flight limit applies. Those need the limiter's lock.
        room_until: the windows have room while the group's `acquisitions` are below this. Any value that was ever
            returned stays true, so threads may overwrite each other's.
    """

    group: EndpointGroup
    revision: str
    windows: tuple[Rate, ...]
    safe_rate: Rate | None
    expects_429: bool
    is_complete: bool
    room_until: int = field(default=0, compare=False)


def try_grant(
    quota: Quota, holder: UUID, job_id: UUID | None, *, slow: timedelta, min_interval: timedelta, now: datetime | None
) -> int | None:
    """Grant a permit and return its id, or return None if the limiter's lock is needed to decide.

    Args:
        slow: a call in progress for longer than this may open the circuit breaker.
        min_interval: the time that must have passed since the holder's last call ended.
        now: None for PostgreSQL's own time.
    """
    values: dict[str, Any] = {
        "route": quota.group.value,
        "revision": quota.revision,
        "room_until": quota.room_until,
        "holder": holder.hex,
        "job_id": None if job_id is None else job_id.hex,
    }
    durations = {"grace": GRACE, "spacing": MAX_SPACING, "slow": slow, "min_interval": min_interval}
    rates = {f"window{number}": rate for number, rate in enumerate(quota.windows)}
    if quota.safe_rate is not None:
        rates["safe"] = quota.safe_rate
        values["concurrency"] = probe_concurrency(quota.safe_rate, expects_429=quota.expects_429)
    for name, rate in rates.items():
        durations[name], values[f"{name}_count"] = timedelta(seconds=rate.seconds), rate.count
    statements = _grant_statements(tuple(rates), bool(min_interval), is_postgres())
    numbers: list[int] = []
    with writing() if len(statements) == 1 else transaction():
        for statement in statements:
            if (row := _run(statement, values, durations, now)) is None:
                return None
            numbers += row
    quota.room_until, permit_id = numbers
    return permit_id


def try_finish(permit_id: int, slow: Mapping[EndpointGroup, timedelta], now: datetime | None) -> bool:
    """Record a good response. Return False if it matters to a breaker, because it was slow or the breaker is open."""
    durations = {"slow": slow[EndpointGroup.CREATE], "slow_upload": slow[EndpointGroup.UPLOAD]}
    return retry_on_reconnect(lambda: _run(_FINISH, {"permit_id": permit_id}, durations, now)) is not None


@cache
def _grant_statements(rates: tuple[str, ...], has_min_interval: bool, postgres: bool) -> tuple[str, ...]:
    windows = [name for name in rates if name != "safe"]
    have_room = " AND ".join(_HAS_ROOM.format(name=name) for name in windows)
    conditions = [f"CASE WHEN pace.acquisitions + seen.arriving < :room_until THEN true ELSE {have_room} END"]
    if "safe" in rates:
        conditions.append(f"({_IN_PROGRESS} < :concurrency OR {_HAS_ROOM.format(name='safe')})")
    if has_min_interval:
        conditions.append(f"NOT EXISTS (SELECT 1 {_ENDED.format(name='min_interval')} AND holder = :holder)")
    claim = _CLAIM.format(conditions=" AND ".join(conditions))
    rooms = ", ".join(_ROOM.format(name=name) for name in windows)
    room = rooms if len(windows) == 1 else f"{'least' if postgres else 'min'}({rooms})"
    if not postgres:
        # SQLite cannot write in a WITH clause. It has one writer and no round trips.
        room_until = _ROOM_UNTIL.format(counter="pace.acquisitions - 1", room=room)
        return f"{claim} RETURNING {room_until}", _INSERT.format(source="NOW, NOW WHERE true", returned="slot_id")
    room_until = _ROOM_UNTIL.format(counter="seen.acquisitions", room=room)
    # The lease starts after any wait for the row lock.
    returned = f"coalesce(:now::timestamptz, clock_timestamp()) AS at, {room_until} AS room_until"
    insert = _INSERT.format(source="at, at FROM claimed", returned="(SELECT room_until FROM claimed), slot_id")
    return (f"WITH claimed AS ({claim} RETURNING {returned}) {insert}",)


@cache
def _translate(statement: str, postgres: bool) -> str:
    if not postgres:
        return re.sub(r"AGO\((\w+)\)", r":\1", statement).replace("NOW", ":now")
    statement = re.sub(r"AGO\((\w+)\)", r"(NOW - :\1)", statement)
    statement = statement.replace("NOW", "coalesce(:now::timestamptz, statement_timestamp())")
    return re.sub(r"(?<!:):(\w+)", r"%(\1)s", statement)


def _run(
    statement: str, values: dict[str, Any], durations: Mapping[str, timedelta], now: datetime | None
) -> list[int] | None:
    """Run a statement and return the row of numbers that it returns, if any."""
    postgres, times = is_postgres(), dict[str, Any](durations)
    if not postgres:
        assert now is not None
        times = {name: Permit.at.db_value(now - duration) for name, duration in durations.items()}
    parameters = {**values, **times, "now": Permit.at.db_value(now)}
    rows = database.obj.run_sql(_translate(statement, postgres), parameters).fetchall()
    return [int(number) for number in rows[0]] if rows else None
