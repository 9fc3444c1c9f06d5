"""Measure `parsegate db import` on SQLite databases of 10,000 and 100,000 jobs.

The jobs are copies of one that `parsegate parse` has finished, with all of its rows. The store stays where it is.
"""

import os
import shutil
import sqlite3
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Final

import psycopg

from bench.kit import Spread, Table, interleaved, is_full, ratio, resident_mb
from models.db.database import close_connection, open_database
from models.money.stored_entries import store_changed_entries
from tests.support.provider.other_provider import serve_other_provider
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres

SIZES: Final = (10_000, 100_000)
QUICK_SIZES: Final = (100, 1_000)
MAX_SECONDS: Final = 300
MAX_MEMORY_MB: Final = 300
MAX_RATIO: Final = 12
SAMPLE_S: Final = 0.2
_CHILD_TICKS: Final = slice(13, 15)
"""`cutime` and `cstime`, among the fields after the name in proc_pid_stat(5)."""
_OWNERS: Final = {"document_id", "job_id", "attempt_id"}
"""A table with one of these columns has rows for each job."""
_KEYS: Final = _OWNERS | {"delivery_id", "provider_job_id", "correlation_id", "request_key", "work_key", "raw_sha256"}
_COUNTERS: Final = {"history_id", "entry_id", "closes", "follows", "slot_id"}
_COUNTER_STEP: Final = 100
"""More than the rows that one job has in any table."""


def parse_one(folder: Path) -> Path:
    """Parse a document as live work, and return the data folder."""
    (folder / "letter.txt").write_text("A letter.\n")
    provider = serve_other_provider()
    environment = {
        "LLAMA_CLOUD_API_KEY": "llx-bench",
        "LLAMA_CLOUD_BASE_URL": provider.base_url,
        "PARSEGATE_DAILY_BUDGET_USD": "5",
    }
    try:
        with Program("parse", "letter.txt", "--routing", "provider", folder=folder, environment=environment) as program:
            assert program.wait(MAX_SECONDS) == 0, program.output
    finally:
        provider.stop()
    open_database(f"sqlite:///{folder}/parsegate-data/parsegate.db")
    store_changed_entries()
    close_connection()
    return folder / "parsegate-data"


def grow(data_dir: Path, jobs: int) -> None:
    """Copy the one job that is there."""
    with closing(sqlite3.connect(data_dir / "parsegate.db")) as database, database:
        database.execute("PRAGMA cache_size = -500000")
        database.create_function("copied_key", 2, _copied_key)
        database.execute("CREATE TEMP TABLE copies (n INTEGER)")
        database.executemany("INSERT INTO copies VALUES (?)", [(number,) for number in range(1, jobs)])
        triggers = database.execute("SELECT name, sql FROM sqlite_master WHERE type = 'trigger'").fetchall()
        for name, _ in triggers:
            database.execute(f"DROP TRIGGER {name}")
        for (table,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
            columns = [name for (name,) in database.execute("SELECT name FROM pragma_table_info(?)", (table,))]
            if _OWNERS.intersection(columns):
                values = ", ".join(map(_copied_value, columns))
                database.execute(f"INSERT INTO {table} SELECT {values} FROM copies CROSS JOIN {table}")
        for _, definition in triggers:
            database.execute(definition)


def _copied_value(column: str) -> str:
    if column in _KEYS:
        return f"copied_key({column}, n)"
    if column in _COUNTERS:
        return f"{column} + n * {_COUNTER_STEP}"
    return column


def _copied_key(key: str | None, number: int) -> str | None:
    if key is None:
        return None
    return sha256(f"{key}:{number}".encode()).hexdigest()[: len(key)]


def ended_cpu_s(postgres: Postgres) -> float:
    """The CPU time of the commands and of PostgreSQL's sessions that have ended. Other load hardly changes it."""
    server_id = (postgres.data / "postmaster.pid").read_text().split()[0]
    ticks = 0
    for process in ("self", server_id):
        fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
        ticks += sum(map(int, fields[_CHILD_TICKS]))
    return ticks / os.sysconf("SC_CLK_TCK")


def measure(postgres: Postgres, original: Path, jobs: int) -> Mapping[str, float]:
    """Import a copy of a data folder into an empty database."""
    with psycopg.connect(postgres.url, autocommit=True) as server:
        server.execute("DROP DATABASE IF EXISTS target")
        server.execute("CREATE DATABASE target")
        server.execute("CHECKPOINT")
    url = postgres.url.rpartition("/")[0] + "/target"
    data_dir = shutil.copytree(original, original.with_name("moving"))
    environment = {"PARSEGATE_DATABASE_URL": url, "PARSEGATE_DATA_DIR": str(data_dir)}
    memory_mb = 0.0
    cpu_before_s = ended_cpu_s(postgres)
    begun = time.perf_counter()
    with Program("db", "import", str(data_dir), "--yes", folder=original.parent, environment=environment) as program:
        while program.process.poll() is None:
            memory_mb = max(memory_mb, resident_mb(program.process.pid))
            time.sleep(SAMPLE_S)
        seconds = time.perf_counter() - begun
        assert program.wait() == 0, program.output
        rows = int(program.wait_for(r"Moved ([\d,]+) rows")[1].replace(",", ""))
    with psycopg.connect(url) as target:
        assert target.execute("SELECT count(*) FROM job WHERE cost > 0").fetchall() == [(jobs,)]
    shutil.rmtree(data_dir)
    cpu_s = ended_cpu_s(postgres) - cpu_before_s
    file_mb = (original / "parsegate.db").stat().st_size / 1e6
    return {"rows": rows, "file_mb": file_mb, "seconds": seconds, "cpu_s": cpu_s, "memory_mb": memory_mb}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Compare the two sizes."""
    with ExitStack() as stack:
        postgres = Postgres(folder / "postgres")
        stack.callback(postgres.stop)
        postgres.start()
        first = parse_one(folder)
        subjects = {}
        for jobs in SIZES if is_full(seconds) else QUICK_SIZES:
            data_dir = shutil.copytree(first, folder / f"jobs-{jobs}")
            grow(data_dir, jobs)
            subjects[f"{jobs:,}"] = partial(measure, postgres, data_dir, jobs)
        found = interleaved(rounds, subjects, say)
    small, large = found
    rows = []
    for name, figures in found.items():
        sizes = [f"{figures[figure][0]:,.0f}" for figure in ("rows", "file_mb")]
        costs = [Spread.of(figures[figure]).shown() for figure in ("seconds", "cpu_s", "memory_mb")]
        rows.append((name, *sizes, *costs, f"{ratio(found, name, small, 'seconds'):.1f}"))
    return Table(
        name="import",
        columns=("jobs", "rows", "SQLite file, MB", "seconds", "CPU seconds", "peak memory, MB", "ratio of times"),
        rows=rows,
        data=found,
        targets=[
            (f"under {MAX_SECONDS} seconds", max(found[large]["seconds"]) < MAX_SECONDS),
            (f"under {MAX_MEMORY_MB} MB", max(found[large]["memory_mb"]) < MAX_MEMORY_MB),
            (f"at most {MAX_RATIO} times as long", ratio(found, large, small, "seconds") <= MAX_RATIO),
        ],
    )
