"""Passes a new tag or choice on to the user's other data directories, whose waiting jobs would upload the files.

A command that runs in another working directory has a data directory of its own, often without the user noticing.
This opens each directory's database, so the command must not have its own open.
"""

import shlex
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from domain.errors import ParsegateError
from domain.settings import Mode, Settings
from models.db.locations import database_url
from parsegate.cli.connection import connect
from parsegate.cli.formatting import sentence
from parsegate.cli.local_memory.installation import is_users_installation
from parsegate.cli.local_memory.server_choices import ServerChoices, file_hashes, tag_documents
from parsegate.cli.parse.jobs.chosen_files import cancel_uploads
from parsegate.runtime.data_folder import database_exists
from parsegate.runtime.second_ledger import list_data_directories
from parsegate_client import Client
from parsegate_client import ParsegateError as ClientError
lazy from models.trial.marker import DataSet
lazy from parsegate.runtime.database import existing_database
lazy from parsegate.runtime.reader import running_reader

Note = Callable[[str], None]
_OF_ONE_DIRECTORY: Final = ("database_url", "results_url", "amqp_url", "client_url", "client_token")
"""The settings that lead to this command's installation. A listed directory has its own SQLite database."""


def pass_on_tag(settings: Settings, contents: Collection[str], note: Note) -> bool:
    """Apply a run's tag, if the run is the user's own and no tenant's. Return whether every directory has it now."""
    if not is_users_installation(settings) or not file_hashes(contents):
        return True
    return tell_other_directories(settings, partial(tag_files, contents), note)


def pass_on_choice(settings: Settings, contents: Collection[str], given: Mode | None, note: Note) -> None:
    """Like `pass_on_tag`, for a choice of local mode. Only ``--mode local`` cancels jobs, as on the run's server."""
    if is_users_installation(settings) and file_hashes(contents):
        choose = partial(_choose_files, contents, cancels=given is Mode.LOCAL)
        tell_other_directories(settings, choose, note)


def tag_files(contents: Collection[str], client: Client, note: Note) -> list[Mapping[str, Any]]:
    """Tag the caller's documents of some files, and return them. The files count as chosen even without a document."""
    documents = tag_documents(client, file_hashes(contents), user_id=None)
    _choose_files(contents, client, note, cancels=True)
    return documents


def tell_other_directories(settings: Settings, tell: Callable[[Client, Note], object], note: Note) -> bool:
    """Call `tell` with a client of each other directory's live data. Name those that fail, and return if none did."""
    own = settings.data_dir.resolve() if is_users_installation(settings) else None
    has_told_all = True
    for folder in list_data_directories():
        if folder == own:
            continue
        other = settings.model_copy(update=dict.fromkeys(_OF_ONE_DIRECTORY) | {"data_dir": folder})
        try:
            with connecting_to_stored_data(other) as client:
                if client is not None:
                    tell(client, partial(_note_for_directory, folder, note))
        except (ParsegateError, ClientError) as error:
            note(_describe_failure(folder, error))
            has_told_all = False
    return has_told_all


@contextmanager
def connecting_to_stored_data(settings: Settings) -> Iterator[Client | None]:
    """Serve a data directory's live data without running any job, also beside its server. None if there is none."""
    if not database_exists(database_url(settings)):
        yield None
        return
    with (
        existing_database(settings, DataSet.LIVE),
        running_reader(settings) as url,
        connect(settings.model_copy(update={"client_url": url})) as client,
    ):
        yield client


def _choose_files(contents: Collection[str], client: Client, note: Note, *, cancels: bool) -> None:
    server = ServerChoices(client)
    server.ask_for_results(contents)
    server.record(set(contents) - server.bought)
    if cancels and server.unsent_job_ids:
        cancel_uploads(client, server.unsent_job_ids, note)


def _note_for_directory(folder: Path, note: Note, text: str) -> None:
    """The text may advise a command, which needs that setting."""
    note(f"{text} (with {_setting(folder)})")


def _setting(folder: Path) -> str:
    return f"PARSEGATE_DATA_DIR={shlex.quote(str(folder))}"


def _describe_failure(folder: Path, error: Exception) -> str:
    return (
        f"warning   Waiting jobs in the data directory {folder} may still upload these files. {sentence(str(error))} "
        f"To cover them, repeat this command with {_setting(folder)}."
    )
