"""A result's files are downloaded several at a time, with the same outcome as one by one."""

import threading
import tracemalloc
from collections import Counter
from dataclasses import replace
from urllib.parse import parse_qs, urlsplit

import pytest

from actors.results.downloads import MAX_AHEAD
from domain.errors import StoreUnavailable
from domain.job.states import JobState
from domain.ratelimit.shared_threads import MAX_THREADS, SharedThreads
from domain.wire.messages import EventMessage
from models.storage.store import Store
from tests.support.provider.linked_files import PICTURE, picture, site_of, status
from tests.support.system.raw_server import RawServer, reply
from tests.support.waiting import until

TENANT_SHARE = MAX_THREADS // 2


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as built:
        built.images = [f"{number}.png" for number in range(3 * TENANT_SHARE)]
        yield built


def number_of(request):
    return int(urlsplit(request.target).path[1:])


def test_a_tenants_share_of_files_is_downloaded_at_once(site):
    together = threading.Barrier(TENANT_SHARE, timeout=5)

    def answer_together(conversation):
        request = conversation.read()
        if number_of(request) < TENANT_SHARE:
            together.wait()
        conversation.send(reply(200, str(number_of(request)), "image/png", {"Connection": "close"}))

    with RawServer(answer_together) as site.files:
        stored = site.stored(site.parse())
    assert list(stored.items()) == [(name, name.removesuffix(".png").encode()) for name in site.images]
    assert set(site.downloads().values()) == {1}


def test_the_archive_has_the_same_bytes_in_whatever_order_the_files_arrive(site):
    def answer_first_file_last(conversation):
        if number_of(conversation.read()) == 0:
            until(lambda: len(conversation.requests) == MAX_AHEAD)
        conversation.send(picture())

    with RawServer(answer_first_file_last) as site.files:
        parallel = site.parse(options={"disable_cache": True})
    site.world.services = replace(site.world.services, download_threads=SharedThreads(0))
    with RawServer(site.serve_file) as site.files:
        one_by_one = site.parse(options={"disable_cache": True})
    assert site.archive_file(parallel).read_bytes() == site.archive_file(one_by_one).read_bytes()


def test_a_result_is_stored_while_other_tenants_hold_every_thread(site):
    threads = site.world.services.download_threads
    release = threading.Event()
    for tenant in range(MAX_THREADS):
        while threads.try_submit(str(tenant), release.wait):
            pass
    try:
        assert site.stored(site.parse()) == dict.fromkeys(site.images, PICTURE)
    finally:
        release.set()


def test_links_that_expire_together_are_renewed_once(site):
    def refuse_first_links(conversation):
        issue = parse_qs(urlsplit(conversation.read().target).query)["issue"]
        conversation.send(status(403) if issue == ["1"] else picture())

    job = site.world.run_until(site.world.submit_sample(), JobState.PARSING)
    site.world.wait_for_provider_completion()
    with RawServer(refuse_first_links) as site.files:
        site.world.handle_event(EventMessage(job_id=job.job_id))
    assert (site.stored(job), site.links_issued) == (dict.fromkeys(site.images, PICTURE), 2)


def test_a_postponed_result_keeps_the_files_that_have_arrived(site):
    site.answers = {"/5": [status(500)] * 4 + [picture()]}
    assert site.stored(site.parse()) == dict.fromkeys(site.images, PICTURE)
    assert Counter(site.downloads().values()) == {1: len(site.images) - 1, 5: 1}


def test_files_that_wait_for_their_turn_are_not_kept_in_memory(site):
    megabyte = 1024 * 1024
    large = reply(200, bytes(2 * megabyte), "image/png", {"Connection": "close"})
    site.images = site.images[:TENANT_SHARE]
    site.answers = {f"/{number}": [large] for number in range(TENANT_SHARE)}
    job = site.world.run_until(site.world.submit_sample(), JobState.PARSING)
    site.world.wait_for_provider_completion()
    tracemalloc.start()
    try:
        site.world.handle_event(EventMessage(job_id=job.job_id))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert site.archive_file(job).stat().st_size > 32 * megabyte
    assert peak < 12 * megabyte


def test_a_full_disk_in_a_download_thread_does_not_count_as_a_missing_file(site, monkeypatch):
    def fail(store):
        raise StoreUnavailable("No space left on device")

    site.answers = {"/1": [reply(200, bytes(500_000), "image/png", {"Connection": "close"})]}
    job = site.world.run_until(site.world.submit_sample(), JobState.PARSING)
    site.world.wait_for_provider_completion()
    with monkeypatch.context() as patch:
        patch.setattr(Store, "temporary_file", fail)
        with pytest.raises(StoreUnavailable):
            site.world.handle_event(EventMessage(job_id=job.job_id))
    assert site.world.run_until(job).warnings == []
    assert site.stored(job)["1.png"] == bytes(500_000)
