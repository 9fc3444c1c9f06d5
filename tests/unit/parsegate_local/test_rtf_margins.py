"""An RTF document keeps the headers and footers that it shows."""

import pytest

from tests.support.samples.local_parsing import one_page

FONTS = r"{\fonttbl{\f0 Arial;}{\f1\fcharset2 Symbol;}}"


def lines_of(content):
    return one_page(rf"{{\rtf1\ansi\ansicpg1251\deff0{FONTS}{content}\pard Body\par}}", "a.rtf").text.split("\n")


def test_headers_come_before_the_body_and_footers_after_it():
    margins = r"\headery720{\footer\pard Page foot\par}{\header\pard Order {\b 17}}"
    assert lines_of(margins) == ["Order 17", "Body", "Page foot"]


def test_a_header_is_read_like_the_body():
    assert lines_of(r"{\header \'c4\'e0 5 {\f1 m}m{\super 2}{\v secret}\par}") == ["Да 5 μm²", "Body"]


def test_a_header_that_sections_repeat_appears_once():
    sections = r"{\header Order\par}One\par\sect{\header\qc Order\par}Two\par\sect{\header Annex\par}{\footer }"
    assert lines_of(sections) == ["Order", "Annex", "One", "Two", "Body"]


@pytest.mark.parametrize(
    ("switch", "shown"), [("", ["Right"]), (r"\titlepg", ["Right", "First"]), (r"\facingp", ["Left", "Right"])]
)
def test_a_header_that_is_switched_off_is_left_out(switch, shown):
    assert lines_of(switch + r"{\headerl Left\par}{\headerr Right\par}{\headerf First\par}") == [*shown, "Body"]
