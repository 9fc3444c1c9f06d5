"""Decides what ``parsegate submit`` says about each of its files, so that none that was kept local is uploaded."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click

from domain.errors import RequestRejected
from domain.job.known_files import KnownFiles, Restriction, restricted_fields
from domain.job.local_only import has_local_only_tag
from domain.job.non_documents import NON_DOCUMENT_WARNING
from domain.settings import Mode, read_settings
from parsegate.cli.commands.money import show_quote
from parsegate.cli.connection import uses_server_of_data_dir
from parsegate.cli.formatting import pluralize
from parsegate.cli.local_mode import (
    STAYS_LOCAL,
    CommandMode,
    describe_kept,
    fields_for_inputs,
    find_known_files,
    is_users_installation,
    read_status,
    record_choices,
)
from parsegate.cli.parse.server.joined_server import PlanPrice, keep_to_own_budget
from parsegate.runtime.home_notes import add_local_files
from parsegate_client import Client


class FileSubmission(NamedTuple):
    """A file, and the fields of its request."""

    path: Path
    fields: Mapping[str, Any]

    @property
    def stays_local(self) -> bool:
        return bool(self.fields.get("keep_local")) or has_local_only_tag(self.fields.get("tags", ()))


def plan_submissions(
    client: Client,
    files: Sequence[Path],
    fields: Mapping[str, Any],
    given: Mode | None,
    *,
    upload_local: bool,
    dry_run: bool,
) -> tuple[CommandMode, list[FileSubmission]]:
    """Ask the server about its mode and the files, and say on standard error which of them stay local.

    Raises:
        BadSetting: the server is too old, or `upload_local` could have no effect.
        RequestRejected: a file cannot be read, or the files exceed the command's own budget.
    """
    settings = read_settings()
    status = read_status(client)
    mode = CommandMode.of(given, settings, status, upload_local=upload_local)
    if mode.overrides_server:
        click.echo(STAYS_LOCAL, err=True)
    shared = {**fields, **mode.fields, **fields_for_inputs(map(str, files), given)}
    if "documents_only" in shared and not mode.is_local and not dry_run:
        _note_non_documents(files)
    hashes = [_sha256(path) for path in files]
    has_tag = has_local_only_tag(fields.get("tags", ()))
    if (has_tag or mode.is_local_by_choice) and not dry_run and is_users_installation(settings):
        add_local_files(hashes)
    if has_tag:
        return mode, [FileSubmission(path, shared) for path in files]
    known = find_known_files(client, sorted(set(hashes)), user_id=fields.get("user_id"), dry_run=dry_run)
    if mode.is_local_by_choice and not dry_run:
        # A repeated --document-id gets no new job, which would have recorded the choice.
        record_choices(client, sorted(set(hashes) - known.kept_local), fields.get("user_id"))
    submissions = _with_own_fields(zip(files, hashes, strict=True), shared, mode, known)
    billable = [(one.path, sha256) for one, sha256 in zip(submissions, hashes, strict=True) if not one.stays_local]
    if billable and not mode.is_local and uses_server_of_data_dir(settings):
        price = partial(_price, client, billable, shared)
        keep_to_own_budget(client, settings, price, partial(click.echo, err=True), dry_run=dry_run)
    return mode, submissions


def _price(
    client: Client, files: Iterable[tuple[Path, str]], fields: Mapping[str, Any], with_routing: bool
) -> PlanPrice:
    """Price the files, each given with its hash, as ``parse`` would."""
    from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
    from parsegate.cli.parse.inputs.finder import Input
    from parsegate.cli.parse.plan.fingerprints import Fingerprints
    from parsegate.cli.parse.plan.planner import Task
    from parsegate.cli.parse.pricing.quote import check_fields, is_routed, price_plan
    from parsegate.cli.parse.record.manifest import Entry

    sample = check_fields(client, fields)
    decisions = {}
    for path, sha256 in files:
        name = click.format_filename(path.name)
        item = Input(shown=str(path), source=str(path.absolute()), label=name, location=str(path))
        fingerprints = Fingerprints(sha256, item.filename, fields, is_routed=is_routed(sample))
        stat = path.stat()
        task = Task(item, Entry(name, item.source, name), (stat.st_size, stat.st_mtime_ns), fingerprints)
        decisions[task] = Decision(Action.SUBMIT, Reason.NO_JOB)
    return price_plan(client, decisions, fields, sample, with_routing)


def _note_non_documents(files: Sequence[Path]) -> None:
    from parsegate.cli.parse.inputs.finder import Input
    from parsegate.cli.tables import printable

    for name in map(str, files):
        if Input(name, name, name, name).is_non_document():
            click.echo(printable(f"{name}: {NON_DOCUMENT_WARNING}"), err=True)


def _with_own_fields(
    files: Iterable[tuple[Path, str]], fields: Mapping[str, Any], mode: CommandMode, known: KnownFiles
) -> list[FileSubmission]:
    """Add to the command's `fields` what each file, given with its hash, needs."""
    submissions = []
    restrictions = Counter[Restriction | None]()
    for path, sha256 in files:
        restriction = known.restriction_of(sha256, lifts_choice=mode.uploads_local)
        restrictions[restriction] += 1
        own = restricted_fields(fields, restriction)
        if restriction is None and mode.has_upload_flag:
            own["upload_local"] = True
        submissions.append(FileSubmission(path, own))
    if tagged := restrictions[Restriction.TAG]:
        number = pluralize(tagged, "file")
        click.echo(f"Not sent to LlamaParse, because of an earlier tag local-only: {number}.", err=True)
    if (kept := restrictions[Restriction.CHOICE]) and not mode.is_local_by_choice:
        click.echo(describe_kept(kept), err=True)
    return submissions


def quote_submissions(submissions: Sequence[FileSubmission], as_json: bool) -> None:
    """Print the price of the files that may be uploaded. If there are none, that of local mode."""
    quoted = [submission for submission in submissions if not submission.stays_local] or submissions
    show_quote([submission.path for submission in quoted], quoted[0].fields, as_json)


def _sha256(path: Path) -> str:
    from parsegate.cli.tables import printable

    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise RequestRejected(f"Cannot read {printable(path)}: {error.strerror or error}") from None
