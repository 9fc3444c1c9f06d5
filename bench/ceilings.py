"""Throughput of the steps that all workers perform one at a time, where adding workers no longer helps.

The production functions run on PostgreSQL, in eight threads.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final
from uuid import UUID

from actors.admission.admit import admit_waiting
from bench.kit import Spread, Table, interleaved
from bench.races import ONE, ZONE, attempts, race
from domain.job.states import JobState
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period
from domain.ratelimit.policy import EndpointGroup, Limits
from domain.settings import Rate
from llamaparse.simulator import SimulatorSettings, serve
from models.db.database import close_connection, database, open_database, server_now, transaction
from models.jobs.records import get_job
from models.migrations import migrate
from models.money.budgets import set_budget
from models.money.ledger import reserve, settle
from models.ratelimit.limiter import Granted, RateLimiter
from models.service_tables import Permit
from tests.support.arrange import enqueue
from tests.support.money import create_job
from tests.support.system.servers import Postgres
from tests.support.world import World, world_of

THREADS: Final = 8
SHARDS: Final = 8
WAITING: Final = 60
"""Fewer than `actors.admission.admit.MAX_UNSENT`: nobody sends them here."""
ENOUGH: Final = Rate(1_000, 1)
"""A rate limit high enough that no call waits."""
COUNT_A_S: Final = 160
"""How many of each for each second that a round should last."""


def commit(_: UUID) -> None:
    """A row and nothing else: what the disk and PostgreSQL's log allow."""
    with transaction():
        database.execute_sql("INSERT INTO bench_row (note) VALUES ('a row')")


def reserve_one(keys: Sequence[BudgetKey], attempt_id: UUID) -> None:
    """A reservation in one of some budgets."""
    with transaction():
        key = keys[attempt_id.int % len(keys)]
        assert reserve(attempt_id, ONE, [key], now=datetime.now(UTC), zone=ZONE, why="bench") is None


def settle_all(count: int) -> Mapping[str, float]:
    """Settlements in the global budget, one per commit."""
    now = datetime.now(UTC)
    held = attempts(count, now)
    with transaction():
        for attempt_id in held:
            reserve_one([GLOBAL_DAY], attempt_id)

    def settle_one(attempt_id: UUID) -> None:
        with transaction():
            assert settle(attempt_id, ONE, now=now, why="bench")

    done = race(THREADS, held, settle_one)
    return {"rate": count / done.seconds, "p50_ms": median(done.each_ms)}


def admit(world: World) -> Mapping[str, float]:
    """Waiting documents get their reservations, in the step that only one thread of all may be in."""
    now = world.now()
    waiting = [create_job(now).job_id for _ in range(WAITING)]
    for job in map(get_job, waiting):
        enqueue(job, pages=1, pages_guessed=False, estimate=ONE, work_key=job.job_id.hex, due_at=now)
    done = race(1, waiting, lambda job_id: admit_waiting(world.services, newcomer=job_id))
    for job in map(get_job, waiting):
        assert job.state == JobState.RESERVED
        world.cancel(job)
    return {"rate": WAITING / done.seconds, "p50_ms": median(done.each_ms)}


def take(limiter: RateLimiter, holder: UUID) -> None:
    """Take a permit for a create call, and finish it."""
    taken = limiter.acquire(EndpointGroup.CREATE, holder)
    assert isinstance(taken, Granted)
    limiter.finish(taken.permit_id)


def measure(work: Callable[[UUID], None], count: int) -> Mapping[str, float]:
    """How many a second, and how long one takes."""
    done = race(THREADS, attempts(count, datetime.now(UTC)), work)
    Permit.delete().execute()
    return {"rate": count / done.seconds, "p50_ms": median(done.each_ms)}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    with ExitStack() as stack:
        postgres = Postgres(folder / "postgres")
        stack.callback(postgres.stop)
        postgres.start()
        open_database(postgres.url)
        stack.callback(close_connection)
        migrate()
        database.execute_sql("CREATE TABLE bench_row (note text)")
        simulator = serve(SimulatorSettings(), "127.0.0.1", 0)
        stack.callback(simulator.stop)
        world = stack.enter_context(world_of(simulator, folder))
        shards = [BudgetKey(BudgetScope.TENANT, Period.DAY, f"shard{number}") for number in range(SHARDS)]
        for key in (GLOBAL_DAY, *shards):
            set_budget(key, Millicredits(10**12), initiator="bench", now=datetime.now(UTC), zone=ZONE)
        # As with the provider's own limits: what it publishes is not tried with each call.
        limits = Limits(dict.fromkeys(EndpointGroup, (ENOUGH,)), explicit=frozenset(EndpointGroup))
        limiter = RateLimiter(limits, server_now, published=dict.fromkeys(EndpointGroup, ENOUGH))
        count = max(THREADS, round(COUNT_A_S * seconds))
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {
            "commits of one row": partial(measure, commit, count),
            "reservations in one budget": partial(measure, partial(reserve_one, [GLOBAL_DAY]), count),
            f"reservations in {SHARDS} budgets": partial(measure, partial(reserve_one, shards), count),
            "settlements": partial(settle_all, count),
            "admissions, one thread": partial(admit, world),
            "rate-limit permits": partial(measure, partial(take, limiter), count),
        }
        return table(interleaved(rounds, subjects, say))


def table(found: Mapping[str, Mapping[str, Sequence[float]]]) -> Table:
    """Build the result table."""
    rate = {label: Spread.of(each["rate"]) for label, each in found.items()}
    return Table(
        name="ceilings",
        columns=("step", "per second", "p50 ms"),
        rows=[(label, spread.shown(), Spread.of(found[label]["p50_ms"]).shown(1)) for label, spread in rate.items()],
        data=found,
    )
