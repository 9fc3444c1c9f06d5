"""Check that per-document and periodic operations do not slow down as the database grows.

Three databases on one PostgreSQL server hold 1,000, 100,000 and 1,000,000 finished jobs; the larger ones also hold
100,000 jobs waiting for their tenant's budget. All are copies of one real job with its attempt, result, history, ledger
entries and event. The production functions are measured in interleaved rounds.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import psycopg

from actors.scheduler.loop import sweep
from bench.copies import APART, EXHAUSTED, grow
from bench.kit import Table, is_full, ratio
from domain.job.states import JobState
from domain.money.amounts import ZERO
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit.policy import configured_limits
from domain.reach import Reach
from domain.wire.messages import EventMessage
from gateway.dashboard.job.timeline import load_timeline
from gateway.dashboard.money import Formatter, load_overview
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.admin import tokens
from models.admin.tokens import Bearer
from models.db.database import close_connection, database, open_database
from models.jobs.listing import JobCursor, JobFilter, list_jobs
from models.jobs.records import accept_submission, get_job
from models.jobs.schedule import claim_due, next_due
from models.migrations import migrate
from models.money.budgets import find_balances, set_budget
from models.ratelimit.status import list_limits, list_waiting_jobs
from models.tables import Job
from tests.support.database import make_submission
from tests.support.system.servers import Postgres
from tests.support.world import World, world_of

SIZES: Final = (1_000, 100_000, 1_000_000)
WAITING: Final = 100_000
QUICK: Final = 100
"""How many times smaller all is in a quick run."""
TURNS: Final = 90
"""How often each thing is done in a round, in one database after the other: the machine's speed changes within a
second. The middle one counts."""
FEW: Final = 18
"""The same for documents and the dashboard's pages. As many warm a connection: a plan is kept after ten uses."""
DUE: Final = 10
"""Jobs that each sweep and each claim finds due."""
PAGE: Final = 50
DASHBOARD: Final = "dashboard: "
NOTHING: Final = "SELECT 1"
BARE: Final = "ten rows updated in plain SQL"
DOCUMENT, CHECK = "a document", "a budget check"
READ: Final = ", pages read"
"""Ends the names of what PostgreSQL read, which no other load on the machine changes."""

_WHILE_IT_GROWS: Final = {"max_wal_size": "8GB", "wal_level": "minimal", "max_wal_senders": "0"}
"""PostgreSQL's: a million jobs are made with neither checkpoints nor their every row in its log."""

Meter = Callable[[Callable[[], object]], float]
"""Does some work, and answers what that took."""
Trial = Callable[[Meter], float]
"""Prepares one piece of work, and has it metered."""


@dataclass(frozen=True)
class Grown:
    """A database with so many finished jobs, and some that are due when they are wanted to be."""

    url: str
    folder: Path
    finished: int
    unfinished: Sequence[UUID] = ()


def order_one(world: World) -> Job:
    """Order a new document."""
    path = world.folder / f"{uuid4()}.txt"
    path.write_text(f"Letter {uuid4()}\n")
    return world.submit_file(path, tier="fast")


def parse_one(world: World) -> str:
    """Parse a new document from submission to result and return its unique name."""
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
    admin, [job] = Bearer(uuid4(), "admin", tokens.TokenScope.ADMIN, "default"), list_jobs(JobFilter(), 1)
    list_waiting = partial(list_waiting_jobs, PAGE, now=now, zone=settings.budget_timezone)
    formatter = Formatter.at(now, settings)
    return {
        f"{DASHBOARD}money": partial(load_overview, admin, now, settings),
        f"{DASHBOARD}rate limits": lambda: (list_limits(configured_limits(settings), now), list_waiting()),
        f"{DASHBOARD}job timeline": partial(load_timeline, job.job_id, formatter, reach=admin.reach, is_admin=True),
    }


def questions(world: World, finished: int) -> Mapping[str, Callable[[], object]]:
    """What is read all the time, and changes nothing."""
    now, rare, ours = world.now(), parse_one(world), JobFilter(Reach("default"))
    return {
        "first page of the job list": lambda: list_jobs(ours, PAGE),
        "middle page of the job list": lambda: list_jobs(ours, PAGE, JobCursor(now - finished // 2 * APART, uuid4())),
        "a search by a rare name": lambda: list_jobs(JobFilter(Reach("default"), text=rare), PAGE),
        "a budget's balance": lambda: find_balances([GLOBAL_DAY], now, ZoneInfo("UTC")),
        "finding the next due job": next_due,
        **dashboard(world),
        NOTHING: lambda: database.execute_sql("SELECT 1").fetchall(),
    }


def budget_check(world: World, meter: Meter) -> float:
    """A document's pages counted, its place in the queue, and its reservation."""
    job = order_one(world)
    [message] = world.queue
    assert message.actor_name == "check_budget"
    took = meter(partial(world.handle, world.queue.pop()))
    finish(world, job)
    return took


def clockwork(world: World, jobs: Sequence[UUID]) -> Mapping[str, Trial]:
    """A sweep, a claim, and what neither can do without, each time with these jobs due."""
    now, later = world.now(), world.now() + timedelta(days=1)
    change = f"UPDATE job SET due_at = %s WHERE job_id IN ({', '.join(['%s'] * len(jobs))})"

    def due_at(moment: datetime) -> int:
        return int(database.run_sql(change, (moment, *jobs)).rowcount)

    def trial(work: Callable[[], int], meter: Meter) -> float:
        found = list[int]()
        due_at(now)
        took = meter(lambda: found.append(work()))
        assert found == [len(jobs)]
        world.queue.clear()
        return took

    return {
        "a scheduler pass": partial(trial, partial(sweep, world.services)),
        "claiming due jobs": partial(trial, lambda: len(claim_due(now, later, 100))),
        BARE: partial(trial, partial(due_at, later)),
    }


def trials(grown: Grown, simulator: RunningSimulator, stack: ExitStack) -> Mapping[str, Trial]:
    """All that is measured in a database, on a connection that stays open."""
    opened = open_database(grown.url)
    stack.callback(opened.close)
    world = stack.enter_context(world_of(simulator, grown.folder))

    def plain(work: Callable[[], object]) -> Trial:
        return lambda meter: meter(work)

    def there(trial: Trial, meter: Meter) -> float:
        database.initialize(opened)
        return trial(meter)

    found: dict[str, Trial] = {DOCUMENT: plain(partial(parse_one, world)), CHECK: partial(budget_check, world)}
    found |= clockwork(world, grown.unfinished)
    found |= {name: plain(work) for name, work in questions(world, grown.finished).items()}
    return {name: partial(there, trial) for name, trial in found.items()}


def measure(sizes: Mapping[str, Mapping[str, Trial]], turns: int) -> Mapping[str, Mapping[str, float]]:
    """One round: for each database the milliseconds of each thing, and the pages that PostgreSQL reads for it."""
    found: dict[str, dict[str, float]] = {size: {} for size in sizes}
    for name in next(iter(sizes.values())):
        times = min(turns, FEW) if name.startswith((DOCUMENT, CHECK, DASHBOARD)) else turns
        took: dict[str, list[float]] = {size: [] for size in sizes}
        for _ in range(times):
            for size, its in sizes.items():
                took[size].append(its[name](timed))
        for size, its in sizes.items():
            found[size] |= {name: median(took[size]), name + READ: its[name](pages_read)}
    return found


def timed(work: Callable[[], object]) -> float:
    """Milliseconds."""
    begun = time.perf_counter()
    work()
    return (time.perf_counter() - begun) * 1000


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
        kept = kept_bytes(*list(databases.values())[-2:])
        sizes = {f"{size:,} jobs": trials(grown, simulator, stack) for size, grown in databases.items()}
        if is_full(seconds):
            measure(sizes, FEW)
        done = []
        for number in range(rounds):
            done.append(measure(sizes, TURNS if is_full(seconds) else 1))
            say(f"round {number + 1} of {rounds}")
    return table({size: {name: [one[size][name] for one in done] for name in done[0][size]} for size in sizes}, kept)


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
        set_budget(EXHAUSTED, ZERO, initiator="bench", now=world.now(), zone=ZoneInfo("UTC"))
        parse_one(world)
    close_connection()
    grow(grown.url, finished, waiting)
    now = world.now()
    ordered = [
        accept_submission(make_submission(), initiator="bench", now=now, due_at=now + timedelta(days=1))
        for _ in range(DUE)
    ]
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
    """Show the median times. The raw data also has each round, and the database pages that were read.

    Args:
        kept: bytes of a finished job.
    """
    sizes = list(found)
    rows = []
    for name in found[sizes[0]]:
        if name.endswith(READ):
            continue
        times = [f"{median(found[size][name]):.2f}" for size in sizes]
        growth = max(ratio(found, size, sizes[0], name) for size in sizes[1:])
        rows.append((name, *times, f"{growth:.2f}"))
    return Table(
        name="growth",
        columns=("milliseconds", *(f"with {size}" for size in sizes), "worst ratio"),
        rows=rows,
        data={"jobs": found, "kept_bytes": kept},
    )
