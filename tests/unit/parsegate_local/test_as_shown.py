"""Word, sheets, slides, HTML and CSV are read as their programs show them, with routing and in local mode."""

import io
import zipfile

import pytest
from docx.oxml import parse_xml
from openpyxl.formatting.rule import CellIsRule
from openpyxl.styles import Color, Font, PatternFill
from openpyxl.worksheet.table import Table
from pptx.dml.color import RGBColor
from pptx.enum.dml import MSO_THEME_COLOR
from pptx.enum.shapes import MSO_SHAPE
from pptx.util import Inches

from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples import office
from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.routed_files import (
    INSERTED,
    NAMESPACES,
    RECORDED,
    append,
    paragraph,
    presentation,
    run,
    table,
    word_document,
    word_file,
    workbook,
)

NUMBERED = '<w:numPr><w:ilvl w:val="0"/><w:numId w:val="90"/></w:numPr>'
RELATIONSHIPS = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"


def routed(content, name):
    return classify_file(io.BytesIO(content.encode() if isinstance(content, str) else content), name)


def kept(content, name):
    """Return the Markdown of a file that stays local, and reads the same in local mode without a warning."""
    local = parse(content, name)
    verdict = routed(content, name)
    assert (verdict.file_reason, local.warnings) == ("plain_text", ())
    markdown = "\n\n".join(page.markdown for page in local.pages)
    assert "\n\n".join(page.markdown for page in verdict.pages) == markdown
    return markdown


def doubted(content, name):
    """Return the text of a file that goes to the provider, and gets a warning in local mode."""
    local = parse(content, name)
    assert local.warnings
    assert not routed(content, name).pages
    return "\n".join(page.text for page in local.pages)


def with_list(*blocks, numerals="decimal", pattern="%1.", font="Arial"):
    document = word_document(*blocks)
    numbering = document.part.numbering_part.element
    level = f'<w:start w:val="1"/><w:numFmt w:val="{numerals}"/><w:lvlText w:val="{pattern}"/>'
    level = f'<w:lvl w:ilvl="0">{level}<w:rPr><w:rFonts w:ascii="{font}"/></w:rPr></w:lvl>'
    numbering.insert(0, parse_xml(f'<w:abstractNum {NAMESPACES} w:abstractNumId="90">{level}</w:abstractNum>'))
    append(numbering, '<w:num w:numId="90"><w:abstractNumId w:val="90"/></w:num>')
    return saved(document)


def with_parts(content, links_part, **parts):
    """Add parts beside the one that `links_part` belongs to. Each is named after its kind."""
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    folder = links_part.partition("/_rels/")[0]
    links = files.get(links_part, b"<Relationships></Relationships>")
    for kind, xml in parts.items():
        files[f"{folder}/{kind}.xml"] = xml
        link = f'<Relationship Id="{kind}" Type="{RELATIONSHIPS}/{kind}" Target="{kind}.xml"/>'
        links = links.replace(b"</Relationships>", f"{link}</Relationships>".encode())
    return office.archive({**files, links_part: links})


def test_a_tab_stays_outside_the_marks_of_emphasis():
    tab = "<w:r><w:rPr><w:b/></w:rPr><w:tab/></w:r>"
    content = word_file(paragraph(tab, run("Terms", "<w:b/>"), tab, run("Payment", "<w:b/><w:i/>")))
    assert kept(content, "a.docx") == "**Terms**\t***Payment***"


def test_a_line_that_begins_a_page_is_escaped_like_any_other():
    content = word_file(paragraph(run("First")), paragraph(RECORDED, run("3"), run(". May &lt;"), run("name>")))
    assert kept(content, "a.docx") == "First\n\n3\\. May \\<name>"


def test_a_cell_with_only_an_automatic_number_keeps_it():
    rows = [[paragraph(properties=NUMBERED), paragraph(run(task))] for task in ("Plan", "Build")]
    content = with_list(table([paragraph(run("No.")), paragraph(run("Task"))], *rows))
    assert kept(content, "a.docx").endswith("| 1. | Plan |\n| 2. | Build |")


@pytest.mark.parametrize(("style", "prefix"), [("", "-"), ('<w:pStyle w:val="Heading1"/>', "#")])
def test_a_line_with_only_its_number_is_kept(style, prefix):
    number = paragraph(properties=style + NUMBERED)
    content = with_list(number, paragraph(run("Rent")), number, pattern="Article %1")
    assert kept(content, "a.docx") == f"{prefix} Article 1\n\nRent\n\n{prefix} Article 2"


def test_a_hidden_paragraph_has_no_number():
    hidden = paragraph(run("Draft", "<w:vanish/>"), properties=f"{NUMBERED}<w:rPr><w:vanish/></w:rPr>")
    content = with_list(hidden, paragraph(run("Rent"), properties=NUMBERED))
    assert parse(content, "a.docx").pages[0].text == "1. Rent"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("font", "bullet", "shown"),
    [("Wingdings", "\uf0fc", "✓ "), ("Wingdings", "û", "✗ "), ("Arial", "✘", "✘ "), ("Symbol", "\uf0b7", "")],
)
def test_ticks_and_crosses_stay_in_word_and_on_slides(font, bullet, shown):
    content = with_list(paragraph(run("Fire"), properties=NUMBERED), numerals="bullet", pattern=bullet, font=font)
    assert kept(content, "a.docx") == f"- {shown}Fire"

    deck = presentation()
    properties = deck.slides[0].placeholders[1].text_frame.paragraphs[0]._p.get_or_add_pPr()
    for name, attributes in (("buFont", {"typeface": font}), ("buChar", {"char": bullet})):
        properties.append(properties.makeelement(properties.tag.replace("pPr", name), attributes))
    assert kept(saved(deck), "a.pptx") == f"# Plan\n\n- {shown}More about Plan"


def test_a_slide_inherits_ticks_from_its_master():
    deck = presentation()
    deck.slide_master.element.xpath("//p:bodyStyle/a:lvl1pPr/a:buChar")[0].set("char", "✓")
    assert kept(saved(deck), "a.pptx").endswith("- ✓ More about Plan")


def with_notes(settings=""):
    def cite(kind, number, mark=""):
        follows = ' w:customMarkFollows="1"' if mark else ""
        return f'<w:r><w:{kind}Reference w:id="{number}"{follows}/><w:t>{mark}</w:t></w:r>'

    def notes(kind, *texts):
        each = (f'<w:{kind} w:id="{number}">{paragraph(*runs)}</w:{kind}>' for number, runs in enumerate(texts, 1))
        return f"<w:{kind}s {NAMESPACES}>{''.join(each)}</w:{kind}s>"

    cited = (cite("footnote", 1, "†"), cite("endnote", 1), cite("footnote", 2), cite("footnote", 3))
    document = word_document(paragraph(run("Dues"), *cited))
    append(document.element.body.sectPr, f"<w:footnotePr>{settings}</w:footnotePr>")
    footnotes = notes("footnote", [run("†"), run(" A draft")], [run("Port ledger")], [run("Customs book")])
    endnotes = notes("endnote", [run("Old maps")])
    return with_parts(saved(document), "word/_rels/document.xml.rels", footnotes=footnotes, endnotes=endnotes)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "first", "second"),
    [("", "1", "2"), ('<w:numStart w:val="7"/>', "7", "8"), ('<w:numFmt w:val="lowerRoman"/>', "i-2", "ii")],
)
def test_notes_have_their_printed_numbers(settings, first, second):
    assert kept(with_notes(settings), "a.docx").split("\n\n") == [
        f"Dues[^†][^i][^{first}][^{second}]",
        "[^†]: A draft",
        "[^i]: Old maps",
        f"[^{first}]: Port ledger",
        f"[^{second}]: Customs book",
    ]


def test_notes_that_are_numbered_on_each_page_are_doubted():
    assert "Customs book" in doubted(with_notes('<w:numRestart w:val="eachPage"/>'), "a.docx")


def letter(*blocks):
    document = word_document(*blocks)
    section = document.sections[0]
    section.different_first_page_header_footer = True
    section.first_page_header.paragraphs[0].text = "Letterhead"
    section.header.paragraphs[0].text = "Continued"
    return saved(document)


@pytest.mark.slow
def test_the_header_of_later_pages_needs_a_later_page():
    line = paragraph(run("Thank you."))
    assert kept(letter(line), "a.docx") == "Letterhead\n\nThank you."
    assert "Continued" in kept(letter(line, paragraph(INSERTED, run("Yours"))), "a.docx")
    assert "Continued" in kept(letter(*[line] * 80), "a.docx")
    assert "Continued" in doubted(letter(*[line] * 50), "a.docx")


STOCK = [("Item", "Count"), ("Desk", 4), ("Lamp", 9)]
STOCK_TABLE = "| Item | Count |\n| --- | --- |\n| Desk | 4 |\n| Lamp | 9 |"


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        (
            [("Stock",), (), ("2026 in full",), *STOCK, (), ("No VAT",)],
            f"Stock\n\n2026 in full\n\n{STOCK_TABLE}\n\nNo VAT",
        ),
        ([*STOCK, (), ("Staff",), ("Name", "Role"), ("Ann", "Cook")], f"{STOCK_TABLE}\n\nStaff\n\n| Name | Role |"),
        ([*STOCK, (), ("Site", 2025, 2026), ("North", 3, 4)], f"{STOCK_TABLE}\n\n| Site | 2025 | 2026 |\n| --- |"),
        (
            [("Name", "Role"), ("Ann", "Cook"), (), *STOCK],
            f"| Name | Role |\n| --- | --- |\n| Ann | Cook |\n\n{STOCK_TABLE}",
        ),
        ([*STOCK, (), ("Garden",), ("Hose", 2), ("Rake", 1)], f"{STOCK_TABLE}\n| Garden |\n| Hose | 2 |\n| Rake | 1 |"),
        ([*STOCK, (), (None, 13)], f"{STOCK_TABLE}\n|  | 13 |"),
        ([STOCK[0], (), *STOCK[1:]], STOCK_TABLE),
        ([(None, "Count"), *STOCK[1:]], "|  | Count |\n| --- | --- |\n| Desk | 4 |"),
        ([("Stock",), *STOCK[1:]], "Stock\n\n|  |  |\n| --- | --- |\n| Desk | 4 |"),
        ([("Name",), ("Ann",), (), ("Bob",)], "| Name |\n| --- |\n| Ann |\n| Bob |"),
    ],
    ids=["titles", "second", "years", "after text", "group", "total", "gap", "corner", "no header", "one column"],
)
@pytest.mark.parametrize("name", ["a.xlsx", "a.csv"])
def test_each_table_of_a_sheet_has_its_own_header(rows, expected, name):
    assert kept(sheet(rows, name), name).removeprefix("## Sheet\n\n").startswith(expected)


def sheet(rows, name):
    """A workbook or a CSV file, as the name says."""
    if name == "a.xlsx":
        return saved(workbook(*rows))
    return "\n".join(",".join(str(cell or "") for cell in row) for row in rows)


PRICES = [("Supplier", "Item", "Price"), ("North", "Lamp", 9), ("North", "Cable", 4), ()]


@pytest.mark.parametrize("name", ["a.xlsx", "a.csv"])
@pytest.mark.parametrize(
    "group",
    [
        [("South", "Lamp", "on request"), ("South", "Cable", 5)],
        [("South", "Lamp", "Recalled"), ("South", "Cable", 5)],
        [("South", "Desk", "to follow"), ("South", "Hose", 5)],
        [("South", "Desk"), ("South", "Hose")],
        [("South", "Desk", 7, "New"), ("East", "Hose", 5)],
    ],
    ids=["placeholder", "word", "remark", "empty column", "added column"],
)
def test_a_group_of_rows_stays_in_its_table(group, name):
    markdown = parse(sheet(PRICES + group, name), name).markdown
    assert "| North | Cable | 4 |" in markdown
    assert markdown.count("\n| --- |") == 1
    assert kept(sheet(PRICES + group, "a.xlsx"), "a.xlsx")


def test_a_row_that_repeats_a_value_from_above_is_no_header():
    rows = [("Task", "State", "Due"), ("Paint", "open", "soon"), (), ("Roof", "open", "later"), ("Door", "done", 2027)]
    assert "| Paint | open | soon |\n| Roof | open | later |" in kept(saved(workbook(*rows)), "a.xlsx")


@pytest.mark.parametrize("placeholder", ["-", "N/A", "On request", "to follow", "Discontinued", "Out of stock", "Ask"])
def test_a_missing_value_does_not_make_its_row_a_header(placeholder):
    book = saved(workbook(*STOCK, (), ("Hose", placeholder), ("Rake", 1)))
    assert f"{STOCK_TABLE}\n| Hose | {placeholder} |" in parse(book, "a.xlsx").markdown


@pytest.mark.parametrize("name", ["a.xlsx", "a.csv"])
@pytest.mark.parametrize(
    "rows",
    [
        [("Name", "Role"), ("Ann", "Cook"), (), ("Site", "Town"), ("Mill", "Leeds")],
        [*PRICES, ("South", "Desk"), ("East", "Hose")],
        [*PRICES, ("South", "Desk", "Recalled"), ("South", "Hose", 5)],
        [*PRICES, ("South", "Desk", "Recalled"), ("East", "Lamp", 5)],
        [*PRICES, ("South", "Desk", "Recalled"), ("East", "Hose", 5)],
        [("Customer", "Mill"), (), *STOCK],
    ],
    ids=["only text", "empty column", "signs of both", "same items", "one word", "one row above"],
)
def test_rows_that_may_be_a_second_table_are_doubted(rows, name):
    assert rows[-1][0] in doubted(sheet(rows, name), name)


@pytest.mark.parametrize("name", ["a.xlsx", "a.csv"])
def test_a_title_may_begin_with_a_year(name):
    assert kept(sheet([("2026 Budget",), *STOCK], name), name).endswith(f"2026 Budget\n\n{STOCK_TABLE}")


def test_a_long_csv_file_keeps_every_row_of_each_table():
    rows = [("Stock",), STOCK[0], *((f"Part {index}", index) for index in range(1, 2500)), (), ("Driver", "Trips")]
    tables = kept(sheet([*rows, ("Early", 3)], "a.csv"), "a.csv").split("\n\n")
    assert [len(part.split("\n")) for part in tables] == [1, 2501, 3]


def test_content_that_a_program_inserted_into_a_word_file_gets_a_warning():
    content = word_file(paragraph(run("Cover letter.")), f'<w:altChunk xmlns:r="{RELATIONSHIPS}" r:id="aFChunk"/>')
    content = with_parts(content, "word/_rels/document.xml.rels", aFChunk="<p>The offer</p>")
    assert doubted(content, "a.docx") == "Cover letter."


@pytest.mark.parametrize(
    ("seconds", "code", "shown"),
    [
        (-5400, "h:mm", "-1:30"),
        (-5400, "hh:mm;-hh:mm", "-01:30"),
        (-95_400, "[h]:mm", "-26:30"),
        (5400, "[mm]:ss", "90:00"),
        (83.45, "mm:ss.00", "01:23.45"),
        (83.45, "[ss].00", "83.45"),
        (59.96, "mm:ss.0", "01:00.0"),
        (48_600, "h:mm AM/PM", "1:30 PM"),
        (45_366 * 86_400 + 7.75, "yyyy-mm-dd hh:mm:ss.00", "2024-03-15 00:00:07.75"),
    ],
)
def test_a_time_keeps_its_sign_and_the_digits_of_its_format(seconds, code, shown):
    book = workbook(("Time",), (seconds / 86_400,))
    book.active["A2"].number_format = code
    assert kept(saved(book), "a.xlsx").endswith(f"| {shown} |")


@pytest.mark.parametrize(
    ("colour", "fill"),
    [("FFFFFF", None), (Color(theme=0), "FFFFFF"), ("FF0000", "FF0000"), (None, "000000")],
    ids=["white", "theme", "red", "black"],
)
def test_text_in_the_colour_of_its_cell_is_left_out(colour, fill):
    book = workbook(("List price", 240), ("Floor price", 180))
    for cell in book.active[2]:
        cell.font = Font(color=colour)
        cell.fill = PatternFill("solid", fgColor=fill) if fill else PatternFill()
    assert doubted(saved(book), "a.xlsx") == "Sheet\nList price\t240"


@pytest.mark.parametrize("source", ["cell", "table", "rule"])
def test_white_text_on_a_dark_cell_stays(source):
    book = workbook()
    dark = PatternFill("solid", fgColor="000080")
    book.active["A1"].font = Font(color="FFFFFF")
    if source == "cell":
        book.active["A1"].fill = dark
    elif source == "table":
        book.active.add_table(Table(displayName="Prices", ref="A1:B2"))
    else:
        book.active.conditional_formatting.add("A1", CellIsRule(operator="notEqual", formula=["0"], fill=dark))
    assert "| Item | Price |" in kept(saved(book), "a.xlsx")


@pytest.mark.parametrize(("row", "is_covered"), [(1, True), (5, False)])
def test_a_cell_under_a_filled_shape_gets_a_warning(row, is_covered):
    corners = f"<from><col>0</col><row>{row}</row></from><to><col>2</col><row>{row + 1}</row></to>"
    drawing = f"<wsDr><twoCellAnchor>{corners}<sp><spPr><solidFill/></spPr></sp></twoCellAnchor></wsDr>"
    content = with_parts(saved(workbook()), "xl/worksheets/_rels/sheet1.xml.rels", drawing=drawing)
    assert bool(parse(content, "a.xlsx").warnings) == is_covered


def blank_slide():
    deck = presentation()
    shapes = deck.slides[0].shapes
    shapes._spTree.remove(shapes[1]._element)
    return deck, shapes


def add_text(shapes, text, top, left=1):
    box = shapes.add_textbox(Inches(left), Inches(top), Inches(3), Inches(0.5))
    box.text = text
    return box.text_frame.paragraphs[0].runs[0]


def add_box(shapes, top, width=4):
    return shapes.add_shape(MSO_SHAPE.RECTANGLE, Inches(0.8), Inches(top), Inches(width), Inches(0.8))


@pytest.mark.parametrize("is_grouped", [False, True])
def test_text_under_a_box_is_left_out(is_grouped):
    deck, shapes = blank_slide()
    add_text(shapes, "List price", 2)
    add_text(shapes, "Floor price", 3)
    add_box(shapes.add_group_shape().shapes if is_grouped else shapes, 2.9)
    assert doubted(saved(deck), "a.pptx") == "Plan\nList price"


def test_text_that_is_partly_under_a_box_is_doubted():
    deck, shapes = blank_slide()
    add_text(shapes, "Floor price", 3)
    add_box(shapes, 2.9, width=1)
    assert doubted(saved(deck), "a.pptx") == "Plan\nFloor price"


def test_a_panel_a_frame_and_a_box_below_the_text_hide_nothing():
    deck, shapes = blank_slide()
    add_box(shapes, 2.9)
    add_text(shapes, "Price", 3).font.color.rgb = RGBColor(255, 255, 255)
    add_box(shapes, 2.9).fill.background()
    assert kept(saved(deck), "a.pptx") == "# Plan\n\nPrice"

    deck = presentation()
    add_box(deck.slides[0].shapes, 5)
    assert kept(saved(deck), "a.pptx").endswith("More about Plan")


def test_white_text_on_a_white_slide_or_cell_is_left_out():
    deck, shapes = blank_slide()
    add_text(shapes, "Floor price", 2).font.color.theme_color = MSO_THEME_COLOR.BACKGROUND_1
    row = shapes.add_table(1, 2, Inches(1), Inches(4), Inches(4), Inches(1)).table.rows[0]
    for cell, text in zip(row.cells, ("Price", "180"), strict=True):
        cell.text = text
        cell.text_frame.paragraphs[0].runs[0].font.color.rgb = RGBColor(255, 255, 255)
    row.cells[1].fill.solid()
    row.cells[1].fill.fore_color.rgb = RGBColor(255, 255, 255)
    assert doubted(saved(deck), "a.pptx").split() == ["Plan", "Price"]


def test_text_boxes_are_read_from_top_to_bottom():
    deck, shapes = blank_slide()
    for text, top in (("Spring", 2), ("Autumn", 4), ("Sow", 3), ("Reap", 5)):
        add_text(shapes, text, top)
    parsed = parse(saved(deck), "a.pptx")
    assert (parsed.pages[0].text.split(), parsed.warnings) == (["Plan", "Spring", "Sow", "Autumn", "Reap"], ())

    add_text(shapes, "Rest", 2, left=6)
    assert "Rest" in doubted(saved(deck), "a.pptx")


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("<span style='margin-right:2em'>4.1</span><span>30 days</span>", "4.1 30 days"),
        ("<style>.n { padding: 0 0 0 36pt }</style>4.1<b><i class=n>30</i></b>", "4.1 ***30***"),
        ("4.1<span style='margin-left:5%'></span>30", "4.1 30"),
        ("<span style='margin:1em 1px'>R</span>ent (<span style='padding:1em'>due</span>).", "Rent (due)."),
        ("10<span style='position:relative;top:-.4em'>2</span>", "10<sup>2</sup>"),
        ("10<span style='position:relative;bottom:4px'>2</span>", "10<sup>2</sup>"),
        ("10<span style='vertical-align:top;font-size:70%'>2</span>", "10<sup>2</sup>"),
        ("H<span style='vertical-align:-3pt'>2</span>O", "H<sub>2</sub>O"),
        ("a <span style='position:relative;top:1px'>b</span>", "a b"),
        (
            "<table><tr><th>a<tr><td>4<br>500\nkg<p>b</p><ul><li>c<li>d</table>",
            "| a |\n| --- |\n| 4<br>500 kg<br>b<br>- c<br>- d |",
        ),
        ("<a href=b.html><h2>Title</h2><code>a[0]</code></a>", "## [Title](b.html)\n\n[`a[0]`](b.html)"),
        ("<ul><li>a<ul><li>b</ul>c<li>d</ul>e", "- a\n  - b\n\n  c\n- d\n\ne"),
    ],
)
def test_html_keeps_apart_what_a_browser_does(body, expected):
    assert kept(body, "a.html") == expected


@pytest.mark.parametrize("style", ["display:block", "display:inline-block;width:3em", "float:right"])
def test_an_html_box_is_kept_apart_in_local_mode(style):
    assert parse(f"<p>Room 1<span style='{style}'>20</span>", "a.html").pages[0].text == "Room 1 20"


@pytest.mark.parametrize(
    "opening",
    ["<font face='{}'>", "<font style='font: bold 10pt/1.2 \"{}\", serif'>", "<font style='font-family:{}'><u>"],
)
def test_a_symbol_font_shows_its_signs_or_is_doubted(opening):
    body = f"<p>5 {opening.format('Symbol')}m</font>g {opening.format('Wingdings')}ý</font>"
    assert parse(body, "a.html").pages[0].text == "5 μg ☒"
    assert not routed(body, "a.html").pages
    assert doubted(f"<p>Call {opening.format('Webdings')}Q</font>", "a.html") == "Call Q"


@pytest.mark.parametrize("delimiter", [",", ";"])
def test_a_quoted_value_may_follow_a_space(delimiter):
    content = 'name, address, phone\n"Hall A", "4 Quay Road, Northport" , 555\n'.replace(",", delimiter)
    assert kept(content, "a.csv").endswith(f"| Hall A | 4 Quay Road{delimiter} Northport | 555 |")
