"""Pages are estimated from what a reader would see, not from the size of the file."""

import base64
import io
import json
import zipfile
from contextlib import suppress

import openpyxl
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from domain.errors import RequestRejected
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.file_types import archives
from tests.support.samples import office as samples
from tests.support.samples.encoded_text import mail
from tests.support.samples.local_parsing import saved
from tests.support.samples.office import PARAGRAPH, PHOTO, WORD_BREAK, archive, docx, opendocument, word_text

INLINE_PHOTO = f"data:image/jpeg;base64,{base64.b64encode(PHOTO).decode()}"
PHOTO_LINES = base64.encodebytes(PHOTO).decode()
WORD_2003_XML = f'<?xml version="1.0"?>\n<w:wordDocument a="b"><w:binData>{PHOTO_LINES}</w:binData></w:wordDocument>'
BREAK_STYLE = '<style:style style:name="B"><style:paragraph-properties fo:break-before="page"/></style:style>'


def counted(content, name):
    return count_pages(io.BytesIO(content.encode() if isinstance(content, str) else content), name)


def cases(**by_name):
    return pytest.mark.parametrize(
        ("name", "content"), [(n.replace("_", "."), c) for n, c in by_name.items()], ids=by_name
    )


@cases(
    breaks_docx=docx(WORD_BREAK.join([word_text("a")] * 30)),
    online_docx=docx(WORD_BREAK.join([word_text("a")] * 30), main="word/document2.xml"),
    strict_docx=docx(WORD_BREAK.join([word_text("a")] * 30), main="main.xml", namespace=samples.STRICT),
    before_docx=docx(word_text("a", "<w:pageBreakBefore/>") * 30),
    sections_docx=docx(word_text("a", "<w:sectPr/>") * 30),
    declared_docx=docx(word_text("a"), declared=30),
    breaks_odt=opendocument('<text:p text:style-name="B">a</text:p>' * 30, styles=BREAK_STYLE),
    declared_odt=opendocument("<text:p>a</text:p>", declared=30),
    slides_odp=opendocument("<draw:page/>" * 30),
    flat_fodp=f'<office:document xmlns:office="o">{"<draw:page/>" * 30}</office:document>',
    breaks_doc=samples.doc("\f".join(["a\r"] * 30)),
    slides_ppt=samples.ppt(30),
    breaks_rtf=r"{\rtf1 " + r"\page ".join(["a"] * 30) + "}",
    declared_rtf=r"{\rtf1{\info{\nofpages30}} a}",
    inline_html='<p style="page-break-before: always">a</p>' * 30,
    styled_html="<style>div.page { break-after: page }</style>" + '<div class="page">a</div>' * 30,
    chapters_epub=samples.epub(["<p>a</p>"] * 30),
    slides_key=archive({f"Index/Slide-{number}.iwa": "x" for number in range(30)} | {"Index/TemplateSlide.iwa": "x"}),
)
def test_page_breaks_slides_and_declared_counts_give_thirty_pages(name, content):
    count = counted(content, name)
    assert (count.pages, count.guessed, count.sheets) == (30, True, 0)
    assert count.headroom >= 1


def test_paragraph_formats_start_pages_in_an_old_word_file():
    assert counted(samples.doc("a\r" * 20, page_starts=20), "a.doc").pages == 20


@cases(
    a_odt=opendocument("<text:p>Dear Sir</text:p>", photo=PHOTO),
    a_doc=samples.doc("Dear Sir\x01\r"),
    a_rtf=r"{\rtf1{\fonttbl{\f0 Arial;}} Dear Sir{\pict\jpegblip " + PHOTO.hex() + "}}",
    a_html=f'<html><script>{"x = 1; " * 50_000}</script><p>Dear Sir</p><img src="{INLINE_PHOTO}"></html>',
    a_epub=samples.epub(["<p>Dear Sir</p>"]),
    a_pages=archive({"Index/Document.iwa": "x" * 6000, "Data/photo.jpg": PHOTO}),
    markup_docx=docx("<w:p>" + '<w:r><w:rPr><w:rFonts w:ascii="Arial"/></w:rPr><w:t>a</w:t></w:r>' * 1000 + "</w:p>"),
    absurd_docx=docx(word_text("a"), declared=999_999_999),
)
def test_pictures_and_markup_add_no_pages(name, content):
    count = counted(content, name)
    assert count.pages == 1
    assert count.headroom <= 5


@cases(
    a_docx=docx(word_text(PARAGRAPH) * 45),
    a_odt=opendocument(f"<text:p>{PARAGRAPH}</text:p>" * 45),
    a_doc=samples.doc(f"{PARAGRAPH}\r" * 44, picture=b""),
    a_rtf=r"{\rtf1 " + rf"{PARAGRAPH}\par " * 45 + "}",
    a_html=f"<p>{PARAGRAPH}" * 45,
    a_epub=samples.epub([f"<p>{PARAGRAPH}</p>" * 45]),
    a_txt=f"{PARAGRAPH}\n" * 45,
    unmarked_txt=(f"{PARAGRAPH}\n" * 45).encode("utf-16-le"),
    lines_txt="a\n" * 500,
    chinese_docx=docx(word_text("保" * 200) * 80),
    chinese_txt=("保" * 200 + "\n") * 100,
    japanese_txt=(("険" * 200 + "\n") * 100).encode("shift_jis"),
    spaced_docx=docx(word_text(PARAGRAPH, '<w:spacing w:line="480"/>') * 27),
)
def test_about_ten_pages_of_text(name, content):
    count = counted(content, name)
    assert 8 <= count.pages <= 14
    assert count.headroom >= count.pages


def workbook():
    book = openpyxl.Workbook()
    for row in range(1, 1001):
        book.active.append([row, None, "text"])
        book.active.cell(row, 5).number_format = "0%"
    book.create_sheet()["A1"] = "=1+1"
    return saved(book)


def ods():
    cell = '<table:table-cell table:number-columns-repeated="2" office:value-type="float"><text:p>1</text:p>'
    empty = '<table:table-cell table:number-columns-repeated="16000"/>'
    rows = f'<table:table-row table:number-rows-repeated="1000">{cell}</table:table-cell>{empty}</table:table-row>'
    return opendocument(f"<office:spreadsheet><table:table>{rows}</table:table></office:spreadsheet>")


@cases(
    a_ods=ods(),
    a_xls=samples.xls(2000),
    export_xls="<table>" + "<tr><td>1<td>2" * 1000,
    a_csv='1,,"a,\nb"\r\n' * 1000,
    padded_csv="1,a\0\n" * 1000,
    decimals_csv="1,5;2,5\n" * 1000,
    a_tsv=("1\ta, b\n" * 1000).encode("utf-16"),
)
def test_a_sheet_of_two_thousand_cells_is_three_pages(name, content):
    count = counted(content, name)
    assert (count.pages, count.sheets) == (3, 1)


@pytest.mark.parametrize("name", ["a.xlsx", "a.xlsm", "misnamed.xls"])
def test_a_workbook_is_counted_by_sheets_and_non_empty_cells(name):
    count = counted(workbook(), name)
    assert (count.pages, count.sheets) == (2 + 2 + 1, 2)


def test_entities_are_not_expanded():
    entities = '<!ENTITY e0 "word ">' + "".join(f'<!ENTITY e{n} "{f"&e{n - 1};" * 10}">' for n in range(1, 6))
    assert counted(docx(word_text("&e5;"), prolog=f"<!DOCTYPE d [{entities}]>"), "a.docx").pages == 1


def test_no_more_than_the_limit_is_unpacked(monkeypatch):
    monkeypatch.setattr(archives, "MAX_UNPACKED_BYTES", 10_000)
    assert counted(docx(WORD_BREAK * 1000), "a.docx").pages == 1
    assert counted(archive({"word/document.xml": f"<d>{WORD_BREAK * 9}</d>"}, zipfile.ZIP_BZIP2), "a.docx").pages == 1
    sheet = archive({"xl/worksheets/sheet1.xml": '<c r="A1"><v>12345678</v></c>' * 10_000})
    assert counted(sheet, "a.xlsx").pages >= 11, "an unread sheet must not be underpriced"


SMALL = {
    "a.doc": samples.doc("a\r", page_starts=1),
    "a.xls": samples.xls(20),
    "a.ppt": samples.ppt(3),
    "a.ods": ods(),
    "a.docx": docx(word_text("a")),
    "a.rtf": rb"{\rtf1{\pict\bin3 abc}\fs24 a\u-3?\'e9\par}",
    "a.html": b"<![if a]><style>p{break-after:page}</style><table><tr><td><img height=9>&#65;",
}


@given(name=st.sampled_from(sorted(SMALL)), at=st.integers(0, 3000), junk=st.binary(min_size=1, max_size=8))
@settings(max_examples=200, deadline=None)
def test_a_damaged_file_still_has_an_estimate(name, at, junk):
    at %= len(SMALL[name])
    with suppress(RequestRejected):
        assert counted(SMALL[name][:at] + junk + SMALL[name][at + len(junk) :], name).pages >= 1


def test_the_estimate_does_not_load_an_oversized_directory(monkeypatch):
    document = docx(WORD_BREAK * 9)
    assert counted(document, "a.docx").pages > 1
    monkeypatch.setattr(archives, "MAX_ENTRIES", 2)
    assert counted(document, "a.docx").pages == 1


@pytest.mark.parametrize("name", ["a.txt", "A.TXT", "a.eml", "a.mbox", "Inbox"])
@pytest.mark.parametrize("content", [mail(attachment=PHOTO), f"See {INLINE_PHOTO}"], ids=["mail", "data URL"])
def test_base64_counts_in_text_that_is_uploaded_as_its_source(name, content):
    assert counted(content, name).pages == pytest.approx(len(content) / 3000, rel=0.05)


@cases(
    picture_json=f'{{"logo": "{INLINE_PHOTO}"}}',
    quoted_json=json.dumps({"part": WORD_2003_XML}),
    invoice_xml=f'<?xml version="1.0"?><invoice><p>Paid</p><scan src="{INLINE_PHOTO}"/></invoice>',
    unnamed=f'<?xml version="1.0"?><scan src="{INLINE_PHOTO}"/>',
    shown_html=f"<pre>{INLINE_PHOTO}</pre>",
    notes_md=f"![Boiler]({INLINE_PHOTO})",
    reference_md=f"![][boiler]\n\n[boiler]: <{INLINE_PHOTO}>",
    tag_md=f"<img src='{INLINE_PHOTO}'>",
    attached_md=f"[Invoice]({INLINE_PHOTO.replace('image/jpeg', 'application/pdf')})",
    code_md=f'```json\n{{"logo": "{INLINE_PHOTO}"}}\n```',
    word_txt=WORD_2003_XML,
    mail_doc=mail(attachment=PHOTO),
    mail_xls=mail(attachment=PHOTO),
    mail_md=mail(attachment=PHOTO),
    mail_rtf=mail(attachment=PHOTO),
)
def test_base64_counts_as_text(name, content):
    assert counted(content, name).pages == pytest.approx(len(content) / 3000, rel=0.05)


@cases(
    untyped_doc=f"<div><img src='{INLINE_PHOTO.replace('image/jpeg', '')}'></div>",
    capitals_doc=f"<div><img src='{INLINE_PHOTO.replace('image/jpeg', 'Image/JPEG')}'></div>",
    styled_html=f'<p style="background: url({INLINE_PHOTO})">Boiler</p><img srcset="a.png 1x, {INLINE_PHOTO} 2x">',
    page_html=f'<img src="{INLINE_PHOTO}">',
    page_doc=f'<html><img src="{INLINE_PHOTO}"></html>',
    fragment_doc=f'<div><img src="{INLINE_PHOTO}"></div>',
    word_xml=WORD_2003_XML,
    word_doc=WORD_2003_XML,
    unnamed=WORD_2003_XML,
    utf16_xml=WORD_2003_XML.encode("utf-16"),
    package_xml=f'<?xml version="1.0"?>\n<pkg:package a="b"><pkg:binaryData>{PHOTO_LINES}</pkg:binaryData>',
)
def test_the_inline_pictures_of_html_and_word_do_not_count(name, content):
    assert counted(content, name).pages == 1
