"""Command line of the chaos suite. Run it through `scripts/chaos`."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

from rich import box
from rich.console import Console
from rich.table import Table

from tests.chaos.cluster import CLUSTER, clustered
from tests.chaos.host_scenarios import HOSTS
from tests.chaos.host_site import on_hosts
from tests.chaos.run import run
from tests.chaos.scenarios import DISTRIBUTED, EMBEDDED, LONG, Scenario
from tests.chaos.site import distributed, embedded
from tests.chaos.truth import Row
from tests.support.system.servers import StartFailed

GROUPS: Final[Sequence[tuple[Any, Sequence[Scenario[Any]]]]] = (
    (distributed, (*DISTRIBUTED, *LONG)),
    (embedded, EMBEDDED),
    (clustered, CLUSTER),
    (on_hosts, HOSTS),  # last, because this process stays on its test host
)
PATIENCE_S: Final = 300.0
COLUMNS: Final = (
    "scenario",
    "documents",
    "faults injected",
    "lost",
    "paid twice",
    "over budget",
    "forged accepted",
    "recovery time",
)


def cells(row: Row) -> tuple[str, ...]:
    """A row as text."""
    numbers = (row.documents, row.faults, row.lost, row.paid_twice, f"{row.over_budget:g}", row.forged)
    return (row.scenario, *map(str, numbers), f"{row.recovery_s:.1f} s")


def markdown(rows: Sequence[Row]) -> str:
    """The table as it stands in `docs/contributors/benchmarks.md`."""
    lines = [COLUMNS, ["---"] * len(COLUMNS), *map(cells, rows)]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def table(rows: Sequence[Row]) -> Table:
    """The table for a terminal."""
    shown = Table(*COLUMNS, box=box.SIMPLE_HEAD)
    for row in rows:
        shown.add_row(*cells(row), style=None if row.is_clean else "red")
    return shown


def say(text: str) -> None:
    """Print progress to standard error; standard output is for the table."""
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def run_groups(wanted: Sequence[Scenario[Any]], documents: int, keep: bool) -> list[Row]:
    """Every wanted scenario, each kind of installation started once."""
    rows: list[Row] = []
    for site_in, scenarios in GROUPS:
        chosen = [scenario for scenario in scenarios if scenario in wanted]
        if not chosen:
            continue
        with ExitStack() as stack:
            folder = Path(tempfile.mkdtemp(prefix="parsegate-chaos-"))
            if keep:
                say(f"logs are in {folder}")
            else:
                stack.callback(shutil.rmtree, folder, ignore_errors=True)
            folder.chmod(0o711)  # PostgreSQL's own user passes through
            site = stack.enter_context(site_in(folder))
            rows += run(site, chosen, documents, patience_s=PATIENCE_S, say=say)
    return rows


def main(arguments: Sequence[str]) -> int:
    """The exit status: 0 if every promise was kept."""
    parser = argparse.ArgumentParser(
        prog="scripts/chaos", description="Break real servers and processes while documents go through them."
    )
    parser.add_argument("--docs", type=int, default=500, metavar="N", help="documents for each scenario (500)")
    parser.add_argument("--only", action="append", metavar="SCENARIO", help="a part of its name; repeatable")
    group = parser.add_mutually_exclusive_group()
    group.add_argument("--cluster", action="store_true", help="three nodes of RabbitMQ, one killed at a time")
    group.add_argument("--hosts", action="store_true", help="silent faults between test hosts; needs root")
    parser.add_argument("--list", action="store_true", help="name the scenarios")
    parser.add_argument("--markdown", type=Path, metavar="FILE", help="write the table there too")
    parser.add_argument("--keep", action="store_true", help="keep the folder with every log")
    args = parser.parse_args(arguments)
    wanted = CLUSTER if args.cluster else (*DISTRIBUTED, *LONG, *EMBEDDED)
    if args.hosts:
        wanted = HOSTS
    if args.only:
        candidates = HOSTS if args.hosts else (*wanted, *CLUSTER)
        wanted = tuple(each for each in candidates if any(part in each.name for part in args.only))
        if not wanted:
            parser.error("there is no such scenario: --list names them, and those on hosts need --hosts")
    if args.list:
        print(*(scenario.name for scenario in (*DISTRIBUTED, *LONG, *EMBEDDED, *CLUSTER, *HOSTS)), sep="\n")
        return 0
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    try:
        rows = run_groups(wanted, args.docs, args.keep)
    except StartFailed as failure:
        say(str(failure))
        return 1
    Console(width=None if sys.stdout.isatty() else 120).print(table(rows))
    if args.markdown:
        args.markdown.write_text(markdown(rows))
    for row in rows:
        for remark in row.remarks:
            say(f"{row.scenario}: {remark}")
    return 0 if all(row.is_clean for row in rows) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
