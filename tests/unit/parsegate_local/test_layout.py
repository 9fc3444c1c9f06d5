"""Text is read in the order, and in the blocks, in which a reader finds it."""

import textwrap

import pytest

from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, line, lines, paragraph, pdf, reasons, shown, text
from tests.support.samples.local_parsing import parse

SENDER = ["Northlight Mutual", "4 Mill Lane", "Leeds"]
RECEIVER = ["Harbour Stores", "12 Quay Street", "Hull"]


def blocks(drawing):
    return kept(pdf(drawing)).markdown.split("\n\n")


def across(left, right):
    """Two texts side by side, drawn row by row."""
    rows = [text(60, 200 + 14 * index, words) for index, words in enumerate(left)]
    for index, words in enumerate(right):
        rows[index] += text(320, 200 + 14 * index, words)
    return b"".join(rows)


def grid(rows, *, lefts=(60, 220, 380), without=()):
    """A ruled table. `without` names the upright rules to leave out, as (row, column)."""
    drawing = b"".join(box(lefts[0], 300 + 20 * index, lefts[-1] - lefts[0], 0.5) for index in range(len(rows) + 1))
    for y, row in enumerate(rows):
        drawing += b"".join(box(left, 300 + 20 * y, 0.5, 20) for x, left in enumerate(lefts) if (y, x) not in without)
        drawing += b"".join(text(left + 4, 314 + 20 * y, cell) for left, cell in zip(lefts, row, strict=False))
    return drawing


def test_uneven_columns_are_read_one_after_the_other():
    drawing = paragraph(60, 200, f"{LEASE} {LEASE}", width=42) + paragraph(320, 200, RENT, width=42)
    assert " ".join(blocks(drawing)) == f"{LEASE} {LEASE} {RENT}"


def test_columns_that_are_drawn_across_are_paid_for_and_still_read_in_turn_locally():
    content = pdf(across(textwrap.wrap(f"{LEASE} {LEASE}", 42), textwrap.wrap(RENT, 42)))
    assert reasons(content) == ["layout"]
    parsed = parse(content, "a.pdf")
    assert (parsed.text.split(), len(parsed.warnings)) == (f"{LEASE} {LEASE} {RENT}".split(), 1)


@pytest.mark.parametrize(
    "drawing",
    [
        across(SENDER, RECEIVER),
        lines(60, 200, SENDER) + lines(320, 200, RECEIVER),
        text(60, 200, "Fire") + text(220, 200, "250 a year") + text(400, 200, "No excess"),
        lines(60, 200, ["Head of the department for", "claims and repairs"]) + text(450, 200, "2019"),
        lines(60, 200, ["Regulatory", "burden"], size=30, pitch=34) + paragraph(240, 185, LEASE, width=45),
    ],
    ids=["addresses across", "addresses in turn", "one row", "wrapped cell", "title beside text"],
)
def test_short_texts_side_by_side_are_paid_for(drawing):
    assert reasons(pdf(drawing + paragraph(60, 400, LEASE))) in (["layout"], ["table"])


def test_two_addresses_are_not_shuffled_in_local_mode():
    content = pdf(across(SENDER, RECEIVER) + paragraph(60, 400, LEASE))
    assert parse(content, "a.pdf").text.split("\n")[:6] == SENDER + RECEIVER


@pytest.mark.parametrize("step", [1, 5])
def test_line_numbers_are_left_out(step):
    wrapped = textwrap.wrap(" ".join([LEASE, RENT] * 3), 70)
    numbers = b"".join(text(30, 186 + 14 * number, str(number)) for number in range(step, len(wrapped) + 1, step))
    assert " ".join(blocks(numbers + lines(80, 200, wrapped))) == " ".join(wrapped)


def test_the_numbers_of_a_list_are_not_taken_for_line_numbers():
    items = ["Check the roof", "Clean the gutter", "Paint the door", "Test the alarm"]
    markdown = kept(pdf(lines(60, 200, "1234") + lines(90, 200, items))).markdown
    assert markdown.split("\n\n") == [f"{number} {item}" for number, item in enumerate(items, 1)]


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("a long-term plan and another long-", "term promise", "another long-term promise"),
        ("kept for the use of any third-", "party agent", "third-party agent"),
        ("the yearly inspec-", "tion of the rooms", "inspection of"),
        ("one flower, the crocus—", "and little else", "crocus—and"),
        ("call the office on 206–231– ", "3500 at any time", "206–231–3500"),
        ("write to the office at rent@ ", "example.org at any time", "rent@example.org"),
        ("from the years 1990–", "1995 onwards", "1990–1995"),
        ("is written in the anti-", "Jacobin style", "anti-Jacobin"),
        ("both the pre-", "and the post-war rules", "pre- and the"),
        ("see https://example.org/annual-", "report for more", "example.org/annual-report for"),
        ("see https://example.org/reports/an", "nual/2026.html today", "example.org/reports/annual/2026.html today"),
        ("see https://example.org/reports/", "Pages: 12 to 14", "example.org/reports/ Pages:"),
        ("as the court has held (htt", "ps://example.org/case) today", "(https://example.org/case)"),
        ("the owner may offer a non-", "traditional lease", "non-traditional"),
    ],
)
def test_a_hyphen_or_dash_at_the_end_of_a_line(first, second, expected):
    page = kept(pdf(lines(60, 200, [first, second])))
    assert expected in page.markdown
    assert expected in page.text.replace("\n", " ")


@pytest.mark.parametrize(
    "texts",
    [
        ["The tenant has paid for the yearly inspec-", "tion, and the owner has kept the whole rule-", "set of it."],
        ["The tenant of the rooms has an in-", "come of his own."],
        ["La nouvelle pompe remplace une ancienne, et celle-", "ci est dans la serre."],
        ["Die Gruppe ist das Ergebnis der deutsch-", "französischen Arbeit."],
        ["Klub ogrodniczy i grupa polsko-", "niemiecka pracuja razem."],
        ["The tree must come indoors before it is -", "3 degrees outside."],
        ["The rules are at https://example.org/-", "2026/rules and may be changed."],
        ["The contract gives WHITELISTED_EXECUTOR_-", "ROLE to the owner."],
        ["The rules are at https://ex-", "ample.org/rules and may be changed."],
        ["The rules are at https://example.org/rules/", "current and may be changed."],
    ],
    ids=[
        "compound",
        "two words or one",
        "French",
        "German",
        "no word list",
        "minus",
        "added hyphen",
        "identifier",
        "split address",
        "address",
    ],
)
def test_a_line_end_that_could_be_joined_in_two_ways_is_paid_for(texts):
    assert reasons(pdf(lines(60, 200, texts))) == ["layout"]


def test_a_word_that_is_cut_by_a_narrow_cell_is_paid_for_and_joined_in_local_mode():
    cut = grid([("Operatio", "Limit"), ("Fire", "250")]) + text(64, 319, "n", size=6)
    content = pdf(paragraph(60, 200, LEASE) + cut.replace(text(64, 314, "Operatio"), text(64, 309, "Operatio", size=6)))
    assert reasons(content) == ["layout"]
    assert "| Operation | Limit |" in parse(content, "a.pdf").markdown


def test_an_indent_does_not_divide_a_hyphenated_name():
    drawing = lines(78, 200, [LEASE[:80] + ".", "The owner of the rooms and of the garden has signed the Anglo-"])
    assert "Anglo-French" in kept(pdf(drawing + text(60, 228, "French lease."))).markdown


def test_two_rows_without_a_rule_between_them_are_paid_for():
    rules = b"".join(box(60, top, 320, 0.5) for top in (300, 320, 375))
    rules += b"".join(box(left, 300, 0.5, 75) for left in (60, 220, 380))
    first = text(64, 314, "Cover") + lines(64, 334, ["Fire", "Theft"], pitch=26)
    second = text(224, 314, "Limit") + lines(224, 334, ["Up to 250 for", "each room", "Up to 40"], pitch=13)
    third = text(384, 314, "Note") + lines(384, 334, ["None", "Keys"], pitch=26)
    wider = b"".join(box(380, top, 100, 0.5) for top in (300, 320, 375)) + box(480, 300, 0.5, 75)
    assert reasons(pdf(paragraph(60, 200, LEASE) + rules + wider + first + second + third)) == ["table"]


def test_a_header_of_boxes_is_not_read_across():
    rules = box(60, 30, 450, 0.5) + box(60, 62, 450, 0.5) + b"".join(box(x, 30, 0.5, 32) for x in (60, 210, 360, 510))
    rows = [("", "Phase", "Page 4"), ("2000170", "Final", "of 4")]
    cells = b"".join(text(64 + 150 * x, 43 + 14 * y, cell) for y, row in enumerate(rows) for x, cell in enumerate(row))
    assert "Page 4 of 4" in parse(pdf(rules + cells + paragraph(60, 200, LEASE)), "a.pdf").text.replace("\n", " ")


def test_a_blank_in_a_sentence_is_kept():
    drawing = text(60, 200, "Pay within", font="M", size=10) + box(123, 201, 34, 0.5) + text(160, 200, "days.")
    assert blocks(drawing) == ["Pay within ____ days."]


def test_a_paragraph_runs_on_into_the_next_column_past_a_footnote():
    wrapped = textwrap.wrap(f"{LEASE} {RENT}", 42)
    note = "See the second schedule of the lease."
    drawing = lines(60, 200, wrapped[:4]) + text(60, 262, note, size=8) + lines(320, 200, wrapped[4:])
    assert blocks(drawing) == [f"{LEASE} {RENT}", note]


@pytest.mark.parametrize(
    ("pieces", "expected"),
    [
        (b"(The owner) -125 (is) -125 (responsible for it)", "The owner is responsible for it"),
        (b"(It ends on the) -90 (Term Date)", "It ends on the Term Date"),
        (b"(The rent is in) -120 (come for the owner)", "The rent is income for the owner"),
        (b"(The rent is obv ) 278 (iously due)", "The rent is obviously due"),
    ],
)
def test_a_narrow_gap_is_a_space_only_between_words(pieces, expected):
    assert blocks(b"BT /R 11 Tf 60 600 Td [%b] TJ ET" % pieces) == [expected]


def test_the_heading_of_a_second_column_is_not_taken_for_a_running_header():
    left = text(60, 60, "The rooms", font="B") + paragraph(60, 90, f"{LEASE} {LEASE}", width=42)
    right = text(320, 60, "The rent", font="B") + paragraph(320, 90, f"{RENT} {RENT}", width=42)
    assert blocks(left + right) == ["### The rooms", f"{LEASE} {LEASE}", "### The rent", f"{RENT} {RENT}"]


@pytest.mark.parametrize("pitch", [13, 26], ids=["single", "double"])
def test_paragraphs_are_divided_by_space(pitch):
    drawing = paragraph(60, 200, LEASE, pitch=pitch) + paragraph(60, 208 + 3 * pitch, RENT, pitch=pitch)
    assert blocks(drawing) == [LEASE, RENT]


def test_paragraphs_are_divided_by_their_indents():
    first, *others = textwrap.wrap(RENT, 80)
    assert blocks(paragraph(60, 200, LEASE) + text(78, 242, first) + lines(60, 256, others)) == [LEASE, RENT]


def test_a_list_ends_before_the_next_paragraph():
    items = lines(75, 200, ["• the keys", "• the meter readings"])
    assert blocks(items + paragraph(60, 228, RENT)) == ["- the keys\n- the meter readings", RENT]


def test_bold_words_do_not_split_their_sentence():
    drawing = (
        text(60, 200, "The tenant shall keep the rooms in good order and shall report")
        + text(60, 214, "Any Damage To The Roof Or To The Windows Of The Rooms", font="B")
        + line(60, 228, shown("at once", font="B"), shown(" to the owner."))
    )
    (block,) = blocks(drawing)
    assert block.endswith("report **Any Damage To The Roof Or To The Windows Of The Rooms at once** to the owner.")


def test_a_drop_cap_begins_its_word():
    wrapped = textwrap.wrap(LEASE[1:], 50)
    drawing = text(60, 160, "The lease", size=20) + text(60, 214, "T", size=34)
    assert blocks(drawing + lines(84, 200, wrapped[:2]) + lines(60, 228, wrapped[2:])) == ["# The lease", LEASE]


def test_code_keeps_its_indentation():
    code = ["def rent(rooms):", "    if rooms:", "        return 950 * rooms", "    return 0"]
    drawing = paragraph(60, 200, LEASE) + lines(60, 260, code, font="M") + paragraph(60, 340, RENT)
    assert blocks(drawing) == [LEASE, "\n".join(["```", *code, "```"]), RENT]


def test_signs_that_markdown_would_hide_are_escaped():
    assert blocks(text(60, 200, "Use <name> or *all* in file_name")) == [r"Use \<name> or \*all\* in file_name"]


def test_a_fully_ruled_table_is_kept():
    drawing = paragraph(60, 200, LEASE) + grid([("Cover", "Limit"), ("Fire", "250"), ("Theft", "")])
    assert blocks(drawing) == [LEASE, "| Cover | Limit |\n| --- | --- |\n| Fire | 250 |\n| Theft |  |"]


@pytest.mark.parametrize(
    "table",
    [
        grid([("Both kinds",), ("Fire", "250"), ("Theft", "40")], without={(0, 1)}),
        grid([("Cover", "Limit"), ("Fire", "250                 300"), ("Theft", "40")]),
    ],
    ids=["merged cell", "two values in a cell"],
)
def test_a_ruled_table_with_an_unverified_cell_is_paid_for(table):
    assert reasons(pdf(paragraph(60, 200, LEASE) + table)) == ["table"]


def test_a_heading_that_wraps_in_widely_spaced_text_is_one_heading():
    heading = lines(60, 150, ["Duties of", "the tenant"], pitch=29, font="B", size=18)
    assert blocks(heading + paragraph(60, 220, LEASE, pitch=17.6))[0] == "# Duties of the tenant"


@pytest.mark.parametrize(("indent", "count"), [(0, 1), (20, 2)])
def test_among_indented_paragraphs_only_an_indent_begins_one_at_the_head_of_a_column(indent, count):
    left = text(80, 200, "The tenant shall keep the rooms in")
    left += lines(60, 214, ["good order and shall report any damage", "to the owner within ten days of finding it."])
    right = text(320 + indent, 200, "The owner may enter the rooms on")
    right += lines(320, 214, ["any working day to inspect or to repair", "them, and shall give notice before."])
    assert len(blocks(left + right)) == count


def test_a_word_after_the_address_of_a_file_is_no_part_of_it():
    texts = ["The timetable is published at", "https://example.org/club/timetable.html", "every spring."]
    assert kept(pdf(lines(60, 200, texts))).markdown.endswith("timetable.html every spring.")
