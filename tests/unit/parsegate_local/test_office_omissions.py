"""Symbol fonts, text boxes, equations, filtered rows and list numbers are read, or a warning names them."""

import io
import struct
import zipfile
import zlib

import pptx
import pytest
import xlsxwriter
from pptx.oxml import parse_xml

from parsegate_local.caveats import Caveat, collect_caveats
from parsegate_local.classifier.files.verdict import classify_file
from parsegate_local.office.package import relationships_xml
from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.office import archive, ole
from tests.support.samples.office_xml import opendocument, word
from tests.support.samples.routed_files import paragraph, run, word_file


def read(content, name):
    """Return a file's text, and the kinds of its warnings."""
    with collect_caveats() as caveats:
        parsed = parse(content, name)
    assert parsed.warnings == tuple(caveats.values())
    return parsed.text, list(caveats)


def is_kept(content, name):
    return bool(classify_file(io.BytesIO(content), name).pages)


SYMBOL = '<w:rFonts w:ascii="Symbol" w:hAnsi="Symbol"/>'
GREEK_STYLE = '<w:rStyle w:val="Greek"/>'


def word_field(code, result=""):
    mark = '<w:r><w:fldChar w:fldCharType="{}"/></w:r>'.format
    return f"{mark('begin')}<w:r><w:instrText>{code}</w:instrText></w:r>{mark('separate')}{result}{mark('end')}"


def word_object(program):
    namespace = "urn:schemas-microsoft-com:office:office"
    return f'<w:r><w:object><OLEObject xmlns="{namespace}" ProgID="{program}"/></w:object></w:r>'


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (run("m£\uf0a5", SYMBOL), "μ≤∞"),
        (run("m", GREEK_STYLE), "μ"),
        (run("m", f'{GREEK_STYLE}<w:rFonts w:cs="Arial"/>'), "μ"),
        (run("m", f'{GREEK_STYLE}<w:rFonts w:asciiTheme="minorHAnsi"/>'), "m"),
        (run("m", '<w:rFonts w:hAnsi="Symbol" w:cs="Symbol" w:eastAsia="Symbol"/>'), "m"),
        (run("m", '<w:rFonts w:ascii="Segoe UI Symbol"/>'), "m"),
        (run("J", '<w:rFonts w:ascii="Wingdings"/>'), "☺"),
        (run("Q", '<w:rFonts w:ascii="Webdings"/><w:vanish/>'), ""),
        (f'<w:r><w:rPr>{SYMBOL}</w:rPr><w:sym w:font="Symbol" w:char="F0B4"/></w:r>', "×"),
        ('<w:del><w:r><w:sym w:font="Webdings" w:char="F051"/></w:r></w:del>', ""),
        (word_field(r'SYMBOL 163 \f "Symbol"'), "≤"),
        (word_field(r'SYMBOL 163 \f "Symbol"', run("£", SYMBOL)), "≤"),
        (r'<w:fldSimple w:instr="SYMBOL 0xB3 \f Symbol"/>', "≥"),
        (word_object("PBrush"), ""),
    ],
)
def test_docx_has_the_signs_that_word_shows(content, text):
    styles = f'<w:style w:styleId="Greek"><w:rPr>{SYMBOL}</w:rPr></w:style>'
    assert read(word(paragraph(run("5"), content), styles=styles), "a.docx") == (f"5{text}", [])


DEFAULTS = f"<w:docDefaults><w:rPrDefault><w:rPr>{SYMBOL}</w:rPr></w:rPrDefault></w:docDefaults>"
NORMAL = '<w:style w:type="paragraph" w:default="1" w:styleId="Normal"><w:rPr>{}</w:rPr></w:style>'
ARIAL = '<w:rFonts w:ascii="Arial"/>'


@pytest.mark.parametrize(
    ("styles", "text"),
    [(DEFAULTS, "μm"), (NORMAL.format(SYMBOL), "μm"), (DEFAULTS + NORMAL.format(ARIAL), "mm")],
    ids=["defaults", "default style", "overridden"],
)
def test_docx_inherits_its_default_font(styles, text):
    assert read(word(paragraph(run("m"), run("m", ARIAL)), styles=styles), "a.docx") == (text, [])


@pytest.mark.parametrize(
    ("content", "caveat"),
    [
        ('<w:r><w:sym w:font="Webdings" w:char="F051"/></w:r>', Caveat.SYMBOL_FONT),
        (run("é", '<w:rFonts w:hAnsi="Webdings"/>'), Caveat.SYMBOL_FONT),
        (word_field(r"EQ \f(1,2)"), Caveat.UNREAD_EQUATION),
        (word_object("Equation.DSMT4"), Caveat.UNREAD_EQUATION),
        (word_object("Excel.Sheet.12"), Caveat.UNREAD_OBJECT),
    ],
)
def test_docx_with_unread_content_is_warned_of_and_not_kept(content, caveat):
    document = word_file(paragraph(run("5"), content))
    assert read(document, "a.docx")[1] == [caveat]
    assert not is_kept(document, "a.docx")


@pytest.mark.parametrize(
    ("content", "text", "caveats"),
    [
        (r"{\f1 m\'a3}m", "μ≤m", []),
        (r"\f1 m\plain m\f1 D\f0 n", "μmΔn", []),
        (r"{\f1\u-3987\'6d\uc0\u916 a}", "μΔα", []),
        (r"{\f1\'96}8{\f1\'95m}", "–8•μ", []),
        (r"{\f1\super -1}", "⁻¹", []),
        (r'{\field{\*\fldinst SYMBOL 163 \\f "Symbol"}{\fldrslt\f1}}x', "≤x", []),
        (r'{\field{\*\fldinst SYMBOL 163 \\f "Symbol"}{\fldrslt\f1\'a3}}', "≤", []),
        (r'{\v{\field{\*\fldinst SYMBOL 163 \\f "Symbol"}}}', "", []),
        (r"{\info\f2 Q}\par{\listtext\f2 Q\tab}item", "\nitem", []),
        (r"{\f2 Q}", "Q", [Caveat.SYMBOL_FONT]),
        (r"{\field{\*\fldinst EQ \\f(1,2)}{\fldrslt}}", "", [Caveat.UNREAD_EQUATION]),
        (r"{\object{\*\objclass Equation.3}}", "", [Caveat.UNREAD_EQUATION]),
        (r"{\*\do\dptxbx{\dptxbxtext box\par}}", "\nbox", []),
        (r"\par{\shp{\*\shpinst{\shptxt box\par}}{\shprslt{\*\do{\dptxbxtext box\par}}}}", "\nbox", []),
    ],
)
def test_rtf_is_read_or_warned_of(content, text, caveats):
    fonts = r"{\fonttbl{\f0 Times;}{\f1\fcharset2{\*\panose 05}Symbol;}{\f2 Webdings;}}"
    assert read(rf"{{\rtf1\ansi{fonts}\pard 5{content}\par}}", "a.rtf") == (f"5{text}", caveats)


NUMBER = '<buAutoNum type="arabicPeriod"/>'
FROM_FIVE = '<buAutoNum type="arabicParenR" startAt="5"/>'
BULLET = '<buChar char="•"/>'


def deck(*paragraphs, place="body"):
    presentation = pptx.Presentation()
    slide = presentation.slides.add_slide(presentation.slide_layouts[1])
    frame = slide.placeholders[1].text_frame
    if place == "notes":
        frame = slide.notes_slide.notes_text_frame
    elif place == "cell":
        frame = slide.shapes.add_table(1, 1, 0, 0, 900_000, 900_000).table.cell(0, 0).text_frame
    for content in paragraphs:
        frame._txBody.append(
            parse_xml(f'<p xmlns="http://schemas.openxmlformats.org/drawingml/2006/main">{content}</p>')
        )
    return saved(presentation)


@pytest.mark.parametrize("place", ["body", "notes", "cell"])
@pytest.mark.parametrize(("kind", "text"), [("latin", "≤μ"), ("sym", "≤m")])
def test_pptx_has_the_signs_that_powerpoint_shows(kind, text, place):
    content = deck(f'<r><rPr><{kind} typeface="Symbol"/></rPr><t>\uf0a3m</t></r>', place=place)
    assert read(content, "a.pptx") == (text, [])
    assert classify_file(io.BytesIO(content), "a.pptx").file_reason == "garbled"


@pytest.mark.parametrize("place", ["body", "notes", "cell"])
@pytest.mark.parametrize(
    ("items", "text"),
    [
        ([(0, BULLET, "a"), (1, NUMBER, "b"), (0, BULLET, "c"), (1, NUMBER, "d")], "a 1. b c 1. d"),
        ([(0, NUMBER, "a"), (0, BULLET, "b"), (0, NUMBER, "c")], "1. a b 1. c"),
        ([(0, NUMBER, "a"), (0, FROM_FIVE, "b"), (0, FROM_FIVE, "c")], "1. a 5) b 6) c"),
        ([(0, NUMBER, "a"), (1, BULLET, "b"), (0, NUMBER, "c")], "1. a b 2. c"),
        ([(0, NUMBER, "a"), (0, "<buNone/>", ""), (0, NUMBER, "c")], "1. a 2. c"),
    ],
)
def test_pptx_lists_have_the_numbers_that_powerpoint_shows(items, text, place):
    paragraphs = (f'<pPr lvl="{level}">{bullet}</pPr><r><t>{words}</t></r>' for level, bullet, words in items)
    content = deck(*paragraphs, place=place)
    found, caveats = read(content, "a.pptx")
    assert (found.split(), caveats) == (text.split(), [])
    assert is_kept(content, "a.pptx")


def test_xlsx_has_its_signs_and_text_boxes():
    output = io.BytesIO()
    with xlsxwriter.Workbook(output) as book:
        sheet, greek = book.add_worksheet("S"), book.add_format({"font_name": "Symbol"})
        sheet.write_row(0, 0, ["D", -5], greek)
        sheet.write_rich_string(0, 2, "50 ", greek, "m", "m")
        sheet.insert_textbox(5, 0, "Its rows were deleted.", {"height": 0.00001})
        book.add_worksheet("T").insert_textbox(0, 0, "Prices are net.")
    parsed = parse(output.getvalue(), "a.xlsx")
    assert [page.text for page in parsed.pages] == ["S\nΔ\t-5\t50 μm", "T\nPrices are net."]
    assert parsed.pages[1].markdown == "## T\n\nPrices are net."
    assert not parsed.warnings


def test_xlsx_keeps_its_cells_if_its_text_boxes_cannot_be_read():
    output = io.BytesIO()
    with xlsxwriter.Workbook(output) as book:
        sheet = book.add_worksheet("S")
        sheet.write(0, 0, "Fee")
        sheet.insert_textbox(2, 0, "Prices are net.")
    with zipfile.ZipFile(output) as source:
        parts = {name: source.read(name) for name in source.namelist()}
    damaged = archive(parts | {"xl/drawings/drawing1.xml": "<txBody>"})
    assert read(damaged, "a.xlsx") == ("S\nFee", [Caveat.UNREAD_TEXT_BOX])


def test_an_xml_spreadsheet_has_its_signs():
    content = (
        '<?xml version="1.0"?><Workbook xmlns="urn:schemas-microsoft-com:office:spreadsheet"><Worksheet><Table><Row>'
        '<Cell><Data Type="String">50 <Font Face="Symbol">m</Font>m</Data></Cell></Row></Table></Worksheet></Workbook>'
    )
    assert read(content, "a.xls") == ("50 μm", [])


ODF_STYLES = (
    '<office:font-face-decls><style:font-face xmlns:svg="svg" style:name="F1" svg:font-family="Symbol"/>'
    "</office:font-face-decls><office:automatic-styles>"
    '<style:style style:family="text" style:name="G"><style:text-properties style:font-name="F1"/></style:style>'
    '<style:style style:family="text" style:name="L"><style:text-properties style:font-name="Arial"/></style:style>'
    '<style:style style:family="table-cell" style:name="G"><style:text-properties style:font-name="F1"/></style:style>'
    "</office:automatic-styles>"
)
GREEK = '<text:p><text:span text:style-name="G">m<text:span text:style-name="L">m</text:span></text:span></text:p>'
LINE = "<text:p>a</text:p>"
CELL = f"<table:table-cell>{LINE}</table:table-cell>"
SHAPE = "<draw:custom-shape><text:p>b</text:p><text:p>c</text:p></draw:custom-shape>"
PAGE_NUMBER = "<draw:rect><text:p><text:page-number>7</text:page-number></text:p></draw:rect>"
GREEK_COLUMN = '<table:table-column/><table:table-column table:default-cell-style-name="G"/>'
OBJECT = '<draw:frame><draw:object-ole xmlns:xlink="http://www.w3.org/1999/xlink" xlink:href="./Object"/></draw:frame>'


def box(content, kind="outline"):
    return f'<draw:frame presentation:class="{kind}"><draw:text-box>{content}</draw:text-box></draw:frame>'


@pytest.mark.parametrize(
    ("kind", "body", "text", "caveats"),
    [
        ("text", GREEK, "μm", []),
        ("text", box(LINE), "a", []),
        ("text", f"<text:p>a{SHAPE}</text:p>", "a\nb\nc", []),
        ("text", f"<text:p>a{OBJECT}</text:p>", "a", [Caveat.UNREAD_EQUATION]),
        ("presentation", box(GREEK), "μm", []),
        ("presentation", box(f"<text:list><text:list-item>{LINE}</text:list-item></text:list>", "title"), "a", []),
        ("presentation", box("<text:h>a</text:h>", "title"), "a", []),
        ("presentation", f"<presentation:notes>{SHAPE}{PAGE_NUMBER}</presentation:notes>", "b\nc", []),
        ("presentation", f"<draw:a><draw:circle>{LINE}</draw:circle></draw:a>", "a", []),
        ("presentation", box(LINE) + OBJECT, "a", [Caveat.UNREAD_EQUATION]),
        ("spreadsheet", GREEK_COLUMN, "a\tα", []),
        ("spreadsheet", f"<table:shapes>{SHAPE}</table:shapes>", "a\ta", [Caveat.UNREAD_TEXT_BOX]),
        ("spreadsheet", f"<table:shapes>{box('<text:p/>')}</table:shapes>", "a\ta", []),
    ],
)
def test_opendocument_is_read_or_warned_of(kind, body, text, caveats):
    if kind == "presentation":
        body = f"<draw:page>{body}</draw:page>"
    elif kind == "spreadsheet":
        body = f"<table:table>{body}<table:table-row>{CELL}{CELL}</table:table-row></table:table>"
    equation = ole({"\x01CompObj": b"\x0b\0\0\0Equation.3\0"})
    assert read(opendocument(kind, body, ODF_STYLES, Object=equation), "a") == (text, caveats)


def doc(text, formatting=b"", boxed="", encoding="utf-16-le"):
    """Word 97 with the fonts Arial and Symbol. The text has the formatting, and follows a plain word."""
    body = f"a {text}\r"
    stream = bytearray(1024) + (body + boxed).encode(encoding)
    width = len("a".encode(encoding))
    first, start = 1024 + 2 * width, 1024 if width == 2 else 0x4000_0800
    names = (f"{name}\0".encode("utf-16-le") for name in ("Arial", "Symbol"))
    fonts = struct.pack("<I", 2) + b"".join(struct.pack("B39x", 39 + len(name)) + name for name in names)
    styles = struct.pack("<4H4s", 2, 2, 0, 4, b"\x4f\x4a\1\0")  # the second has Symbol
    end = 1024 + width * len(body)
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<I20xI", stream, 0x4C, len(body), len(boxed))
    struct.pack_into("<II", stream, 0xFA, 21, 12)  # the list of format pages
    struct.pack_into("<II", stream, 0x112, 33, len(fonts))
    struct.pack_into("<II", stream, 0xA2, 33 + len(fonts), len(styles))
    struct.pack_into("<II", stream, 0x1A2, 0, 21)  # the piece table
    struct.pack_into("<IIB", stream, 512, first, end, 250)
    struct.pack_into("11pB", stream, 1012, formatting, 1)
    table = struct.pack("<BI2IHIH3I", 2, 16, 0, len(body + boxed), 0, start, 0, first, end, 1)
    return ole({"0Table": table + fonts + styles, "WordDocument": bytes(stream)})


def ppt(text, *, font=0, sign_font=0, program="PBrush", stored=b"", is_narrow=False):
    """PowerPoint 97 with the fonts Arial and Symbol. The text has a bullet in Symbol."""

    def record(kind, data, options=0):
        return struct.pack("<HHI", options, kind, len(data)) + data

    fonts = b"".join(record(0x0FB7, name.encode("utf-16-le").ljust(68, b"\0")) for name in ("Arial", "Symbol"))
    document = record(0x03E8, fonts + record(0x0FC3, bytes(24)) + record(0x0FBA, program.encode("utf-16-le"), 0x20), 15)
    document += record(0x1011, bytes(4) + zlib.compress(stored), 0x10)
    paragraphs = struct.pack("<IHI3H", len(text) + 1, 0, 0x91, 1, 0xAE, 1)
    characters = struct.pack("<II2H", len(text) + 1, 0x81_0000, font, sign_font)
    atoms = record(0x0F9F, b"\1\0\0\0")
    atoms += record(0x0FA8, text.encode("latin-1")) if is_narrow else record(0x0FA0, text.encode("utf-16-le"))
    return ole({"PowerPoint Document": document + record(0x03EE, atoms + record(0x0FA1, paragraphs + characters), 15)})


def xls(*, font=0, has_filter=False, hidden_row=9, object_type=None, height=1, boxed=b"b"):
    """Excel 97 with the fonts Arial and Symbol, and a letter in each of two rows."""

    def record(kind, layout="", *values):
        data = struct.pack(f"<{layout}", *values)
        return struct.pack("<HH", kind, len(data)) + data

    book = record(0x0809, "HH12x", 0x0600, 5)
    book += record(0x31, "14xH5s", 5, b"Arial") + record(0x31, "14xH6s", 6, b"Symbol")
    book += record(0xE0, "H2xH14x", font, 0xFFF4)
    book += record(0x85, "I2xH1s", len(book) + 17, 1, b"S") + record(0x0A)
    sheet = record(0x0809, "HH12x", 0x0600, 0x10)
    if has_filter:
        sheet += record(0x9D, "H", 1)
    sheet += record(0x0208, "H10xI", hidden_row, 0x20)
    sheet += b"".join(record(0x0204, "H4xHx1s", row, 1, b"m") for row in range(2))
    if object_type:
        sheet += record(0xEC, "2xHI2x4I", 0xF010, 18, 0, 0, 1, height)
        sheet += (
            record(0x5D, "3H20x", 0x15, 0x12, object_type) + record(0x01B6, "10xH6x", 1) + record(0x3C, "x1s", boxed)
        )
    return ole({"Workbook": book + sheet + record(0x0A)})


def xlsb(*, has_filter):
    """A binary workbook with two rows, of which the second is hidden."""
    rows = (struct.pack("<BBI7xB5xBB8xd", 0, 17, row, 0x10 * row, 5, 16, 1.5) for row in range(2))
    sheet = struct.pack("<8xI18sI2s", 9, "worksheet".encode("utf-16-le"), 1, b"S")
    return archive(
        {
            "_rels/.rels": relationships_xml(officeDocument="xl/workbook.bin"),
            "xl/_rels/workbook.bin.rels": relationships_xml(worksheet="xl/sheet.bin"),
            "xl/workbook.bin": bytes([0x9C, 1, len(sheet)]) + sheet,
            "xl/sheet.bin": b"".join(rows) + (b"\xa1\x01\x10" + bytes(16)) * has_filter,
        }
    )


SIGNS = {
    "letter in Symbol.doc": (doc("50 mm", b"\x4f\x4a\1\0"), "a 50 μμ"),
    "one byte for each letter.doc": (doc("\xa3 5 m \x96", b"\x4f\x4a\1\0", encoding="latin-1"), "a ≤ 5 μ –"),
    "struck out.doc": (doc("m", b"\x4f\x4a\1\0\x37\x08\1"), "a ~~μ~~"),
    "character style.doc": (doc("m", b"\x30\x4a\1\0"), "a μ"),
    "inserted symbol.doc": (doc("(", b"\x09\x6a\1\0\xa3\xf0"), "a ≤"),
    "symbol field.doc": (doc('\x13SYMBOL 163 \\f "Symbol"\x15 5'), "a ≤ 5"),
    "field in Symbol.doc": (doc('\x13SYMBOL 68 \\f "Symbol"\x15\x13REF a\x14m\x15', b"\x4f\x4a\1\0"), "a Δμ"),
    "other font.doc": (doc("m", b"\x4f\x4a\0\0"), "a m"),
    "letter in Symbol.ppt": (ppt("m", font=1), "μ"),
    "one byte for each letter.ppt": (ppt("m \xb3 5", font=1, is_narrow=True), "μ ≥ 5"),
    "inserted symbol.ppt": (ppt("a \uf0a3", sign_font=1), "a ≤"),
    "letter in Symbol.xls": (xls(font=1), "μ\nμ"),
}
LOSSES = {
    "unknown sign.doc": (doc("(", b"\x09\x6a\1\0\xf0\xf0"), Caveat.SYMBOL_FONT),
    "unknown sign.ppt": (ppt("\xf0", font=1), Caveat.SYMBOL_FONT),
    "text box.doc": (doc("b", boxed="c\r\r"), Caveat.UNREAD_TEXT_BOX),
    "equation.doc": (doc("\x13 EMBED Equation.3 \x14\x01\x15"), Caveat.UNREAD_EQUATION),
    "equation field.doc": (doc("\x13EQ \\f(1,2)\x15"), Caveat.UNREAD_EQUATION),
    "equation.ppt": (ppt("a", program="Equation.3"), Caveat.UNREAD_EQUATION),
    "unnamed equation.ppt": (ppt("a", program="", stored=b"\x0b\0\0\0Equation.3\0"), Caveat.UNREAD_EQUATION),
    "worksheet.ppt": (ppt("a", program="Excel.Sheet.8"), Caveat.UNREAD_OBJECT),
    "text box.xls": (xls(object_type=6), Caveat.UNREAD_TEXT_BOX),
    "filter.xls": (xls(has_filter=True, hidden_row=1), Caveat.FILTERED_ROWS),
    "filter.xlsb": (xlsb(has_filter=True), Caveat.FILTERED_ROWS),
}
ORDINARY = {
    "unused font.doc": doc("m", b"\x4f\x4a\0\0"),
    "digits and a typed bullet in Symbol.doc": doc("\uf0b7 -1.5", b"\x4f\x4a\1\0"),
    "style with another font over it.doc": doc("m", b"\x30\x4a\1\0\x4f\x4a\0\0"),
    "empty text box.doc": doc("b", boxed="\r\r"),
    "floating picture.doc": doc("b", boxed="\x13 EMBED PBrush \x14\x01\x15\r\r"),
    "bullet and clip art.ppt": ppt("m"),
    "words after a sign.ppt": ppt("m", sign_font=1),
    "filter that hides no value.xls": xls(has_filter=True),
    "row hidden by hand.xls": xls(hidden_row=1),
    "collapsed text box.xls": xls(object_type=6, height=0),
    "blank text box.xls": xls(object_type=6, boxed=b" "),
    "comment.xls": xls(object_type=25),
    "row hidden by hand.xlsb": xlsb(has_filter=False),
}


@pytest.mark.parametrize("name", SIGNS)
def test_a_binary_file_has_the_signs_that_its_fonts_show(name):
    content, text = SIGNS[name]
    assert read(content, name) == (text, [])


@pytest.mark.parametrize("name", LOSSES)
def test_a_binary_file_warns_of_what_is_lost(name):
    content, caveat = LOSSES[name]
    assert read(content, name)[1] == [caveat]


def test_an_error_in_a_check_does_not_fail_the_file(monkeypatch):
    def overflow(stream):
        raise RecursionError

    monkeypatch.setattr("parsegate_local.office.binary.prepare.check_old_slides", overflow)
    assert read(ppt("Fee"), "a.ppt") == ("Fee", [])


@pytest.mark.parametrize("name", ORDINARY)
def test_an_ordinary_binary_file_gets_no_warning(name):
    assert read(ORDINARY[name], name)[1] == []
