"""`list_versions` returns the provider's versions, from a copy that a worker keeps."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from domain.settings import Mode
from gateway.llamacloud import versions
from models.admin.runtime_settings import set_mode
from tests.support.serving_site import site_of
from tests.support.waiting import until


@pytest.fixture
def site(simulator, tmp_path, monkeypatch):
    monkeypatch.setattr(versions, "ENQUEUE_EVERY_S", 0.0)
    with site_of(simulator, tmp_path) as built:
        yield built


def listed_with_a_worker(site):
    with ThreadPoolExecutor(1) as pool:
        listing = pool.submit(site.sdk.parsing.list_versions)
        until(lambda: site.world.drain() or listing.done(), what="the versions")
        return listing.result().to_dict()


def test_versions_are_the_providers_and_outlast_an_outage(site):
    with site.provider.sdk() as direct:
        expected = direct.parsing.list_versions().to_dict()
    assert listed_with_a_worker(site) == expected
    requests = site.provider.stats()["requests"]
    assert listed_with_a_worker(site) == expected
    assert site.provider.stats()["requests"] == requests

    site.world.ahead += timedelta(hours=2)
    site.provider.faults(html_error=1)
    assert listed_with_a_worker(site) == expected
    assert site.provider.stats()["requests"] != requests


def test_latest_is_listed_until_the_provider_answers(site):
    site.provider.faults(html_error=1)
    assert listed_with_a_worker(site)["agentic"] == ["latest"]
    site.provider.faults(html_error=0)
    site.world.ahead += timedelta(minutes=2)
    assert len(listed_with_a_worker(site)["agentic"]) > 1


def test_latest_is_listed_if_no_worker_answers(site, monkeypatch):
    monkeypatch.setattr(versions, "REFRESH_WAIT_S", 0.1)
    assert site.sdk.parsing.list_versions().fast == ["latest"]


def test_mock_mode_does_not_ask_the_provider(site):
    set_mode(Mode.LOCAL, Mode.REAL, initiator="test", now=site.world.now())
    assert site.sdk.parsing.list_versions().fast == ["latest"]
    assert not site.world.queue
