"""The classifier keeps plain pages local, and names a reason for every other page."""

import io
import textwrap
from contextlib import closing

import pytest
from fpdf.enums import TextMode
from PIL import Image

from parsegate_local.classifier import pages as classifier
from parsegate_local.pool import ParserPool
from tests.support.samples import expensive_pdfs
from tests.support.samples.documents import new_pdf
from tests.support.samples.local_parsing import composed, parse, pdf_of, scan

PROSE = (
    "The tenant shall keep the rooms in good order and shall report any damage to the owner within ten days of finding "
    "it. The owner may enter the rooms on any working day, after giving notice in writing, to inspect or repair them. "
)
COSTS = [("Rent", "950"), ("Heating", "120"), ("Water", "35"), ("Parking", "60")]
GREY = Image.linear_gradient("L")


def classify(content, **options):
    return classifier.classify_pdf(io.BytesIO(content), **options)


def reasons(content, **options):
    return [page.reason for page in classify(content, **options).classes]


def page_with(draw):
    """Two paragraphs, and between them whatever `draw` adds from 100 to 200 mm."""
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=11)
    for top in (45, 220):
        pdf.set_xy(25, top)
        pdf.multi_cell(160, 5, PROSE * 2)
    pdf.set_xy(25, 100)
    draw(pdf)
    return bytes(pdf.output())


def grid(pdf, rows, lefts=(25, 110, 150), step=6):
    for index, row in enumerate(rows):
        for left, text in zip(lefts, row, strict=False):
            pdf.text(left, 110 + step * index, text)


def columns(pdf, count):
    for column in range(count):
        pdf.set_xy(25 + 168 / count * column, 100)
        pdf.multi_cell(168 / count - 8, 5, (PROSE * 2)[9 * column :], align="L")


def drawn_bullets(pdf):
    for index in range(4):
        pdf.circle(27, 109 + 6 * index, 0.7, style="F")
    grid(pdf, [(PROSE[:50],)] * 4, lefts=(31,))


def shaded_note(pdf):
    pdf.set_fill_color(220)
    pdf.rect(22, 97, 166, 30, style="DF", round_corners=True, corner_radius=3)
    pdf.multi_cell(160, 5, PROSE)


def letterhead(pdf):
    pdf.image(GREY, x=160, y=8, w=30, h=15)
    pdf.line(25, 28, 185, 28)
    pdf.rect(0, 290, 210, 7, style="F")
    for left, text in ((25, "Northlight Mutual"), (95, "Confidential"), (170, "Page 1")):
        pdf.text(left, 282, text)


def bars(pdf, *, labelled=False):
    pdf.set_fill_color(150)
    for index, height in enumerate((20, 55, 35)):
        pdf.rect(40 + 30 * index, 180 - height, 15, height, style="F")
        if labelled:
            pdf.text(44 + 30 * index, 186 - height, str(height))


def outlined_word(pdf):
    for left in range(25, 45, 3):
        pdf.polygon([(left, 113), (left + 1.2, 110), (left + 2.4, 113)], style="F")


def ocr_layer(pdf):
    pdf.image(scan(), x=25, y=100, w=160)
    pdf.text_mode = TextMode.INVISIBLE
    grid(pdf, [(PROSE[:60],)] * 4)


def lines_to_fill(pdf):
    grid(pdf, [("Name",), ("Address",)], step=10)
    for top in (110.5, 120.5):
        pdf.line(50, top, 150, top)


def checkboxes(pdf):
    for index in range(2):
        pdf.rect(25, 106.5 + 6 * index, 4, 4)
    grid(pdf, [("I accept the terms",), ("Send me offers",)], lefts=(32,))


def ruled_table(pdf):
    with pdf.table(COSTS, width=100):
        pass


def two_tables(pdf):
    """The second has a merged cell, so only the first is verified."""
    ruled_table(pdf)
    pdf.set_y(160)
    with pdf.table(width=100) as table:
        table.row().cell("Deposits", colspan=2)
        for row in COSTS[:2]:
            table.row(row)


def long_cells(pdf, borders):
    with pdf.table([(PROSE[:120], PROSE[4:130])] * 4, borders_layout=borders, line_height=5, padding=(1, 4)):
        pass


def arrow(pdf):
    for left, label in ((25, "Submit"), (80, "Approve")):
        pdf.rect(left, 100, 30, 15)
        pdf.text(left + 3, 109, label)
    pdf.line(55, 107.5, 80, 107.5)
    pdf.polygon([(78, 106.5), (80, 107.5), (78, 108.5)], style="F")


def sideways(pdf):
    with pdf.rotation(90, 60, 200):
        for index in range(6):
            pdf.text(60, 200 + 6 * index, PROSE[:50])


EASY = {
    "prose": lambda pdf: None,
    "two columns": lambda pdf: columns(pdf, 2),
    "three columns": lambda pdf: columns(pdf, 3),
    "short list": lambda pdf: grid(pdf, [("-", name) for name, _ in COSTS], lefts=(25, 32)),
    "clauses": lambda pdf: grid(pdf, [(f"5.{n}.", PROSE[:70] + ".") for n in range(1, 6)], lefts=(25, 42)),
    "drawn bullets": drawn_bullets,
    "shaded note": shaded_note,
    "letterhead": letterhead,
    "ruled table": ruled_table,
    "link": lambda pdf: pdf.cell(text="https://example.org/?a=1&b=2", link="https://example.org/"),
    "equals sign in a sentence": lambda pdf: pdf.cell(text="Most of the tenants (n = 40) answered the survey."),
}
HARD = {
    "background scan": ("scan", lambda pdf: pdf.image(GREY, x=0, y=0, w=210, h=297)),
    "OCR layer": ("scan", ocr_layer),
    "labels and amounts": ("table", lambda pdf: grid(pdf, COSTS, lefts=(25, 170))),
    "ascending amounts": ("table", lambda pdf: grid(pdf, sorted(COSTS, key=lambda row: int(row[1])))),
    "two amounts": ("table", lambda pdf: grid(pdf, [("Net", "100.00"), ("Total", "119.00")])),
    "tight figures": ("table", lambda pdf: grid(pdf, [(f"{name} 12 3.50 {cost}",) for name, cost in COSTS])),
    "a verified table and an unverified one": ("table", two_tables),
    "long cells": ("table", lambda pdf: long_cells(pdf, "NONE")),
    "long cells between rules": ("table", lambda pdf: long_cells(pdf, "HORIZONTAL_LINES")),
    "one row": ("table", lambda pdf: grid(pdf, [("Cover", "Limit", "Excess"), ("Fire", "250", "none")])),
    "terms": ("table", lambda pdf: grid(pdf, [(name, PROSE[:60]) for name, _ in COSTS], lefts=(25, 60), step=12)),
    "dot leaders": ("table", lambda pdf: grid(pdf, [(f"{name} {'.' * 60} {cost}",) for name, cost in COSTS])),
    "typed table": (
        "table",
        lambda pdf: (pdf.set_font("Courier"), grid(pdf, [(f"{name:10}{cost:>4}  EUR",) for name, cost in COSTS])),
    ),
    "photo": ("picture", lambda pdf: pdf.image(GREY, x=25, y=100, w=60)),
    "small image": ("picture", lambda pdf: pdf.image(scan(), x=25, y=100, w=15)),
    "banner": ("picture", lambda pdf: pdf.image(scan(), x=0, y=0, w=210, h=30)),
    "bar chart": ("picture", bars),
    "labelled bars": ("picture", lambda pdf: bars(pdf, labelled=True)),
    "line chart": ("picture", lambda pdf: pdf.polyline([(30, 180), (70, 120), (110, 160), (150, 110)])),
    "pie": ("picture", lambda pdf: (pdf.circle(100, 150, 30), pdf.text(95, 150, "60%"))),
    "flow chart": ("picture", arrow),
    "barcode": ("picture", lambda pdf: pdf.code39("*A1*", x=25, y=110, w=0.8, h=12)),
    "outlined word": ("picture", outlined_word),
    "equation": ("formula", lambda pdf: pdf.text(80, 120, "y = a x + b")),
    "equation in words": ("formula", lambda pdf: pdf.text(60, 120, "Gross profit = Revenue - Cost of sales")),
    "drawn blanks": ("form", lines_to_fill),
    "typed blanks": ("form", lambda pdf: grid(pdf, [("Name: __________",), ("Date: __________",)])),
    "checkboxes": ("form", checkboxes),
    "comment": ("form", lambda pdf: pdf.text_annotation(30, 110, "Not agreed")),
    "sideways text": ("layout", sideways),
}


@pytest.mark.parametrize("name", EASY)
def test_an_easy_page_is_parsed_as_in_a_fallback(name):
    content = page_with(EASY[name])
    assert reasons(content) == ["plain_text"]
    assert classify(content).pages == parse(content, "a.pdf").pages


@pytest.mark.parametrize("name", HARD)
def test_a_hard_page_has_a_reason_and_no_text(name):
    reason, draw = HARD[name]
    classified = classify(page_with(draw))
    assert ([page.reason for page in classified.classes], classified.hard, classified.pages) == ([reason], (1,), ())


@pytest.mark.parametrize("rotation", [0, 90, 180, 270])
@pytest.mark.parametrize(("top", "reason"), [(20, "plain_text"), (300, "picture")])
def test_margins_follow_the_rotation_of_the_page(rotation, top, reason):
    upright = {0: b"1 0 0 1 0 0", 90: b"0 1 -1 0 600 0", 180: b"-1 0 0 -1 600 800", 270: b"0 -1 1 0 0 800"}[rotation]
    drawing = b"%b cm BT /F1 12 Tf 100 400 Td (Some plain words) Tj ET 300 %d 40 20 re f" % (upright, top)
    assert reasons(composed(drawing, page=b"/Rotate %d" % rotation)) == [reason]


@pytest.mark.parametrize("first", [b"e000", b"0062", b"0021", b"00e0"], ids=["private", "shifted", "signs", "accents"])
def test_a_font_with_wrong_unicode_values_is_garbled(first):
    mapping = expensive_pdfs.stream(b"", b"begincmap 1 beginbfrange <61> <7a> <%b> endbfrange endcmap" % first)
    lines = b"".join(b"(%b) Tj 0 -14 Td " % line.encode() for line in textwrap.wrap(PROSE * 2))
    drawing = b"BT /F1 9 Tf 50 700 Td %b ET" % lines
    assert reasons(composed(drawing, mapping, font=b"/Subtype/Type1/BaseFont/Helvetica/ToUnicode 5 0 R")) == ["garbled"]


def test_only_a_page_without_any_ink_is_blank():
    pdf = new_pdf()
    pdf.set_font("Helvetica")
    for draw in (
        lambda pdf: pdf.text(20, 50, "Words"),
        lambda pdf: None,
        lambda pdf: pdf.image(scan("")),
        outlined_word,
    ):
        pdf.add_page()
        draw(pdf)
    content = bytes(pdf.output())
    assert reasons(content) == ["plain_text", "blank", "scan", "scan"]
    assert [(page.page_number, page.text) for page in classify(content).pages] == [(1, "Words"), (2, "")]
    assert reasons(content, pages=[2]) == ["blank"]
    assert reasons(pdf_of((), ())) == ["unreadable"] * 2


def test_a_table_of_contents_is_easy_and_keeps_each_number_beside_its_title():
    entries = [("Introduction", "1"), ("The rooms", "4"), ("The rent", "9"), ("Repairs", "9"), ("Notice", "21")]
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_font("Helvetica", size=20)
    pdf.text(25, 90, "Contents")
    pdf.set_font("Helvetica", size=11)
    grid(pdf, entries, lefts=(25, 170))
    (page,) = classify(bytes(pdf.output())).pages
    assert page.markdown.split("\n\n") == ["# Contents", *map(" ".join, entries)]


def test_a_lone_number_at_the_foot_of_a_page_is_kept():
    (page,) = classify(page_with(lambda pdf: (pdf.text(25, 110, "Pay 120 now."), pdf.text(104, 288, "12")))).pages
    assert page.markdown.endswith("\n\n12")


@pytest.mark.slow
def test_the_pool_classifies_selected_pages_and_leaves_unreadable_files_to_the_provider():
    content = io.BytesIO(pdf_of(("One",), ("y = 2 x",), ("Three",)))
    with closing(ParserPool()) as pool:
        selected = pool.classify(content, pages=[3, 2, 9])
        assert (selected.easy, selected.hard, [page.text for page in selected.pages]) == ((3,), (2,), ["Three"])
        quoted = pool.classify(content, with_text=False)
        assert (quoted.easy, quoted.pages) == ((1, 3), ())
        for other in (b"", b"%PDF-1.7 broken"):
            assert pool.classify(io.BytesIO(other)).classes == ()


@pytest.mark.tier("full")
def test_a_page_that_exceeds_the_limits_is_unreadable():
    with closing(ParserPool(parse_s=2)) as pool:
        classified = pool.classify(io.BytesIO(expensive_pdfs.nested_forms(between_good_pages=True)))
    assert [page.reason for page in classified.classes] == ["plain_text", "unreadable", "plain_text"]


def test_a_scan_painted_as_a_pattern_is_not_a_panel_behind_its_stamp():
    image = b"600 0 0 800 0 0 cm BI /W 2 /H 2 /BPC 8 /CS /G ID \x00\xff\xff\x00 EI"
    pattern = b"/PatternType 1/PaintType 1/TilingType 1/BBox[0 0 600 800]/XStep 600/YStep 800/Resources<<>>"
    drawing = b"q /Pattern cs /P scn 0 0 600 800 re f Q BT /F1 12 Tf 50 700 Td (Exhibit 7) Tj ET"
    resources = b"/Resources<</Pattern<</P 5 0 R>>/Font<</F1<</Subtype/Type1/BaseFont/Helvetica>>>>>>"
    assert reasons(composed(drawing, expensive_pdfs.stream(pattern, image), page=resources)) == ["scan"]
