"""Webhooks per second, each acknowledged once its message is confirmed by a quorum queue: Parsegate against typical
alternatives.

Each server has one process and shares the machine's cores with RabbitMQ and wrk, which sends signed events over 64
connections. "Bare publishing" has no HTTP: the same messages, pipelined and confirmed, as fast as pika allows.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, Final
from uuid import UUID

import pika

from bench.kit import ROOT, Spread, Table, cpu_s, interleaved, is_full, is_installed, ratio
from bench.peers import bare, common
from tests.support.gateway_harness import sign
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import Program
from tests.support.system.servers import Postgres, RabbitMQ, free_port

PARSEGATE, WSGI, ASGI, NODE, BARE = (
    "Parsegate",
    "Falcon, gunicorn, Dramatiq",
    "FastAPI, aio-pika",
    "Node: fastify, amqplib",
    "bare publishing, no HTTP",
)
CONNECTIONS: Final = 64
EVENTS: Final = 2000
PAUSE_MS: Final = 20
"""Between two requests of a connection, where all are given the same load."""
SHORT_TURNS: Final = 4
"""In a round, where all are given the same load."""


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


def send(
    subject: Subject, seconds: float, broker: RabbitMQ, pause_ms: int = 0, *, is_counted: bool = True
) -> Mapping[str, float]:
    """Load a server for a while.

    Args:
        pause_ms: between two requests of a connection.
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
    script = [f"--script={ROOT / 'bench' / 'load.lua'}", subject.url, "--", str(subject.events), str(pause_ms)]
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


def start_peer(folder: Path, broker: RabbitMQ, stack: ExitStack, name: str) -> Subject:
    """One of the others."""
    port, queue = free_port(), f"peer-{name}"
    commands = {
        "wsgi": [*as_module("gunicorn"), "--worker-class=gthread", "--threads=16", f"--bind=127.0.0.1:{port}"],
        "asgi": [*as_module("uvicorn"), f"--port={port}", "--no-access-log"],
        "node": [shutil.which("node") or "node", str(ROOT / "bench" / "peers" / "node" / "server.js")],
    }
    application = {"wsgi": ["bench.peers.wsgi:app"], "asgi": ["bench.peers.asgi:app"], "node": []}
    environment = {
        "PYTHONPATH": str(ROOT),
        "PEER_KEY": SECRET_KEY,
        "PEER_AMQP_URL": broker.url,
        "PEER_QUEUE": queue,
        "PEER_PORT": str(port),
    }
    executable, *arguments = commands[name] + application[name]
    program = stack.enter_context(Program(*arguments, folder=folder, environment=environment, executable=executable))
    program.wait_for(r"ready on|running on|Booting worker", 30)
    return Subject(f"http://127.0.0.1:{port}", program.process.pid, folder / "peers.events", queue)


def as_module(module: str) -> list[str]:
    """The beginning of a command that runs a Python module."""
    return [sys.executable, "-m", module]


def publish_bare(broker: RabbitMQ, seconds: float) -> Mapping[str, float]:
    """The limit: what no gateway over pika can pass."""
    assert broker.main is not None
    before = time.process_time(), cpu_s(broker.main.pid)
    count, took_s = asyncio.run(bare.publish_for(broker.url, "peer-bare", seconds, CONNECTIONS))
    purge(broker.url, "peer-bare")
    used = (time.process_time() - before[0]) * 1e6, (cpu_s(broker.main.pid) - before[1]) * 1e6
    return {"rate": count / took_s, "server_us": used[0] / count, "broker_us": used[1] / count}


def _peers() -> dict[str, tuple[str, bool]]:
    """What each is called here, and whether it is installed."""
    return {
        WSGI: ("wsgi", is_installed("gunicorn")),
        ASGI: ("asgi", is_installed("fastapi", "aio_pika")),
        NODE: ("node", (ROOT / "bench" / "peers" / "node" / "node_modules").is_dir()),
    }


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison.

    Args:
        seconds: of load for each server in each round.
    """
    with ExitStack() as stack:
        broker = RabbitMQ(folder / "rabbitmq")
        stack.callback(broker.stop)
        broker.start()
        os.environ["PEER_AMQP_URL"] = broker.url
        write_events(folder / "peers.events", common.signature)
        servers = {PARSEGATE: start_parsegate(folder, broker, stack)}
        for label, (name, is_there) in _peers().items():
            if is_full(seconds) or is_there:
                servers[label] = start_peer(folder, broker, stack, name)
        for subject in servers.values():
            send(subject, max(seconds / 2, 1), broker)  # warm
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {
            label: partial(send, subject, seconds, broker) for label, subject in servers.items()
        }
        subjects[BARE] = partial(publish_bare, broker, seconds)
        found = interleaved(rounds, subjects, say)
        same_load = {
            label: partial(send, subject, max(seconds / 2, 1), broker, PAUSE_MS)
            for label, subject in servers.items()
            if label in (PARSEGATE, NODE)
        }
        # One pause of the machine is the slowest hundredth of a round: many short ones tell more.
        return table(found, interleaved(SHORT_TURNS * rounds if is_full(seconds) else rounds, same_load, say))


def table(found: Mapping[str, Any], same_load: Mapping[str, Any]) -> Table:
    """What it says.

    Args:
        same_load: Parsegate and Node with a pause between requests.
    """
    of = {label: {name: Spread.of(values) for name, values in each.items()} for label, each in found.items()}
    rate = {label: each["rate"] for label, each in of.items()}
    p99 = {label: Spread.of(each["p99_ms"]) for label, each in same_load.items()}
    rows = [
        (
            label,
            rate[label].shown(),
            f"{ratio(found, label, NODE):.2f}" if NODE in found else "",
            each["p99_ms"].shown(1) if "p99_ms" in each else "",
            p99[label].shown(1) if label in p99 else "",
            f"{each['server_us'].middle:.0f} + {each['broker_us'].middle:.0f}",
        )
        for label, each in of.items()
    ]
    targets = []
    if NODE in found:
        times = ratio(found, PARSEGATE, NODE)
        targets = [(f"0.6 times Node's: {times:.2f}", times >= 0.6)]
    return Table(
        name="webhooks",
        columns=("gateway", "webhooks/s", "vs. Node", "p99 ms", "p99 ms, same load", "CPU µs: gateway + RabbitMQ"),
        rows=rows,
        data={"full": found, "same load": same_load},
        bars=list(rate.items()),
        unit="webhooks per second, each confirmed by a quorum queue",
        targets=targets,
    )
