"""A corrected upload on S3."""

import pytest

from domain.job.states import JobState
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.storage.placement import has_pending_writes
from tests.support.gateway_harness import RecordingPublisher, running_gateway, uuid_of
from tests.support.interrupted_uploads import around_upload, delete
from tests.support.money import pdf

BROKEN = b"%PDF-1.4 and no more"


@pytest.fixture
def upload(world):
    publisher = RecordingPublisher(enqueued=world.queue)
    with running_gateway(world.folder, store=world.services.store, publisher=lambda _: publisher) as gateway:
        gateway.http.headers["Authorization"] = f"Bearer {gateway.token(TokenScope.SUBMIT)}"

        def post(content):
            response = gateway.http.post("/v1/documents", files={"file": ("a.pdf", content)}, data={"document_id": "a"})
            return get_job(uuid_of(response.json()["job_id"])) if response.is_success else response.status_code

        yield post


def test_a_corrected_upload_takes_the_place_of_the_old_file(world, s3, upload, monkeypatch):
    world.run_until(upload(BROKEN), JobState.FAILED)
    content = pdf(2)
    around_upload(world, monkeypatch, ".upload")
    job = world.run_until(upload(content), JobState.COMPLETED)
    assert [path for path in s3.files() if "/parsed/" not in path] == [job.document.raw_path]
    assert (world.services.store.read(job.document.raw_path), has_pending_writes(job.document_id)) == (content, False)


def test_an_upload_that_loses_to_another_correction_leaves_no_file(world, s3, upload, monkeypatch):
    job = world.run_until(upload(BROKEN), JobState.FAILED)
    around_upload(world, monkeypatch, ".upload", before=lambda: upload(pdf(1)))
    assert upload(pdf(2)) == 409
    assert sorted(path.rpartition(".")[2] for path in s3.files()) == ["pdf", "upload"]
    delete(world, job)
    assert s3.files() == []
