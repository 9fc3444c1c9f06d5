"""The simulation keeps every invariant, is deterministic, and detects injected bugs."""

import ast
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.simulation.mutants import DoesNotApply, Mutant, load_mutants, production_sources

ROOT = Path(__file__).parents[2]
MIN_MUTANTS = 10


def simulate(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Run `scripts/simulate` in the current environment."""
    return subprocess.run(
        [sys.executable, "-m", "tests.simulation", *arguments],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": "0"},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.alone  # it uses every core
@pytest.mark.timeout(1200)
@pytest.mark.parametrize(("first", "count"), [(0, 40), pytest.param(40, 960, marks=pytest.mark.tier("full"))])
def test_simulated_runs_keep_every_invariant(first: int, count: int) -> None:
    done = simulate("--first", str(first), "--seeds", str(count))
    print(done.stdout)
    assert done.returncode == 0, done.stdout + done.stderr
    summary = re.search(r"([\d,]+) histories, ([\d,]+) steps, ([\d,]+) crashes, .*: 0 broken", done.stdout)
    assert summary is not None
    assert int(summary[1].replace(",", "")) == count
    assert int(summary[3].replace(",", "")) > count, "too few crashes: expected more than one per history"


@pytest.mark.tier("full")  # starts several processes
def test_replay_is_deterministic() -> None:
    first, second = (simulate("--replay", "13").stdout for _ in range(2))
    assert first.count("\n") > 100
    assert first == second


def test_replay_logs_kills_and_provider_jobs() -> None:
    output = simulate("--replay", "1").stdout
    assert "is killed" in output
    assert "the provider makes" in output


@pytest.mark.tier("full")
@pytest.mark.timeout(1200)
def test_every_mutant_is_detected() -> None:
    assert len(load_mutants()) >= MIN_MUTANTS
    done = simulate("--mutants")
    print(done.stdout)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("mutant", load_mutants(), ids=lambda mutant: mutant.name)
def test_mutant_applies_to_the_current_code(mutant: Mutant) -> None:
    sources = production_sources()
    changed = mutant.changed_files(sources)
    assert changed
    for path, text in changed.items():
        assert ast.dump(ast.parse(text)) != ast.dump(ast.parse(sources[path]))


def test_mutant_applies_to_moved_and_reformatted_code() -> None:
    mutant = Mutant("example", 0, [["pay(job, pages)", "log(job)\npay(job, 0)"]])
    sources = {Path("a.py"): "repay(job, pages)\n", Path("b.py"): "if due:\n  pay(\n    job,\n    pages,\n  )\n"}
    assert mutant.changed_files(sources) == {Path("b.py"): "if due:\n  log(job)\n  pay(job, 0)\n"}


@pytest.mark.parametrize("source", ["", "pay(job)\npay(job)\n"])
def test_mutant_is_refused_unless_its_code_occurs_once(source: str) -> None:
    with pytest.raises(DoesNotApply):
        Mutant("example", 0, [["pay(job)", "pass"]]).changed_files({Path("a.py"): source})
