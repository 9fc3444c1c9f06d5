"""How long a result with many images takes to store, with the download threads and one by one.

The production steps run in this process on SQLite. A stand-in in front of the simulator links the images to a file
server that waits before each response. The time is that of the message which fetches and stores the result.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full
from domain.job.states import JobState
from domain.ratelimit.shared_threads import MAX_THREADS, SharedThreads
from domain.wire.messages import EventMessage
from llamaparse.simulator import SimulatorSettings, serve
from models.jobs.records import get_job
from tests.support.database import state_of
from tests.support.provider.proxy import PARSE, Exchange, provider_proxy
from tests.support.system.raw_server import Conversation, RawServer, reply
from tests.support.world import world_of

IMAGES: Final = 200
QUICK_IMAGES: Final = 10
IMAGE_BYTES: Final = 200_000
LATENCY_S: Final = 0.05
MAX_SECONDS: Final = 2.5
PARALLEL: Final = "several at a time"
THREADS: Final = {PARALLEL: MAX_THREADS, "one by one": 0}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Store one result each way, once per round."""
    images = IMAGES if is_full(seconds) else QUICK_IMAGES
    subjects = {name: partial(measure, folder, images, threads) for name, threads in THREADS.items()}
    found = interleaved(rounds, subjects, say)
    times = {name: Spread.of(found[name]["seconds"]) for name in THREADS}
    return Table(
        name="images",
        columns=(f"downloads of {images} images", "seconds until stored"),
        rows=[(name, spread.shown(2)) for name, spread in times.items()],
        data=found,
        targets=[(f"stored in at most {MAX_SECONDS} s", times[PARALLEL].middle <= MAX_SECONDS)],
    )


def measure(folder: Path, images: int, threads: int) -> Mapping[str, float]:
    """The seconds from the provider's event until the job has completed."""

    def link_images(exchange: Exchange) -> None:
        if exchange.method == "GET" and exchange.path.startswith(f"{PARSE}/"):
            links = [{"filename": f"{n}.png", "index": n, "presigned_url": f"{files.url}/{n}"} for n in range(images)]
            exchange.response_json["images_content_metadata"] = {"images": links, "total_count": images}

    with (
        tempfile.TemporaryDirectory(dir=folder) as data,
        serve(SimulatorSettings(latency_s=0.001)) as simulator,
        RawServer(_send_images) as files,
        provider_proxy(simulator.base_url, on_response=link_images) as provider_url,
        state_of("sqlite", Path(data)),
        world_of(
            simulator, Path(data), LLAMA_CLOUD_BASE_URL=provider_url, PARSEGATE_PRIVATE_HOSTS="127.0.0.1"
        ) as world,
    ):
        world.services = replace(world.services, download_threads=SharedThreads(threads))
        job = world.run_until(world.submit_sample(), JobState.PARSING)
        world.wait_for_provider_completion()
        started_s = time.monotonic()
        world.handle_event(EventMessage(job_id=job.job_id))
        used_s = time.monotonic() - started_s
        job = get_job(job.job_id)
        assert job.state == JobState.COMPLETED, job.message
        assert (job.archive_bytes or 0) > images * IMAGE_BYTES, job.warnings
    return {"seconds": used_s}


def _send_images(conversation: Conversation) -> None:
    response = reply(200, os.urandom(IMAGE_BYTES), "image/png")
    while True:
        conversation.read()
        time.sleep(LATENCY_S)
        conversation.send(response)
