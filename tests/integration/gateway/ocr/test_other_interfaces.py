"""A file is paid for once, whether it arrives through the OCR routes or through another interface."""

from base64 import b64decode
from io import BytesIO

import docx
import pytest
from PIL import Image

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from models.tables import Job
from tests.support.money import limit
from tests.support.ocr import illustrated_pdf, inline, ocr_site, pages_of
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.waiting import until


def submit(site, content, name="a.pdf", **fields):
    response = site.http.post("/v1/documents", files={"file": (name, content)}, data=fields)
    return response.raise_for_status().json()["job_id"]


def submit_like_the_sdk(site, content, name="a.pdf"):
    configuration = '{"tier": "cost_effective", "version": "latest"}'
    return site.http.post(
        "/api/v2/parse/upload", files={"file": (name, content)}, data={"configuration": configuration}
    ).raise_for_status()


def finish_all(site):
    for _ in range(20):
        site.step()
    assert {job.state for job in Job.select()} == {JobState.COMPLETED}


def paid_pages(site):
    """Fails if the provider got the same work twice, and only its own cache saved the money."""
    assert site.world.stats()["cache_hits"] == 0
    return site.paid_pages()


def figure_of(page):
    (image,) = page["images"]
    return b64decode(image["image_base64"].removeprefix("data:image/png;base64,"))


@pytest.mark.parametrize("other", [submit, submit_like_the_sdk])
@pytest.mark.parametrize("ocr_is_first", [True, False])
@pytest.mark.parametrize("first_is_running", [True, False])
def test_either_order_is_paid_once_and_has_the_figures(site, other, ocr_is_first, first_is_running):
    pdf = illustrated_pdf(2)
    body = {"document": inline(pdf), "include_image_base64": True}
    call = site.start("POST", "/v1/ocr", json=body) if ocr_is_first else other(site, pdf)
    until(Job.select().exists)
    site.world.run_until(Job.get(), JobState.PARSING if first_is_running else JobState.COMPLETED)
    if ocr_is_first:
        other(site, pdf)
    else:
        call = site.start("POST", "/v1/ocr", json=body)
    until(lambda: Job.select().count() == 2)
    pages = pages_of(site.finish(call))
    finish_all(site)
    assert paid_pages(site) == 2
    assert [figure_of(page)[:4] for page in pages] == [b"\x89PNG"] * 2


def test_page_selections_are_shared_with_other_interfaces(site):
    pdf = illustrated_pdf(4)
    site.site.wait(submit(site, pdf, options='{"page_ranges": {"target_pages": "1-2"}}'))
    pages = pages_of(site.ocr(inline(pdf), pages=[1, 2], include_image_base64=True))
    assert paid_pages(site) == 3
    assert [figure_of(page)[:4] for page in pages] == [b"\x89PNG"] * 2
    assert len(site.process(pdf).json()) == 4
    site.site.wait(submit(site, pdf))
    assert paid_pages(site) == 4


def test_a_url_without_an_extension_is_the_same_work(site):
    pdf = site.pdf(1)
    with RawServer(answering(reply(body=pdf, content_type="application/octet-stream"))) as server:
        pages_of(site.ocr({"document_url": f"{server.url}/download"}))
        pages_of(site.ocr({"document_url": f"{server.url}/pdf/2401.12345"}))
    pages_of(site.ocr(inline(pdf)))
    assert paid_pages(site) == 1


def word_file():
    document, content = docx.Document(), BytesIO()
    document.add_paragraph("The meeting began at nine.")
    document.save(content)
    return content.getvalue()


@pytest.mark.parametrize("extension", ["pdf", "docx"])
def test_names_without_an_extension_are_the_same_work(site, extension):
    content = site.pdf(1) if extension == "pdf" else word_file()
    for name in ("Report v1.2", f"report.{extension}", "download.bin"):
        site.site.wait(submit(site, content, name))
    assert paid_pages(site) == 1


def test_both_spellings_of_an_image_extension_are_the_same_work(site):
    """The simulator reads no pictures, so there is no bill to compare."""
    picture = BytesIO()
    Image.new("RGB", (60, 80), "grey").save(picture, "JPEG")
    site.process(picture.getvalue(), "scan.jpeg")
    submit(site, picture.getvalue(), "scan.jpeg")
    site.step()
    first, second = (job.work_key for job in Job.select())
    assert first == second is not None


def test_quotes_and_the_budget_check_know_a_file_without_an_extension(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        pdf = site.pdf(2)
        site.site.wait(submit(site, pdf))
        limit(GLOBAL_DAY, 6)
        assert site.http.post("/v1/quote", files={"file": ("download", pdf)}).json()["reused_pages"] == 2
        submit_like_the_sdk(site, pdf, "download")
        finish_all(site)
        assert paid_pages(site) == 2
