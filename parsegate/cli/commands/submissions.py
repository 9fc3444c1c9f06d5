"""Decides what ``parsegate submit`` says about each of its files, so that none that was kept local is uploaded."""

import hashlib
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click

from domain.errors import RequestRejected, StoreUnavailable
from domain.job.known_files import KnownFiles, Restriction, restricted_fields
from domain.job.local_only import has_local_only_tag
from domain.job.non_documents import NON_DOCUMENT_WARNING
from domain.settings import Mode, Settings, read_settings
from parsegate.cli.commands.money import show_quote
from parsegate.cli.connection import uses_server_of_data_dir
from parsegate.cli.local_memory import notes
from parsegate.cli.local_memory.choices import Choices
from parsegate.cli.local_memory.data_directories import pass_on_choice, pass_on_tag
from parsegate.cli.local_memory.files import File, Spelling
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.installation import open_token_log
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.places import Places, find_public_copies
from parsegate.cli.local_memory.server_choices import ServerChoices, tag_documents
from parsegate.cli.local_mode import STAYS_LOCAL, CommandMode, fields_for_inputs, read_status
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.inputs.unpaid_results import UnpaidResults
from parsegate.cli.parse.jobs.chosen_files import cancel_uploads
from parsegate.cli.parse.jobs.marked_copies import refuse_marked_copy
from parsegate.cli.parse.plan.fingerprints import Fingerprints
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.parse.pricing.quote import check_fields, is_routed, price_plan
from parsegate.cli.parse.record.manifest import Entry
from parsegate.cli.parse.server.joined_server import PlanPrice, keep_to_own_budget
from parsegate.cli.tables import printable
from parsegate_client import Client


class FileSubmission(NamedTuple):
    """A file, and the fields of its request."""

    path: Path
    fields: Mapping[str, Any]

    @property
    def stays_local(self) -> bool:
        return bool(self.fields.get("keep_local")) or has_local_only_tag(self.fields.get("tags", ()))


class SubmissionPlan(NamedTuple):
    """A command's submissions.

    Attributes:
        has_become_local: whether a file has been made local since the plan. Ask it before each upload.
        end_choices: must be called once the server has accepted all submissions.
    """

    mode: CommandMode
    submissions: list[FileSubmission]
    has_become_local: Callable[[Path], bool] = lambda _: False
    end_choices: Callable[[], None] = lambda: None


def plan_submissions(
    client: Client,
    files: Sequence[Path],
    fields: Mapping[str, Any],
    given: Mode | None,
    *,
    upload_local: bool,
    dry_run: bool,
) -> SubmissionPlan:
    """Ask the server about its mode and the files, and say on standard error which of them stay local.

    Raises:
        BadSetting: the server is too old, or `upload_local` could have no effect.
        RequestRejected: a file, a mark or a record cannot be read, every file is left out, or the files exceed the
            command's own budget.
    """
    settings = read_settings()
    status = read_status(client)
    mode = CommandMode.of(given, settings, status, upload_local=upload_local)
    if mode.overrides_server:
        click.echo(STAYS_LOCAL, err=True)
    shared = {**fields, **mode.fields, **fields_for_inputs(map(str, files), given)}
    files = _without_unpaid_results(files)  # A file that remains of several is not "the only input".
    if "documents_only" in shared and not mode.is_local and not dry_run:
        _note_non_documents(files)
    hashes = [_sha256(path) for path in files]
    spelling = Spelling()
    named = [File(sha256, spelling.paths_of(str(path)), True) for path, sha256 in zip(files, hashes, strict=True)]
    home = HomeLog()
    places = Places(home, dry_run=dry_run)
    server = ServerChoices(client, fields.get("user_id"))
    choices = Choices(server, home, token_log=open_token_log(settings), is_trial=status["simulator"], dry_run=dry_run)
    if has_local_only_tag(fields.get("tags", ())):
        if not dry_run:
            places.make([], named)
            choices.list_contents(hashes)
            tag_documents(client, hashes, fields.get("user_id"))
            pass_on_tag(settings, hashes, _note)
            _note_places(places, home)
        return SubmissionPlan(mode, [FileSubmission(path, shared) for path in files])
    by_path = dict(zip(files, named, strict=True))
    _check_marks(by_path, places)
    known = choices.find(named)
    placed = places.find(named)
    _tag_placed(placed, places, choices, known, shared)
    _note_tagged([placed.get(file, ()) for file in named if file.content in known.tagged])
    untagged = [file for file in named if file.content not in known.tagged]
    chosen = [file for file in untagged if mode.is_local_by_choice or file.content in known.kept_local]
    choices.remember(chosen, mode, repeated=set(chosen) if "document_id" in fields else ())
    if mode.is_own_choice and chosen and not dry_run:
        _spread_choice(chosen, choices, settings, given)
    submissions = _with_own_fields(zip(files, hashes, strict=True), shared, mode, known)
    billable = [(one.path, sha256) for one, sha256 in zip(submissions, hashes, strict=True) if not one.stays_local]
    if not mode.is_local and placed:
        _check_marked_copies(client, places, billable, shared)
    if billable and not mode.is_local and uses_server_of_data_dir(settings):
        price = partial(_price, client, billable, shared)
        keep_to_own_budget(client, settings, price, partial(click.echo, err=True), dry_run=dry_run)

    def has_become_local(path: Path) -> bool:
        file = by_path[path]
        return not mode.is_local and (places.is_placed_since(file) or choices.is_restricted_since(file))

    if mode.uploads_local and not status["simulator"]:
        return SubmissionPlan(mode, submissions, has_become_local, partial(choices.end, untagged))
    return SubmissionPlan(mode, submissions, has_become_local)


def _without_unpaid_results(files: Sequence[Path]) -> list[Path]:
    """Leave out the unpaid results of ``parse``, and say so on standard error.

    Raises:
        RequestRejected: no file remains, or a record that may list one of them is busy or unreadable.
    """
    results = UnpaidResults()
    kept = []
    for path in files:
        try:
            if not results.includes(str(path)):
                kept.append(path)
        except StoreUnavailable as error:
            raise RequestRejected(printable(f"{path}: {error} Nothing was submitted.")) from None
    for note in results.describe():
        _note(note)
    if not kept:
        raise RequestRejected("Every file was left out, so nothing was submitted.")
    return kept


def _check_marks(files: Mapping[Path, File], places: Places) -> None:
    problems = places.check_marks(files.values())
    for path, file in files.items():
        if file in problems:
            raise RequestRejected(printable(f"{path}: {problems[file]} Nothing was submitted."))


def _check_marked_copies(
    client: Client, places: Places, files: Iterable[tuple[Path, str]], fields: Mapping[str, Any]
) -> None:
    for task, decision in _as_plan(files, fields, check_fields(client, fields)).items():
        if problem := refuse_marked_copy(places, client, task, decision, fields):
            raise RequestRejected(printable(f"{task.input.shown}: {problem} Nothing was submitted."))


def _note_places(places: Places, home: HomeLog) -> None:
    if home.has_failed_to_write:
        _note(notes.describe_reach(has_output_folder=False))
    elif places.made:
        _note(notes.describe_made(places.made))


def _note_tagged(places_of_files: Sequence[Sequence[Place]]) -> None:
    for note in notes.describe_tagged(places_of_files, "file"):
        _note(note)


def _tag_placed(
    placed: Iterable[File], places: Places, choices: Choices, known: KnownFiles, fields: Mapping[str, Any]
) -> None:
    """Add the files to which a place gives the tag to those that are `known` to have it."""
    contents = {file.content for file in placed} - known.tagged.keys()
    for note in (*notes.describe_changes(places), *notes.describe_unmarked(places)):
        _note(note)
    if not contents:
        return
    routed = () if is_routed(check_fields(choices.server.client, fields)) else None
    contents -= find_public_copies(contents, choices.server, (), routed)
    known.tagged.update({content: [] for content in contents})
    choices.list_contents(contents)


def _spread_choice(files: Sequence[File], choices: Choices, settings: Settings, given: Mode | None) -> None:
    """Stop the waiting uploads of files for which this command has chosen local mode."""
    if given is Mode.LOCAL and choices.server.unsent_job_ids:
        cancel_uploads(choices.server.client, choices.server.unsent_job_ids, _note)
    pass_on_choice(settings, {file.content for file in files}, given, _note)
    if given is Mode.LOCAL and choices.has_failed_at_home:
        _note(notes.describe_reach(has_output_folder=False))


def _note(text: str) -> None:
    click.echo(printable(text), err=True)


def _price(
    client: Client, files: Iterable[tuple[Path, str]], fields: Mapping[str, Any], with_routing: bool
) -> PlanPrice:
    """Price the files, each given with its hash, as ``parse`` would."""
    sample = check_fields(client, fields)
    return price_plan(client, _as_plan(files, fields, sample), fields, sample, with_routing)


def _as_plan(
    files: Iterable[tuple[Path, str]], fields: Mapping[str, Any], sample: Mapping[str, Any]
) -> dict[Task, Decision]:
    decisions = {}
    for path, sha256 in files:
        name = click.format_filename(path.name)
        item = Input(shown=str(path), source=str(path.absolute()), label=name, location=str(path))
        fingerprints = Fingerprints(sha256, item.filename, fields, is_routed=is_routed(sample))
        stat = path.stat()
        task = Task(item, Entry(name, item.source, name), (stat.st_size, stat.st_mtime_ns), fingerprints)
        decisions[task] = Decision(Action.SUBMIT, Reason.NO_JOB)
    return decisions


def _note_non_documents(files: Sequence[Path]) -> None:
    for name in map(str, files):
        if Input(name, name, name, name).is_non_document():
            _note(f"{name}: {NON_DOCUMENT_WARNING}")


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
    if (kept := restrictions[Restriction.CHOICE]) and not mode.is_local_by_choice:
        _note(notes.describe_kept(kept))
    return submissions


def quote_submissions(submissions: Sequence[FileSubmission], as_json: bool) -> None:
    """Print the price of the files that may be uploaded. If there are none, that of local mode."""
    quoted = [submission for submission in submissions if not submission.stays_local] or submissions
    show_quote([submission.path for submission in quoted], quoted[0].fields, as_json)


def _sha256(path: Path) -> str:
    try:
        with path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise RequestRejected(f"Cannot read {printable(path)}: {error.strerror or error}") from None
