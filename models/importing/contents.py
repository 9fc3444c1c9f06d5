"""Describes what a source holds, for the preview of an import."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from peewee import SQL, fn

from domain.errors import RequestRejected
from domain.job.states import FINAL
from domain.settings import Settings
from models.db.database import database
from models.importing.catalogue import find_other_tables
from models.importing.source import Source
from models.storage.sources import allowed_paths
from models.storage.store import Store
from models.tables import Attempt, Budget, Delivery, Document, Erasure, Job


@dataclass(frozen=True)
class Contents:
    """A source's live data in figures.

    Args:
        jobs: the number in each state.
        billed: millicredits, over all time.
        unread_sources: the local files that waiting jobs have yet to read, and whether the new settings allow that.
        other_tables: tables that are not Parsegate's.
    """

    jobs: Mapping[str, int]
    billed: int
    budgets: int
    pending_events: int
    pending_deletions: int
    has_trial_tokens: bool
    unread_sources: Mapping[Path, bool]
    other_tables: Sequence[str]


def read_contents(source: Source, settings: Settings, store: Store) -> Contents:
    """Describe the opened source. The settings and the store are the target's."""
    states: Any = Job.select(Job.state, fn.count(SQL("*"))).group_by(Job.state)
    return Contents(
        jobs=dict(states.tuples()),
        billed=Attempt.select(fn.sum(Attempt.billed)).scalar() or 0,
        budgets=Budget.select().count(),
        pending_events=Delivery.select().where(Delivery.due_at.is_null(False)).count(),
        pending_deletions=Erasure.select().where(Erasure.due_at.is_null(False)).count(),
        has_trial_tokens=source.was_trial_used_last(),
        unread_sources=_find_unread_sources(settings, store),
        other_tables=find_other_tables(database.connection()),
    )


def _find_unread_sources(settings: Settings, store: Store) -> dict[Path, bool]:
    is_unread = Job.state.not_in(list(FINAL)), Document.raw_sha256.is_null(), Document.source.startswith("file:")
    found = {}
    for document in Document.select(Document.source, Document.raw_path).join(Job).where(*is_unread):
        given_path = unquote(urlsplit(document.source or "").path)
        if "\0" in given_path:
            continue
        path = Path(os.path.realpath(given_path))
        try:
            allowed_paths(settings, store.folder, document.raw_path).check(path, given_path)
            found[path] = os.access(path, os.R_OK)
        except RequestRejected, OSError:
            found[path] = False
    return found
