"""The time from a job's end in Parsegate until the SDK returns it, with and without the long poll."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, nullcontext
from datetime import datetime
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final
from unittest import mock
from uuid import uuid4

import httpx
from llama_cloud import AsyncLlamaCloud

from bench.kit import Spread, Table, interleaved, is_full
from bench.polled import SUBMIT_PAUSE_S, serving
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve

JOB_S: Final = 6.0
JOBS: Final = 20
OTHER_WAITS: Final = 100
QUICK_JOB_S: Final = 0.3
QUICK_JOBS: Final = 3
TARGET_MS: Final = 500
POLLING: Final = "Polling"
LONG_POLL: Final = "Long poll"
BESIDE_OTHERS: Final = f"Long poll, while {OTHER_WAITS} other requests wait"


def letter() -> tuple[str, bytes]:
    return "letter.txt", f"Letter {uuid4()}\n".encode()


def submit_stuck_jobs(http: httpx.Client, simulator: RunningSimulator) -> list[str]:
    """Submit jobs that the provider never finishes, and return their ids."""
    faults_url = f"{simulator.base_url}/_sim/faults"
    httpx.put(faults_url, json={"job-stuck": 1}).raise_for_status()
    responses = [
        http.post("/v1/documents", files={"file": letter()}, data={"tier": "fast"}) for _ in range(OTHER_WAITS)
    ]
    while len(list(simulator.simulator.jobs)) < OTHER_WAITS:
        time.sleep(0.1)
    httpx.put(faults_url, json={"job-stuck": 0}).raise_for_status()
    return [response.raise_for_status().json()["job_id"] for response in responses]


@asynccontextmanager
async def waiting_for(http: httpx.Client, job_ids: list[str]) -> AsyncIterator[None]:
    """Keep a long poll open for each of the jobs."""
    limits = httpx.Limits(max_connections=None)

    async def wait(job_id: str) -> None:
        while True:
            response = await client.get(f"/api/v2/parse/{job_id}/completion")
            assert response.headers["X-Wait-Outcome"] == "timeout", "the request did not wait"

    async with (
        httpx.AsyncClient(base_url=http.base_url, headers=http.headers, timeout=60, limits=limits) as client,
        asyncio.TaskGroup() as group,
    ):
        waits = [group.create_task(wait(job_id)) for job_id in job_ids]
        yield
        for task in waits:
            task.cancel()


async def parse_all(http: httpx.Client, count: int, stuck_ids: list[str]) -> list[tuple[str, float]]:
    """Each job's id, and when the SDK returned it."""

    async def parse(number: int) -> tuple[str, float]:
        await asyncio.sleep(number * SUBMIT_PAUSE_S)
        answer = await sdk.parsing.parse(upload_file=letter(), tier="fast", version="latest", expand=["text"])
        return answer.job.id, time.time()

    token = http.headers["Authorization"].removeprefix("Bearer ")
    async with AsyncLlamaCloud(api_key=token, base_url=http.base_url) as sdk, waiting_for(http, stuck_ids):
        return await asyncio.gather(*map(parse, range(count)))


def measure(http: httpx.Client, count: int, stuck_ids: list[str], *, is_polling: bool = False) -> Mapping[str, float]:
    """One round's median and slowest delay, in milliseconds."""
    without_long_poll = mock.patch("llama_cloud._polling.LONG_POLL_WINDOW_SECONDS", 0)
    with without_long_poll if is_polling else nullcontext():
        returned = asyncio.run(parse_all(http, count, stuck_ids))
    delays_ms = []
    for job_id, returned_at in returned:
        finished_at = http.get(f"/v1/documents/{job_id}").raise_for_status().json()["finished_at"]
        delays_ms.append((returned_at - datetime.fromisoformat(finished_at).timestamp()) * 1000)
    return {"p50_ms": median(delays_ms), "slowest_ms": max(delays_ms)}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The comparison."""
    job_s, count = (JOB_S, JOBS) if is_full(seconds) else (QUICK_JOB_S, QUICK_JOBS)
    with serve(SimulatorSettings(latency_s=job_s)) as simulator, serving(folder / "server", simulator) as http:
        stuck_ids = submit_stuck_jobs(http, simulator)
        subjects: dict[str, Callable[[], Mapping[str, float]]] = {
            POLLING: partial(measure, http, count, [], is_polling=True),
            LONG_POLL: partial(measure, http, count, []),
            BESIDE_OTHERS: partial(measure, http, count, stuck_ids),
        }
        found = interleaved(rounds, subjects, say)
    rows = [
        (label, Spread.of(each["p50_ms"]).shown(), f"{max(each['slowest_ms']):,.0f}") for label, each in found.items()
    ]
    slowest_ms = max(*found[LONG_POLL]["slowest_ms"], *found[BESIDE_OTHERS]["slowest_ms"])
    return Table(
        name="long-poll",
        columns=("The SDK waits by", "p50 ms", "slowest ms"),
        rows=rows,
        data=found,
        targets=[(f"every long poll within {TARGET_MS} ms: {slowest_ms:,.0f} ms", slowest_ms < TARGET_MS)],
    )
