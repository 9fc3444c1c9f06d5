"""A Word document without heading styles gets its headings from large and bold type."""

import io

import pytest
from docx.enum.style import WD_STYLE_TYPE
from docx.shared import Pt

from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.local_parsing import parse, saved
from tests.support.samples.office import docx
from tests.support.samples.routed_files import RECORDED, append, paragraph, run, table, word_document, word_file

BOLD = "<w:b/>"
CENTRED = '<w:jc w:val="center"/>'
SENTENCES = " ".join(["The committee met in the small hall and agreed on these points."] * 3)
PROSE = paragraph(run(SENTENCES))
"""In the template's size, which is 11 points."""


def size(points):
    return f'<w:sz w:val="{points * 2:g}"/>'


def style(style_id):
    return f'<w:pStyle w:val="{style_id}"/>'


def line(text, font=BOLD, properties=""):
    return paragraph(run(text, font), properties=properties)


def headings_in(content):
    return [text for text in parse(content, "a.docx").markdown.splitlines() if "# " in text]


def headings(*blocks):
    return headings_in(word_file(*blocks))


def is_heading(block):
    """Whether a block is a heading between two paragraphs, in a document whose title was found."""
    title, *others = headings(line("Minutes", size(30)), PROSE, block, PROSE)
    assert title == "# Minutes"
    return bool(others)


def test_levels_follow_size():
    blocks = (line("Minutes", size(20)), line("Fees", size(14)), line("Keys"), PROSE, line("Hours", size(14)), PROSE)
    assert headings(*blocks) == ["# Minutes", "## Fees", "### Keys", "## Hours"]


def test_no_level_is_deeper_than_markdown_allows():
    found = headings(*(line("Fees", size(points)) for points in range(22, 14, -1)), PROSE)
    assert [heading.count("#") for heading in found] == [1, 2, 3, 4, 5, 6, 6, 6]


HEADINGS = {
    "large": line("a" * 110, size(13)),
    "bold": line("a" * 60),
    "size with a unit": line("Fees", '<w:sz w:val="14pt"/>'),
    "character style": line("Fees", '<w:rStyle w:val="Strong"/>'),
    "right to left": line("الرسوم", "<w:bCs/><w:rtl/>"),
    "plain space": paragraph(run("Locker", BOLD), run(" "), run("fees", BOLD)),
    "hidden plain text": paragraph(run("Fees", BOLD), run("draft", "<w:vanish/>")),
    "content control": f"<w:sdt><w:sdtContent>{line('Fees')}</w:sdtContent></w:sdt>",
    "outline level of body text": line("Fees", BOLD, '<w:outlineLvl w:val="9"/>'),
    "list turned off": line("Fees", BOLD, '<w:numPr><w:numId w:val="0"/></w:numPr>'),
    "centred": line("Fees", BOLD, CENTRED),
    "before a table": line("Fees") + table([line("Item"), line("Price")]),
}
OTHER_BLOCKS = {
    "large and long": line("a" * 111, size(13)),
    "bold and long": line("a" * 61),
    "slightly larger": line("Fees", size(12.5)),
    "bold and small": line("Fees", BOLD + size(10)),
    "partly large": paragraph(run("Locker ", size(14)), run("fees")),
    "partly bold": paragraph(run("Locker ", BOLD), run("fees")),
    "bold turned off": line("Fees", '<w:rStyle w:val="Strong"/><w:b w:val="0"/>'),
    "size that is no number": line("Fees", '<w:sz w:val="big"/>'),
    "before bold text": line("Fees") + paragraph() + line("Pay them at once."),
    "table": table([line("Fees") + PROSE]),
    "list": line("Fees", BOLD, style("ListNumber")),
    "text box": paragraph(f"<w:r><w:pict><w:txbxContent>{line('Fees')}{PROSE}</w:txbxContent></w:pict></w:r>"),
    "quotation": line("Fees", BOLD, style("Quote")),
    "caption style": line("Fees", size(14), style("Caption")),
    "entry of the contents": paragraph(run("Fees", BOLD), "<w:r><w:tab/></w:r>", run("3", BOLD)),
    "three lines": paragraph("<w:r><w:br/></w:r>".join(run(text, BOLD) for text in ("Ann Lee", "The Mill", "York"))),
}


@pytest.mark.parametrize("case", HEADINGS)
def test_a_short_line_that_stands_out_is_a_heading(case):
    assert is_heading(HEADINGS[case])


@pytest.mark.parametrize("case", OTHER_BLOCKS)
def test_other_blocks_are_no_headings(case):
    assert not is_heading(OTHER_BLOCKS[case])


@pytest.mark.parametrize(
    "text", ["Agenda:", "Who pays?", "Article IV: Members", "II. Terms of payment.", "Table of contents", "目录"]
)
def test_the_words_of_a_title_are_a_heading(text):
    assert is_heading(line(text))


@pytest.mark.parametrize(
    "text",
    [
        "Pay at once.",
        "“Pay at once!”",
        "请立即付款。",
        "1. The fee must be paid at once.",
        "Each member must bring all of the following:",
        "Table 2 Fees by year",
        "Abb. 3",
        "Dear Ms Lee:",
        "Hi Tom",
        "London SW1A 1AA",
        "Hello all,",
        "12 Mill Road",
        "10115 Berlin",
        "Salem, OR 97301",
        "office@example.org",
        "Name ________",
        "Venue: Small hall",
        "• Fees",
        "14/9/2026",
    ],
)
def test_other_words_are_no_heading(text):
    assert not is_heading(line(text, BOLD + size(14)))


def test_a_centred_line_under_a_title_is_a_heading_only_with_a_section_number():
    title = line("Bylaws", size(20), CENTRED)
    subtitle = line("Rowing club", size(14), CENTRED)
    assert headings(title, subtitle, line("Article I", size(14), CENTRED), PROSE) == ["# Bylaws", "## Article I"]


def test_the_last_paragraph_with_text_is_no_heading():
    assert headings(line("Fees"), PROSE, line("The Secretary", size(14)), paragraph()) == ["# Fees"]


def test_tables_give_the_size_of_the_body_only_without_prose():
    small_print = table([line(SENTENCES * 3, size(9))])
    assert headings(line("Fees", ""), small_print) == ["# Fees"]
    assert headings(PROSE, line("Fees", ""), small_print) == []


def test_a_size_is_inherited_through_styles():
    document = word_document(line("Fees", "", style("Section")), PROSE)
    large = document.styles.add_style("Large", WD_STYLE_TYPE.PARAGRAPH)
    large.font.size = Pt(14)
    document.styles.add_style("Section", WD_STYLE_TYPE.PARAGRAPH).base_style = large
    assert headings_in(saved(document)) == ["# Fees"]


def test_a_line_that_its_style_strikes_out_stays_struck_out():
    document = word_document(line("Fees", BOLD, style("Repealed")), PROSE)
    document.styles.add_style("Repealed", WD_STYLE_TYPE.PARAGRAPH).font.strike = True
    assert parse(saved(document), "a.docx").text.startswith("~~Fees~~")


def test_a_file_without_a_stylesheet_gets_headings():
    assert headings_in(docx(line("Fees") + PROSE)) == ["# Fees"]


@pytest.mark.parametrize("setting", ["", '<w:outlineLvl w:val="0"/>'])
def test_guessed_headings_rank_below_the_title_style(setting):
    document = word_document(line("Minutes", "", style("Title")), line("Fees"), PROSE)
    append(document.styles["Title"].element.pPr, setting)
    assert headings_in(saved(document)) == ["# Minutes", "## Fees"]


@pytest.mark.parametrize("properties", [style("Heading2"), style("Section"), '<w:outlineLvl w:val="1"/>'])
def test_nothing_is_guessed_in_a_file_that_marks_a_heading(properties):
    document = word_document(line("Minutes", size(20)), PROSE, line("Fees", "", properties), PROSE)
    document.styles.add_style("Section", WD_STYLE_TYPE.PARAGRAPH).base_style = document.styles["Heading 2"]
    assert headings_in(saved(document)) == ["## Fees"]


def test_routing_keeps_each_heading_on_its_page():
    content = word_file(line("Fees"), PROSE, paragraph(RECORDED, run("Hours", BOLD)), PROSE)
    classified = classify_file(io.BytesIO(content), "a.docx")
    assert classified.file_reason == PageReason.PLAIN_TEXT
    assert [page.markdown for page in classified.pages] == [f"# Fees\n\n{SENTENCES}", f"# Hours\n\n{SENTENCES}"]
    assert [page.text for page in classified.pages] == [f"Fees\n{SENTENCES}", f"Hours\n{SENTENCES}"]


LARGE_BOLD = BOLD + size(14)


def item(text, font="", depth=0, properties=""):
    return line(text, font, f'<w:numPr><w:ilvl w:val="{depth}"/><w:numId w:val="90"/></w:numPr>{properties}')


def with_list(*blocks, numerals="decimal", pattern="%1."):
    document = word_document(*blocks)
    levels = (
        f'<w:lvl w:ilvl="{depth}"><w:start w:val="1"/><w:numFmt w:val="{name}"/><w:lvlText w:val="{text}"/></w:lvl>'
        for depth, (name, text) in enumerate([(numerals, pattern), ("decimal", "%1.%2")])
    )
    append(
        document.part.numbering_part.element,
        f'<w:abstractNum w:abstractNumId="90">{"".join(levels)}</w:abstractNum>',
        '<w:num w:numId="90"><w:abstractNumId w:val="90"/></w:num>',
    )
    return saved(document)


def test_a_numbered_heading_and_the_lists_around_it_keep_their_numbers():
    clauses = (item("Ann lets.", depth=1), item("Tom rents.", depth=1))
    content = with_list(item("Parties", LARGE_BOLD), *clauses, item("Rent", LARGE_BOLD), *clauses, item("Sign here."))
    parsed = parse(content, "a.docx")
    assert headings_in(content) == ["# 1. Parties", "# 2. Rent"]
    assert (
        parsed.text
        == "1. Parties\n1.1 Ann lets.\n1.2 Tom rents.\n2. Rent\n2.1 Ann lets.\n2.2 Tom rents.\n3. Sign here."
    )
    assert not parsed.warnings

    classified = classify_file(io.BytesIO(content), "a.docx")
    assert classified.file_reason == PageReason.PLAIN_TEXT
    assert [page.markdown for page in classified.pages] == [parsed.markdown]


@pytest.mark.parametrize(
    ("numerals", "pattern", "number"), [("upperRoman", "Article %1", "Article I"), ("chineseCounting", "%1、", "一、")]
)
def test_a_numbered_heading_keeps_its_numerals(numerals, pattern, number):
    content = with_list(item("Rent", BOLD + size(12)), PROSE, numerals=numerals, pattern=pattern)
    assert headings_in(content) == [f"# {number} Rent"]


def test_a_heading_may_have_its_number_from_its_style():
    assert headings(line("Rent", LARGE_BOLD, style("ListNumber")), PROSE) == ["# 1. Rent"]


def test_a_numbered_heading_under_a_title_is_no_subtitle():
    content = with_list(line("Lease", size(20), CENTRED), item("Rent", LARGE_BOLD, properties=CENTRED), PROSE)
    assert headings_in(content) == ["# Lease", "## 1. Rent"]


@pytest.mark.parametrize(
    "block",
    [
        item("Rent", BOLD),
        item("Rent", size(14)),
        item("The rent must be paid at once.", LARGE_BOLD),
        item("Rent", LARGE_BOLD, depth="deep"),
    ],
    ids=["size of the body", "not bold", "sentence", "level that is no number"],
)
def test_other_numbered_paragraphs_stay_items(block):
    assert headings_in(with_list(block, PROSE)) == []


@pytest.mark.parametrize("bullet", ["•", "☑"])
def test_a_large_bold_item_with_a_bullet_stays_an_item(bullet):
    assert headings_in(with_list(item("Rent", LARGE_BOLD), PROSE, numerals="bullet", pattern=bullet)) == []


@pytest.mark.parametrize("number", ["§ 1", "§12a", "ARTICLE I", "Art. 5", "IV.", "Статья 3."])
def test_a_centred_title_under_its_bare_number_is_a_heading(number):
    assert headings(PROSE, line(number, BOLD, CENTRED), line("Deposit", BOLD, CENTRED), PROSE) == ["# Deposit"]


@pytest.mark.parametrize("title", ["Article I: Members", "Report 2026"])
def test_a_centred_line_under_more_than_a_number_is_a_subtitle(title):
    assert headings(line(title, size(14), CENTRED), line("Ann Lee", BOLD, CENTRED), PROSE) == [f"# {title}"]


@pytest.mark.parametrize("gap", [" " * 5, " " * 40, "\xa0 " * 4])
def test_a_row_with_columns_of_spaces_is_no_heading(gap):
    assert not is_heading(line(f"Landlord{gap}Tenant"))


@pytest.mark.parametrize(
    "text", ["Locker  fees", "        Fees        ", "2        Fees", "Article IV        Fees", "目        录"]
)
def test_spaces_that_make_no_columns_leave_a_heading(text):
    assert is_heading(line(text))
