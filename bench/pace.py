"""How well Parsegate and a loop over the official SDK use a provider limit of 50 billable calls per 10 seconds.

The first 50 calls may go out at once, so measurement starts with the last of them. Each client has its own simulator,
and all run concurrently, since five documents per second is a negligible load. The run is repeated with a provider that
loses one create response in ten, where a blind retry pays twice.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

import httpx
import pika
from llama_cloud import APIConnectionError, APIStatusError, AsyncLlamaCloud

from bench.kit import Spread, Table, is_full
from bench.path import starter
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from tests.support.provider.rate_limit_load import submit_messages
from tests.support.samples.fifty_documents import stats_of
from tests.support.system.installation import start_processes
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.waiting import until

PARSEGATE: Final = "Parsegate"
SDK: Final = {"SDK, built-in retries": 2, "SDK, no retries": 0}
"""How often the SDK repeats a call by itself; a loop around it repeats what failed all the same."""
LIMIT, WINDOW_S = 50, 10
DOCUMENTS: Final = 200
AT_ONCE: Final = 20
PAUSE_S: Final = 1.0
"""Of the loop around the SDK, after a failure."""
LOST: Final = 0.1
"""How many jobs are made without an answer, in the second part."""
FAULTY: Final = 40
ROUND_S: Final = 300.0


async def order_by_sdk(base_url: str, paths: Sequence[Path], retries: int) -> None:
    """What one writes: a semaphore, and a loop until every document has its job."""
    places = asyncio.Semaphore(AT_ONCE)
    async with AsyncLlamaCloud(api_key="llx-test", base_url=base_url, max_retries=retries, timeout=5) as sdk:

        async def submit(path: Path) -> None:
            while True:
                try:
                    async with places:
                        file = await sdk.files.create(file=path, purpose="parse")
                        await sdk.parsing.create(file_id=file.id, tier="fast", version="latest")
                    return
                except (APIStatusError, APIConnectionError):
                    await asyncio.sleep(PAUSE_S)

        await asyncio.gather(*map(submit, paths))


def by_sdk(retries: int, simulator: RunningSimulator, folder: Path, count: int) -> None:
    """Order so many documents by the SDK."""
    paths = [folder / f"{uuid4()}.txt" for _ in range(count)]
    for path in paths:
        path.write_text(f"Letter {path.stem}\n")
    asyncio.run(order_by_sdk(simulator.base_url, paths, retries))


def by_parsegate(amqp_url: str, simulator: RunningSimulator, folder: Path, count: int) -> None:
    """Order so many documents by message, and wait until each was paid for."""

    def paid_for() -> int:
        return len({job.metadata["parsegate_document"] for job in list(simulator.simulator.jobs)})

    before = paid_for()
    with pika.BlockingConnection(pika.URLParameters(amqp_url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for message in submit_messages(folder, count):
            channel.basic_publish("", "submit", message, mandatory=True)
    until(lambda: paid_for() >= before + count, ROUND_S)


def used(made_at: Sequence[datetime]) -> float:
    """The part of the permitted rate since the first `LIMIT` calls, which may all go at once."""
    times = sorted(made_at)
    if len(times) <= LIMIT:
        return 1.0
    took_s = (times[-1] - times[LIMIT - 1]).total_seconds()
    return (len(times) - LIMIT) / LIMIT * WINDOW_S / took_s


def one_round(
    subjects: Mapping[str, tuple[RunningSimulator, Callable[..., None]]],
    folder: Path,
    count: int,
    lost: float,
    rest_s: float,
) -> dict[str, dict[str, float]]:
    """All at once; for each the part of the permitted rate that it used, its 429s, and what was paid twice.

    Args:
        rest_s: how long what may still come is waited for, until nothing is in anybody's window any more.
    """

    def run(simulator: RunningSimulator, order: Callable[..., None]) -> dict[str, float]:
        httpx.put(f"{simulator.base_url}/_sim/faults", json={"create-answer-lost": lost}).raise_for_status()
        before, known = stats_of(simulator.base_url), len(list(simulator.simulator.jobs))
        order(simulator, folder, count)
        time.sleep(rest_s)
        after = stats_of(simulator.base_url)
        return {
            "used": used([job.created_at for job in list(simulator.simulator.jobs)[known:]]),
            "refused": after["answers_429"] - before["answers_429"],
            "twice": after["jobs_created"] - before["jobs_created"] - count,
        }

    with ThreadPoolExecutor(len(subjects)) as pool:
        running = {label: pool.submit(run, *subject) for label, subject in subjects.items()}
        return {label: future.result() for label, future in running.items()}


def provider(seed: int) -> SimulatorSettings:
    """One with the published limit, whose faults strike at moments of their own."""
    return SimulatorSettings(seed, parse_limit=f"{LIMIT}/{WINDOW_S}", upload_limit="500/1")


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    is_quick = not is_full(seconds)
    rest_s = 0 if is_quick else WINDOW_S
    with ExitStack() as stack:
        broker, postgres = RabbitMQ(folder / "rabbitmq"), Postgres(folder / "postgres")
        for server in (broker, postgres):
            stack.callback(server.stop)
            server.start()
        simulators = {
            label: stack.enter_context(serve(provider(seed), "127.0.0.1", 0))
            for seed, label in enumerate((PARSEGATE, *SDK))
        }
        start_processes(
            *(starter(folder, stack), broker.url, postgres.url, folder),
            simulator=None,
            LLAMA_CLOUD_BASE_URL=simulators[PARSEGATE].base_url,
            PARSEGATE_PARSE_LIMIT=f"{LIMIT}/{WINDOW_S}",
            PARSEGATE_UPLOAD_LIMIT="500/1",
            PARSEGATE_DOUBT_SECONDS="5",
        )
        subjects: dict[str, tuple[RunningSimulator, Callable[..., None]]] = {
            PARSEGATE: (simulators[PARSEGATE], partial(by_parsegate, broker.url))
        }
        subjects |= {label: (simulators[label], partial(by_sdk, retries)) for label, retries in SDK.items()}
        found: dict[str, dict[str, list[float]]] = {label: {} for label in subjects}
        for number in range(rounds):
            pace = one_round(subjects, folder, 10 if is_quick else DOCUMENTS, 0.0, rest_s)
            faulty = one_round(subjects, folder, 10 if is_quick else FAULTY, LOST, rest_s)
            for label, figures in pace.items():
                figures["refused"] += faulty[label]["refused"]
                figures["twice"] = faulty[label]["twice"]
                for name, value in figures.items():
                    found[label].setdefault(name, []).append(value)
                say(f"round {number + 1} of {rounds}: {label}: {figures}")
        return table(found)


def table(found: Mapping[str, Mapping[str, Sequence[Any]]]) -> Table:
    """What it says."""
    used = {label: Spread.of(each["used"]) for label, each in found.items()}
    rows = [
        (
            label,
            f"{100 * spread.middle:.1f} % ({100 * spread.least:.1f} to {100 * spread.most:.1f})",
            Spread.of(found[label]["refused"]).shown(),
            f"{sum(found[label]['twice']):,}",
        )
        for label, spread in used.items()
    ]
    ours = found[PARSEGATE]
    return Table(
        name="pace",
        columns=("client", "rate limit used", "429 responses", "paid twice, all rounds"),
        rows=rows,
        data=found,
        bars=list(used.items()),
        unit="share of the rate limit used",
        targets=[
            (f"97 % of the permitted rate: {100 * used[PARSEGATE].middle:.1f} %", used[PARSEGATE].middle >= 0.97),
            (f"no answer of 429: {sum(ours['refused']):.0f}", not any(ours["refused"])),
            (f"nothing paid twice: {sum(ours['twice']):.0f}", not any(ours["twice"])),
        ],
    )
