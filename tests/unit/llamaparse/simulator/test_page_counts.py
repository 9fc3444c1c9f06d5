"""The pages that the simulator finds in files other than PDFs."""

import re
import zipfile

import docx
import pytest
from docx.enum.text import WD_BREAK

from tests.support.provider.simulator_reader import read, reason

NAMESPACES = " ".join(
    f'xmlns:{prefix}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
    for prefix, name in {
        **{name: name for name in ("office", "text", "table", "style", "presentation")},
        **{"fo": "xsl-fo-compatible", "draw": "drawing"},
    }.items()
)
SLIDE = "<draw:page><draw:frame><draw:text-box><text:p>slide</text:p></draw:text-box></draw:frame></draw:page>"


def package(path, parts):
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in parts.items():
            archive.writestr(name, content)
    return path


def opendocument(path, body):
    style = '<style:style style:name="P1"><style:paragraph-properties fo:break-before="page"/></style:style>'
    content = (
        f"<office:document-content {NAMESPACES}>{style}<office:body>{body}</office:body></office:document-content>"
    )
    kind = re.match(r"<office:(\w+)>", body)[1]
    mimetype = f"application/vnd.oasis.opendocument.{kind}"
    return package(path, {"mimetype": mimetype, "content.xml": content, "Pictures/photo.jpg": bytes(500_000)})


def texts(reading):
    return [page.text for page in reading.pages]


def test_every_kind_of_word_page_break_starts_a_page(tmp_path):
    document = docx.Document()
    document.add_paragraph("one")
    document.add_page_break()
    document.add_page_break()
    document.add_paragraph("three")
    document.add_paragraph("four").paragraph_format.page_break_before = True
    document.add_section()
    document.add_paragraph("five")
    document.save(tmp_path / "a.docx")
    assert texts(read(tmp_path / "a.docx")) == ["one", "", "three", "four", "five"]


def test_word_text_and_tables_flow_onto_further_pages(tmp_path):
    document = docx.Document()
    for number in range(100):
        document.add_paragraph(f"Line {number}")
    table = document.add_table(0, 1)
    for number in range(60):
        table.add_row().cells[0].text = f"{number:<99}."
    document.save(tmp_path / "a.docx")
    pages = read(tmp_path / "a.docx").pages
    assert len(pages) == 6
    assert all("| --- |" in page.markdown for page in pages[3:])


def test_page_breaks_inside_one_word_paragraph_split_its_text(tmp_path):
    document = docx.Document()
    document.add_heading("one", 2).add_run().add_break(WD_BREAK.PAGE)
    run = document.add_paragraph().add_run("two")
    run.bold = True
    run.add_break(WD_BREAK.PAGE)
    run.add_text("three")
    document.save(tmp_path / "a.docx")
    assert [page.markdown for page in read(tmp_path / "a.docx").pages] == ["## one", "two", "three"]


def test_a_long_word_list_keeps_its_numbers_across_pages(tmp_path):
    document = docx.Document()
    for _ in range(60):
        document.add_paragraph("Item", style="List Number")
    document.save(tmp_path / "a.docx")
    _, second = read(tmp_path / "a.docx").pages
    assert second.markdown.endswith("60. Item")


def test_the_main_part_of_a_word_file_may_have_any_name(tmp_path):
    document = docx.Document()
    document.add_paragraph("Saved online.")
    document.save(tmp_path / "a.docx")
    with zipfile.ZipFile(tmp_path / "a.docx") as archive:
        parts = {
            name.replace("document.xml", "document2.xml"): archive.read(name).replace(b"document.xml", b"document2.xml")
            for name in archive.namelist()
        }
    assert texts(read(package(tmp_path / "b.docx", parts))) == ["Saved online."]


@pytest.mark.parametrize(
    ("body", "pages"),
    [
        ("<office:text><text:p>Dear <text:span>reader</text:span></text:p></office:text>", ["Dear reader"]),
        ('<office:text><text:h>one</text:h><text:p text:style-name="P1">two</text:p></office:text>', ["one", "two"]),
        (f"<office:presentation>{SLIDE * 3}</office:presentation>", ["slide"] * 3),
    ],
)
def test_opendocument_pages_ignore_pictures(tmp_path, body, pages):
    assert texts(read(opendocument(tmp_path / "a.odt", body))) == pages


def test_repeated_opendocument_cells_are_counted_up_to_a_limit(tmp_path):
    def sheet(rows):
        cell = '<table:table-cell table:number-columns-repeated="4"><text:p>x</text:p></table:table-cell>'
        row = f'<table:table-row table:number-rows-repeated="{rows}">{cell}<table:table-cell/></table:table-row>'
        body = f"<office:spreadsheet><table:table>{row}</table:table></office:spreadsheet>"
        return opendocument(tmp_path / "a.ods", body)

    assert read(sheet(5)).cells_by_sheet == (20,)
    assert reason(sheet(10**9), None) == "DOCUMENT_TOO_LARGE"


def test_epub_chapters_follow_the_spine(tmp_path):
    parts = {
        "META-INF/container.xml": '<container><rootfile full-path="book/content.opf"/></container>',
        "book/content.opf": (
            '<package><item id="a" href="a%201.xhtml"/><item id="b" href="b.xhtml"/>'
            '<itemref idref="b"/><itemref idref="a"/></package>'
        ),
        "book/a 1.xhtml": f"<p>{'word ' * 400}</p>" * 3,
        "book/b.xhtml": "<!DOCTYPE html><h1>Preface</h1>",
    }
    pages = read(package(tmp_path / "a.epub", parts)).pages
    assert (len(pages), pages[0].markdown) == (4, "# Preface")


def test_rtf_pages_ignore_markup_and_pictures(tmp_path):
    source = r"{\rtf1\ansi\paperw100 one{\pict\pngblip " + "ab" * 10_000 + r"}\page caf\'e9\par}"
    assert texts(read(tmp_path / "a.rtf", source)) == ["one", "café"]


def test_rtf_escapes_give_whole_characters(tmp_path):
    assert texts(read(tmp_path / "a.rtf", r"{\rtf1 \u-10179?\u-8704?}")) == ["\N{GRINNING FACE}"]
    assert texts(read(tmp_path / "a.rtf", r"{\rtf1 \u9999999999?}")) == ["\N{REPLACEMENT CHARACTER}"]
