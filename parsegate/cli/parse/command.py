"""The ``parsegate parse`` command."""

from __future__ import annotations

import contextlib
import signal
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from domain.errors import RequestRejected
from domain.settings import Mode, read_settings
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.parse.cancelling import advising_on_interrupt
from parsegate.cli.parse.decision import Action, Decision
from parsegate.cli.parse.earlier_jobs import EarlierJobs
from parsegate.cli.parse.fingerprints import Fingerprints
from parsegate.cli.parse.inputs import Finder, Input
from parsegate.cli.parse.jobs import Jobs
from parsegate.cli.parse.local_only import LocalOnly
from parsegate.cli.parse.manifest import Manifest, Origin, open_manifest
from parsegate.cli.parse.names import FORMATS
from parsegate.cli.parse.outputs import Writer
from parsegate.cli.parse.paid_results import discard_replaced, set_aside
from parsegate.cli.parse.plan import Planner, Task, Version, read_inputs
from parsegate.cli.parse.printing import check_single, output_folder, print_result
from parsegate.cli.parse.quote import check_fields, quote_lines
from parsegate.cli.parse.report import Report
from parsegate.cli.parse.runner import Runner
from parsegate.cli.parse.server import Server, open_server
from parsegate.cli.quote_notes import read_rate
from parsegate.cli.submission_options import check_document_id, exclude_option, submission_options

MODES: Final = {"local": Mode.MOCK, "real": Mode.REAL, "hybrid": Mode.HYBRID}


@click.command()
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
    help="The parser for this run. local is free and needs no key. Default: the server's mode.",
)
@click.option("--simulator", is_flag=True, help="Use the bundled simulator instead of LlamaParse, at no cost.")
@click.option("--retry-failed", is_flag=True, help="Also retry documents that failed permanently. May be billed.")
@click.option("--dry-run", is_flag=True, help="Show the quote without submitting.")
def parse(
    paths: Sequence[str],
    output: str | None,
    formats: Sequence[str],
    fields: Mapping[str, Any],
    exclude: Sequence[str],
    stdin_name: str | None,
    mode: str | None,
    simulator: bool,
    retry_failed: bool,
    dry_run: bool,
) -> None:
    """Parse files, folders and URLs, and write the results to a folder or print one.

    PATH is a file, a folder, a quoted pattern such as 'scans/**/*.pdf', a URL, or - for standard input. Run the same
    command again to resume, or to parse only what has changed. If no server is configured or running, one runs until
    the command ends. The exit status is 1 if a document failed or is waiting for budget.

    With --tag local-only, the files are parsed locally from then on, also by later runs into the same folder.

    Without -o, one document's result goes to standard output and everything else to standard error. The exit status
    is then also 1 if the result lacks pages.

    Example: parsegate parse contracts -o parsed
    """
    if output in {"", "-"}:
        raise click.BadParameter("Name a folder, or leave it out to print one result.", param_hint="--output")
    settings, formats = read_settings(), list(dict.fromkeys(formats))
    is_printed = output is None
    if is_printed:
        check_single(len(set(paths)), "inputs")
        check_single(len(formats), "formats")
    report = Report(None if output is None else Path(output), formats)
    chosen_mode = None if mode is None else MODES[mode]
    if chosen_mode is not None:
        fields = {**fields, "mode": chosen_mode.value}
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with output_folder(output) as folder, open_manifest(folder, report.note) as manifest:
            finder = Finder(manifest, settings.data_dir, report.failed, report.note, exclude)
            inputs = finder.find(paths, stdin_name)
            opened = partial(
                open_server, settings, simulator=simulator, note=report.note, mode=chosen_mode, is_idle=True
            )
            find_earlier = partial(
                EarlierJobs, manifest=manifest, report=report, excluded=finder.excluded, dry_run=dry_run
            )
            if not inputs:
                if finder.excluded and manifest.may_have_unfinished_jobs():
                    with opened(dry_run=True) as server:
                        find_earlier(server).cancel_unwanted({}, {})
                raise RequestRejected("Found no documents to parse. Hidden files and earlier results are skipped.")
            if is_printed:
                check_single(len(inputs), "documents")
            check_document_id(fields, len(inputs))
            with report.progress("Reading"):
                versions = read_inputs(inputs, report)
            local_only = LocalOnly(versions, manifest, fields, report, dry_run=dry_run)
            local_only.read_record(inputs)
            _cancel_before_local_run(opened, find_earlier, versions, manifest, fields, dry_run=dry_run)
            with (
                _server_with_tags(opened, local_only, chosen_mode, dry_run=dry_run) as server,
                advising_on_interrupt(server, manifest, output),
            ):
                writer = Writer(manifest, server.client, formats, with_files=not is_printed)
                _parse(
                    versions,
                    local_only,
                    find_earlier,
                    server,
                    manifest,
                    writer,
                    fields,
                    report,
                    retry_all=retry_failed,
                    dry_run=dry_run,
                )
                if is_printed:
                    print_result(inputs[0], formats[0], manifest, server.client, report)
    except KeyboardInterrupt as advice:
        report.note(
            "Interrupted. Submitted jobs stay queued. Run the same command to resume; nothing is submitted twice."
            + str(advice)
        )
        raise click.exceptions.Exit(130) from None
    finally:
        signal.signal(signal.SIGTERM, previous)
    if not report.is_success:
        raise click.exceptions.Exit(1)


@contextlib.contextmanager
def _server_with_tags(
    opened: Callable[..., contextlib.AbstractContextManager[Server]],
    local_only: LocalOnly,
    mode: Mode | None,
    *,
    dry_run: bool,
) -> Iterator[Server]:
    """Open the run's server, and tag the earlier jobs of local-only inputs before it continues any."""
    needs_tags = local_only.may_have_jobs_to_protect()
    if needs_tags and mode is Mode.MOCK:
        # The data folder's jobs need the tag even if a local run then keeps its own jobs elsewhere.
        with opened(dry_run=True) as server:
            local_only.protect_earlier_jobs(server)
            local_only.ask_server(server)
    with opened(dry_run=dry_run) as server:
        if needs_tags and mode is not Mode.MOCK:
            local_only.protect_earlier_jobs(server)
        yield server


def _cancel_before_local_run(
    opened: Callable[..., contextlib.AbstractContextManager[Server]],
    find_earlier: Callable[[Server], EarlierJobs],
    versions: Mapping[Input, Version],
    manifest: Manifest,
    fields: Mapping[str, Any],
    *,
    dry_run: bool,
) -> None:
    """Cancel the unsent jobs that ``--mode local`` replaces or excludes, since its own server may not have them.

    While the data folder has work for the provider, that server keeps its jobs elsewhere.
    """
    if dry_run or fields.get("mode") != Mode.MOCK or not manifest.may_have_unfinished_jobs():
        return
    replaced = {}
    for item, version in versions.items():
        entry = manifest.by_source(item.source)
        fingerprints = Fingerprints(version.content, item.filename, fields, is_routed=False)
        if entry is None or not fingerprints.is_same_work(entry):
            replaced[item] = version
    with opened(dry_run=True) as server:
        if server.is_temporary:
            find_earlier(server).cancel_unwanted(replaced, {})


def _forget_simulated_jobs(inputs: Iterable[Input], manifest: Manifest) -> None:
    """Make a live run replace the simulator's results, even if it has only the local parser."""
    for item in inputs:
        entry = manifest.by_source(item.source)
        if entry is not None and entry.origin == Origin.SIMULATOR and entry.job_id is not None:
            entry.forget_job()
            manifest.save(entry)


def _parse(
    versions: Mapping[Input, Version],
    local_only: LocalOnly,
    find_earlier: Callable[[Server], EarlierJobs],
    server: Server,
    manifest: Manifest,
    writer: Writer,
    fields: Mapping[str, Any],
    report: Report,
    *,
    retry_all: bool,
    dry_run: bool,
) -> None:
    """Decide for all inputs and earlier jobs, and show the quote. Only then act."""
    sample = check_fields(server.client, fields)
    is_routed = "local_pages" in sample
    local_only.ask_server(server)
    if not server.is_trial and not dry_run:
        _forget_simulated_jobs(versions, manifest)
    jobs = Jobs(server, manifest, writer, fields, retry_all=retry_all, is_routed=is_routed)
    planner = Planner(manifest, writer, fields, server.origin, report, is_routed=is_routed)
    with report.progress("Pricing"):
        decisions = {task: jobs.preview(task) for task in planner.tasks(versions, local_only.inputs)}
        earlier = find_earlier(server)
        earlier.resume(decisions, jobs)
        earlier.cancel_unwanted(versions, decisions)
        keys = [jobs.key(task) for task, decision in decisions.items() if decision.action is Action.SUBMIT]
        continued = earlier.prices(keys)
    lines = list(quote_lines(server, decisions, continued, fields, sample, report, dry_run=dry_run))
    for line in lines or (["There is nothing new to submit."] if dry_run else []):
        report.say(line)
    if not dry_run:
        if server.own is not None:
            server.own.start_work(is_quoted=True)
        runner = Runner(server.client, jobs, report)
        _carry_out(decisions, runner, manifest, report)
        billed = earlier.finish(runner, decisions)
        report.summary(read_rate(sample).usd_per_credit, is_server_temporary=server.is_temporary, billed=billed)
    if not dry_run or not local_only.has_tag:
        local_only.summarize(server)


def _carry_out(decisions: Mapping[Task, Decision], runner: Runner, manifest: Manifest, report: Report) -> None:
    for task, decision in decisions.items():
        recorded = manifest.by_name(task.entry.name)
        may_replace = decision.action in {Action.SUBMIT, Action.COPY}
        if recorded is not None and (may_replace or recorded.job_id != task.entry.job_id):
            set_aside(manifest, recorded)
    with report.progress("Parsing", len(decisions)):
        runner.run(deque(decisions))
    discard_replaced(manifest, unserved={task.fingerprints.content for task in decisions if not task.entry.outputs})
