"""Callback URLs are part of index keys, and PostgreSQL limits an index row to 2,704 bytes."""

import random
import string
from collections.abc import Iterator
from pathlib import Path

import pytest
from peewee import OperationalError
from pydantic import ValidationError

from domain.job.submission import MAX_CALLBACK_BYTES
from gateway.dependencies import host_now
from models.db.database import transaction
from models.jobs import records
from models.outbox import deliveries, endpoints
from models.outbox.deliveries import EventSubject
from models.tables import Job
from tests.support.database import KINDS, make_submission, state_of


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path):
        yield str(request.param)


def url_of(size: int) -> str:
    """Return an incompressible URL of this length."""
    letters = random.Random(7).choices(string.ascii_letters + string.digits, k=size)
    return f"https://example.org/{''.join(letters)}"[:size]


def received(**fields: str) -> Job:
    return records.accept_submission(make_submission(**fields), initiator="test", now=host_now(), due_at=host_now()).job


@pytest.mark.usefixtures("kind")
def test_the_longest_callback_url_fits_every_index() -> None:
    url, tenant = url_of(MAX_CALLBACK_BYTES), "t" * 255
    job = received(callback_url=url)
    assert (
        len(deliveries.add_deliveries(EventSubject(tenant, job.job_id), "document.parsed", {url: "{}"}, host_now()))
        == 1
    )
    with transaction():
        endpoints.record_failure(tenant, url, "answered 500", host_now())
    assert endpoints.find_failing(tenant, url) is not None


@pytest.mark.parametrize("url", [url_of(MAX_CALLBACK_BYTES + 1), "https://example.org/" + "\u00e4" * 1000])
def test_longer_callback_url_is_rejected_at_submission(url: str) -> None:
    with pytest.raises(ValidationError, match=r"2,?000"):
        make_submission(callback_url=url)


def test_oversized_index_row_is_not_treated_as_an_outage(kind: str) -> None:
    about, bodies = EventSubject("t", received().job_id), {url_of(4000): "{}"}
    if kind == "sqlite":
        assert deliveries.add_deliveries(about, "document.parsed", bodies, host_now()), "SQLite has no such limit"
        return
    with pytest.raises(OperationalError, match="index row size"):
        deliveries.add_deliveries(about, "document.parsed", bodies, host_now())
