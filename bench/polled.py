"""The rows of the latency benchmark without webhooks: `parsegate up` and the SDK, with five jobs or a hundred.

Each duration of a job has its own simulator and server, so that the rows can run at the same time.
"""

import asyncio
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime
from multiprocessing import get_context
from pathlib import Path
from typing import Final
from unittest import mock
from uuid import uuid4

import httpx
from llama_cloud import AsyncLlamaCloud

from domain.job.long_polling import MAX_LONG_POLLS
from domain.job.polling import FEW_JOBS
from domain.settings import SIMULATOR_KEY
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from llamaparse.simulator.provider import jobs as simulated_jobs
from tests.support.system.processes import Program

PARSEGATE, SDK = "Parsegate without webhooks", "SDK"
FIVE_AT_A_TIME: Final = f"{MAX_LONG_POLLS} at a time"
BATCHES: Final = 4
"""Of five jobs each, which all get a long poll."""
BATCH_JOB_S: Final = 3
STARTS_S: Final = {3: 110.0, 30: 40.0, 180: 0.0}
"""When each row begins, by the duration of its jobs: no row sends its documents while another one does, or finishes."""
QUICK_STARTS_S: Final = {3: 0.0}
QUICK_JOBS: Final = 4
SPREAD: Final = 0.05
"""Of a job's duration. With the simulator's own, the slowest of the long jobs would take twice as long."""
SUBMIT_PAUSE_S: Final = 0.2
"""Five documents a second for each client leave two cores room to fetch the results."""
LIMIT_S: Final = 300.0
"""How long after the last submission and the usual duration a job may end."""


def by_parsegate(http: httpx.Client, simulator: RunningSimulator, count: int, job_s: float) -> list[float]:
    """Seconds from the end of each provider job until its result is stored."""
    job_ids = []
    for _ in range(count):
        file = ("letter.txt", f"Letter {uuid4()}\n")
        response = http.post("/v1/documents", files={"file": file}, data={"tier": "fast"})
        job_ids.append(response.raise_for_status().json()["job_id"])
        time.sleep(SUBMIT_PAUSE_S)
    time.sleep(job_s)
    deadline, stored_at = time.monotonic() + LIMIT_S, {}
    for job_id in job_ids:
        while (job := http.get(f"/v1/documents/{job_id}").raise_for_status().json())["state"] != "completed":
            assert time.monotonic() < deadline, f"{job_id} is {job['state']}"
            time.sleep(1)
        stored_at[job_id] = datetime.fromisoformat(job["finished_at"])
    ended_at = {job.metadata.get("parsegate_job"): job.updated_at for job in list(simulator.simulator.jobs)}
    return [(stored_at[job_id] - ended_at[job_id]).total_seconds() for job_id in job_ids]


def parse_with_sdk(base_url: str, count: int, pause_s: float) -> list[tuple[str, float]]:
    """Each job's id, and when the SDK's own call returned it, in its default settings."""

    async def parse(sdk: AsyncLlamaCloud, number: int) -> tuple[str, float]:
        await asyncio.sleep(number * pause_s)
        file = await sdk.files.create(file=("letter.txt", f"Letter {uuid4()}\n".encode()), purpose="parse")
        answer = await sdk.parsing.parse(file_id=file.id, tier="fast", version="latest", expand=["text"])
        return answer.job.id, time.time()

    async def parse_all() -> list[tuple[str, float]]:
        async with AsyncLlamaCloud(api_key="llx-test", base_url=base_url) as sdk:
            return await asyncio.gather(*(parse(sdk, number) for number in range(count)))

    return asyncio.run(parse_all())


def by_sdk(simulator: RunningSimulator, count: int, pause_s: float = 0.0) -> list[float]:
    """Seconds from the end of each provider job until the SDK returns it."""
    # In this process, the SDK would compete with the simulators for the interpreter.
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        returned = process.submit(parse_with_sdk, simulator.base_url, count, pause_s).result()
    ended_at = {job.id: job.updated_at.timestamp() for job in list(simulator.simulator.jobs)}
    return [returned_at - ended_at[job_id] for job_id, returned_at in returned]


@contextmanager
def serving(folder: Path, simulator: RunningSimulator) -> Iterator[httpx.Client]:
    """Run `parsegate up` in a new folder, without webhooks, and provide a client with its admin token."""
    folder.mkdir()
    environment = {
        "LLAMA_CLOUD_BASE_URL": simulator.base_url,
        "LLAMA_CLOUD_API_KEY": SIMULATOR_KEY,
        "PARSEGATE_DATA_DIR": str(folder),
        "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
    }
    with Program("up", "--port", "0", folder=folder, environment=environment) as server:
        url = server.ready_url()
        headers = {"Authorization": f"Bearer {(folder / 'admin-token').read_text().strip()}"}
        with httpx.Client(base_url=url, headers=headers, timeout=LIMIT_S) as http:
            yield http


def compare(folder: Path, count: int, job_s: int, start_s: float) -> dict[str, list[float]]:
    """Both clients at once, with jobs of one duration."""
    time.sleep(start_s)
    settings = SimulatorSettings(latency_s=job_s)
    with serve(settings) as simulator, serving(folder, simulator) as http, ThreadPoolExecutor() as pool:
        theirs = pool.submit(by_sdk, simulator, count, SUBMIT_PAUSE_S)
        ours = by_parsegate(http, simulator, count, job_s)
        return {f"{PARSEGATE}, jobs of {job_s} s": ours, f"{SDK}, jobs of {job_s} s": theirs.result()}


def compare_five(folder: Path, batches: int) -> dict[str, list[float]]:
    """Each client in turn, with five jobs at a time."""
    ours, theirs = list[float](), list[float]()
    with serve(SimulatorSettings(latency_s=BATCH_JOB_S)) as simulator, serving(folder, simulator) as http:
        for _ in range(batches):
            ours += by_parsegate(http, simulator, MAX_LONG_POLLS, BATCH_JOB_S)
            theirs += by_sdk(simulator, MAX_LONG_POLLS, SUBMIT_PAUSE_S)
    return {f"{PARSEGATE}, {FIVE_AT_A_TIME}": ours, f"{SDK}, {FIVE_AT_A_TIME}": theirs}


def measure(folder: Path, *, is_full: bool) -> Mapping[str, Sequence[float]]:
    """The delays of each row, in milliseconds."""
    count, starts_s = (FEW_JOBS, STARTS_S) if is_full else (QUICK_JOBS, QUICK_STARTS_S)
    with mock.patch.object(simulated_jobs, "LATENCY_SPREAD", SPREAD), ThreadPoolExecutor() as pool:
        rows = list(compare_five(folder / "five", BATCHES if is_full else 1).items())
        running = [pool.submit(compare, folder / f"{job_s} s", count, job_s, at) for job_s, at in starts_s.items()]
        rows += [row for future in running for row in future.result().items()]
    return {label: [round(delay_s * 1000) for delay_s in delays] for label, delays in rows}
