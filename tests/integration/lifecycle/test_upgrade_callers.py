"""The jobs that release 0.6.0 left waiting keep the callers that it read from their correlation id and history."""

from uuid import uuid4

import pytest

from domain.job.callers import Caller, new_command_id
from gateway.dependencies import host_now
from models.db.database import database
from models.jobs.records import get_job
from models.migrations import migrate, newest, steps
from models.tables import History, Job
from tests.support.database import KINDS, state_of
from tests.support.money import create_job

pytestmark = pytest.mark.both_databases


def waiting_job(first_id, *later_ids):
    now = host_now()
    job = create_job(now)
    Job.update(correlation_id=first_id).where(Job.job_id == job.job_id).execute()
    for later_id in later_ids:
        why = f"submitted again, with the correlation id {later_id}"
        History.create(job_id=job.job_id, after=job.state, initiator="another caller", why=why, at=now)
    return job.job_id


@pytest.mark.parametrize("kind", KINDS)
def test_waiting_jobs_keep_their_callers(kind, tmp_path):
    with state_of(kind, tmp_path):
        expected = {
            waiting_job(new_command_id()): (Caller.COMMAND, None),
            waiting_job(new_command_id(), new_command_id()): (Caller.COMMAND, Caller.COMMAND),
            waiting_job(new_command_id(), uuid4(), new_command_id()): (Caller.COMMAND, Caller.OTHER),
            waiting_job(uuid4()): (None, None),
        }
        for column in ("requested_by", "joined_by"):
            database.execute_sql(f"ALTER TABLE job DROP COLUMN {column}")

        migrate([(newest() + 1, name, sql) for _, name, sql in steps() if name == "job_callers"])

        jobs = map(get_job, expected)
        assert {job.job_id: (job.requested_by, job.joined_by) for job in jobs} == expected
