"""Runs more histories than the tests do: ``python -m tests.integration.local_mode FIRST_SEED COUNT [STEPS]``."""

import sys
import traceback
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.integration.local_mode.history import run_history
from tests.integration.local_mode.installation import running_installation
from tests.offline import sitecustomize  # noqa: F401 - importing it keeps this process on loopback

LONG_STEPS = 25


def main(first_seed, count, steps=LONG_STEPS):
    broken = 0
    with TemporaryDirectory(prefix="parsegate-histories-") as folder, running_installation(Path(folder)) as site:
        for seed in range(first_seed, first_seed + count):
            try:
                run_history(site, seed, steps)
            except Exception as error:  # noqa: BLE001 - the other seeds still run
                broken += 1
                print(f"Seed {seed}: {error}", flush=True)
                traceback.print_exc()
    print(f"{count - broken} passed, {broken} failed")
    return bool(broken)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
