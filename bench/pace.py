"""How well Parsegate, with its default settings, uses the provider's limit on two kinds of account.

One account has the published 500 creates per 10 seconds. The other has 50, which Parsegate must learn from 429
responses. There a loop over the official SDK runs beside it, each client with its own simulator, and a second part
loses one create response in ten, where a blind retry pays twice.

A whole window of calls may go out at once, so the rate is measured from the last of them. The jobs stay pending at the
provider, so that storing results does not compete for the cores.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final
from uuid import uuid4

import httpx
import pika
from llama_cloud import APIConnectionError, APIStatusError, AsyncLlamaCloud

from bench.kit import Table, is_full
from bench.path import starter
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from tests.support.provider.rate_limit_load import submit_messages
from tests.support.samples.fifty_documents import stats_of
from tests.support.system.installation import Started, start_processes
from tests.support.system.servers import Postgres, RabbitMQ
from tests.support.waiting import until

PARSEGATE: Final = "Parsegate"
SDK: Final = {"SDK, built-in retries": 2, "SDK, no retries": 0}
"""How often the SDK repeats a call by itself; a loop around it repeats what failed all the same."""
WINDOW_S: Final = 10
FULL_LIMIT: Final = 500
LOW_LIMIT: Final = 50
DOCUMENTS: Final = {FULL_LIMIT: 1500, LOW_LIMIT: 450}
QUICK_DOCUMENTS: Final = 10
MINUTE_S: Final = 60.0
MAX_LATE_REFUSALS: Final = 10
AT_ONCE: Final = 20
PAUSE_S: Final = 1.0
"""Of the loop around the SDK, after a failure."""
LOST: Final = 0.1
"""How many jobs are made without an answer, in the second part."""
FAULTY: Final = 40
DOUBT_S: Final = 5
WORKERS: Final = 2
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
                except APIStatusError, APIConnectionError:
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


@dataclass(frozen=True)
class Figures:
    """One client on one account. `used` is a share of the limit."""

    used: float
    refused_first_minute: int
    refused_later: int
    paid_twice: int
    learned: str = ""


def used(made_at: Sequence[datetime], limit: int) -> float:
    """The share of the permitted rate since the first `limit` calls, which may all go at once."""
    times = sorted(made_at)
    if len(times) <= limit:
        return 1.0
    took_s = (times[-1] - times[limit - 1]).total_seconds()
    return (len(times) - limit) / limit * WINDOW_S / took_s


def measure(simulator: RunningSimulator, submit: Callable[[int], None], limit: int, *, is_quick: bool) -> Figures:
    """Submit a backlog, and on the low account a few more documents while create responses are lost."""
    count = QUICK_DOCUMENTS if is_quick else DOCUMENTS[limit]
    with ThreadPoolExecutor(1) as pool:
        submitting = pool.submit(submit, count)
        wait([submitting], MINUTE_S)
        early = stats_of(simulator.base_url)["answers_429"]
        submitting.result()
    late = stats_of(simulator.base_url)["answers_429"] - early
    share = used([job.created_at for job in list(simulator.simulator.jobs)], limit)
    if limit == LOW_LIMIT:
        httpx.put(f"{simulator.base_url}/_sim/faults", json={"create-answer-lost": LOST}).raise_for_status()
        more = QUICK_DOCUMENTS if is_quick else FAULTY
        submit(more)
        count += more
        # A second payment would follow the end of the doubt period.
        time.sleep(0 if is_quick else 2 * DOUBT_S)
    return Figures(share, early, late, stats_of(simulator.base_url)["jobs_created"] - count)


def learned_limit(started: Started) -> str:
    """The limit on creates that ``GET /v1/limits`` shows as learned."""
    url = f"{started.settings['PARSEGATE_PUBLIC_URL']}/v1/limits"
    response = httpx.get(url, headers={"Authorization": f"Bearer {started.token}"}, timeout=30).raise_for_status()
    learned = next(limit["learned"] for limit in response.json()["limits"] if limit["name"] == "parse")
    return "none" if learned is None else f"{learned['ceiling']} per {learned['seconds']} s"


def one_account(folder: Path, broker: RabbitMQ, postgres: Postgres, limit: int, is_quick: bool) -> dict[str, Figures]:
    """Run a new installation of Parsegate, and on the low account the SDK too, all at once."""
    labels = (PARSEGATE, *SDK) if limit == LOW_LIMIT else (PARSEGATE,)
    with ExitStack() as stack:
        simulators = {
            label: stack.enter_context(serve(SimulatorSettings(seed, f"{limit}/{WINDOW_S}", latency_s=86_400)))
            for seed, label in enumerate(labels)
        }
        started = start_processes(
            *(starter(folder, stack), broker.url, postgres.url, folder),
            workers=[("worker",)] * WORKERS,
            simulator=None,
            LLAMA_CLOUD_BASE_URL=simulators[PARSEGATE].base_url,
            PARSEGATE_DOUBT_SECONDS=str(DOUBT_S),
        )
        pool = stack.enter_context(ThreadPoolExecutor(len(labels)))
        running = {}
        for label, simulator in simulators.items():
            client = partial(by_sdk, SDK[label]) if label in SDK else partial(by_parsegate, broker.url)
            running[label] = pool.submit(
                measure, simulator, partial(client, simulator, folder), limit, is_quick=is_quick
            )
        found = {label: future.result() for label, future in running.items()}
        found[PARSEGATE] = replace(found[PARSEGATE], learned=learned_limit(started))
        return found


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, whatever `rounds` is: the rate limits fix the time."""
    found = {}
    for limit in (FULL_LIMIT, LOW_LIMIT):
        say(f"an account with {limit} creates per {WINDOW_S} s")
        own = folder / str(limit)
        own.mkdir()
        broker, postgres = RabbitMQ(own / "rabbitmq"), Postgres(own / "postgres")
        with ExitStack() as stack:
            for server in (broker, postgres):
                stack.callback(server.stop)
                server.start()
            found[limit] = one_account(own, broker, postgres, limit, not is_full(seconds))
    return table(found)


def table(found: Mapping[int, Mapping[str, Figures]]) -> Table:
    """The figures by the account's limit and the client."""
    rows = [
        (
            f"{limit} per {WINDOW_S} s",
            label,
            f"{100 * figures.used:.0f} %",
            f"{figures.refused_first_minute:,}",
            f"{figures.refused_later:,}",
            figures.learned,
            f"{figures.paid_twice:,}",
        )
        for limit, clients in found.items()
        for label, figures in clients.items()
    ]
    full, low = found[FULL_LIMIT][PARSEGATE], found[LOW_LIMIT][PARSEGATE]
    refused_on_full = full.refused_first_minute + full.refused_later
    paid_twice = full.paid_twice + low.paid_twice
    return Table(
        name="pace",
        columns=("account", "client", "limit used", "429s, first minute", "429s, later", "learned", "paid twice"),
        rows=rows,
        data={str(limit): {label: asdict(each) for label, each in clients.items()} for limit, clients in found.items()},
        targets=[
            (f"no answer of 429: {refused_on_full} at the published limit", not refused_on_full),
            (f"few 429s after the first minute: {low.refused_later}", low.refused_later <= MAX_LATE_REFUSALS),
            (f"nothing paid twice: {paid_twice}", not paid_twice),
        ],
    )
