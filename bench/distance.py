"""Documents per second when the database is far from the workers.

Every document waits for locks that are held across a round trip, so more workers make up for only part of the distance.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, nullcontext
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple
from uuid import uuid4

import pika

from bench.kit import Spread, Table, interleaved, is_full
from bench.path import PROVIDER_LIMITS, QUICK, START_S, Subject, installed, parse_all, starter
from domain.job.states import JobState
from domain.money.budgets import BudgetKey, BudgetScope, Period
from models.db.database import open_database
from models.jobs.cancel import cancel_job
from models.tables import Job
from tests.support.money import limit
from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import submit_message
from tests.support.samples.local_parsing import pdf_of
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.system.sql_proxy import sql_proxy
from tests.support.waiting import until

DOCUMENTS: Final = 100
"""In each round."""
WARM_UP_PER_PROCESS: Final = 4
"""Documents that are parsed before the measurement, so that each process has its connections."""


class Case(NamedTuple):
    """One row of the table. `delay_ms` is what a proxy adds to each round trip."""

    processes: int
    delay_ms: int
    has_deferred_job: bool = False

    def __str__(self) -> str:
        beside = ", beside a deferred job" if self.has_deferred_job else ""
        return f"{self.processes} workers, {self.delay_ms} ms away{beside}"


QUICK_CASES: Final = (Case(2, 20), Case(2, 20, has_deferred_job=True))
CASES: Final = (Case(2, 0), *QUICK_CASES, Case(4, 20))


@contextmanager
def deferred_job(subject: Subject, folder: Path, broker: RabbitMQ) -> Iterator[None]:
    """Keep a job of another tenant deferred: its budget has room for one of two documents of a page each."""
    tenant = f"tenant-{uuid4().hex[:8]}"
    database = open_database(subject.settings["PARSEGATE_DATABASE_URL"])
    with database.connection_context():
        limit(BudgetKey(BudgetScope.TENANT, Period.MONTH, tenant), 1)
        with pika.BlockingConnection(pika.URLParameters(broker.url)) as connection:
            channel = connection.channel()
            for number in range(2):
                path = folder / f"{tenant}-{number}.pdf"
                path.write_bytes(pdf_of((path.name,)))
                document = TestDocument(path.name, path, (), "text")
                channel.basic_publish("", subject.queue, submit_message(document, "fast", uuid4(), tenant=tenant))
        jobs = Job.select().where(Job.tenant == tenant)
        until(lambda: {job.state for job in jobs.clone()} == {JobState.COMPLETED, JobState.DEFERRED}, START_S)
        yield
        job = jobs.where(Job.state == JobState.DEFERRED).get()
        cancel_job(job.job_id, initiator="bench", now=datetime.now(UTC), instance="bench", exchange=False)


def parse_at_distance(subject: Subject, folder: Path, broker: RabbitMQ, count: int, case: Case) -> Mapping[str, float]:
    """Start workers that reach the database through a delaying proxy, and measure their throughput."""
    with sql_proxy(subject.settings["PARSEGATE_DATABASE_URL"], case.delay_ms / 1000) as proxy:
        settings = {**subject.settings, "PARSEGATE_DATABASE_URL": proxy.database_url}
        with Program("worker", "--processes", str(case.processes), folder=folder, environment=settings) as worker:
            worker.wait_for("worker ready")
            with deferred_job(subject, folder, broker) if case.has_deferred_job else nullcontext():
                parse_all(subject, folder, broker, case.processes * WARM_UP_PER_PROCESS)
                before = proxy.round_trips
                rate = parse_all(subject, folder, broker, count)["rate"]
                return {"rate": rate, "round_trips": (proxy.round_trips - before) / count}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure each case, and build the table."""
    count, cases = (DOCUMENTS, CASES) if is_full(seconds) else (QUICK, QUICK_CASES)
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        simulator = starter(folder, stack)("simulator", "--port", "0", *PROVIDER_LIMITS, "--latency", "0")
        subject = installed(folder, broker, postgres, stack, workers=0, LLAMA_CLOUD_BASE_URL=simulator.ready_url())
        measure = partial(parse_at_distance, subject, folder, broker, count)
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {str(case): partial(measure, case) for case in cases}
        found = interleaved(rounds, subjects, say)
    return Table(
        name="distance",
        columns=("processes", "documents/s"),
        rows=[(label, Spread.of(figures["rate"]).shown(1)) for label, figures in found.items()],
        data=found,
    )
