"""Prepared queries return the same rows as Peewee's own, on both databases."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
from peewee import JOIN

from models.db.compiled_queries import Prepared
from models.db.database import reading
from models.jobs import records
from models.tables import Document, History, Job
from tests.support.database import KINDS, make_submission, state_of

NOW = datetime(2026, 11, 24, 12, 0, 0, 123456, tzinfo=UTC)
QUERIES: dict[str, Callable[[Any], Any]] = {
    "a model": lambda job_id: Job.select().where(Job.job_id == job_id),
    "with what it refers to": lambda job_id: Job.select(Job, Document).join(Document).where(Job.job_id == job_id),
    "some columns": lambda job_id: Job.select(Job.tier, Document.filename).join(Document).where(Job.job_id == job_id),
    "without its key": lambda job_id: Job.select(Job, Document.filename).join(Document).where(Job.job_id == job_id),
    "perhaps nothing": lambda job_id: (
        Job.select(Job, Document)
        .join(Document, JOIN.LEFT_OUTER, on=(Job.document == Document.document_id) & (Document.tenant == "nobody"))
        .where(Job.job_id == job_id)
    ),
    "of another one only": lambda job_id: Job.select(Document.filename).join(Document).where(Job.job_id == job_id),
    "joined, and not asked for": lambda job_id: Job.select(Job.tier).join(Document).where(Job.job_id == job_id),
    "the other way": lambda job_id: Document.select(Document, Job).join(Job).where(Job.job_id == job_id),
    "calculated": lambda job_id: Job.select(Job, (Job.tries + 1).alias("more")).where(Job.job_id == job_id),
    "an alias": lambda job_id: (lambda alias: alias.select(alias.tier).where(alias.job_id == job_id))(Job.alias()),
    "tuples": lambda job_id: Job.select(Job.job_id, Job.due_at, Job.tags).where(Job.job_id == job_id).tuples(),
}


@pytest.fixture(params=KINDS)
def job_id(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[UUID]:
    with state_of(request.param, tmp_path):
        yield records.accept_submission(
            make_submission(tags=("a", "b")), initiator="test", now=NOW, due_at=NOW
        ).job.job_id


def row_contents(row: Any) -> Any:
    """Return a row's type, fields and related rows in comparable form."""
    if row is None or isinstance(row, tuple):
        return row
    return type(row), vars(row) | {"__rel__": {name: row_contents(other) for name, other in row.__rel__.items()}}


@pytest.mark.parametrize("name", QUERIES)
def test_prepared_query_returns_the_same_rows_as_peewee(job_id: UUID, name: str) -> None:
    make = QUERIES[name]
    prepared: Prepared[Any] = Prepared(make, Job.job_id)
    with reading():
        assert [row_contents(row) for row in prepared.rows(job_id)] == [row_contents(row) for row in make(job_id)]


def test_prepared_query_can_run_while_another_is_iterated(job_id: UUID) -> None:
    with reading():
        for _ in range(3):
            History.create(job_id=job_id, after="received", initiator="test", why="", at=NOW)
        seen = [records.get_job(row.job_id) for row in History.select().iterator()]
    assert [job.job_id for job in seen] == [job_id] * 4
