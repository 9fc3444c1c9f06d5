"""The jobs that a switch to local mode took or cancelled under 0.15.0 can be bought after the upgrade."""

import pytest

from domain.job.local_switch import TAKEN_BY_LOCAL_MODE, LocalSwitch
from domain.reach import EVERYTHING
from gateway.dependencies import host_now
from models.db.database import database
from models.jobs.records import get_job
from models.jobs.unbought import list_unbought
from models.migrations import migrate, newest, steps
from models.tables import History, Job
from tests.support.database import KINDS, state_of
from tests.support.money import create_job

pytestmark = pytest.mark.both_databases
OLD_NOTE = (
    "The server was switched to local mode. An admin ends that with 'parsegate mode set real'. "
    "The job can then be retried."
)


def ended_job(state, code=None, **columns):
    now = host_now()
    job_id = create_job(now).job_id
    Job.update(state=state, reason=state, due_at=None, finished_at=now, **columns).where(Job.job_id == job_id).execute()
    History.create(job_id=job_id, after=state, initiator="admin", why="", code=code, at=now)
    return job_id


@pytest.mark.parametrize("kind", KINDS)
def test_the_switchs_jobs_are_listed_and_its_advice_is_replaced(kind, tmp_path):
    with state_of(kind, tmp_path):
        stopped = ended_job("cancelled", mode="real", message=f"cancelled by admin. {OLD_NOTE}")
        taken = ended_job("failed", TAKEN_BY_LOCAL_MODE, message="No OCR.", mode="mock", is_kept_local=True)
        chosen = ended_job("failed", message="No OCR.", mode="mock", is_kept_local=True)
        ended_job("cancelled", mode="real", message="cancelled by admin")
        database.execute_sql("ALTER TABLE job DROP COLUMN inherits_choice")
        database.execute_sql("DROP INDEX job_for_provider")

        migrate([(newest() + 1, name, sql) for _, name, sql in steps() if name == "left_by_switch"])

        assert {job.job_id for job in list_unbought(EVERYTHING, host_now(), 10)} == {stopped, taken}
        assert (get_job(taken).inherits_choice, get_job(chosen).inherits_choice) == (True, False)
        note = LocalSwitch(host_now(), "admin").cancellation().note
        assert get_job(stopped).message == f"cancelled by admin. {note}"
