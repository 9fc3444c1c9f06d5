"""Statements per document, and throughput when the database is far away.

Every process reaches PostgreSQL through a proxy that counts statements and can delay each round trip.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full
from bench.path import DOCUMENTS, PROVIDER_LIMITS, QUICK, installed, parse_all, rest, starter
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.system.sql_proxy import sql_proxy

NEAR, FAR = "none", "5 ms"
DELAYS_S: Final = {NEAR: 0.0, FAR: 0.005}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure one installation, with a daily budget, at each delay."""
    count = DOCUMENTS if is_full(seconds) else QUICK
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        proxy = stack.enter_context(sql_proxy(postgres.url))
        provider = starter(folder, stack)("simulator", "--port", "0", "--latency", "0", *PROVIDER_LIMITS)
        settings = {
            "LLAMA_CLOUD_BASE_URL": provider.ready_url(),
            "PARSEGATE_DATABASE_URL": proxy.database_url,
            "PARSEGATE_DAILY_BUDGET_USD": "1000",
        }
        subject = installed(folder, broker, postgres, stack, **settings)

        def measure(delay_s: float) -> Mapping[str, float]:
            rest(subject)
            proxy.delay_s = delay_s
            proxy.statements.clear()
            figures = parse_all(subject, folder, broker, count)
            return {"rate": figures["rate"], "statements": len(proxy.statements) / count}

        for _ in range(2):  # Open the connections and prepare the statements.
            measure(0.0)
        found = interleaved(rounds, {label: partial(measure, delay) for label, delay in DELAYS_S.items()}, say)
    rate, statements = Spread.of(found[FAR]["rate"]).middle, Spread.of(found[NEAR]["statements"]).middle
    return Table(
        name="database",
        columns=("delay per round trip", "documents/s", "statements/document"),
        rows=[(label, *(Spread.of(values).shown(1) for values in row.values())) for label, row in found.items()],
        data=found,
        targets=[
            (f"at most 50 statements per document: {statements:.1f}", statements <= 50),
            (f"12 documents per second at {FAR}: {rate:.1f}", rate >= 12),
        ],
    )
