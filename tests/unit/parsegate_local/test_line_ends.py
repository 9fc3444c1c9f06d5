"""Lines stay lines in cells, listings and addresses, and a text that only wraps is joined."""

import textwrap

import pytest

from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, lines, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import parse

COURIER_WIDTH_PT = 6
"""Of a letter in 10 points."""


def table(cell, *, width=300):
    """A ruled table. Its last cell begins at 200 points, and has the given drawing from 335 points down."""
    rules = b"".join(box(60, top, 140 + width, 0.5) for top in (300, 320, 440))
    rules += b"".join(box(left, 300, 0.5, 140) for left in (60, 200, 200 + width))
    labels = text(65, 314, "Subject") + text(205, 314, "A") + text(65, 335, "Damage")
    return pdf(paragraph(60, 200, LEASE) + rules + labels + cell)


def last_cell(page):
    return page.markdown.rpartition("| Damage | ")[2].removesuffix(" |")


@pytest.mark.parametrize(
    "texts",
    [
        ["Covered", "• Fire", "• Storm", "Not covered", "• Flood"],
        ["12", "250", "500"],
        ["100-", "-", "500"],
        ["A-", "B+"],
        ["apples", "sweet peas", "leeks"],
        ["Paid by the tenant", "except for water"],
        ["Ann Lee", "4 Mill Lane", "ann@example.org"],
    ],
    ids=["bullets", "numbers", "dashes", "grades", "small letters", "short sentence", "address"],
)
def test_the_lines_of_a_cell_stay_apart(texts):
    assert last_cell(kept(table(lines(205, 335, texts)))) == "<br>".join(texts)


@pytest.mark.parametrize("share", [0.5, 1], ids=["centred", "flush right"])
def test_the_lines_of_a_cell_stay_apart_however_they_are_aligned(share):
    texts = ["Fire", "Storm and flood"]
    lefts = [205 + share * (290 - COURIER_WIDTH_PT * len(words)) for words in texts]
    drawing = b"".join(text(lefts[row], 335 + 14 * row, texts[row], font="M", size=10) for row in range(2))
    assert last_cell(kept(table(drawing))) == "Fire<br>Storm and flood"


@pytest.mark.parametrize(
    ("texts", "width"),
    [
        (["12", "250", "500"], 30),
        (["• Storm damage", "Not covered", "• Flood"], 90),
        (["Phone: 555 0142", "Fax: 555 0143"], 95),
        (["Ann Lee", "14 Orchard Road", "Leeds"], 95),
        (["EUR 1,200", "EUR 250"], 64),
        (["1 May 2026", "3 June 2026"], 75),
    ],
    ids=["numbers", "bullets", "labels", "address", "amounts", "dates"],
)
def test_the_lines_of_a_cell_that_they_fill_stay_apart(texts, width):
    assert last_cell(kept(table(lines(205, 335, texts), width=width))) == "<br>".join(texts)


@pytest.mark.parametrize("sentence", [RENT, "Rent is paid to the Northlight Mutual Housing Society Of Leeds by 1 May."])
@pytest.mark.parametrize("letters", [30, 37, 48])
def test_a_sentence_that_wraps_in_its_cell_stays_one_line(sentence, letters):
    cell = paragraph(205, 335, sentence, width=letters, font="M", size=10)
    assert last_cell(kept(table(cell, width=10 + COURIER_WIDTH_PT * letters))) == sentence


def test_a_sentence_that_wraps_before_the_edge_of_its_cell_stays_one_line():
    assert last_cell(kept(table(paragraph(205, 335, RENT, width=40)))) == RENT
    texts = ["Either party may end the lease within", "30 days of its start."]
    assert last_cell(kept(table(lines(205, 335, texts)))) == " ".join(texts)


def test_a_number_that_its_cell_may_have_cut_is_paid_for():
    assert reasons(table(lines(205, 335, ["12500", "00"]), width=42)) == ["layout"]


LISTINGS = {
    "Python": "for room in rooms:\n    if room.is_let:\n        continue\n    yield room\n\nreturn None",
    "SQL": "SELECT name\nFROM tenants\nWHERE paid\n  AND room IN\n    (SELECT number\n     FROM rooms)",
    "shell": "cd house\ngit pull origin main\nmake install",
    "two lines": "make clean\nmake install",
    "log": "09:00 INFO The door is open\n09:05 WARN The roof is wet\n09:10 INFO It is shut\n09:15 INFO All done",
}


@pytest.mark.parametrize("name", LISTINGS)
def test_a_listing_that_fills_its_page_keeps_its_lines(name):
    drawing = text(60, 170, LEASE[:80]) + lines(60, 200, LISTINGS[name].split("\n"), font="M")
    assert kept(pdf(drawing)).markdown.endswith(f"\n\n```\n{LISTINGS[name]}\n```")


def test_the_first_lines_of_a_listing_are_no_header():
    listing = f"import rooms\nimport rent\n\n{LISTINGS['Python']}"
    assert kept(pdf(lines(60, 60, listing.split("\n"), font="M"))).markdown == f"```\n{listing}\n```"


def test_a_typed_page_has_paragraphs_around_its_listing():
    listing = "while rent.is_due:\n    if late:\n        remind\n    wait"
    prose = f"{LEASE} {RENT}"
    typed = [*textwrap.wrap(prose, 70), "", *listing.split("\n"), "", *textwrap.wrap(prose, 70)]
    assert kept(pdf(lines(60, 200, typed, font="M"))).markdown == f"{prose}\n\n```\n{listing}\n```\n\n{prose}"


def test_a_narrow_typed_quotation_is_no_listing():
    quotation = [f"     {words}" for words in textwrap.wrap(LEASE, 42)]
    typed = [*textwrap.wrap(RENT, 75), "", *quotation, "", *textwrap.wrap(RENT, 75)]
    assert kept(pdf(lines(60, 200, typed, font="M"))).markdown.split("\n\n") == [RENT, LEASE, RENT]


def test_a_typed_letter_is_no_listing():
    typed = ["Ann Lee", "4 Mill Lane", "Leeds", "", "Dear Ann,", "", *textwrap.wrap(RENT, 70), "", "Yours,", "Tom"]
    markdown = kept(pdf(lines(60, 200, typed, font="M"))).markdown
    assert RENT in markdown
    assert "```" not in markdown


@pytest.mark.parametrize("second", ["office@example.org", "ann.lee@example.org", "doi:10.5555/12"])
@pytest.mark.parametrize("first", ["https://www.northlight.example.com", "www.northlight.example/rooms/"])
def test_two_addresses_are_not_joined(first, second):
    texts = ["4 Mill Lane", "Leeds", first, second]
    assert kept(pdf(paragraph(60, 200, LEASE) + lines(60, 300, texts))).markdown.endswith("\n".join(texts))
    assert kept(pdf(lines(60, 300, [first, second]))).markdown == f"{first}\n{second}"


@pytest.mark.parametrize("space", ["", " "], ids=["no space character", "space character"])
@pytest.mark.parametrize(
    ("start", "rest"),
    [
        ("doi:10.5555/", "S0140-6736(20)30183-5"),
        ("https://doi.org/10.5555/", "8812"),
        ("https://doi.org/", "10.5555/8812"),
        ("DOI 10.5555/rent/", "AB"),
        ("DOI 10.", "5555/8812"),
        ("doi:10.5555/j.rent.", "2021.04.017"),
        ("doi:10.5555/S0140-6736(20)", "30183-5"),
        ("https://example.org/rules/", "2026-03"),
        ("ann@example.", "org"),
    ],
)
def test_an_address_that_wraps_stays_in_one_piece(start, rest, space):
    texts = [LEASE[:76], f"owner, as the court has held in the case that is at {start}{space}", rest]
    assert kept(pdf(lines(60, 200, texts))).markdown.endswith(start + rest)


def test_a_doi_stays_in_one_piece_between_widely_spaced_lines():
    texts = ["Lee, A. (2021). Rent. doi:10.5555/S0140-", "6736(20)30183-5"]
    assert kept(pdf(lines(60, 200, texts, pitch=20))).markdown == "".join(texts)


@pytest.mark.parametrize("first", ["www.northlight.example.com", "https://northlight.example/contact"])
def test_a_second_host_after_an_address_is_not_joined_to_it(first):
    texts = [first, "shop.example.org"]
    assert parse(pdf(lines(60, 200, texts)), "a.pdf").markdown.split() == texts
    assert kept(pdf(paragraph(60, 200, LEASE) + lines(60, 300, texts))).markdown.endswith("\n".join(texts))
