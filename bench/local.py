"""The local parser's speed on a folder of small PDFs."""

import resource
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, interleaved, is_full, ratio
from bench.local_inputs import prose_pdf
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
