"""The text files that apps send: they are read locally, whole, and in the charset that the upload states."""

import pytest

from domain.result.provider_encoding import PROVIDER_ENCODING_WARNING
from gateway.ocr import open_webui
from models.tables import Job
from parsegate_local.process import child_handle
from tests.support.ocr import error_of, inline, pages_of


def content_of(response):
    assert response.status_code == 200, response.text
    (page,) = response.json()
    return page["page_content"]


@pytest.mark.parametrize("media_type", ["application/x-php", "text/html"])
def test_source_file_that_starts_with_html_keeps_its_code(site, media_type):
    source = "<!DOCTYPE html>\n<?php\n# the sum\necho total($cart); ?>"
    assert content_of(site.process(source.encode(), "index.php", {"Content-Type": media_type})) == source


@pytest.mark.parametrize(("name", "media_type"), [("service.log", "application/octet-stream"), ("out", "text/plain")])
def test_log_with_null_bytes_is_read_locally(site, name, media_type):
    assert content_of(site.process(b"one\0\0\0two\n", name, {"Content-Type": media_type})) == "one\ntwo"
    assert site.paid_pages() == 0


def test_same_bytes_are_read_in_each_stated_charset_or_get_a_warning(site):
    def read(media_type):
        return content_of(site.process(b"a \xe8", "a.txt", {"Content-Type": media_type}))

    assert read("text/plain; charset=windows-1250") == "a č"
    assert read('text/plain; Charset="Windows-1251"') == "a и"
    assert "encoding is uncertain" in read("text/plain")


def test_charset_of_a_data_url_wins(site):
    (page,) = pages_of(site.ocr(inline(b"a \xe8", "text/plain;charset=windows-1251"), model="local"))
    assert page["markdown"] == "a и"


def test_charset_of_a_forms_file_is_kept_for_the_parser(site):
    site.http.post("/v1/documents", files={"file": ("a.txt", b"\xe8", "text/plain; charset=cp866")}).raise_for_status()
    assert Job.get().document.charset == "cp866"


def test_result_of_a_text_file_may_grow_with_its_size(site, monkeypatch):
    monkeypatch.setattr(child_handle, "MAX_RESPONSE_BYTES", 1000)
    assert content_of(site.process(b"a,b\n" * 5000, "a.csv")).count("| a | b |") == 5000


def test_text_past_the_limit_is_refused_without_a_job(site, monkeypatch):
    monkeypatch.setattr(open_webui, "MAX_TEXT_BYTES", 10)
    assert error_of(site.process(b"a,b\n" * 5, "a.csv")) == (422, "DOCUMENT_TOO_LARGE")
    assert not Job.select().exists()


def test_charset_of_an_earlier_upload_wins(site):
    file = ("a.txt", b"a \xe8", "text/plain; charset=windows-1251")
    file_id = site.http.post("/v1/files", files={"file": file}, data={"purpose": "ocr"}).json()["id"]
    for document in ({"type": "file", "file_id": file_id}, site.link(file_id)):
        assert [page["markdown"] for page in pages_of(site.ocr(document, model="local"))] == ["a и"]


@pytest.mark.parametrize(
    ("name", "media_type", "stored_name"),
    [
        ("a.mdx", "text/markdown", "a.mdx.txt"),
        ("a.qmd", "text/plain", "a.qmd.txt"),
        ("a.Rmd", "text/markdown", "a.Rmd.md"),
    ],
)
def test_markdown_dialect_keeps_the_name_under_which_results_are_stored(site, name, media_type, stored_name):
    assert content_of(site.process(b"# Fees", name, {"Content-Type": media_type})) == "# Fees"
    assert Job.get().document.filename == stored_name


def test_markdown_has_its_headings_and_tables_as_blocks(site):
    markdown = b"# Leave\nStaff get 25 days.\n## Pay\n| Grade | Rate |\n|---|---|\n| A | 20 |\n"
    (page,) = pages_of(site.ocr(inline(markdown, "text/markdown"), model="local"))
    assert [block["type"] for block in page["blocks"]] == ["title", "text", "title", "table"]


def test_a_paid_text_of_uncertain_encoding_has_a_notice(site):
    (page,) = pages_of(site.ocr(inline("Café £650".encode("cp1252"), "text/plain"), model="cost_effective"))
    assert (site.paid_pages(), PROVIDER_ENCODING_WARNING in page["markdown"]) == (1, True)
