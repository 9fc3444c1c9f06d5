"""Dates, clause numbers and ruby as Office programs outside the West write them."""

import io
import struct
import zipfile

import openpyxl
import pytest

from parsegate_local.office.package import relationships_xml
from tests.support.samples.local_parsing import one_page, parse, saved
from tests.support.samples.office import archive, docx, ole, word_text
from tests.support.samples.office_xml import ODF, opendocument
from tests.support.samples.web_files import epub

MARCH_15 = 45366
CUSTOM = 164
W = 'xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main"'


def xlsx(number_format, value):
    workbook = openpyxl.Workbook()
    cell = workbook.active.cell(1, 1, value)
    if isinstance(number_format, int):
        cell.number_format = "0"
    else:
        cell.number_format = number_format
    parts = unpacked(saved(workbook))
    if isinstance(number_format, int):
        parts["xl/styles.xml"] = parts["xl/styles.xml"].replace(b'numFmtId="1"', b'numFmtId="%d"' % number_format)
    return archive(parts)


def xls(number_format, value):
    def record(kind, data=b""):
        return struct.pack("<HH", kind, len(data)) + data

    format_id, code = id_and_code(number_format)
    book = record(0x0809, struct.pack("<HH12x", 0x0600, 5))
    book += record(0x041E, struct.pack("<HHB", CUSTOM, len(code), 1) + code.encode("utf-16-le"))
    book += record(0x00E0, struct.pack("<HH16x", 0, format_id))
    book += record(0x85, struct.pack("<IBBBB1s", len(book) + 17, 0, 0, 1, 0, b"S")) + record(0x0A)
    sheet = record(0x0809, struct.pack("<HH12x", 0x0600, 0x10)) + record(0x0203, struct.pack("<HHHd", 0, 0, 0, value))
    return ole({"Workbook": book + sheet + record(0x0A)})


def xlsb(number_format, value):
    def record(kind, data=b""):
        return bytes([kind] if kind < 128 else [kind & 127 | 128, kind >> 7]) + bytes([len(data)]) + data

    def string(text):
        return struct.pack("<I", len(text)) + text.encode("utf-16-le")

    format_id, code = id_and_code(number_format)
    styles = record(44, struct.pack("<H", CUSTOM) + string(code)) + record(617, struct.pack("<I", 1))
    return archive(
        {
            "_rels/.rels": relationships_xml(officeDocument="xl/workbook.bin"),
            "xl/_rels/workbook.bin.rels": relationships_xml(worksheet="xl/sheet.bin", styles="xl/styles.bin"),
            "xl/workbook.bin": record(156, bytes(8) + string("worksheet") + string("S")),
            "xl/styles.bin": styles + record(47, struct.pack("<HH12x", 0, format_id)) + record(618),
            "xl/sheet.bin": record(0, bytes(17)) + record(5, struct.pack("<IId", 0, 0, value)),
        }
    )


def id_and_code(number_format):
    return (number_format, "0") if isinstance(number_format, int) else (CUSTOM, number_format)


def unpacked(content):
    with zipfile.ZipFile(io.BytesIO(content)) as opened:
        return {name: opened.read(name) for name in opened.namelist()}


def shown(make, number_format, value=MARCH_15):
    parsed = parse(make(number_format, value), f"a.{make.__name__}")
    return parsed.text.split("\n")[-1], parsed.warnings


@pytest.mark.parametrize("make", [xlsx, xls, xlsb])
@pytest.mark.parametrize(
    "number_format",
    [27, 31, 55, 58, 81, '[$-411]ggge"年"m"月"d"日";@', "[$-404]e/m/d", "aaa", "m/d(aaa)", "d/m/bbbb", "B2dd/mm/yyyy"],
)
def test_regional_date_is_shown_in_iso_8601(make, number_format):
    assert shown(make, number_format) == ("2024-03-15", ())


@pytest.mark.parametrize("make", [xlsx, xls])
@pytest.mark.parametrize("number_format", [32, 55, '上午/下午h"时"mm"分"'])
def test_regional_time_is_shown(make, number_format):
    assert shown(make, number_format, 0.75) == ("18:00:00", ())


@pytest.mark.parametrize(
    ("code", "text"),
    [
        ("yyyy年m月d日", "2024年3月15日"),
        ("[DBNum1]m月d日", "3月15日"),
        ("#,##0円;[赤]-0", "45,366円"),
        ("G/標準", "45366"),
    ],
)
def test_unquoted_words_and_translated_keywords_are_understood(code, text):
    assert shown(xlsx, code) == (text, ())


@pytest.mark.parametrize("make", [xlsx, xls, xlsb])
@pytest.mark.parametrize("number_format", ["ДД.ММ.ГГГГ", 90])
def test_unknown_format_gets_a_warning_that_names_it(make, number_format):
    text, (warning,) = shown(make, number_format)
    assert text == "45366"
    assert str(number_format) in warning


@pytest.mark.parametrize("make", [xlsx, xls])
@pytest.mark.parametrize("number_format", [0, 1, 49, "@", "0.##########", "[Red]General", "G/通用格式"])
def test_format_that_shows_the_stored_number_gets_no_warning(make, number_format):
    text, warnings = shown(make, number_format)
    assert (text.rstrip("."), warnings) == ("45366", ())


def test_unknown_format_of_a_text_cell_gets_no_warning():
    assert shown(xlsx, "ДД.ММ.ГГГГ", "text") == ("text", ())


def level(index, numerals, pattern, start=1, more=""):
    return (
        f'<w:lvl w:ilvl="{index}"><w:start w:val="{start}"/><w:numFmt w:val="{numerals}"/>{more}'
        f'<w:lvlText w:val="{pattern}"/></w:lvl>'
    )


def numbered(levels, *depths, properties=""):
    items = (f'{properties}<w:numPr><w:ilvl w:val="{depth}"/><w:numId w:val="1"/></w:numPr>' for depth in depths)
    parts = unpacked(docx("".join(word_text("Item", item) for item in items)))
    parts["_rels/.rels"] = relationships_xml(officeDocument="word/document.xml")
    parts["word/_rels/document.xml.rels"] = relationships_xml(numbering="word/numbering.xml")
    parts["word/numbering.xml"] = (
        f'<w:numbering {W}><w:abstractNum w:abstractNumId="1">{levels}</w:abstractNum>'
        '<w:num w:numId="1"><w:abstractNumId w:val="1"/></w:num></w:numbering>'
    )
    return parse(archive(parts), "a.docx")


@pytest.mark.parametrize(
    ("numerals", "number", "expected"),
    [
        ("chineseCounting", 13, "十三"),
        ("chineseCountingThousand", 1010, "一千零一十"),
        ("chineseLegalSimplified", 12, "壹拾贰"),
        ("japaneseCounting", 120, "百二十"),
        ("ideographTraditional", 3, "丙"),
        ("aiueoFullWidth", 6, "カ"),
        ("ganada", 3, "다"),
        ("koreanLegal", 21, "스물하나"),
        ("russianLower", 10, "к"),
        ("hebrew1", 15, "טו"),
        ("thaiNumbers", 12, "๑๒"),
        ("decimalEnclosedCircle", 3, "③"),
        ("decimalEnclosedCircle", 21, "21"),
        ("decimalEnclosedCircle", 0, "0"),
        ("decimalZero", 3, "03"),
    ],
)
def test_clause_number_keeps_its_numerals(numerals, number, expected):
    parsed = numbered(level(0, numerals, "(%1)", number), 0)
    assert (parsed.text, parsed.markdown, parsed.warnings) == (f"({expected}) Item", f"- ({expected}) Item", ())


def test_each_level_of_a_number_has_its_own_numerals_unless_it_is_legal():
    levels = level(0, "chineseCounting", "第%1章") + level(1, "decimal", "%1-%2")
    levels += level(2, "ganada", "%1.%2.%3", more="<w:isLgl/>")
    assert numbered(levels, 0, 1, 2).text == "第一章 Item\n一-1 Item\n1.1.1 Item"


def test_number_of_a_heading_keeps_its_numerals():
    parsed = numbered(level(0, "japaneseCounting", "第%1章", 3), 0, properties='<w:outlineLvl w:val="0"/>')
    assert parsed.markdown == "# 第三章 Item"


def test_unknown_numerals_get_a_warning():
    parsed = numbered(level(0, "cardinalText", "%1."), 0)
    assert (parsed.text, len(parsed.warnings)) == ("1. Item", 1)


def test_rtf_list_keeps_its_numerals():
    rtf = (
        r"{\rtf1{\*\listtable{\list{\listlevel\levelnfc18{\leveltext\'01\'00;}{\levelnumbers\'01;}}\listid7}}"
        r"{\*\listoverridetable{\listoverride\listid7\listoverridecount0\ls1}}\pard{\listtext\u9312?\tab}\ls1 Item\par}"
    )
    assert one_page(rtf, "a.rtf").text == "① Item"


def odt_level(tag, number, numerals, more=""):
    return f'<text:{tag} text:level="{number}" style:num-format="{numerals}" {more}/>'


def odt_list(*levels):
    """Parse a list with one item on each level. A level is its numerals and its other attributes."""
    definitions = "".join(odt_level("list-level-style-number", number, *each) for number, each in enumerate(levels, 1))
    style = f'<text:list-style style:name="L">{definitions}</text:list-style>'
    body = '<text:list text:style-name="L"><text:list-item><text:p>Item</text:p>' * len(levels)
    body += "</text:list-item></text:list>" * len(levels)
    return parse(opendocument("text", body, f"<office:automatic-styles>{style}</office:automatic-styles>"), "a.odt")


@pytest.mark.parametrize(
    ("levels", "text", "warnings"),
    [
        (
            [("一, 二, 三, ...", 'style:num-prefix="第" style:num-suffix="条" text:start-value="12"')],
            "第十二条 Item",
            0,
        ),
        ([("1", 'style:num-suffix="."'), ("①, ②, ③, ...",)], "1. Item\n① Item", 0),
        ([("а, б, .., аа, аб, ... (ru)", 'style:num-suffix=")"')], "а) Item", 0),
        ([("ཀ, ཁ, ག, ...", 'style:num-suffix="."')], "1. Item", 1),
        ([("가, 나, 다, ...",), ("1", 'text:display-levels="2"')], "가 Item\n1.1 Item", 1),
    ],
)
def test_odt_list_keeps_its_numerals_or_gets_a_warning(levels, text, warnings):
    parsed = odt_list(*levels)
    assert (parsed.text, len(parsed.warnings)) == (text, warnings)


def test_odt_heading_keeps_its_numerals():
    first = odt_level("outline-level-style", 1, "一, 二, 三, ...", 'style:num-prefix="第" style:num-suffix="章"')
    outline = f'<office:styles><text:outline-style style:name="Outline">{first}</text:outline-style></office:styles>'
    parts = {"styles.xml": f"<office:document-styles {ODF}>{outline}</office:document-styles>"}
    content = opendocument("text", '<text:h text:outline-level="1">总则</text:h>', **parts)
    assert one_page(content, "a.odt").markdown == "# 第一章 总则"


def doc(text, numerals=0):
    stream = bytearray(1024) + text.encode("utf-16-le")
    struct.pack_into("<HH", stream, 0, 0xA5EC, 0xC1)
    struct.pack_into("<I", stream, 0x4C, len(text))
    struct.pack_into("<II", stream, 0x1A2, 0, 21)  # the piece table
    struct.pack_into("<II", stream, 0x2E2, 21, 30)  # one list of one level
    table = struct.pack("<BI2IHIH", 2, 16, 0, len(text), 0, 1024, 0) + struct.pack("<H26xBx4xB25x", 1, 1, numerals)
    return ole({"0Table": table, "WordDocument": bytes(stream)})


@pytest.mark.parametrize(("numerals", "warnings"), [(0, 0), (18, 1)])
def test_old_word_file_warns_of_numerals_that_are_lost(numerals, warnings):
    assert len(parse(doc("Item\r", numerals), "a.doc").warnings) == warnings


RUBY_FIELD = r"EQ \* jc2 \* hps10 \o\ad(\s\up 9(とうきょう),東京)"
FIELD_MARK = '<w:r><w:fldChar w:fldCharType="{}"/></w:r>'.format


def word(runs):
    parts = unpacked(docx(f"<w:p>{runs}<w:r><w:t>に</w:t></w:r></w:p>"))
    return archive(parts | {"_rels/.rels": relationships_xml(officeDocument="word/document.xml")})


def odt(text):
    names = " ".join(f'xmlns:{name}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"' for name in ("office", "text"))
    body = f"<office:body><office:text><text:p>{text}</text:p></office:text></office:body>"
    content = f"<office:document-content {names}>{body}</office:document-content>"
    return archive({"mimetype": "application/vnd.oasis.opendocument.text", "content.xml": content})


def rtf_field(code):
    escaped = "".join(each if each.isascii() else f"\\u{ord(each)}?" for each in code.replace("\\", "\\\\"))
    return r"{\rtf1{\field{\*\fldinst{%s}}{\fldrslt }}\u12395?}" % escaped  # noqa: UP031


RUBY = {
    "whole.html": "<p><ruby>東京<rp>(</rp><rt>とうきょう</rt><rp>)</rp></ruby>に",
    "unclosed.html": "<p><ruby><rb>東<rt>とう<rb>京<rt>きょう</ruby>に",
    "indented.html": "<p><ruby>\n  東\n  <rt>とう</rt>\n  京\n  <rt>きょう</rt>\n</ruby>に",
    "a.epub": epub("<p><ruby>東京<rt>とうきょう</rt></ruby>に</p>"),
    "element.docx": word(
        "<w:r><w:ruby><w:rt><w:r><w:t>とうきょう</w:t></w:r></w:rt>"
        "<w:rubyBase><w:r><w:t>東京</w:t></w:r></w:rubyBase></w:ruby></w:r>"
    ),
    "field.docx": word(f"{FIELD_MARK('begin')}<w:r><w:instrText>{RUBY_FIELD}</w:instrText></w:r>{FIELD_MARK('end')}"),
    "a.doc": doc(f"\x13{RUBY_FIELD}\x15に\r"),
    "a.rtf": rtf_field(RUBY_FIELD),
    "a.odt": odt("<text:ruby><text:ruby-base>東京</text:ruby-base><text:ruby-text>とう</text:ruby-text></text:ruby>に"),
}


@pytest.mark.parametrize("name", RUBY)
def test_ruby_keeps_its_words_without_their_reading(name):
    page = one_page(RUBY[name], name)
    assert page.text == page.markdown == "東京に"


@pytest.mark.parametrize("make", [xlsx, xls, xlsb])
@pytest.mark.parametrize(
    ("code", "value", "text"),
    [
        ("#,##0.00;[Red]#,##0.00", -2750.5, "-2,750.50"),
        ("#,##0.00;[Red]#,##0.00", 2750.5, "2,750.50"),
        ('"£"#,##0_);[RED]"£"#,##0_);"nil"', -42, "-£42"),
        ("[Blue]0%;0%", -0.2, "-20%"),
        ("+0;[Color10]0", -7, "-7"),
        ("General;[Red]General", -7.5, "-7.5"),
        ("0;[Red]-0", -7, "-7"),
        ("0;[Red](0)", -7, "(7)"),
        ('0" Cr";[Red]0" Dr"', -7, "7 Dr"),
        ("[>=0]0;[Red]0", -7, "-7"),
    ],
)
def test_a_number_gets_a_minus_if_its_only_sign_is_a_colour(make, code, value, text):
    assert shown(make, code, value) == (text, ())


@pytest.mark.parametrize("in_column", [False, True])
@pytest.mark.parametrize(
    ("sign", "value", "stored", "text"),
    [("", -8, "8.00", "-8.00"), ("", 8, "8.00", "8.00"), ("-", -8, "-8.00", "-8.00"), ("(", -8, "(8.00)", "(8.00)")],
)
def test_a_red_number_in_opendocument_gets_a_minus(in_column, sign, value, stored, text):
    styles = (
        '<office:automatic-styles xmlns:number="urn:number" xmlns:fo="urn:fo">'
        '<number:number-style style:name="plus"><number:number/></number:number-style>'
        '<number:number-style style:name="red"><style:text-properties fo:color="#ff0000"/>'
        f"<number:text>{sign}</number:text><number:number/>"
        '<style:map style:condition="value()&gt;=0" style:apply-style-name="plus"/></number:number-style>'
        '<style:style style:name="c" style:family="table-cell" style:data-style-name="red"/></office:automatic-styles>'
    )
    column, cell = ('table:default-cell-style-name="c"', "") if in_column else ("", 'table:style-name="c"')
    body = (
        f'<table:table><table:table-column {column}/><table:table-row><table:table-cell {cell} office:value="{value}">'
        f"<text:p>{stored}</text:p></table:table-cell></table:table-row></table:table>"
    )
    assert one_page(opendocument("spreadsheet", body, styles), "a.ods").text == text


def xml(number_format, text):
    return (
        '<?xml version="1.0"?><Workbook xmlns="urn:schemas-microsoft-com:office:spreadsheet">'
        f"<Styles><Style ID='a'><NumberFormat Format='{number_format}'/></Style></Styles><Worksheet><Table><Row>"
        f'<Cell StyleID="a"><Data Type="String">{text}</Data></Cell></Row></Table></Worksheet></Workbook>'
    )


@pytest.mark.parametrize("make", [xlsx, xml])
@pytest.mark.parametrize(
    ("code", "text"),
    [
        ('"not "@', "not paid"),
        ('0;-0;0;[Blue]\\(@" in full; @)"', "(paid in full; @)"),
        ('@", really "@', "paid, really paid"),
        ("_(* 0_);_(* (0);_(* 0_);_(@_)", "paid"),
        ("@*.", "paid"),
        ('0" kg"', "paid"),
        ('0"@"', "paid"),
    ],
)
def test_a_text_has_the_words_that_its_format_adds(make, code, text):
    assert shown(make, code, "paid") == (text, ())


@pytest.mark.parametrize(
    ("code", "value", "text"), [('"Bay "@', 4, "Bay 4"), ('0.0;"Bay "@', 4, "4.0"), ('"Bay "@', "#N/A", "#N/A")]
)
def test_only_a_number_without_a_section_of_its_own_gets_the_words_of_a_text(code, value, text):
    assert shown(xlsx, code, value) == (text, ())
