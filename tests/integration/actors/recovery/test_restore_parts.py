"""A backup of a job whose result is in several stored parts."""

import shutil

import pytest

from actors.admission.admit import admit_waiting
from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from models.jobs.records import get_job
from models.storage.result_archive import open_archive
from models.storage.results import is_intact, read_pages
from tests.support.database import KINDS, state_of
from tests.support.money import limit, pdf
from tests.support.restores import Backups, restore_backup, run_reconciliation, run_to_completion
from tests.support.world import world_of

PAGES = 8
RANGES = 4
OPTIONS = {"output_options": {"images_to_save": ["screenshot"]}}


@pytest.fixture(params=KINDS)
def copies(request, simulator, tmp_path):
    with state_of(request.param, tmp_path) as url, world_of(simulator, tmp_path) as world:
        yield Backups(world, request.param, url)


def in_three_parts(world):
    path = world.folder / "book.pdf"
    path.write_bytes(pdf(PAGES))
    limit(GLOBAL_DAY, 2)
    job = world.submit_file(path, tier="fast", options=OPTIONS, split=True)
    for pages in (2, 4, 6):
        raise_budget(world, pages)
        job = world.run_until(job, JobState.DEFERRED)
        assert job.parsed_pages == pages
    assert len(job.parts) == 3
    return job


def raise_budget(world, pages):
    """Waiting for the next day would put the clock ahead of the provider's job list."""
    limit(GLOBAL_DAY, pages)
    admit_waiting(world.services)


def finish(world):
    raise_budget(world, 100)
    run_to_completion(world)


def content_of(world, job):
    job = get_job(job.job_id)
    assert is_intact(world.services.store, job)
    with open_archive(world.services.store, job) as archive:
        files = {name: b"".join(archive.iter_artifact(name)) for name in archive.artifacts}
    return [(page["page_number"], page["text"]) for page in read_pages(world.services.store, job)["pages"]], files


@pytest.mark.parametrize("is_store_copied_late", [False, True])
def test_a_restore_keeps_every_part_and_pays_for_no_page_again(copies, is_store_copied_late):
    """The store is copied after the database. By then, the job may have merged its parts and deleted them."""
    world = copies.world
    job = in_three_parts(world)
    partial = content_of(world, job)
    with copies.of_now() as copy:
        finish(world)
        whole = content_of(world, job)
        if is_store_copied_late:
            shutil.rmtree(world.folder / "store-copy")
            shutil.copytree(world.folder / "store", world.folder / "store-copy")
        restore_backup(world, copy)
        if not is_store_copied_late:
            assert content_of(world, job) == partial
        run_reconciliation(world)
        finish(world)
        assert (get_job(job.job_id).state, get_job(job.job_id).warnings) == (JobState.COMPLETED, [])
        assert (content_of(world, job), len(whole[0])) == (whole, PAGES)
        assert world.stats()["jobs_created"] == RANGES
