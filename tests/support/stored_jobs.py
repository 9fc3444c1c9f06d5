"""Creates and fails jobs directly in the database, for the tests of routes."""

from typing import Any
from uuid import UUID

from domain.errors import RequestRejected
from gateway.dependencies import host_now
from models.db.database import transaction
from models.jobs import records
from models.jobs.records import StoredFile
from tests.support import arrange
from tests.support.database import make_submission


def submit_job(content: StoredFile | None = None, **fields: Any) -> str:
    now = host_now()
    accepted = records.accept_submission(
        make_submission(**fields), initiator="test", now=now, due_at=now, content=content
    )
    return str(accepted.job.job_id)


def fail_job(job_id: str) -> None:
    with transaction():
        assert arrange.fail(records.get_job(UUID(job_id)), RequestRejected("no"), initiator="t", now=host_now())
