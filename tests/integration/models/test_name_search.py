"""A search by name finds the newest jobs and the older ones alike, although SQLite checks them in different ways."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.reach import Reach
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.records import accept_submission
from tests.support.database import KINDS, make_submission, state_of

START = datetime(2026, 11, 24, tzinfo=UTC)


@pytest.mark.parametrize("kind", KINDS)
def test_a_search_finds_new_and_old_jobs_of_its_tenant(kind, tmp_path, monkeypatch):
    monkeypatch.setattr("models.jobs.listing.NEWEST_JOBS", 3)
    names = ["Invoice-1", "letter", "invoice-2", "invoice-foreign", "letter", "invoice-3"]
    with state_of(kind, tmp_path):
        for number, name in enumerate(names):
            tenant = "other" if "foreign" in name else "acme"
            now = START + timedelta(seconds=number)
            accept_submission(
                make_submission(source=f"file:///{name}.pdf", tenant=tenant), initiator="t", now=now, due_at=now
            )
        found = list_jobs(JobFilter(Reach("acme"), text="INVOICE"), 10)
    assert [job.document.filename for job in found] == ["invoice-3.pdf", "invoice-2.pdf", "Invoice-1.pdf"]
