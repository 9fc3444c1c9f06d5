"""Shared benchmark tools: interleaved rounds, median and range, and report output."""

import json
import os
import platform
import re
import time
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from statistics import median
from typing import Any, Final, Self

ROOT: Final = Path(__file__).parents[1]
REPORT: Final = ROOT / "docs" / "contributors" / "benchmarks.md"
QUALITY_REPORT: Final = ROOT / "docs" / "contributors" / "local-quality.md"
FIGURES: Final = ROOT / "docs" / "contributors" / "benchmarks"
QUIET: Final = 0.9
"""Of its time that a quiet machine is idle."""
QUICK_S: Final = 1.0
"""How long a round of `--quick` lasts."""
TICKS: Final = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True)
class Spread:
    """The median, minimum and maximum of several rounds."""

    middle: float
    least: float
    most: float

    @classmethod
    def of(cls, values: Iterable[float]) -> Self:
        """Of one value for each round."""
        found = sorted(values)
        return cls(median(found), found[0], found[-1])

    def shown(self, digits: int = 0) -> str:
        """As it stands in a table."""
        return f"{self.middle:,.{digits}f} ({self.least:,.{digits}f} to {self.most:,.{digits}f})"


@dataclass(frozen=True)
class Table:
    """A comparison's result.

    Args:
        name: of the comparison.
        rows: a cell for each of `columns`.
        data: every figure of every round, for the JSON file.
        targets: the checks that the terminal shows below the table, each with whether it passed.
    """

    name: str
    columns: Sequence[str]
    rows: Sequence[Sequence[str]]
    data: Mapping[str, Any]
    targets: Sequence[tuple[str, bool]] = ()

    @property
    def figures(self) -> str:
        """The Markdown table, as published in the docs."""
        lines = [self.columns, ["---"] * len(self.columns), *self.rows]
        return "".join(f"| {' | '.join(line)} |\n" for line in lines)

    @property
    def markdown(self) -> str:
        """The table followed by each target's outcome, for the terminal."""
        return self.figures + "".join(
            f"\n- {'Reached' if is_met else 'NOT reached'}: {words}" for words, is_met in self.targets
        )


def interleaved(
    rounds: int, subjects: Mapping[str, Callable[[], Mapping[str, float]]], say: Callable[[str], None]
) -> dict[str, dict[str, list[float]]]:
    """Every subject once a round, each round beginning with another one; what else the machine does hits all alike.

    Returns:
        For each subject each of its figures, one for each round.
    """
    names = list(subjects)
    found: dict[str, dict[str, list[float]]] = {name: {} for name in names}
    for number in range(rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            figures = subjects[name]()
            for key, value in figures.items():
                found[name].setdefault(key, []).append(value)
            summary = ", ".join(f"{key} {value:,.4g}" for key, value in figures.items())
            say(f"round {number + 1} of {rounds}: {name}: {summary}")
    return found


def ratio(found: Mapping[str, Mapping[str, Sequence[float]]], label: str, of: str, figure: str = "rate") -> float:
    """One's figure as a part of another's, in the middle of the rounds' own ratios: what slows a round slows both."""
    return median(mine / other for mine, other in zip(found[label][figure], found[of][figure], strict=True))


def is_full(seconds: float) -> bool:
    """Whether rounds of this length are for the report; in a short one, peers that are not installed are left out."""
    return seconds > QUICK_S


def is_installed(*modules: str) -> bool:
    """Whether these modules could be imported."""
    return all(find_spec(module) is not None for module in modules)


def machine() -> dict[str, Any]:
    """What the figures depend on."""
    cpu = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return {
        "version": tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"],
        "cores": os.cpu_count(),
        "processor": cpu[1] if cpu else platform.machine(),
        "python": platform.python_version(),
        "load_before": round(os.getloadavg()[0], 2),
    }


def wait_for_quiet() -> None:
    """Wait up to a minute for one idle second, because stopped servers may still be writing."""
    for _ in range(60):
        before = idle_and_all()
        time.sleep(1)
        idle, everything = (after - earlier for after, earlier in zip(idle_and_all(), before, strict=True))
        if idle > QUIET * everything:
            return


def busy_s() -> float:
    """Processor seconds that everything on this machine has used so far."""
    idle, everything = idle_and_all()
    return (everything - idle) / TICKS


def idle_and_all() -> tuple[int, int]:
    """Ticks of all cores together: idle ones, and all."""
    ticks = [int(field) for field in Path("/proc/stat").read_text().partition("\n")[0].split()[1:]]
    # What waits for a disk is idle too. Guests are counted as users, and what others have stolen is nobody's here.
    return ticks[3] + ticks[4], sum(ticks[:7])


def cpu_s(session: int) -> float:
    """Processor seconds that the processes of a session have used so far, in user and kernel mode."""
    used = 0
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = stat.read_text().rpartition(")")[2].split()
        except FileNotFoundError, ProcessLookupError:
            continue  # it has ended
        if int(fields[3]) == session:
            used += int(fields[11]) + int(fields[12])
    return used / TICKS


def resident_mb(session: int) -> float:
    """Megabytes that the processes of a session hold, as `ps` says it (RSS): what they share counts for each."""
    return sum(_said(session, "status", "VmRSS")) * 1024 / 1e6


def shared_once_mb(session: int) -> float:
    """Megabytes that they hold if what several processes share is divided among them (PSS)."""
    return sum(_said(session, "smaps_rollup", "Pss")) * 1024 / 1e6


def threads(session: int) -> int:
    """How many threads the processes of a session have together."""
    return sum(_said(session, "status", "Threads"))


def _said(session: int, file: str, name: str) -> Iterator[int]:
    """A figure that a file in /proc has for each process of a session."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if int((process / "stat").read_text().rpartition(")")[2].split()[3]) != session:
                continue
            found = re.search(rf"^{name}:\s*(\d+)", (process / file).read_text(), re.MULTILINE)
        except FileNotFoundError, ProcessLookupError:
            continue  # it has ended
        if found:
            yield int(found[1])


def publish(table: Table, before: Mapping[str, Any], took_s: float) -> None:
    """Write the raw data and update the report's table.

    Args:
        before: `machine()`, from before the first round.
        took_s: how long the comparison took, servers and data included.
    """
    FIGURES.mkdir(exist_ok=True)
    report = {
        "name": table.name,
        "machine": before,
        "took_s": round(took_s),
        "rounds": table.data,
    }
    (FIGURES / f"{table.name}.json").write_text(json.dumps(report, indent=1) + "\n")
    put_into_report(table, before)


def put_into_report(table: Table, before: Mapping[str, Any]) -> None:
    """Replace what stands between the table's marks, on the page that has them.

    Raises:
        ValueError: the pages have no place for it, or more than one.
    """
    marks = re.compile(rf"(<!-- {re.escape(table.name)} -->\n).*?(<!-- end -->)", re.DOTALL)
    places = [page for page in (REPORT, QUALITY_REPORT) for _ in marks.finditer(page.read_text())]
    if len(places) != 1:
        raise ValueError(f"{REPORT.name} and {QUALITY_REPORT.name} have {len(places)} places for {table.name}")
    [page] = places
    content = f"{table.figures}\n{_caption(before)}\n"
    page.write_text(marks.sub(lambda found: f"{found[1]}\n{content}\n{found[2]}", page.read_text()))


def _caption(before: Mapping[str, Any]) -> str:
    """Name the version and the machine that a table describes."""
    python = before["python"].rpartition(".")[0]
    return f"Version {before['version']} with Python {python}, on {before['cores']} cores of {before['processor']}."
