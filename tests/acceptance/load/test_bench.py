"""Smoke tests for `scripts/bench`: each benchmark runs and meets its speed-independent targets.

Missing peers are skipped.
"""

from __future__ import annotations

import subprocess
import sys

import pytest

from bench.kit import ROOT

LIMIT_S = 240.0
EXPECTED_OUTPUT = {
    "webhooks": ["| Parsegate |", "| bare publishing, no HTTP |"],
    "path": ["| Parsegate |", "| plain Dramatiq, PostgreSQL |", "| four messages and", "| provider calls only,"],
    "database": ["| none |", "| 5 ms |"],
    "pace": ["- Reached: no answer of 429: 0", "- Reached: nothing paid twice: 0"],
    "latency": ["| Parsegate, idle |", "| Parsegate, at half load |", "| SDK, polling |"],
    "scale": ["| 1 worker |", "| 2 gateways |", "- Reached: jobs in flight cost no thread: +0"],
    "ceilings": [
        "| commits of one row |",
        "| reservations in one budget |",
        "| settlements |",
        "| rate-limit permits |",
    ],
    "growth": [
        "| a document |",
        "| a scheduler pass |",
        "| claiming due jobs |",
        "| first page of the job list |",
        "| a budget check |",
        "| a budget's balance |",
    ],
    "flight": ["| 4 in flight |", "- Reached: all are completed, and none is paid twice: 0"],
    "folder": ["| 12 files, embedded server |", "- Reached: files without exactly one job and one result: 0"],
    "store": ["- Reached: a document takes at most 10 requests", "- Reached: an artifact takes at most 2"],
    "start": ["| parsegate up, ready |", "| clock |"],
}


@pytest.mark.parametrize("name", EXPECTED_OUTPUT)
def test_a_comparison_runs(name: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bench", "--quick", name],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert [words for words in EXPECTED_OUTPUT[name] if words not in done.stdout] == []
