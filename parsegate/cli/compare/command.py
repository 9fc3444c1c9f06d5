"""The ``parsegate compare`` command."""

from __future__ import annotations

import contextlib
import signal
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Final

import click

from domain.errors import BadSetting, RequestRejected
from domain.money.amounts import format_usd
from domain.money.pricing import DEFAULT_TIER, TIERS
from domain.settings import read_settings
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.compare.page import check_writable, compare_page, write_report
from parsegate.cli.compare.provider import parse_sample
from parsegate.cli.compare.savings import Savings, price_savings
from parsegate.cli.compare.survey import Survey
from parsegate.cli.parse.inputs import Finder
from parsegate.cli.parse.manifest import Manifest, Origin, open_manifest
from parsegate.cli.parse.quote import budget_lines, check_fields, price_counts
from parsegate.cli.parse.report import Report, count
from parsegate.cli.parse.server import Server, open_server
from parsegate_local.pool import ParserPool

DEFAULT_SAMPLE: Final = 20
MAX_SAMPLE: Final = 500
_VERDICTS: Final = {
    "same": "the same",
    "punctuation": "with other punctuation",
    "different": "with other words, numbers or order",
    "skipped": "not compared",
}
REPORT_MARK: Final = b'<meta name="generator" content="parsegate compare">'


@click.command()
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(readable=False))
@click.option(
    "-o",
    "--output",
    required=True,
    metavar="REPORT.html",
    type=click.Path(dir_okay=False, readable=False, path_type=Path),
    help="The report to write.",
)
@click.option(
    "--sample",
    "size",
    type=click.IntRange(1, MAX_SAMPLE),
    default=DEFAULT_SAMPLE,
    show_default=True,
    help="How many pages to compare and pay for.",
)
@click.option("--seed", type=int, default=0, show_default=True, help="Another number samples other pages.")
@click.option("--tier", type=Choice(list(TIERS)), default=DEFAULT_TIER, show_default=True, help="The LlamaParse tier.")
@click.option("--simulator", is_flag=True, help="Use the bundled simulator instead of LlamaParse, at no cost.")
@click.option("--dry-run", is_flag=True, help="Show the saving and the quote without submitting.")
def compare(
    paths: Sequence[str], output: Path, size: int, seed: int, tier: str, simulator: bool, dry_run: bool
) -> None:
    """Check routing on your own documents: compare the local parser with LlamaParse on a sample of pages.

    PATH is a file, a folder or a quoted pattern. The sample comes from the pages that routing would keep local. They
    are parsed by the provider within the normal budget, and no page is paid for again in a later run. The exit status
    is 1 if a file could not be read or a page could not be compared.

    Example: parsegate compare contracts -o report.html --tier agentic
    """
    _check_output(output)
    settings, console = read_settings(), Report(output.parent, ())
    fields = {"tier": tier, "routing": "provider", "tags": ["compare"]}
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with contextlib.ExitStack() as stack:
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="parsegate-compare-"))
            manifest = stack.enter_context(open_manifest(Path(scratch), console.note))
            survey = Survey(stack.enter_context(contextlib.closing(ParserPool())), size, seed)
            run = _Run(output, console, manifest, survey, fields)
            inputs = Finder(manifest, settings.data_dir, run.skip, console.note).find(paths)
            inputs = [item for item in inputs if item.is_url or not _is_report(Path(item.location))]
            if any(item.source == str(output.resolve()) for item in inputs):
                raise click.BadParameter("That file is one of the documents.", param_hint="--output")
            if not inputs:
                raise RequestRejected("Found no documents to compare. Hidden files and earlier results are skipped.")
            server = stack.enter_context(open_server(settings, simulator=simulator, dry_run=dry_run, note=console.note))
            _check_server(server, fields)
            with console.progress("Reading"):
                for item in inputs:
                    if problem := survey.add(item):
                        run.skip(item.shown, problem)
            savings = run.quote(server)
            is_complete = dry_run or run.compare(server, savings)
    except KeyboardInterrupt:
        console.note("Interrupted. Submitted pages stay queued. Run the same command to resume; none is paid twice.")
        raise click.exceptions.Exit(130) from None
    finally:
        signal.signal(signal.SIGTERM, previous)
    if not is_complete or not console.is_success:
        raise click.exceptions.Exit(1)


def _check_output(output: Path) -> None:
    """Refuse a name that is probably a document's, as in ``-o *.pdf``."""
    if output.suffix.lower() not in {".html", ".htm"}:
        raise click.BadParameter("Name a file that ends in .html.", param_hint="--output")
    check_writable(output)


def _is_report(path: Path) -> bool:
    with contextlib.suppress(OSError), path.open("rb") as file:
        return REPORT_MARK in file.read(1024)
    return False


def _check_server(server: Server, fields: Mapping[str, Any]) -> None:
    if server.origin == Origin.LOCAL_PARSER:
        raise BadSetting(
            "The server is in local (mock) mode, so the local parser would be compared with itself. "
            "Set LLAMA_CLOUD_API_KEY and the mode real or hybrid, or try the command with --simulator."
        )
    check_fields(server.client, fields)


@dataclass(frozen=True)
class _Run:
    output: Path
    console: Report
    manifest: Manifest
    survey: Survey
    fields: Mapping[str, Any]

    def skip(self, name: str, problem: str) -> None:
        self.survey.skipped.append((name, problem))
        self.console.failed(name, problem)

    def quote(self, server: Server) -> Savings:
        """Show what routing would save, and what the comparison costs."""
        if not self.survey.files:
            raise RequestRejected("None of the files could be read, so there is nothing to compare.")
        savings = price_savings(server.client, self.survey.files, self.fields)
        total, say = savings.total, self.console.say
        about = "about " if savings.is_estimate else ""
        say(
            f"Routing would keep {total.local_pages:,} of {about}{count(total.pages, 'page')} in "
            f"{count(len(savings.files), 'file')} local, and save {format_usd(total.saved_usd)} of "
            f"{about}{format_usd(total.full_usd)} ({total.share:.0%}) on {savings.tier}."
        )
        if not self.survey.sample:
            say("There is no page to compare, and nothing to pay.")
            return savings
        quote = price_counts(server.client, [{"pages": 1}] * len(self.survey.sample), self.fields)
        say(
            f"Quote: {count(len(self.survey.sample), 'sampled page')} on {savings.tier}, at most "
            f"{format_usd(Decimal(str(quote['usd'])))}. Pages that were compared before are free."
        )
        for line in (savings.rate_note, *budget_lines(quote), f"Pages are parsed by {server.parser}."):
            say(line)
        return savings

    def compare(self, server: Server, savings: Savings) -> bool:
        """Parse the sample and write the report. Return whether every page was compared."""
        sample = self.survey.sample
        results = parse_sample(sample, server, self.manifest, self.fields)
        with self.console.progress("Comparing"):
            pages = [compare_page(self.survey.parsers, *pair) for pair in zip(sample, results.pages, strict=True)]
        verdicts = Counter(page.verdict for page in pages)
        is_simulated = server.origin == Origin.SIMULATOR
        values = {
            "pages": pages,
            "verdicts": verdicts,
            "savings": savings,
            "skipped": self.survey.skipped,
            "seed": self.survey.seed,
            "cost": results.usd,
            "is_simulated": is_simulated,
            "is_stand_in": server.origin == Origin.LOOPBACK_PROVIDER,
            "created": datetime.now(UTC),
        }
        write_report(self.output, values)
        outcomes = ", ".join(f"{verdicts[name]:,} {label}" for name, label in _VERDICTS.items() if verdicts[name])
        cost = format_usd(results.usd) + (" (simulated)" if is_simulated else "")
        self.console.say(f"{outcomes or 'No pages compared'}. Cost: {cost}. The report is in {self.output}.")
        if is_simulated:
            self.console.note("The simulator stood in for LlamaParse, so the differences say nothing about quality.")
        return not verdicts["skipped"]
