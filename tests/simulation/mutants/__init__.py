"""Planted mistakes: small wrong changes to production files, each of which the histories must find.

Each is a patch beside this file. It is planted in a copy of the tree, never in the tree itself. Its first line names
the seed of a history that was seen to find it: that one is tried first. A change of the program changes histories, so
that a seed may find it no more; then others are searched, and `scripts/simulate --mutants` says which to write down.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

HERE: Final = Path(__file__).parent
ROOT: Final = HERE.parents[2]
PACKAGES: Final = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_local", "tests")
MOST_SEEDS: Final = 1000
"""As many as `scripts/simulate` runs by itself."""
STALE: Final = re.compile(r"^(NameError|ImportError|AttributeError|TypeError): .*", re.MULTILINE)
"""A patch that names what is no longer there breaks every history, and shows nothing."""


def patches() -> Sequence[Path]:
    """Every planted mistake."""
    return sorted(HERE.glob("*.patch"))


def plant(patch: Path, folder: Path) -> None:
    """Copy the tree and change it.

    Raises:
        subprocess.CalledProcessError: the patch does not fit any more.
    """
    for package in PACKAGES:
        # With what Python has compiled: it compiles again what the patch changes.
        shutil.copytree(ROOT / package, folder / package)
    # Without --directory the repository that the folder may lie in would be asked.
    command = ["patch", "--strip=1", "--no-backup-if-mismatch", "--fuzz=0", f"--input={patch}"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)


def find(patch: Path) -> tuple[int, str, float]:
    """Run histories with a planted mistake until one is broken.

    Returns:
        The exit status of the simulation, what it said last, and how many seconds it took.
    """
    begun = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="parsegate-mutant-") as name:
        folder = Path(name)
        try:
            plant(patch, folder)
        except subprocess.CalledProcessError as error:
            return error.returncode + 1, f"it does not fit any more: {error.stdout.decode()}", 0.0
        done = _simulate(folder, try_first=known_seed(patch))
    if (stale := STALE.search(done.stdout)) is not None:
        return 2, f"it does not fit any more: {stale[0]}", 0.0
    said = done.stdout.strip().splitlines() or done.stderr.strip().splitlines() or ["nothing was said"]
    return done.returncode, said[0] if done.returncode == 1 else said[-1], time.monotonic() - begun


def known_seed(patch: Path) -> int:
    """The seed in a patch's first line."""
    return int(patch.read_text().partition("\n")[0].removeprefix("seed "))


def _simulate(folder: Path, *, try_first: int) -> subprocess.CompletedProcess[str]:
    said = (f"--try-first={try_first}", f"--seeds={MOST_SEEDS}", "--most-broken=1", "--processes=1", "--brief")
    return subprocess.run(
        [sys.executable, "-m", "tests.simulation", *said],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder), "PYTHONHASHSEED": "0"},
        capture_output=True,
        text=True,
        check=False,
    )


def find_all(only: str | None, processes: int) -> int:
    """Look for every planted mistake, print a line for each, and answer the exit status."""
    wanted = [patch for patch in patches() if only in (None, patch.stem)]
    missed = 0
    with ThreadPoolExecutor(processes) as pool:
        for patch, (status, said, seconds) in zip(wanted, pool.map(find, wanted), strict=True):
            # An import that fails ends with 1 too.
            found = status == 1 and " is broken: " in said
            missed += not found
            print(f"{patch.stem}: {'found' if found else 'NOT FOUND'} in {seconds:.0f} s: {said[:160]}", flush=True)
    print(f"{len(wanted) - missed} of {len(wanted)} planted mistakes found")
    return 1 if missed or not wanted else 0
