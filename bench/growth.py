"""What grows with the number of jobs in the database: nothing that is done for each document, or all the time, may.

Three databases on one PostgreSQL hold a thousand, a hundred thousand and a million finished jobs, the larger ones also
a hundred thousand that wait for their tenant's budget. They are copies of one real job with all that it left: attempt,
result, history, ledger, event. What is measured are the production functions themselves, in turns.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, Final
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import psycopg
from psycopg import sql

from actors.clock import sweep
from bench.kit import Spread, Table, interleaved, is_full, ratio
from domain.budgets import GLOBAL_DAY, BudgetKey, Period, Scope
from domain.job_state import JobState
from domain.messages import EventMessage
from domain.money import ZERO
from domain.pace import limits_of
from gateway.dashboard.money import Writer, today
from gateway.dashboard.story import story_of
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models import tokens
from models.budgets import balances_of, set_budget
from models.database import close_connection, database, open_database
from models.due import claim_due
from models.jobs import accept_order, get_job
from models.listing import Place, Wanted, list_jobs
from models.migrations import migrate
from models.pace_view import view_limits, view_waiting
from models.tables import Job
from models.tokens import Bearer
from tests.servers import Postgres
from tests.state import an_order
from tests.world import World, world_of

SIZES: Final = (1_000, 100_000, 1_000_000)
WAITING: Final = 100_000
QUICK: Final = 100
"""How many times smaller all is in a quick run."""
MOST_GROWTH: Final = 1.1
TURNS: Final = 6
"""How often the databases take turns in a round: the machine's speed changes within seconds."""
TIMES: Final = 15
"""How often each is done in a turn; the middle one counts. Documents and the dashboard's pages are fewer."""
FEW: Final = 3
DUE: Final = 10
"""Jobs that each sweep and each claim finds due."""
PAGE: Final = 50
APART: Final = timedelta(seconds=7)
"""Between the copies' orders."""
DASHBOARD: Final = "the dashboard's "
MOST_DASHBOARD_MS: Final = 100
"""Its pages have more to show of a larger database, so they have a limit and no ratio."""
NOTHING: Final = "a question that asks nothing"
READ: Final = ", pages read"
"""Ends the names of what PostgreSQL read, which no other load on the machine changes."""

EXHAUSTED: Final = BudgetKey(Scope.TENANT, Period.DAY, "waiting")
"""The budget that all who wait are waiting for."""

_WHILE_IT_GROWS: Final = {"max_wal_size": "8GB", "wal_level": "minimal", "max_wal_senders": "0"}
"""PostgreSQL's: a million jobs are made with neither checkpoints nor their every row in its log."""
_KEYS: Final = {"document_id": "d", "job_id": "j", "attempt_id": "a", "delivery_id": "e"}
_TABLES: Final = ("document", "job", "attempt", "result", "history", "delivery", "ledger_entry")
_INDEXES: Final = """
SELECT indexname, indexdef FROM pg_indexes
WHERE schemaname = current_schema() AND tablename = ANY(%s) AND indexname NOT IN (SELECT conname FROM pg_constraint)"""
"""Those that can be made again when all rows are there, which is much faster."""
_OWN: Final = frozenset({"history_id", "entry_id"})
"""Columns that PostgreSQL counts by itself."""
OTHERS: Final[Mapping[str, Mapping[str, str]]] = {
    "job": {
        "work_key": "NULL",
        "created_at": f"created_at - n * interval '{APART}'",
        "correlation_id": "gen_random_uuid()",
    },
    "attempt": {
        "provider_job_id": "'pjb-' || n",
        "file_id": "NULL",
        # At the provider's published pace: 432,000 of them today.
        "settled_at": "settled_at - n * interval '200 milliseconds'",
    },
}
_WAITS: Final = {
    "state": "'deferred'",
    "tenant": "'waiting'",
    "turn": "1000000000 + n",
    "waits_for": f"'{EXHAUSTED}'",
    "due_at": "now() + interval '1 day'",
    "work_key": "NULL",
    **dict.fromkeys(("finished_at", "provenance", "parsed_path", "parsed_sha256", "parsed_pages"), "NULL"),
}


@dataclass(frozen=True)
class Grown:
    """A database with so many finished jobs, and some that are due when they are wanted to be."""

    url: str
    folder: Path
    finished: int
    unfinished: Sequence[UUID] = ()


def copy_rows(database: psycopg.Connection[Any], table: str, first: int, last: int, others: Mapping[str, str]) -> None:
    """Copies of all rows of a table that belong to the one job, with ids of their own, numbered `first` to `last`."""
    found = database.execute(
        "SELECT column_name FROM information_schema.columns WHERE table_name = %s ORDER BY ordinal_position", (table,)
    ).fetchall()
    columns = [name for (name,) in found if name not in _OWN]
    ids = {name: f"md5('{letter}' || n)::uuid" for name, letter in _KEYS.items()}
    said = ids | dict(others)
    # An attempt's id is NULL in the history of its job.
    values = [
        f"CASE WHEN {name} IS NULL THEN NULL ELSE {said[name]} END" if name in ids else said.get(name, name)
        for name in columns
    ]
    where = " WHERE kind = 'reserve'" if table == "ledger_entry" else ""
    database.execute(
        sql.SQL("INSERT INTO {} ({}) SELECT {} FROM (SELECT * FROM one_{}{}) one, generate_series({}, {}) n").format(
            sql.Identifier(table),
            sql.SQL(", ").join(map(sql.Identifier, columns)),
            sql.SQL(", ").join(map(sql.SQL, values)),
            sql.SQL(table),
            sql.SQL(where),
            first,
            last,
        )
    )


def grow(url: str, finished: int, waiting: int) -> None:
    """Copy the one job that is there."""
    with psycopg.connect(url) as database:
        # The copies are what they are copies of: nobody need look at each.
        database.execute("SET session_replication_role = replica")
        database.execute("SET maintenance_work_mem = '256MB'")
        indexes = database.execute(_INDEXES, (list(_TABLES),)).fetchall()
        for name, _ in indexes:
            database.execute(sql.SQL("DROP INDEX {}").format(sql.Identifier(name)))
        for table in _TABLES:
            database.execute(f"CREATE TEMP TABLE one_{table} AS SELECT * FROM {table}")
        # Into a table that was emptied in the same transaction rows are written once, and not to the log as well.
        database.execute(f"TRUNCATE {', '.join(_TABLES)} CASCADE")
        for table in _TABLES:
            database.execute(f"INSERT INTO {table} SELECT * FROM one_{table}")
            copy_rows(database, table, 1, finished, OTHERS.get(table, {}))
        for table in ("document", "job"):
            copy_rows(
                database, table, finished + 1, finished + waiting, _WAITS if table == "job" else {"tenant": "'waiting'"}
            )
        database.execute("TRUNCATE settled_sum")
        database.execute("INSERT INTO settled_sum SELECT * FROM settled_sum_recounted")
        for _, definition in indexes:
            database.execute(definition)
    with psycopg.connect(url, autocommit=True) as database:
        database.execute("VACUUM ANALYZE")
        database.execute("CHECKPOINT")


def order_one(world: World) -> Job:
    """Order a new document."""
    path = world.folder / f"{uuid4()}.txt"
    path.write_text(f"Letter {uuid4()}\n")
    return world.order_file(path, tier="fast")


def parse_one(world: World) -> str:
    """Parse a new document, from its order to its result; answers its name, which is nobody else's."""
    return finish(world, order_one(world)).document.filename


def finish(world: World, job: Job) -> Job:
    """Take a job to its end as its messages and webhooks would; nothing of the tests' own is timed with it."""
    world.drain()
    while (job := get_job(job.job_id)).state == JobState.PARSING:
        world.handle_event(EventMessage(job_id=job.job_id))
        world.drain()
    assert job.state == JobState.COMPLETED, job.message
    return job


def dashboard(world: World) -> Mapping[str, Callable[[], object]]:
    """What its pages ask for again every three seconds, beside the list."""
    settings, now = world.services.settings, world.now()
    admin, [job] = Bearer(uuid4(), "admin", tokens.Scope.ADMIN, "default"), list_jobs(Wanted(), 1)
    return {
        f"{DASHBOARD}money": partial(today, admin, now, settings),
        f"{DASHBOARD}pace": lambda: (view_limits(limits_of(settings), now), view_waiting(PAGE)),
        f"{DASHBOARD}story of a job": partial(story_of, job.job_id, Writer.at(now, settings), is_admin=True),
    }


def questions(world: World, finished: int) -> Mapping[str, Callable[[], object]]:
    """What is read all the time, and changes nothing."""
    now, rare, ours = world.now(), parse_one(world), Wanted(tenant="default")
    return {
        "a page of the list": lambda: list_jobs(ours, PAGE),
        "a page half way back": lambda: list_jobs(ours, PAGE, Place(now - finished // 2 * APART, uuid4())),
        "a search by a rare name": lambda: list_jobs(Wanted(tenant="default", text=rare), PAGE),
        "a budget's balance": lambda: balances_of([GLOBAL_DAY], now, ZoneInfo("UTC")),
        **dashboard(world),
        NOTHING: lambda: database.execute_sql("SELECT 1").fetchall(),
    }


def documents(world: World) -> Mapping[str, float]:
    """Whole documents, and the budget check on their way: pages counted, a place in the queue, the reservation."""
    checks = list[float]()

    def parse(meter: Callable[[Callable[[], object]], float]) -> None:
        job = order_one(world)
        [message] = world.queue
        assert message.actor_name == "check_budget"
        checks.append(meter(partial(world.handle, world.queue.pop())))
        finish(world, job)

    took = timed(partial(parse, partial(timed, times=1)), FEW), median(checks)
    read = pages_read(partial(parse, pages_read)), checks[-1]
    names = "a document", "a budget check"
    return dict(zip((*names, *(name + READ for name in names)), (*took, *read), strict=True))


def clockwork(world: World, jobs: Sequence[UUID]) -> Mapping[str, float]:
    """A sweep and a claim, each time with these jobs due."""
    now, found = world.now(), dict[str, float]()
    works: dict[str, Callable[[], object]] = {
        "a sweep": partial(sweep, world.services),
        "a claim": partial(claim_due, now, now, 100),
    }

    def due_at(moment: datetime) -> None:
        Job.update(due_at=moment).where(Job.job_id.in_(jobs)).execute()

    for name, work in works.items():
        took = []
        for _ in range(2 * TIMES):
            due_at(now)
            took.append(timed(work, 1))
        due_at(now)
        found |= {name: median(took[TIMES:]), name + READ: pages_read(work)}
    assert len(world.queue) > 2 * TIMES * len(jobs), "each sweep has nudged them all"
    due_at(now + timedelta(days=1))
    return found


def measure(grown: Grown, simulator: RunningSimulator) -> Mapping[str, float]:
    """Milliseconds that each thing takes, in the middle of several times, and pages that PostgreSQL reads for it."""
    open_database(grown.url)
    try:
        with world_of(simulator, grown.folder) as world:
            asked = questions(world, grown.finished)
            found = {**documents(world), **clockwork(world, grown.unfinished)}
            for name, work in asked.items():
                times = FEW if name.startswith(DASHBOARD) else TIMES
                if times == TIMES:
                    timed(work, times)  # warm: PostgreSQL keeps a plan after ten uses
                found |= {name: timed(work, times), name + READ: pages_read(work)}
            return found
    finally:
        close_connection()


def timed(work: Callable[[], object], times: int) -> float:
    """Milliseconds, in the middle of so many times."""
    took = []
    for _ in range(times):
        begun = time.perf_counter()
        work()
        took.append((time.perf_counter() - begun) * 1000)
    return median(took)


def pages_read(work: Callable[[], object]) -> int:
    """How many pages of tables and indexes PostgreSQL looks at for it, in memory or not."""

    def so_far() -> int:
        database.execute_sql("SELECT pg_stat_force_next_flush()")
        [(count,)] = database.execute_sql(
            "SELECT blks_hit + blks_read FROM pg_stat_database WHERE datname = current_database()"
        ).fetchall()
        return int(count)

    before = so_far()
    work()
    return so_far() - before


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison of the three."""
    scale = 1 if is_full(seconds) else QUICK
    with ExitStack() as stack:
        postgres = Postgres(folder / "postgres")
        stack.callback(postgres.stop)
        postgres.start()
        with psycopg.connect(postgres.url, autocommit=True) as server:
            for name, value in _WHILE_IT_GROWS.items():
                server.execute(f"ALTER SYSTEM SET {name} = '{value}'")
        postgres.restart()
        simulator = serve(SimulatorSettings(latency_s=0, parse_limit="1000/1", upload_limit="1000/1"), "127.0.0.1", 0)
        stack.callback(simulator.stop)
        databases = {}
        for size in SIZES:
            begun, waiting = time.perf_counter(), 0 if size == SIZES[0] else WAITING
            databases[size] = new_database(postgres, simulator, folder, size // scale, waiting // scale)
            say(f"{size // scale:,} finished jobs are there after {time.perf_counter() - begun:.0f} s")
        subjects = {f"{size:,} jobs": partial(measure, grown, simulator) for size, grown in databases.items()}
        turns = TURNS * rounds if is_full(seconds) else rounds
        return table(interleaved(turns, subjects, say), kept_bytes(*list(databases.values())[-2:]))


def new_database(postgres: Postgres, simulator: RunningSimulator, folder: Path, finished: int, waiting: int) -> Grown:
    """Make one that holds so many jobs."""
    name = f"grown{finished}"
    grown = Grown(postgres.url.rpartition("/")[0] + f"/{name}", folder / name, finished)
    grown.folder.mkdir()
    with psycopg.connect(postgres.url, autocommit=True) as server:
        server.execute(f"CREATE DATABASE {name}")
    open_database(grown.url)
    migrate()
    with world_of(simulator, grown.folder) as world:
        set_budget(EXHAUSTED, ZERO, who="bench", now=world.now(), zone=ZoneInfo("UTC"))
        parse_one(world)
    close_connection()
    grow(grown.url, finished, waiting)
    now = world.now()
    ordered = [accept_order(an_order(), who="bench", now=now, due_at=now + timedelta(days=1)) for _ in range(DUE)]
    close_connection()
    return replace(grown, unfinished=[one.job.job_id for one in ordered])


def kept_bytes(smaller: Grown, larger: Grown) -> float:
    """What a finished job takes in the database, indexes included, if as many others wait in both."""
    sizes = []
    for grown in (smaller, larger):
        with psycopg.connect(grown.url) as database:
            [(size,)] = database.execute("SELECT pg_database_size(current_database())").fetchall()
            sizes.append(size)
    return float(sizes[1] - sizes[0]) / (larger.finished - smaller.finished)


def table(found: Mapping[str, Mapping[str, Sequence[float]]], kept: float) -> Table:
    """What it says.

    Args:
        kept: bytes of a finished job.
    """
    sizes = list(found)
    rows, targets = [], []
    for name in found[sizes[0]]:
        if name.endswith(READ):
            continue
        spreads = [Spread.of(found[size][name]) for size in sizes]
        growth = ratio(found, sizes[-1], sizes[0], name)
        first, last = (median(found[size][name + READ]) for size in (sizes[0], sizes[-1]))
        rows.append((name, *(spread.shown(2) for spread in spreads), f"{growth:.2f}", f"{first:,.0f} and {last:,.0f}"))
        if name.startswith(DASHBOARD):
            longest = max(spread.middle for spread in spreads)
            targets.append((f"{name} within {MOST_DASHBOARD_MS} ms: {longest:.0f} ms", longest <= MOST_DASHBOARD_MS))
        elif name != NOTHING:
            targets.append((f"{name} takes at most {MOST_GROWTH} times as long: {growth:.2f}", growth <= MOST_GROWTH))
    return Table(
        name="growth",
        columns=("milliseconds", *(f"among {size}" for size in sizes), "last / first", "pages read, first and last"),
        rows=rows,
        data={"jobs": found, "kept_bytes": kept},
        bars=[(f"a document among {size}", Spread.of(found[size]["a document"])) for size in sizes],
        unit="milliseconds, from its order to its result",
        targets=targets,
    )
