"""Scaling with more processes on the same cores, PostgreSQL load per document, and the cost of in-flight jobs.

The gateway, scheduler, RabbitMQ, PostgreSQL and simulator keep running; workers are started for each round. "In flight"
means being parsed by the provider. Ten thousand such jobs are inserted into the database while others are parsed,
because sustaining that many at 30 seconds each would take 333 submissions per second, more than this setup can do. One
round's documents show that nothing blocks on a slow provider.
"""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import psycopg

from bench.copies import OTHERS, copy_rows
from bench.kit import Spread, Table, interleaved, is_full, ratio, shared_once_mb, threads
from bench.path import PROVIDER_LIMITS, Subject, installed, parse_all, rest, starter
from bench.webhooks import purge, send, start_gateway
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ

MORE: Final = (2, 4)
"""Workers."""
IN_FLIGHT: Final = 10_000
ONE: Final = "1 worker"
FLYING: Final = f"1 worker, {IN_FLIGHT:,} in flight"
DOCUMENTS: Final = 40
"""How many a round has."""
QUICK: Final = 4
"""How many a quick one has."""
PARSE_S: Final = 30
"""How long a slow provider has a document, in the middle."""
THREADS: Final = 8
"""Of a worker process."""
MAX_MB: Final = 150
FIGURES: Final = {
    "cpu_ms": "CPU ms",
    "log_kb": "WAL kB",
    "flushes": "flushes",
    "commits": "commits",
    "rows": "rows",
    "connections": "connections",
    "threads": "worker threads",
    "mb": "worker MB",
}
"""What is measured beside the pace, and what the table calls it; the first ones are for each document."""

_FLYING: Final[Mapping[str, Mapping[str, str]]] = {
    "document": {},
    "job": {
        **OTHERS["job"],
        "state": "'parsing'",
        "due_at": "now() + interval '1 hour'",
        **dict.fromkeys(("finished_at", "provenance", "parsed_path", "parsed_sha256", "parsed_pages"), "NULL"),
    },
    "attempt": {
        **OTHERS["attempt"],
        "state": "'sent'",
        **dict.fromkeys(("settled_at", "billed"), "NULL"),
    },
    "history": {},
}
"""What is there of a job while the provider has it in hand, and what is different from a finished one."""
_FORGET_USAGE_CHANGES: Final = "DELETE FROM usage_change"
"""A trigger notes each copy for the scheduler, whose work on them would count as that of the measured documents."""


@dataclass(frozen=True)
class Site:
    """What stays while workers come and go."""

    folder: Path
    broker: RabbitMQ
    subject: Subject

    @property
    def database_url(self) -> str:
        """Where all state is."""
        return self.subject.settings["PARSEGATE_DATABASE_URL"]


def fly(url: str, count: int) -> None:
    """Put copies of the first job into the database as if the provider had them in hand."""
    with psycopg.connect(url) as database:
        database.execute("SET session_replication_role = replica")
        for table, others in _FLYING.items():
            copy_rows(database, table, 1, count, others)
        database.execute(_FORGET_USAGE_CHANGES)
    with psycopg.connect(url, autocommit=True) as database:
        database.execute("VACUUM ANALYZE")


def keep_one(url: str) -> None:
    """Put a job that was parsed aside, of which `fly` makes copies."""
    with psycopg.connect(url) as database:
        database.execute("CREATE TABLE one_job AS SELECT * FROM job LIMIT 1")
        for table, key in (("document", "document_id"), ("attempt", "job_id"), ("history", "job_id")):
            database.execute(f"CREATE TABLE one_{table} AS SELECT {table}.* FROM {table} JOIN one_job USING ({key})")


def land(url: str, count: int) -> None:
    """Take them out again."""
    with psycopg.connect(url) as database:
        database.execute("SET session_replication_role = replica")
        for table in _FLYING:
            key, letter = ("document_id", "d") if table == "document" else ("job_id", "j")
            copies = f"SELECT md5('{letter}' || n)::uuid FROM generate_series(1, {count}) n"
            database.execute(f"DELETE FROM {table} WHERE {key} IN ({copies})")
        database.execute(_FORGET_USAGE_CHANGES)


def work_done(url: str) -> dict[str, int]:
    """What PostgreSQL has done so far: kilobytes of its log, its flushes to the disk, commits, rows written."""
    with psycopg.connect(url) as database:
        found = database.execute(
            "SELECT (pg_current_wal_lsn() - '0/0') / 1024, wal_sync, xact_commit, tup_inserted + tup_updated"
            " + tup_deleted FROM pg_stat_database, pg_stat_wal WHERE datname = current_database()"
        ).fetchone()
    assert found is not None
    return dict(zip(("log_kb", "flushes", "commits", "rows"), map(int, found), strict=True))


def connections(url: str) -> int:
    """How many Parsegate has open."""
    with psycopg.connect(url) as database:
        [(count,)] = database.execute(
            "SELECT count(*) - 1 FROM pg_stat_activity WHERE datname = current_database()"
        ).fetchall()
    return int(count)


def parse_with(site: Site, processes: int, count: int, in_flight: int = 0) -> Mapping[str, float]:
    """Documents a second with so many worker processes, which are started for it.

    Args:
        in_flight: so many others are in the provider's hands meanwhile.
    """
    if in_flight:
        fly(site.database_url, in_flight)
    with Program(
        "worker", "--processes", str(processes), folder=site.folder, environment={**site.subject.settings}
    ) as worker:
        worker.wait_for("worker ready")
        session = worker.process.pid
        parse_all(site.subject, site.folder, site.broker, processes * 4)  # warm
        subject = replace(site.subject, sessions=[*site.subject.sessions, session])
        rest(subject)
        before = work_done(site.database_url)
        found = dict(parse_all(subject, site.folder, site.broker, count))
        found |= {
            "mb": shared_once_mb(session),
            "threads": threads(session),
            "connections": connections(site.database_url),
        }
    # PostgreSQL counts what a connection has done when it is closed, at the latest.
    found |= {name: (value - before[name]) / count for name, value in work_done(site.database_url).items()}
    if in_flight:
        land(site.database_url, in_flight)
    return found


def take_in(gateways: Sequence[Any], seconds: float, broker: RabbitMQ) -> Mapping[str, float]:
    """Webhooks a second that so many gateways answer together, each with its own load."""
    purge(broker.url, gateways[0].queue)
    with ThreadPoolExecutor(len(gateways)) as pool:
        found = list(pool.map(lambda each: send(each, seconds, broker, is_counted=False), gateways))
    purge(broker.url, gateways[0].queue)
    return {"rate": sum(each["rate"] for each in found)}


def parse_slowly(site: Site, provider_url: str, count: int) -> float:
    """Seconds that one worker takes for so many documents at a slow provider."""
    settings = {**site.subject.settings, "LLAMA_CLOUD_BASE_URL": provider_url}
    with Program("worker", folder=site.folder, environment=settings) as worker:
        worker.wait_for("worker ready")
        return count / parse_all(site.subject, site.folder, site.broker, count)["rate"]


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    more, count, parse_s = (MORE, DOCUMENTS, PARSE_S) if is_full(seconds) else ((), QUICK, 1)
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        start = partial(starter(folder, stack), "simulator", "--port", "0", *PROVIDER_LIMITS, "--latency")
        fast, slow = start("0"), start(str(parse_s))
        subject = installed(folder, broker, postgres, stack, workers=0, LLAMA_CLOUD_BASE_URL=fast.ready_url())
        site = Site(folder, broker, subject)
        slowly_s = parse_slowly(site, slow.ready_url(), count)
        say(f"{count} documents that the provider has for some {parse_s} s each: {slowly_s:.0f} s")
        keep_one(site.database_url)
        parsing: dict[str, Callable[[], Mapping[str, float]]] = {
            ONE: partial(parse_with, site, 1, count),
            FLYING: partial(parse_with, site, 1, count, IN_FLIGHT if is_full(seconds) else QUICK),
        }
        parsing |= {f"{many} workers": partial(parse_with, site, many, count) for many in more}
        found = interleaved(rounds, parsing, say)
        gateways = [start_gateway(folder, subject.settings, stack) for _ in range(2)]
        take_in(gateways, max(1, seconds / 2), broker)  # warm
        taking = {
            "1 gateway": partial(take_in, gateways[:1], seconds, broker),
            "2 gateways": partial(take_in, gateways, seconds, broker),
        }
        return table(found, interleaved(rounds, taking, say), slowly_s)


def table(workers: Mapping[str, Mapping[str, Sequence[float]]], gateways: Mapping[str, Any], slowly_s: float) -> Table:
    """What it says.

    Args:
        slowly_s: seconds for all documents of a round, at a slow provider.
    """
    of = {label: {name: Spread.of(values) for name, values in each.items()} for label, each in workers.items()}
    rows = [
        (
            label,
            f"{each['rate'].shown(1)} documents",
            *(f"{each[name].middle:.0f}" for name in FIGURES),
        )
        for label, each in of.items()
    ]
    taken = {label: Spread.of(each["rate"]) for label, each in gateways.items()}
    rows += [(label, f"{spread.shown()} webhooks", *[""] * len(FIGURES)) for label, spread in taken.items()]
    alone, flying = of[ONE], of[FLYING]
    slower = ratio(workers, FLYING, ONE)
    more_mb = flying["mb"].middle - alone["mb"].middle
    return Table(
        name="scale",
        columns=("processes", "per second", *FIGURES.values()),
        rows=rows,
        data={"workers": workers, "gateways": gateways, "slowly_s": slowly_s},
        targets=[
            (
                f"a worker that parses holds at most {MAX_MB} MB: {alone['mb'].middle:.0f}",
                alone["mb"].middle <= MAX_MB,
            ),
            (
                f"jobs in flight cost no thread: {flying['threads'].middle - alone['threads'].middle:+.0f}",
                flying["threads"].middle <= alone["threads"].middle,
            ),
            (f"nor memory: {more_mb:+.0f} MB", more_mb <= alone["mb"].middle * 0.05),
            (f"and no worker waits for them: {slower:.2f} of the documents a second", slower >= 0.9),
            (
                f"nor do {THREADS} threads for {DOCUMENTS} that take {PARSE_S} s each: all there in {slowly_s:.0f} s",
                slowly_s < DOCUMENTS / THREADS * PARSE_S,
            ),
        ],
    )
