"""A page without proof of its own loses its line numbers by the proof of other pages, and keeps any other number."""

import io
import re
import textwrap
from types import SimpleNamespace

import pytest
from liteparse.types import AnnotationRect

from domain.result.page_warnings import may_be_wrong
from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.pdf.engine import Engine
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.rough_words import words_from_boxes
from parsegate_local.pdf.reader import read_pdf
from parsegate_local.pdf.second_opinion import found_tables
from parsegate_local.process.steps import Steps
from tests.support.samples.drawn_pages import LEASE, RENT, box, lines, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import parse

TOP = 200
PITCH = 24
PROSE = textwrap.wrap(" ".join([LEASE, RENT] * 4), 90)[:15]
TITLE = ["Early Sowing and the Yield of Winter Barley", "Department of Field Crops", "Example University"]
ITEMS = ["Lease of the warehouse", "Letter to the landlord", "Report of the surveyor", "Notice from the insurer"]
CLAUSES = [f"to keep the {part} of the building in good repair at all times of the year" for part in ("roof", "yard")]


def numbered(first, rows, *, step=1, size=11, left=40, top=TOP):
    """Rows that are counted from `first`. Those whose number is a multiple of `step` show it."""
    drawing = lines(90, top, rows, pitch=PITCH)
    for index in range(len(rows)):
        if (first + index) % step == 0:
            drawing += text(left, top + PITCH * index, str(first + index), size=size)
    return drawing


def continuing(first=1, **style):
    """Two proven pages, which count 30 lines."""
    return [numbered(first, PROSE, **style), numbered(first + 15, PROSE, **style)]


def beginning_again(**style):
    """Two proven pages, each of which counts from 1."""
    return [numbered(1, PROSE, **style)] * 2


def numbers_on(*pages):
    """The numbers in each page's text. A page that routing keeps must have the same ones."""
    content = pdf(*pages)
    found = [list(map(int, re.findall(r"\d+", page.text))) for page in parse(content, "a.pdf").pages]
    for page in classify_pdf(io.BytesIO(content)).pages:
        assert list(map(int, re.findall(r"\d+", page.text))) == found[page.page_number - 1]
    return found


@pytest.mark.parametrize("size", [7, 11])
def test_a_title_page_loses_the_numbers_that_later_pages_continue(size):
    pages = [numbered(1, TITLE, size=size), *continuing(4, size=size)]
    assert numbers_on(*pages) == [[], [], []]
    assert reasons(pdf(*pages)) == ["plain_text"] * 3


def test_small_numbers_continue_through_many_pages_without_proof():
    references = [numbered(first, ITEMS, size=7) for first in (31, 35, 39)]
    assert numbers_on(*continuing(size=7), *references) == [[]] * 5


def test_a_count_continues_past_a_page_without_numbers():
    figure = text(90, TOP, "Yield by the week of sowing")
    assert numbers_on(*continuing(), figure, numbered(31, ITEMS)) == [[]] * 4


def test_a_count_continues_between_the_margins_of_left_and_right_pages():
    pages = [numbered(1 + 15 * index, PROSE, left=20 + 40 * (index % 2)) for index in range(4)]
    assert numbers_on(*pages, numbered(61, ITEMS, left=20)) == [[]] * 5


def test_a_number_that_was_read_as_the_first_word_of_a_heading_is_left_out():
    heading = text(74, TOP - PITCH, "31", size=7) + text(90, TOP - PITCH, "Results", font="B", size=16)
    pages = [*continuing(size=7, left=74), heading + numbered(32, PROSE, size=7, left=74)]
    page = parse(pdf(*pages), "a.pdf").pages[2]
    assert page.markdown.splitlines()[0].lstrip("# ") == "Results"


def test_a_single_number_that_continues_the_count_is_left_out():
    assert numbers_on(*continuing(), numbered(31, ["Acknowledgements"]))[2] == []


def test_a_page_that_counts_every_fifth_line_from_the_start_loses_its_numbers():
    assert numbers_on(*beginning_again(step=5), numbered(1, ITEMS * 3, step=5, top=130))[2] == []


def test_the_caption_of_a_pleading_loses_its_numbers_without_a_doubt():
    ruled = lines(40, 80, map(str, range(1, 29)), pitch=PITCH)
    caption = lines(90, 224, ["Harbour Stores, Plaintiff", "Northlight Mutual, Defendant"], pitch=48)
    pages = [ruled + caption, *[ruled + lines(90, 224, PROSE, pitch=PITCH)] * 2]
    assert numbers_on(*pages)[0] == []
    assert reasons(pdf(*pages))[0] == "plain_text"


def test_one_proven_page_proves_nothing_for_another():
    assert numbers_on(numbered(1, PROSE, size=7), numbered(16, ITEMS, size=7))[1] == [16, 17, 18, 19]


def test_a_monospaced_listing_proves_nothing_for_another_page():
    rows = ["total = sum of all the rents", "print the total for the year"] * 3
    listings = [lines(40, TOP, map(str, range(n, n + 6))) + lines(90, TOP, rows, font="M") for n in (1, 7)]
    assert numbers_on(*listings, numbered(13, ITEMS))[2] == [13, 14, 15, 16]


def test_a_long_list_keeps_its_numbers_although_two_of_its_pages_look_like_prose():
    rows = [ITEMS, CLAUSES * 2, CLAUSES * 2, ITEMS]
    found = numbers_on(*(numbered(1 + 4 * index, page_rows) for index, page_rows in enumerate(rows)))
    assert (found[0], found[3]) == ([1, 2, 3, 4], [13, 14, 15, 16])


@pytest.mark.parametrize("proven", [continuing(), beginning_again()], ids=["continuing", "beginning again"])
def test_an_exhibit_keeps_the_numbers_of_its_list(proven):
    exhibit = text(250, 90, "Exhibit A", size=14) + numbered(1, ITEMS, top=130)
    assert numbers_on(*proven, exhibit)[2] == [1, 2, 3, 4]


def test_a_short_list_keeps_its_numbers_even_at_the_heights_of_the_line_numbers():
    assert numbers_on(*beginning_again(), numbered(1, ITEMS))[2] == [1, 2, 3, 4]


def test_a_short_last_page_loses_small_numbers_at_the_heights_of_the_line_numbers():
    assert numbers_on(*beginning_again(size=7), numbered(1, ITEMS, size=7))[2] == []


def test_a_short_list_keeps_small_numbers_at_other_heights_than_the_line_numbers():
    assert numbers_on(*beginning_again(size=7), numbered(1, ITEMS, size=7, top=130))[2] == [1, 2, 3, 4]


def test_a_fifth_heading_keeps_its_number_beside_pages_that_count_by_five():
    assert numbers_on(*beginning_again(step=5), numbered(5, ["Conclusions"]))[2] == [5]


def test_a_list_does_not_continue_the_count_of_a_page_that_began_again():
    assert numbers_on(*beginning_again(size=7), numbered(16, ITEMS, size=7))[2] == [16, 17, 18, 19]


def test_a_list_does_not_continue_a_count_that_ended_several_pages_earlier():
    unnumbered = [paragraph(90, TOP, LEASE)] * 2
    assert numbers_on(*continuing(), *unnumbered, numbered(31, ITEMS))[4] == [31, 32, 33, 34]


def test_footnotes_keep_their_numbers():
    opinion = paragraph(40, 120, LEASE) + lines(40, 660, ["1 See the lease.", "2 See the letter to the landlord."])
    assert numbers_on(*beginning_again(), opinion)[2] == [1, 2]


def test_a_date_that_happens_to_continue_the_count_stays():
    chronology = text(40, TOP, "31 March: the lease was signed.") + paragraph(40, 260, LEASE)
    assert numbers_on(*continuing(), chronology)[2] == [31]


def test_numbers_with_words_between_them_stay():
    notes = lines(40, TOP, ["31 See the lease, and", "the letter.", "32 See the report."])
    assert numbers_on(*continuing(), notes)[2] == [31, 32]


def test_a_list_keeps_its_fifth_number_beside_pages_that_count_by_five():
    assert numbers_on(*beginning_again(step=5), numbered(1, ITEMS * 2))[2] == list(range(1, 9))


def test_points_in_successive_rows_stay_beside_pages_that_count_by_five():
    points = lines(40, TOP, ["5", "10", "15", "20"]) + lines(90, TOP, ITEMS)
    assert numbers_on(*beginning_again(step=5), points)[2] == [5, 10, 15, 20]


def references(first):
    """Rows that have a line number, and a number of their own."""
    own = lines(90, TOP, map(str, range(1, 9)), pitch=PITCH) + lines(118, TOP, ITEMS * 2, pitch=PITCH)
    return lines(40, TOP, map(str, range(first, first + 8)), pitch=PITCH) + own


def test_numbered_references_lose_only_their_line_numbers_and_become_no_table():
    pages = [*continuing(), references(31)]
    assert numbers_on(*pages)[2] == list(range(1, 9))
    assert "|" not in parse(pdf(*pages), "a.pdf").pages[2].markdown


def test_a_table_without_rules_is_found_without_its_line_numbers():
    rows = numbered(31, ITEMS) + lines(300, TOP, ["Filed", "Missing"] * 2, pitch=PITCH)
    rows += lines(420, TOP, ["Clerk", "Judge"] * 2, pitch=PITCH)
    page = parse(pdf(*continuing(), rows), "a.pdf").pages[2]
    assert "| Letter to the landlord | Missing | Judge |" in page.markdown.splitlines()


def running_table():
    """A table without rules, at the top of the page."""
    columns = {60: ["Invoice", "4100"], 190: ["Customer", "Harbour Stores"], 340: ["Terms", "30 days"]}
    return b"".join(lines(left, 60, cells) for left, cells in {**columns, 460: ["Currency", "EUR"]}.items())


def test_a_table_that_is_repeated_at_the_top_of_each_page_stays_a_table():
    header = running_table()
    content = pdf(header + paragraph(60, 300, LEASE), header + paragraph(60, 300, RENT))
    for page in parse(content, "a.pdf").pages:
        assert "| 4100 | Harbour Stores | 30 days | EUR |" in page.markdown


def test_a_list_close_below_a_repeated_table_stays_a_list():
    header = running_table()
    markers = lines(60, 106, ["1.", "2.", "3.", "4."], pitch=18)
    lists = [textwrap.wrap(prose, 30)[:4] for prose in (LEASE, RENT)]
    content = pdf(*(header + markers + lines(110, 106, items, pitch=18) for items in lists))
    for page, items in zip(parse(content, "a.pdf").pages, lists, strict=True):
        assert f"1. {items[0]}" in page.markdown.splitlines()


def test_one_column_of_text_is_no_table_even_if_a_word_was_put_among_its_line_numbers():
    rows = [[Box(40, top, 110, top + 40), Box(120, top, 500, top + 40)] for top in (100, 150)]
    cells = [[SimpleNamespace(bbox=AnnotationRect(c.left, c.top, c.width, c.height)) for c in row] for row in rows]
    layout = SimpleNamespace(blocks=[SimpleNamespace(kind="table", header=None, rows=cells)])
    places = {"31": (40, 100), "32": (40, 150), "The": (90, 100), "tenant": (120, 100), "pays": (120, 150)}
    words = words_from_boxes((word, Box(left, top, left + 15, top + 11)) for word, (left, top) in places.items())
    assert found_tables(layout, words, {word for word in words if word.text.isdecimal()}) == []


def test_a_page_keeps_the_doubt_about_its_ruled_table():
    level = b"".join(box(200, top, 280, 0.5) for top in (440, 480, 520))
    upright = box(200, 440, 0.5, 80) + box(340, 440, 0.5, 80) + box(480, 440, 0.5, 80)
    crossing_the_rule = text(300, 465, "Dry in the summer") + text(210, 505, "Roof") + text(350, 505, "Wall")
    pages = [*continuing(), references(31) + level + upright + crossing_the_rule]
    assert numbers_on(*pages)[2] == list(range(1, 9))
    assert reasons(pdf(*pages))[2] == "table"
    warnings = parse(pdf(*pages), "a.pdf").pages[2].warnings
    assert may_be_wrong("it has a table whose cells could not be verified.") in warnings


def test_an_error_in_the_search_for_tables_fails_only_its_page(monkeypatch):
    begun = []

    def fail(engine, number):
        assert begun[-1] == [number]
        raise ValueError

    monkeypatch.setattr(Engine, "analyze", fail)
    table = b"".join(lines(left, TOP, ["Filed", "Missing"] * 3) for left in (90, 250, 400))
    content = io.BytesIO(pdf(table, paragraph(90, TOP, LEASE)))
    parsed = read_pdf(content, lambda count: [1, 2], [], Steps(begin=begun.append))
    assert [page.success for page in parsed.pages] == [False, True]
