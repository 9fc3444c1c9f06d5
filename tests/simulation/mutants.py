"""Plants the deliberate bugs of `mutants.toml` in a copy of the tree, and checks that the histories find each one.

A bug names no file and no line, so it still applies after its code has been moved or reformatted. A change to the
program changes the histories, so a bug's seed may stop finding it. Other seeds are then searched, and the output names
the one to write down.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[2]
PRODUCTION_PACKAGES: Final = ("actors", "domain", "gateway", "llamaparse", "models", "parsegate", "parsegate_local")
MAX_SEEDS: Final = 1000
BROKEN_CODE: Final = re.compile(r"^(NameError|ImportError|AttributeError|TypeError|SyntaxError): .*", re.MULTILINE)
"""A bug that uses a name which no longer exists breaks every history, and proves nothing."""


class DoesNotApply(Exception):
    """The code that a bug replaces does not occur exactly once."""


@dataclass(frozen=True)
class Mutant:
    """A deliberate bug: pairs of code and its replacement."""

    name: str
    seed: int
    edits: Sequence[Sequence[str]]

    def changed_files(self, sources: Mapping[Path, str]) -> dict[Path, str]:
        """The new text of each file that the bug changes. Raises `DoesNotApply`."""
        changed: dict[Path, str] = {}
        for code, replacement in self.edits:
            matches = _find_code(code, {**sources, **changed})
            if len(matches) != 1:
                paths = ", ".join(str(path) for path, _ in matches)
                raise DoesNotApply(f"{code!r} occurs {len(matches)} times instead of once. {paths}")
            [(path, match)] = matches
            changed[path] = _replace(match, replacement)
        return changed


@dataclass(frozen=True)
class Search:
    """The result of running histories with one bug."""

    found: bool
    summary: str


def load_mutants() -> list[Mutant]:
    """Every bug in `mutants.toml`."""
    tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    return [Mutant(name, **table) for name, table in tables.items()]


@cache
def production_sources() -> Mapping[Path, str]:
    """The text of each production module, by its path in the tree."""
    paths = (path for package in PRODUCTION_PACKAGES for path in (ROOT / package).rglob("*.py"))
    return {path.relative_to(ROOT): path.read_text() for path in paths}


def _find_code(code: str, sources: Mapping[Path, str]) -> list[tuple[Path, re.Match[str]]]:
    """Each occurrence of `code`, whatever its white space and trailing commas."""
    tokens = re.findall(r"\w+|\S", code)
    parts = [rf"(?:,\s*)?{re.escape(token)}" if token in ")]}" else re.escape(token) for token in tokens]
    pattern = re.compile(r"(?<!\w)" * code[0].isalnum() + r"\s*".join(parts) + r"(?!\w)" * code[-1].isalnum())
    longest = max(tokens, key=len)
    return [(path, match) for path, text in sources.items() if longest in text for match in pattern.finditer(text)]


def _replace(match: re.Match[str], replacement: str) -> str:
    """The text with the match replaced. Further lines are indented like the line in which the match begins."""
    before = match.string[: match.start()]
    line = before.rpartition("\n")[2]
    indent = line[: len(line) - len(line.lstrip())]
    return before + replacement.replace("\n", f"\n{indent}") + match.string[match.end() :]


def search(mutant: Mutant) -> Search:
    """Run histories with a bug until one of them breaks an invariant."""
    try:
        changed = mutant.changed_files(production_sources())
    except DoesNotApply as error:
        return Search(False, f"it no longer applies: {error}")
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="parsegate-mutant-") as name:
        folder = Path(name)
        for package in (*PRODUCTION_PACKAGES, "tests"):
            shutil.copytree(ROOT / package, folder / package, ignore=shutil.ignore_patterns("__pycache__"))
        for path, text in changed.items():
            (folder / path).write_text(text)
        done = _simulate(folder, try_first=mutant.seed)
    if (error_line := BROKEN_CODE.search(done.stdout + done.stderr)) is not None:
        return Search(False, f"it no longer applies: {error_line[0]}")
    lines = (done.stdout or done.stderr).strip().splitlines() or ["no output"]
    found = done.returncode == 1 and " is broken: " in lines[0]
    return Search(found, f"{time.monotonic() - began:.0f} s, {lines[0] if found else lines[-1]}")


def _simulate(folder: Path, *, try_first: int) -> subprocess.CompletedProcess[str]:
    arguments = (f"--try-first={try_first}", f"--seeds={MAX_SEEDS}", "--most-broken=1", "--processes=1", "--brief")
    return subprocess.run(
        [sys.executable, "-m", "tests.simulation", *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder), "PYTHONHASHSEED": "0"},
        capture_output=True,
        text=True,
        check=False,
    )


def find_all(only: str | None, processes: int) -> int:
    """Search for every bug, print a line for each, and return the exit status."""
    mutants = [mutant for mutant in load_mutants() if only in (None, mutant.name)]
    found = 0
    with ThreadPoolExecutor(processes) as pool:
        for mutant, result in zip(mutants, pool.map(search, mutants), strict=True):
            found += result.found
            print(f"{mutant.name}: {'found' if result.found else 'NOT FOUND'}: {result.summary[:200]}", flush=True)
    print(f"{found} of {len(mutants)} planted mistakes found")
    return 0 if mutants and found == len(mutants) else 1
