"""Run the benchmarks and write the report's tables. Use it through `scripts/bench`."""

import argparse
import logging
import os
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import structlog

from bench import (
    ceilings,
    db_import,
    distance,
    growth,
    large_results,
    latency,
    local,
    mailbox,
    memory,
    pace,
    page_changes,
    path,
    quality,
    reports,
    scale,
    scans,
    store,
    urls,
    web_pages,
    webhooks,
)
from bench.kit import QUICK_S, Table, machine, publish, wait_for_quiet
from bench.typeset import check as typeset

Comparison = Callable[[Path, int, float, Callable[[str], None]], Table]
COMPARISONS: Final[Mapping[str, Comparison]] = {
    "webhooks": webhooks.run,
    "path": path.run,
    "pace": pace.run,
    "latency": latency.run,
    "growth": growth.run,
    "import": db_import.run,
    "scale": scale.run,
    "ceilings": ceilings.run,
    "distance": distance.run,
    "memory": memory.run,
    "large-results": large_results.run,
    "store": store.run,
    "urls": urls.run,
    "reports": reports.run,
    "scans": scans.run,
    "local-folder": local.run_folder,
    "mailbox": mailbox.run,
}
SLOW: Final = frozenset({"import", "reports", "scans"})
"""Each of these takes five minutes or more, so it runs only when it is named."""
USUAL: Final = tuple(name for name in COMPARISONS if name not in SLOW)
ROUNDS: Final = 3
SECONDS: Final = 4.0


def say(text: str) -> None:
    """Print progress to standard error; standard output is for the tables."""
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


def given_path(text: str) -> Path:
    """Resolve a path against the folder from which `scripts/bench` was called."""
    return Path(os.environ.get("BENCH_CALLER_FOLDER", ""), text).resolve()


def show_page_changes(parser: argparse.ArgumentParser, args: argparse.Namespace) -> None:
    """Compare the results for `--data` with those in `--since`, and write them to `--save`."""
    if args.names != ["quality"] or not (args.data and page_changes.find_pdfs(args.data)):
        parser.error("--save and --since need quality and --data DIR, a folder with PDFs")
    if args.save and not args.save.parent.is_dir():
        parser.error(f"--save needs the folder {args.save.parent}")
    try:
        before = page_changes.load(args.since) if args.since else None
    except ValueError as error:
        parser.error(str(error))
    after = page_changes.read_folder(args.data)
    if before is not None:
        print(*page_changes.describe_changes(before, after), sep="\n")
    if args.save:
        page_changes.save(after, args.save)
        say(f"saved {len(after)} results in {args.save}")


def main(arguments: Sequence[str]) -> int:
    """Run the named benchmarks. Return 0 if all of them ran, whatever their figures."""
    parser = argparse.ArgumentParser(
        prog="scripts/bench", description="Run benchmarks, and write their tables into the manual."
    )
    parser.add_argument(
        "names",
        nargs="*",
        metavar="NAME",
        help=f"by default {', '.join(USUAL)}; --list names the others",
    )
    parser.add_argument(
        "--data", type=given_path, metavar="DIR", help="for quality: NAME.pdf and NAME.md; for web-pages: the pages"
    )
    parser.add_argument("--recorded", type=given_path, metavar="DIR", help="for quality: the provider's NAME.md")
    parser.add_argument("--filings", type=given_path, metavar="DIR", help="for quality: PDFs of company filings")
    parser.add_argument("--save", type=given_path, metavar="FILE", help="for quality: only save each page's result")
    parser.add_argument("--since", type=given_path, metavar="FILE", help="for quality: only show the changed pages")
    typeset.add_arguments(parser, given_path)
    parser.add_argument("--quick", action="store_true", help="one short round: shows that it runs, writes nothing")
    parser.add_argument("--rounds", type=int, default=ROUNDS, metavar="N", help=f"of each comparison ({ROUNDS})")
    parser.add_argument("--list", action="store_true", help="name the comparisons")
    args = parser.parse_args(arguments)
    if args.save or args.since:
        show_page_changes(parser, args)
        return 0
    inputs = quality.Inputs(args.data, args.recorded, args.filings)
    comparisons: Mapping[str, Comparison] = {
        **COMPARISONS,
        "quality": partial(quality.run, inputs),
        "web-pages": partial(web_pages.run, args.data),
        "typeset": partial(typeset.run, typeset.Sample(args.pages, args.seed, args.fonts, args.keep)),
    }
    if "quality" in args.names and not (args.data and quality.find_sources(args.data)):
        parser.error("quality needs --data DIR, a folder with pairs of NAME.pdf and NAME.md")
    if "web-pages" in args.names and not (args.data and web_pages.find_pages(args.data)):
        parser.error("web-pages needs --data DIR, a folder with HTML or MHTML files")
    if args.filings and not any(args.filings.glob("*.pdf")):
        parser.error(f"--filings {args.filings} has no PDFs")
    if unknown := set(args.names) - set(comparisons):
        parser.error(f"there is no {', '.join(sorted(unknown))}: --list names them")
    if args.list:
        print(*comparisons, sep="\n")
        return 0
    # Production functions run in this process too, and their log is not what is wanted.
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    rounds, seconds = (1, QUICK_S) if args.quick else (args.rounds, SECONDS)
    first = time.monotonic()
    for name in args.names or USUAL:
        # Only the held-out fonts of the typeset check give figures for the report.
        is_published = not args.quick and (name != "typeset" or args.fonts == "held-out")
        if is_published:
            wait_for_quiet()
        before, begun = machine(), time.monotonic()
        with tempfile.TemporaryDirectory(prefix="parsegate-bench-") as scratch:
            Path(scratch).chmod(0o711)  # PostgreSQL's own user passes through
            table = comparisons[name](Path(scratch), rounds, seconds, say)
        print(f"\n{name}\n\n{table.markdown}", flush=True)
        if is_published:
            publish(table, before, time.monotonic() - begun)
    say(f"all of it took {(time.monotonic() - first) / 60:.1f} minutes")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
