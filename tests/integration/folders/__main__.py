"""Runs longer histories than the tests do: ``python -m tests.integration.folders FIRST_SEED COUNT [RUNS]``.

Each seed gives a history of commands, and one of reorganizations.
"""

import sys
import traceback
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.integration.folders.reorganizations import run_reorganizations
from tests.integration.folders.site import running_site
from tests.integration.folders.steps import run_history
from tests.offline import sitecustomize  # noqa: F401 - importing it keeps this process on loopback

LONG_RUNS = 10


def main(first_seed, count, runs=LONG_RUNS):
    broken = 0
    with TemporaryDirectory(prefix="parsegate-histories-") as folder, running_site(Path(folder)) as site:
        for seed in range(first_seed, first_seed + count):
            try:
                run_history(site, seed, runs)
                run_reorganizations(site, seed, runs)
            except Exception as error:  # noqa: BLE001 - the other seeds still run
                broken += 1
                print(f"Seed {seed}: {error}", flush=True)
                traceback.print_exc()
    print(f"{count - broken} passed, {broken} failed")
    return bool(broken)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
