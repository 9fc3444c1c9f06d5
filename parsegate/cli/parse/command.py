"""The ``parsegate parse`` command."""

from __future__ import annotations

import signal
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from domain.errors import RequestRejected
from domain.job.local_only import has_local_only_tag
from domain.settings import Mode, read_settings
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.parse.decision import Action, Reason
from parsegate.cli.parse.inputs import Finder, Input
from parsegate.cli.parse.jobs import Jobs
from parsegate.cli.parse.local_only import protect_jobs, record_local_only
from parsegate.cli.parse.manifest import Manifest, Origin, open_manifest
from parsegate.cli.parse.names import FORMATS
from parsegate.cli.parse.outputs import Writer
from parsegate.cli.parse.plan import Planner, Task
from parsegate.cli.parse.printing import check_single, output_folder, print_result
from parsegate.cli.parse.quote import check_fields, quote_lines, same_routings
from parsegate.cli.parse.report import Report, count
from parsegate.cli.parse.runner import Runner
from parsegate.cli.parse.server import Server, open_server
from parsegate.cli.submission_options import check_document_id, submission_options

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
            inputs = Finder(manifest, settings.data_dir, report.failed, report.note).find(paths, stdin_name)
            if not inputs:
                raise RequestRejected("Found no documents to parse. Hidden files and earlier results are skipped.")
            if is_printed:
                check_single(len(inputs), "documents")
            check_document_id(fields, len(inputs))
            opened = partial(open_server, settings, simulator=simulator, note=report.note, mode=chosen_mode)
            is_protecting = has_local_only_tag(fields.get("tags", ())) and not dry_run
            if is_protecting and (earlier := record_local_only(inputs, manifest)):
                # A server that starts for a dry run continues no job, so it uploads none before that has the tag.
                with opened(dry_run=True) as server:
                    protect_jobs(earlier, server, fields, report)
            with opened(dry_run=dry_run) as server:
                writer = Writer(manifest, server.client, formats, with_files=not is_printed)
                _parse(inputs, server, manifest, writer, fields, report, retry_all=retry_failed, dry_run=dry_run)
                if is_printed:
                    print_result(inputs[0], formats[0], manifest, server.client, report)
    except KeyboardInterrupt:
        report.note(
            "Interrupted. Submitted jobs stay queued. Run the same command to resume; nothing is submitted twice."
        )
        raise click.exceptions.Exit(130) from None
    finally:
        signal.signal(signal.SIGTERM, previous)
    if not report.is_success:
        raise click.exceptions.Exit(1)


def _forget_simulated_jobs(inputs: Sequence[Input], manifest: Manifest) -> None:
    """Make a live run replace the simulator's results, even if it has only the local parser."""
    for item in inputs:
        entry = manifest.by_source(item.source)
        if entry is not None and entry.origin == Origin.SIMULATOR and entry.job_id is not None:
            entry.forget_job()
            manifest.save(entry)


def _parse(
    inputs: Sequence[Input],
    server: Server,
    manifest: Manifest,
    writer: Writer,
    fields: Mapping[str, Any],
    report: Report,
    *,
    retry_all: bool,
    dry_run: bool,
) -> None:
    check_fields(server.client, fields)
    if not server.is_trial and not dry_run:
        _forget_simulated_jobs(inputs, manifest)
    jobs = Jobs(server, manifest, writer, fields, retry_all=retry_all)
    with report.progress("Reading"):
        same = same_routings(server.client, fields)
        tasks = deque(Planner(manifest, writer, fields, server.origin, report, same_routings=same).tasks(inputs))
        _show_quote(tasks, jobs, server, fields, report, dry_run=dry_run)
    if not dry_run:
        with report.progress("Parsing", len(tasks)):
            Runner(server.client, jobs, report).run(tasks)
        report.summary(is_server_temporary=server.is_temporary)
        has_tag = has_local_only_tag(fields.get("tags", ()))
        report.local_only_summary(has_tag=has_tag, is_enforced=server.enforces_local_only)


def _show_quote(
    tasks: Sequence[Task], jobs: Jobs, server: Server, fields: Mapping[str, Any], report: Report, *, dry_run: bool
) -> None:
    """Say what the run is about to pay for."""
    billable = []
    local_only = 0
    reasons = Counter[Reason]()
    for task in tasks:
        decision = jobs.preview(task)
        reasons[decision.reason] += 1
        is_parsed = decision.action is Action.SUBMIT or decision.reason is Reason.FAILED
        if task.is_local_only:
            report.local_only(task.input.shown)
            local_only += is_parsed
        elif is_parsed:
            billable.append(task)
    if lost := reasons[Reason.LOST]:
        report.say(f"The server no longer has {count(lost, 'document')}, which must be parsed again.")
    if incomplete := reasons[Reason.MISSING_PAGES]:
        report.say(
            f"No quote for the missing pages of {count(incomplete, 'incomplete result')}. "
            "Only those pages are billed, and the budget applies."
        )
    if local_only:
        report.say(f"Quote: {count(local_only, 'local-only document')}, at no cost.")
    if billable:
        for line in quote_lines(server.client, billable, fields):
            report.say(line)
        report.say(f"Documents are parsed by {server.parser}.")
    elif dry_run and not incomplete and not local_only:
        report.say("There is nothing new to submit.")
