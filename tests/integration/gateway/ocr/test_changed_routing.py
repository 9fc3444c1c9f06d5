"""A repeated call gets an earlier job only if that job suits the routing that is now in effect."""

from dataclasses import replace

import pytest

from domain.settings import Routing
from models.tables import Job
from tests.support.gateway_harness import RecordingPublisher, running_gateway
from tests.support.ocr import OcrSite, ocr_site
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.waiting import until

BOOK = mixed_pdf("pTp")


@pytest.fixture
def routed(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_ROUTING="auto") as opened:
        yield opened


@pytest.fixture
def unrouted(routed):
    """A second gateway for the same data and token, with routing off."""
    first = routed.gateway.dependencies
    settings = first.settings.model_copy(update={"routing": Routing.PROVIDER})
    with running_gateway(
        routed.gateway.folder,
        settings=settings,
        publisher=lambda _: RecordingPublisher(enqueued=routed.world.queue),
        clock=routed.world.now,
    ) as gateway:
        gateway.http.headers["Authorization"] = routed.http.headers["Authorization"]
        yield OcrSite(replace(routed.site, gateway=gateway, http=gateway.http), routed.threads)


def provenances(site):
    return [page["metadata"]["parsegate_provenance"] for page in site.process(BOOK).raise_for_status().json()]


def upload_as_reader(site):
    return site.http.post("/api/parsing/upload", files={"file": ("book.pdf", BOOK)}).raise_for_status().json()["id"]


def test_process_buys_only_the_local_pages_once_routing_is_off(routed, unrouted):
    assert provenances(routed) == ["local", "real", "local"]
    assert provenances(unrouted) == ["real", "cached", "real"]
    assert routed.paid_pages() == 3


def test_a_job_that_ended_without_a_result_is_not_retried_with_routing(routed, unrouted):
    call = routed.start("PUT", "/process", content=BOOK, headers={"X-Filename": "letter.pdf"})
    [job] = until(lambda: list(Job.select()), what="no job")
    routed.http.post(f"/v1/documents/{job.job_id}/cancel").raise_for_status()
    routed.finish(call)
    assert provenances(unrouted) == ["real"] * 3


def test_the_providers_result_still_answers_once_routing_is_on(routed, unrouted):
    job_ids = {site.process(BOOK).headers["Parsegate-Job-Id"] for site in (unrouted, routed)}
    assert len(job_ids) == 1


def test_the_reader_gets_a_new_job_once_routing_is_off(routed, unrouted):
    first = upload_as_reader(routed)
    assert upload_as_reader(routed) == first
    assert upload_as_reader(unrouted) != first
