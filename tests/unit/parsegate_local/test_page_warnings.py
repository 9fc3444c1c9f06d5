"""Each page of a PDF or an image says why it may be wrong, and the document's warnings summarize that."""

import io
from contextlib import closing

import pytest

from domain.job.documents import UNVERIFIED_WARNING
from domain.result.page_warnings import OCR_WARNING
from parsegate_local.pool import ParserPool
from parsegate_local.process.steps import BATCH_PAGES
from tests.support.samples.drawn_pages import doubted_pdf
from tests.support.samples.local_parsing import parse, scan
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.scans import encoded, scanned_pdf


def doubted(document):
    return [page.page_number for page in document.pages if page.warnings]


def test_every_doubted_page_has_a_warning_and_the_document_counts_those_that_it_does_not_name():
    document = parse(doubted_pdf("D" * 10 + "pDpD"), "a.pdf")

    assert doubted(document) == [*range(1, 11), 12, 14]
    assert [document.pages[index].warnings for index in (10, 12)] == [(), ()]
    assert ["9, 10 and 2 more" in warning for warning in document.warnings] == [True]


def test_a_selection_keeps_each_warning_on_its_page():
    assert doubted(parse(doubted_pdf("DpDpD"), "a.pdf", target_pages="2-3,5")) == [3, 5]


@pytest.mark.slow
def test_warnings_come_back_from_the_children_that_share_a_document():
    content = doubted_pdf("pD" * BATCH_PAGES)
    with closing(ParserPool(max_children=2)) as pool:
        assert pool.parse(io.BytesIO(content), "a.pdf") == parse(content, "a.pdf")


def test_an_unverified_page_is_never_free_of_doubt():
    document = parse(mixed_pdf("pT"), "a.pdf", verify=False)

    assert (document.pages[0].warnings, doubted(document)) == (None, [2])
    assert document.warnings[0] == UNVERIFIED_WARNING


def test_a_failed_page_is_never_free_of_doubt():
    page = parse(mixed_pdf("pS"), "a.pdf").pages[1]

    assert (page.success, page.warnings) == (False, None)


@pytest.mark.parametrize(
    "make",
    [lambda: encoded(scan()), lambda: scanned_pdf(scan()), lambda: scanned_pdf(scan(), stamp="Exhibit 7")],
    ids=["image", "scan", "stamped scan"],
)
@pytest.mark.parametrize("verify", [True, False])
def test_a_page_that_ocr_read_says_so_and_the_document_does_not(make, verify):
    document = parse(make(), "a", verify=verify)

    assert document.pages[0].warnings == (OCR_WARNING,)
    assert set(document.warnings) <= {UNVERIFIED_WARNING}


def test_a_scan_with_a_problem_stands_out():
    document = parse(encoded(scan()), "a.png", languages=["en", "de"])

    assert ["tesseract-ocr-deu" in warning for warning in document.pages[0].warnings] == [True, False]
    assert ["tesseract-ocr-deu" in warning for warning in document.warnings] == [True]


def test_other_files_have_no_page_warnings():
    assert parse("The rent is due.").pages[0].warnings is None
