"""How much more CPU a document takes in many page ranges than in a few.

The production steps run in this process on SQLite, with a clock that skips their waits. One PDF is submitted with
`split`, and the budget is raised by one range at a time. The figure is the CPU time of the thread that runs the steps
and of the download threads, from the submission until the job has completed. It leaves out the simulator and the page
counter.
"""

from __future__ import annotations

import random
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final

from fpdf import FPDF

from actors.scheduler.loop import sweep
from bench.flight import HIGH_RATE_LIMITS
from bench.kit import Spread, Table, interleaved, is_full, ratio
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit.shared_threads import THREAD_NAME
from llamaparse.simulator import SimulatorSettings, serve
from models.jobs.queue import wake_deferred
from models.jobs.records import get_job
from models.money.budgets import set_budget
from models.tables import Job
from tests.support.database import state_of
from tests.support.world import World, world_of

PAGES: Final = 2_000
RANGES: Final = (10, 200)
QUICK_PAGES: Final = 40
QUICK_RANGES: Final = (2, 4)
MAX_RATIO: Final = 3
RESULTS: Final[Mapping[str, Mapping[str, Any]]] = {
    "text and items": {},
    "with screenshots": {"output_options": {"images_to_save": ["screenshot"]}},
}
TIER: Final = "cost_effective"
PAGE_PRICE: Final = 3_000
LINES_PER_PAGE: Final = 40
WORDS_PER_LINE: Final = 12
MAX_WAITS: Final = 100
SIMULATOR_WAIT_S: Final = 0.05


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure each kind of result in both numbers of ranges, once per round."""
    pages, (few, many) = (PAGES, RANGES) if is_full(seconds) else (QUICK_PAGES, QUICK_RANGES)
    document = make_document(folder / "book.pdf", pages)
    subjects = {
        f"{name}, {count}": partial(measure, document, options, pages, count)
        for name, options in RESULTS.items()
        for count in (few, many)
    }
    found = interleaved(rounds, subjects, say)
    rows, targets = [], []
    for name in RESULTS:
        times = ratio(found, f"{name}, {many}", f"{name}, {few}", "cpu_s")
        figures = [Spread.of(found[f"{name}, {count}"]["cpu_s"]).shown(1) for count in (few, many)]
        rows.append((name, *figures, f"{times:.1f}"))
        targets.append((f"{name}: at most {MAX_RATIO} times the CPU", times <= MAX_RATIO))
    columns = (f"result of {pages:,} pages", f"CPU s in {few} ranges", f"CPU s in {many} ranges", "ratio")
    return Table(name="ranges", columns=columns, rows=rows, data=found, targets=targets)


def make_document(path: Path, pages: int) -> Path:
    """A PDF whose pages are full of text."""
    letters = random.Random(0)
    words = ["".join(letters.choices("abcdefghijklmnopqrstuvwxyz", k=letters.randint(2, 9))) for _ in range(5_000)]
    pdf = FPDF()
    pdf.set_font("Helvetica", size=10)
    for _ in range(pages):
        pdf.add_page()
        for line in range(LINES_PER_PAGE):
            pdf.text(20, 20 + 6 * line, " ".join(letters.choices(words, k=WORDS_PER_LINE)))
    pdf.output(str(path))
    return path


def measure(document: Path, options: Mapping[str, Any], pages: int, ranges: int) -> Mapping[str, float]:
    """The CPU seconds for one document in so many ranges."""
    range_pages = pages // ranges
    settings = SimulatorSettings(latency_s=0.001, parse_limit="1000/1", upload_limit="1000/1")
    environment: dict[str, Any] = {**HIGH_RATE_LIMITS, "PARSEGATE_SOURCE_ROOTS": str(document.parent)}
    with (
        tempfile.TemporaryDirectory(dir=document.parent) as data,
        serve(settings) as simulator,
        state_of("sqlite", Path(data)),
        world_of(simulator, Path(data), **environment) as world,
    ):
        earlier_threads = set(threading.enumerate())
        started_s = time.thread_time()
        job = world.submit_file(document, tier=TIER, options=options, split=True)
        for allowed in range(range_pages, pages + 1, range_pages):
            _parse_up_to(world, job, allowed)
        used_s = time.thread_time() - started_s + _download_cpu_s(earlier_threads)
        assert not get_job(job.job_id).warnings
        assert world.stats()["jobs"]["COMPLETED"] == ranges
    return {"cpu_s": used_s}


def _download_cpu_s(earlier_threads: set[threading.Thread]) -> float:
    """The CPU seconds of the download threads that have started since `earlier_threads` were listed."""
    threads = (thread for thread in set(threading.enumerate()) - earlier_threads if thread.name == THREAD_NAME)
    return sum(time.clock_gettime(time.pthread_getcpuclockid(thread.ident or 0)) for thread in threads)


def _parse_up_to(world: World, job: Job, pages: int) -> None:
    """Raise the budget to the price of so many pages, and run the job until it has them."""
    zone = world.services.settings.budget_timezone
    set_budget(GLOBAL_DAY, Millicredits(pages * PAGE_PRICE), who="bench", now=world.now(), zone=zone)
    wake_deferred(world.now())
    for _ in range(MAX_WAITS):
        sweep(world.services)
        world.drain()
        if get_job(job.job_id).parsed_pages == pages:
            return
        time.sleep(SIMULATOR_WAIT_S)
        world.ahead += timedelta(seconds=3)
    raise AssertionError(f"the job did not reach page {pages}: {get_job(job.job_id).message}")
