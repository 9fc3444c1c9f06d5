"""Documents per second when the database is far from the workers.

Admission holds one lock across several round trips, so more workers do not make up for the distance.
"""

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full
from bench.path import PROVIDER_LIMITS, QUICK, Subject, installed, parse_all, starter
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.system.sql_proxy import sql_proxy

DOCUMENTS: Final = 100
"""In each round."""
CASES: Final = ((0, 2), (20, 2), (20, 4))
"""The milliseconds that a proxy adds to each round trip, and the number of worker processes."""
WARM_UP_PER_PROCESS: Final = 4
"""Documents that are parsed before the measurement, so that each process has its connections."""


def parse_at_distance(
    subject: Subject, folder: Path, broker: RabbitMQ, count: int, delay_ms: int, processes: int
) -> Mapping[str, float]:
    """Start workers that reach the database through a delaying proxy, and measure their throughput."""
    with sql_proxy(subject.settings["PARSEGATE_DATABASE_URL"], delay_ms / 1000) as proxy:
        settings = {**subject.settings, "PARSEGATE_DATABASE_URL": proxy.database_url}
        with Program("worker", "--processes", str(processes), folder=folder, environment=settings) as worker:
            worker.wait_for("worker ready")
            parse_all(subject, folder, broker, processes * WARM_UP_PER_PROCESS)
            return {"rate": parse_all(subject, folder, broker, count)["rate"]}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure each case, and build the table."""
    count, cases = (DOCUMENTS, CASES) if is_full(seconds) else (QUICK, CASES[1:2])
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        simulator = starter(folder, stack)("simulator", "--port", "0", *PROVIDER_LIMITS, "--latency", "0")
        subject = installed(folder, broker, postgres, stack, workers=0, LLAMA_CLOUD_BASE_URL=simulator.ready_url())
        measure = partial(parse_at_distance, subject, folder, broker, count)
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {
            f"{processes} workers, {delay_ms} ms away": partial(measure, delay_ms, processes)
            for delay_ms, processes in cases
        }
        found = interleaved(rounds, subjects, say)
    return Table(
        name="distance",
        columns=("processes", "documents/s"),
        rows=[(label, Spread.of(figures["rate"]).shown(1)) for label, figures in found.items()],
        data=found,
    )
