"""The ``parsegate compare`` command."""

import contextlib
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click

from domain.errors import BadSetting, RequestRejected
from domain.money.amounts import format_usd, to_usd
from domain.money.page_limits import plan_pages
from domain.money.prices import Prices
from domain.money.pricing import DEFAULT_TIER, TIERS, pricing_terms
from domain.settings import Settings, read_settings
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.compare.page import check_writable, compare_page, write_report
from parsegate.cli.compare.provider import PageJobs
from parsegate.cli.compare.survey import Survey
from parsegate.cli.connection import has_server
from parsegate.cli.local_memory import notes
from parsegate.cli.local_mode import fields_for_inputs
from parsegate.cli.output import print_location_warnings
from parsegate.cli.parse.inputs.finder import OTHER_TYPE, PRIVATE_KEY, Finder, Input
from parsegate.cli.parse.inputs.unpaid_results import UNPAID_RESULT
from parsegate.cli.parse.jobs.earlier_jobs import EarlierJobs
from parsegate.cli.parse.jobs.interruption import stopping_like_ctrl_c
from parsegate.cli.parse.kept_local.run_memory import OpenMemory, RunMemory
from parsegate.cli.parse.plan.planner import Plan, read_input
from parsegate.cli.parse.planned_run import PlannedRun, plan_run
from parsegate.cli.parse.pricing.quote import (
    assumed_bill_lines,
    budget_lines,
    check_fields,
    price_counts,
    server_prices,
)
from parsegate.cli.parse.record.manifest import Manifest, Origin, open_manifest
from parsegate.cli.parse.report.progress import Report, count
from parsegate.cli.parse.results.writer import FileFailed
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.records import JobPrice
from parsegate.cli.savings.files import CountedFile, count_files
from parsegate.cli.savings.pages import Verdicts
from parsegate.cli.savings.prices import Saving, price_saving
from parsegate.cli.savings.readers import Readers
from parsegate.cli.submission_options import encoding_option, exclude_option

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
    metavar="REPORT.html",
    type=click.Path(dir_okay=False, readable=False, path_type=Path),
    help="The report to write. Required except with --dry-run.",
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
@exclude_option
@encoding_option
@click.option("--simulator", is_flag=True, help="Use the bundled simulator instead of LlamaParse, at no cost.")
@click.option("--dry-run", is_flag=True, help="Show the saving and the quote without submitting. Needs no API key.")
def compare(
    paths: Sequence[str],
    output: Path | None,
    size: int,
    seed: int,
    tier: str,
    exclude: Sequence[str],
    encoding: str | None,
    simulator: bool,
    dry_run: bool,
) -> None:
    """Check routing on your own documents: compare the local parser with LlamaParse on a sample of pages.

    PATH is a file, a folder or a quoted pattern. The sample comes from the pages that routing would keep local. They
    are parsed by the provider within the normal budget, and no page is paid for again in a later run. The exit status
    is 1 if a file could not be read or a page could not be compared.

    Example: parsegate compare contracts -o report.html
    """
    if output is not None:
        _check_output(output, dry_run=dry_run)
    elif not dry_run:
        raise click.UsageError("Name the report with -o REPORT.html, or add --dry-run.")
    settings, console = read_settings(), Report(Path(), ())
    print_location_warnings(settings)
    fields = {"tier": tier, "routing": "provider", "tags": ["compare"], **fields_for_inputs(paths, given=None)}
    is_complete = True
    try:
        with stopping_like_ctrl_c(), contextlib.ExitStack() as stack:
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="parsegate-compare-"))
            manifest = stack.enter_context(open_manifest(Path(scratch), console.note))
            survey = Survey(stack.enter_context(contextlib.closing(Readers(encoding=encoding))), size, seed)
            steps = _Steps(settings, console, manifest, survey, fields, dry_run)
            excluded = steps.find(paths, exclude, output)
            if dry_run and not simulator and not _has_budget(settings):
                steps.read()
                steps.show_price(None, [])
            else:
                planning = plan_run(
                    steps.plan, settings, manifest, console, excluded, simulator=simulator, dry_run=dry_run
                )
                run = stack.enter_context(planning)
                prices = steps.show_price(run.server, run.earlier.prices())
                run.check_own_budget(lambda _: steps.jobs.price(run.server), dry_run=dry_run)
                if not dry_run and output is not None:
                    run.start_work()
                    is_complete = steps.compare(run, prices, output)
    except KeyboardInterrupt as outcome:
        advice = "" if dry_run else "Run the same command to resume; no page is paid twice."
        console.note(" ".join(filter(None, ["Interrupted.", str(outcome), advice])))
        raise click.exceptions.Exit(130) from None
    if not is_complete or not console.is_success:
        raise click.exceptions.Exit(1)


def _has_budget(settings: Settings) -> bool:
    """Whether a dry run has a budget to check its quote against. Otherwise it needs no server."""
    can_start_server = settings.api_key is not None and settings.budget_is_set
    return can_start_server or has_server(settings)


def _check_output(output: Path, *, dry_run: bool) -> None:
    """Refuse a name that is probably a document's, as in ``-o *.pdf``."""
    if output.suffix.lower() not in {".html", ".htm"}:
        raise click.BadParameter("Name a file that ends in .html.", param_hint="--output")
    if not dry_run:
        check_writable(output)


def _is_report(path: Path) -> bool:
    with contextlib.suppress(OSError), path.open("rb") as file:
        return REPORT_MARK in file.read(1024)
    return False


def _check_server(server: Server, fields: Mapping[str, Any], *, dry_run: bool) -> None:
    if server.origin == Origin.LOCAL_PARSER and not dry_run:
        raise BadSetting(
            "In local mode, the local parser would be compared with itself. "
            "It needs LLAMA_CLOUD_API_KEY and the mode real or hybrid, also in PARSEGATE_MODE if that is set. "
            "To try the command for free, use --simulator."
        )
    check_fields(server.client, fields)


@dataclass
class _Steps:
    """The steps of one run, in order. `skipped` has the name of each file that is left out, and why."""

    settings: Settings
    console: Report
    manifest: Manifest
    survey: Survey
    fields: Mapping[str, Any]
    dry_run: bool
    inputs: Sequence[Input] = ()
    skipped: dict[str, str] = field(default_factory=dict)
    finder: Finder = field(init=False)
    memory: OpenMemory = field(init=False)
    jobs: PageJobs = field(init=False)

    def find(self, paths: Sequence[str], exclude: Sequence[str], output: Path | None) -> set[str]:
        """Find the inputs, and return `Finder.excluded`."""
        finder = Finder(self.manifest, self.settings.data_dir, self._skip, self.console.note, exclude)
        inputs = finder.find(paths)
        finder.warn_of_named_keys()
        self.skipped.update(dict.fromkeys(finder.private_keys, PRIVATE_KEY))
        self.skipped.update(dict.fromkeys(finder.unpaid_results, UNPAID_RESULT))
        self.skipped.update(dict.fromkeys(finder.other_types, OTHER_TYPE))
        inputs = [item for item in inputs if item.is_url or not _is_report(Path(item.location))]
        if output is not None and any(item.source == str(output.resolve()) for item in inputs):
            raise click.BadParameter("That file is one of the documents.", param_hint="--output")
        if not inputs:
            raise RequestRejected("Found no documents to compare. Hidden files and earlier results are skipped.")
        self.inputs = inputs
        self.finder = finder
        return finder.excluded

    def plan(self, server: Server, _: EarlierJobs) -> Plan:
        """Draw the sample from the files that may be uploaded, and plan a job for each of its pages."""
        _check_server(server, self.fields, dry_run=self.dry_run)
        self.inputs = self._without_local_files(self.inputs, server)
        self.read()
        if not self.dry_run:
            server.host.begin_cleanup()
        self.jobs = PageJobs(self.survey.sample, server, self.manifest, self.memory, self.fields)
        return self.jobs.plan(self.inputs)

    def _without_local_files(self, inputs: Sequence[Input], server: Server) -> list[Input]:
        """Leave out the files that have the tag or are in one of its places, or for which local mode was chosen."""
        contents = {}
        for item in inputs:
            with contextlib.suppress(FileFailed):  # `read` reports it.
                contents[item] = read_input(item).content
        memory = RunMemory(self.finder, inputs, contents, self.manifest, has_output_folder=False, dry_run=self.dry_run)
        for item, problem in memory.check_marks(contents).items():
            self._skip(item.shown, problem)
            del contents[item]
        placed = memory.find_placed()
        for note in (*notes.describe_changes(memory.places), *notes.describe_unmarked(memory.places)):
            self.console.note(note)
        self.memory = memory.open(server, user_id=None)
        choices = self.memory.choices
        files = [memory.files[item] for item in contents]
        known = choices.find(files)
        choices.share([file for file in files if file.content in known.kept_local])
        places = {contents[item]: placed[item] for item in placed if item in contents}
        local = [item for item, content in contents.items() if content in places or known.restriction_of(content)]
        for item in local:
            if contents[item] in places or contents[item] in known.tagged:
                folder = notes.name_marked_folder(places.get(contents[item], ()))
                reason = "It is local-only." if folder is None else f"The folder {folder} is marked local-only."
                advice = ""
            else:
                reason = "Local mode was chosen for it."
                advice = " To lift that, buy it with 'parsegate parse --upload-local'."
            self.skipped[item.shown] = reason
            self.console.note(f"skipped   {item.shown}: {reason}{advice}")
        if len(local) == len(inputs):
            raise RequestRejected("Every document stays local, so there is nothing to compare.")
        return [item for item in inputs if item.shown not in self.skipped]

    def read(self) -> None:
        """Count and classify the files' pages, and draw the sample."""
        inventory = count_files(self.survey.readers, self.inputs, {}, self.settings.max_file_bytes)
        problems = inventory.left_out | self.survey.read(inventory.files)
        for name, problem in sorted(problems.items()):
            self._skip(name, problem)
        self.skipped.update({name: f"It is a copy of {original}." for name, original in inventory.copies.items()})
        self.skipped.update(inventory.parsed_locally)
        if not self.survey.verdicts and not inventory.parsed_locally:
            raise RequestRejected("None of the files could be read, so there is nothing to compare.")

    def show_price(self, server: Server | None, continued: Sequence[JobPrice | None]) -> Prices:
        """Show what routing would save, and what the run costs. Return the prices that apply."""
        prices = self._prices(server)
        total = self._saving(self.survey.verdicts, prices)
        tier = self.fields["tier"]
        say = self.console.say
        about = "about " if self._is_estimate else ""
        say(
            f"Routing would keep {total.local_pages:,} of {about}{count(total.pages, 'page')} in "
            f"{count(len(self.survey.verdicts), 'file')} local, and save {format_usd(total.saved_usd)} of "
            f"{about}{format_usd(total.full_usd)} ({total.share:.0%}) on {tier}."
        )
        sample = self.survey.sample
        sampled = sum(page.paid_pages for page in sample)
        if not sampled and not continued:
            say("There is no page to compare, and nothing to pay.")
            return prices
        terms = pricing_terms(tier, {}, prices)
        price = sum(
            plan_pages(page.file.count, terms).estimate if page.is_whole_file else terms.page_price for page in sample
        )
        earlier = [one for one in continued if one is not None]
        earlier_usd = to_usd(sum(one.amount for one in earlier), prices.usd_per_credit)
        usd = to_usd(price, prices.usd_per_credit) + earlier_usd
        is_upper_bound = all(one.is_upper_bound for one in earlier) and not any(page.is_whole_file for page in sample)
        say(
            f"Quote: {count(sampled, 'sampled page')} on {tier}, {'at most' if is_upper_bound else 'about'} "
            f"{format_usd(usd)}. Pages that were compared before are free."
        )
        if earlier:
            say(f"That includes {format_usd(earlier_usd)} for {count(len(earlier), 'unfinished job')} of earlier runs.")
        for line in assumed_bill_lines(earlier, prices.usd_per_credit):
            say(line)
        if unpriced := continued.count(None):
            say(f"No quote for {count(unpriced, 'unfinished job')} whose number of pages is unknown.")
        say(f"Dollars assume {prices.rate}.")
        if server is None or server.origin == Origin.LOCAL_PARSER:
            say("To compare them, set LLAMA_CLOUD_API_KEY and PARSEGATE_DAILY_BUDGET_USD, and pass -o REPORT.html.")
            return prices
        if sampled:
            for line in budget_lines(price_counts(server.client, [{"pages": 1}] * sampled, self.fields)):
                say(line)
        say(f"Pages are parsed by {server.parser}.")
        return prices

    def compare(self, run: PlannedRun, prices: Prices, output: Path) -> bool:
        """Parse the sample and write the report. Return whether every page was compared."""
        sample = self.survey.sample
        results = self.jobs.carry_out(run)
        usd = to_usd(results.cost, prices.usd_per_credit)
        parsers = self.survey.readers.parsers
        with self.console.progress("Comparing"):
            pages = [compare_page(parsers, *pair) for pair in zip(sample, results.pages, strict=True)]
        verdicts = Counter(page.verdict for page in pages)
        is_simulated = run.server.origin == Origin.SIMULATOR
        files = sorted(self.survey.verdicts.items(), key=lambda pair: pair[0].input.shown)
        values = {
            "pages": pages,
            "verdicts": verdicts,
            "tier": self.fields["tier"],
            "total": self._saving(self.survey.verdicts, prices),
            "files": [(file, self._saving({file: verdicts}, prices)) for file, verdicts in files],
            "is_estimate": self._is_estimate,
            "skipped": sorted(self.skipped.items()),
            "seed": self.survey.seed,
            "cost": usd,
            "is_simulated": is_simulated,
            "is_stand_in": run.server.origin == Origin.LOOPBACK_PROVIDER,
            "created": datetime.now(UTC),
        }
        write_report(output, values)
        outcomes = ", ".join(f"{verdicts[name]:,} {label}" for name, label in _VERDICTS.items() if verdicts[name])
        cost = format_usd(usd) + (" (simulated)" if is_simulated else "")
        self.console.say(f"{outcomes or 'No pages compared'}. Cost: {cost}. The report is in {output}.")
        if is_simulated:
            self.console.note("The simulator stood in for LlamaParse, so the differences say nothing about quality.")
        return not verdicts["skipped"]

    @property
    def _is_estimate(self) -> bool:
        return any(file.count.guessed for file in self.survey.verdicts)

    def _skip(self, name: str, problem: str) -> None:
        self.skipped[name] = problem
        self.console.failed(name, problem)

    def _prices(self, server: Server | None) -> Prices:
        if server is None:
            return self.settings.prices_at(datetime.now(UTC))
        return server_prices(server.client, self.settings, self.fields["tier"])

    def _saving(self, verdicts: Mapping[CountedFile, Verdicts], prices: Prices) -> Saving:
        return price_saving(verdicts, pricing_terms(self.fields["tier"], {}, prices), prices.rate)
