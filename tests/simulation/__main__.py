"""Run simulated histories or mutation tests. See `scripts/simulate` for usage."""

import argparse
import os
import sys
import time
from collections.abc import Iterator, Sequence
from multiprocessing import get_context
from typing import Final

from tests.simulation.fibers import keep_to_one_core
from tests.simulation.history import HistoryResult, describe, run_history
from tests.simulation.mutants import find_all

LAST_LINES: Final = 40
"""Number of log lines to print for a failing seed."""
PROGRESS_INTERVAL_S: Final = 10.0
"""Seconds between progress lines."""


def run_all(seeds: Sequence[int], processes: int) -> Iterator[HistoryResult]:
    """Run the histories and yield their results in any order."""
    if processes == 1:
        yield from map(run_history, seeds)
        return
    # Spawn, because a fork would share this process's connection and threads.
    with get_context("spawn").Pool(processes, keep_to_one_core, maxtasksperchild=500) as pool:
        yield from pool.imap_unordered(run_history, seeds, chunksize=4)


def simulate(seeds: Sequence[int], processes: int, most_broken: int, *, brief: bool) -> int:
    """Run histories, say how it goes, and answer the exit status.

    Args:
        brief: do not show the end of a broken history, for which it has to be run once more.
    """
    begun = reported_at = time.monotonic()
    done = steps = crashes = 0
    broken: list[HistoryResult] = []
    virtual_s = 0.0
    for ended in run_all(seeds, processes):
        done, steps, crashes = done + 1, steps + ended.steps, crashes + ended.crashes
        virtual_s += ended.virtual_s
        if ended.broken is not None:
            broken.append(ended)
            print(f"seed {ended.seed} is broken: {ended.broken}", flush=True)
            if not brief:
                print(f"  its history: scripts/simulate --replay {ended.seed}; its end:", flush=True)
                print(*run_history(ended.seed, keep_log=True).log[-LAST_LINES:], sep="\n", flush=True)
        if len(broken) >= most_broken:
            break
        if time.monotonic() - reported_at > PROGRESS_INTERVAL_S:
            reported_at = time.monotonic()
            print(f"{done:,} of {len(seeds):,} histories in {reported_at - begun:.0f} s", file=sys.stderr, flush=True)
    print(
        f"{done:,} histories, {steps:,} steps, {crashes:,} crashes, {virtual_s / 86400:.1f} days in "
        f"{time.monotonic() - begun:.0f} s: {len(broken)} broken",
        flush=True,
    )
    return 1 if broken else 0


def main(arguments: Sequence[str]) -> int:
    """The exit status: 0 if nothing was broken, or every planted mistake was found."""
    parser = argparse.ArgumentParser(
        prog="scripts/simulate", description="Simulated histories of the production code, each from its seed alone."
    )
    parser.add_argument("--seeds", type=int, default=1000, metavar="N", help="how many histories (1000)")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="the first one's seed (0)")
    parser.add_argument("--try-first", type=int, metavar="SEED", help="one more, before all others")
    parser.add_argument(
        "--processes", type=int, default=os.process_cpu_count() or 1, metavar="N", help="one for each core"
    )
    parser.add_argument("--most-broken", type=int, default=5, metavar="N", help="stop after so many (5)")
    parser.add_argument("--brief", action="store_true", help="only one line for a history that is broken")
    parser.add_argument("--replay", type=int, metavar="SEED", help="print this history, step by step")
    parser.add_argument("--mutants", action="store_true", help="plant each mistake, which the histories must find")
    parser.add_argument("--only", metavar="NAME", help="with --mutants: only this one")
    options = parser.parse_args(arguments)
    if os.environ.get("PYTHONHASHSEED") != "0":
        print("PYTHONHASHSEED must be 0, or histories are not the same twice: use scripts/simulate", file=sys.stderr)
        return 2
    if options.replay is not None:
        ended = run_history(options.replay, keep_log=True)
        print(describe(ended))
        return 1 if ended.broken else 0
    if options.mutants:
        return find_all(options.only, options.processes)
    seeds = [
        *([] if options.try_first is None else [options.try_first]),
        *range(options.first, options.first + options.seeds),
    ]
    return simulate(seeds, options.processes, options.most_broken, brief=options.brief)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
