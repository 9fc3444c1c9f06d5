"""Nested and expanding files are refused by a stated limit, and can still be priced for the provider."""

import io
import zipfile

import pytest

from domain.errors import DocumentRefused
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.office import expansion
from parsegate_local.office.sheets import workbook
from parsegate_local.parser import parse_locally
from tests.support.samples.bombs import office, part_of, with_parts

WORD = "<w:p><w:r><w:t>word</w:t></w:r></w:p>"
TEXT = "<text:p>word</text:p>"


def inserted(kind, part, before, markup):
    original = office(kind)
    changed = part_of(original, part).replace(before.encode(), (markup + before).encode())
    return with_parts(original, {part: changed})


def docx(markup):
    return inserted("docx", "word/document.xml", "</w:body>", markup)


def pptx(markup):
    return inserted("pptx", "ppt/slides/slide1.xml", "</p:spTree>", markup)


def opendocument(kind, markup):
    names = " ".join(f'xmlns:{n}="urn:oasis:names:tc:opendocument:xmlns:{n}:1.0"' for n in ("office", "text", "table"))
    body = f"<office:body><office:{kind}>{markup}</office:{kind}></office:body>"
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr("mimetype", f"application/vnd.oasis.opendocument.{kind}")
        archive.writestr("content.xml", f"<office:document-content {names}>{body}</office:document-content>")
    return output.getvalue()


def nested(tags, depth, inner):
    names = tags.split()
    return "".join(f"<{n}>" for n in names) * depth + inner + "".join(f"</{n}>" for n in reversed(names)) * depth


def row(rows, *cells):
    """Each cell is its repeats and its content."""
    written = (f'<table:table-cell table:number-columns-repeated="{n}">{text}</table:table-cell>' for n, text in cells)
    return f'<table:table-row table:number-rows-repeated="{rows}">{"".join(written)}</table:table-row>'


def table(*rows):
    return f"<table:table>{''.join(rows)}</table:table>"


WIDE_WORD_ROW = f'<w:tr><w:tc><w:tcPr><w:gridSpan w:val="1000"/></w:tcPr>{WORD}</w:tc></w:tr>'
HOSTILE = {
    "tables.docx": (lambda: docx(nested("w:tbl w:tr w:tc", 4000, WORD + "<w:sdt/>")), "256 levels"),
    "controls.docx": (lambda: docx(nested("w:sdt w:sdtContent", 200, WORD)), "256 levels"),
    "spans.docx": (lambda: docx(f"<w:tbl>{WIDE_WORD_ROW * 2100}</w:tbl>"), "2,000,000"),
    "groups.pptx": (lambda: pptx(nested("p:grpSp", 300, '<p:sp hidden="1"/>')), "256 levels"),
    "spans.pptx": (lambda: pptx('<a:tc gridSpan="1000" rowSpan="1000"/>' * 3), "2,000,000"),
    "sections.odt": (lambda: opendocument("text", nested("text:section", 300, TEXT)), "256 levels"),
    "repeats.ods": (lambda: opendocument("spreadsheet", table(row(1000, (900, TEXT)))), "500,000"),
    "gaps.ods": (lambda: opendocument("spreadsheet", table(row(3000, (1000, ""), (1, TEXT)))), "2,000,000"),
    "repeats.odt": (lambda: opendocument("text", table(row(30, (30, table(row(30, (30, TEXT))))))), "500,000"),
    "tables.html": (lambda: b"<html>" + b"<table><tr><td>word" * 300, "256 levels"),
    "spans.html": (lambda: b"<html>" + (b"<table>" + b"<tr><td colspan=999>a<td>b" * 700 + b"</table>") * 3, "cells"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", HOSTILE)
def test_a_file_past_a_limit_is_refused_with_that_limit_and_still_priced(name):
    make, limit = HOSTILE[name]
    content = io.BytesIO(make())
    with pytest.raises(DocumentRefused, match=limit) as refusal:
        parse_locally(content, name)
    assert refusal.value.reason == "DOCUMENT_TOO_LARGE"
    assert count_pages(content, name).pages >= 1


@pytest.mark.parametrize(
    ("module", "limit", "cells", "name"),
    [
        (expansion, "MAX_EMPTY_CELLS", 999, "a.docx"),
        (expansion, "MAX_COPIES", 10, "a.ods"),
        (workbook, "MAX_CELLS", 200, "a.xlsx"),
    ],
)
def test_a_file_may_have_exactly_as_many_merged_or_repeated_cells_as_the_limit(monkeypatch, module, limit, cells, name):
    content = {
        "a.docx": lambda: docx(f"<w:tbl>{WIDE_WORD_ROW}</w:tbl>"),
        "a.ods": lambda: opendocument("spreadsheet", table(row(1, (6, TEXT)))),
        "a.xlsx": lambda: inserted(
            "xlsx", "xl/worksheets/sheet1.xml", "</worksheet>", '<mergeCell ref="Y1:Z1"/>' * 200
        ),
    }[name]()
    monkeypatch.setattr(module, limit, cells)
    assert parse_locally(io.BytesIO(content), name).text
    monkeypatch.setattr(module, limit, cells - 1)
    with pytest.raises(DocumentRefused, match="limit"):
        parse_locally(io.BytesIO(content), name)


def test_the_empty_cells_that_end_a_real_sheet_do_not_count():
    sheet = table(row(2, (2, TEXT), (16_000, "")), row(1_000_000, (16_000, "")))
    parsed = parse_locally(io.BytesIO(opendocument("spreadsheet", sheet)), "a.ods")
    assert parsed.text.count("word") == 4


def test_tables_nested_as_in_a_real_form_are_read():
    assert "word" in parse_locally(io.BytesIO(docx(nested("w:tbl w:tr w:tc", 20, WORD))), "a.docx").text


@pytest.mark.parametrize(("limit", "value"), [("MAX_CELLS", 100), ("MAX_CHARACTERS", 1)])
def test_overlapping_merges_and_text_count_against_a_workbooks_limits(monkeypatch, limit, value):
    monkeypatch.setattr(workbook, limit, value)
    content = inserted("xlsx", "xl/worksheets/sheet1.xml", "</worksheet>", '<mergeCell ref="A1:Z99"/>' * 200)
    with pytest.raises(DocumentRefused, match="limit"):
        parse_locally(io.BytesIO(content), "a.xlsx")
