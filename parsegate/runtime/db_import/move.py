"""Carries out an import, in an order that never lets both installations pay.

The source can start until it is marked, and the target has no data until it commits. The mark comes first, so a kill
between the two leaves neither able to start. The claim then lets the same command finish, in this target only.
"""

import sqlite3
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, replace
from uuid import uuid4

from domain.config.sources import URL_FILE, moved_note
from domain.errors import ParsegateError
from models.db.moved import MovedMark, read_moved_mark, write_moved_mark
from models.importing import target
from models.importing.files import copy_files
from models.importing.retries import with_retries
from models.importing.rows import RowCopy
from models.importing.target import Claim
from models.migrations import migrate
from models.storage.mark import describe_store, record_mark, write_new_mark
from parsegate.runtime.data_folder import write_private
from parsegate.runtime.db_import.admin_token import carry_over_admin_token
from parsegate.runtime.db_import.keys import copy_secret_key
from parsegate.runtime.db_import.plan import Plan, check_target, check_target_is_stopped

ShowProgress = Callable[[str, int], AbstractContextManager[Callable[[int], None]]]
"""Takes a step's name and total, and yields the function that advances it."""


@dataclass(frozen=True)
class Moved:
    """The outcome of an import. For `repaired`, see `RowCopy`. `added_token` is the name of a new admin token."""

    rows: int
    repaired: Mapping[str, int]
    added_token: str | None


def move(plan: Plan, show_progress: ShowProgress) -> Moved:
    """Move the installation. Call it inside `planned_import`."""
    plan.store.check()
    migrate()
    instance = plan.source.upgrade(plan.settings)
    claim = _claim_target(plan, instance)
    try:
        # A process may have started while the operator read the preview. Now the claim keeps new ones out.
        check_target_is_stopped(plan.source, plan.settings)
        file_count, _ = plan.files.measure()
        if file_count:
            with show_progress("Copying files", file_count) as advance:
                copy_files(plan.files, plan.store, advance)
        return _move_rows(plan, claim, show_progress)
    except BaseException:
        with suppress(ParsegateError):
            _release_unless_marked(plan, claim)
        raise


def _claim_target(plan: Plan, instance: str) -> Claim:
    with target.importing():
        claim = check_target(instance, plan.mark) or Claim(uuid4().hex, instance, str(plan.source.folder))
        target.write_claim(claim)
    return claim


def _move_rows(plan: Plan, claim: Claim, show_progress: ShowProgress) -> Moved:
    # The old store has every result too, so only a new mark tells the two apart.
    store_mark = with_retries(plan.store, lambda: write_new_mark(plan.store))
    with plan.source.frozen() as old, target.importing() as new:
        # A copy of the same folder may have been imported meanwhile.
        check_target(claim.instance, mark=None)
        rows = RowCopy(old, new)
        count = rows.count()
        with show_progress("Copying rows", count) as advance:
            rows.copy(advance)
        rows.compare()
        record_mark(store_mark)
        copy_secret_key(plan.source.folder, plan.settings)
        added_token = carry_over_admin_token(plan.source.folder, plan.settings.data_dir)
        _remove_stale_urls(plan)
        target.write_claim(replace(claim, is_complete=True, store=describe_store(plan.store)))
        _mark_source(old, MovedMark(claim.import_id, plan.address))
        write_private(moved_note(plan.source.file), plan.address)
    return Moved(count, rows.repaired, added_token)


def _remove_stale_urls(plan: Plan) -> None:
    """Keep the commands from calling the port of an `up` that has stopped."""
    for folder in (plan.source.folder, plan.settings.data_dir):
        # The file may be missing, or the new data directory read-only.
        with suppress(OSError):
            (folder / URL_FILE).unlink()


def _mark_source(connection: sqlite3.Connection, mark: MovedMark) -> None:
    """From here on, only finishing the import makes the data usable again."""
    write_moved_mark(connection, mark)
    connection.commit()


def _release_unless_marked(plan: Plan, claim: Claim) -> None:
    with plan.source.opened():
        mark = read_moved_mark()
    if mark is None:
        target.release_claim(claim)
