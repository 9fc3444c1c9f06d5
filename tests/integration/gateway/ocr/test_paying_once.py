"""The OCR routes pay for a page once, whichever client asks and however often."""

from datetime import timedelta
from io import BytesIO

import docx
import pytest
from fpdf import FPDF
from PIL import Image

from actors.scheduler.retention import apply_retention
from domain.money.budgets import GLOBAL_DAY
from domain.settings import Routing
from gateway.ocr import waiting
from models.jobs.redo import find_fallback_jobs
from models.tables import Document, Job
from tests.support.money import limit
from tests.support.ocr import error_of, illustrated_pdf, inline, ocr_site, pages_of
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.waiting import until


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_one_pdf_is_paid_once_through_every_client(simulator, tmp_path, kind):
    with ocr_site(simulator, tmp_path, kind=kind) as site:
        pdf = illustrated_pdf(3)
        first = pages_of(site.ocr(inline(pdf), include_blocks=False, image_limit=0))
        file_id = site.upload(pdf, "Report v1.2")
        linked = pages_of(site.ocr(site.link(file_id), include_image_base64=True))
        pages_of(site.ocr({"type": "file", "file_id": file_id}, table_format="html"))
        assert site.http.delete(f"/v1/files/{file_id}").json() == {"id": file_id, "object": "file", "deleted": True}
        pages_of(site.ocr(inline(pdf, "application/octet-stream"), model="cost_effective"))
        assert len(site.process(pdf, "7f3a_letter.PDF").json()) == 3
        assert Job.select().count() == 1

        some = pages_of(site.ocr(inline(pdf), pages=[2, 0, 2], include_image_base64=True))

        assert [page["index"] for page in first] == [0, 1, 2]
        assert [page["index"] for page in some] == [0, 2]
        assert "Page number 3" in some[1]["markdown"]
        assert some[1]["images"][0]["image_base64"] == linked[2]["images"][0]["image_base64"] is not None
        assert site.paid_pages() == 3
        assert site.staged_files() == set()


def test_overlapping_page_lists_pay_only_for_new_pages(site):
    pdf = site.pdf(5)
    assert [page["index"] for page in pages_of(site.ocr(inline(pdf), pages="0-1"))] == [0, 1]
    assert [page["index"] for page in pages_of(site.ocr(inline(pdf), pages="1,2-3, 3"))] == [1, 2, 3]
    assert site.paid_pages() == 4


def test_an_image_is_the_same_work_under_any_name(site):
    picture = BytesIO()
    Image.new("RGB", (60, 80), "grey").save(picture, "JPEG")
    url = inline(picture.getvalue(), "image/png")["document_url"]
    # The simulator reads no pictures, so each request retries the same document.
    site.ocr({"type": "image_url", "image_url": url})
    site.ocr({"image_url": {"url": url, "detail": "high"}, "type": "image_url"})
    site.process(picture.getvalue(), "scan.jpeg")
    assert [document.filename for document in Document.select()] == ["document.jpg"]
    assert Job.select().count() == 3


def test_a_pdf_that_another_api_paid_for_is_free(site):
    pdf = site.pdf()
    site.site.wait(site.http.post("/v1/documents", files={"file": ("a.pdf", pdf)}).json()["job_id"])
    assert len(pages_of(site.ocr(inline(pdf), pages=[0, 1]))) == 2
    assert site.process(pdf).status_code == 200
    assert site.paid_pages() == 3


def test_turning_routing_on_does_not_pay_for_a_pdf_again(site, monkeypatch):
    pdf = FPDF()
    pdf.add_page()
    pdf.set_font("Helvetica")
    pdf.cell(text="The picture makes this page hard.")
    pdf.image(Image.new("RGB", (60, 80), "grey"), x=10, y=40, w=150)
    content = bytes(pdf.output())
    pages_of(site.ocr(inline(content)))
    # The settings are frozen, and a second site would have another database.
    monkeypatch.setitem(vars(site.gateway.dependencies.settings), "routing", Routing.AUTO)
    pages_of(site.ocr(inline(content)))
    assert site.paid_pages() == 1


def test_concurrent_repeats_share_one_job(site):
    pdf = site.pdf()
    calls = [site.start("POST", "/v1/ocr", json={"document": inline(pdf)}) for _ in range(4)]
    responses = [site.finish(call) for call in calls]
    assert {response.status_code for response in responses} == {200}
    assert {response.headers["Parsegate-Job-Id"] for response in responses} == {str(Job.get().job_id)}
    assert site.paid_pages() == 3


def test_deleting_the_upload_while_the_job_runs_keeps_the_result(site):
    pdf = site.pdf()
    file_id = site.upload(pdf)
    call = site.start("POST", "/v1/ocr", json={"document": site.link(file_id)})
    until(Job.select().exists)
    site.http.delete(f"/v1/files/{file_id}").raise_for_status()
    pages_of(site.finish(call))
    pages_of(site.ocr(site.link(site.upload(pdf))))
    assert (Job.select().count(), site.paid_pages()) == (1, 3)


def test_deleting_the_document_removes_the_result(site):
    pdf = site.pdf()
    first = site.ocr(inline(pdf)).headers["Parsegate-Job-Id"]
    site.http.delete(f"/v1/documents/{first}").raise_for_status()
    assert site.gateway.files() == set()
    again = site.ocr(inline(pdf))
    assert len(pages_of(again)) == 3
    assert again.headers["Parsegate-Job-Id"] != first


def test_retention_removes_the_result_and_a_forgotten_upload(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3") as site:
        pages_of(site.ocr({"file_id": site.upload(site.pdf(1))}))
        site.world.ahead += timedelta(days=4)
        apply_retention(site.world.services)
        site.world.drain()
        assert site.gateway.files() == set()


def test_a_repeat_is_a_new_job_after_the_reuse_period(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_REUSE_SECONDS="600") as site:
        pdf = site.pdf(1)
        first = site.ocr(inline(pdf)).headers["Parsegate-Job-Id"]
        site.world.ahead += timedelta(seconds=601)
        assert site.ocr(inline(pdf)).headers["Parsegate-Job-Id"] != first


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
@pytest.mark.parametrize("policy", ["defer", "reject"])
def test_a_job_whose_caller_got_a_budget_error_never_pays_later(simulator, tmp_path, policy, kind):
    with ocr_site(simulator, tmp_path, kind=kind, PARSEGATE_ON_BUDGET_EXHAUSTED=policy) as site:
        limit(GLOBAL_DAY, 10)
        pages_of(site.ocr(inline(site.pdf(2, "Earlier"))))
        pdf = site.pdf(3)
        assert error_of(site.ocr(inline(pdf))) == (402, "budget_exhausted")
        assert error_of(site.process(pdf)) == (402, "budget_exhausted")
        assert not Job.select().where(Job.finished_at.is_null()).exists()
        assert Document.select().count() == 2

        limit(GLOBAL_DAY, 100)
        site.step()
        assert site.paid_pages() == 2
        assert len(pages_of(site.ocr(inline(pdf)))) == 3
        assert site.paid_pages() == 5


def test_a_document_that_exceeds_the_whole_budget_is_402(site):
    limit(GLOBAL_DAY, 5)
    response = site.ocr(inline(site.pdf()))
    assert error_of(response) == (402, "over_a_whole_window")
    assert "split" not in response.json()["message"]


def word_file(text):
    document = docx.Document()
    document.add_paragraph(text)
    content = BytesIO()
    document.save(content)
    return content.getvalue()


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_a_request_waits_for_budget_that_a_running_job_holds_only_as_headroom(simulator, tmp_path, monkeypatch, kind):
    decided = []
    give_up = waiting.give_up_if_deferred
    monkeypatch.setattr(
        waiting, "give_up_if_deferred", lambda *args, **kwargs: decided.append(give_up(*args, **kwargs))
    )
    monkeypatch.setattr(waiting, "HEADROOM_INTERVAL_S", 0.005)
    with ocr_site(simulator, tmp_path, kind=kind) as site:
        limit(GLOBAL_DAY, 12)
        headers = {"X-Filename": "minutes.docx"}
        calls = [site.start("PUT", "/process", content=word_file(text), headers=headers) for text in ("One.", "Two.")]
        until(lambda: len(site.world.queue) == 2)
        site.world.drain()
        until(lambda: decided)
        assert [site.finish(call).status_code for call in calls] == [200, 200]
        assert site.paid_pages() == 2


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_a_redo_leaves_out_what_was_meant_for_the_local_parser(simulator, tmp_path, kind):
    with ocr_site(simulator, tmp_path, kind=kind, PARSEGATE_ON_BUDGET_EXHAUSTED="mock") as site:
        limit(GLOBAL_DAY, 1)
        site.process(b"print(1)", "main.py").raise_for_status()
        pages_of(site.ocr(inline(b"Some words.", "text/plain"), model="local"))
        fallback = site.ocr(inline(b"Other words.", "text/plain")).headers["Parsegate-Job-Id"]
        assert [str(job.job_id) for job in find_fallback_jobs(10)] == [fallback]


def test_an_account_without_credits_is_402(site):
    site.world.faults(payment_required=1)
    assert error_of(site.ocr(inline(site.pdf()))) == (402, "budget_exhausted")
    assert not Job.select().where(Job.finished_at.is_null()).exists()


def test_a_billed_failure_is_not_paid_again_by_a_repeat(site):
    pdf = site.pdf(1)
    site.world.faults(job_fails=1, failure_billed=1)
    first = error_of(site.ocr(inline(pdf)))
    paid = site.paid_pages()
    site.world.faults(job_fails=0)
    assert error_of(site.ocr(inline(pdf))) == first == (424, "UNKNOWN")
    assert site.paid_pages() == paid > 0

    site.http.post(f"/v1/documents/{Job.get().job_id}/retry").raise_for_status()
    assert len(pages_of(site.ocr(inline(pdf)))) == 1


def test_a_free_failure_is_retried_on_the_same_document(site):
    pdf = site.pdf(1)
    site.world.faults(job_fails=1)
    assert error_of(site.ocr(inline(pdf))) == (502, "UNKNOWN")
    site.world.faults(job_fails=0)
    assert len(pages_of(site.ocr(inline(pdf)))) == 1
    assert (Document.select().count(), site.paid_pages()) == (1, 1)


def test_a_url_is_fetched_again_and_paid_once(site):
    pdf = site.pdf(1)
    with RawServer(answering(reply(body=pdf, content_type="application/pdf"))) as server:
        for document in (
            {"document_url": f"{server.url}/a.pdf"},
            {"document_url": f"{server.url}/a.pdf", "document_name": "Report"},
            {"document_url": f"{server.url}/download", "document_name": "a.pdf"},
        ):
            assert "Page number 1" in pages_of(site.ocr(document))[0]["markdown"]
    pages_of(site.ocr(inline(pdf)))
    assert (Document.select().where(Document.source.is_null(False)).count(), site.paid_pages()) == (3, 1)


def test_a_job_that_was_deferred_without_a_caller_is_ended_by_the_next_repeat(site, monkeypatch):
    limit(GLOBAL_DAY, 3)
    pages_of(site.ocr(inline(site.pdf(1, "Earlier"))))
    with monkeypatch.context() as patch:
        patch.setattr(waiting, "MAX_WAIT_S", 0)
        job_id = site.http.put("/process", content=site.pdf(1)).headers["Parsegate-Job-Id"]
    site.world.drain()
    assert Job.get_by_id(job_id).state == "deferred"
    assert error_of(site.ocr(inline(site.pdf(1)))) == (402, "budget_exhausted")
    assert (Job.get_by_id(job_id).state, Job.select().count()) == ("failed", 2)


def test_a_repeat_gets_its_own_files_text_after_its_document_was_corrected(site):
    limit(GLOBAL_DAY, 10)
    pages_of(site.ocr(inline(site.pdf(2, "Earlier"))))
    pdf = site.pdf(3, "Own")
    refused = site.ocr(inline(pdf))
    assert error_of(refused) == (402, "budget_exhausted")
    limit(GLOBAL_DAY, 100)
    document_id = Job.get_by_id(refused.headers["Parsegate-Job-Id"]).document_id
    correction = {"files": {"file": ("other.pdf", site.pdf(1, "Other"))}, "data": {"document_id": str(document_id)}}
    site.http.post("/v1/documents", **correction).raise_for_status()

    assert ["Own" in page["markdown"] for page in pages_of(site.ocr(inline(pdf)))] == [True] * 3


def test_a_repeat_does_not_get_a_result_that_disable_cache_has_retired(site):
    pdf = site.pdf(1)
    first = site.ocr(inline(pdf)).headers["Parsegate-Job-Id"]
    fresh = {"files": {"file": ("a.pdf", pdf)}, "data": {"options": '{"disable_cache": true}'}}
    site.http.post("/v1/documents", **fresh).raise_for_status()
    site.step()
    assert site.ocr(inline(pdf)).headers["Parsegate-Job-Id"] != first
