"""The ``parsegate parse`` command."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, NoReturn

import click

from domain.errors import RequestRejected
from domain.job.local_only import has_local_only_tag
from domain.job.states import Provenance
from domain.settings import Mode, Settings, read_settings
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.local_memory import notes
from parsegate.cli.local_mode import fields_for_inputs, upload_local_option
from parsegate.cli.output import print_location_warnings
from parsegate.cli.parse.decisions.actions import Action
from parsegate.cli.parse.decisions.outdated_results import RENEWAL_WARNINGS
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.drive.named_folders import NamedFolders
from parsegate.cli.parse.inputs.finder import Finder, Input
from parsegate.cli.parse.jobs.earlier_jobs import EarlierJobs
from parsegate.cli.parse.jobs.interruption import stopping_like_ctrl_c
from parsegate.cli.parse.jobs.job_requests import Jobs
from parsegate.cli.parse.kept_local.local_inputs import KeptLocal
from parsegate.cli.parse.kept_local.local_only import LocalOnly
from parsegate.cli.parse.kept_local.run_memory import RunMemory
from parsegate.cli.parse.plan.planner import Plan, Planner, Version, read_inputs
from parsegate.cli.parse.planned_run import PlannedRun, plan_run
from parsegate.cli.parse.pricing.quote import check_fields, is_routed, price_plan, quote_lines
from parsegate.cli.parse.record.manifest import Manifest, Origin, open_manifest
from parsegate.cli.parse.report.guessed_files import RepeatableCommand, note_guessed_files
from parsegate.cli.parse.report.json_lines import JsonLines
from parsegate.cli.parse.report.printed_result import check_single, output_folder, print_result
from parsegate.cli.parse.report.progress import TRUNCATED_SOURCE_WARNING, Report
from parsegate.cli.parse.results.file_names import FORMATS
from parsegate.cli.parse.results.paid_results import discard_replaced, set_aside
from parsegate.cli.parse.results.prune_checks import Pruning, check_can_prune, check_inputs_were_read, check_losses
from parsegate.cli.parse.results.pruning import Leftover, Pruner
from parsegate.cli.parse.results.unnamed_urls import report_unnamed_urls
from parsegate.cli.parse.results.writer import Writer
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.urls.changes import UrlChanges
from parsegate.cli.quote_notes import read_rate
from parsegate.cli.submission_options import check_document_id, exclude_option, submission_options

MODES: Final = {"local": Mode.LOCAL, "real": Mode.REAL, "hybrid": Mode.HYBRID}
NO_INPUTS: Final = "Found no documents to parse. Hidden files and earlier results are skipped."


@click.command(cls=RepeatableCommand)
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(readable=False))
@click.option(
    "-o",
    "--output",
    metavar="DIR",
    type=click.Path(file_okay=False),
    help="The folder for the results. It is created if necessary. Without it, one result goes to standard output.",
)
@click.option(
    "--format",
    "formats",
    multiple=True,
    default=["markdown"],
    show_default=True,
    type=Choice(list(FORMATS)),
    help="The format to write. Can be repeated.",
)
@exclude_option
@submission_options
@click.option("--stdin-name", metavar="NAME", help="The file name of standard input, such as report.docx.")
@click.option(
    "--mode",
    type=Choice(list(MODES)),
    help="The parser for this run. local is free and needs no key. Default: the mode of the server or your settings.",
)
@upload_local_option
@click.option("--simulator", is_flag=True, help="Use the bundled simulator instead of LlamaParse, at no cost.")
@click.option("--retry-failed", is_flag=True, help="Also retry documents that failed permanently. May be billed.")
@click.option("--prune", is_flag=True, help="Remove the unedited results of files that are gone or excluded.")
@click.option("--force-prune", is_flag=True, help="Like --prune, even if most of a folder's files are gone.")
@click.option("--json", "as_json", is_flag=True, help="Print a line of JSON for each file. Needs -o.")
@click.option("--dry-run", is_flag=True, help="Show the quote and what --prune would remove, without doing either.")
def parse(
    paths: Sequence[str],
    output: str | None,
    formats: Sequence[str],
    fields: Mapping[str, Any],
    exclude: Sequence[str],
    stdin_name: str | None,
    mode: str | None,
    upload_local: bool,
    simulator: bool,
    retry_failed: bool,
    prune: bool,
    force_prune: bool,
    as_json: bool,
    dry_run: bool,
) -> None:
    """Parse files, folders and URLs, and write the results to a folder or print one.

    PATH is a file, a folder, a quoted pattern such as 'scans/**/*.pdf', a URL, or - for standard input. Run the same
    command again to resume, or to parse only what has changed. If no server is configured or running, one runs until
    the command ends. The exit status is 1 if a document failed, lacks pages or is waiting for budget or credits.

    To keep files private, run 'parsegate local add' with their folder. No flag lifts that. A file that you parse with
    --mode local stays local until you parse it with --upload-local or --mode real. So do its edits, unless it is one of
    a folder's files that are already paid for.

    Ctrl-C cancels the jobs that are not sent yet. Without -o, one document's result goes to standard output and
    everything else to standard error.

    Example: parsegate parse contracts -o parsed
    """
    _check_output(output, {"--prune": prune, "--force-prune": force_prune, "--json": as_json})
    settings, formats = read_settings(), list(dict.fromkeys(formats))
    print_location_warnings(settings)
    report = Report(None if output is None else Path(output), formats, as_json=as_json)
    if report.is_printed:
        check_single(len(set(paths)), "inputs")
        check_single(len(formats), "formats")
    run_mode = None if mode is None else MODES[mode]
    fields = {**fields, **fields_for_inputs(paths, run_mode)}
    try:
        with (
            stopping_like_ctrl_c(),
            output_folder(output) as folder,
            open_manifest(folder, report.note, dry_run=dry_run) as manifest,
        ):
            finder = Finder(manifest, settings.data_dir, report.failed, report.note, exclude)
            inputs = finder.find(paths, stdin_name)
            finder.warn_of_named_keys()
            adds_tag = has_local_only_tag(fields.get("tags", ())) and not dry_run
            keys_to_tag = finder.key_inputs if adds_tag else []
            folders = NamedFolders(finder, inputs, manifest)
            prune = (prune or force_prune) and check_can_prune(finder, report)
            if report.is_printed and inputs:
                check_single(len(inputs), "documents")
            check_document_id(fields, len(inputs))
            documents = [item for item in inputs if item not in folders.skipped]
            report.skipped_empty(item.shown for item in folders.skipped)
            with report.progress("Reading"):
                versions = read_inputs(documents, report)
            memory = RunMemory(
                finder, inputs, _contents(versions), manifest, has_output_folder=bool(output), dry_run=dry_run
            )
            if adds_tag:
                memory.make_places(exclude)
            else:
                _fail_unchecked(versions, memory, report)
            prune = prune and check_inputs_were_read([item for item in documents if item not in versions], report)
            if not inputs and not keys_to_tag and not manifest.may_have_unfinished_jobs():
                _end_without_inputs(memory, report)
            drive = Comparison(finder, folders, documents, _contents(versions), manifest)
            local_only = LocalOnly(versions, manifest, drive, memory, fields, report, dry_run=dry_run)
            local_only.read_record(inputs)
            local_only.add_left_out(keys_to_tag)
            if as_json:
                manifest.changes.start_recording()
            kept = KeptLocal(manifest, drive, versions, memory, local_only, report, dry_run)
            kept.tell_other_directories(settings, run_mode)
            steps = _Steps(settings, drive, versions, kept, manifest, report, fields, formats, retry_failed, dry_run)
            with plan_run(
                steps.plan,
                settings,
                manifest,
                report,
                finder.excluded,
                run_mode,
                simulator=simulator,
                dry_run=dry_run,
                upload_local=upload_local,
                has_output_folder=output is not None,
            ) as run:
                if not inputs:  # The jobs of the files that are left out or gone had to be tagged or withdrawn first.
                    _end_without_inputs(memory, report)
                steps.show_price(run)
                steps.carry_out(run)
                leftovers = steps.clean_up(run, prune=prune, is_forced=force_prune)
                if as_json:
                    steps.print_json(run, leftovers)
                steps.finish(run)
    except KeyboardInterrupt as outcome:
        sentences = ["Interrupted.", str(outcome), "Run the same command to resume; nothing is paid twice."]
        report.note(" ".join(filter(None, sentences)))
        raise click.exceptions.Exit(130) from None
    if not report.is_success:
        raise click.exceptions.Exit(1)


def _check_output(output: str | None, flags: Mapping[str, bool]) -> None:
    """Raise a usage error if the output folder is unusable, or is left out although one of the flags needs it."""
    if output in {"", "-"}:
        raise click.BadParameter("Name a folder, or leave it out to print one result.", param_hint="--output")
    for flag, is_given in flags.items():
        if is_given and output is None:
            raise click.UsageError(f"{flag} needs an output folder. Add -o DIR.")


def _contents(versions: Mapping[Input, Version]) -> dict[Input, str]:
    return {item: version.content for item, version in versions.items()}


def _fail_unchecked(versions: dict[Input, Version], memory: RunMemory, report: Report) -> None:
    """Treat the inputs for which a mark cannot be ruled out like those that cannot be read."""
    for item, problem in memory.check_marks(versions).items():
        report.failed(item.shown, problem)
        del versions[item]


def _end_without_inputs(memory: RunMemory, report: Report) -> NoReturn:
    """A folder can be tagged while it is empty. Any other run without documents is refused."""
    if not any(place.is_folder for place in memory.places.made) or not report.is_success:
        raise RequestRejected(NO_INPUTS)
    report.note("Found no documents yet.")
    _note_places(memory, report)
    raise click.exceptions.Exit(0)


def _note_places(memory: RunMemory, report: Report) -> None:
    made = memory.places.made
    if made and memory.home.has_failed_to_write:
        report.note(notes.describe_reach(has_output_folder=memory.has_output_folder))
    if made and (memory.has_output_folder or not memory.home.has_failed_to_write):
        report.note(notes.describe_made(made))
    for note in notes.describe_unmarked(memory.places):
        report.note(note)


@dataclass
class _Steps:
    """The steps of one run, in order. `plan` adds the mode to `fields`, and sets `sample`."""

    settings: Settings
    drive: Comparison
    versions: Mapping[Input, Version]
    kept: KeptLocal
    manifest: Manifest
    report: Report
    fields: Mapping[str, Any]
    formats: Sequence[str]
    retry_all: bool
    dry_run: bool
    sample: Mapping[str, Any] = field(default_factory=dict)

    def plan(self, server: Server, earlier: EarlierJobs) -> Plan:
        """Find the inputs that stay local, and decide for every input."""
        self.fields = {**self.fields, **server.mode.fields}
        self.kept.local_only.protect_earlier_jobs(server)
        self.sample = check_fields(server.client, self.fields)
        # A changed URL has no paid result any more, which its choice of local mode depends on.
        url_changes = UrlChanges(self.manifest, server, self.settings, self.report)
        url_changes.check(self.drive.inputs, has_document_id="document_id" in self.fields)
        local = self.kept.find(server, earlier, self.fields.get("user_id"), is_routed=is_routed(self.sample))
        # This comes after the search for tags, so that an expired document still keeps its file local.
        if self.drive.inputs and not self.dry_run:
            server.host.begin_cleanup()
        if not server.is_trial and not self.dry_run:
            self._forget_simulated_jobs()
        jobs = self._jobs(server)
        planner = Planner(self.manifest, jobs.writer, self.fields, server, self.report, is_routed=jobs.is_routed)
        with self.report.progress("Pricing"):
            decisions = {task: jobs.preview(task) for task in planner.tasks(self.versions, self.drive, local)}
            earlier.resume(decisions, jobs)
        submitted = (task for task, decision in decisions.items() if decision.action is Action.SUBMIT)
        first_requests = (task for task in submitted if not decisions[task].repeats_request)
        keys = [jobs.key(task) for task in first_requests if not jobs.passes_over_paid_jobs(task)]
        return Plan({item.source for item in (*self.drive.inputs, *self.drive.named.emptied)}, decisions, keys)

    def show_price(self, run: PlannedRun) -> None:
        """Show the price of the plan, and of the earlier jobs that go on."""
        with self.report.progress("Pricing"):
            continued = run.earlier.prices()
        lines = list(
            quote_lines(
                run.server, run.plan.decisions, continued, self.fields, self.sample, self.report, dry_run=self.dry_run
            )
        )
        for line in lines:
            self.report.say(line)
        price = partial(price_plan, run.server.client, run.plan.decisions, self.fields, self.sample)
        with self.report.progress("Pricing"):
            run.check_own_budget(price, dry_run=self.dry_run)
        if not self.dry_run:
            return
        self.report.note_unchecked_urls()
        if not lines:
            self.report.say("There is nothing new to submit.")
        for task, decision in run.plan.decisions.items():
            if task.keeps_truncated_source():
                self.report.note(f"warning   {task.input.shown}: {TRUNCATED_SOURCE_WARNING}")
            if decision.reason in RENEWAL_WARNINGS:
                self.report.note(f"warning   {task.input.shown}: {RENEWAL_WARNINGS[decision.reason]}")

    def carry_out(self, run: PlannedRun) -> None:
        """Get and write the results, and show the cost. A paid result stays until its successor is written."""
        if self.dry_run:
            return
        run.start_work()
        for task, decision in run.plan.decisions.items():
            recorded = self.manifest.by_name(task.entry.name)
            may_replace = decision.action in {Action.SUBMIT, Action.COPY}
            if recorded is not None and (may_replace or recorded.job_id != task.entry.job_id):
                set_aside(self.manifest, recorded)
        cost = run.carry_out(self._jobs(run.server), self.report)
        self.kept.end_choices(run.server)
        rate = read_rate(self.sample)
        self.report.summary(rate.usd_per_credit, is_server_temporary=run.server.host.is_temporary, cost=cost)

    def clean_up(self, run: PlannedRun, *, prune: bool, is_forced: bool) -> list[Leftover]:
        """Report or prune the stale results, and discard those that were set aside and are no longer needed."""
        decisions = run.plan.decisions
        unserved = [item for item in self.drive.inputs if item.shown in self.report.problems]
        unserved += [task.input for task, decision in decisions.items() if decision.action is Action.REFUSE]
        running = {job.job_id for job in (*run.earlier.left_out, *run.earlier.continued)}
        pruner = Pruner(self.manifest, self.report, self.drive, unserved, running, dry_run=self.dry_run)
        stale = self.drive.find_stale()
        pruning = Pruning.NONE
        if prune:
            pruning = check_losses(stale, self.drive, self.manifest, self.report, is_forced=is_forced)
        leftovers = pruner.run(stale, pruning)
        if prune:
            report_unnamed_urls(self.drive.absent_urls, self.manifest, self.report, dry_run=self.dry_run)
        if not self.dry_run:
            without_result = {task.fingerprints.content for task in decisions if not task.entry.outputs}
            discard_replaced(self.manifest, without_result, prune=pruning is not Pruning.NONE)
        return leftovers

    def print_json(self, run: PlannedRun, leftovers: Sequence[Leftover]) -> None:
        lines = JsonLines(self.manifest, self.report, run.plan.decisions, run.costs, dry_run=self.dry_run)
        lines.print(self.drive.inputs, leftovers, read_rate(self.sample).usd_per_credit)

    def finish(self, run: PlannedRun) -> None:
        """Say which inputs stayed local, and print the result if there is no output folder."""
        server = run.server
        chosen = (task for task in run.plan.decisions if task.is_kept_local and not task.is_guessed)
        planned = sum(not task.is_non_document for task in chosen)
        self.kept.summarize(server, planned if self.dry_run else 0)
        note_guessed_files(list(filter(self._can_be_bought, self.drive.inputs)), self.report, dry_run=self.dry_run)
        self.kept.summarize_tags(server)
        _note_places(self.kept.memory, self.report)
        if self.report.is_printed:
            print_result(self.drive.inputs[0], self.formats[0], self.manifest, self.report)

    def _can_be_bought(self, item: Input) -> bool:
        """Whether nothing but a guess keeps an input from the provider. Routing may keep all of its pages anyway."""
        entry = self.manifest.by_source(item.source) if item in self.kept.guessed else None
        if entry is None or entry.has_local_kind or entry.provenance is Provenance.ROUTED:
            return False
        return entry.origin == Origin.LOCAL_PARSER

    def _jobs(self, server: Server) -> Jobs:
        writer = Writer(self.manifest, server.client, self.formats, with_files=not self.report.is_printed)
        memory, routed = self.kept.opened, is_routed(self.sample)
        return Jobs(server, self.manifest, writer, memory, self.fields, retry_all=self.retry_all, is_routed=routed)

    def _forget_simulated_jobs(self) -> None:
        """Make a live run replace the simulator's results, even if it has only the local parser."""
        sources = {item.source for item in self.versions}
        for entry in self.manifest.simulated():
            if entry.source in sources:
                entry.forget_job()
                self.manifest.save(entry)
