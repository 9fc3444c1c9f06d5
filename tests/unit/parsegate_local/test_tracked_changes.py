"""A Word document reads as it would with all of its tracked changes accepted."""

import pytest

from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.routed_files import append, paragraph, run, table, word_document, word_file

NUMBERED = '<w:pStyle w:val="ListNumber"/>'
DELETED_END = "<w:rPr><w:del/></w:rPr>"
DELETED_TEXT = "<w:del><w:r><w:delText>Old</w:delText></w:r></w:del>"
MOVED_TEXT = f"<w:moveFrom>{run('Keys')}</w:moveFrom>"


def clause(*runs, end=""):
    return paragraph(*runs, properties=NUMBERED + end)


def text_of(*blocks):
    parsed = parse(word_file(*blocks), "a.docx")
    assert not parsed.warnings
    return parsed.text


def test_a_moved_clause_takes_a_number_only_in_its_new_place():
    old = clause(MOVED_TEXT, end="<w:rPr><w:moveFrom/></w:rPr>")
    new = clause(f"<w:moveTo>{run('Keys')}</w:moveTo>", end="<w:rPr><w:moveTo/></w:rPr>")
    assert text_of(old, clause(run("Rent")), new, clause(run("Damage"))) == "1. Rent\n2. Keys\n3. Damage"


@pytest.mark.parametrize(
    "between",
    [
        "",
        '<w:bookmarkEnd w:id="1"/>',
        clause(DELETED_TEXT, end=DELETED_END),
        table([paragraph(DELETED_TEXT)], first_row="<w:del/>"),
        f"<w:sdt><w:sdtContent>{clause(MOVED_TEXT, end=DELETED_END)}</w:sdtContent></w:sdt>",
    ],
    ids=["nothing", "bookmark", "deleted clause", "deleted table", "content control"],
)
def test_a_clause_whose_end_was_deleted_joins_the_next(between):
    first = clause(run("Rent is "), end=DELETED_END)
    assert text_of(first, between, clause(run("due.")), clause(run("Keys"))) == "1. Rent is due.\n2. Keys"


def test_the_end_that_remains_decides_the_number():
    first = clause(run("Rent is "), end=DELETED_END)
    assert text_of(first, paragraph(run("due.")), clause(run("Keys"))) == "Rent is due.\n1. Keys"


def test_text_with_no_paragraph_to_join_stays_in_its_place():
    before, inside, after = (paragraph(run(text), properties=DELETED_END) for text in ("Before", "Tea", "After"))
    assert text_of(before, table([inside, paragraph(run("3"))]), after) == "Before\nTea\t3\nAfter"


def test_a_clause_that_was_moved_from_before_a_table_takes_no_number():
    prices = table([paragraph(run("Tea")), paragraph(run("3"))])
    assert text_of(clause(MOVED_TEXT, end=DELETED_END), prices, clause(run("Rent"))) == "Tea\t3\n1. Rent"


def test_a_table_with_a_deleted_row_keeps_its_other_rows():
    prices = table([paragraph(DELETED_TEXT)] * 2, [paragraph(run("Tea")), paragraph(run("3"))], first_row="<w:del/>")
    assert text_of(prices) == "Tea\t3"


def test_a_deleted_cell_is_left_out():
    deleted = "<w:tcPr><w:cellDel/></w:tcPr>" + paragraph(run("2"))
    assert text_of(table([paragraph(run("Tea")), deleted, paragraph(run("3"))])) == "Tea\t3"


def test_a_deleted_fraction_leaves_nothing_in_its_equation():
    digit = "<m:r><w:del><m:t>2</m:t></w:del></m:r>"
    fraction = f"<m:f><m:fPr><m:ctrlPr><w:del/></m:ctrlPr></m:fPr><m:num>{digit}</m:num><m:den>{digit}</m:den></m:f>"
    assert text_of(paragraph(f"<m:oMath><m:r><m:t>x=1</m:t></m:r>{fraction}</m:oMath>")) == "x=1"


def test_an_inherited_header_outlives_a_deleted_section_break():
    document = word_document()
    document.sections[0].header.paragraphs[0].text = "Lease"
    document.add_section()
    append(document.paragraphs[-1].paragraph_format.element.pPr, DELETED_END)
    document.add_paragraph("Rent")
    assert parse(saved(document), "a.docx").text == "Lease\nRent"


def test_a_drop_cap_begins_its_word():
    letter = paragraph(run("R"), properties='<w:framePr w:dropCap="drop" w:lines="3"/>')
    assert text_of(letter, paragraph(run("ent is due."))) == "Rent is due."
