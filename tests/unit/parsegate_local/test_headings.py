"""Headings are those of the document's outline, each at its level."""

import io
import re

import pytest

from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.process import steps
from tests.support.samples.drawn_pages import LEASE, RENT, lines, paragraph, pdf, text
from tests.support.samples.local_parsing import parse


def headings(*pages):
    content = pdf(*pages)
    parsed = parse(content, "a.pdf")
    assert classify_pdf(io.BytesIO(content)).pages == parsed.pages
    return re.findall(r"^#+ .*", parsed.markdown, re.M)


def sections(*titles, words=LEASE):
    """Each title is its words and its size."""
    return b"".join(
        text(60, 250 + 90 * index, title, font="B", size=size) + paragraph(60, 275 + 90 * index, words)
        for index, (title, size) in enumerate(titles)
    )


@pytest.mark.parametrize(("top", "expected"), [(80, ["### Repairs"]), (44, [])], ids=["text", "header"])
def test_a_bold_first_line_is_a_heading_unless_it_stands_where_headers_do(top, expected):
    assert headings(text(60, top, "Repairs", font="B") + paragraph(60, 106, LEASE)) == expected


@pytest.mark.parametrize("address", ["Dayton, OH 45402", "London EC1A 4HD", "Tel. +49 30 1234", "www.example.org"])
def test_a_letterhead_is_no_heading(address):
    letterhead = text(60, 60, "Northlight Mutual", font="B", size=20) + lines(60, 80, ["4 Mill Road", address], size=9)
    assert headings(letterhead + sections(("Your claim", 11))) == ["### Your claim"]


def test_the_only_heading_of_a_letter_is_its_subject():
    letterhead = text(60, 60, "Northlight Mutual", font="B", size=20) + text(60, 80, "4 Mill Road, Leeds", size=9)
    opening = text(60, 170, "Dear Ms Lee,") + text(60, 200, "Your claim", font="B") + paragraph(60, 230, LEASE)
    closing = text(60, 300, "Yours sincerely,") + text(60, 330, "Ann Smith", font="B") + text(60, 344, "Director")
    assert headings(letterhead + opening + closing) == ["### Your claim"]


def test_a_bold_footer_close_to_the_text_is_no_heading():
    page = paragraph(60, 300, LEASE) + paragraph(60, 708, RENT) + text(60, 752, "Company confidential", font="B")
    assert headings(page) == []


def test_numbers_give_the_levels_of_headings_in_one_style():
    found = headings(sections(("1. Rent", 11), ("1.1 Amount", 11), ("1.1.1 Index", 11), ("2. Repairs", 11)))
    assert found == ["### 1. Rent", "#### 1.1 Amount", "##### 1.1.1 Index", "### 2. Repairs"]


def test_a_style_keeps_its_level_on_a_page_without_the_larger_ones(monkeypatch):
    monkeypatch.setattr(steps, "BATCH_PAGES", 1)
    found = headings(sections(("Rent", 16), ("Amount", 13.5)), sections(("Interest", 13.5), words=RENT))
    assert found == ["## Rent", "### Amount", "### Interest"]


def test_a_subsection_is_below_its_section_although_it_is_set_larger():
    assert headings(sections(("1 Rent", 11), ("1.1 Amount", 12))) == ["### 1 Rent", "#### 1.1 Amount"]


def centred(top, words, width):
    """`width` is that of the words, in points."""
    return text(300 - width / 2, top, words, font="B")


@pytest.mark.parametrize(
    ("below", "expected"),
    [("Repairs", ["Owner:", "Repairs"]), ("", ["Owner:", "Ann Smith"])],
    ids=["heads nothing", "heads text"],
)
def test_a_bold_name_under_a_label_is_a_heading_only_if_text_follows(below, expected):
    label = text(60, 200, "Owner:", font="B") + text(60, 215, "Ann Smith", font="B", size=12)
    page = paragraph(60, 120, RENT) + label + text(60, 245, below, font="B") + paragraph(60, 270, LEASE)
    assert [found.lstrip("# ") for found in headings(page)] == expected


@pytest.mark.parametrize(("date", "width"), [("Adopted August 5, 2024", 130), ("Adopted 1-14-2022", 98)])
def test_a_date_centred_under_a_title_is_no_heading(date, width):
    page = centred(150, "Charter", 40) + centred(180, date, width) + paragraph(60, 220, LEASE)
    assert headings(page) == ["### Charter"]


def test_a_date_that_heads_an_entry_is_a_heading():
    page = text(60, 150, "Meetings", font="B") + text(60, 180, "5 August 2024", font="B") + paragraph(60, 205, LEASE)
    assert headings(page) == ["### Meetings", "### 5 August 2024"]


def test_a_centred_title_is_one_heading_although_its_lines_are_short():
    title = centred(150, "Technical Charter", 94) + centred(164, "for", 15) + centred(178, "Northlight Mutual", 80)
    assert headings(title + paragraph(60, 220, LEASE)) == ["### Technical Charter for Northlight Mutual"]


@pytest.mark.parametrize(
    ("title", "size", "expected"),
    [
        ("Repairs", 24, ["# Chapter 3 Repairs"]),
        ("Repairs", 14, ["# Chapter 3", "## Repairs"]),
        ("Article 1", 20, ["# Chapter 3", "# Article 1"]),
    ],
    ids=["title", "smaller section", "numbered section"],
)
def test_the_number_of_a_chapter_is_joined_to_its_title(title, size, expected):
    page = text(60, 200, "Chapter 3", font="B", size=20) + text(60, 250, title, font="B", size=size)
    assert headings(page + paragraph(60, 290, LEASE)) == expected
