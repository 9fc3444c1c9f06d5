"""How long the search for a duplicate takes on PostgreSQL: in a small database, a large one and after many copies."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

import psycopg

from bench.copies import copy_rows
from bench.growth import finish, pages_read
from bench.kit import Spread, Table, interleaved, is_full, ratio
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.db.database import database, open_database
from models.jobs.duplicates import find_duplicates
from models.migrations import migrate
from tests.support.money import pdf
from tests.support.system.servers import Postgres
from tests.support.world import world_of

OTHER_JOBS: Final = 1_000_000
SUBMISSIONS: Final = 1_000
QUICK: Final = 100
"""How many times smaller both are in a quick run."""
LOOKUPS: Final = 200
"""In each round. The middle one counts."""
MAX_GROWTH: Final = 1.2
FEW_JOBS: Final = 1_000
"""Enough for PostgreSQL to use its indexes."""
SMALL: Final = f"{FEW_JOBS:,} other jobs"

Trial = Callable[[], Mapping[str, float]]


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Build the three databases, and look up the same file in each by turns."""
    scale = 1 if is_full(seconds) else QUICK
    cases = {
        SMALL: (FEW_JOBS, 2),
        f"{OTHER_JOBS // scale:,} other jobs": (OTHER_JOBS // scale, 2),
        f"{SUBMISSIONS // scale:,} submissions of the file": (FEW_JOBS, SUBMISSIONS // scale),
    }
    with ExitStack() as stack:
        postgres = Postgres(folder / "postgres")
        stack.callback(postgres.stop)
        postgres.start()
        simulator = stack.enter_context(serve(SimulatorSettings(latency_s=0)))
        trials = {}
        for number, (label, (other_jobs, submissions)) in enumerate(cases.items()):
            say(f"building: {label}")
            url = create_database(postgres, f"duplicates_{number}")
            trials[label] = prepare(stack, simulator, url, folder / str(number), other_jobs, submissions)
        found = interleaved(rounds, trials, say)
    growth = {label: ratio(found, label, SMALL, "ms") for label in cases if label != SMALL}
    return Table(
        name="duplicates",
        columns=("database", "ms per lookup", "database pages read"),
        rows=[
            (label, Spread.of(row["ms"]).shown(2), f"{Spread.of(row['pages']).middle:.0f}")
            for label, row in found.items()
        ],
        data=found,
        targets=[(f"no slower with {label}: {value:.2f}", value <= MAX_GROWTH) for label, value in growth.items()],
    )


def create_database(postgres: Postgres, name: str) -> str:
    """Create an empty database, and return its URL."""
    with psycopg.connect(postgres.url, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return f"{postgres.url.rpartition('/')[0]}/{name}"


def prepare(
    stack: ExitStack, simulator: RunningSimulator, url: str, folder: Path, other_jobs: int, submissions: int
) -> Trial:
    """Fill a database, and return the measurement of its last job's lookup."""
    opened = open_database(url)
    stack.callback(opened.close)
    migrate()
    folder.mkdir()
    world = stack.enter_context(world_of(simulator, folder))
    path = folder / "report.pdf"
    path.write_bytes(pdf(3))
    job = finish(world, world.submit_file(path))
    add_other_jobs(url, other_jobs)
    for _ in range(submissions - 1):
        job = finish(world, world.submit_file(path))
    database.execute_sql("ANALYZE")
    lookup = partial(find_duplicates, job, world.services.settings, world.now())
    assert len(lookup().known) == 1
    pages_read(lookup)  # The first time, it also reads the catalog.

    def trial() -> Mapping[str, float]:
        database.initialize(opened)
        times = []
        for _ in range(LOOKUPS):
            begun = time.perf_counter()
            lookup()
            times.append((time.perf_counter() - begun) * 1000)
        return {"ms": median(times), "pages": pages_read(lookup)}

    return trial


def add_other_jobs(url: str, count: int) -> None:
    """Copy the only job, each time with another work key."""
    with psycopg.connect(url) as connection:
        connection.execute("SET session_replication_role = replica")  # Copies of valid rows need no checks.
        for table, others in (("document", {}), ("job", {"work_key": "md5('w' || n) || md5('k' || n)"})):
            connection.execute(f"CREATE TEMP TABLE one_{table} AS SELECT * FROM {table}")
            copy_rows(connection, table, 1, count, others)
