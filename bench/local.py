"""The local parser: a folder of small PDFs, one long PDF on two cores, and a tenant behind another's hostile files."""

from __future__ import annotations

import io
import os
import resource
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full, ratio
from bench.local_inputs import nested_docx, prose_pdf, slow_docx
from llamaparse.simulator import SimulatorSettings, serve
from parsegate_client import Client
from parsegate_local.pool import ParserPool
from tests.support.system.processes import Program, environment_without_settings

Say = Callable[[str], None]
MAX_ROUNDS: Final = 3
MAX_RATIOS: Final = {"without verification": 8, "with verification": 12}
MIN_SPEEDUP: Final = 1.6
MAX_WAIT_S: Final = 3.0
HOSTILE_FILES: Final = 6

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
        targets=[
            (f"{label}, at most {limit} times the CPU: {ratios[label]:.1f}", ratios[label] <= limit)
            for label, limit in MAX_RATIOS.items()
        ],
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
            *(
                (f"{label}: at least {MIN_SPEEDUP} times as fast: {speedup:.2f}", speedup >= MIN_SPEEDUP)
                for label, speedup in speedups.items()
                if label.endswith("two cores")
            ),
        ],
    )


def _wait_behind(parent: Path, hostile: bytes | None) -> dict[str, float]:
    """Time a routed PDF on a new server, which has no child process yet."""
    folder = Path(tempfile.mkdtemp(dir=parent))
    with ExitStack() as stack:
        simulator = serve(SimulatorSettings())
        stack.callback(simulator.stop)
        environment = {
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
            "LLAMA_CLOUD_API_KEY": "llx-bench",
            "PARSEGATE_DAILY_BUDGET_USD": "100",
        }
        url = stack.enter_context(Program("up", "--port", "0", folder=folder, environment=environment)).ready_url()
        client = stack.enter_context(Client(url, (folder / "parsegate-data" / "admin-token").read_text().strip()))
        pdf = prose_pdf(2)
        if hostile is not None:
            for number in range(HOSTILE_FILES):
                client.submit(io.BytesIO(hostile), filename=f"{number}.docx", tenant="hostile", mode="mock")
            time.sleep(1)  # they take what they can get
        started = time.monotonic()
        job_id = client.submit(io.BytesIO(pdf), filename="letter.pdf", tenant="other", routing="auto").job_id
        while (job := client.request("GET", f"/v1/documents/{job_id}").json())["state"] != "completed":
            if job["state"] in {"failed", "rejected"} or time.monotonic() > started + 120:
                raise RuntimeError(f"the routed job is {job['state']}: {job['message']}")
            time.sleep(0.05)
        return {"seconds": time.monotonic() - started}


def run_tenants(folder: Path, rounds: int, seconds: float, say: Say) -> Table:
    """A routed PDF of two pages, behind six files of another tenant."""
    subjects = {
        "nothing": partial(_wait_behind, folder, None),
        "six deeply nested DOCX files": partial(_wait_behind, folder, nested_docx()),
        "six slow DOCX files within the limits": partial(_wait_behind, folder, slow_docx()),
    }
    found = interleaved(min(rounds, MAX_ROUNDS), subjects, say)
    waits = {label: Spread.of(one["seconds"]).middle for label, one in found.items()}
    return Table(
        "local-tenants",
        ["Behind", "Seconds to the result"],
        [[label, _shown(one["seconds"])] for label, one in found.items()],
        found,
        targets=[(f"at most {MAX_WAIT_S:g} s behind {label}: {s:.1f}", s <= MAX_WAIT_S) for label, s in waits.items()],
    )
