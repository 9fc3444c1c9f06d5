"""Jobs that release 0.1.0 left unfinished are finished after an upgrade, and each is paid for once."""

from datetime import timedelta

import pytest

from domain.job.states import JobState
from models.db.database import close_connection, open_database
from models.migrations import migrate
from models.money import ledger_check
from models.storage.results import read_markdown
from models.tables import Attempt, Job
from tests.support.database import KINDS, database_of
from tests.support.jobs_in_flight import RELEASE, SCRIPT
from tests.support.releases import extract_release, run_on_release
from tests.support.waiting import until
from tests.support.world import world_of

STATES = {name: name for name in ("completed", "received", "reserved", "submitting", "in_doubt", "parsing", "deferred")}


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return extract_release(RELEASE, tmp_path_factory.mktemp("release"))


@pytest.mark.slow
@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_migrated_jobs_in_every_state_complete_and_are_paid_once(kind, release, simulator, tmp_path):
    with database_of(kind, tmp_path) as url:
        jobs = run_on_release(release, SCRIPT, url, tmp_path, simulator.base_url)
        assert {name: state for name, (_, state) in jobs.items()} == STATES | {"uploaded": "reserved"}
        open_database(url)
        migrate()
        with world_of(simulator, tmp_path, PARSEGATE_DAILY_BUDGET_USD="5") as world:
            assert world.stats()["jobs_created"] == 4
            until(lambda: world.stats()["jobs"]["COMPLETED"] == 4)
            world.ahead = timedelta(minutes=20)  # Past the claims of the processes that crashed.
            for name, (job_id, _) in jobs.items():
                job = world.run_until(Job.get_by_id(job_id))
                assert job.state == JobState.COMPLETED
                assert f"The {name} letter." in read_markdown(world.services.store, job).decode()
            stats = world.stats()
            assert stats["by_parsegate_job"] == {job_id: 1 for job_id, _ in jobs.values()}
            assert sum(job.cost for job in Job.select()) == stats["credits_billed"] * 1000
            assert Attempt.select().where(Attempt.settled_at.is_null()).count() == 0
            assert ledger_check.find_ledger_inconsistencies() == []
        close_connection()
