"""The provider gets file names and options in a form that it takes, whatever form the user gave them."""

import re

import pytest

from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.provider.proxy import FILES
from tests.support.provider.scenarios import is_create, submit, world_with_hooks

MINUTES = (sample_path(SAMPLES[0]).parent / "minutes.docx").read_bytes()


@pytest.fixture
def world(hooks, simulator, tmp_path):
    with world_with_hooks(hooks, simulator, tmp_path) as built:
        yield built


@pytest.fixture
def calls(hooks):
    hooks.on_request = (recorded := []).append
    return recorded


def sent_options(world, calls, options):
    job = world.run_until(submit(world, options=options))
    assert (job.state, job.options) == ("completed", options)
    (create,) = filter(is_create, calls)
    return create.request_json


@pytest.mark.parametrize(
    ("name", "content", "uploaded_as"),
    [
        ("minutes", MINUTES, "minutes.docx"),
        ("Report v1.2", MINUTES, "Report v1.2.docx"),
        ("download.bin", MINUTES, "download.bin.docx"),
        ("notes", b"Some notes.", "notes.txt"),
        ("Minutes.DOCX", MINUTES, "Minutes.DOCX"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_file_is_uploaded_under_the_extension_of_its_type(world, calls, name, content, uploaded_as):
    path = world.folder / name
    path.write_bytes(content)
    job = world.run_until(world.submit_file(path))
    (upload,) = (call for call in calls if (call.method, call.path) == ("POST", FILES))
    assert re.search(rb'filename="(.*?)"', upload.sent)[1].decode() == uploaded_as
    assert (job.state, job.document.filename) == ("completed", name)


def test_limits_of_zero_are_sent_as_the_smallest_values_that_the_provider_takes(world, calls):
    control = {
        "job_failure_conditions": {"allowed_page_failure_ratio": 0},
        "timeouts": {"base_in_seconds": 60, "extra_time_per_page_in_seconds": 0},
    }
    sent = sent_options(world, calls, {"processing_control": control})["processing_control"]
    assert sent["timeouts"] == {"base_in_seconds": 60, "extra_time_per_page_in_seconds": 1}
    assert 0 < sent["job_failure_conditions"]["allowed_page_failure_ratio"] < 1 / 10_000


@pytest.mark.parametrize("off", [False, "default", None])
def test_features_that_are_switched_off_are_not_sent(world, calls, off):
    features = dict.fromkeys(("forms", "extract_layout", "specialized_chart_parsing"), off)
    processing = features | {"auto_mode_configuration": [{"parsing_conf": features}]}
    sent = sent_options(world, calls, {"processing_options": processing})
    assert sent["processing_options"] == {"auto_mode_configuration": [{"parsing_conf": {}}]}


def test_values_are_sent_in_their_proper_types(world, calls):
    options = {
        "disable_cache": "no",
        "crop_box": {"top": "0.5"},
        "output_options": {"save_output_pdf": 0},
        "version": 0,
    }
    sent = sent_options(world, calls, options | {"version": 0})
    assert (sent["crop_box"], sent["version"]) == ({"top": 0.5}, "latest")
    assert sent["disable_cache"] is sent["output_options"]["save_output_pdf"] is False


@pytest.mark.parametrize("recovers", [True, False])
def test_an_expired_job_is_sent_once_more(world, hooks, recovers):
    def recover(call):
        if is_create(call) and recovers:
            world.faults(job_expires=0)

    world.faults(job_expires=1)
    hooks.on_response = recover
    job = world.run_until(submit(world))
    assert (job.state, job.reason) == (("completed", None) if recovers else ("failed", "JOB_EXPIRE"))
    assert world.stats()["jobs_created"] == 2
