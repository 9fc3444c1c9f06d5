"""Looking for a reason to warn does not refuse an Office file whose text can be read."""

import io

import pytest
import xlsxwriter

from tests.support.samples.bombs import with_parts
from tests.support.samples.local_parsing import parse
from tests.support.samples.office_xml import links, run, word


@pytest.mark.parametrize("damage", ["&nbsp;", " \v"])
@pytest.mark.parametrize(
    "content",
    [
        '<w:fldSimple w:instr="DATE">{}</w:fldSimple>',
        '<w:pPr><w:framePr w:x="1"/></w:pPr>{}',
        "<w:r><w:pict><v:textbox><w:txbxContent><w:p>{}</w:p></w:txbxContent></v:textbox></w:pict></w:r>",
    ],
)
def test_a_word_file_with_a_character_that_xml_forbids_is_read_with_a_warning(content, damage):
    label = run(f"Due{damage}on")
    date = content.format(run("Monday"))
    parsed = parse(word(f"<w:p>{label}</w:p><w:p>{date}</w:p>"), "a.docx")
    assert parsed.pages[0].text.split() == ["Due", "on", "Monday"]
    assert "damaged" in parsed.warnings[0]


def test_a_workbook_with_a_malformed_link_on_a_text_box_is_read_with_a_warning():
    output = io.BytesIO()
    with xlsxwriter.Workbook(output) as book:
        sheet = book.add_worksheet()
        sheet.write("A1", "Tea")
        sheet.insert_textbox("C3", "Order")
    unescaped = links(hyperlink="https://example.org/?item=1&size=2")
    parsed = parse(with_parts(output.getvalue(), {"xl/drawings/_rels/drawing1.xml.rels": unescaped}), "a.xlsx")
    assert parsed.pages[0].text.split() == ["Sheet1", "Tea", "Order"]
    assert "addresses" in parsed.warnings[0]
