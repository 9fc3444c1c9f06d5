"""Ten thousand real documents in the provider's hands at once: what they cost meanwhile, and that all of them end.

To have so many there for 30 seconds each, 333 would have to be sent a second. So the simulator is paused while they
are sent, a tenth at a time, and Parsegate asks about the silent ones as it does by default. Then it parses them all
together, each in some 30 seconds.
"""

import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import httpx
import pika
import psycopg

from bench.kit import Table, cpu_s, is_full, resident_mb, threads
from bench.path import PROVIDER_LIMITS, Subject, installed, new_submissions, starter
from bench.scale import IN_FLIGHT, PARSE_S, QUICK
from domain.job.states import JobState
from tests.support.system.servers import Postgres, RabbitMQ

STEPS: Final = 10
LOOK_S: Final = 1.0
STILL_S: Final = 300.0
"""If no job moves for so long, none will."""
HIGH_RATE_LIMITS: Final = dict.fromkeys(
    ("PARSEGATE_PARSE_LIMIT", "PARSEGATE_UPLOAD_LIMIT", "PARSEGATE_READ_LIMIT"), "200/1"
)
PROCESSES: Final = ("gateway", "worker", "clock")
"""In the order of their sessions."""
FIGURES: Final = ("seconds", "worker's CPU s", "worker's threads", *(f"{name} MB" for name in PROCESSES))


def submit(subject: Subject, folder: Path, broker: RabbitMQ, count: int) -> None:
    """Submit `count` new documents."""
    with pika.BlockingConnection(pika.URLParameters(broker.url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for body, properties in new_submissions(subject, folder, count):
            channel.basic_publish("", subject.queue, body, properties, mandatory=True)


def wait_for(subject: Subject, count: int, state: JobState) -> None:
    """Until so many jobs are in a state.

    Raises:
        SystemExit: no more get there.
    """
    seen, moved_at = 0, time.monotonic()
    with psycopg.connect(subject.settings["PARSEGATE_DATABASE_URL"], autocommit=True) as database:
        while seen < count:
            time.sleep(LOOK_S)
            [(there,)] = database.execute("SELECT count(*) FROM job WHERE state = %s", (state.value,)).fetchall()
            if there > seen:
                seen, moved_at = there, time.monotonic()
            elif time.monotonic() > moved_at + STILL_S:
                raise SystemExit(f"{there} of {count} jobs are {state}, and no more for {STILL_S:g} s")


def figures(subject: Subject, begun: float) -> Mapping[str, float]:
    """Seconds and the worker's CPU so far, its threads, and the resident megabytes of each process."""
    worker = subject.sessions[PROCESSES.index("worker")]
    found = (time.monotonic() - begun, cpu_s(worker), threads(worker), *map(resident_mb, subject.sessions))
    return dict(zip(FIGURES, found, strict=True))


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One flight, however many rounds are asked for: it counts, and compares no times."""
    count, steps, parse_s = (IN_FLIGHT, STEPS, PARSE_S) if is_full(seconds) else (QUICK, 1, 1)
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        simulator = starter(folder, stack)("simulator", "--port", "0", "--latency", str(parse_s), *PROVIDER_LIMITS)
        url = simulator.ready_url()
        subject = installed(folder, broker, postgres, stack, workers=1, LLAMA_CLOUD_BASE_URL=url, **HIGH_RATE_LIMITS)
        httpx.put(f"{url}/_sim/pause").raise_for_status()
        found, begun, some = {}, time.monotonic(), count // steps
        for flying in range(some, count + 1, some):
            submit(subject, folder, broker, some)
            wait_for(subject, flying, JobState.PARSING)
            found[f"{flying:,} in flight"] = now = figures(subject, begun)
            say(f"{flying:,} in flight: " + ", ".join(f"{name} {value:.0f}" for name, value in now.items()))
        httpx.delete(f"{url}/_sim/pause").raise_for_status()
        wait_for(subject, count, JobState.COMPLETED)
        found[f"all {count:,} completed"] = figures(subject, begun)
        made = httpx.get(f"{url}/_sim/stats", timeout=STILL_S).raise_for_status().json()["by_parsegate_job"]
    return table(found, sum(jobs > 1 for jobs in made.values()))


def table(found: Mapping[str, Mapping[str, float]], paid_twice: int) -> Table:
    """Show the first step, the last one and the end. The raw data has every step."""
    first, *_ = flying = list(found.values())[:-1]
    most = {name: max(each[name] for each in flying) for name in FIGURES}
    more_threads = most["worker's threads"] - first["worker's threads"]
    growth = max(most[f"{name} MB"] / first[f"{name} MB"] for name in PROCESSES) - 1
    labels = list(found)
    shown = dict.fromkeys([labels[0], *labels[-2:]])
    return Table(
        name="flight",
        columns=("documents", *FIGURES),
        rows=[(label, *(f"{value:,.0f}" for value in found[label].values())) for label in shown],
        data=found,
        targets=[
            (f"ten times as many in flight cost no thread: {more_threads:+.0f}", more_threads <= 0),
            (f"and no process grows by more than 5 % with them: {100 * growth:.1f} %", growth <= 0.05),
            (f"all are completed, and none is paid twice: {paid_twice}", not paid_twice),
        ],
    )
