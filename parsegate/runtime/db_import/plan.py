"""Checks the source and the target of an import, and says what it would move. It changes neither."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from domain.config.servers import display_address
from domain.errors import StoreUnavailable
from domain.settings import Settings
from models.admin.runtime_settings import instance_id
from models.db.database import close_connection, database, open_database, server_now, wrong_encoding
from models.db.default_database import describe_earlier_database
from models.db.locations import configured_store_url, database_url
from models.db.moved import MovedMark, read_moved_mark
from models.db.schemas import check_search_path
from models.db.startup import wait_for
from models.importing import target
from models.importing.contents import Contents, read_contents
from models.importing.errors import CannotImport
from models.importing.files import FilePlan, is_same_path, plan_files
from models.importing.source import Source
from models.importing.target import Claim
from models.migrations import applied, check_schema, newest
from models.storage.mark import describe_store
from models.storage.store import WORKER_PATIENCE_S, Store
from models.trial.marker import DataSet
from models.trial.queues import has_workers
from parsegate.runtime.data_folder import is_locked, lock_data_dir
from parsegate.runtime.db_import.keys import check_secret_key


@dataclass(frozen=True)
class Plan:
    """An import that has passed the checks.

    Args:
        settings: the target's, like `store` and `address`.
        mark: what an earlier run left in the source.
        is_complete: that run also committed the target.
    """

    source: Source
    settings: Settings
    store: Store
    address: str
    contents: Contents
    files: FilePlan
    mark: MovedMark | None
    is_complete: bool


@contextmanager
def planned_import(folder: Path, settings: Settings) -> Iterator[Plan]:
    """Yield the plan, with the source locked and the models bound to the target. Raises `CannotImport`."""
    url = database_url(settings)
    if url.startswith("sqlite:"):
        raise CannotImport("Set PARSEGATE_DATABASE_URL to the PostgreSQL database that is to receive the data.")
    source = Source(folder)
    open_database(url)
    try:
        _check_folder(source)
        with lock_data_dir(source.folder):
            yield _plan(source, settings)
    except OSError as error:
        if error.filename is None:
            raise
        raise CannotImport(f"Cannot read {error.filename}: {error.strerror}.") from error
    finally:
        close_connection()


def _check_folder(source: Source) -> None:
    if (advice := describe_earlier_database(source.folder)) is not None:
        raise CannotImport(f"{advice}\nThen repeat the import.")
    if not source.file.is_file():
        raise CannotImport(f"{source.folder} has no live data: there is no {source.file.name} in it.")
    if not os.access(source.file, os.W_OK):
        raise CannotImport(f"Cannot write to {source.file}, which must be marked as moved. Run this as its owner.")
    if is_locked(source.folder):
        raise CannotImport(f"Parsegate is running on {source.folder}. Stop it first.")
    # Processes that use RabbitMQ do not lock the folder.
    source.check_is_closed()


def _plan(source: Source, settings: Settings) -> Plan:
    address = _describe_target(settings)
    store = Store(configured_store_url(settings), spool=settings.data_dir, patience_s=WORKER_PATIENCE_S)
    with source.opened():
        _check_has_live_data(source)
        mark = read_moved_mark()
        with source.previewing_upgrade():
            check_secret_key(source.folder, settings)
            instance = instance_id(server_now())
            contents = read_contents(source, settings, store)
            files = plan_files(source.store, store)
    wait_for(f"the database at {address}", server_now, settings.start_wait_seconds)
    claim = check_target(instance, mark)
    # A marked source can move only into this database, which has already accepted its rows once.
    if mark is None:
        _check_encoding()
    if claim is not None and claim.is_complete:
        _check_same_store(claim, store)
        return Plan(source, settings, store, address, contents, files, mark, is_complete=True)
    check_target_is_stopped(source, settings)
    return Plan(source, settings, store, address, contents, files, mark, is_complete=False)


def _check_encoding() -> None:
    if (encoding := wrong_encoding()) is not None:
        raise CannotImport(encoding.describe())


def _check_same_store(claim: Claim, store: Store) -> None:
    """With other settings, or from another directory, the store in use could be listed for removal."""
    if claim.store != describe_store(store):
        raise CannotImport(
            f"The data has already moved, with its files in {claim.store}, but these settings name the store "
            f"{describe_store(store)}. To list the old data again, use the settings of the import."
        )


def _describe_target(settings: Settings) -> str:
    address = display_address(database_url(settings))
    if search_path := database.obj.settings["search_path"]:
        return f"{address} (schema {search_path})"
    return address


def _check_has_live_data(source: Source) -> None:
    holds = source.holds()
    if holds is DataSet.TRIAL:
        raise CannotImport(f"{source.folder} has no live data, only a trial's. Start on PostgreSQL without an import.")
    if holds is None:
        raise CannotImport(f"{source.folder} has no live data: no server has used its database.")


def check_target(instance: str, mark: MovedMark | None) -> Claim | None:
    """Raise `CannotImport` unless the target may take this source. Return the claim of an earlier run, if any."""
    with target.importing():
        check_search_path()
        version = applied()
        if version > newest():
            check_schema()
        claim = target.read_claim() if version else None
        has_documents = version > 0 and target.has_documents()
    if mark is not None:
        if claim is None or claim.import_id != mark.import_id:
            raise CannotImport(
                f"This folder's data has already moved to another database, at {mark.address}. An interrupted import "
                "can only be finished there. If that database is gone, see 'Go back' in docs/move-to-postgresql.md."
            )
        if claim.is_complete:
            return claim
    if has_documents:
        raise CannotImport(
            "The target database already has jobs or uploaded files, and two installations cannot be merged. "
            "Set PARSEGATE_DATABASE_URL to an empty database."
        )
    if claim is None or claim.is_complete:
        return None
    if claim.instance != instance:
        raise CannotImport(claim.describe_unfinished())
    return claim


def check_target_is_stopped(source: Source, settings: Settings) -> None:
    """Raise `CannotImport` if a process uses the target's folder, database or queues."""
    if not is_same_path(source.folder, settings.data_dir) and is_locked(settings.data_dir):
        raise CannotImport(f"Parsegate is running on {settings.data_dir}. Stop it first.")
    if applied() and target.is_in_use():
        raise CannotImport("Parsegate is running on the target database. Stop every gateway, worker and clock first.")
    # The import itself does not need RabbitMQ.
    with suppress(StoreUnavailable):
        if settings.amqp_url is not None and has_workers(settings):
            raise CannotImport("Workers are running on the queues of PARSEGATE_AMQP_URL. Stop them first.")
