"""Webhooks per second, each acknowledged once its message is confirmed by a quorum queue.

The gateway has one process, and shares the machine's cores with RabbitMQ and with wrk, which sends the signed events.
"""

import json
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from typing import Final
from uuid import UUID

import pika

from bench.kit import ROOT, Spread, Table, cpu_s, interleaved
from tests.support.gateway_harness import sign
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ

PARSEGATE: Final = "Parsegate"
CONNECTIONS: Final = 64
EVENTS: Final = 2000


@dataclass(frozen=True)
class Subject:
    """A server that runs.

    Args:
        session: of its processes.
        events: a file of events that it lets in (`load.lua`).
        queue: where they end up.
        settings: what it was told.
    """

    url: str
    session: int
    events: Path
    queue: str
    settings: Mapping[str, str] = field(default_factory=dict)


def write_events(path: Path, signature: Callable[[str, bytes], str]) -> Path:
    """Events of 300 bytes as the provider sends them, each about another job."""
    random = Random(7)
    lines = []
    for number in range(EVENTS):
        job_id = str(UUID(int=random.getrandbits(128), version=4))
        data = {"job_id": f"pjb-{UUID(int=random.getrandbits(128), version=4)}", "status": "COMPLETED", "note": ""}
        event = {
            "event_id": f"evt_{number:08}",
            "event_type": "parse.success",
            "timestamp": "2026-03-02T10:00:00.000000Z",
            "data": data,
        }
        data["note"] = "." * (300 - len(json.dumps(event)))
        body = json.dumps(event)
        lines.append(f"/webhooks/llamaparse/{job_id}\t{signature(job_id, body.encode())}\t{body}\n")
    path.write_text("".join(lines))
    return path


def send(subject: Subject, seconds: float, broker: RabbitMQ, *, is_counted: bool = True) -> Mapping[str, float]:
    """Load a server for a while.

    Args:
        is_counted: whether its messages are counted, and removed; otherwise somebody works on them.

    Raises:
        SystemExit: it did not answer every request well, or a message is missing.
    """
    if is_counted:
        purge(broker.url, subject.queue)
    assert broker.main is not None
    before = cpu_s(subject.session), cpu_s(broker.main.pid)
    wrk = [
        "wrk",
        "--threads=1",
        f"--connections={CONNECTIONS}",
        f"--duration={max(1, round(seconds))}s",
        "--timeout=10s",
    ]
    script = [f"--script={ROOT / 'bench' / 'load.lua'}", subject.url, "--", str(subject.events)]
    output = subprocess.run([*wrk, *script], check=True, capture_output=True, text=True).stdout
    found = json.loads(output.strip().splitlines()[-1])
    server_s, broker_s = cpu_s(subject.session) - before[0], cpu_s(broker.main.pid) - before[1]
    if found["errors"] or (is_counted and purge(broker.url, subject.queue) < found["requests"]):
        sys.exit(f"{subject.url} did not keep its word: {found}")
    return {
        "requests": found["requests"],
        "rate": found["requests"] / found["seconds"],
        "p50_ms": found["p50_ms"],
        "p99_ms": found["p99_ms"],
        "server_us": server_s * 1e6 / found["requests"],
        "broker_us": broker_s * 1e6 / found["requests"],
    }


def purge(url: str, queue: str) -> int:
    """Empty a queue, and answer how many messages were in it."""
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        return int(connection.channel().queue_purge(queue).method.message_count)


def start_parsegate(folder: Path, broker: RabbitMQ, stack: ExitStack) -> Subject:
    """Our gateway, in its default settings."""
    postgres = Postgres(folder / "postgres")
    stack.callback(postgres.stop)
    postgres.start()
    settings = {
        "PARSEGATE_AMQP_URL": broker.url,
        "PARSEGATE_DATABASE_URL": postgres.url,
        "PARSEGATE_DATA_DIR": str(folder / "data"),
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "PARSEGATE_MODE": "mock",
    }
    with Program("db", "migrate", folder=folder, environment=settings) as migrated:
        migrated.wait()
    return start_gateway(folder, settings, stack)


def start_gateway(folder: Path, settings: Mapping[str, str], stack: ExitStack) -> Subject:
    """A gateway of an installation that is there."""
    program = stack.enter_context(Program("gateway", "--port", "0", folder=folder, environment={**settings}))
    events = write_events(folder / "parsegate.events", partial(sign, key=SECRET_KEY))
    return Subject(program.ready_url(), program.process.pid, events, "result-ingest", settings)


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Load one gateway for `seconds` in each round."""
    with ExitStack() as stack:
        broker = RabbitMQ(folder / "rabbitmq")
        stack.callback(broker.stop)
        broker.start()
        gateway = start_parsegate(folder, broker, stack)
        send(gateway, max(seconds / 2, 1), broker)  # warm up
        found = interleaved(rounds, {PARSEGATE: partial(send, gateway, seconds, broker)}, say)
    spreads = {name: Spread.of(values) for name, values in found[PARSEGATE].items()}
    cpu = f"{spreads['server_us'].middle:.0f} + {spreads['broker_us'].middle:.0f}"
    return Table(
        name="webhooks",
        columns=("webhooks/s", "p99 ms", "CPU µs: gateway + RabbitMQ"),
        rows=[(spreads["rate"].shown(), spreads["p99_ms"].shown(1), cpu)],
        data=found,
    )
