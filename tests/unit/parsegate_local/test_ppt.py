"""A PPT file has its tables in order and its raised text marked, and no hidden slides."""

import random
import struct

import pytest

from parsegate_local.caveats import Caveat, collect_caveats
from tests.support.samples.local_parsing import parse
from tests.support.samples.old_slides import Slide, atom, cell, cells, group, presentation, shape, table, text

CRATES = [["Site", "May", "June"], ["Dock", "11", "12"], ["Yard", "21", "22"]]
CRATES_TABLE = "| Site | May | June |\n| --- | --- | --- |\n| Dock | 11 | 12 |\n| Yard | 21 | 22 |"
LAST_FIRST = table(cells(CRATES)[::-1])


def read(*slides, **options):
    document = parse(presentation(*slides, **options), "a.ppt")
    assert document.warnings == ()
    return document


def rows(*shapes):
    return [line.split("\t") for line in read(Slide(table(shapes))).text.split("\n")]


@pytest.mark.parametrize(
    "order",
    [range(9), range(8, -1, -1), [0, 3, 6, 1, 4, 7, 2, 5, 8], random.Random(1).sample(range(9), 9)],
    ids=["by row", "last first", "by column", "shuffled"],
)
def test_a_table_has_its_rows_however_its_cells_are_stored(order):
    stored = cells(CRATES)
    assert read(Slide(table(stored[index] for index in order))).markdown == CRATES_TABLE


def test_tables_stay_between_the_texts_around_them():
    shapes = shape(text("Before", bullets=[0])) + LAST_FIRST + group([LAST_FIRST]) + shape(text("After"))
    document = read(Slide(shapes, title="Crates", notes="Count them"))
    expected = ["## Crates", "- Before", CRATES_TABLE, CRATES_TABLE, "After", "> Count them"]
    assert document.markdown.split("\n\n") == expected


def test_empty_and_merged_cells_keep_the_others_in_their_columns():
    shapes = [
        *(cell("Site", 0, 0), cell("Crates", 0, 1, columns=2)),
        *(cell("Dock", 1, 0, rows=2), cell("", 1, 1), cell("12", 1, 2)),
        *(cell("21", 2, 1), cell("22", 2, 2)),
    ]
    assert rows(*shapes[::-1]) == [["Site", "Crates", ""], ["Dock", "", "12"], ["", "21", "22"]]


def test_rounded_edges_begin_no_row_or_column():
    shapes = cell("12", 1, 1, offset=-2), cell("11", 1, 0), cell("June", 0, 1), cell("May", 0, 0, offset=1)
    assert rows(*shapes) == [["May", "June"], ["11", "12"]]


def test_a_cell_keeps_its_lines_and_its_signs():
    shapes = cell(text("10", ("4", 30), "\rMay | June"), 0, 1), cell("Dock", 0, 0)
    assert read(Slide(table(shapes))).markdown.startswith("| Dock | 10<sup>4</sup><br>May \\| June |\n")


def test_cells_that_form_no_grid_are_only_put_in_order():
    assert rows(cell("Below", 1, 0), cell("Covered", 0, 0), cell("Covering", 0, 0)) == [
        ["Covered"],
        ["Covering"],
        ["Below"],
    ]


def test_scattered_cells_make_no_large_table():
    assert rows(*(cell(str(index), index, index) for index in reversed(range(20)))) == [[str(n)] for n in range(20)]


def test_other_shapes_in_a_table_follow_it():
    shapes = group([shape(text("Draft"))]), *cells(CRATES)
    assert read(Slide(table(shapes))).markdown == f"{CRATES_TABLE}\n\nDraft"


def test_a_group_that_is_no_table_keeps_its_order():
    assert read(Slide(group([cell("First", 1, 0), cell("Second", 0, 0)]))).markdown == "First\n\nSecond"


def test_raised_and_lowered_text_is_marked():
    document = read(Slide(shape(text("10", ("4", 30), " litres of H", ("2", -25), "O"))))
    assert (document.markdown, document.text) == ("10<sup>4</sup> litres of H<sub>2</sub>O", "10⁴ litres of H₂O")


def test_marks_do_not_move_the_formats_of_later_text():
    runs = "😀 10", ("4\r1", 30), " Plain\rA\rB\rm", ("2", 30)
    expected = "😀 10<sup>4</sup>\n\n<sup>1</sup> Plain\n\n- A\n\nB\n\nm<sup>2</sup>"
    assert read(Slide(shape(text(*runs, bullets=[2])))).markdown == expected


@pytest.mark.parametrize("hidden", range(3))
def test_a_hidden_slide_is_left_out_with_its_title_and_its_notes(hidden):
    slides = [Slide(shape(text(f"Box {n}")), f"Title {n}", f"Note {n}", is_hidden=n == hidden) for n in range(3)]
    expected = [f"{part} {n}" for n in range(3) if n != hidden for part in ("Title", "Box", "Note")]
    assert read(*slides).text.split("\n") == expected


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_picture_gets_its_warning_only_on_a_slide_that_is_shown(is_hidden):
    frame = struct.pack("<HHI8x", 0x04B2, 0xF00A, 8) + atom(0xF010, struct.pack("<4h", 0, 0, 5760, 4320))
    document = parse(presentation(Slide(title="Plan"), Slide(frame, is_hidden=is_hidden)), "a.ppt")
    assert bool(document.pages[0].warnings) is not is_hidden


def test_the_last_save_decides_what_a_slide_shows():
    earlier = Slide(shape(text("Old price")), is_hidden=True)
    assert read(Slide(LAST_FIRST), earlier=earlier).markdown == CRATES_TABLE


def test_gaps_between_the_records_change_nothing():
    slides = Slide(LAST_FIRST), Slide(title="Old price", is_hidden=True), Slide(title="End")
    assert read(*slides, gap=5).markdown == f"{CRATES_TABLE}\n\n## End"


def test_a_file_that_cannot_be_rewritten_keeps_its_text_and_gets_a_warning():
    content = presentation(Slide(title="Crates"), Slide(is_hidden=True))
    first_entry = b"\0\0\xf3\x03\x14\0\0\0"
    short_entry = b"\0\0\xf3\x03\x0c\0\0\0" + bytes(12) + bytes(8)
    start = content.index(first_entry)
    with collect_caveats() as caveats:
        document = parse(content[:start] + short_entry + content[start + len(short_entry) :], "a.ppt")
    assert (document.text, list(caveats)) == ("Crates", [Caveat.UNCERTAIN_ORDER])
