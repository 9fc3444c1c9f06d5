"""The job page, its previews and its downloads."""

import io
import re
from html import unescape
from unittest.mock import Mock

import pytest
from PIL import Image

from domain.errors import StoreUnavailable
from domain.job.documents import ParsedPage
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.storage.store import Store
from models.tables import Job
from parsegate_local.process import child_handle
from tests.support.dashboard_visitor import Visitor
from tests.support.gateway_harness import complete, uuid_of
from tests.support.page_ranges import run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as built:
        yield built


@pytest.fixture
def reader(site):
    visitor = Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(site.gateway.token(TokenScope.READ))
        yield visitor.http


def upload(site, name="notes.txt", content=b"Notes"):
    job_id = site.http.post("/v1/documents", files={"file": (name, content)}).json()["job_id"]
    return job_id, f"/dashboard/jobs/{job_id}"


def shown_pages(response):
    return [int(number) for number in re.findall(r'id="page-(\d+)"', response.text)]


def test_a_completed_job_offers_a_retry_only_for_missing_pages(site):
    job_id, visitor = site.parse(), Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(site.gateway.token(TokenScope.SUBMIT))
        assert f"{job_id}/retry" not in visitor.http.get(f"/dashboard/jobs/{job_id}").text
        Job.update(failed_pages=[2]).where(Job.job_id == job_id).execute()
        assert f"{job_id}/retry" in visitor.http.get(f"/dashboard/jobs/{job_id}").text


def test_target_pages_appear_under_their_numbers_and_every_link_works(site, reader):
    job_id = site.parse(pages=("One.", "Two.", "Three."), page_ranges={"target_pages": "1,3"})
    path = f"/dashboard/jobs/{job_id}"
    page = reader.get(path)
    assert shown_pages(page) == [1, 3]
    assert re.search(rf'src="{path}/pages/3".*Three\..*src="{path}/artifacts/[^"]+"', page.text, re.S)
    links = {unescape(link) for link in re.findall(rf'(?:href|src)="({path}/[^"]+)"', page.text)}
    offered = {
        f"{path}/artifacts/{entry['name']}"
        for entry in site.http.get(f"/v1/documents/{job_id}/artifacts").json()["artifacts"]
    }
    assert links >= {*offered, f"{path}/original", f"{path}/result?format=forms"}
    assert {reader.get(link).status_code for link in links} == {200}
    preview = reader.get(f"{path}/pages/3")
    assert Image.open(io.BytesIO(preview.content)).format == "JPEG"
    assert reader.get(f"{path}/pages/3", headers={"If-None-Match": preview.headers["etag"]}).status_code == 304
    assert reader.get(f"{path}/pages/4").status_code == 404


def test_files_are_refused_to_other_tenants_and_after_deletion(site, reader):
    job_id = site.parse()
    paths = [f"/dashboard/jobs/{job_id}{end}" for end in ("", "/original", "/pages/1", "/artifacts/page_1.png")]
    stranger = Visitor(site.gateway)
    with stranger.http:
        assert {stranger.http.get(path).status_code for path in paths} == {303}
        stranger.log_in(site.gateway.token(TokenScope.SUBMIT, "other"))
        assert {stranger.http.get(path).status_code for path in paths} == {404}
    site.gateway.client(TokenScope.ADMIN).delete(f"/v1/documents/{job_id}").raise_for_status()
    assert {reader.get(path).status_code for path in paths} == {410}
    assert "letter.pdf" not in reader.get(paths[0]).text


def test_active_original_is_an_attachment_without_a_preview(site, reader):
    svg = b'<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>'
    _, path = upload(site, "é.svg", svg)
    original = reader.get(f"{path}/original")
    assert (original.content, original.headers["content-type"]) == (svg, "application/octet-stream")
    assert original.headers["content-disposition"] == "attachment; filename*=UTF-8''%C3%A9.svg"
    assert ("<img" in reader.get(path).text, reader.get(f"{path}/pages/1").status_code) == (False, 404)


def test_long_result_is_shown_ten_pages_at_a_time(site, reader):
    job_id, path = upload(site)
    complete(site.gateway, job_id, [ParsedPage(2 * number, "Text", "Text", True) for number in range(1, 2001)])
    assert shown_pages(reader.get(path)) == list(range(2, 21, 2))
    middle = reader.get(f"{path}?page=101")
    assert shown_pages(middle) == list(range(102, 121, 2))
    assert set(re.findall(r"\?page=(\d+)", middle.text)) == {"82", "122"}
    assert shown_pages(reader.get(f"{path}?page=9999")) == [4000]
    assert reader.get(f"{path}?page=x").status_code == 400


def test_paid_pages_can_be_stepped_through_alone(site, reader):
    path = f"/dashboard/jobs/{run(site, submit(site, mixed_pdf('pT' * 12 + 'p'), routing='auto'))['job_id']}"
    assert f"{path}?paid=true#result" in reader.get(path).text
    first = reader.get(f"{path}?paid=true")
    assert shown_pages(first) == list(range(2, 21, 2))
    assert set(re.findall(r"\?page=(\d+)&amp;paid=true", first.text)) == {"22"}
    assert shown_pages(reader.get(f"{path}?page=21&paid=true")) == [22, 24]
    assert shown_pages(reader.get(f"{path}?page=25&paid=true")) == [24]
    assert shown_pages(reader.get(f"{path}?page=23&paid=false")) == [23, 24, 25]
    assert reader.get(f"{path}?paid=some").status_code == 400


def test_reused_pages_are_not_paid_pages(site, reader):
    content = mixed_pdf("TTT", "reused book")
    run(site, submit(site, content, options={"page_ranges": {"target_pages": "1,3"}}))
    partly = run(site, submit(site, content))["job_id"]
    wholly = run(site, submit(site, content))["job_id"]
    assert shown_pages(reader.get(f"/dashboard/jobs/{partly}?paid=true")) == [2]
    page = reader.get(f"/dashboard/jobs/{wholly}?paid=true")
    assert (shown_pages(page), "Paid pages" in page.text) == ([1, 2, 3], False)


def test_deleting_comes_after_the_result(site):
    job_id, visitor = site.parse(), Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(site.gateway.token(TokenScope.SUBMIT))
        page = visitor.http.get(f"/dashboard/jobs/{job_id}").text
    assert page.index(f"{job_id}/delete") > page.index('id="page-2"')


def test_unpaged_result_is_shown_beside_every_page_of_the_original(site, reader):
    """As the 003 pipeline delivers it."""
    job_id, path = upload(site, "a.pdf", b"%PDF-1.7")
    complete(site.gateway, job_id, [ParsedPage(1, "All three pages", "", True)])
    Job.update(pages=3).execute()
    assert re.findall(r'src="[^"]+/pages/(\d+)"', reader.get(path).text) == ["1", "2", "3"]


def test_markdown_that_expands_beyond_the_limit_is_shown_as_text(site, reader, monkeypatch):
    monkeypatch.setattr(child_handle, "MAX_RESPONSE_BYTES", 50_000)
    job_id, path = upload(site)
    header = f"{'|a' * 100}|\n{'|-' * 100}|\n"
    table = header + "|b\n" * 100 + "|<b>"  # Each short row is filled up to a hundred cells.
    complete(site.gateway, job_id, [ParsedPage(1, table, "", True)])
    page = reader.get(path).text
    assert (len(page) < 50_000, "|&lt;b&gt;</pre>" in page) == (True, True)


def test_lost_result_is_fetched_again_and_the_rest_of_the_page_is_shown(site, reader):
    job_id = site.parse()
    site.archive_file().unlink()
    page = reader.get(f"/dashboard/jobs/{job_id}")
    assert (page.status_code, shown_pages(page), "/original" in page.text) == (200, [], True)
    site.world.drain()
    assert shown_pages(reader.get(f"/dashboard/jobs/{job_id}")) == [1, 2]


def test_job_without_its_original_still_shows_its_result(site, reader):
    job_id = site.parse()
    site.gateway.store.delete(get_job(uuid_of(job_id)).document.raw_path)
    page = reader.get(f"/dashboard/jobs/{job_id}")
    assert (shown_pages(page), "/original" in page.text) == ([1, 2], False)
    assert reader.get(f"/dashboard/jobs/{job_id}/original").status_code == 404


def test_a_local_jobs_page_is_shown_while_the_store_is_unavailable(site, monkeypatch):
    job_id = run(site, submit(site, b"Notes", name="notes.txt", keep_local="true"))["job_id"]
    visitor = Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(site.gateway.token(TokenScope.SUBMIT))
        monkeypatch.setattr(Store, "open", Mock(side_effect=StoreUnavailable("The store does not respond.")))
        assert visitor.http.get(f"/dashboard/jobs/{job_id}").status_code == 200
