"""``parsegate parse`` on URLs that do not change: how long it takes to find that out, and what it downloads.

The host runs in this process, and waits before each answer. The command uses its embedded server, in local mode.
"""

import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import median
from typing import Final

from bench.kit import Spread, Table, is_full
from tests.support.system.file_host import FileHost, stored
from tests.support.system.processes import Program

URLS, QUICK_URLS = 300, 12
DELAY_S: Final = 0.1
MAX_SECONDS: Final = 10
MAX_FIRST_RUN_S: Final = 900


def _children_cpu_s() -> float:
    times = os.times()
    return times.children_user + times.children_system


def _parse(folder: Path, host: FileHost, urls: Sequence[str], outcome: str) -> dict[str, float]:
    """Run the command to its end. Every URL must have the `outcome`."""
    requests, sent_bytes, started = len(host.statuses), host.sent_bytes, time.monotonic()
    cpu_s = _children_cpu_s()
    settings = {"PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}
    with Program("parse", *urls, "-o", "out", "--mode", "local", folder=folder, environment=settings) as program:
        if program.wait(MAX_FIRST_RUN_S) or f"{len(urls)} {outcome}." not in program.output:
            raise RuntimeError(program.output)
    return {
        "seconds": time.monotonic() - started,
        "cpu_s": _children_cpu_s() - cpu_s,
        "requests": len(host.statuses) - requests,
        "bytes": host.sent_bytes - sent_bytes,
    }


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """The first run parses, the second learns the validators, and each round is one more run."""
    number = URLS if is_full(seconds) else QUICK_URLS
    with FileHost(DELAY_S) as host:
        host.files = {f"/{index}.txt": stored(f"This is letter {index}. " * 100) for index in range(number)}
        urls = [host.url + path for path in host.files]
        say(f"parsing {number} URLs")
        _parse(folder, host, urls, "parsed")
        second = [_parse(folder, host, urls, "unchanged")]
        later = [_parse(folder, host, urls, "unchanged") for _ in range(rounds)]
    found = {"Second": second, "Third and later": later}
    slowest_s = max(median(one["seconds"] for one in runs) for runs in found.values())
    downloaded = sum(one["bytes"] for one in later)
    return Table(
        "urls",
        ["Run", "Seconds", "CPU seconds", "Requests", "Bytes downloaded"],
        [
            [
                label,
                Spread.of(one["seconds"] for one in runs).shown(1),
                Spread.of(one["cpu_s"] for one in runs).shown(1),
                f"{max(one['requests'] for one in runs):,}",
                f"{max(one['bytes'] for one in runs):,}",
            ]
            for label, runs in found.items()
        ],
        found,
        targets=[
            (f"{number} unchanged URLs in under {MAX_SECONDS} seconds: {slowest_s:.1f}", slowest_s < MAX_SECONDS),
            (f"bytes downloaded from the third run on: {downloaded}", not downloaded),
        ],
    )
