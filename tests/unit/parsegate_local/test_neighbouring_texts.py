"""Page numbers, bullets and labels stay out of the text beside them, and a name that wraps stays whole."""

import pytest

from tests.support.samples.drawn_pages import LEASE, RENT, kept, line, lines, paragraph, pdf, shown, text
from tests.support.samples.local_parsing import parse

BODY = paragraph(60, 140, LEASE) + paragraph(60, 200, RENT)
NOTICE = "The rules of the house are published at https://www.example.org/house/"
NOTICE_RIGHT = 379.6
"""Where it ends, in 10 points."""
FULL_ITEM = "Paint the stairs and the doors of every flat before the first tenants move into the"


def markdown_of(*drawings):
    return kept(pdf(BODY + b"".join(drawings))).markdown


def footer(left, *texts):
    return lines(left, 750, texts, size=10, pitch=12)


@pytest.mark.parametrize("number", [["Page 10 of", "58"], ["Page 10 of 58"], ["Seite 3"], ["10"], ["3 / 9"]])
@pytest.mark.parametrize("is_drawn_first", [False, True])
def test_a_page_number_stays_out_of_a_footer_that_wraps_beside_it(number, is_drawn_first):
    drawings = [footer(60, NOTICE, "rules#pets."), footer(NOTICE_RIGHT + 6, *number)]
    if is_drawn_first:
        drawings.reverse()
    assert markdown_of(*drawings).endswith(f"/house/rules#pets.\n\n{' '.join(number)}")


def test_an_unsure_line_end_beside_a_page_number_is_not_paid_for():
    markdown = markdown_of(footer(60, NOTICE, "and in the hall."), footer(NOTICE_RIGHT + 6, "Page 10"))
    assert markdown.endswith("/house/ and in the hall.\n\nPage 10")


def test_a_number_within_the_sentence_of_a_footer_stays_there():
    texts = ["The rules of the house are printed in full on Page 10 of", "the yearly report."]
    assert markdown_of(footer(60, *texts)).endswith(" ".join(texts))


def item(top, words, *, marker="•", left=66, font="R"):
    return text(left, top, marker, font=font) + text(left + 18, top, words)


@pytest.mark.parametrize("figure", ["$500,000", "25%", "2030", "5 m"])
def test_the_letter_o_is_a_bullet_before_a_figure(figure):
    markdown = markdown_of(item(260, "Cover for the roof"), item(274, figure, marker="o", left=84, font="M"))
    assert markdown.replace("\\", "").endswith(f"- Cover for the roof\n  - {figure}")


def test_several_figures_with_the_letter_o_are_a_list():
    figures = [item(260 + 14 * row, f"{row}00", marker="o", left=84, font="M") for row in (1, 2, 3)]
    content = pdf(BODY + item(260, "Cover for the roof") + b"".join(figures))
    assert parse(content, "a.pdf").markdown.endswith("roof\n  - 100\n  - 200\n  - 300")


def test_the_word_o_before_a_figure_is_no_bullet():
    sentence = text(60, 260, "El inquilino paga cada mes una renta de 400") + text(60, 274, "o 500.")
    assert markdown_of(sentence).endswith("400 o 500.")


@pytest.mark.parametrize(
    ("left", "label"),
    [
        (60, shown("Later:", font="B")),
        (66, shown("Later:", font="B")),
        (60, shown("Later:")),
        (60, shown("Later this year", font="B")),
        (60, shown("Later: ", font="B") + shown("We will see to the garden")),
    ],
    ids=["bold", "under the bullet", "plain", "without a colon", "before its text"],
)
def test_a_label_does_not_join_the_full_item_above_it(left, label):
    markdown = markdown_of(item(260, f"{FULL_ITEM} house"), line(left, 274, label), item(288, "Mow the lawn"))
    assert f"- {FULL_ITEM} house\n\n" in markdown


@pytest.mark.parametrize(
    ("marker", "left", "rest"),
    [
        ("•", 84, shown("North Wing:", font="B")),
        ("•", 60, shown("North Wing of the house.")),
        ("•", 66, shown("North Wing ", font="B") + shown("of the house.")),
        ("(a)", 60, shown("North Wing as follows:")),
    ],
    ids=["hanging", "at the margin", "bold name", "clause"],
)
def test_an_item_that_wraps_before_a_capital_stays_whole(marker, left, rest):
    markdown = markdown_of(item(260, FULL_ITEM, marker=marker), line(left, 274, rest))
    assert "into the North Wing" in markdown.replace("*", "")


@pytest.mark.parametrize(
    ("end", "start", "expected"),
    [
        (shown("total_"), "amount_due", "total_amount_due"),
        (shown("RENT_"), "2030", "RENT_2030"),
        (shown("class_ "), "and", "class_\nand"),
        (shown("class_", font="M"), "and", "class_\nand"),
        (shown("_not here_"), "and", "here_\nand"),
        (shown("of___"), "and", "of___\nand"),
    ],
    ids=["name", "digits", "space", "other font", "emphasis", "blank"],
)
def test_only_a_name_goes_on_after_an_underscore(end, start, expected):
    first = line(60, 260, shown("The sum that is still open at the end of each month stands in the column "), end)
    assert expected in kept(pdf(BODY + first + text(60, 274, f"{start} of the sheet."))).text
