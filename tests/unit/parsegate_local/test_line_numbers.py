"""Numbers down the side of a page are left out only if they count its lines, and a page says when that is uncertain."""

import re
import textwrap

import pytest

from domain.result.page_warnings import may_be_wrong
from tests.support.samples.drawn_pages import LEASE, RENT, kept, lines, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import one_page, parse

LEFT_OUT = may_be_wrong("a column of numbers beside its text was taken for line numbers, and left out.")
IN_TEXT = may_be_wrong("its text includes numbers that may only count its lines.")

EVENTS = [
    "leased the field behind the old mill",
    "dug the pond and planted the hedge",
    "built a shed for the shared tools",
    "took over the orchard from the parish",
    "laid a path to the gate",
    "bought a press for the apples",
    "opened the garden to the school",
    "lost the greenhouse in a storm",
    "raised the money for a new one",
    "set up two hives of bees",
    "won a prize at the county show",
    "renewed the lease for ten years",
]
LONG_EVENTS = [
    f"{event} with the help of many of the neighbours" if index in {0, 3, 6} else event
    for index, event in enumerate(EVENTS)
]
BILL = [
    "The council shall keep a register of every allotment",
    "within the district, and the register shall remain avail-",
    "able to the public at the office of the clerk on each day",
    "on which that office is open. A holder who does not till",
    "the allotment for two seasons may be given notice, and",
    "the council may then offer it to the first person on the",
    "waiting list. No notice shall take effect before the end",
    "of the season in which it was given, unless the holder",
    "has agreed to an earlier date or has left the district and",
    "has not given a new address to the clerk. The rent for",
    "each allotment shall be fixed once a year at a public",
    "meeting of the council.",
]
PARTS = ["roof", "walls", "doors", "stairs", "yard"]
NUMBERS = {"years": range(2011, 2023), "items": range(1, 13), "points": range(10, 130, 10)}


def apart(numbers, texts, *, pitch=14, **style):
    """Texts with their numbers in a column of their own."""
    return lines(40, 200, map(str, numbers), pitch=pitch, **style) + lines(90, 200, texts, pitch=pitch, **style)


def close(texts, *, indented=(), **style):
    """Texts that follow their numbers after a plain space, as in a bill of Congress, unless they are `indented`."""
    drawing = b""
    for number, words in enumerate(texts, 1):
        left = 66 if number < 10 else 60
        top = 200 + 22 * number
        if number in indented:
            drawing += text(left, top, str(number), **style) + text(100, top, words, **style)
        else:
            drawing += text(left, top, f"{number} {words}", **style)
    return drawing


def words_of(drawing):
    return " ".join(one_page(pdf(drawing), "a.pdf").text.split())


def number_warnings(drawing):
    return [warning for warning in one_page(pdf(drawing), "a.pdf").warnings if warning in {LEFT_OUT, IN_TEXT}]


def alone(numbers):
    return apart(numbers, EVENTS)


def amid_prose(numbers):
    return paragraph(40, 120, LEASE) + apart(numbers, EVENTS) + paragraph(40, 420, RENT)


def with_long_items(numbers):
    return apart(numbers, LONG_EVENTS)


def wrapped(numbers):
    first_rows = [f"{event} with the help of many of the neighbours and" for event in EVENTS]
    return apart(numbers, first_rows, pitch=28) + lines(90, 214, ["of the parish council"] * 12, pitch=28)


def in_a_table(numbers):
    return apart(numbers, EVENTS) + lines(340, 200, ["paid for by the members of the club"] * 12)


@pytest.mark.parametrize("layout", [alone, amid_prose, with_long_items, wrapped, in_a_table])
@pytest.mark.parametrize("kind", NUMBERS)
def test_items_in_lower_case_keep_their_numbers(layout, kind):
    page = one_page(pdf(layout(NUMBERS[kind])), "a.pdf")
    words = " ".join(page.text.split())
    for number, event in zip(NUMBERS[kind], EVENTS, strict=True):
        assert f"{number} {event}" in words
    assert LEFT_OUT not in page.warnings


def test_items_that_follow_their_numbers_after_a_space_keep_them():
    expected = " ".join(f"{number} {event}" for number, event in enumerate(LONG_EVENTS, 1))
    assert words_of(close(LONG_EVENTS)) == expected


@pytest.mark.parametrize("grades", ["D C- C C+ B- B B+ A- A A+", "BB BB+ BBB- BBB A- A A+ AA- AA AAA"])
def test_a_grade_with_a_minus_is_no_hyphenated_word(grades):
    rows = [f"or more earns the grade {grade}" for grade in grades.split()]
    numbers = range(50, 100, 5)
    numbered = [f"{number} {row}" for number, row in zip(numbers, rows, strict=True)]
    for drawing in (lines(60, 200, numbered), apart(numbers, rows)):
        assert re.findall(r"\d+", words_of(drawing)) == list(map(str, numbers))


def test_a_dash_that_introduces_a_list_is_no_hyphenated_word():
    introduction = text(60, 186, "The club has done something new in every year, namely-")
    numbered = [f"{number} {event}" for number, event in enumerate(EVENTS, 11)]
    assert words_of(introduction + lines(60, 200, numbered)).endswith(" ".join(numbered))


def test_years_stay_even_if_a_row_ends_in_a_hyphen():
    rows = [*EVENTS[:5], "bought a press and began to sell the fruit pre-", *EVENTS[6:]]
    numbered = [f"{year} {row}" for year, row in zip(NUMBERS["years"], rows, strict=True)]
    assert re.findall(r"\d+", words_of(lines(60, 200, numbered))) == list(map(str, NUMBERS["years"]))


def test_years_stay_even_beside_rows_as_long_as_prose():
    rows = [f"{event} with the help of many of the neighbours" for event in EVENTS[:4]]
    expected = " ".join(f"{year} {row}" for year, row in enumerate(rows, 2018))
    assert words_of(apart(range(2018, 2022), rows)) == expected


def test_a_count_that_reaches_the_years_still_loses_its_numbers():
    rows = textwrap.wrap(f"{LEASE} {RENT}", 90)[:4]
    assert words_of(apart(range(1798, 1802), rows)) == " ".join(rows)


def test_long_clauses_that_end_in_a_semicolon_keep_their_numbers():
    rows = [f"to keep the {part} of the building in good repair at all times of the year;" for part in PARTS]
    expected = " ".join(f"{number} {row}" for number, row in enumerate(rows, 1))
    assert words_of(apart(range(1, 6), rows)) == expected


def test_the_last_page_of_a_manuscript_loses_its_line_numbers():
    rows = textwrap.wrap(f"{LEASE} {RENT}", 90)[:4]
    assert kept(pdf(apart(range(411, 415), rows))).text.split() == " ".join(rows).split()


def test_short_rows_lose_their_line_numbers_if_two_end_within_a_word():
    rows = ["The register shall remain avail-", "able to all the people in the dis-", "trict on each working day."]
    expected = "The register shall remain available to all the people in the district on each working day."
    assert words_of(apart(range(1, 4), rows)) == expected


def test_monospaced_rows_lose_their_line_numbers():
    assert words_of(apart(range(1, 13), EVENTS, font="M")) == " ".join(EVENTS)


@pytest.mark.parametrize("numbers", [range(101, 106), range(1, 6), range(201, 213), range(10, 130, 10)])
def test_any_other_typewritten_column_stays(numbers):
    rows = EVENTS[: len(numbers)]
    expected = " ".join(f"{number} {row}" for number, row in zip(numbers, rows, strict=True))
    assert words_of(apart(numbers, rows, font="M")) == expected


@pytest.mark.parametrize(("first", "style"), [(1, {"font": "T"}), (41, {"font": "M", "size": 7})])
def test_a_short_listing_loses_numbers_in_another_type(first, style):
    numbers = lines(40, 200, map(str, range(first, first + 5)), **style)
    assert words_of(numbers + lines(90, 200, EVENTS[:5], font="M")) == " ".join(EVENTS[:5])


@pytest.mark.parametrize(
    ("counts", "has_numbers"),
    [
        ([range(1, 13), range(13, 25), range(25, 29)], [False, False, False]),
        ([range(1, 13), range(101, 113)], [False, True]),
        ([range(101, 113), range(113, 125)], [True, True]),
    ],
    ids=["a listing", "flats after a listing", "flats on two pages"],
)
def test_typewritten_numbers_are_left_out_if_they_continue_line_numbers(counts, has_numbers):
    content = pdf(*(apart(numbers, EVENTS[: len(numbers)], font="M") for numbers in counts))
    assert [bool(re.search(r"\d", page.text)) for page in parse(content, "a.pdf").pages] == has_numbers


def test_monospaced_rows_keep_their_years():
    expected = " ".join(f"{year} {event}" for year, event in zip(NUMBERS["years"], EVENTS, strict=True))
    assert words_of(apart(NUMBERS["years"], EVENTS, font="M")) == expected


def test_monospaced_years_that_look_like_ruled_paper_get_a_warning():
    rows = ["" if index in {2, 7} else event for index, event in enumerate(EVENTS)]
    assert number_warnings(apart(NUMBERS["years"], rows, font="M")) == [LEFT_OUT]


@pytest.mark.parametrize("indented", [(), (1, 12)])
def test_a_bill_loses_line_numbers_that_stand_close_to_its_text(indented):
    page = kept(pdf(close(BILL, indented=indented)))
    assert " ".join(page.text.split()) == " ".join(BILL).replace("avail- able", "available")


@pytest.mark.parametrize(
    "drawing",
    [
        close(BILL[:3]),
        close([row.replace("avail-", "usable") for row in BILL]),
        close(BILL, font="M"),
        apart(range(1, 13), BILL),
        text(40, 228, "5") + text(40, 298, "10") + text(40, 368, "15") + lines(90, 200, [*BILL, *BILL[2:6]]),
    ],
    ids=["few", "no hyphen", "monospaced", "one hyphen", "every fifth line"],
)
def test_line_numbers_that_stay_are_paid_for_and_get_a_warning(drawing):
    assert reasons(pdf(drawing)) != ["plain_text"]
    assert number_warnings(drawing) == [IN_TEXT]


def test_ruled_paper_without_prose_loses_its_numbers_with_a_warning():
    caption = ["Harbour Stores, Plaintiff", "Northlight Mutual, Defendant"]
    drawing = lines(40, 80, map(str, range(1, 29)), pitch=24) + lines(90, 224, caption, pitch=48)
    assert words_of(drawing) == " ".join(caption)
    assert number_warnings(drawing) == [LEFT_OUT]
    assert reasons(pdf(drawing)) == ["layout"]


def test_ruled_paper_with_prose_loses_its_numbers_without_a_warning():
    rows = textwrap.wrap(f"{LEASE} {RENT}", 80)
    drawing = lines(40, 80, map(str, range(1, 29)), pitch=24) + lines(90, 224, rows, pitch=24)
    assert kept(pdf(drawing)).text.split() == " ".join(rows).split()


def test_numbers_that_a_table_takes_back_are_not_called_left_out():
    duties = ["Early shift", "Late shift", "Night shift", "", "Early shift", "", "Late shift"] * 2
    drawing = lines(60, 200, map(str, range(1, 15)), pitch=18)
    for index, duty in enumerate(duties):
        if duty:
            top = 200 + 18 * index
            drawing += text(120, top, duty) + text(260, top, "Ward B") + text(380, top, "7.5")
    page = one_page(pdf(drawing), "a.pdf")
    assert "3 Night shift Ward B 7.5" in " ".join(page.text.split())
    assert LEFT_OUT not in page.warnings
