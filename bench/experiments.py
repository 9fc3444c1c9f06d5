"""What `docs/scale.md` proposes and Parsegate does not have, each as small as shows what it would give: SQL alone."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final
from uuid import UUID, uuid4

from bench.races import attempts, race
from domain.pace import Route
from models.database import database, transaction
from models.service_tables import Pace, Slot

BLOCK: Final = 10
MOST_PRICE: Final = 5
_PAST: Final = 50_000
"""Rows of a day that is over."""


def lease(_: UUID) -> None:
    """A process takes slots of the limiter in blocks, under the limiter's lock too."""
    now = datetime.now(UTC)
    with transaction():
        list(Pace.select().order_by(Pace.name).for_update())
        Slot.insert_many(
            [{"route": Route.CREATE, "holder": uuid4(), "at": now, "used_at": now} for _ in range(BLOCK)]
        ).execute()


def spend_all(shards: int, threads: int, count: int) -> Mapping[str, float]:
    """Holds in one budget that lies in several rows, until its last credit; most of them need one row alone.

    Returns:
        Holds a second, also those that were refused.

    Raises:
        SystemExit: the total was not exact: more was held than there was, or something refused that there was room for.
    """
    total = count * (1 + MOST_PRICE) // 2 * 8 // 10
    database.execute_sql("DROP TABLE IF EXISTS bench_shard")
    database.execute_sql("CREATE TABLE bench_shard (shard int PRIMARY KEY, free bigint NOT NULL CHECK (free >= 0))")
    for shard in range(shards):
        free = total // shards + (shard < total % shards)
        database.execute_sql("INSERT INTO bench_shard VALUES (%s, %s)", (shard, free))
    held = list[int]()

    def hold(attempt_id: UUID) -> None:
        price = 1 + attempt_id.int % MOST_PRICE
        if _hold_in_one(attempt_id.int // MOST_PRICE % shards, price) or _hold_in_all(price):
            held.append(price)

    done = race(threads, attempts(count, datetime.now(UTC)), hold)
    [(free,)] = database.execute_sql("SELECT sum(free)::bigint FROM bench_shard").fetchall()
    if sum(held) + free != total or free >= MOST_PRICE:
        sys.exit(f"{sum(held)} were held and {free} are free of {total}")
    return {"rate": count / done.seconds, "p50_ms": sorted(done.each_ms)[count // 2]}


def _hold_in_one(shard: int, price: int) -> bool:
    """In a transaction of its own: a row that had enough until somebody else was faster stays locked until its end."""
    with transaction():
        taken = database.execute_sql(
            "UPDATE bench_shard SET free = free - %s WHERE shard = %s AND free >= %s", (price, shard, price)
        )
        return bool(taken.rowcount)


def _hold_in_all(price: int) -> bool:
    """Gather a price from all rows, which are locked in one order."""
    with transaction():
        rows = database.execute_sql("SELECT shard, free FROM bench_shard ORDER BY shard FOR UPDATE").fetchall()
        if sum(free for _, free in rows) < price:
            return False
        for shard, free in rows:
            part = min(free, price)
            price -= part
            database.execute_sql("UPDATE bench_shard SET free = free - %s WHERE shard = %s", (part, shard))
        return True


def forget_a_day(*, by_partition: bool) -> Mapping[str, float]:
    """Rows of a day that go, one by one or with their partition: how many a second."""
    database.execute_sql("DROP TABLE IF EXISTS bench_past")
    database.execute_sql("CREATE TABLE bench_past (day int, id bigint, said text) PARTITION BY LIST (day)")
    database.execute_sql("CREATE INDEX ON bench_past (id)")
    for day in (1, 2):
        database.execute_sql(f"CREATE TABLE bench_past_{day} PARTITION OF bench_past FOR VALUES IN ({day})")
        database.execute_sql(
            "INSERT INTO bench_past SELECT %s, n, repeat('.', 200) FROM generate_series(1, %s) n", (day, _PAST)
        )
    begun = time.perf_counter()
    database.execute_sql("DROP TABLE bench_past_1" if by_partition else "DELETE FROM bench_past WHERE day = 1")
    took_s = time.perf_counter() - begun
    [(left,)] = database.execute_sql("SELECT count(*) FROM bench_past").fetchall()
    assert left == _PAST
    return {"rate": _PAST / took_s, "p50_ms": took_s * 1000}
