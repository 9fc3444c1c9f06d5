"""``parsegate db accept-store``: make the configured store the installation's, after its own was lost."""

from contextlib import suppress

import click

from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Settings, read_settings
from models.admin.audit_log import OPERATOR, ChangeKind, record_change
from models.db.database import is_postgres, server_now, transaction
from models.db.startup import store_url
from models.importing.startup import check_import_finished
from models.importing.target import is_in_use
from models.storage.file_sample import count_results, sample_files
from models.storage.mark import (
    STOP_ADVICE,
    StoreMark,
    describe_store,
    has_recorded_files,
    needs_mark,
    read_mark,
    record_mark,
    write_new_mark,
)
from models.storage.store import WORKER_PATIENCE_S, Store
from models.trial.marker import DataSet
from models.trial.open_data import is_trial
from models.trial.queues import has_workers
from parsegate.cli.commands.parameters import confirm
from parsegate.cli.formatting import pluralize
from parsegate.runtime.data_folder import is_locked
from parsegate.runtime.database import existing_database


def run_accept_store(*, is_confirmed: bool) -> None:
    """Say what accepting the store costs, ask, and give it a new mark."""
    settings = read_settings()
    with existing_database(settings, DataSet.LIVE):
        check_import_finished()
        old = None if is_trial() else read_mark()
        if old is None and not needs_mark(settings):
            click.echo(
                "Nothing was changed. A trial's store is not checked, nor is SQLite's while it has used no other."
            )
            return
        store = Store(store_url(settings), spool=settings.data_dir, patience_s=WORKER_PATIENCE_S)
        if old is not None and store.exists(old.path):
            click.echo(f"Nothing was changed. {describe_store(store)} is already this installation's store.")
            click.echo("For a copy of a database, copy the store without files/*.mark, and accept that copy.")
            return
        _print_cost(store, old)
        if not is_confirmed and not confirm("Accept this store?"):
            raise click.Abort
        if _is_running(settings):
            raise BadSetting("Parsegate is running on this database. Stop every gateway, worker, clock and 'up' first.")
        _accept(store, old)
    click.echo(f"{describe_store(store)} is now this installation's store. Start every process with it.")


def _print_cost(store: Store, old: StoreMark | None) -> None:
    sample = sample_files(store)
    click.echo(f"This makes {describe_store(store)} the installation's store.")
    if not has_recorded_files():
        click.echo("Nothing is recorded yet, so nothing is lost. Any other store is refused from now on.")
        return
    if old is not None:
        click.echo(f"The earlier store was last seen in {old.location}.")
        click.echo("If it still exists, mount or copy it instead, unless this database is a copy of another.")
        click.echo(STOP_ADVICE)
    click.echo(f"The database records {pluralize(count_results(), 'result')}.")
    if sample.paths:
        click.echo(f"In a sample of {pluralize(len(sample.paths), 'file')}, this store lacks {len(sample.missing)}.")
    click.echo("  - A missing result cannot be read, and its pages may be paid for again when they are next submitted.")
    click.echo("  - A waiting job whose file is missing fails, and its document must be submitted again.")
    click.echo("  - Any other store is refused from now on, and neither deletions nor retention reach its files.")


def _is_running(settings: Settings) -> bool:
    if is_locked(settings.data_dir):
        return True
    if is_postgres() and is_in_use():
        return True
    # This command does not need RabbitMQ.
    with suppress(StoreUnavailable):
        return settings.amqp_url is not None and has_workers(settings)
    return False


def _accept(store: Store, old: StoreMark | None) -> None:
    new = write_new_mark(store)
    before = None if old is None else old.location
    with transaction():
        record_mark(new)
        record_change(
            ChangeKind.STORE_ACCEPTED, "store", initiator=OPERATOR, now=server_now(), before=before, after=new.location
        )
