"""All provider output is stored before a job completes, even if its download links misbehave."""

import json
import zipfile
from datetime import timedelta
from itertools import count

import pytest

from actors.recovery.refetch import refetch_result
from actors.results import downloads
from domain.errors import NotFound, ResultLost
from domain.job.states import JobState, Provenance
from models.db.database import close_connection
from models.jobs import records
from models.storage import erasures
from models.storage.result_archive import open_archive
from models.storage.results import is_intact, read_markdown
from models.tables import Job
from tests.support.database import state_of
from tests.support.provider.linked_files import PICTURE, SIGNATURE, picture, site_of, status
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.system.raw_server import RawServer
from tests.support.waiting import poll_ticks
from tests.support.world import KEY, world_of


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as built:
        yield built


def test_parts_and_files_are_stored_as_sent(site):
    site.extra = {"items": {"pages": [{"page_number": 1, "later": [1.5, "é"]}]}, "brand_new": {"a": "\ud800"}}
    job = site.parse()
    assert site.stored(job) == {"a.png": PICTURE, "b.png": PICTURE}
    assert (job.warnings, job.failed_pages) == ([], [])
    with open_archive(site.world.services.store, job) as archive:
        assert {name: archive.load_part(name) for name in site.extra} == site.extra
        assert archive.artifacts["a.png"].content_type == "image/png"
        with pytest.raises(NotFound):
            archive.iter_artifact("c.png")


def test_no_credential_is_sent_with_a_download_or_stored(site):
    site.extra = {"raw_parameters": {"tier": "fast", "webhook_configurations": [{"webhook_signing_secret": SIGNATURE}]}}
    job = site.parse()
    assert site.files.requests
    assert not any(KEY in str(request) or "authorization" in request.headers for request in site.files.requests)
    with zipfile.ZipFile(site.archive_file(job)) as archive:
        assert not any(SIGNATURE.encode() in archive.read(member) for member in archive.namelist())


def test_urls_in_parsed_content_are_never_downloaded(site):
    item = {"type": "image", "url": f"{site.files.url}/content", "presigned_url": f"{site.files.url}/content"}
    site.images, site.extra = [], {"items": {"pages": [{"page_number": 1, "items": [item]}]}}
    site.parse()
    assert site.files.connections == 0


def test_hostile_file_names_are_made_safe(site, tmp_path):
    site.images = ["../../../escaped.png", "a.png", "a.png"]
    names = list(site.stored(site.parse()))
    assert len(set(names)) == 3
    assert not any("/" in name for name in names)
    assert list(tmp_path.parent.rglob("escaped.png")) == []


def test_another_port_of_the_providers_host_is_refused(simulator, tmp_path):
    with site_of(simulator, tmp_path) as site:
        job = site.parse()
        assert (site.files.connections, len(job.warnings)) == (0, 1)
        assert site.stored(job) == {"a.png": None, "b.png": None}


def test_a_redirect_from_the_provider_passes_the_guard(simulator, tmp_path):
    def redirect(exchange):
        if exchange.path == "/file":
            exchange.status, exchange.response_headers = 302, {"Location": f"{files.url}/0"}
            redirected.append(exchange.headers)

    def link_to_itself(exchange):
        if exchange.method == "GET" and exchange.path.startswith(f"{PARSE}/"):
            exchange.response_json["result_content_metadata"] = {
                "xlsx": {"size_bytes": 1, "presigned_url": f"{url}/file"}
            }
            exchange.response_json["images_content_metadata"] = None

    redirected = []
    with (
        RawServer(lambda conversation: None) as files,
        provider_proxy(simulator.base_url, redirect, link_to_itself) as url,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=url) as world,
    ):
        job = world.run_until(world.submit_sample())
        assert (job.state, len(job.warnings), files.connections) == (JobState.COMPLETED, 1, 0)
    assert [KEY in str(headers) for headers in redirected] == [False]


def test_allowed_redirects_are_followed_but_not_in_circles(site):
    site.answers = {"/0": [status(307, Location="/elsewhere")], "/1": [status(302, Location="/1")]}
    assert site.stored(site.parse()) == {"a.png": PICTURE, "b.png": None}
    assert site.downloads()["/1"] == 6


@pytest.mark.parametrize("failure", [status(500), picture()[:-100], b""], ids=["500", "cut", "closed"])
@pytest.mark.parametrize("times", [1, 7])
def test_a_download_that_fails_for_a_while_is_repeated(site, failure, times):
    site.answers = {"/1": [failure] * times + [picture()]}
    job = site.parse()
    assert (site.stored(job), job.warnings) == ({"a.png": PICTURE, "b.png": PICTURE}, [])


def test_links_that_expire_during_the_download_are_renewed(site):
    site.answers = {"/1": [status(403), picture()]}
    job = site.parse()
    _, expired, renewed = (request.target for request in site.files.requests)
    assert expired != renewed
    assert site.stored(job)["b.png"] == PICTURE


def test_a_download_that_keeps_failing_ends_in_a_warning_and_can_be_fetched_later(site):
    site.answers = {"/0": [status(500)]}
    job = site.parse()
    assert site.stored(job) == {"a.png": None, "b.png": PICTURE}
    assert read_markdown(site.world.services.store, job)
    assert len(job.warnings) == 1
    assert SIGNATURE not in json.dumps(job.warnings)
    assert site.world.ahead < timedelta(minutes=2)
    with open_archive(site.world.services.store, job) as archive, pytest.raises(ResultLost):
        archive.iter_artifact("a.png")

    site.answers = {"/1": [status(500)]}
    refetch_result(site.world.services, job.job_id)
    assert site.stored(job) == {"a.png": PICTURE, "b.png": PICTURE}
    assert (records.get_job(job.job_id).warnings, site.world.stats()["jobs_created"]) == ([], 1)


def test_a_refetch_never_replaces_an_archive_by_a_smaller_one(site):
    site.answers = {"/0": [status(500)]}
    job = site.parse()
    site.images = []
    refetch_result(site.world.services, job.job_id)
    assert site.stored(job) == {"a.png": None, "b.png": PICTURE}
    assert records.get_job(job.job_id).warnings == job.warnings


@pytest.mark.parametrize("damage", [lambda data: b"", lambda data: data[:80] + b"damage" + data[86:]])
def test_a_damaged_archive_is_fetched_again(site, damage):
    job = site.parse()
    file = site.archive_file(job)
    file.write_bytes(damage(file.read_bytes()))
    assert not is_intact(site.world.services.store, job)
    refetch_result(site.world.services, job.job_id)
    assert is_intact(site.world.services.store, job)
    assert site.stored(job) == {"a.png": PICTURE, "b.png": PICTURE}


def test_a_cached_copy_keeps_its_files_when_the_original_is_deleted(site):
    world = site.world
    original, copy = site.parse(), site.parse()
    assert (copy.provenance, site.downloads()) == (Provenance.CACHED, {"/0": 1, "/1": 1})
    erasures.open_erasure(
        original.document_id, initiator="me", why="asked", now=world.now(), instance="t", exchange=False
    )
    erasures.remove_stored(world.services.store, original.document, world.now())
    assert not site.archive_file(original).exists()
    assert site.stored(copy) == {"a.png": PICTURE, "b.png": PICTURE}


def test_a_copy_of_a_result_without_an_archive_is_completed_from_the_provider(site):
    original = site.parse()
    site.archive_file(original).unlink()
    Job.update(archive_bytes=None, warnings=None, failed_pages=None).execute()  # as release 0.1 stored it
    assert is_intact(site.world.services.store, records.get_job(original.job_id))
    copy = site.parse()
    assert (copy.provenance, copy.warnings, site.world.stats()["jobs_created"]) == (Provenance.CACHED, [], 1)
    assert site.stored(copy) == {"a.png": PICTURE, "b.png": PICTURE}


def test_a_result_taken_over_from_a_cancelled_job_has_its_files(site):
    first = site.world.run_until(site.world.submit_sample(), JobState.PARSING)
    site.world.wait_for_provider_completion()
    site.world.cancel(first)
    site.answers = {"/1": [status(500)] * 4 + [picture()]}
    assert site.stored(site.parse()) == {"a.png": PICTURE, "b.png": PICTURE}
    assert site.world.stats()["jobs_created"] == 1


def test_a_slow_download_keeps_the_scheduler_away(site, monkeypatch):
    def slowly(conversation):
        for _ in range(3):
            site.world.ahead += timedelta(seconds=50)
            renewed.append(any(Job.get().due_at - site.world.now() > timedelta(seconds=50) for _ in poll_ticks(3)))
        close_connection()
        site.serve_file(conversation)

    monkeypatch.setattr(downloads, "PROGRESS_INTERVAL_S", 0.01)
    renewed = []
    site.images = [f"{number}.png" for number in range(20)]
    with RawServer(slowly, site.serve_file) as site.files:
        site.parse()
    assert renewed == [True] * 3


@pytest.mark.parametrize("has_markdown", [True, False])
def test_fast_stores_markdown_if_the_provider_has_it(site, has_markdown):
    site.world.faults(fast_no_markdown=int(not has_markdown))
    job = site.parse(tier="fast")
    with open_archive(site.world.services.store, job) as archive:
        assert ("markdown" in archive.parts, "text" in archive.parts, job.warnings) == (has_markdown, True, [])


@pytest.mark.parametrize(
    ("expansion", "status_code", "warnings"), [("xlsx_content_metadata", 404, 0), ("items", 500, 1)]
)
def test_one_failing_part_does_not_lose_the_others(site, expansion, status_code, warnings):
    site.fails = lambda query: status_code if expansion in query else 0
    job = site.parse()
    with open_archive(site.world.services.store, job) as archive:
        assert {"markdown", "text", "metadata", "images_content_metadata"} <= set(archive.parts)
    assert len(job.warnings) == warnings


@pytest.mark.parametrize("failed_calls", [4, 5, 6, 7])
def test_outage_loses_no_part(site, failed_calls):
    calls = count()
    site.fails = lambda query: 503 if "text" in query and next(calls) < failed_calls else 0
    job = site.parse()
    with open_archive(site.world.services.store, job) as archive:
        assert ({"items", "markdown_full"} <= set(archive.parts), job.warnings) == (True, [])
