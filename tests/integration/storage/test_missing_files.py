"""Downloads resume and finish in the background when results are kept in an object store."""

from domain.job.states import JobState
from models.jobs.records import get_job
from models.storage.results import is_intact
from tests.support.provider.scenarios import advance


def test_missing_files_reach_the_object_store(world, s3):
    world.faults(download_truncated=1, download_fails=0.3)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.wait_for_provider_completion()
    advance(world, seconds=3)
    assert any(".downloads-" in path for path in s3.files())
    job = world.run_until(job)
    assert len(job.warnings) == 1
    world.faults(download_truncated=0, download_fails=0)
    advance(world, seconds=6)
    job = get_job(job.job_id)
    assert (job.warnings, is_intact(world.services.store, job)) == ([], True)
    assert [path for path in s3.files() if "staging" in path] == []
