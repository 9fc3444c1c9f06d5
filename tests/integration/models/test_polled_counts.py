"""The counts that the dashboard polls do not read every job. `test_query_plans.py` checks that for PostgreSQL."""

from datetime import timedelta

import pytest

from domain.job.local_switch import TAKEN_BY_LOCAL_MODE
from domain.reach import EVERYTHING, Reach
from gateway.dependencies import host_now
from models.db.database import database, transaction
from models.jobs.local_switch import count_exempt_jobs
from models.jobs.unbought import count_unbought, list_unbought
from models.tables import History, Job
from tests.support.database import state_of
from tests.support.money import create_job

MORE_JOBS = 300


def add_completed_jobs(number, now):
    with transaction():
        jobs = [create_job(now, user_id="ada") for _ in range(number)]
        completed = Job.update(state="completed", provenance="real", parsed_sha256="0", due_at=None, finished_at=now)
        completed.where(Job.job_id.in_([job.job_id for job in jobs])).execute()
    return jobs


def count_steps(action):
    """How many instructions SQLite runs for an action."""
    steps = []
    database.connection().set_progress_handler(lambda: steps.append(None), 1)
    action()
    database.connection().set_progress_handler(None, 1)
    return len(steps)


@pytest.mark.parametrize("viewer", ["admin", "tenant", "user"])
def test_the_work_for_a_switchs_jobs_does_not_grow_with_the_other_jobs(tmp_path, viewer):
    def poll():
        assert count_unbought(reach, now, 100) == len(list_unbought(reach, now, 100)) == 1
        assert count_exempt_jobs(reach, now - timedelta(days=1)) == 0

    with state_of("sqlite", tmp_path):
        now = host_now()
        [taken] = add_completed_jobs(1, now)
        Job.update(provenance="mock", is_kept_local=True).execute()
        History.create(job_id=taken.job_id, after="ingesting", initiator="-", why="", code=TAKEN_BY_LOCAL_MODE, at=now)
        reaches = {"admin": EVERYTHING, "tenant": Reach("default"), "user": Reach("default", taken.document.user_id)}
        reach = reaches[viewer]
        before = count_steps(poll)

        add_completed_jobs(MORE_JOBS, now)

        assert count_steps(poll) < before + MORE_JOBS
