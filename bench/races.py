"""Run many threads against the same rows, for `bench.ceilings`."""

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

from domain.job.states import AttemptState, Provenance
from domain.money.amounts import Millicredits
from models.db.database import close_connection, transaction
from models.jobs import records
from models.tables import Attempt
from tests.support.database import make_submission

ZONE: Final = ZoneInfo("UTC")
ONE: Final = Millicredits(1)
BATCH: Final = 500


def attempts(count: int, now: datetime) -> list[UUID]:
    """New attempts that hold nothing."""
    ids = [uuid4() for _ in range(count)]
    with transaction():
        job = records.accept_submission(make_submission(), initiator="bench", now=now, due_at=now).job
        rows = [
            {
                "attempt_id": attempt_id,
                "job": job.job_id,
                "number": number + 1,
                # Ended attempts: a job has one under way at most, and the ledger does not ask.
                "state": AttemptState.NEVER_MADE,
                "provenance": Provenance.REAL,
                "estimate": ONE,
                "created_at": now,
            }
            for number, attempt_id in enumerate(ids)
        ]
        for first in range(0, count, BATCH):
            Attempt.insert_many(rows[first : first + BATCH]).execute()
    return ids


@dataclass(frozen=True)
class Race:
    """One round: its time, and the time of each."""

    seconds: float
    each_ms: Sequence[float]


def race(threads: int, ids: Sequence[UUID], work: Callable[[UUID], object]) -> Race:
    """Do the work for all of them in so many threads, which start together."""
    barrier = threading.Barrier(threads + 1)

    def run(mine: Sequence[UUID]) -> list[float]:
        with transaction():
            pass  # connects
        barrier.wait()
        each = []
        for one in mine:
            began = time.perf_counter()
            work(one)
            each.append((time.perf_counter() - began) * 1000)
        close_connection()
        return each

    with ThreadPoolExecutor(threads) as pool:
        running = [pool.submit(run, ids[number::threads]) for number in range(threads)]
        barrier.wait()
        began = time.perf_counter()
        each_ms = [taken for future in running for taken in future.result()]
        return Race(time.perf_counter() - began, each_ms)
