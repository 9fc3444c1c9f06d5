"""Documents submitted as s3:// URLs. The world's store is itself a source root."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest

from actors.steps.submit import MAX_FETCH_TRIES, fetch_source
from domain.errors import BadSetting, RequestRejected
from domain.job.states import JobState
from domain.job.submission import Submission, raw_path
from domain.settings import read_settings
from models.jobs.snapshot import get_snapshot
from models.storage.source_roots import locate
from tests.support.system.object_store import BUCKET

ROOTS = {"PARSEGATE_SOURCE_ROOTS": "s3://shared/inbox, s3://ours/", "PARSEGATE_RESULTS_URL": "s3://ours/store/"}


def submit(world, source, **fields):
    return world.submit(Submission.model_validate({"document_id": str(uuid4()), "source": source, **fields}))


def test_object_under_a_root_is_parsed(world, s3):
    s3.write("inbox/é a+b%20.txt", b"Some text.")
    job = world.run_until(submit(world, f"{s3.url}/inbox/é a+b%20.txt"))
    assert (job.state, s3.read(job.document.raw_path)) == (JobState.COMPLETED, b"Some text.")


def test_missing_object_fails_the_job(world, s3):
    assert submit(world, f"{s3.url}/inbox/a.txt").reason == "source_missing"


def test_forbidden_object_fails_the_job(world, s3):
    settings = world.services.settings.model_copy(update={"source_roots": (f"s3://{BUCKET}",)})
    world.services = replace(world.services, settings=settings)
    assert submit(world, f"s3://{BUCKET}/ready").reason == "source_refused"


def test_only_the_documents_own_file_in_the_store_can_be_read(world, s3):
    other = world.submit_sample(tenant="other")
    assert submit(world, f"{s3.url}/{other.document.raw_path}").reason == "source_refused"
    user_id, document_id = uuid4(), uuid4()
    s3.write(own := raw_path(user_id, document_id, "a.txt"), b"Some text.")
    job = submit(world, f"{s3.url}/{own}", user_id=str(user_id), document_id=str(document_id))
    assert world.run_until(job).state == JobState.COMPLETED


def test_outage_of_the_source_uses_no_retries(world, s3):
    s3.write("inbox/a.txt", b"Some text.")
    s3.proxy.cut()
    job = submit(world, f"{s3.url}/inbox/a.txt")
    for _ in range(MAX_FETCH_TRIES):
        fetch_source(world.services, get_snapshot(job.job_id))
    s3.proxy.resume()
    world.ahead += timedelta(minutes=1)
    assert world.run_until(job).state == JobState.COMPLETED


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("s3://shared/inbox/a/b..pdf", ("s3://shared/inbox", "a/b..pdf")),
        ("S3://ours/store-2/files/a.pdf", ("s3://ours/", "store-2/files/a.pdf")),
        ("s3://ours/store/files/own.pdf", ("s3://ours/", "store/files/own.pdf")),
    ],
)
def test_source_under_a_root_is_allowed(source, expected):
    assert locate(source, read_settings(ROOTS, None), "files/own.pdf") == expected


@pytest.mark.parametrize(
    "source",
    [
        *("s3://shared/inbox-2/a.pdf", "s3://shared/inbox", "s3://shared/inbox/", "s3://shared-2/inbox/a.pdf"),
        *("s3://shared/inbox/../a.pdf", "s3://shared/inbox/%2e%2e/a.pdf", "s3://shared/inbox/..\\a.pdf"),
        *("s3://ours/store/files/a.pdf", "s3://ours/store/staging/a", "s3://ours/store/files/own.pdf.md"),
        *("s3://ours//store/files/a.pdf", "s3://ours/store/./files/a.pdf", "s3://ours/store/files%2Fa.pdf"),
        *("s3://key@ours/a.pdf", "s3://ours", "s3://", "s3://ours/a\n.pdf", f"s3://ours/{'a' * 1025}"),
    ],
)
def test_source_outside_the_roots_or_in_the_store_is_refused(source):
    with pytest.raises(RequestRejected) as refusal:
        locate(source, read_settings(ROOTS, None), "files/own.pdf")
    assert refusal.value.reason == "source_refused"


@pytest.mark.parametrize("root", ["s3://", "s3:///inbox", "s3://bucket/../inbox", "s3://bucket//inbox", "gs://bucket"])
def test_malformed_root_is_a_bad_setting(root):
    with pytest.raises(BadSetting, match="PARSEGATE_SOURCE_ROOTS"):
        read_settings({"PARSEGATE_SOURCE_ROOTS": root}, None)
