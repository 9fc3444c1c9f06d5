"""How long search, the overview and usage reports take on large databases, through the gateway and the command line.

Every job is inside the reported period. Of 20 documents, 13 are ordinary, 4 are routed, 2 are copies, and one was
cancelled and then retried on another tier.
"""

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Final
from uuid import UUID, uuid4

from bench.growth import order_one
from bench.kit import Spread, Table, is_full
from bench.report_data import DAYS, fill
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.admin.tokens import TokenScope
from models.db.database import close_connection, database, is_postgres, open_database
from models.migrations import migrate
from models.money.stored_entries import store_changed_entries
from models.money.usage import GroupBy
from models.tables import Job
from tests.support.gateway_harness import Gateway, RecordingPublisher, running_gateway
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.servers import Postgres
from tests.support.world import World, world_of

JOBS: Final = {"SQLite": 200_000, "PostgreSQL": 1_000_000}
QUICK_JOBS: Final = 420
MAX_ROUNDS: Final = 3
CATCHING_UP: Final = "storing the usage entries of all jobs, once"
Request = Callable[[], object]


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Fill and measure one database after the other. `BENCH_REPORTS_PERCENT` makes both smaller."""
    percent = int(os.environ.get("BENCH_REPORTS_PERCENT", "100"))
    found = {}
    with ExitStack() as stack:
        simulator = serve(SimulatorSettings(latency_s=0), "127.0.0.1", 0)
        stack.callback(simulator.stop)
        postgres = Postgres(folder / "postgres")
        stack.callback(postgres.stop)
        postgres.start()
        for kind, url in (("SQLite", f"sqlite:///{folder / 'state.db'}"), ("PostgreSQL", postgres.url)):
            jobs = JOBS[kind] * percent // 100 if is_full(seconds) else QUICK_JOBS
            found[f"{kind}, {jobs:,} jobs"] = measure(url, folder / kind, simulator, jobs, min(rounds, MAX_ROUNDS), say)
    return table(found)


def measure(
    url: str, folder: Path, simulator: RunningSimulator, jobs: int, rounds: int, say: Callable[[str], None]
) -> Mapping[str, list[float]]:
    """The seconds that each request took in each round."""
    with serving(url, folder, simulator) as (world, gateway):
        originals = parse_originals(world, gateway)
        # One of the originals has two jobs.
        filling_s = timed(partial(fill, originals, jobs * len(originals) // (len(originals) + 1)))
        close_connection()
        say(f"{Job.select().count():,} jobs are there after {filling_s:.0f} s")
        catching_up_s = timed(catch_up)
        say(f"their usage entries are stored after {catching_up_s:.0f} s")
        if is_postgres():
            database.execute_sql("VACUUM ANALYZE")  # as autovacuum would have done in a database that grew slowly
        found = {}
        for name, request in requests(world, gateway).items():
            found[name] = [timed(request) for _ in range(rounds)]
            say(f"{name}: {Spread.of(found[name]).shown(2)} s")
    return found | {CATCHING_UP: [catching_up_s]}


@contextmanager
def serving(url: str, folder: Path, simulator: RunningSimulator) -> Iterator[tuple[World, Gateway]]:
    """Actors and a gateway on a database. The gateway's client has an admin's token and dashboard session."""
    folder.mkdir(exist_ok=True)
    open_database(url)
    migrate()
    with world_of(simulator, folder) as world:
        publisher = RecordingPublisher(enqueued=world.queue)
        settings = world.services.settings
        with running_gateway(
            folder / "store", settings=settings, publisher=lambda _: publisher, clock=world.now
        ) as gateway:
            token = gateway.token(TokenScope.ADMIN)
            login = gateway.http.post("/dashboard/login", data={"token": token}, headers={"Origin": gateway.url})
            assert login.is_redirect, login.text
            gateway.http.headers["Authorization"] = f"Bearer {token}"
            yield world, gateway
    close_connection()


def parse_originals(world: World, gateway: Gateway) -> list[UUID]:
    """Parse a document of each kind, and return their ids, each as often as it is to be copied."""
    path = world.folder / f"{uuid4()}.pdf"
    path.write_bytes(mixed_pdf("ppp"))
    ordinary, copy = (world.run_until(world.submit_file(path, tier="cost_effective")) for _ in range(2))
    path = world.folder / f"{uuid4()}.pdf"
    path.write_bytes(mixed_pdf("pTp"))
    routed = world.run_until(world.submit_file(path, tier="agentic", routing="auto"))
    retried = order_one(world)
    world.handle(world.queue.pop())
    gateway.http.post(f"/v1/documents/{retried.job_id}/cancel").raise_for_status()
    retry = gateway.http.post(f"/v1/documents/{retried.job_id}/retry", json={"tier": "agentic"}).raise_for_status()
    world.run_until(Job.get_by_id(retry.json()["job_id"]))
    return [job.document_id for job in [ordinary] * 13 + [routed] * 4 + [copy] * 2 + [retried]]


def catch_up() -> None:
    """Do what the scheduler does after an upgrade or a bulk load."""
    while store_changed_entries():
        pass


def requests(world: World, gateway: Gateway) -> Mapping[str, Request]:
    """What is measured, by name."""
    today = world.now().astimezone(world.services.settings.budget_timezone).date()
    period = {"since": str(today - timedelta(days=DAYS + 1)), "until": str(today)}

    def get(path: str, **parameters: str) -> Request:
        return lambda: gateway.http.get(path, params=parameters).raise_for_status()

    def command(*arguments: str) -> Request:
        token = gateway.http.headers["Authorization"].removeprefix("Bearer ")
        environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": token}
        program = [str(Path(sys.executable).parent / "parsegate"), *arguments]
        return partial(subprocess.run, program, cwd=world.folder, env=environment, check=True, capture_output=True)

    return {
        "search for one old name, API": get("/v1/documents", q="invoice-77.pdf", tenant="default"),
        "search for a name that no job has, dashboard": get("/dashboard/jobs", q="contract"),
        "search for a name that all jobs have, dashboard": get("/dashboard/jobs", q="invoice"),
        "first page, dashboard": get("/dashboard"),
        "overview, dashboard": get("/dashboard/overview", **period),
        "overview by user, dashboard": get("/dashboard/overview", by="user", **period),
        **{f"usage by {by}, API": get("/v1/usage", by=by, **period) for by in GroupBy},
        "usage by user, command line": command("usage", "--by", "user"),
    }


def timed(work: Request) -> float:
    """Seconds."""
    begun = time.perf_counter()
    work()
    return time.perf_counter() - begun


def table(found: Mapping[str, Mapping[str, list[float]]]) -> Table:
    """A row for each request, and a column for each database."""
    names = list(next(iter(found.values())))
    rows = [(name, *(f"{Spread.of(times[name]).middle:.2f}" for times in found.values())) for name in names]
    return Table(name="reports", columns=("seconds", *found), rows=rows, data=found)
