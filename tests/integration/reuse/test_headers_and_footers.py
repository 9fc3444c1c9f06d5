"""Paid pages keep their headers and footers, and the results of earlier releases stay as they were stored."""

from contextlib import contextmanager
from hashlib import sha256

import pytest

from actors.recovery.refetch import refetch_result
from llamaparse import adapter_result
from llamaparse.simulator.results.outputs import HEADER
from models.storage import merging
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import daily_budget, next_day, result, run, submit
from tests.support.samples.mixed_pdfs import marker, mixed_pdf


@contextmanager
def earlier_release():
    """Store pages as 0.3.0 did, with their headers and footers only in the archive."""
    with pytest.MonkeyPatch.context() as patch:
        for module in (adapter_result, merging):
            patch.setattr(module, "with_margins", lambda page, entry: page)
        yield


def parse(site, pdf, **fields):
    job_id = submit(site, pdf, **fields)
    assert run(site, job_id)["state"] == "completed"
    return job_id


def markdown_of(site, job_id):
    content = site.http.get(f"/v1/documents/{job_id}/result").raise_for_status().content
    assert sha256(content).hexdigest() == site.http.get(f"/v1/documents/{job_id}").json()["parsed_sha256"]
    return content.decode()


def expected_markdown(site, job_id, total):
    return "\n\n".join(
        page["markdown"]
        if page["provenance"] == "local"
        else f"{HEADER}\n\n{page['markdown']}\n\nPage {page['page_number']} of {total}"
        for page in result(site, job_id)["pages"]
    )


def assert_comes_back(site, job_id):
    before = markdown_of(site, job_id)
    path = site.folder / "store" / site.http.get(f"/v1/documents/{job_id}").json()["parsed_path"]
    path.unlink()
    refetch_result(site.world.services, uuid_of(job_id))
    assert markdown_of(site, job_id) == before


@pytest.mark.parametrize("routing", ["provider", "auto"])
def test_the_documents_markdown_has_them_and_each_page_stays_as_the_provider_sent_it(site, routing):
    job_id = parse(site, mixed_pdf("TpT"), routing=routing)

    assert markdown_of(site, job_id) == expected_markdown(site, job_id, 3)
    page = result(site, job_id)["pages"][2]
    assert (page["header"], page["footer"]) == (HEADER, "<page_number>Page 3 of 3</page_number>")
    assert page["text"].count(HEADER) == 1
    v2 = site.sdk.parsing.get(job_id, expand=["markdown", "markdown_full"])
    assert marker(3) in v2.markdown_full
    assert HEADER not in v2.markdown_full + v2.markdown.pages[2].markdown + page["markdown"]
    assert_comes_back(site, job_id)


@pytest.mark.slow
@pytest.mark.parametrize("routing", ["provider", "auto"])
def test_an_earlier_result_keeps_its_checksum_and_is_fetched_again(site, routing):
    with earlier_release():
        job_id = parse(site, mixed_pdf("TpT"), routing=routing)

    assert HEADER not in markdown_of(site, job_id)
    assert_comes_back(site, job_id)


@pytest.mark.slow
@pytest.mark.parametrize(("earlier", "wanted"), [("1-3", "1-3"), ("1-3", "2"), ("1-2", "1-3")])
def test_pages_that_are_copied_from_an_earlier_result_get_them(site, earlier, wanted):
    pdf = mixed_pdf("TTT")
    with earlier_release():
        source = parse(site, pdf, options={"page_ranges": {"target_pages": earlier}})
    before = markdown_of(site, source)

    copy = parse(site, pdf, options={"page_ranges": {"target_pages": wanted}})

    assert markdown_of(site, copy) == expected_markdown(site, copy, 3)
    assert markdown_of(site, source) == before
    assert_comes_back(site, copy)
    assert site.world.stats()["credits_billed"] == 3


@pytest.mark.slow
def test_a_split_job_that_an_earlier_release_began_gets_them_on_every_page(site):
    daily_budget(site, 10)
    with earlier_release():
        job_id = submit(site, 15, split="true")
        assert run(site, job_id)["state"] == "deferred"
    next_day(site)

    assert run(site, job_id)["state"] == "completed"
    assert markdown_of(site, job_id) == expected_markdown(site, job_id, 15)
    assert_comes_back(site, job_id)


def test_the_reader_gets_them_unless_it_hides_them(site):
    def read(**options):
        files = {"file": ("a.pdf", mixed_pdf("p"))}
        job_id = site.http.post("/api/parsing/upload", data=options, files=files).json()["id"]
        run(site, job_id)
        return site.http.get(f"/api/parsing/job/{job_id}/result/markdown").json()["markdown"]

    body = read(hide_headers="true", hide_footers="true")
    assert read() == f"{HEADER}\n\n{body}\n\nPage 1 of 1"
