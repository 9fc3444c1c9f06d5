"""Looking up a message's correlation id and tenant, on both databases."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final
from uuid import uuid4

import pytest

from models.db.database import close_connection, open_database
from models.jobs import records
from models.jobs.correlation import labels_of
from models.outbox.deliveries import EventSubject, add_deliveries
from tests.support.database import KINDS, make_submission, state_of

NOON: Final = datetime(2026, 11, 24, 12, tzinfo=UTC)


@pytest.fixture(params=KINDS)
def _state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[None]:
    with state_of(request.param, tmp_path):
        yield


@pytest.mark.usefixtures("_state")
def test_a_message_is_about_a_job_or_an_event_of_one() -> None:
    one, other = (
        records.accept_submission(make_submission(), initiator="test", now=NOON, due_at=NOON).job for _ in range(2)
    )
    assert one.correlation_id != other.correlation_id
    for job in (one, other):
        (delivery,) = add_deliveries(EventSubject(job.tenant, job.job_id), "document.parsed", {"events": "{}"}, NOON)
        labels = {"correlation_id": str(job.correlation_id), "tenant": job.tenant}
        assert labels_of({"job_id": str(job.job_id)}) == labels
        assert labels_of({"delivery_id": str(delivery)}) == labels
    (of_none,) = add_deliveries(EventSubject(), "budget.exhausted", {"events": "{}"}, NOON)
    for kwargs in (
        {"delivery_id": of_none},
        {"job_id": uuid4()},
        {"delivery_id": uuid4()},
        {"document_id": uuid4()},
        {},
    ):
        assert labels_of({name: str(value) for name, value in kwargs.items()}) == {}


def test_labels_are_empty_when_the_database_is_unavailable(tmp_path: Path) -> None:
    open_database("postgresql://nobody@127.0.0.1:1/nothing")
    try:
        assert labels_of({"job_id": str(uuid4())}) == {}
    finally:
        close_connection()
