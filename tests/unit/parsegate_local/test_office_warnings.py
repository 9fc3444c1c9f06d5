"""Content that the local parser cannot read in DOCX, XLSX and PPTX gets a warning, and similar content gets none."""

import io

import pytest
import xlsxwriter
from pptx.oxml.xmlchemy import OxmlElement

from parsegate_local.caveats import collect_caveats
from parsegate_local.classifier.files.verdict import classify_file
from parsegate_local.office.package import relationships_xml
from tests.support.samples.bombs import with_parts
from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.office import docx
from tests.support.samples.routed_files import paragraph, picture, presentation, run, word_document


def caveats_of(content, name):
    with collect_caveats() as caveats:
        parsed = parse(content, name)
    assert parsed.warnings == tuple(caveats.values())
    return [caveat.name for caveat in caveats]


def verdict_of(content):
    return classify_file(io.BytesIO(content), "a.xlsx").file_reason


def workbook(fill):
    """Return a small table, after `fill` was called with the workbook and its sheet."""
    output = io.BytesIO()
    with xlsxwriter.Workbook(output) as book:
        sheet = book.add_worksheet()
        sheet.write_row("A1", ["Item", "Value"])
        sheet.write("A2", "Tea")
        fill(book, sheet)
    return output.getvalue()


@pytest.mark.parametrize(
    ("address", "label"),
    [
        ("https://example.org/leave", "Open"),
        ("https://example.org/leave", "https://example.org/leave-2025"),
        ("mailto:desk@example.org", "Desk"),
        ("external:rules.pdf", "Rules"),
    ],
)
def test_a_link_that_loses_its_address_gets_a_warning(address, label):
    content = workbook(lambda _, sheet: sheet.write_url("B2", address, string=label))
    assert caveats_of(content, "a.xlsx") == ["UNREAD_ADDRESS"]
    assert verdict_of(content) == "omitted_content"


@pytest.mark.parametrize(
    ("address", "label"),
    [
        ("https://example.org/a_b?c=1&d=2", "https://example.org/a_b?c=1&d=2"),
        ("https://example.org/Tea_(drink)", "https://example.org/Tea_(drink)"),
        ("https://www.example.org/", "See example.org."),
        ("mailto:desk@example.org", "desk@example.org"),
        ("external:house rules.pdf", "house rules.pdf"),
        ("internal:Sheet1!A1", "Top"),
    ],
)
def test_a_link_that_loses_no_address_stays_local_without_a_warning(address, label):
    content = workbook(lambda _, sheet: sheet.write_url("B2", address, string=label))
    assert caveats_of(content, "a.xlsx") == []
    assert verdict_of(content) == "plain_text"


@pytest.mark.parametrize(
    ("arguments", "label", "expected"),
    [
        ('"https://example.org/a","Open"', "Open", ["UNREAD_ADDRESS"]),
        ('"https://example.org/"&A2,A2', "Tea", ["UNREAD_ADDRESS"]),
        ('"https://example.org/a"', "https://example.org/a", []),
        ('"https://example.org/"&A2', "https://example.org/Tea", []),
        ('$A2,"Open"', "Open", []),
        ('"#Sheet1!A1","Top"', "Top", []),
    ],
)
def test_a_link_formula_gets_a_warning_if_no_cell_shows_its_address(arguments, label, expected):
    content = workbook(lambda _, sheet: sheet.write_formula("B2", f"=HYPERLINK({arguments})", value=label))
    assert caveats_of(content, "a.xlsx") == expected


def test_a_picture_in_a_cell_gets_a_warning_unlike_a_real_error():
    error = workbook(lambda _, sheet: sheet.write_formula("B2", "=A2+1", value="#VALUE!"))
    assert caveats_of(error, "a.xlsx") == []
    content = workbook(lambda _, sheet: sheet.embed_image("B2", "tea.png", {"image_data": picture()}))
    assert caveats_of(content, "a.xlsx") == ["UNREAD_CELL"]


@pytest.mark.parametrize(
    ("value", "code", "expected"),
    [
        (-5, "0.00;0.00", ["UNSIGNED_NUMBER"]),
        (5, "0.00;0.00", []),
        (-5, "0.00;[Red]0.00", []),
        (-5, "0.00;[Red](0.00)", []),
        ("B", '"Room "@', []),
        ("B", "0;-0;0;_(@_)", []),
    ],
)
def test_a_format_whose_meaning_is_lost_gets_a_warning(value, code, expected):
    content = workbook(lambda book, sheet: sheet.write("B2", value, book.add_format({"num_format": code})))
    assert caveats_of(content, "a.xlsx") == expected
    assert verdict_of(content) == ("number_format" if expected else "plain_text")


@pytest.mark.parametrize(
    ("style", "expected"),
    [
        ({"font_strikeout": True}, ["UNAPPLIED_FORMAT"]),
        ({"num_format": "0.0%"}, ["UNAPPLIED_FORMAT"]),
        ({"font_color": "red"}, []),
    ],
)
def test_conditional_formatting_gets_a_warning_if_it_changes_what_a_cell_says(style, expected):
    def fill(book, sheet):
        sheet.write("B2", 5)
        sheet.conditional_format("B2", {"type": "no_blanks", "format": book.add_format(style)})

    assert caveats_of(workbook(fill), "a.xlsx") == expected


@pytest.mark.parametrize(("kind", "expected"), [(b"Checkbox", ["UNREAD_CONTROL"]), (b"Button", []), (b"Note", [])])
def test_a_control_on_a_sheet_gets_a_warning_if_it_has_a_value(kind, expected):
    content = workbook(lambda _, sheet: sheet.insert_button("B2", {"caption": "Paid"}))
    drawing = b'<xml><shape><ClientData ObjectType="%s"/></shape></xml>' % kind
    assert caveats_of(with_parts(content, {"xl/drawings/vmlDrawing1.vml": drawing}), "a.xlsx") == expected


def test_a_worksheet_that_is_embedded_in_a_sheet_gets_a_warning():
    name = "xl/embeddings/Arbeitsblatt1.xls"
    parts = {name: b"", "xl/worksheets/_rels/sheet1.xml.rels": relationships_xml(oleObject=name)}
    content = workbook(lambda _, sheet: sheet.write("B2", 5))
    assert caveats_of(with_parts(content, parts), "a.xlsx") == ["UNREAD_OBJECT"]


def test_a_second_body_gets_a_warning():
    content = docx(paragraph(run("Rent")) + "</w:body><w:body>" + paragraph(run("Keys")))
    assert caveats_of(content, "a.docx") == ["UNREAD_PART"]


@pytest.mark.parametrize(("places", "expected"), [((900, 500, 100), ["UNCERTAIN_ORDER"]), ((500, 500, 500), [])])
def test_many_frames_get_a_warning(places, expected):
    frames = (paragraph(run("Rent"), properties=f'<w:framePr w:y="{place}"/>') for place in places)
    assert caveats_of(saved(word_document(*frames)), "a.docx") == expected


def bound_to_title(text, kind):
    properties = f'<w:sdtPr><w:dataBinding w:xpath="/coreProperties[1]/title[1]"/><w:{kind}/></w:sdtPr>'
    return f"<w:sdt>{properties}<w:sdtContent>{run(text)}</w:sdtContent></w:sdt>"


WORD_ART = '<w:r><w:pict><v:shape><v:textpath string="Summer fair"/></v:shape></w:pict></w:r>'
TEXT_BOX = f"<w:r><w:pict><v:rect><w:txbxContent>{paragraph(run('Keys'))}</w:txbxContent></v:rect></w:pict></w:r>"
WORD_CASES = {
    "two text boxes": (TEXT_BOX * 2, []),
    "three text boxes": (TEXT_BOX * 3, ["UNCERTAIN_ORDER"]),
    "automatic number": ('<w:fldSimple w:instr=" AUTONUM "/>', ["UNREAD_FIELD"]),
    "empty counter": ('<w:fldSimple w:instr="SEQ Figure"/>', ["UNREAD_FIELD"]),
    "filled counter": (f'<w:fldSimple w:instr="SEQ Figure">{run("1")}</w:fldSimple>', []),
    "hidden counter": ('<w:fldSimple w:instr="SEQ Chapter \\h"/>', []),
    "WordArt": (WORD_ART, ["UNREAD_TEXT_BOX"]),
    "deleted WordArt": (f"<w:del>{WORD_ART}</w:del>", []),
    "control": ('<w:r><w:object><w:control w:name="Paid"/></w:object></w:r>', ["UNREAD_CONTROL"]),
    "subdocument": ("<w:subDoc/>", ["UNREAD_PART"]),
    "outdated text": (bound_to_title("Offer", "text"), ["OUTDATED_TEXT"]),
    "current text": (bound_to_title("Lease", "text"), []),
    "label of a choice": (bound_to_title("Lease of a locker", "dropDownList"), []),
    "private character": (run("\ue123"), ["SYMBOL_FONT"]),
}


@pytest.mark.parametrize(("content", "expected"), WORD_CASES.values(), ids=WORD_CASES)
def test_text_that_only_word_can_show_gets_a_warning(content, expected):
    document = word_document(paragraph(run("Rent "), content))
    document.core_properties.title = "Lease"
    assert caveats_of(saved(document), "a.docx") == expected


NOTICE = "Members must not discuss their prices. " * 4


@pytest.mark.parametrize(
    ("text", "left", "expected"), [(NOTICE, 0, ["UNREAD_PART"]), (NOTICE, 10_000_000, []), ("© Locker Club", 0, [])]
)
def test_long_text_that_a_layout_puts_on_a_slide_gets_a_warning(text, left, expected):
    deck = presentation()
    box = deck.slides[0].shapes.add_textbox(left, 6_000_000, 9_000_000, 500_000)
    box.text = text
    deck.slides[0].slide_layout.shapes.element.append(box.element)
    assert caveats_of(saved(deck), "a.pptx") == expected


def test_a_control_on_a_slide_gets_a_warning():
    deck = presentation()
    controls = OxmlElement("p:controls")
    controls.append(OxmlElement("p:control"))
    deck.slides[0].element.cSld.append(controls)
    assert caveats_of(saved(deck), "a.pptx") == ["UNREAD_CONTROL"]


@pytest.mark.parametrize(
    ("numerals", "expected"),
    [("thaiAlphaPeriod", ["UNKNOWN_NUMBER_FORMAT"]), ("arabicPlain", []), ("romanUcPeriod", [])],
)
def test_a_list_on_a_slide_gets_a_warning_if_it_loses_its_numerals(numerals, expected):
    deck = presentation()
    numbering = OxmlElement("a:buAutoNum")
    numbering.set("type", numerals)
    deck.slides[0].placeholders[1].element.txBody.p_lst[0].get_or_add_pPr().append(numbering)
    assert caveats_of(saved(deck), "a.pptx") == expected
