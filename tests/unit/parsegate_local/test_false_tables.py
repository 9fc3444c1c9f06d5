"""A table that its page contradicts is written as aligned text, and a sound one stays a table."""

import io
import json
import re
import textwrap
from collections import Counter
from itertools import pairwise
from types import SimpleNamespace

import pytest
from liteparse.types import AnnotationRect

from domain.result.page_warnings import may_be_wrong
from gateway.ocr.tables import replace_tables
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.engine import Engine
from parsegate_local.pdf.reader import read_pdf
from parsegate_local.process.steps import Steps
from tests.support.samples.drawn_pages import LEASE, RENT, box, lines, paragraph, pdf, reasons, text

WARNING = may_be_wrong(f"{Doubt.TABLE.value}.")
LEFTS = (60, 200, 300, 400)
EDGES = (55, 195, 295, 395, 480)
TOP = 200
PITCH = 16
HEADER = ("Region", "Units", "Price", "Total")
BODY = [
    ("North", "12", "4.50", "54.00"),
    ("South", "7", "", "21.70"),
    ("East", "130", "2.25", "292.50"),
    ("West", "9", "8.10", "72.90"),
]


def drawn(rows, *, top=TOP, lefts=LEFTS):
    return b"".join(
        text(left, top + PITCH * index, cell)
        for index, row in enumerate(rows)
        for left, cell in zip(lefts, row, strict=False)
        if cell
    )


DISTANT_TABLE = drawn([HEADER, *BODY], top=600)
"""It makes the reader ask liteparse for the page's tables."""


def found(row_edges, edges=EDGES):
    """A table as liteparse reports it. Its rows begin at these printed lines, and end before the last of them."""
    ys = [TOP - 12 + PITCH * index for index in row_edges]
    rows = [
        [
            SimpleNamespace(bbox=AnnotationRect(x=left, y=top, width=right - left, height=bottom - top))
            for left, right in pairwise(edges)
        ]
        for top, bottom in pairwise(ys)
    ]
    return SimpleNamespace(kind="table", header=None, rows=rows)


@pytest.fixture
def read(monkeypatch):
    """Read a page in which liteparse finds the given tables, so that no test depends on which mistakes it makes."""

    def read(drawing, *tables):
        layout = SimpleNamespace(width=600, blocks=tables)
        monkeypatch.setattr(Engine, "analyze", lambda self, number: layout)
        (page,) = read_pdf(io.BytesIO(pdf(drawing)), lambda count: [1], ["en"], Steps()).pages
        return page

    return read


def items(page, kind):
    return [item for item in json.loads(page.items_json)["items"] if item["type"] == kind]


def fenced(page):
    (item,) = items(page, "code")
    assert item["md"] in page.markdown
    assert item["value"] in page.text
    assert WARNING in page.warnings
    return item["value"]


def only_table(page):
    assert not items(page, "code")
    (item,) = items(page, "table")
    return [tuple(row) for row in item["rows"]]


def assert_aligned(aligned, rows):
    """Each row has a line, in which each cell is under its title and under no other."""
    printed = [line for line in aligned.split("\n") if line]
    starts = [printed[0].index(title) for title in rows[0]]
    cut = [tuple(line[start:end].strip() for start, end in pairwise([*starts, None])) for line in printed]
    assert cut == list(rows)


def test_a_sound_table_stays_a_table(read):
    page = read(paragraph(60, 150, LEASE) + drawn([HEADER, *BODY]) + paragraph(60, 290, RENT), found(range(6)))

    assert only_table(page) == [HEADER, *BODY]


@pytest.mark.parametrize(
    "table",
    [
        pytest.param(found([0, 1, 3, 5]), id="rows merged"),
        pytest.param(found(range(6), (55, 195, 395, 480)), id="columns merged"),
        pytest.param(found(range(6), EDGES[:-1]), id="last column left out"),
        pytest.param(found(range(3)), id="rows with an empty cell left out"),
    ],
)
def test_a_false_table_becomes_aligned_text(read, table):
    page = read(paragraph(60, 150, LEASE) + drawn([HEADER, *BODY[::-1]]) + paragraph(60, 290, RENT), table)

    assert_aligned(fenced(page), [HEADER, *BODY[::-1]])
    assert page.markdown.startswith(f"{LEASE}\n\n```\n")
    assert page.markdown.endswith(f"\n```\n\n{RENT}")
    assert not items(page, "table")


def test_the_pieces_of_one_table_become_one_text(read):
    rows = [HEADER, *BODY[:2], ("Abroad", "", "", ""), *BODY[2:]]

    assert_aligned(fenced(read(drawn(rows), found(range(4)), found(range(4, 7)))), rows)


def test_a_phrase_that_a_cell_cuts_is_whole_again(read):
    title = "Sales in the first quarter of the year, by region"
    page = read(text(60, TOP, title) + drawn([HEADER, *BODY], top=TOP + PITCH), found(range(7)))

    assert fenced(page).startswith(title)


def test_titles_of_groups_of_columns_stay_over_their_middle(read):
    lefts = (60, 150, 200, 250, 320, 370, 420)
    rows = [("", "", "Men", "", "", "Women", ""), ("Year", *"ABCDEF"), ("2020", *"123456"), ("2021", *"654321")]
    page = read(drawn(rows, lefts=lefts), found(range(1, 5), (*(left - 5 for left in lefts), 470)))

    groups, titles, *_ = fenced(page).split("\n")
    assert groups.index("Men") == titles.index("B")
    assert groups.index("Women") == titles.index("E")


def test_a_title_over_the_values_is_fenced_with_them(read):
    page = read(text(300, TOP - PITCH, "First quarter") + drawn([HEADER, *BODY]), found([0, 1, 3, 5]))

    title, header, *_ = fenced(page).split("\n")
    assert title.index("First quarter") == header.index("Price")


@pytest.mark.parametrize(("left", "line"), [(60, "Sales by region"), (300, "Table 3. Sales")])
def test_a_heading_or_caption_stays_above_the_fence(read, left, line):
    page = read(text(left, TOP - PITCH, line) + drawn([HEADER, *BODY]), found([0, 1, 3, 5]))

    assert_aligned(fenced(page), [HEADER, *BODY])


def test_labels_with_values_above_a_header_leave_the_table_a_table(read):
    summary = drawn([("Shops", "21"), ("Reporting", "20")], top=TOP - 2 * PITCH, lefts=(60, 150))

    assert only_table(read(summary + drawn([HEADER, *BODY]), found(range(6)))) == [HEADER, *BODY]


def test_a_row_of_years_above_a_header_belongs_to_the_table(read):
    years = drawn([("Year", "2022", "", "2023")], top=TOP - PITCH)

    assert fenced(read(years + drawn([HEADER, *BODY]), found(range(6)))).split()[:3] == ["Year", "2022", "2023"]


def test_a_struck_amount_is_still_marked_in_the_fence(read):
    stroke = box(400, TOP + PITCH - 3.5, 28, 0.5)

    assert "~~54.00~~" in fenced(read(drawn([HEADER, *BODY]) + stroke, found([0, 1, 3, 5])))


def test_a_missed_header_and_last_row_join_a_sound_table(read):
    page = read(drawn([HEADER, *BODY]), found(range(1, 5)))

    assert only_table(page) == [HEADER, *BODY]
    assert WARNING in page.warnings


def test_a_caption_and_a_note_stay_outside_the_table(read):
    caption = text(60, TOP - PITCH, "Table 3") + text(200, TOP - PITCH, "Sales by region")
    note = text(60, TOP + 5 * PITCH, "Source: the ledger")

    assert only_table(read(caption + drawn([HEADER, *BODY]) + note, found(range(6)))) == [HEADER, *BODY]


def ruled(row_edges, *, first_column_edges=None):
    upright = b"".join(box(x, TOP - 12, 0.5, PITCH * row_edges[-1]) for x in EDGES)
    level = b""
    for index in row_edges:
        left = EDGES[0] if index in (first_column_edges or row_edges) else EDGES[1]
        level += box(left, TOP - 12 + PITCH * index, EDGES[-1] - left, 0.5)
    return upright + level


def test_labels_without_rules_between_them_keep_their_rows(read):
    page = read(drawn([HEADER, *BODY]) + ruled(range(6), first_column_edges=(0, 1, 5)))

    assert_aligned(fenced(page), [HEADER, *BODY])


def test_a_line_that_belongs_to_the_next_row_does_not_stay_in_the_cell_above(read):
    wrapped = text(60, TOP + 3 * PITCH - 11, "Far")
    drawing = drawn([HEADER, BODY[0]]) + wrapped + drawn(BODY[2:], top=TOP + 3 * PITCH)

    assert "\n\nFar\nEast" in fenced(read(drawing, found([0, 1, 3, 4, 5])))


def test_a_merged_cell_with_wrapped_text_stays_in_its_table(read):
    labels = ("Shops in the", "north and in", "the east of", "the country")
    rows = [HEADER, *((label, *row[1:]) for label, row in zip(labels, BODY, strict=True))]
    page = read(drawn(rows) + ruled(range(6), first_column_edges=(0, 1, 5)))

    assert only_table(page)[1][0].split() == " ".join(labels).split()


def test_a_verified_table_is_not_touched(read):
    page = read(drawn([HEADER, *BODY]) + ruled(range(6)))

    assert only_table(page) == [HEADER, *BODY]
    assert WARNING not in page.warnings


PROSE = textwrap.wrap(" ".join([LEASE, RENT]).lower(), 36)


def test_prose_beside_a_table_is_not_fenced(read):
    lefts = (60, 130, 190, 250)
    column = lines(340, TOP - 4 * PITCH, PROSE, pitch=PITCH)
    page = read(drawn([HEADER, *BODY], lefts=lefts) + column, found(range(6), (55, 125, 185, 245, 330, 560)))

    assert_aligned(fenced(page), [HEADER, *BODY])
    assert " ".join(PROSE[4:9]) in " ".join(page.text.split())


def test_prose_beside_the_pieces_of_a_table_keeps_its_order(read):
    prose = textwrap.wrap(" ".join([LEASE, RENT, LEASE]).lower(), 36)[:14]
    rows = [HEADER, *BODY, *BODY]
    column = lines(60, TOP - 4 * PITCH, prose[:4], pitch=PITCH) + lines(61, TOP, prose[4:9], pitch=PITCH)
    column += lines(60, TOP + 5 * PITCH, prose[9:], pitch=PITCH)
    edges = (55, 290, 375, 435, 495, 560)
    page = read(column + drawn(rows, lefts=(300, 380, 440, 500)), found(range(6), edges), found(range(5, 10), edges))

    aligned = fenced(page)
    assert_aligned(aligned, rows)
    assert page.text.replace(aligned, "").split() == " ".join(prose).split()


def test_prose_in_the_columns_of_a_false_table_is_not_fenced(read):
    prose = textwrap.wrap(" ".join([LEASE, RENT]), 40)
    sides = lines(60, TOP, prose[:5], pitch=PITCH) + lines(320, TOP, prose[5:10], pitch=PITCH)
    page = read(sides + drawn(BODY, top=TOP + 5 * PITCH), found([0, 2, 5, 7, 9], (55, 195, 315, 560)))

    assert WARNING in page.warnings
    assert not items(page, "code")


def test_no_word_is_lost_or_repeated(read):
    rows = [HEADER, *BODY]
    page = read(paragraph(60, 160, LEASE) + drawn(rows), found([1, 3, 5], EDGES[1:]))

    assert Counter(page.text.split()) == Counter(" ".join([LEASE, *map(" ".join, rows)]).split())
    assert_aligned(fenced(page), rows)


def test_backticks_and_pipes_do_not_end_the_fence_or_make_a_table(read):
    rows = [HEADER, ("```", "1", "2", "3"), ("a | b", "4", "5", "6"), ("- | -", "7", "8", "9")]
    page = read(drawn(rows), found([0, 1, 4], (55, 195, 395, 480)))

    assert_aligned(fenced(page), rows)
    assert re.fullmatch("````\n.*\n````", page.markdown, re.DOTALL)
    assert replace_tables(page.markdown, lambda table: "") == page.markdown


def test_routing_still_pays_for_the_page():
    assert reasons(pdf(drawn([HEADER, *BODY]) + ruled(range(6), first_column_edges=(0, 1, 5)))) == ["table"]


def test_the_numbers_of_an_empty_grid_are_kept(read):
    numbers = [str(number) for number in range(12)]
    page = read(drawn([(number,) for number in numbers]) + DISTANT_TABLE, found(range(13)))

    assert set(numbers) <= set(page.text.split())


def test_the_rows_of_a_form_with_one_column_stay_apart(read):
    rows = [("Have you lived at this address for more than three years?",), ("Name of the owner:",), ("Date:",)]

    assert only_table(read(drawn(rows) + DISTANT_TABLE, found(range(4), (55, 480)))) == rows


def test_a_figure_beside_large_text_is_not_lowered_in_the_fence(read):
    stamp = text(432, TOP + PITCH - 4, "VOID", size=20)
    page = read(drawn([("Region", "Units", "Price", "Sum"), *BODY]) + stamp, found([0, 1, 3, 5]))

    assert "54.00 VOID" in fenced(page)


def test_an_exponent_is_still_raised_in_the_fence(read):
    exponent = text(212.5, TOP + PITCH - 4, "3", size=7)

    assert "12³" in fenced(read(drawn([HEADER, *BODY]) + exponent, found([0, 1, 3, 5])))


def test_a_lone_value_beside_a_fenced_row_stays_in_it(read):
    labels = ("Amount that was spent", "Smallest amount allowed", "Largest amount allowed")
    above = drawn([(label, "", "", str(number)) for number, label in enumerate(labels, 1)], top=TOP - 3 * PITCH)
    page = read(above + text(500, TOP - PITCH, "9,000") + drawn(BODY) + DISTANT_TABLE, found([0, 2, 4]))

    assert re.search("Largest amount allowed +3 +9,000", fenced(page))


def test_no_fence_reaches_around_a_ruled_header(read):
    top = TOP + 4 * PITCH - 12
    rules = b"".join(box(x, top, 0.5, 2 * PITCH) for x in EDGES)
    rules += b"".join(box(EDGES[0], top + PITCH * index, EDGES[-1] - EDGES[0], 0.5) for index in range(3))
    page = read(drawn([*BODY, HEADER, ("", "pcs", "EUR", "EUR"), *BODY]) + rules + DISTANT_TABLE, found([0, 2, 8, 10]))

    assert not items(page, "code")


def test_a_missed_last_row_keeps_its_wrapped_lines(read):
    rows = [HEADER, *BODY[2:], ("West", "nine in", "8.10", "paid"), ("", "a box", "", "")]

    assert_aligned(fenced(read(drawn(rows), found(range(4)))), rows)
