"""How pages are written and joined for the reader."""

import pytest

from domain.job.documents import ParsedPage
from domain.result.reader_format import DEFAULT_SEPARATOR, ReaderFormat


def test_splitting_at_the_default_separator_gives_one_part_for_each_page():
    pages = [(1, "A\n---\nB"), (2, ""), (3, "---\nC\n---"), (4, "| --- |")]
    assert ReaderFormat().join(pages).split(DEFAULT_SEPARATOR) == ["A\n----\nB", "", "----\nC\n----", "| --- |"]


def test_templates_get_the_documents_own_page_numbers():
    style = ReaderFormat(page_separator="<{page_number}>", page_prefix="{pageNumber}{x}: ", page_suffix=".")
    pages = [(number, style.text(ParsedPage(number, text="{page_number}"))) for number in (3, 7)]
    assert style.join(pages) == "3{x}: {page_number}.<7>7{x}: {page_number}."


@pytest.mark.parametrize("markdown", ["Acme\n\nAcme sold 1\n\n1", "Acme sold 1"], ids=["repeated", "separate"])
def test_headers_and_footers_are_hidden_or_framed(markdown):
    def written(**options):
        return ReaderFormat(**options).markdown(ParsedPage(1, markdown), "Acme", "<page_number>1</page_number>")

    assert written() == "Acme\n\nAcme sold 1\n\n1"
    assert written(hide_headers=True, hide_footers=True) == "Acme sold 1"
    assert written(page_header_prefix="<", page_footer_suffix=">") == "<Acme\n\nAcme sold 1\n\n1>"


@pytest.mark.parametrize(("mode", "text"), [("raw_text", "raw"), ("blank_page", ""), ("error_message", "<broken>")])
def test_a_failed_page_is_replaced_as_the_caller_chose(mode, text):
    style = ReaderFormat(
        replace_failed_page_mode=mode,
        replace_failed_page_with_error_message_prefix="<",
        replace_failed_page_with_error_message_suffix=">",
    )
    page = ParsedPage(2, text="raw", success=False, error="broken")
    assert style.text(page) == style.markdown(page, None, None) == text
