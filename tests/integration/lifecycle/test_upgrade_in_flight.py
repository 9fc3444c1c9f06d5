"""Jobs that release 0.1.0 left unfinished are finished after an upgrade, and each is paid for once."""

import json
import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

import pytest

from domain.job.states import JobState
from models.db.database import close_connection, open_database
from models.migrations import migrate
from models.money import ledger_check
from models.storage.results import read_markdown
from models.tables import Attempt, Job
from tests.support.database import KINDS, database_of
from tests.support.system.servers import ROOT
from tests.support.waiting import until
from tests.support.world import world_of

RELEASE = "7d5b0fb"
STATES = {name: name for name in ("completed", "received", "reserved", "submitting", "in_doubt", "parsing", "deferred")}


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    archive = subprocess.run(["git", "archive", RELEASE], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.fail(f"This test needs commit {RELEASE}. In a shallow clone, run `git fetch --unshallow`.")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


def write_with(release, *arguments):
    script = Path(__file__).with_name("written_by_release.py")
    environment = os.environ | {"PYTHONPATH": f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"}
    done = subprocess.run([sys.executable, script, *arguments], env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout.splitlines()[-1])


@pytest.mark.parametrize("kind", KINDS)
def test_migrated_jobs_in_every_state_complete_and_are_paid_once(kind, release, simulator, tmp_path):
    with database_of(kind, tmp_path) as url:
        jobs = write_with(release, url, tmp_path, simulator.base_url)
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
