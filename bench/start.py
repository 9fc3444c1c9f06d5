"""Startup time of each program, and its memory before and after 100,000 webhooks."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full, resident_mb
from bench.webhooks import CONNECTIONS, send, start_parsegate
from tests.support.system.processes import Program
from tests.support.system.servers import RabbitMQ

EVENTS: Final = 100_000
IMPORT, HELP, UP = "import parsegate", "parsegate --help", "parsegate up, ready"
GATEWAY, WORKER, CLOCK = "gateway", "worker", "clock"
LIMITS_S: Final = {HELP: 0.3, UP: 2.0}
LIMITS_MB: Final = {GATEWAY: 90}
"""A worker's limit is for one that parses: `bench.scale` measures that."""
MAX_GROWTH: Final = 0.05


def timed(command: list[str], folder: Path) -> Mapping[str, float]:
    """Seconds until a command has ended."""
    begun = time.perf_counter()
    subprocess.run(command, cwd=folder, check=True, capture_output=True)
    return {"s": time.perf_counter() - begun}


def timed_up(folder: Path) -> Mapping[str, float]:
    """Seconds until ``parsegate up`` takes requests, on a data folder that is there."""
    begun = time.perf_counter()
    with Program("up", "--port", "0", folder=folder, environment={"PARSEGATE_MODE": "mock"}) as up:
        up.ready_url()
        return {"s": time.perf_counter() - begun}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The figures; there is no peer, only a limit."""
    parsegate = str(Path(sys.executable).parent / "parsegate")
    subjects: dict[str, Callable[[], Mapping[str, float]]] = {
        IMPORT: partial(timed, [sys.executable, "-c", "import parsegate"], folder),
        HELP: partial(timed, [parsegate, "--help"], folder),
        UP: partial(timed_up, folder),
    }
    for subject in subjects.values():
        subject()  # files are in the system's cache, and the data folder is made
    found = interleaved(rounds, subjects, say)
    events = EVENTS if is_full(seconds) else CONNECTIONS
    return table(found, measure_memory(folder, events, say))


def measure_memory(folder: Path, events: int, say: Callable[[str], None]) -> dict[str, list[float]]:
    """Megabytes of each process when it is ready, and after so many webhooks.

    The worker takes in what it can meanwhile; each names a job that is not known, and is put on record as that.
    """
    with ExitStack() as stack:
        broker = RabbitMQ(folder / "rabbitmq")
        stack.callback(broker.stop)
        broker.start()
        gateway = start_parsegate(folder, broker, stack)
        settings = {**gateway.settings}
        sessions = {GATEWAY: gateway.session}
        for name in (WORKER, CLOCK):
            program = stack.enter_context(Program(name, folder=folder, environment=settings))
            program.wait_for("ready")
            sessions[name] = program.process.pid
        sent = 0
        held = dict[str, list[float]]()
        while True:
            for name, session in sessions.items():
                held.setdefault(name, []).append(resident_mb(session))
            say(f"after {sent:,} webhooks: " + ", ".join(f"{name} {mb[-1]:.0f} MB" for name, mb in held.items()))
            if sent >= events:
                return held
            sent += int(send(gateway, 5 if events == EVENTS else 1, broker, is_counted=False)["requests"])


def table(found: Mapping[str, Mapping[str, list[float]]], held: Mapping[str, list[float]]) -> Table:
    """What it says."""
    times = {name: Spread.of(each["s"]) for name, each in found.items()}
    rows = [(name, f"{spread.shown(2)} s", "") for name, spread in times.items()]
    targets = [(f"{name} in {LIMITS_S[name]:g} s", times[name].middle < LIMITS_S[name]) for name in LIMITS_S]
    for name, mb in held.items():
        # The first load fills what is filled once: caches, pools, the allocator's own store.
        growth = mb[-1] / mb[1] - 1 if len(mb) > 2 else 0.0
        rows.append((name, f"{mb[0]:.0f} MB", f"{mb[-1]:.0f} MB ({growth:+.1%} since the first load)"))
        if name in LIMITS_MB:
            targets.append((f"{name} holds at most {LIMITS_MB[name]} MB: {mb[-1]:.0f}", mb[-1] <= LIMITS_MB[name]))
        targets.append((f"{name} grows by at most {MAX_GROWTH:.0%}: {growth:+.1%}", growth <= MAX_GROWTH))
    return Table(
        name="start",
        columns=("command or process", "at startup", f"after {EVENTS:,} webhooks"),
        rows=rows,
        data={"times": found, "memory": held},
        bars=list(times.items()),
        unit="seconds",
        targets=targets,
    )
