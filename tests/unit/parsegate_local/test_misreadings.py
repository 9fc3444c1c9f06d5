"""A page that the parser is likely to misread is paid for, and a similar one that it reads well is kept."""

import textwrap

import pytest

from tests.support.samples.drawn_pages import LEASE, RENT, box, line, lines, paragraph, pdf, reasons, shown, text

PROSE = paragraph(60, 100, " ".join([LEASE, RENT] * 2))


@pytest.mark.parametrize(
    ("prices", "reason"),
    [(["10p per sheet", "free"], "table"), (["Ten", "Free"], "plain_text"), (["Free"], "plain_text")],
    ids=["joined", "apart", "one line"],
)
def test_a_cell_whose_lines_belong_to_those_of_its_neighbour(prices, reason):
    rules = b"".join(box(60, top, 380, 0.5) for top in (300, 320, 360))
    rules += b"".join(box(left, 300, 0.5, 60) for left in (60, 200, 360, 440))
    header = text(65, 314, "Document") + text(205, 314, "Form") + text(365, 314, "Price")
    row = text(65, 335, "Lease") + lines(205, 335, ["Hard copy", "Web site"]) + lines(365, 335, prices)
    assert reasons(pdf(PROSE + rules + header + row)) == [reason]


def test_line_numbers_that_stay_in_the_sentences_are_paid_for():
    texts = [*(f"Room {letter} Has Been Inspected" for letter in "ABCDEFGHIJKLMN"), *textwrap.wrap(LEASE, 60)]
    numbers = [str(number) for number in range(21, 21 + len(texts))]
    assert reasons(pdf(lines(40, 200, numbers) + lines(80, 200, texts))) == ["layout"]


@pytest.mark.parametrize(("has_box", "reason"), [(True, "layout"), (False, "plain_text")])
def test_a_sentence_that_runs_into_the_next_column_past_a_box(has_box, reason):
    left = lines(
        60, 200, [*textwrap.wrap(f"{LEASE} {RENT} {LEASE}", 45), "The owner shall give the tenant a copy of the"]
    )
    aside = paragraph(320, 200, RENT, width=45, font="T") if has_box else b""
    right = paragraph(320, 300 if has_box else 200, f"report on the state of the rooms. {LEASE}", width=45)
    assert reasons(pdf(left + aside + right)) == [reason]


@pytest.mark.parametrize(("is_added", "reason"), [(True, "layout"), (False, "plain_text")])
def test_a_hyphen_in_an_address_that_is_drawn_like_those_which_split_words(is_added, reason):
    start = "The long-term plan for the rooms is at https://example.org/plans/43cc-979a-dfc"
    drawing = line(
        60, 300, shown("The owner shall give the tenant notice in good time of each yearly inspec"), shown("-")
    )
    drawing += line(
        60, 314, shown("tion of the rooms, and shall afterwards send a copy of the written agree"), shown("-")
    )
    drawing += text(60, 328, "ment on the repairs.")
    drawing += line(60, 360, shown(start), shown("-")) if is_added else text(60, 360, f"{start}-")
    drawing += text(60, 374, "24d784c08.pdf for all to read.")
    assert reasons(pdf(PROSE + drawing)) == [reason]


@pytest.mark.parametrize(("rest", "reason"), [("en einddatum", "layout"), ("datum", "plain_text")])
def test_a_hyphen_before_a_conjunction_of_another_language(rest, reason):
    prose = paragraph(60, 100, " ".join([LEASE, RENT] * 14), size=7, pitch=8)
    ending = lines(60, 700, ["In het contract staat voor elke kamer van het huis een vaste begin-", f"{rest} vermeld."])
    assert reasons(pdf(prose + ending)) == [reason]
