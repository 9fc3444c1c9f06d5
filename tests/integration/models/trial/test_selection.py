"""Choosing between trial and live data, also in databases of earlier releases and after a crash."""

import pytest

from domain.errors import BadSetting, RequestRejected, StoreUnavailable
from domain.job.states import JobState
from models.admin.tokens import TokenScope, create_token, find_bearer
from models.jobs.records import get_job
from models.jobs.redo import create_retry
from models.money.ledger_check import find_ledger_inconsistencies
from models.storage.sources import allowed_paths
from models.tables import Attempt, Job
from models.trial.marker import DataSet
from models.trial.open_data import is_simulated, is_trial
from models.trial.selection import Provider
from tests.support.data_sets import LIVE, SIMULATOR_KEY_ID, TRIAL, Installation, job_ids
from tests.support.database import state_of
from tests.support.provider.simulator_control import make_pdf
from tests.support.world import world_of


@pytest.fixture(params=["sqlite", "postgresql"])
def site(request, simulator, tmp_path):
    with state_of(request.param, tmp_path) as url, world_of(simulator, tmp_path) as world:
        yield Installation(world, url)


def test_a_released_trial_moves_aside_with_its_files_and_tokens(site):
    site.write_simulated_since()
    token = create_token("ours", TokenScope.READ, now=site.world.now())
    done, waiting = site.parse(simulated=True), site.world.submit_sample()
    assert site.read(DataSet.LIVE) is DataSet.TRIAL

    site.start(LIVE)
    assert (is_trial(), job_ids(), site.has_file(done.parsed_path)) == (False, set(), False)
    assert find_bearer(token, site.world.now()) is not None

    site.start(TRIAL)
    assert (is_trial(), job_ids(), site.has_file(done.parsed_path)) == (True, {done.job_id, waiting.job_id}, True)
    assert find_ledger_inconsistencies() == []


def test_released_jobs_that_cannot_be_told_apart_are_live(site):
    jobs = {site.parse(simulated=True).job_id, site.world.submit_sample().job_id}
    site.start(TRIAL)
    assert job_ids() == set()
    site.start(LIVE)
    assert job_ids() == jobs


def test_released_jobs_of_a_separate_simulator_stay_with_it(site):
    job = site.parse()
    site.start(Provider(DataSet.TRIAL, site.settings.base_url))
    assert (is_trial(), job_ids()) == (True, {job.job_id})


def test_a_trials_jobs_among_released_live_ones_are_marked_and_never_paid_for(site):
    paid, live_waiting = site.parse(), site.world.submit_sample()
    site.world.queue.clear()
    site.write_simulated_since()
    trial_waiting = site.world.submit_sample()
    site.start(LIVE)
    jobs = [get_job(job.job_id) for job in (paid, live_waiting, trial_waiting)]
    assert [(job.state, is_simulated(job)) for job in jobs] == [
        (JobState.COMPLETED, False),
        (JobState.RECEIVED, False),
        (JobState.CANCELLED, True),
    ]


def test_a_record_of_simulated_starts_is_ignored_if_workers_have_paid_since(site):
    site.write_simulated_since()
    site.parse()
    waiting = site.world.submit_sample()
    site.start(LIVE)
    assert get_job(waiting.job_id).state == JobState.RECEIVED


def test_the_next_start_completes_an_interrupted_move(site):
    site.start(TRIAL)
    job = site.parse()
    obstacle = site.world.folder / "store" / "trial"
    obstacle.write_text("not a folder")
    with pytest.raises(StoreUnavailable):
        site.start(LIVE)
    obstacle.unlink()
    site.start(TRIAL)
    assert (job_ids(), site.has_file(job.parsed_path)) == ({job.job_id}, True)
    site.start(LIVE)
    assert (job_ids(), site.has_file(job.parsed_path)) == (set(), False)


def test_live_work_cannot_name_the_trials_files_as_sources(site):
    site.start(TRIAL)
    job = site.parse()
    site.start(LIVE)
    folder = site.world.folder
    allowed = allowed_paths(site.settings, folder / "store", job.document.raw_path)
    for path in (folder / "store" / "trial" / job.parsed_path, folder / "parsegate.trial.db"):
        with pytest.raises(RequestRejected):
            allowed.check(path, str(path))


def test_asking_for_a_trial_that_does_not_exist_is_an_error(site):
    site.start(LIVE)
    with pytest.raises(BadSetting):
        site.read(DataSet.TRIAL)


def test_a_live_retry_takes_no_pages_from_a_released_trial_job(site):
    site.parse()
    site.write_simulated_since()
    path = site.world.folder / "three.pdf"
    make_pdf(path, ["one", "two", "three"])
    job = site.world.run_until(site.world.submit_file(path))
    Attempt.update(key_id=SIMULATOR_KEY_ID).where(Attempt.job == job.job_id).execute()
    Job.update(failed_pages=[2]).where(Job.job_id == job.job_id).execute()
    site.start(LIVE)
    now = site.world.now()
    retry = site.world.run_until(create_retry(get_job(job.job_id), initiator="test", token=None, now=now, due_at=now))
    assert (retry.state, is_simulated(retry)) == (JobState.COMPLETED, False)
    assert [attempt.target_pages for attempt in Attempt.select().where(Attempt.job == retry.job_id)] == ["1-3"]
