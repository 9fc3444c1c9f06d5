"""The local parser keeps what a reader of an Office, OpenDocument, RTF, EPUB or text file would see."""

import copy
import datetime
import io
import zipfile

import docx
import openpyxl
import pptx
import pytest

from domain.errors import DocumentRefused
from parsegate_local.file_types import archives
from parsegate_local.office import number_formats
from tests.support.samples.bombs import office, part_of, with_parts
from tests.support.samples.local_parsing import one_page, parse, refused, saved
from tests.support.samples.office import archive, ole
from tests.support.samples.office_xml import ODF, SHEET, opendocument, run, word

MOMENT = datetime.datetime(2026, 3, 4, 15, 6, 7)  # noqa: DTZ001


def paragraph(text, properties=""):
    return f"<w:p><w:pPr>{properties}</w:pPr>{run(text)}</w:p>"


def form_field(data, result=""):
    shown = f'<w:r><w:fldChar w:fldCharType="separate"/></w:r>{run(result)}' if result else ""
    return (
        f'<w:r><w:fldChar w:fldCharType="begin"><w:ffData>{data}</w:ffData></w:fldChar></w:r>'
        f'<w:r><w:instrText>FORM</w:instrText></w:r>{shown}<w:r><w:fldChar w:fldCharType="end"/></w:r>'
    )


@pytest.mark.parametrize(
    ("content", "markdown"),
    [
        (f"<w:sdt><w:sdtPr/><w:sdtContent>{run('control')}</w:sdtContent></w:sdt>", "control"),
        (form_field("<w:textInput/>", "typed"), "typed"),
        (form_field('<w:ddList><w:result w:val="1"/><w:listEntry w:val="a"/><w:listEntry w:val="b"/></w:ddList>'), "b"),
        (form_field('<w:checkBox><w:default w:val="0"/><w:checked/></w:checkBox>'), "☒"),
        (form_field('<w:checkBox><w:default w:val="1"/><w:checked w:val="0"/></w:checkBox>'), "☐"),
        ('<w:r><w:t>a</w:t><w:noBreakHyphen/><w:sym w:font="Symbol" w:char="F06D"/></w:r>', "a-μ"),
        (f"<w:r><w:ruby><w:rt>{run('かん')}</w:rt><w:rubyBase>{run('漢')}</w:rubyBase></w:ruby></w:r>", "漢"),
        (
            "<m:oMath><m:f><m:num><m:r><m:t>a</m:t></m:r></m:num><m:den><m:r><m:t>2</m:t></m:r></m:den></m:f></m:oMath>",
            r"$\frac{a}{2}$",
        ),
        (
            f"<w:r><w:pict><v:textbox><w:txbxContent>{paragraph('box')}</w:txbxContent></v:textbox></w:pict></w:r>",
            "box",
        ),
        (f"<w:moveFrom>{run('old')}</w:moveFrom><w:moveTo>{run('new')}</w:moveTo>", "new"),
        (f"<w:r><w:rPr><w:b/></w:rPr><w:t>bold </w:t></w:r>{run('plain')}", "**bold** plain"),
    ],
    ids=lambda value: value[:12],
)
def test_word_keeps_form_values_equations_and_text_boxes(content, markdown):
    assert one_page(word(f"<w:p>{content}</w:p>"), "a.docx").markdown == markdown


def test_word_clauses_are_numbered_as_word_shows_them():
    levels = "".join(
        f'<w:lvl w:ilvl="{level}"><w:start w:val="1"/><w:numFmt w:val="{style}"/><w:lvlText w:val="{label}"/></w:lvl>'
        for level, (style, label) in enumerate([("decimal", "%1."), ("decimal", "%1.%2"), ("lowerRoman", "%3.")])
    )
    numbering = (
        f'<w:abstractNum w:abstractNumId="0">{levels}</w:abstractNum>'
        '<w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num>'
    )
    level = '<w:numPr><w:ilvl w:val="{}"/><w:numId w:val="1"/></w:numPr>'.format
    deleted = f"<w:p><w:pPr>{level(0)}<w:rPr><w:del/></w:rPr></w:pPr></w:p>"
    body = "".join(paragraph(text, level(depth)) for depth, text in enumerate("abc"))
    body += paragraph("d", level(2)) + paragraph("aside") + deleted + paragraph("e", level(0))
    page = one_page(word(body, numbering=numbering), "a.docx")
    assert page.markdown == "1. a\n   - 1.1 b\n     - i. c\n     - ii. d\n\naside\n\n2. e"
    assert page.text == "1. a\n1.1 b\ni. c\nii. d\naside\n2. e"


def test_numbered_word_headings_keep_their_numbers():
    numbering = (
        '<w:abstractNum w:abstractNumId="0"><w:lvl w:ilvl="0"><w:start w:val="4"/><w:numFmt w:val="upperRoman"/>'
        '<w:lvlText w:val="Article %1"/></w:lvl></w:abstractNum><w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num>'
    )
    body = paragraph("Scope", '<w:numPr><w:numId w:val="1"/></w:numPr><w:outlineLvl w:val="0"/>')
    assert one_page(word(body, numbering=numbering), "a.docx").markdown == "# Article IV Scope"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_text_box_with_a_fallback_appears_once(encoding):
    box = f"<w:txbxContent>{paragraph('box')}</w:txbxContent>"
    shape = (
        '<w:p><w:r><mc:AlternateContent xmlns:mc="http://schemas.openxmlformats.org/markup-compatibility/2006" '
        'xmlns:wps="http://schemas.microsoft.com/office/word/2010/wordprocessingShape">'
        f'<mc:Choice Requires="wps"><w:drawing><wps:wsp><wps:txbx>{box}</wps:txbx></wps:wsp></w:drawing></mc:Choice>'
        f"<mc:Fallback><w:pict><v:textbox>{box}</v:textbox></w:pict></mc:Fallback></mc:AlternateContent></w:r></w:p>"
    )
    content = word(paragraph("body") + shape, header=shape)
    main = part_of(content, "word/document.xml").decode().encode(encoding)
    assert one_page(with_parts(content, {"word/document.xml": main}), "a.docx").text == "box\nbody\nbox"


def test_word_footnotes_and_endnotes_follow_the_text():
    body = f'<w:p>{run("a")}<w:r><w:footnoteReference w:id="7"/><w:endnoteReference w:id="7"/></w:r></w:p>'
    notes = {f"{kind}s": f'<w:{kind} w:id="7">{paragraph(kind)}</w:{kind}>' for kind in ("footnote", "endnote")}
    page = one_page(word(body, **notes), "a.docx")
    assert page.markdown == "a[^1][^i]\n\n[^1]: footnote\n\n[^i]: endnote"
    assert page.text == "a[1][i]\n[1] footnote\n[i] endnote"


def test_each_distinct_word_header_and_footer_appears_once():
    document = docx.Document()
    document.add_paragraph("body")
    for section, footer in zip((document.sections[0], document.add_section()), ("one", "two"), strict=True):
        section = document.sections[0] if footer == "one" else section
        section.header.is_linked_to_previous = section.footer.is_linked_to_previous = False
        section.header.paragraphs[0].text, section.footer.paragraphs[0].text = "header", footer
    assert one_page(saved(document), "a.docx").text == "header\nbody\none\ntwo"


def test_merged_word_cells_keep_their_columns():
    document = docx.Document()
    table = document.add_table(2, 3)
    table.cell(0, 0).merge(table.cell(0, 1)).text = "wide"
    table.cell(0, 2).merge(table.cell(1, 2)).text = "tall"
    table.cell(1, 1).text = "x"
    assert one_page(saved(document), "a.docx").text == "wide\t\ttall\n\tx\t"


@pytest.mark.parametrize("main", ["document2.xml", "body.xml"])
def test_the_main_part_may_have_any_name(main):
    assert one_page(word(paragraph("text"), main), "a").text == "text"


@pytest.mark.parametrize("kind", ["docx", "xlsx", "pptx"])
def test_strict_files_are_read(kind):
    with zipfile.ZipFile(io.BytesIO(office(kind))) as original:
        parts = {name: original.read(name) for name in original.namelist()}
    for area in (b"officeDocument", b"wordprocessingml", b"spreadsheetml", b"presentationml", b"drawingml"):
        old, new = b"http://schemas.openxmlformats.org/%s/2006/" % area, b"http://purl.oclc.org/ooxml/%s/" % area
        parts = {name: part.replace(old, new) for name, part in parts.items()}
    assert one_page(archive(parts), f"a.{kind}").text.endswith("A note.")


def test_zip64_is_read_within_the_same_limits(monkeypatch):
    with monkeypatch.context() as patched:
        patched.setattr(zipfile, "ZIP_FILECOUNT_LIMIT", 0)
        content = word(paragraph("text"))
    content = content[:-14] + b"\xff" * 12 + content[-2:]  # only the Zip64 record has the sizes
    assert one_page(content, "a.docx").text == "text"
    assert refused(content.replace(b"PK\x06\x06", b"PK\0\0"), "a.docx") == "UNSUPPORTED_FILE_TYPE"
    monkeypatch.setattr(archives, "MAX_ENTRIES", 2)
    assert refused(content, "a.docx") == "DOCUMENT_TOO_LARGE"


def test_excel_cells_appear_as_excel_shows_them(monkeypatch):
    monkeypatch.setattr(number_formats, "_BATCH", 4)
    cases = [
        (0.19, "0%", "19%"),
        (501, "00000", "00501"),
        (1234.5, '#,##0.00 "€"', "1,234.50 €"),
        (12.5, "$.00", "$12.50"),
        (0.312, ".000", ".312"),
        (1234567, '#,##0,,.00"M"', "1.23M"),
        (-3, "$#,##0.00_);($#,##0.00)", "($3.00)"),
        (0.1 + 0.2, "General", "0.3"),
        (7, ";;;", "7"),
        (1.5, "[h]:mm:ss", "36:00:00"),
        (MOMENT, "dd.mm.yyyy", "04.03.2026"),
        (MOMENT, "mmm-yy", "Mar-26"),
        (MOMENT, "mm-dd-yy", "2026-03-04"),
        (MOMENT, r"[$-409]dddd\,\ mmmm\ d;@", "Wednesday, March 4"),
        (MOMENT, 'm/d "at" h:mm AM/PM', "3/4 at 3:06 PM"),
        (MOMENT.time(), "hh:mm", "15:06"),
        ("=SUM(A1:A2)", "General", "=SUM(A1:A2)"),
    ]
    workbook = openpyxl.Workbook()
    for row, (value, code, _) in enumerate(cases, start=1):
        workbook.active.cell(row, 1, value).number_format = code
    assert one_page(saved(workbook), "a.xlsx").text.split("\n")[1:] == [shown for _, _, shown in cases]


@pytest.mark.parametrize(("result", "shown"), [("3", "3"), ("0", "=1+2")])
def test_a_formula_shows_its_result_unless_that_is_a_placeholder(result, shown):
    workbook = openpyxl.Workbook()
    workbook.active["A1"] = "=1+2"
    content = saved(workbook)
    sheet = part_of(content, SHEET).replace(b"<v></v>", b"").replace(b"</f>", f"</f><v>{result}</v>".encode())
    assert one_page(with_parts(content, {SHEET: sheet}), "a.xlsx").text == f"Sheet\n{shown}"


def test_filtered_rows_merged_cells_and_distant_cells_are_kept():
    workbook = openpyxl.Workbook()
    sheet = workbook.active
    sheet["A1"], sheet["C1"], sheet["A2"], sheet["F1000000"] = "wide", "c", "filtered", "far"
    sheet.merge_cells("A1:B1")
    sheet.row_dimensions[2].hidden = True
    assert one_page(saved(workbook), "a.xlsx").text == "Sheet\nwide\t\tc\nfiltered\n\t\t\t\t\tfar"


def test_speaker_notes_stay_with_their_slide():
    presentation = pptx.Presentation()
    for title in ("one", "", "three"):
        slide = presentation.slides.add_slide(presentation.slide_layouts[5])
        slide.shapes.title.text = title
    slide.notes_slide.notes_text_frame.text = "say this"
    pages = parse(saved(presentation), "a.pptx", target_pages="2-3").pages
    assert [(page.page_number, page.markdown) for page in pages] == [(2, ""), (3, "# three\n\n> say this")]


def test_a_slide_keeps_its_footer():
    presentation = pptx.Presentation()
    layout = presentation.slide_layouts[6]
    slide = presentation.slides.add_slide(layout)
    slide.shapes.element.append(copy.deepcopy(layout.placeholders[1].element))
    slide.shapes[0].text_frame.text = "Confidential"
    assert one_page(saved(presentation), "a.pptx").markdown == "Confidential"


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.docx", b"PK\x03\x04 cut off"),
        ("a.odt", b"PK\x03\x04 cut off"),
        ("a.xlsx", bytes(5000)),
        ("a.doc", ole({"WordDocument": bytes(9000)})[:600]),
        ("a.xls", ole({"Workbook": bytes(9000)})[:5000]),
    ],
    ids=["cut docx", "cut odt", "zeros", "cut doc", "cut xls"],
)
def test_an_incomplete_office_file_is_called_damaged(name, content):
    with pytest.raises(DocumentRefused, match="damaged"):
        parse(content, name)


@pytest.mark.parametrize(("stream", "cause"), [("EncryptedPackage", "encrypted"), ("Other", "file type")])
def test_an_unreadable_compound_file_is_not_called_damaged(stream, cause):
    with pytest.raises(DocumentRefused, match=cause):
        parse(ole({stream: bytes(5000)}), "a.docx")


def test_opendocument_text_keeps_its_header():
    styles = (
        f"<office:document-styles {ODF}><office:master-styles><style:master-page><style:header><text:p>top</text:p>"
        "</style:header></style:master-page></office:master-styles></office:document-styles>"
    )
    content = opendocument("text", '<text:h text:outline-level="2">Part</text:h>', **{"styles.xml": styles})
    assert one_page(content, "a.odt").markdown == "top\n\n## Part"


def test_opendocument_has_a_page_for_each_sheet_and_visible_slide():
    sheet = (
        '<table:table table:name="{0}"><table:table-row><table:table-cell><text:p>in {0}</text:p></table:table-cell>'
        "</table:table-row></table:table>"
    ).format
    pages = parse(opendocument("spreadsheet", sheet("a") + sheet("b")), "a.ods").pages
    assert [page.text for page in pages] == ["a\nin a", "b\nin b"]
    slide = (
        '<draw:page draw:style-name="{0}"><draw:frame><draw:text-box><text:p>{0}</text:p></draw:text-box></draw:frame>'
        "</draw:page>"
    ).format
    styles = (
        '<office:automatic-styles><style:style style:name="b"><style:drawing-page-properties '
        'presentation:visibility="hidden"/></style:style></office:automatic-styles>'
    )
    pages = parse(opendocument("presentation", "".join(map(slide, "abc")), styles), "a.odp").pages
    assert [(page.page_number, page.text) for page in pages] == [(1, "a"), (2, "c")]


def test_rtf_is_read():
    assert one_page(rb"{\rtf1\ansi\ansicpg1252 Gen\'e8ve {\b bold}\par}", "a.doc").markdown == "Genève **bold**"


def test_epub_may_have_a_doctype_but_no_entities():
    def book(doctype):
        return archive(
            {
                "mimetype": "application/epub+zip",
                "META-INF/container.xml": '<container xmlns="urn:oasis:names:tc:opendocument:xmlns:container">'
                '<rootfiles><rootfile full-path="a.opf"/></rootfiles></container>',
                "a.opf": '<package xmlns="http://www.idpf.org/2007/opf"><manifest><item id="a" href="a.xml" '
                'media-type="application/xhtml+xml"/></manifest><spine><itemref idref="a"/></spine></package>',
                "a.xml": f'{doctype}<html xmlns="http://www.w3.org/1999/xhtml"><body><h1>One</h1></body></html>',
            }
        )

    assert one_page(book("<!DOCTYPE html>"), "a.epub").markdown == "# One"
    assert refused(book('<!DOCTYPE html [<!ENTITY a "b">]>'), "a.epub") == "UNSUPPORTED_FILE_TYPE"


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        ("Genève Liège Sète Logroño Coruña Köln Gießen München Málaga Besançon Nîmes Zürich Tromsø São", "cp1252"),
        ("Café – 5 m² for £3, “naïve” œuvre", "cp1252"),
        ("Genève Liège Sète Logroño Coruña Köln Gießen München Málaga Besançon Nîmes Zürich Orléans", "cp1252"),
        ("Genève Liège Sète Logroño Coruña Köln Hafnarfjörður München Málaga Besançon Nîmes Zürich", "cp1252"),
        ("Łódź, Wrocław, Gdańsk", "cp1250"),
        ("Dvořák žije v Českých Budějovicích", "cp1250"),
        ("Győr és Hódmezővásárhely", "cp1250"),
        ("Świętokrzyskie, Śląsk", "cp1250"),
        ("İstanbul, Eskişehir, Muğla", "cp1254"),
        ("Москва и Новосибирск являются городами", "cp1251"),
        ("name and city", "utf-16-le"),
        ("Москва и Новосибирск", "utf-16-be"),
        ("東京と大阪\n京都", "utf-16-le"),
    ],
)
@pytest.mark.parametrize("name", ["a.txt", "a.csv"])
def test_letters_survive_legacy_encodings(text, encoding, name):
    text = text.replace(",", "")
    assert one_page(text.encode(encoding), name).text == text


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
def test_a_stray_null_byte_does_not_make_text_utf16(encoding):
    raw = "policy,city\nHH-1\0,Zürich\nMV-2,Lausanne\n".encode(encoding)
    for content in (raw, raw + b"\n"):
        assert "Zürich" in one_page(content, "a.csv").markdown


@pytest.mark.parametrize("line", ["sep=;\r\n", "\ufeffSEP=;\n", '"sep=;"\n'])
def test_excels_separator_line_sets_the_delimiter(line):
    assert one_page(f"{line}a,b,c;d\n1,2,3;4\n", "a.csv").text == "a,b,c\td\n1,2,3\t4"


def test_stray_control_characters_and_blank_lines_are_dropped():
    page = one_page("city,amount\n  \n\x1b[32mBern\x1b[0m,1\0\n", "a.csv")
    assert page.text == "city\tamount\nBern\t1"
