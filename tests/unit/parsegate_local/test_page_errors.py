"""An error on a page costs only that page, and the log says where it was raised, without the page's text."""

import io
import zipfile
from contextlib import closing

import pytest
from openpyxl import Workbook

from domain.errors import DocumentRefused
from parsegate_local.pool import ParserPool
from tests.support.samples.drawn_pages import LEASE, RENT, paragraph, pdf, reasons
from tests.support.samples.local_parsing import parse, saved

TWO_PAGES = pdf(paragraph(60, 100, LEASE), paragraph(60, 100, RENT))


def test_a_bug_on_one_page_is_logged_without_its_text(monkeypatch, caplog):
    def fail_on_rent(words):
        if words[0].text == "Rent":
            raise KeyError(words[0].text)

    monkeypatch.setattr("parsegate_local.pdf.draft._has_ruby", fail_on_rent)
    assert reasons(TWO_PAGES) == ["plain_text", "unreadable"]
    assert [page.success for page in parse(TWO_PAGES, "a.pdf").pages] == [True, False]
    assert len(caplog.messages) == 2
    assert all("KeyError" in message and "parsegate_local.pdf.draft:" in message for message in caplog.messages)
    assert "Rent" not in caplog.text


@pytest.mark.slow
def test_a_child_reports_a_page_error_to_the_log_of_its_parent(caplog):
    damaged = TWO_PAGES.replace(b"/Kids[3 0 R 5 0 R]", b"/Kids[3 0 R 9 0 R]")
    with closing(ParserPool()) as pool:
        assert [page.reason for page in pool.classify(io.BytesIO(damaged)).classes] == ["plain_text", "unreadable"]
    assert "page 2: PdfiumError" in caplog.text


@pytest.mark.slow
def test_an_error_that_passes_for_a_damaged_office_file_is_logged(caplog):
    content = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(saved(Workbook()))) as whole, zipfile.ZipFile(content, "w") as damaged:
        for name in set(whole.namelist()) - {"xl/worksheets/sheet1.xml"}:
            damaged.writestr(name, whole.read(name))
    with closing(ParserPool()) as pool, pytest.raises(DocumentRefused):
        pool.parse(content, "a.xlsx")
    assert "KeyError in parsegate_local.office." in caplog.text
