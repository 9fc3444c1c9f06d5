"""Where Amazon S3 differs from SeaweedFS: ranges of empty objects, archived objects and Object Lock."""

from dataclasses import replace
from uuid import uuid4

import pytest

from actors.steps.erase import erase_document
from domain.errors import Permanent
from domain.job.coverage import offer_of
from domain.job.page_sets import PageSet
from domain.job.states import JobState
from domain.job.submission import Submission
from models.jobs import attempts
from models.jobs.records import get_job
from models.jobs.redo import create_retry
from models.storage import erasures
from models.storage.erasures import Removal
from models.storage.result_archive import open_archive
from models.storage.results import read_markdown, read_pages
from models.storage.store import Store
from models.tables import Job
from tests.support.database import state_of
from tests.support.provider.simulator_control import make_pdf
from tests.support.system.amazon_s3 import running_amazon_s3
from tests.support.world import world_of


@pytest.fixture
def amazon(monkeypatch):
    with running_amazon_s3() as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        yield server


@pytest.fixture
def world(simulator, amazon, tmp_path):
    # Readers of sources are cached by their root, so each test has its own.
    roots = f"{tmp_path},{amazon.url}/inbox-{amazon.server_port}"
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_SOURCE_ROOTS=roots) as built:
        built.services = replace(built.services, store=Store(amazon.url))
        yield built


def delete(world, job):
    erasures.open_erasure(
        job.document_id, initiator="me", why="requested", now=world.now(), instance="test", exchange=False
    )
    world.drain()
    erase_document(world.services, job.document_id)
    return {removal.place: removal.outcome for removal in erasures.list_removals(job.document_id)}


def retry(world, job):
    return world.run_until(create_retry(job, initiator="me", token=None, now=world.now(), due_at=world.now()))


@pytest.mark.parametrize("status", [200, 206, 416])
def test_empty_object_exists_and_can_be_read(amazon, status):
    amazon.empty_range_status = status
    store = Store(amazon.url)
    store.write_bytes("files/empty", b"")
    assert store.exists("files/empty")
    with store.open_lazily("files/empty") as opened:
        assert opened.read() == store.read("files/empty") == b""


def test_document_with_empty_markdown_is_deleted(world, amazon):
    job = world.run_until(world.submit_sample())
    amazon.objects[job.parsed_path] = b""
    assert delete(world, job)[job.parsed_path] == Removal.REMOVED
    assert amazon.objects == {}


def test_archived_document_is_deleted(world, amazon):
    job = world.run_until(world.submit_sample())
    amazon.archived.update(amazon.objects)
    assert delete(world, job)[job.document.raw_path] == Removal.REMOVED
    assert amazon.objects == {}


def test_archived_source_fails_its_job(world, amazon):
    key = f"inbox-{amazon.server_port}/a.txt"
    amazon.objects[key] = b"Some text."
    amazon.archived.add(key)
    job = world.submit(Submission.model_validate({"document_id": uuid4(), "source": f"{amazon.url}/{key}"}))
    assert (job.state, job.reason) == (JobState.FAILED, "file_archived")
    assert "Restore" in job.message
    amazon.archived.clear()
    assert retry(world, job).state == JobState.COMPLETED


@pytest.mark.parametrize("step", ["check_budget", "upload_file"])
def test_archived_original_fails_its_job_at_no_cost(world, amazon, step):
    job = world.submit_sample()
    world.handle_until(step)
    amazon.archived.update(amazon.objects)
    world.services.enqueue(step, job_id=job.job_id)
    job = world.run_until(job)
    assert (job.state, job.reason) == (JobState.FAILED, "file_archived")
    assert "missing" not in job.message
    assert world.stats()["jobs_created"] == 0


def test_archived_result_is_a_permanent_error_that_says_to_restore_it(world, amazon):
    job = world.run_until(world.submit_sample())
    amazon.archived.update(amazon.objects)
    for read in (read_markdown, read_pages, lambda *arguments: open_archive(*arguments).__enter__()):
        with pytest.raises(Permanent, match="Restore") as raised:
            read(world.services.store, job)
        assert raised.value.reason == "file_archived"


def test_retry_does_not_pay_again_for_archived_pages(world, amazon, tmp_path):
    job = world.run_until(world.submit_file(make_pdf(tmp_path / "a.pdf", ["One.", "Two.", "Three."])))
    offer = offer_of(job).only(PageSet.parse("1,3"))
    Job.update(failed_pages=[2], **offer.columns(job.options)).where(Job.job_id == job.job_id).execute()
    amazon.archived.update(amazon.objects.keys() - {job.document.raw_path})
    failed = retry(world, get_job(job.job_id))
    assert (failed.state, failed.reason) == (JobState.FAILED, "file_archived")
    amazon.archived.clear()
    assert retry(world, failed).state == JobState.COMPLETED
    paid = [attempt.target_pages for attempt in attempts.for_document(job.document_id)]
    assert paid[1:] == ["2"]


def test_duplicate_of_an_archived_result_is_parsed(world, amazon):
    world.run_until(world.submit_sample())
    amazon.archived.update(amazon.objects)
    assert world.run_until(world.submit_sample()).state == JobState.COMPLETED


def test_document_is_stored_in_a_bucket_with_object_lock(world, amazon):
    amazon.has_object_lock = True
    assert world.run_until(world.submit_sample()).state == JobState.COMPLETED
    world.services.store.write_bytes("files/empty", b"")
    assert amazon.objects["files/empty"] == b""


@pytest.mark.parametrize(
    ("calculation", "header"), [("when_required", "content-md5"), ("when_supported", "x-amz-checksum-crc32")]
)
def test_upload_has_exactly_one_checksum(amazon, monkeypatch, calculation, header):
    monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", calculation)
    Store(amazon.url).write_bytes("files/a", b"text")
    assert amazon.checksums == [[header]]
