"""The local parser: a folder of small PDFs, one long PDF on two cores, and a searchable scan."""

import io
import os
import resource
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full, ratio
from bench.local_inputs import prose_pdf, searchable_scan
from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.pool import ParserPool
from tests.support.system.processes import environment_without_settings

Say = Callable[[str], None]
MAX_ROUNDS: Final = 3

_PARSEGATE: Final = str(Path(sysconfig.get_path("scripts")) / "parsegate")
_BARE: Final = """
import pathlib, liteparse
parser = liteparse.LiteParse(ocr_enabled=False, output_format="markdown", quiet=True)
for path in pathlib.Path("../in").iterdir():
    pathlib.Path(path.stem + ".md").write_text(parser.parse(path).text)
"""


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def _shown(figures: Sequence[float], digits: int = 1) -> str:
    return Spread.of(figures).shown(digits)


def _run_command(parent: Path, command: Sequence[str], results: int, **settings: str) -> dict[str, float]:
    """Run a command in a new folder, and so with a new database."""
    folder = Path(tempfile.mkdtemp(dir=parent))
    environment = environment_without_settings() | settings
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # an installed package is compiled
    started, cpu_before = time.monotonic(), _children_cpu_s()
    subprocess.run(command, cwd=folder, env=environment, capture_output=True, check=True)
    figures = {"seconds": time.monotonic() - started, "cpu_s": _children_cpu_s() - cpu_before}
    written = [path for path in folder.rglob("*.md") if "parsegate-data" not in path.parts]
    if len(written) != results:
        raise RuntimeError(f"{command[0]} wrote {len(written)} of {results} results")
    return figures


def run_folder(folder: Path, rounds: int, seconds: float, say: Say) -> Table:
    """`parse --mode local` on one-page PDFs, beside a loop that only calls liteparse."""
    count = 100 if is_full(seconds) else 3
    (folder / "in").mkdir()
    for number in range(count):
        (folder / "in" / f"{number}.pdf").write_bytes(prose_pdf(1, number))
    parse = [_PARSEGATE, "parse", "--mode", "local", "-o", "out"]
    subjects = {
        "one file, with verification": partial(_run_command, folder, [*parse, "../in/0.pdf"], 1),
        "bare liteparse": partial(_run_command, folder, [sys.executable, "-c", _BARE], count),
        "without verification": partial(_run_command, folder, [*parse, "../in"], count, PARSEGATE_VERIFY_PAGES="false"),
        "with verification": partial(_run_command, folder, [*parse, "../in"], count),
    }
    found = interleaved(min(rounds, MAX_ROUNDS), subjects, say)
    ratios = {label: ratio(found, label, "bare liteparse", "cpu_s") for label in found}
    return Table(
        "local-folder",
        ["Run", "CPU seconds", "CPU relative to bare liteparse", "Seconds"],
        [[label, _shown(one["cpu_s"]), f"{ratios[label]:.1f}", _shown(one["seconds"])] for label, one in found.items()],
        found,
    )


@contextmanager
def _on_cores(count: int) -> Iterator[None]:
    """Confine this thread, and the threads and processes that it starts."""
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, sorted(allowed)[:count])
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed)


def _read_long(pdf: bytes, task: str, cores: int, results: set[object]) -> Mapping[str, float]:
    """Read with a new pool, so that starting its children counts."""
    started, parent_before, children_before = time.monotonic(), time.process_time(), _children_cpu_s()
    with _on_cores(cores), closing(ParserPool()) as pool:
        content = io.BytesIO(pdf)
        results.add(pool.classify(content) if task == "routed" else pool.parse(content, "long.pdf"))
        seconds = time.monotonic() - started
        statuses = [Path(f"/proc/{child._process.pid}/status").read_text() for child in pool._children]
    parent_s = time.process_time() - parent_before
    return {
        "seconds": seconds,
        "cpu_s": parent_s + _children_cpu_s() - children_before,
        "parent_s": parent_s,
        "peak_mb": sum(int(status.partition("VmHWM:")[2].split()[0]) for status in statuses) * 1024 / 1e6,
    }


def run_long(folder: Path, rounds: int, seconds: float, say: Say) -> Table:
    """One long PDF, parsed and routed, on one core and on two."""
    pdf = prose_pdf(200 if is_full(seconds) else 26)
    results: dict[str, set[object]] = {"local": set(), "routed": set()}
    subjects = {
        f"{task}, {label}": partial(_read_long, pdf, task, cores, results[task])
        for task in results
        for label, cores in (("one core", 1), ("two cores", 2))
    }
    found = interleaved(min(rounds, MAX_ROUNDS), subjects, say)
    speedups = {label: ratio(found, f"{label.partition(',')[0]}, one core", label, "seconds") for label in found}
    return Table(
        "local-long",
        ["Run", "Seconds", "Speed relative to one core", "CPU seconds", "Children's peak memory, MB"],
        [
            [label, _shown(one["seconds"]), f"{speedups[label]:.2f}", _shown(one["cpu_s"]), _shown(one["peak_mb"], 0)]
            for label, one in found.items()
        ],
        found,
        targets=[
            ("every run has the same result", all(len(distinct) == 1 for distinct in results.values())),
        ],
    )


def _route(pdf: bytes, repeats: int) -> Mapping[str, float]:
    classify_pdf(io.BytesIO(pdf))  # The first call loads fonts and word lists.
    started = time.process_time()
    for _ in range(repeats):
        classify_pdf(io.BytesIO(pdf))
    return {"cpu_ms": 1000 * (time.process_time() - started) / repeats}


def run_searchable(folder: Path, rounds: int, seconds: float, say: Say) -> Table:
    """Routing a text page, beside a scan of it with an OCR layer."""
    repeats = 20 if is_full(seconds) else 1
    pdf = prose_pdf(1)
    subjects = {
        "text page": partial(_route, pdf, repeats),
        "searchable scan": partial(_route, searchable_scan(pdf), repeats),
    }
    found = interleaved(min(rounds, MAX_ROUNDS), subjects, say)
    ratios = {label: ratio(found, label, "text page", "cpu_ms") for label in found}
    return Table(
        "local-searchable",
        ["Page", "CPU milliseconds", "CPU relative to the text page"],
        [[label, _shown(one["cpu_ms"], 0), f"{ratios[label]:.2f}"] for label, one in found.items()],
        found,
        targets=[("a searchable scan takes no more CPU than a text page", ratios["searchable scan"] <= 1)],
    )
