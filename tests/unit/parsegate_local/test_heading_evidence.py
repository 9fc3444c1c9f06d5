"""Tags, bookmarks, colour and underlines are evidence of a heading, and none of them is proof."""

import io
import re

import pytest

from parsegate_local.classifier.pages import classify_pdf
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, line, lines, paragraph, pdf, shown, text
from tests.support.samples.local_parsing import parse

OBLIQUE = b"/Subtype/Type1/BaseFont/Helvetica-Oblique/Encoding/WinAnsiEncoding"
ROOT = 3
"""The number of the first object that a test adds."""


def headings(content):
    """Those of the first page, which routing must keep, and read as local mode does."""
    page = kept(content)
    assert parse(content, "a.pdf").pages[0] == page
    return re.findall(r"^#+ .*", page.markdown, re.M)


def titles(content):
    return [heading.lstrip("# ") for heading in headings(content)]


def blue(drawing):
    return b"q 0.1 0.3 0.7 rg %b Q\n" % drawing


def underlined(top, words):
    return text(60, top, words) + box(60, top + 1, 5 * len(words), 0.6)


def between_paragraphs(title):
    """`title` has its baseline at 200, and is as close to its text as the lines of that are to each other."""
    return paragraph(60, 140, RENT) + title + paragraph(60, 214, LEASE)


def marked(index, drawing):
    return b"/P<</MCID %d>>BDC %b EMC\n" % (index, drawing)


def tagged(drawing, *types, root=b"", parent=ROOT + 1, more_children=b""):
    """A page whose marked content has one element each, of these types."""
    first = ROOT + 2
    page = first + len(types)
    children = b" ".join(b"%d 0 R" % (first + index) for index in range(len(types)))
    objects = [
        b"<</Type/StructTreeRoot/K %d 0 R/ParentTree<</Nums[0[%b]]>>%b>>" % (ROOT + 1, children, root),
        b"<</Type/StructElem/S/Document/P %d 0 R/K[%b %b]>>" % (ROOT, children, more_children),
        *(
            b"<</Type/StructElem/S/%b/P %d 0 R/Pg %d 0 R/K %d>>" % (name.encode(), parent, page, index)
            for index, name in enumerate(types)
        ),
    ]
    catalog = b"/MarkInfo<</Marked true>>/StructTreeRoot %d 0 R" % ROOT
    return pdf(drawing, catalog=catalog, page=b"/StructParents 0", objects=objects)


def bookmarked(pages, *entries):
    """Each entry is a title, the index of its page, and its links to other entries, which are numbered from 4."""
    first_page = ROOT + 1 + len(entries)
    objects = [
        b"<</Title(%b)/Dest[%d 0 R/Fit]%b>>" % (title, first_page + 2 * index, links) for title, index, links in entries
    ]
    return pdf(*pages, catalog=b"/Outlines %d 0 R" % ROOT, objects=[b"<</First 4 0 R>>", *objects])


@pytest.mark.parametrize(
    ("title", "expected"),
    [
        (underlined(200, "Repairs and entry"), "Repairs and entry"),
        (blue(text(60, 200, "Repairs and entry")), "Repairs and entry"),
        (text(60, 200, "Repairs and entry", font="X"), "Repairs and entry"),
        (text(60, 200, "Repairs and entry", font="T"), "Repairs and entry"),
        (text(60, 200, "REPAIRS AND ENTRY"), "REPAIRS AND ENTRY"),
        (text(60, 200, "4.1 Repairs and entry"), "4.1 Repairs and entry"),
        (text(60, 200, "B. Repairs and Entry"), "B. Repairs and Entry"),
        (text(60, 200, "b. Repairs and entry", font="B"), "b. Repairs and entry"),
        (text(60, 200, "Repairs and entry", font="B", size=10), "Repairs and entry"),
    ],
    ids=["underlined", "coloured", "italic", "font", "capitals", "section", "letter", "small letter", "small bold"],
)
def test_a_title_that_differs_from_its_text_is_a_heading(title, expected):
    content = pdf(between_paragraphs(title), font=OBLIQUE)
    assert titles(content) == [expected]
    assert kept(content).markdown.endswith(f"{expected}\n\n{LEASE}")


@pytest.mark.parametrize(
    "drawing",
    [
        text(60, 200, "Repairs and entry"),
        blue(underlined(200, "Read the full terms")),
        blue(text(60, 200, "www.example.org")),
        blue(text(60, 200, "Late payment ends the lease.")),
        underlined(200, "The tenant agrees that:"),
        text(60, 200, "(Unaudited)", font="B"),
        text(60, 200, "3. No pets of any kind are allowed in the rooms or in the yard.", font="B"),
        text(60, 200, "2.5 million rooms are let"),
        line(60, 200, shown("4.1 Term: ", font="B"), shown("One year")),
        blue(lines(60, 186, ["Fire and storm", "Flood"])) + blue(text(60, 172, "Theft")) + blue(text(60, 158, "Hail")),
    ],
    ids=["plain", "link", "address", "sentence", "lead-in", "remark", "bold clause", "amount", "run-in", "list"],
)
def test_other_lines_that_differ_are_no_headings(drawing):
    assert headings(pdf(paragraph(60, 105, RENT) + drawing + paragraph(60, 214, LEASE))) == []


def test_a_coloured_line_that_heads_nothing_is_no_heading():
    assert headings(pdf(paragraph(60, 140, RENT) + blue(text(60, 200, "Northlight Mutual")))) == []


def test_bold_sentences_head_the_paragraphs_that_explain_them_unless_there_is_only_one():
    risks = [f"We may be unable to {verb} the rooms at the price that we expect." for verb in ("let", "sell")]
    first = between_paragraphs(text(60, 200, risks[0], font="B"))
    assert titles(pdf(first)) == []
    assert titles(pdf(first + text(60, 280, risks[1], font="B") + paragraph(60, 300, RENT))) == risks


def test_the_headings_of_a_page_stay_apart_in_a_document_with_more_styles_than_levels():
    def page(*sizes):
        return b"".join(
            text(60, 170 + 90 * index, f"{index + 1}. Rent {size}", font="B", size=size)
            + paragraph(60, 195 + 90 * index, LEASE if len(sizes) > 2 else RENT)
            for index, size in enumerate(sizes)
        )

    assert headings(pdf(page(13, 12), page(24, 22, 20, 18, 16, 14))) == ["##### 1. Rent 13", "###### 2. Rent 12"]


def test_text_is_no_heading_for_being_larger_than_a_long_footnote():
    notes = b"".join(paragraph(60, 400 + 50 * index, RENT, size=9) for index in range(5))
    assert headings(pdf(paragraph(60, 140, "The rooms are let as follows. " * 3 + "These terms apply:") + notes)) == []


@pytest.mark.parametrize(("name", "root"), [("H2", b""), ("Rubric", b"/RoleMap<</Rubric/H2>>")])
def test_a_tag_makes_a_heading_of_a_plain_title_and_gives_its_level(name, root):
    page = between_paragraphs(marked(0, text(60, 200, "Repairs and entry")))
    assert headings(tagged(page, name, root=root)) == ["## Repairs and entry"]


def test_tags_give_the_levels_of_headings_that_look_alike():
    upper = marked(0, text(60, 140, "Rent", font="B")) + paragraph(60, 160, RENT)
    lower = marked(1, text(60, 230, "Interest", font="B")) + paragraph(60, 250, LEASE)
    assert headings(tagged(upper + lower, "H1", "H2")) == ["# Rent", "## Interest"]


def test_clauses_that_are_tagged_as_headings_stay_clauses():
    clauses = [f"11. {LEASE}", "12. No pets are allowed.", "13. Keys are returned on the last day", f"14. {RENT}"]
    page = b"".join(marked(index, paragraph(60, top, clauses[index])) for index, top in enumerate((140, 190, 212, 234)))
    assert headings(tagged(page, *["H1"] * 4)) == []


def test_contents_entries_that_are_tagged_as_headings_stay_entries():
    entries = [f"{title} {'.' * 60} {number}" for number, title in enumerate(["Rent", "Repairs", "Entry"], 2)]
    page = b"".join(marked(index, text(60, 140 + 22 * index, entry, font="B")) for index, entry in enumerate(entries))
    assert "#" not in parse(tagged(page + paragraph(60, 210, LEASE), *["H1"] * 3), "a.pdf").markdown


@pytest.mark.parametrize(
    "damage",
    [
        {"parent": ROOT + 2},
        {"parent": 99},
        {"more_children": b"4 0 R 3 0 R null (x)"},
        {"more_children": b"0 " * 150_000},
    ],
    ids=["own parent", "no parent", "cycle", "huge"],
)
def test_damaged_tags_cost_no_text_and_no_visible_heading(damage):
    page = between_paragraphs(marked(0, text(60, 200, "Repairs", font="B")))
    content = tagged(page, "H3", **damage)
    assert kept(content).markdown == kept(pdf(page)).markdown


def test_bookmarks_name_headings_and_their_levels_also_without_numbers_or_in_a_cycle():
    page = (
        text(60, 140, "4 Rent") + paragraph(60, 160, RENT) + text(60, 230, "Late payment") + paragraph(60, 250, LEASE)
    )
    content = bookmarked([page], (b"RENT", 0, b"/First 5 0 R/Next 4 0 R"), (b"Late payment", 0, b"/First 4 0 R"))
    assert headings(content) == ["# 4 Rent", "## Late payment"]


def test_a_bookmark_counts_only_on_its_own_page_whichever_pages_are_selected():
    title = text(60, 300, "Late payment")
    pages = [title + paragraph(60, 320, words) for words in (LEASE, RENT)]
    content = bookmarked(pages, (b"Late payment", 1, b""))
    assert headings(content) == []
    (alone,) = classify_pdf(io.BytesIO(content), [2]).pages
    assert alone == classify_pdf(io.BytesIO(content)).pages[1]
    assert alone.markdown.startswith("# Late payment")


@pytest.mark.parametrize(
    ("outline", "levels"),
    [
        (["II. Rent", "A. Amount", "1. Index", "a. Base year"], [3, 4, 5, 6]),
        (["3. Rent", "h. Amount", "i. Index", "j. Base year"], [3, 4, 4, 4]),
        (["3. Rent", "a. Amount", "i. Index", "ii. Base year"], [3, 4, 5, 5]),
        (["3. Rent", "3.1 Amount", "Base year", "3.2 Index"], [3, 4, 5, 4]),
    ],
    ids=["customary order", "i is a letter", "i is a numeral", "unnumbered"],
)
def test_the_way_of_counting_gives_the_levels_of_headings_that_look_alike(outline, levels):
    page = b"".join(
        text(60, 140 + 90 * index, title, font="B") + paragraph(60, 162 + 90 * index, LEASE)
        for index, title in enumerate(outline)
    )
    assert headings(pdf(page)) == [f"{'#' * level} {title}" for level, title in zip(levels, outline, strict=True)]


def test_a_centred_title_is_above_the_headings_in_its_type():
    page = text(240, 110, "Lease", font="B") + between_paragraphs(text(60, 200, "Repairs", font="B"))
    assert headings(pdf(page)) == ["### Lease", "#### Repairs"]


def test_numbers_of_one_depth_have_one_level_whatever_their_size():
    outline = [("3.0 Rent", 14), ("3.1 Amount", 11), ("3.2 Index", 12), ("3.3 Interest", 11)]
    page = b"".join(
        text(60, 140 + 90 * index, title, font="B", size=size) + paragraph(60, 162 + 90 * index, LEASE)
        for index, (title, size) in enumerate(outline)
    )
    assert headings(pdf(page)) == ["## 3.0 Rent", "### 3.1 Amount", "### 3.2 Index", "### 3.3 Interest"]


def test_a_coloured_heading_is_above_the_black_ones_in_its_type():
    page = blue(text(60, 110, "Lease", font="B")) + between_paragraphs(text(60, 200, "Repairs", font="B"))
    assert headings(pdf(page)) == ["### Lease", "#### Repairs"]


def test_a_stack_of_bold_labels_is_no_outline():
    labels = lines(60, 200, ["Name", "Department", "Email", "Phone"], font="B", pitch=30)
    assert headings(pdf(paragraph(60, 140, RENT) + labels)) == []


def test_the_end_of_a_sentence_is_no_heading_although_it_spells_a_bookmark():
    sentence = ["The owner and the tenant agree that any dispute is settled by the court of", "Northport"]
    page = lines(60, 140, sentence, font="T") + paragraph(60, 180, LEASE, font="T")
    assert headings(bookmarked([page], (b"Northport", 0, b""))) == []
