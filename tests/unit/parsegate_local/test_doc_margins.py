"""A DOC file keeps the headers and footers that its pages show, as a DOCX file does."""

import struct

from tests.support.samples.local_parsing import parse
from tests.support.samples.office import doc_with_margins

TWO_PAGES = "One\r\x0cTwo"
ALL_KINDS = {"header": "Usual", "even header": "Even", "first header": "First"}


def lines(content):
    parsed = parse(content, "a.doc")
    assert parsed.warnings == ()
    return parsed.text.split()


def test_headers_come_before_the_text_and_footers_after_it():
    assert lines(doc_with_margins("Text", {"header": "Draft", "footer": "Część"})) == ["Draft", "Text", "Część"]


def test_a_field_gives_its_result_and_not_its_code():
    assert lines(doc_with_margins("Text", {"footer": "Page \x13 PAGE \x141\x15"})) == ["Text", "Page", "1"]


def test_headers_that_are_switched_off_are_left_out():
    assert lines(doc_with_margins(TWO_PAGES, ALL_KINDS)) == ["Usual", "One", "Two"]


def test_first_and_even_pages_can_have_their_own():
    content = doc_with_margins(TWO_PAGES, ALL_KINDS | {"title page": True}, even_pages=True)
    assert lines(content) == ["Even", "Usual", "First", "One", "Two"]


def test_a_single_page_has_only_its_own():
    assert lines(doc_with_margins("Text", ALL_KINDS | {"title page": True}, even_pages=True)) == ["First", "Text"]


def test_a_paragraph_that_starts_a_page_shows_the_header_of_later_pages():
    content = doc_with_margins("One\rTwo", ALL_KINDS | {"title page": True}, has_page_start=True)
    assert lines(content) == ["Usual", "First", "One", "Two"]


def test_each_distinct_header_is_written_once():
    sections = [{"header": "Terms"}, {"header": "Annex"}, {}, {"header": "Terms"}]
    assert lines(doc_with_margins(TWO_PAGES, *sections)) == ["Terms", "Annex", "One", "Two"]


def test_a_later_section_can_show_a_header_that_it_continues():
    assert lines(doc_with_margins(TWO_PAGES, {"first header": "First"}, {"title page": True}))[0] == "First"


def test_damaged_headers_get_a_warning_and_the_text_stays():
    content = bytearray(doc_with_margins("Text", {"header": "Draft"}))
    struct.pack_into("<I", content, content.index(b"\xec\xa5\xc1\0") + 0xF2, 10**6)
    parsed = parse(bytes(content), "a.doc")
    assert (parsed.text, len(parsed.warnings)) == ("Text", 1)
