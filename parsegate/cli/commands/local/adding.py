"""``parsegate local add``."""

import os
from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

import click

from domain.errors import ParsegateError
from domain.settings import Settings, read_settings
from parsegate.cli.connection import UPLOAD_TIMEOUT_S, connect, describe_error, has_server
from parsegate.cli.formatting import sentence
from parsegate.cli.local_memory import notes
from parsegate.cli.local_memory.choices import list_at_home
from parsegate.cli.local_memory.data_directories import (
    Note,
    connecting_to_stored_data,
    tag_files,
    tell_other_directories,
)
from parsegate.cli.local_memory.files import File, Spelling
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.installation import is_users_installation
from parsegate.cli.local_memory.marks import MARK, is_shared_temporary, write_mark
from parsegate.cli.local_memory.places import Places
from parsegate.cli.local_memory.server_choices import ServerChoices
from parsegate.cli.local_mode import read_status
from parsegate.cli.parse.inputs.finder import Finder, Input
from parsegate.cli.parse.jobs.cancelling import unfinished_jobs
from parsegate.cli.parse.jobs.chosen_files import cancel_earlier_versions, cancel_uploads
from parsegate.cli.parse.plan.planner import read_input
from parsegate.cli.parse.results.writer import FileFailed
from parsegate.cli.tables import printable
from parsegate_client import Client
from parsegate_client import ParsegateError as ClientError

PAID_BEFORE: Final = (
    "It was uploaded to LlamaParse before. Its copies elsewhere are not covered, unless you add the file itself."
)


@click.command("add")
@click.argument("paths", metavar="PATH...", nargs=-1, required=True, type=click.Path(exists=True, readable=False))
def add_places(paths: Sequence[str]) -> None:
    """Keep a folder local, with whatever is saved there later.

    This puts a file named .local-only into the folder. That mark binds every user's commands, and travels with the
    folder when it is renamed, copied or restored. A single file gets no mark, so only your own commands remember it.

    Nothing is parsed. Your waiting jobs for the files no longer upload them, and their copies stay local too, unless
    LlamaParse has already parsed them. A waiting job with the name of one of the files may have an earlier version, so
    it is cancelled, or named if it could be someone else's.

    Example: parsegate local add drive/hr
    """
    folders = [path for path in dict.fromkeys(paths) if os.path.isdir(path)]
    spelling = Spelling()
    named = {path: File("", spelling.paths_of(path), is_named=True) for path in paths if path not in folders}
    for path, file in named.items():
        if not os.path.isfile(path) or not file.paths:
            raise click.BadParameter(printable(f"{path!r} is not a file or a folder."), param_hint="PATH")
    problems = _write_marks(folders)
    home = HomeLog()
    places = Places(home)
    places.make(folders, named.values())
    for path in dict.fromkeys(paths):
        _describe(path, problems.get(path), is_remembered=not home.has_failed_to_write)
    is_kept = not home.has_failed_to_write or not (problems or named)
    if is_kept:
        click.echo(printable(f"To end that, {notes.advise_removal(places.made)}."))
    settings = read_settings()
    inputs = _find_files(paths, settings)
    files = _read_files(inputs)
    places.cover_copies(places.find(files.values(), folders))
    places.note_contents(set(files.values()))
    names = {file.content: name for name, file in files.items()}
    list_at_home(home, names)
    named_paths = {file.paths for file in named.values()}
    below_marks = places.only_marked - {file.content for file in files.values() if file.paths in named_paths}
    protection = _Protection(names, below_marks, {item.filename for item in inputs})
    has_stopped_jobs = not inputs or _stop_uploads(settings, protection)
    if not is_kept or not has_stopped_jobs:
        raise click.exceptions.Exit(1)


def _write_marks(folders: Sequence[str]) -> dict[str, OSError]:
    """Return the error of each folder that could not be marked."""
    problems = {}
    for folder in folders:
        try:
            write_mark(folder)
        except OSError as error:
            problems[folder] = error
    return problems


def _describe(path: str, problem: OSError | None, *, is_remembered: bool) -> None:
    """Say how far the protection of one path reaches."""
    if os.path.isdir(path) and problem is None:
        reach = f"From now on, every user's commands keep its files local, while it has {MARK}."
        if is_shared_temporary(path):
            reach = (
                "Every user can write there, so the mark binds only you. To bind others, use a subfolder of your own."
            )
        click.echo(printable(f"marked    {path}: {reach}"))
        return
    cause = "A single file cannot carry a mark."
    if problem is not None:
        cause = f"Cannot write {MARK} there: {problem.strerror}."
    if is_remembered:
        reach = "So it stays local only for the commands that use your home directory, and not for a colleague's."
        click.echo(printable(f"added     {path}: {cause} {reach}"))
    else:
        _note(f"failed    {path}: {cause} {notes.NO_HOME} So its new and edited files can be uploaded.")


def _find_files(paths: Sequence[str], settings: Settings) -> list[Input]:
    """Find the files that a run with the tag would find, with the keys and results that it leaves out."""
    finder = Finder(None, settings.data_dir, _warn_of_unread, lambda _: None, keeps_results=True)
    # An absolute path is never taken for standard input or a URL.
    documents = finder.find([os.path.join(os.getcwd(), path) for path in paths])
    return [*documents, *finder.key_inputs]


def _read_files(inputs: Sequence[Input]) -> dict[str, File]:
    """Hash the files. An empty or unreadable one has no content to protect."""
    spelling = Spelling()
    files = {}
    for item in inputs:
        name = notes.shorten(item.location)
        try:
            files[name] = File(read_input(item).content, spelling.paths_of(item.location))
        except FileFailed as error:
            with suppress(OSError):
                if os.path.getsize(item.location) > 0:
                    _warn_of_unread(name, str(error))
    return files


def _warn_of_unread(name: str, problem: str) -> None:
    _note(f"warning   {name}: {problem} So its copies and waiting jobs are not covered.")


@dataclass(frozen=True)
class _Protection:
    """What each server must keep from the provider.

    Args:
        names: the path to show for each content.
        below_marks: the contents that only a marked folder covers.
        filenames: of all files, also of the empty and the unreadable ones.
    """

    names: Mapping[str, str]
    below_marks: Set[str]
    filenames: Set[str]

    def apply(self, client: Client, note: Note, *, is_own_installation: bool) -> None:
        self._tag(client, note)
        cancel_earlier_versions(client, self.filenames, self.names, note, is_own_installation=is_own_installation)

    def _tag(self, client: Client, note: Note) -> None:
        """Tag the files' documents.

        A paid file below a mark gets no tag. It may be a copy of a public file, whose later versions a tag would keep
        local for good, and the mark alone prevents another upload.
        """
        names = self.names
        server = ServerChoices(client)
        server.ask_for_results(self.below_marks)
        documents = tag_files(names.keys() - server.bought, client, note)
        waiting = (job for job in (unfinished_jobs(client) if server.bought else ()) if not job.stays_local)
        cancel_uploads(client, [job.job_id for job in waiting if job.raw_sha256 in server.bought], note)
        if read_status(client)["simulator"]:
            return
        uploaded = {document["sha256"] for document in documents if document["was_uploaded"]} & names.keys()
        for content in sorted(uploaded | server.bought, key=names.__getitem__):
            note(f"warning   {names[content]}: {PAID_BEFORE if content in server.bought else notes.UPLOADED}")


def _stop_uploads(settings: Settings, protection: _Protection) -> bool:
    """Apply the protection on each of the user's servers. Return whether that worked for the command's own."""
    is_done = True
    try:
        _tell_own_server(settings, protection)
    except (ParsegateError, ClientError) as error:
        cause = sentence(describe_error(error) if isinstance(error, ClientError) else str(error))
        _note(f"warning   Waiting jobs may still upload these files. {cause} Then run this command again.")
        is_done = False
    tell_other_directories(settings, partial(protection.apply, is_own_installation=True), _note)
    return is_done


def _tell_own_server(settings: Settings, protection: _Protection) -> None:
    is_own = is_users_installation(settings)
    if has_server(settings):
        with connect(settings, timeout_s=UPLOAD_TIMEOUT_S) as running:
            protection.apply(running, _note, is_own_installation=is_own)
            hides_live_data = read_status(running)["simulator"] and is_own
        if not hides_live_data:
            return
    with connecting_to_stored_data(settings) as client:
        if client is not None:
            protection.apply(client, _note, is_own_installation=is_own)


def _note(text: str) -> None:
    click.echo(printable(text), err=True)
