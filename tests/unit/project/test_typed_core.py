"""The type checker rejects mistakes in the lifecycle's rules."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
CORRECT_RULE = """\
from domain.job import events
from domain.job.change import Change
from models.jobs.snapshot import Snapshot


def rule(change: Change, stored: Snapshot) -> None:
    snapshot = change.snapshot
    job = snapshot.job
    attempt = snapshot.attempts[0]
    change.job["cost"] = job.cost
"""
# The misspelt names are no columns, so they stay mistakes when a column is renamed.
MISTAKES = {
    "print(job.remaning_pages)",
    'change.job["remaning_pages"] = None',
    "print(snapshot.job.cots)",
    "print(stored.job.cots)",
    "print(attempt.biled)",
    'change.job |= {"cots": 0}',
    'change.job["cost"] = "free"',
    "change.set_attempt(attempt.attempt_id, biled=0)",
    'events.Cancelled("ann")',
    'print(job.state == "complted")',
    'print(stored.job.state == "complted")',
    'print(attempt.state == "snet")',
    'print(stored.job.provenance == "cahced")',
}


@pytest.mark.tier("full")
def test_mypy_rejects_each_planted_mistake_and_nothing_else(tmp_path):
    module = tmp_path / "planted.py"
    source = CORRECT_RULE + "".join(f"    {line}\n" for line in sorted(MISTAKES))
    module.write_text(source)

    command = [sys.executable, "-m", "mypy", "--follow-imports=silent", f"--cache-dir={tmp_path / 'cache'}", module]
    checked = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    lines = source.splitlines()
    errors = re.findall(r"planted\.py:(\d+): error: ", checked.stdout)
    assert {lines[int(number) - 1].strip() for number in errors} == MISTAKES, checked.stdout
