"""``parsegate db restored --store-only``: remove the files of deleted documents that a backup has brought back."""

import click

from domain.errors import BadSetting
from domain.settings import Settings
from models.db.database import server_now
from models.db.startup import store_url
from models.storage.erasures import get_erasure, list_deleted_ids, remove_stored
from models.storage.guard import MarkGuard
from models.storage.mark import describe_store, read_mark
from models.storage.store import WORKER_PATIENCE_S, Store
from models.trial.marker import DataSet
from models.trial.open_data import is_trial
from parsegate.cli.commands.parameters import confirm
from parsegate.cli.commands.step_progress import show_progress
from parsegate.cli.formatting import pluralize
from parsegate.runtime.database import existing_database


def remove_deleted_again(settings: Settings, data_set: DataSet, *, is_confirmed: bool) -> None:
    """Ask, and repeat every deletion in the store."""
    with existing_database(settings, data_set):
        store = _open_own_store(settings)
        document_ids = list_deleted_ids()
        deleted = pluralize(len(document_ids), "deleted document")
        if not is_confirmed and not confirm(f"Remove the files of {deleted} from {describe_store(store)}?"):
            raise click.Abort
        found = 0
        with show_progress("Deleted documents", len(document_ids)) as advance:
            for document_id in document_ids:
                erasure = get_erasure(document_id)
                assert erasure is not None
                found += remove_stored(store, erasure.document, server_now())
                advance(1)
    click.echo(f"Checked {deleted} in {describe_store(store)}, and removed the files of {found:,}.")


def _open_own_store(settings: Settings) -> Store:
    """Raise `BadSetting` for a store without the mark: finding nothing there would prove nothing."""
    guard = MarkGuard(settings, WORKER_PATIENCE_S)
    mark = None if is_trial() else read_mark()
    if mark is not None and not guard.store.exists(mark.path):
        raise BadSetting(mark.describe_absence(guard.store))
    return Store(store_url(settings), spool=settings.data_dir, patience_s=WORKER_PATIENCE_S, guard=guard)
