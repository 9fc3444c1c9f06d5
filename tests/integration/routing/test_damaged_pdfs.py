"""The provider gets the same damaged bytes, so a routed job names the damage too."""

import pytest

from actors.recovery.refetch import refetch_result
from domain.job.submission import result_paths
from domain.result.damage_warnings import DAMAGED_WARNING, SIGNED_WARNING
from models.jobs.records import get_job
from models.storage.results import is_intact
from models.tables import Job
from tests.support.gateway_harness import uuid_of
from tests.support.ocr import inline, ocr_site, pages_of
from tests.support.page_ranges import result, run, submit
from tests.support.samples.damaged_pdfs import PACKED, with_stream

RELEASED_SIGNED_WARNING = (
    "This signed file stores its PDF in pieces, so text may be missing or wrong. Extract the PDF, and submit that: "
    "`openssl cms -verify -noverify -inform DER -in FILE.p7m -out FILE.pdf`."
)


def test_a_damaged_pdf_is_paid_for_once_and_its_job_names_the_damage(site):
    content = with_stream(PACKED[:-4] + b"oops")
    job_id = submit(site, content, routing="auto")
    [warning] = run(site, job_id)["warnings"]
    assert "damaged" in warning
    assert [page["reason"] for page in result(site, job_id)["pages"]] == ["unreadable"] * 2

    for routing in ("auto", "provider"):
        duplicate = run(site, submit(site, content, routing=routing))
        assert duplicate["warnings"] == [warning]
    assert site.world.stats()["jobs_created"] == 1


def test_the_ocr_api_names_the_damage_in_the_text(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_ROUTING="auto") as site:
        pages = pages_of(site.ocr(inline(with_stream(PACKED[:-4] + b"oops"))))

    assert ["damaged" in page["markdown"] for page in pages] == [True, False]


@pytest.mark.parametrize("warning", [DAMAGED_WARNING, SIGNED_WARNING, RELEASED_SIGNED_WARNING])
def test_a_lost_result_that_is_fetched_again_keeps_its_warning(site, warning):
    context = site.world.services
    job_id = submit(site, with_stream(PACKED[:-4] + b"oops"), routing="auto")
    run(site, job_id)
    Job.update(warnings=[warning]).execute()
    job = get_job(uuid_of(job_id))
    context.store.delete(result_paths(job.parsed_path).archive)

    refetch_result(context, job.job_id)

    restored = get_job(job.job_id)
    assert is_intact(context.store, restored)
    assert restored.warnings == [warning]
