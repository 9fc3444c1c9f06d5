"""``parsegate parse`` on a folder of small files: whether the provider's rate limit is what bounds it, and its memory.

The simulator runs in this process with a limit of 50 jobs in 10 seconds, a tenth of the published one. The command runs
either against ``parsegate up``, so that its own memory shows, or with its embedded server. Memory is the command's
high-water mark.
"""

import math
import re
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

import httpx

from bench.kit import Table, is_full
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.samples.documents import new_pdf
from tests.support.system.processes import Program

LIMIT, WINDOW_S = 50, 10
SIZES, QUICK_SIZES = (100, 1000), (4, 12)
MAX_GROWTH_MB: Final = 15
MIN_SHARE_OF_LIMIT: Final = 0.9


def _write_files(folder: Path, count: int) -> None:
    for number in range(count):
        pdf, path = new_pdf(), folder / f"{number // 100:02}" / f"letter-{number:04}.pdf"
        pdf.add_page()
        pdf.set_font("Helvetica")
        pdf.cell(text=f"Letter number {number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(pdf.output())


def _parse(folder: Path, environment: dict[str, str]) -> tuple[float, float]:
    """Run the command to its end. Return the seconds and its peak memory in MB."""
    started, peak_kb = time.monotonic(), 0
    with Program("parse", "in", "-o", "out", folder=folder, environment=environment) as program:
        while program.process.poll() is None:
            with suppress(OSError):
                if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{program.process.pid}/status").read_text()):
                    peak_kb = int(found[1])
            time.sleep(0.05)
        if program.process.returncode:
            raise RuntimeError(program.output)
    return time.monotonic() - started, peak_kb * 1024 / 1e6


def _measure(parent: Path, count: int, *, embedded: bool) -> dict[str, float]:
    folder = Path(tempfile.mkdtemp(dir=parent))
    _write_files(folder / "in", count)
    with ExitStack() as stack:
        simulator = serve(SimulatorSettings(parse_limit=f"{LIMIT}/{WINDOW_S}"))
        stack.callback(simulator.stop)
        environment = {
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
            "LLAMA_CLOUD_API_KEY": "llx-bench",
            "PARSEGATE_DAILY_BUDGET_USD": "100",
            "PARSEGATE_PARSE_LIMIT": f"{LIMIT}/{WINDOW_S}",
        }
        if not embedded:
            stack.enter_context(Program("up", "--port", "0", folder=folder, environment=environment)).ready_url()
        seconds, peak_mb = _parse(folder, environment)
        again_s, _ = _parse(folder, environment)
        jobs = httpx.get(f"{simulator.base_url}/_sim/stats").json()["jobs_created"]
    results = len(list((folder / "out").rglob("*.md")))
    return {
        "files": count,
        "seconds": seconds,
        "peak_mb": peak_mb,
        "again_s": again_s,
        "jobs": jobs,
        "results": results,
    }


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, whatever `rounds` is: the rate limit fixes the time, at 200 seconds for 1,000 files."""
    small, large = SIZES if is_full(seconds) else QUICK_SIZES
    found = {}
    for server, count in (("running", small), ("running", large), ("embedded", large)):
        say(f"{count:,} files, {server} server")
        found[f"{count:,} files, {server} server"] = _measure(folder, count, embedded=server == "embedded")
    first, second, _ = runs = list(found.values())
    growth_mb = second["peak_mb"] - first["peak_mb"]
    share = min(large / one["seconds"] for one in runs[1:]) / (LIMIT / WINDOW_S)
    wrong = sum(abs(one["jobs"] - one["files"]) + abs(one["results"] - one["files"]) for one in runs)
    return Table(
        "folder",
        ["Run", "Seconds", "Files per second", "Peak memory, MB", "Provider jobs", "Second run, seconds"],
        [
            [
                label,
                f"{one['seconds']:.0f}",
                f"{one['files'] / one['seconds']:.2f}",
                f"{one['peak_mb']:.0f}",
                f"{one['jobs']:,}",
                f"{one['again_s']:.1f}",
            ]
            for label, one in found.items()
        ],
        found,
        targets=[
            (f"files without exactly one job and one result: {wrong}", not wrong),
            (f"memory grows by at most {MAX_GROWTH_MB} MB: {math.ceil(growth_mb):+}", growth_mb <= MAX_GROWTH_MB),
            (f"at least {MIN_SHARE_OF_LIMIT:.0%} of the provider's rate: {share:.0%}", share >= MIN_SHARE_OF_LIMIT),
        ],
    )
