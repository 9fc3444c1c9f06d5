"""Copies a trial's choices of local mode to the live data, so that going live uploads nothing that was kept local."""

from __future__ import annotations

from typing import Any

from peewee import DatabaseError, chunked

from domain.errors import ParsegateError
from domain.settings import Mode
from models.db.database import reading, transaction
from models.jobs.local_only import IDS_PER_QUERY, is_local_only
from models.tables import Document, Job, LocalChoice
from models.trial.databases import Databases, UnreadableTrial


def copy_local_choices(databases: Databases) -> None:
    """Give the open live data the choices that it lacks. A tag `local-only` becomes one, as after a deletion.

    They keep their times, so a copy never outweighs a later purchase.

    Raises:
        UnreadableTrial: nothing was copied.
    """
    columns = [LocalChoice.sha256, LocalChoice.tenant, LocalChoice.user_id, LocalChoice.chosen_at]
    for rows in chunked(_read_trial(databases, columns), IDS_PER_QUERY):
        with transaction():
            LocalChoice.insert_many(rows, columns).on_conflict_ignore().execute()


def _read_trial(databases: Databases, columns: list[Any]) -> list[Any]:
    """Read only columns that every trial has. Its tables are upgraded only when it is used."""
    is_local = (Job.mode == Mode.LOCAL) | is_local_only()
    jobs = Job.select(Document.raw_sha256, Job.tenant, Document.user_id, Job.created_at).join(Document)
    jobs = jobs.where(is_local, Document.raw_sha256.is_null(False)).order_by(Job.created_at.desc())
    source = databases.connect_to_trial()
    try:
        with reading(), source.atomic():
            rows = list(jobs.tuples().execute(source))
            if source.table_exists("local_choice"):
                rows += LocalChoice.select(*columns).tuples().execute(source)
    except (ParsegateError, DatabaseError) as error:
        raise UnreadableTrial(f"The trial's choices of local mode could not be read: {error}") from error
    finally:
        source.close()
    return rows
