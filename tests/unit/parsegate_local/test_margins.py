"""What repeats at the top and the bottom of pages is a running header or footer, and no table, form or heading."""

import io

import pytest

from parsegate_local.classifier.pages import classify_pdf
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import parse

BODIES = [paragraph(60, 190, words) + paragraph(60, 560, words[4:]) for words in (LEASE, RENT, RENT[5:])]


def row(top, *cells, **style):
    return b"".join(text(left, top, cell, **style) for left, cell in zip((60, 250, 450), cells, strict=False))


def control_block(number):
    return (
        row(40, "Document", "QP-12", "2024") + row(54, "Revision", "4", f"{number}") + row(68, "Owner", "Sales", "EN")
    )


def ruled_block(number):
    level = box(55, 30, 490, 1) + box(245, 55, 300, 1) + box(55, 80, 490, 1)
    upright = b"".join(box(left, 30, 1, 51) for left in (55, 245, 445, 544))
    return (
        level
        + upright
        + text(60, 48, "Northlight")
        + row(48, " ", "Manual", "QP-12")
        + row(72, " ", "Rev 4", f"{number}")
    )


MARGINS = {
    "rows and columns": control_block,
    "merged cells": ruled_block,
    "underscores": lambda number: text(60, 50, "_" * 70) + text(60, 750, "_" * 70) + text(60, 766, f"Page {number}"),
    "two figures": lambda number: row(752, "Report", "2024", f"{number}") + row(766, "Northlight", "17", "Internal"),
}


def pages_with(margin):
    return pdf(*(margin(number) + body for number, body in enumerate(BODIES, 1)))


@pytest.mark.parametrize("name", MARGINS)
def test_a_running_header_or_footer_costs_nothing(name):
    assert reasons(pdf(MARGINS[name](1) + BODIES[0])) != ["plain_text"]
    content = pages_with(MARGINS[name])
    assert reasons(content) == ["plain_text"] * 3
    assert parse(content, "a.pdf").warnings == ()


def test_each_value_of_a_header_stays_beside_its_label():
    second = classify_pdf(io.BytesIO(pages_with(control_block))).pages[1]
    assert second.text.startswith("Document QP-12 2024\nRevision 4 2\nOwner Sales EN\n")


def test_a_table_at_the_top_whose_values_change_is_paid_for():
    def amounts(number):
        return row(40, "Net", "EUR", f"{number * 70}") + row(54, "Tax", "EUR", f"{number * 7}")

    assert reasons(pages_with(amounts)) == ["table"] * 3


def test_the_repeated_titles_of_two_columns_are_not_parted_from_them():
    def page(left, right):
        titles = text(60, 130, "Covered") + text(320, 130, "Not covered")
        return titles + paragraph(60, 150, left, width=40) + paragraph(320, 150, right, width=40)

    assert "plain_text" not in reasons(pdf(page(LEASE, RENT), page(RENT, LEASE)))


def test_a_running_header_in_large_type_is_no_heading():
    content = pages_with(lambda number: text(60, 70, "Northlight Mutual", font="B", size=18))
    assert [page.markdown.partition("\n")[0] for page in parse(content, "a.pdf").pages] == ["**Northlight Mutual**"] * 3


def test_a_first_line_that_repeats_stays_in_its_sentence():
    pages = [text(60, 80, LEASE[:72]) + text(60, 97, f"owner of the {part}.") for part in ("house", "garage")]
    assert parse(pdf(*pages), "a.pdf").pages[0].markdown == f"{LEASE[:72].strip()} owner of the house."


ADDRESS = ["Northlight Mutual, 4 Mill Lane,", "Leeds LS1 4AB"]
NAME = ["Northlight Mutual", "Mill Lane Leeds"]
LINK = ["https://www.example.org/rooms/rules-for-", "tenants.html"]


def two_columns(top, texts, number):
    """Drawn row by row."""
    first = text(60, top, texts[0], size=9) + text(480, top, f"Page {number}", size=9)
    return first + text(60, top + 11, texts[1], size=9) + text(480, top + 11, "Internal", size=9)


FOOTERS = {
    "two lines each": lambda top, texts, number: two_columns(top, texts, number),
    "above a long line": lambda top, texts, number: (
        two_columns(top, texts, number) + text(60, top + 22, LEASE[:120], size=9)
    ),
    "close beside it": lambda top, texts, number: (
        text(60, top, texts[0], font="M", size=5)
        + text(69 + 3 * len(texts[0]), top, f"{number} / 3", size=5)
        + text(60, top + 6, texts[1], font="M", size=5)
    ),
    "before its last line": lambda top, texts, number: (
        text(100, top, texts[0], size=9)
        + text(60, top + 11, f"{number}", size=9)
        + text(100, top + 11, texts[1], size=9)
    ),
}


@pytest.mark.parametrize("top", [40, 750], ids=["header", "footer"])
@pytest.mark.parametrize(("texts", "joint"), [(ADDRESS, " "), (NAME, " "), (LINK, "")], ids=["postal", "short", "web"])
@pytest.mark.parametrize("name", FOOTERS)
def test_a_page_number_does_not_land_inside_a_wrapped_address(name, texts, joint, top):
    content = pages_with(lambda number: FOOTERS[name](top, texts, number))
    for page in parse(content, "a.pdf").pages:
        assert joint.join(texts) in page.markdown.replace("\n", " ")


def test_a_page_number_that_wraps_stays_after_its_word():
    content = pages_with(lambda number: row(750, "Northlight", "May 2026", "Page") + text(60, 764, f"{number}"))
    assert parse(content, "a.pdf").pages[1].text.endswith("Northlight\nMay 2026\nPage\n2")


@pytest.mark.parametrize(
    ("titles", "text_top", "is_heading"),
    [(["Raw Materials", "Competition"], 62, True), (["Raw Materials"], 82, False), (["Annual Report"] * 2, 62, False)],
    ids=["narrow margin", "far from the text", "repeated"],
)
def test_a_bold_first_line_is_a_heading_unless_it_is_a_running_header(titles, text_top, is_heading):
    pages = (
        text(60, 38, title, font="B") + paragraph(60, text_top, words)
        for title, words in zip(titles, (LEASE, RENT), strict=False)
    )
    assert kept(pdf(*pages)).markdown.startswith("#") == is_heading
