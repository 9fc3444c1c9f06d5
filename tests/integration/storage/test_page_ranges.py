"""A result that grows range by range on S3."""

from datetime import timedelta

import pytest

from actors.scheduler.loop import sweep
from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from models.jobs.records import get_job
from models.storage.result_archive import open_archive
from models.storage.results import is_intact, read_pages
from tests.support.interrupted_uploads import Crash, around_upload, crash, delete, expire_claims
from tests.support.money import limit, pdf


def split_job(world):
    """Five pages with screenshots, of which a day's budget covers two."""
    limit(GLOBAL_DAY, 6)
    path = world.folder / "book.pdf"
    path.write_bytes(pdf(5))
    options = {"output_options": {"images_to_save": ["screenshot"]}}
    return world.run_until(world.submit_file(path, split=True, options=options), JobState.DEFERRED)


def next_day(world, job, state):
    world.ahead += timedelta(days=1)
    sweep(world.services)
    world.run_until(job, JobState.PARSING)
    return world.run_until(job, state)


def test_a_crash_while_a_range_is_stored_loses_no_page_and_leaves_no_part(world, s3, monkeypatch):
    job, store = split_job(world), world.services.store
    around_upload(world, monkeypatch, ".md", after=crash)
    with pytest.raises(Crash):
        next_day(world, job, JobState.DEFERRED)
    assert is_intact(store, job)
    expire_claims()
    assert world.run_until(job, JobState.DEFERRED).parsed_pages == 4
    in_two_parts = get_job(job.job_id)
    assert is_intact(store, in_two_parts)
    with open_archive(store, in_two_parts) as archive:
        assert all(b"".join(archive.iter_artifact(f"page_{number}.png")) for number in range(1, 5))
    job = next_day(world, job, JobState.COMPLETED)
    assert [page["page_number"] for page in read_pages(store, job)["pages"]] == [1, 2, 3, 4, 5]
    with open_archive(store, job) as archive:
        assert sum(artifact.kind == "image" for artifact in archive.artifacts.values()) == 5
    assert (world.stats()["credits_billed"], [path for path in s3.files() if "/parts/" in path]) == (15, [])


def test_deleting_a_partly_parsed_document_leaves_no_file(world, s3):
    job = split_job(world)
    job = next_day(world, job, JobState.DEFERRED)
    assert sum("/parts/" in path for path in s3.files()) == 6
    delete(world, job)
    assert s3.files() == []
