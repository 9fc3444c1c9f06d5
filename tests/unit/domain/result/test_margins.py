"""Headers and footers, which the provider returns beside a page's Markdown."""

import pytest

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance
from domain.result.margins import with_margins
from domain.result.stored import decode_pages, encode_pages


def whole(markdown="", text="", **entry):
    return with_margins(ParsedPage(1, markdown, text), entry).whole_markdown


def test_a_page_stands_between_its_header_and_footer_without_the_tags():
    footer = "Annual report\n\n<page_number>3</page_number>"
    assert whole("Body\n", header="# Weekdays", footer=footer) == "# Weekdays\n\nBody\n\nAnnual report\n\n3"


@pytest.mark.parametrize(
    "markdown",
    [
        "Acme Ltd\n\nBody\n\nReport\n\n3",
        "# Acme Ltd\n\nBody\n\n*Report* 3",
        "![logo](a.png)\n\n**Acme  Ltd**\n\nBody\nReport\n3\n",
    ],
)
def test_what_the_markdown_has_already_is_not_added(markdown):
    assert whole(markdown, header="Acme Ltd", footer="Report\n\n<page_number>3</page_number>") == markdown


def test_the_same_words_within_a_line_and_a_number_within_the_page_are_no_repetition():
    body = "Acme sold\n\n3\n\nof 3"
    assert whole(body, header="Acme", footer="<page_number>3</page_number>") == f"Acme\n\n{body}\n\n3"


def test_a_page_without_markdown_does_not_repeat_what_its_text_has():
    text = "   Acme\n\nBody\n\nReport       3"
    assert whole(text=text, header="# Acme", footer="Report\n\n<page_number>3</page_number>") == text
    assert whole(header="Acme") == "Acme"


@pytest.mark.parametrize("value", [None, "", " \n", 7, {"md": "x"}, "<page_number></page_number>"])
def test_an_empty_or_unexpected_value_adds_nothing(value):
    assert whole("Body", header=value, footer=value) == "Body"


def test_any_header_can_be_stored_and_read_back():
    parsed = ParsedDocument((with_margins(ParsedPage(1, "Body"), {"header": "a\0\ud800", "footer": "b"}),))
    assert decode_pages(encode_pages(parsed, Provenance.REAL, False)).markdown == "a\ufffd\ufffd\n\nBody\n\nb"
