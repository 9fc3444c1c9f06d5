"""Copies a trial's choices of local mode to the live data, so that going live uploads nothing that was kept local."""

from collections.abc import Iterator
from itertools import batched
from operator import itemgetter
from typing import Any

from peewee import EXCLUDED, Database, DatabaseError

from domain.errors import ParsegateError
from domain.settings import Mode
from models.db.database import reading, transaction
from models.jobs.choice_histories import source_key
from models.jobs.local_only import IDS_PER_QUERY, is_local_only
from models.tables import Document, Job, LocalChoice
from models.trial.databases import Databases, UnreadableTrial


def copy_local_choices(databases: Databases) -> None:
    """Give the open live data the choices that it lacks. A tag `local-only` becomes one, as after a deletion.

    They keep their times, so a copy never outweighs a later purchase or end.

    Raises:
        UnreadableTrial: nothing was copied.
    """
    columns = [LocalChoice.sha256, LocalChoice.tenant, LocalChoice.user_id, LocalChoice.chosen_at]
    oldest_first = sorted(_read_trial(databases, columns), key=itemgetter(-1))
    newest = {row[:-1]: row for row in oldest_first}
    is_later = EXCLUDED.chosen_at > LocalChoice.chosen_at
    for rows in batched(newest.values(), IDS_PER_QUERY, strict=False):
        insert = LocalChoice.insert_many(rows, columns)
        with transaction():
            insert.on_conflict(conflict_target=columns[:-1], preserve=columns[-1:], where=is_later).execute()


def _read_trial(databases: Databases, columns: list[Any]) -> list[Any]:
    """Its tables are upgraded only when it is used, so it may lack the newer ones, and their newer columns."""
    source = databases.connect_to_trial()
    try:
        with reading(), source.atomic():
            rows = list(_choices_of_jobs(source))
            if source.table_exists("local_choice"):
                rows += LocalChoice.select(*columns).tuples().execute(source)
    except (ParsegateError, DatabaseError) as error:
        raise UnreadableTrial(f"The trial's choices of local mode could not be read: {error}") from error
    finally:
        source.close()
    return rows


def _choices_of_jobs(source: Database) -> Iterator[tuple[Any, ...]]:
    """Yield a row of `LocalChoice` for each local job's bytes and for its URL."""
    jobs = Job.select(Document.raw_sha256, Document.source, Job.tenant, Document.user_id, Job.created_at).join(Document)
    jobs = jobs.where((Job.mode == Mode.LOCAL) | is_local_only())
    if any(column.name == "has_automatic_tag" for column in source.get_columns("document")):
        jobs = jobs.where(~Document.has_automatic_tag)
    for sha256, url, *rest in jobs.tuples().execute(source):
        if sha256 is not None:
            yield sha256, *rest
        if url is not None:
            yield source_key(url), *rest
