"""The local parser marks raised, lowered and struck-out text, omits hidden text, and keeps cells in their columns."""

import struct

import docx
import openpyxl
import pptx
import pytest
from docx.enum.style import WD_STYLE_TYPE
from openpyxl.cell.rich_text import CellRichText, TextBlock
from openpyxl.cell.text import InlineFont
from openpyxl.styles import Font

from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import page_fields
from tests.support.samples.bombs import part_of, with_parts
from tests.support.samples.local_parsing import one_page, parse, saved
from tests.support.samples.office import ole
from tests.support.samples.office_xml import SHEET, opendocument, run, word
from tests.support.samples.web_files import epub

MARKDOWN = "2<sup>8</sup> H<sub>2</sub>O ~~45~~39"
TEXT = "2⁸ H₂O ~~45~~39"


def styled(text, properties):
    return f'<w:r><w:rPr>{properties}</w:rPr><w:t xml:space="preserve">{text}</w:t></w:r>'


WORD_RUNS = (
    run("2")
    + styled("8", '<w:vertAlign w:val="superscript"/>')
    + run(" H")
    + styled("2", '<w:vertAlign w:val="subscript"/>')
    + run("O ")
    + styled("45", "<w:strike/>")
    + styled("secret", "<w:vanish/>")
    + run("39")
)
HTML = "2<sup>8</sup> H<sub>2</sub>O <s>45</s><span hidden=''>secret</span>39"
CSS = ".up{vertical-align:super} p .down{vertical-align:sub} .old{text-decoration:line-through} #gone{display:none}"
STYLED_HTML = '2<i class="up">8</i> H<i class="down">2</i>O <i class="old">45</i><i id="gone">secret</i>39'.replace(
    "<i ", "<span "
).replace("</i>", "</span>")
ODF_STYLES = "<office:automatic-styles>{}</office:automatic-styles>".format(
    "".join(
        f'<style:style style:name="{name}" style:family="text"><style:text-properties {properties}/></style:style>'
        for name, properties in {
            "up": 'style:text-position="super 58%"',
            "down": 'style:text-position="-33% 58%"',
            "old": 'style:text-line-through-style="solid"',
            "gone": 'text:display="none"',
        }.items()
    )
)
SPAN = '<text:span text:style-name="{}">{}</text:span>'.format
ODF_TEXT = f"<text:p>2{SPAN('up', 8)} H{SPAN('down', 2)}O {SPAN('old', 45)}{SPAN('gone', 'secret')}39</text:p>"


def presentation():
    deck = pptx.Presentation()
    shapes = deck.slides.add_slide(deck.slide_layouts[6]).shapes
    paragraph = shapes.add_textbox(0, 0, 9, 9).text_frame.paragraphs[0]
    formats = {"8": {"baseline": "30000"}, "₂": {"baseline": "-25000"}, "45": {"strike": "sngStrike"}}
    for text in ("2", "8", " H", "₂", "O ", "45", "39"):
        added = paragraph.add_run()
        added.text = text.replace("₂", "2")
        added._r.get_or_add_rPr().attrib.update(formats.get(text, {}))
    hidden = shapes.add_textbox(0, 0, 9, 9)
    hidden.text_frame.text = "secret"
    hidden.element.nvSpPr.cNvPr.set("hidden", "1")
    return saved(deck)


def workbook():
    book = openpyxl.Workbook()
    raised, lowered = (InlineFont(vertAlign=name) for name in ("superscript", "subscript"))
    struck = TextBlock(InlineFont(strike=True), "45")
    book.active["A1"] = CellRichText("2", TextBlock(raised, "8"), " H", TextBlock(lowered, "2"), "O ", struck, "39")
    return saved(book)


SAMPLES = {
    "body.docx": lambda: word(f"<w:p>{WORD_RUNS}</w:p>"),
    "cell.docx": lambda: word(f"<w:tbl><w:tr><w:tc><w:p>{WORD_RUNS}</w:p></w:tc></w:tr></w:tbl>"),
    "heading.docx": lambda: word(f'<w:p><w:pPr><w:outlineLvl w:val="0"/></w:pPr>{WORD_RUNS}</w:p>'),
    "header.docx": lambda: word("<w:p/>", header=f"<w:p>{WORD_RUNS}</w:p>"),
    "note.docx": lambda: word(
        '<w:p><w:r><w:footnoteReference w:id="7"/></w:r></w:p>',
        footnotes=f'<w:footnote w:id="7"><w:p>{WORD_RUNS}</w:p></w:footnote>',
    ),
    "a.pptx": presentation,
    "a.xlsx": workbook,
    "a.odt": lambda: opendocument("text", ODF_TEXT, ODF_STYLES),
    "a.ods": lambda: opendocument(
        "spreadsheet",
        f"<table:table><table:table-row><table:table-cell>{ODF_TEXT}</table:table-cell></table:table-row></table:table>",
        ODF_STYLES,
    ),
    "a.odp": lambda: opendocument(
        "presentation",
        f"<draw:page><draw:frame><draw:text-box>{ODF_TEXT}</draw:text-box></draw:frame></draw:page>",
        ODF_STYLES,
    ),
    "groups.rtf": lambda: rb"{\rtf1 2{\super 8} H{\sub\'32}O {\strike 45}{\v secret}{\deleted secret}39\par}",
    "switches.rtf": lambda: rb"{\rtf1 2\up6\u56?\up0  H\sub 2\nosupersub O \strike 45\plain\v secret\v0 39\par}",
    "tags.html": lambda: HTML,
    "cell.html": lambda: f"<table><tr><td>{HTML}",
    "styles.html": lambda: f"<style>{CSS}</style><p>{STYLED_HTML}",
    "tags.epub": lambda: epub(f"<p>{HTML}</p>"),
    "styles.epub": lambda: epub(f"<p>{STYLED_HTML}</p>", CSS),
}


@pytest.mark.parametrize("name", SAMPLES)
def test_formatted_digits_never_fuse_and_hidden_text_is_omitted(name):
    page = one_page(SAMPLES[name](), name)
    assert MARKDOWN in page.markdown
    assert TEXT in page.text
    assert "secret" not in page.markdown + page.text
    assert MARKDOWN in str(PART_BUILDERS["items"]({"pages": [page_fields(page)]}))


@pytest.mark.parametrize(
    ("html", "markdown", "text"),
    [
        ("2<sup>n+1</sup> x<sub>i</sub> 1<sup>st</sup>", None, "2^(n+1) x_(i) 1st"),
        ("10<sup>-</sup><sup>3</sup>", "10<sup>-3</sup>", "10⁻³"),
        ("<del>10<sup>2</sup></del>5", "~~10<sup>2</sup>~~ 5", "~~10²~~5"),
        ("a<s>$45.</s>39", "a ~~$45.~~ 39", "a ~~$45.~~ 39"),
        ("<del><p>a</p><p>b</p></del>", "~~a~~\n\n~~b~~", "~~a~~\n\n~~b~~"),
        ("<code>2<sup>8</sup></code>", "`2⁸`", "2⁸"),
    ],
)
def test_marks_in_markdown_and_plain_text(html, markdown, text):
    page = one_page(html, "a.html")
    assert (page.markdown, page.text) == (markdown or html, text)


def test_word_formatting_comes_from_styles_too():
    document = docx.Document()
    document.styles.add_style("Up", WD_STYLE_TYPE.CHARACTER).font.superscript = True
    document.styles.add_style("Note", WD_STYLE_TYPE.CHARACTER).base_style = document.styles["Up"]
    document.styles.add_style("Gone", WD_STYLE_TYPE.PARAGRAPH).font.hidden = True
    document.add_paragraph("1900").add_run("23", "Note")
    document.add_paragraph("secret", "Gone").add_run("shown").font.hidden = False
    assert one_page(saved(document), "a.docx").markdown == "1900<sup>23</sup>\n\nshown"


@pytest.mark.parametrize(
    ("properties", "text"),
    [
        ('<w:color w:val="FFFFFF"/>', "a"),
        ('<w:highlight w:val="black"/>', "a"),
        ('<w:color w:val="FFFFFF"/><w:shd w:val="clear" w:fill="000080"/>', "a2"),
        ('<w:position w:val="8"/>', "a²"),
    ],
)
def test_word_text_is_hidden_by_its_colour_and_raised_by_its_position(properties, text):
    assert one_page(word(f"<w:p>{run('a')}{styled('2', properties)}</w:p>"), "a.docx").text == text


@pytest.mark.parametrize(("formatting", "warnings"), [(b"\x48\x2a\x01", 1), (b"\x35\x08\x01", 0)])
def test_an_old_word_file_warns_of_formatting_that_is_lost(formatting, warnings):
    stream = bytearray(1024) + "28\r".encode("utf-16-le")
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<I", stream, 0x4C, 3)  # the length of the text
    struct.pack_into("<II", stream, 0xFA, 21, 12)  # the list of format pages
    struct.pack_into("<II", stream, 0x1A2, 0, 21)  # the piece table
    struct.pack_into("<IIB", stream, 512, 1026, 1028, 250)
    stream[1012:1016], stream[1023] = b"\x03" + formatting, 1
    table = struct.pack("<BI2IHIH3I", 2, 16, 0, 3, 0, 1024, 0, 1026, 1028, 1)
    parsed = parse(ole({"0Table": table, "WordDocument": bytes(stream)}), "a.doc")
    assert (parsed.text, len(parsed.warnings)) == ("28", warnings)


def test_excel_strikes_out_whole_cells_and_hides_what_a_merged_cell_covers():
    book = openpyxl.Workbook()
    book.active.append([45, "old", "wide", "secret", "last"])
    book.active.append([None, None, "secret", None, "below"])
    book.active["A1"].font = book.active["B1"].font = Font(strike=True)
    merged = b'</sheetData><mergeCells><mergeCell ref="C1:D2"/></mergeCells>'
    content = with_parts(saved(book), {SHEET: part_of(saved(book), SHEET).replace(b"</sheetData>", merged)})
    assert one_page(content, "a.xlsx").text == "Sheet\n~~45~~\t~~old~~\twide\t\tlast\n\t\t\t\tbelow"


def test_opendocument_omits_hidden_sections_and_sheets():
    section = '<text:section text:display="none"><text:p>secret</text:p></text:section><text:p>shown</text:p>'
    assert one_page(opendocument("text", section), "a.odt").text == "shown"
    style = (
        '<office:automatic-styles><style:style style:name="secret" style:family="table">'
        '<style:table-properties table:display="false"/></style:style></office:automatic-styles>'
    )
    sheet = (
        '<table:table table:name="{0}" table:style-name="{0}"><table:table-row><table:table-cell><text:p>{0}</text:p>'
        "</table:table-cell></table:table-row></table:table>"
    ).format
    pages = parse(opendocument("spreadsheet", sheet("secret") + sheet("b"), style), "a.ods").pages
    assert [page.text for page in pages] == ["b\nb"]


@pytest.mark.parametrize(
    "html",
    [
        "<div style='DISPLAY : none !important'><p>secret</p></div>shown",
        "<div style='visibility:hidden'>secret<span style='visibility:visible'>shown</span></div>",
        "<div style='font-size:0'>secret<span style='font-size:12px'>shown</span></div>",
        "<p style='opacity:0'>secret<p style='max-height:0;overflow:hidden'>secret<p style='opacity:0.5'>shown",
        "<p style='position:absolute;left:-9999px'>secret<p>shown",
        "<p style='color:#FFF'>secret<p style='color:white;background:navy'>shown",
        "<style>p{display:none} p.a{display:block} @media print{p.a{display:none}}</style><p>secret<p class=a>shown",
        "<style>body{display:none} i{display:none} p:hover,p::after,p[{display:none}</style><body><p>shown<i>secret",
    ],
)
def test_html_that_no_reader_sees_is_omitted(html):
    page = one_page(html, "a.html")
    assert (page.markdown, page.text) == ("shown", "shown")


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ("<tr><td rowspan=2>1<td>2<td>3<tr><td>4<td>5", [["1", "2", "3"], ["", "4", "5"]]),
        ("<tr><td>1<td rowspan=' 2px'>2<td>3<tr><td>4<td>5", [["1", "2", "3"], ["4", "", "5"]]),
        ("<tr><td rowspan=2 colspan=2>1<td>2<tr><td>3", [["1", "", "2"], ["", "", "3"]]),
        ("<tbody><tr><td rowspan=0>1<td>2<tr><td>3<tbody><tr><td>4<td>5", [["1", "2"], ["", "3"], ["4", "5"]]),
        ("<tr><td>1<td>2<td>3<td>4", [["1", "2", "3", "4"]]),
        ("<tr><td><h2>1</h2>2<td hidden>9<td><p>3", [["1 2", "3"]]),
        ("<tfoot><tr><td>2<tbody><tr><td>1", [["1"], ["2"]]),
    ],
)
def test_every_html_cell_stays_in_its_column(rows, expected):
    page = one_page(f"<table><thead><tr><th>a<th>b<th>c</thead>{rows}</table>", "a.html")
    assert [line.split("\t") for line in page.text.split("\n")[1:]] == expected
    lines = page.markdown.replace("<br>", " ").split("\n")
    header, _, *body = ([" ".join(c.split()) for c in line.split("|")[1:-1]] for line in lines)
    assert body == expected
    assert len(header) >= max(map(len, expected))


def test_a_nested_table_stays_in_its_cell_unless_the_outer_one_is_only_layout():
    inner = "<table><tr><th>1<th>2<tr><td>3<td>4</table>"
    page = one_page(f"<table><tr><th>a<th>b<tr><td>{inner}<td>c</table>", "a.html")
    assert page.markdown == "| a | b |\n| --- | --- |\n| 1; 2<br>3; 4 | c |"
    assert page.text == "a\tb\n1 2 3 4\tc"
    page = one_page(f"<table><tr><td><h1>Title</h1>{inner}</table>", "a.html")
    assert page.markdown == "# Title\n\n| 1 | 2 |\n| --- | --- |\n| 3 | 4 |"


def test_merged_cells_of_slides_and_books_keep_their_columns():
    deck = pptx.Presentation()
    table = deck.slides.add_slide(deck.slide_layouts[6]).shapes.add_table(2, 3, 0, 0, 9, 9).table
    table.cell(0, 0).merge(table.cell(1, 1))
    table.cell(0, 0).text, table.cell(0, 2).text, table.cell(1, 2).text = "1", "2", "3"
    book = epub('<table><tr><td rowspan="2" colspan="2">1</td><td>2</td></tr><tr><td>3</td></tr></table>')
    assert one_page(saved(deck), "a.pptx").text == one_page(book, "a.epub").text == "1\t\t2\n\t\t3"
