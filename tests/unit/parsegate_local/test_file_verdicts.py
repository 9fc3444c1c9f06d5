"""Routing keeps a text, HTML or Office file only if the local parser accounts for everything in it."""

import io
import zipfile

import pytest
from docx.shared import Inches
from openpyxl.chart import BarChart, Reference
from openpyxl.comments import Comment
from openpyxl.formatting.rule import CellIsRule
from openpyxl.styles import Font
from pptx.chart.data import CategoryChartData
from pptx.enum.chart import XL_CHART_TYPE
from pptx.enum.shapes import MSO_SHAPE

from parsegate_local.classifier.files.verdict import classify_file
from parsegate_local.pool import ParserPool
from tests.support.samples import office
from tests.support.samples.local_parsing import saved
from tests.support.samples.routed_files import (
    INSERTED,
    RECORDED,
    append,
    paragraph,
    picture,
    presentation,
    run,
    table,
    word_document,
    word_file,
    word_pages,
    workbook,
)

TEXT = paragraph(run("The rent is due on Friday."))


def classify(content, name):
    return classify_file(io.BytesIO(content.encode() if isinstance(content, str) else content), name)


def reason_of(content, name):
    verdict = classify(content, name)
    assert bool(verdict.pages) == bool(verdict.classes) == (verdict.file_reason == "plain_text")
    return verdict.file_reason


def markdown_pages(*blocks):
    return [page.markdown for page in classify(word_file(*blocks), "a.docx").pages]


def edited(content, part, old, new, **added):
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    assert old.encode() in parts[part]
    return office.archive({**parts, part: parts[part].replace(old.encode(), new.encode()), **added})


def field(code, result=""):
    def character(kind):
        return f'<w:r><w:fldChar w:fldCharType="{kind}"/></w:r>'

    shown = character("separate") + run(result) if result else ""
    return f"{character('begin')}<w:r><w:instrText>{code}</w:instrText></w:r>{shown}{character('end')}"


def cell(text, properties="", before=""):
    return f"<w:tcPr>{properties}</w:tcPr>{paragraph(before, run(text))}"


def text_box(text):
    box = f"<v:rect><v:textbox><w:txbxContent>{paragraph(run(text))}</w:txbxContent></v:textbox></v:rect>"
    return paragraph(f"<w:r><w:pict>{box}</w:pict></w:r>")


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("a.txt", "Grüße aus Köln", "plain_text"),
        ("Report v1.2", "A name without an extension", "plain_text"),
        ("a.md", "# Title\n\n![plan](plan.png)", "plain_text"),
        ("a.csv", "item,price\ntea,3", "plain_text"),
        ("a.txt", "Привет, как дела".encode("cp1251"), "garbled"),
        ("a.txt", "Grüße aus Köln für später".encode() + b"\xc3", "garbled"),
        ("a.md", "![plan](data:image/png;base64,AAAA)", "picture"),
        ("a.txt", "こんにちは世界".encode("iso2022_jp"), "garbled"),
        ("a.csv", "Prices\n\nitem;price\ntea;1,5", "plain_text"),
        ("a.csv", "price\n1,5\n2,5", "table"),
        ("a.csv", "item,price\ntea,3\ntea, green,4", "table"),
        ("a.txt", " \n", "unreadable"),
        ("a.xls", "item\tprice\ntea\t3", "not_pdf"),
        ("a.doc", "<html><p>An export</p></html>", "not_pdf"),
        ("a.xml", "<a>text</a>", "not_pdf"),
        ("a.txt", "MIME-Version: 1.0\nSubject: a\n\nA mail", "not_pdf"),
        ("a.rtf", r"{\rtf1 text}", "not_pdf"),
        ("a.doc", office.doc("text"), "not_pdf"),
    ],
    ids=lambda value: value if isinstance(value, str) and len(value) < 12 else "",
)
def test_text_stays_local_if_its_type_and_encoding_are_certain(name, content, reason):
    assert reason_of(content, name) == reason


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("<h1>Rent</h1><ol start=3><li>10<sup>2</sup> m</li></ol><table><tr><td>a<td>b</table>", "plain_text"),
        ("<table><tr><th colspan=2>Prices<tr><td>a<td>b</table>", "plain_text"),
        ("<style>ul { list-style: none; justify-content: center }</style>", "plain_text"),
        ("<script>document.write('more')</script>", "script"),
        ("<p onload='build()'>a</p>", "script"),
        ("<meta http-equiv=Refresh content='0;b.html'>", "script"),
        ("<img src=a.png>", "picture"),
        ("<div style='background: url(a.png)'>a</div>", "picture"),
        ("<iframe src=b.html></iframe>", "unknown_content"),
        ("<price-list></price-list>", "unknown_content"),
        ("<input value=5>", "form"),
        ("<math><mi>x</mi></math>", "formula"),
        ("<table><tr><td rowspan=2>a<td>b<tr><td>c</table>", "table"),
        ("<table><tr><td colspan=2>a<td>b<tr><td>c<td>d<td>e</table>", "table"),
        ("<table><tr><td>a<td colspan=2>b<tr><td>c<td>d<td>e</table>", "table"),
        ("<table><tr><td><table><tr><td>a</table></table>", "table"),
        ("<ol type=a><li>one</ol>", "number_format"),
        ("<ol style='list-style-type: upper-roman'><li>one</ol>", "number_format"),
        ("<style>p::before { content: 'Not ' }</style>", "omitted_content"),
        ("<p hidden>The deposit</p>", "omitted_content"),
        ("<div style='display: flex'><span>Room 1</span><span>20</span></div>", "layout"),
        ("<style>p b { display: block }</style><p><b>Room 1</b>20", "layout"),
        ("<p>Room 1<span style='float: right'>20</span>", "layout"),
        ("<div style='display: flex'><span>Room 1</span> <span>20</span><p>a<p>b</div>", "plain_text"),
        ("<style>a { display: inline-block }</style><p>See (<a>this</a>), <b>R</b>ent", "plain_text"),
    ],
)
def test_a_web_page_stays_local_if_every_element_is_understood(body, reason):
    assert reason_of(f"<html><body><p>The rent is due.</p>{body}</body></html>", "a.html") == reason


WORD_FEATURES = {
    "raised text": (paragraph(run("10"), run("-9", '<w:vertAlign w:val="superscript"/>')), "plain_text"),
    "text box": (text_box("Pay early"), "plain_text"),
    "two text boxes": (text_box("a") * 2, "plain_text"),
    "many text boxes": (text_box("a") * 3, "layout"),
    "cross-reference": (paragraph(field("REF a", "clause 4")), "plain_text"),
    "field without a result": (paragraph(field("DATE")), "unknown_content"),
    "computed field": (paragraph(field(r"EQ \f(1,2)")), "unknown_content"),
    "form field": (paragraph(field("FORMTEXT", "Ann")), "form"),
    "title row": (table([cell("Prices", '<w:gridSpan w:val="2"/>')], [cell("a"), cell("b")]), "plain_text"),
    "merged rows": (table([cell("a", '<w:vMerge w:val="restart"/>'), cell("b")]), "table"),
    "cells that span one column": (table([cell("a", '<w:gridSpan w:val="1"/>'), cell("b")]), "plain_text"),
    "merged columns in the old notation": (table([cell("a", '<w:hMerge w:val="restart"/>'), cell("")]), "table"),
    "merged columns": (table([cell("a", '<w:gridSpan w:val="2"/>'), cell("b")]), "table"),
    "inner table": (table([table([cell("a")]) + paragraph()]), "table"),
    "insertion": (paragraph(f"<w:ins>{run('not')}</w:ins>"), "comment"),
    "deletion": (paragraph("<w:del><w:r><w:delText>not</w:delText></w:r></w:del>"), "comment"),
    "comment": (paragraph('<w:r><w:commentReference w:id="0"/></w:r>'), "comment"),
    "equation": (paragraph("<m:oMath><m:r><m:t>x</m:t></m:r></m:oMath>"), "formula"),
    "object": (paragraph("<w:r><w:object/></w:r>"), "unknown_content"),
    "unknown element": (paragraph("<w:r><w:dayLong/></w:r>"), "unknown_content"),
    "watermark": (paragraph('<w:r><w:pict><v:shape><v:textpath string="DRAFT"/></v:shape></w:pict></w:r>'), "picture"),
    "hidden text": (paragraph(run("The deposit", "<w:vanish/>")), "omitted_content"),
    "symbol font": (paragraph(run("p", '<w:rFonts w:ascii="Symbol"/>')), "garbled"),
    "unknown symbol": (paragraph('<w:r><w:sym w:font="Webdings" w:char="F061"/></w:r>'), "garbled"),
    "drop cap": (paragraph(run("T"), properties='<w:framePr w:dropCap="drop"/>'), "layout"),
}


@pytest.mark.parametrize("feature", WORD_FEATURES)
@pytest.mark.slow
def test_a_word_file_stays_local_if_every_element_is_understood(feature):
    block, reason = WORD_FEATURES[feature]
    assert reason_of(word_file(TEXT, block), "a.docx") == reason


def test_a_word_list_in_unknown_numerals_goes_to_the_provider():
    content = word_file(paragraph(run("one"), properties='<w:pStyle w:val="ListNumber"/>'))
    circled = edited(content, "word/numbering.xml", '"decimal"', '"decimalEnclosedCircle"')
    assert classify(circled, "a.docx").pages[0].text == "①. one"
    assert reason_of(edited(content, "word/numbering.xml", '"decimal"', '"bahtText"'), "a.docx") == "number_format"


def test_a_word_file_is_never_kept_with_a_wrong_clause_number():
    """The heading's level is stated only in its style, which the reader's library overlooks."""
    levels = "".join(
        f'<w:lvl w:ilvl="{index}"><w:start w:val="1"/><w:numFmt w:val="decimal"/><w:lvlText w:val="{label}"/></w:lvl>'
        for index, label in enumerate(("%1.", "%1.%2."))
    )
    document = word_document()
    append(
        document.part.numbering_part.element,
        f'<w:abstractNum w:abstractNumId="90">{levels}</w:abstractNum>',
        '<w:num w:numId="90"><w:abstractNumId w:val="90"/></w:num>',
    )
    for index, title in enumerate(("Rent", "Due date")):
        style = document.add_heading(title, index + 1).style
        append(style.element.pPr, f'<w:numPr><w:ilvl w:val="{index}"/><w:numId w:val="90"/></w:numPr>')
    assert [page.text for page in classify(saved(document), "a.docx").pages] in ([], ["1. Rent\n1.1. Due date"])


@pytest.mark.parametrize(("shown", "reason"), [("Lease", "plain_text"), ("An old title", "omitted_content")])
def test_a_content_control_must_show_the_data_that_it_is_bound_to(shown, reason):
    binding = '<w:sdtPr><w:dataBinding w:xpath="/ns1:coreProperties[1]/ns0:title[1]"/></w:sdtPr>'
    document = word_document(f"<w:sdt>{binding}<w:sdtContent>{paragraph(run(shown))}</w:sdtContent></w:sdt>")
    document.core_properties.title = "Lease"
    assert reason_of(saved(document), "a.docx") == reason


@pytest.mark.parametrize(
    ("place", "width_in", "pages", "reason"),
    [
        ("header", 1, 2, "plain_text"),
        ("header", 6, 2, "picture"),
        ("header", 1, 1, "plain_text"),
        ("first_page_header", 1, 2, "picture"),
        ("body", 1, 2, "picture"),
    ],
)
def test_the_only_picture_that_a_word_file_may_have_is_a_running_logo(place, width_in, pages, reason):
    document = word_document(*[paragraph(run("Text"), INSERTED)] * pages)
    holder = document if place == "body" else getattr(document.sections[0], place)
    holder.add_paragraph().add_run().add_picture(picture(), width=Inches(width_in))
    assert reason_of(saved(document), "a.docx") == reason


@pytest.mark.parametrize("kind", ["first_page_header", "even_page_footer"])
@pytest.mark.parametrize(("is_shown", "reason"), [(True, "plain_text"), (False, "omitted_content")])
def test_a_word_file_is_never_kept_with_a_header_that_is_switched_off(kind, is_shown, reason):
    document = word_document(TEXT)
    getattr(document.sections[0], kind).paragraphs[0].text = "Draft"
    document.sections[0].different_first_page_header_footer = is_shown
    document.settings.odd_and_even_pages_header_footer = is_shown
    assert reason_of(saved(document), "a.docx") == reason


@pytest.mark.parametrize(("second", "reason"), [("Annex 1", "plain_text"), ("", "plain_text"), ("Annex 2", "layout")])
def test_a_word_file_is_never_kept_with_a_header_over_another_section(second, reason):
    document = word_document(TEXT)
    document.sections[0].header.paragraphs[0].text = "Annex 1"
    header = document.add_section().header
    header.is_linked_to_previous = False
    header.paragraphs[0].text = second
    assert reason_of(saved(document), "a.docx") == reason


def test_word_pages_follow_the_recorded_breaks_and_count_an_inserted_one_once():
    assert markdown_pages(
        paragraph(run("one")),
        paragraph(RECORDED, run("two"), INSERTED),
        paragraph(RECORDED, run("three"), INSERTED, INSERTED),
        paragraph(run("five")),
        paragraph(RECORDED, run("six"), properties="<w:pageBreakBefore/><w:sectPr/>"),
        paragraph(run("seven"), INSERTED),
    ) == ["one", "two", "three", "", "five", "six", "seven"]


def test_a_long_word_file_without_recorded_breaks_has_a_warning():
    assert len(classify(word_file(*[TEXT] * 600), "a.docx").warnings) == 1
    assert len(classify(word_file(*[TEXT] * 100), "a.docx").warnings) == 1
    assert not classify(word_file(*[TEXT] * 40), "a.docx").warnings


@pytest.mark.parametrize(("stated", "warnings"), [("2", 0), ("1", 1), ("", 1)])
def test_a_count_that_word_confirms_outweighs_the_estimate(stated, warnings):
    content = word_file(*[TEXT] * 70, paragraph(RECORDED, run("two")), *[TEXT] * 70)
    content = edited(content, "docProps/app.xml", "<Pages>1<", f"<Pages>{stated}<")
    assert len(classify(content, "a.docx").warnings) == warnings


@pytest.mark.parametrize(("stated", "warnings"), [("2", 0), ("5", 1), ("", 0)])
def test_a_word_file_that_states_more_pages_than_it_records_has_a_warning(stated, warnings):
    content = edited(word_pages("one", "two"), "docProps/app.xml", "<Pages>1<", f"<Pages>{stated}<")
    assert len(classify(content, "a.docx").warnings) == warnings


def test_a_page_break_leaves_the_markdown_of_both_pages_whole():
    numbered = '<w:pStyle w:val="ListNumber"/>'
    assert markdown_pages(
        paragraph(run("due on ", "<w:b/>"), RECORDED, run("Friday", "<w:b/>")),
        paragraph(RECORDED, run("Terms"), properties='<w:pStyle w:val="Heading1"/>'),
        paragraph(run("pay"), properties=numbered),
        paragraph(RECORDED, run("leave ", "<w:strike/>"), RECORDED, run("early", "<w:strike/>"), properties=numbered),
        paragraph(RECORDED, run("# no heading")),
    ) == ["**due on**", "**Friday**", "# Terms\n\n1. pay", "2. ~~leave~~", "~~early~~", "\\# no heading"]


@pytest.mark.parametrize(("first_row", "header"), [("<w:tblHeader/>", "| Item | Price |"), ("", "|  |  |")])
def test_a_table_goes_on_as_a_table_on_the_next_page(first_row, header):
    rows = [cell("Item"), cell("Price")], [cell("Tea", before=RECORDED), cell("3", before=RECORDED)]
    assert markdown_pages(table(*rows, first_row=first_row)) == [
        "| Item | Price |\n| --- | --- |",
        f"{header}\n| --- | --- |\n| Tea | 3 |",
    ]


@pytest.mark.parametrize(("first_row", "header"), [("<w:tblHeader/>", "| Step | Work |"), ("", "|  |  |")])
def test_a_row_that_goes_on_belongs_to_each_of_its_pages(first_row, header):
    steps = paragraph(run("Strip")) + paragraph(RECORDED, run("Paint"))
    work = paragraph(run("Sand the ", "<w:strike/>"), RECORDED, run("doors", "<w:strike/>"))
    work += paragraph(RECORDED, run("Let them dry"), properties='<w:pStyle w:val="ListNumber"/>')
    rows = [cell("Step"), cell("Work")], [steps, work], [cell("Clean"), cell("Sweep")]
    assert markdown_pages(table(*rows, first_row=first_row), TEXT) == [
        "| Step | Work |\n| --- | --- |\n| Strip | ~~Sand the~~ |",
        f"{header}\n| --- | --- |\n| Paint | ~~doors~~ |",
        f"{header}\n| --- | --- |\n|  | 1. Let them dry |\n| Clean | Sweep |\n\nThe rent is due on Friday.",
    ]


@pytest.mark.parametrize(
    ("row", "pages"),
    [
        ([cell("a", before=RECORDED), paragraph(run("b"), RECORDED, run("c"))], ["one", "a\tb", "c\nend"]),
        ([cell("a"), cell("b", before=RECORDED)], ["one\na", "b\nend"]),
        ([paragraph(run("a"), RECORDED), cell("b")], ["one\na\tb", "end"]),
        ([paragraph(run("a"), RECORDED, RECORDED, run("b"))], ["one\na", "", "b\nend"]),
        ([paragraph(RECORDED), paragraph(RECORDED)], ["one", "end"]),
    ],
)
def test_a_break_in_a_row_is_counted_once(row, pages):
    content = word_file(paragraph(run("one")), table(row), paragraph(run("end")))
    assert [page.text for page in classify(content, "a.docx").pages] == pages


def test_headers_footers_and_notes_are_on_their_pages():
    document = word_document(paragraph(run("one"), '<w:r><w:footnoteReference w:id="1"/></w:r>', INSERTED, run("two")))
    document.sections[0].header.paragraphs[0].text = "Lease"
    tab = '<w:r><w:ptab w:relativeTo="margin" w:alignment="right" w:leader="none"/></w:r>'
    append(document.sections[0].footer._element, paragraph(run("Draft"), tab, run("Page "), field("PAGE", "7")))
    link = f'<Relationship Id="notes" Type="{office.TRANSITIONAL}/footnotes" Target="notes.xml"/></Relationships>'
    notes = (
        '<w:footnotes xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main">'
        f'<w:footnote w:id="1">{paragraph(run("A note"))}</w:footnote></w:footnotes>'
    )
    content = edited(
        saved(document), "word/_rels/document.xml.rels", "</Relationships>", link, **{"word/notes.xml": notes}
    )
    assert [page.text for page in classify(content, "a.docx").pages] == [
        "Lease\none[1]\n[1] A note",
        "two\nDraft\tPage 2",
    ]


def add_chart(sheet):
    chart = BarChart()
    chart.add_data(Reference(sheet, min_col=2, min_row=1, max_row=2))
    sheet.add_chart(chart)


def add_condition(sheet, font):
    sheet.conditional_formatting.add("B2", CellIsRule(operator="equal", formula=["3"], font=font))


SHEET_FEATURES = {
    "bold on a condition": (lambda sheet: add_condition(sheet, Font(bold=True)), "plain_text"),
    "struck out on a condition": (lambda sheet: add_condition(sheet, Font(strike=True)), "number_format"),
    "page number": (lambda sheet: setattr(sheet.oddFooter.center, "text", "Page &P of &N"), "plain_text"),
    "header": (lambda sheet: setattr(sheet.oddHeader.center, "text", "Confidential"), "omitted_content"),
    "hidden sheet": (lambda sheet: setattr(sheet.parent.create_sheet(), "sheet_state", "hidden"), "omitted_content"),
    "comment": (lambda sheet: setattr(sheet["B2"], "comment", Comment("Per box", "Ann")), "comment"),
    "chart": (add_chart, "picture"),
    "formula without a result": (lambda sheet: sheet.append(["=B2*2"]), "formula"),
    "title row": (lambda sheet: sheet.merge_cells("A1:B1"), "plain_text"),
    "merged rows": (lambda sheet: sheet.merge_cells("A1:A2"), "table"),
    "symbol font": (lambda sheet: setattr(sheet["A2"], "font", Font(name="Wingdings")), "garbled"),
    "words around a text": (lambda sheet: setattr(sheet["A2"], "number_format", '"Green "@'), "plain_text"),
}


@pytest.mark.parametrize("feature", SHEET_FEATURES)
def test_a_workbook_stays_local_if_every_element_is_understood(feature):
    change, reason = SHEET_FEATURES[feature]
    book = workbook()
    change(book.active)
    assert reason_of(saved(book), "a.xlsx") == reason


@pytest.mark.parametrize(
    ("neighbour", "reason"), [("C1", "plain_text"), ("C2", "table"), ("C3", "table"), ("C4", "plain_text")]
)
def test_a_merged_cell_stays_local_only_if_no_other_value_is_in_its_rows(neighbour, reason):
    book = workbook([], ["Title"])
    book.active.merge_cells("A2:B3")
    book.active[neighbour] = 3
    assert reason_of(saved(book), "a.xlsx") == reason


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("0.0;0.0", "number_format"),
        ("0.0;[Red]0.0", "plain_text"),
        ("0.0;[Red]-0.0", "plain_text"),
        ("0.0_);(0.0)", "plain_text"),
    ],
)
def test_a_negative_number_is_never_kept_without_its_sign(code, reason):
    book = workbook([-5])
    book.active["A1"].number_format = code
    assert reason_of(saved(book), "a.xlsx") == reason


@pytest.mark.parametrize(
    ("shown", "address", "reason"),
    [
        ("Tea", "https://example.org/tea", "omitted_content"),
        ("example.org", "https://example.org/tea", "omitted_content"),
        ("www.example.org", "http://www.example.org/", "plain_text"),
        ("Ann@example.org", "mailto:ann@example.org", "plain_text"),
    ],
)
def test_a_workbook_is_never_kept_without_the_address_of_a_link(shown, address, reason):
    book = workbook([shown])
    book.active["A1"].hyperlink = address
    assert reason_of(saved(book), "a.xlsx") == reason


def test_a_workbook_is_never_kept_without_the_address_in_a_formula():
    content = saved(workbook(['=HYPERLINK("https://example.org/tea",7)']))
    assert reason_of(edited(content, "xl/worksheets/sheet1.xml", "</f>", "</f><v>7</v>"), "a.xlsx") == "omitted_content"


@pytest.mark.parametrize(
    ("address", "reason"), [("https://example.org/Tea (green)#price", "plain_text"), ("Tea.pdf", "omitted_content")]
)
def test_word_files_and_slides_are_never_kept_without_the_address_of_a_link(address, reason):
    document = word_document(TEXT)
    link = document.add_paragraph().part.relate_to(address, f"{office.TRANSITIONAL}/hyperlink", is_external=True)
    reference = f'xmlns:r="{office.TRANSITIONAL}" r:id="{link}"'
    append(document.paragraphs[-1]._p, f"<w:hyperlink {reference}>{run('Tea')}</w:hyperlink>")
    deck = presentation()
    deck.slides[0].placeholders[1].text_frame.paragraphs[0].runs[0].hyperlink.address = address
    assert reason_of(saved(document), "a.docx") == reason_of(saved(deck), "a.pptx") == reason


def test_a_formula_with_a_stored_result_stays_local():
    content = edited(saved(workbook([2, "=A1*3"])), "xl/worksheets/sheet1.xml", "</f>", "</f><v>6</v>")
    assert classify(content, "a.xlsx").pages[0].text == "Sheet\n2\t6"


@pytest.mark.parametrize(("is_stale", "reason"), [(False, "plain_text"), (True, "formula")])
def test_a_stored_zero_is_no_result_if_the_workbook_asks_to_be_calculated(is_stale, reason):
    book = workbook([2, "=A1*3"])
    book.calculation.fullCalcOnLoad = is_stale
    assert reason_of(edited(saved(book), "xl/worksheets/sheet1.xml", "</f>", "</f><v>0</v>"), "a.xlsx") == reason


def add_boxes(slide, *places):
    for left, top in places:
        slide.shapes.add_textbox(Inches(left), Inches(top), Inches(2), Inches(0.3)).text = f"At {left} and {top}"


def add_slide_chart(slide):
    data = CategoryChartData()
    data.categories = ["a"]
    data.add_series("b", [1])
    slide.shapes.add_chart(XL_CHART_TYPE.PIE, 0, 0, Inches(2), Inches(2), data)


def add_panels(slide, count):
    for _ in range(count):
        slide.shapes.add_shape(MSO_SHAPE.RECTANGLE, 0, 0, 9999, 9999)


def add_merged_table(slide, last_row, last_column):
    grid = slide.shapes.add_table(2, 3, Inches(1), Inches(6), Inches(4), Inches(1)).table
    grid.cell(0, 0).merge(grid.cell(last_row, last_column))


def add_text_to_layout(slide):
    add_boxes(slide, (1, 7))
    slide.slide_layout.shapes._spTree.append(slide.shapes[-1]._element)


SLIDE_FEATURES = {
    "boxes from top to bottom": (lambda slide: add_boxes(slide, (1, 6), (1, 7)), "plain_text"),
    "boxes out of order": (lambda slide: add_boxes(slide, (1, 7), (1, 6)), "layout"),
    "boxes as a table": (lambda slide: add_boxes(slide, (1, 6), (1, 7), (5, 6), (5, 7)), "layout"),
    "box beside the slide": (lambda slide: add_boxes(slide, (20, 7)), "layout"),
    "arrow": (lambda slide: slide.shapes.add_shape(MSO_SHAPE.RIGHT_ARROW, 0, 0, 9999, 9999), "picture"),
    "picture": (lambda slide: slide.shapes.add_picture(picture(), 0, 0, Inches(1)), "picture"),
    "chart": (add_slide_chart, "picture"),
    "three panels": (lambda slide: add_panels(slide, 3), "plain_text"),
    "four panels": (lambda slide: add_panels(slide, 4), "picture"),
    "merged rows": (lambda slide: add_merged_table(slide, 1, 0), "table"),
    "merged columns": (lambda slide: add_merged_table(slide, 0, 1), "table"),
    "title row": (lambda slide: add_merged_table(slide, 0, 2), "plain_text"),
    "hidden slide": (lambda slide: slide._element.set("show", "0"), "omitted_content"),
    "words in the layout": (add_text_to_layout, "omitted_content"),
}


@pytest.mark.parametrize("feature", SLIDE_FEATURES)
def test_a_presentation_stays_local_if_every_element_is_understood(feature):
    change, reason = SLIDE_FEATURES[feature]
    deck = presentation("Plan", "Costs")
    change(deck.slides[1])
    assert reason_of(saved(deck), "a.pptx") == reason


def test_slides_keep_their_speaker_notes_and_may_have_a_running_logo():
    deck = presentation("Plan", "Costs")
    deck.slides[1].notes_slide.notes_text_frame.text = "Mention the rent"
    for slide in deck.slides:
        slide.shapes.add_picture(picture(), 0, 0, Inches(1))
    assert [page.text for page in classify(saved(deck), "a.pptx").pages] == [
        "Plan\nMore about Plan",
        "Costs\nMore about Costs\nMention the rent",
    ]


@pytest.mark.slow
def test_the_pool_classifies_a_file_as_a_whole():
    pool = ParserPool()
    try:
        kept = pool.classify(io.BytesIO(word_pages("one", "two")), "a.docx")
        paid = pool.classify(io.BytesIO(b"<p>a</p><script>b()</script>"), "a.html", with_text=False)
        damaged = pool.classify(io.BytesIO(word_pages("one")[:500]), "a.docx")
    finally:
        pool.close()
    assert (kept.file_reason, kept.easy, [page.text for page in kept.pages]) == ("plain_text", (1, 2), ["one", "two"])
    assert (paid.file_reason, paid.classes) == ("script", ())
    assert not damaged.classes
