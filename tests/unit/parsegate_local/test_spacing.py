"""Spaces and line ends are confirmed by a second source, and lists keep their printed numbers."""

import pytest
from markdown_it import MarkdownIt

from tests.support.samples.drawn_pages import LEASE, kept, line, lines, paragraph, pdf, reasons, shown, text
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import parse

SENTENCE = "Please water the young trees every evening until the end of the dry season."


def test_text_that_is_slanted_by_its_matrix_keeps_its_spaces():
    drawing = b"BT /T 12 Tf 1 0 .25 1 60 600 Tm (%b) Tj ET" % SENTENCE.encode()
    assert kept(pdf(drawing)).text == SENTENCE


def test_a_clause_number_that_fills_its_tab_stop_is_not_glued_to_its_text():
    drawing = text(60, 200, "2.1", font="T", size=12) + text(76.5, 200, "Keys are returned.", font="T", size=12)
    assert kept(pdf(drawing)).text == "2.1 Keys are returned."


@pytest.mark.parametrize("pieces", [b"(It is signed) -120 (Okonkwo)", b"(It is signed by Oko ) 278 (nkwo)"])
def test_a_gap_that_the_sources_read_differently_is_paid_for_and_warned_of(pieces):
    content = pdf(b"BT /R 11 Tf 60 600 Td [%b] TJ ET" % pieces)
    assert reasons(content) == ["layout"]
    assert len(parse(content, "a.pdf").warnings) == 1


@pytest.mark.parametrize(("end", "expected"), [("is -", "is -3 degrees"), ("is - ", "is - 3 degrees")])
def test_the_space_characters_at_line_ends_tell_a_minus_from_a_dash(end, expected):
    texts = [
        "The fig survives a short frost, but the lemon tree of our ",
        f"walled garden must come indoors before the night {end}",
    ]
    assert expected in kept(pdf(lines(60, 200, [*texts, "3 degrees cold."]))).markdown


def test_a_hyphen_is_dropped_between_two_words_if_the_page_is_hyphenated():
    texts = ["The tenant pays for the yearly inspec-", "tion, because he has a regular in-", "come of his own."]
    assert "inspection, because he has a regular income" in kept(pdf(lines(60, 200, texts))).markdown


def test_hyphens_that_are_drawn_apart_are_dropped_without_a_word_list():
    first = text(60, 200, "Grupa polsko-niemiecka spoty", font="M", size=10) + text(228, 200, "-", font="M", size=10)
    second = text(60, 212, "ka sie w starej szkole ponie", font="M", size=10) + text(228, 212, "-", font="M", size=10)
    page = kept(pdf(first + second + text(60, 224, "dzialek rano.", font="M", size=10)))
    assert page.markdown == "Grupa polsko-niemiecka spotyka sie w starej szkole poniedzialek rano."


def test_a_hyphen_after_what_may_be_a_prefix_or_a_syllable_is_paid_for():
    texts = ["El club se junta el primer lunes del mes en la anti-", "gua escuela de los socios y las familias."]
    assert reasons(pdf(lines(60, 200, texts))) == ["layout"]


def test_a_hyphen_that_suits_the_words_but_is_drawn_like_an_added_one_is_paid_for():
    texts = ["The well-known tenant of the house is Okon", "kwo, and the owner of the garden is Mac"]
    drawing = b"".join(
        text(60, top, words, font="M", size=10) + text(60 + 6 * len(words), top, "-", font="M", size=10)
        for top, words in zip((200, 212), texts, strict=True)
    )
    assert reasons(pdf(drawing + text(60, 224, "Donald of the same town.", font="M", size=10))) == ["layout"]


def test_a_number_beside_the_last_line_of_its_clause_is_paid_for():
    clause = lines(
        90, 300, ["A plot that has not been worked for a whole season is offered to others after", "30 days."]
    )
    assert reasons(pdf(paragraph(60, 200, LEASE) + clause + text(60, 314, "2"))) == ["layout"]


def test_a_dash_that_wraps_to_the_start_of_a_line_is_no_bullet():
    texts = ["The path is slippery after rain", "– please wear suitable shoes, and keep to the left of the", "pond."]
    assert kept(pdf(lines(60, 200, texts))).markdown.replace("\n", " ") == " ".join(texts)


def rendered_numbers(markdown):
    """The numbers that a reader of the rendered Markdown sees, in order."""
    counters = []
    numbers = []
    for token in MarkdownIt().parse(markdown):
        if token.type == "ordered_list_open":
            counters.append(int(token.attrs.get("start", 1)))
        elif token.type == "ordered_list_close":
            counters.pop()
        elif token.type == "list_item_open":
            numbers.append(counters[-1])
            counters[-1] += 1
        elif token.type == "inline" and token.children[0].content[:1].isdecimal():
            numbers.append(int(token.children[0].content.partition(".")[0]))
    return numbers


@pytest.mark.parametrize(
    "items",
    [
        [(0, 5), (0, 7), (0, 17), (0, 18)],
        [(0, 16), (1, 1), (1, 2), (0, 17)],
        [(0, 1), (1, 4), (1, 5), (0, 2), (0, 1)],
        [(1, 4), (1, 5), (0, 17)],
    ],
    ids=["gaps", "nested", "restart", "begun on the page before"],
)
def test_a_list_is_rendered_with_its_printed_numbers(items):
    drawing = b"".join(
        text(60 + 30 * level, 200 + 14 * row, f"{number}.") + text(90 + 30 * level, 200 + 14 * row, "Check the roof.")
        for row, (level, number) in enumerate(items)
    )
    assert rendered_numbers(kept(pdf(drawing)).markdown) == [number for _, number in items]


def test_hyphens_that_are_another_character_than_the_authors_were_added_by_the_program():
    font = b"/Subtype/Type1/BaseFont/Helvetica/Encoding<</Differences[126/hyphen]>>/ToUnicode 3 0 R"
    mapping = stream(b"", b"1 begincodespacerange <00> <ff> endcodespacerange 1 beginbfchar <7e> <2010> endbfchar")
    texts = ["Klub ogrodniczy spotyka sie w pierwszy po~", "niedzialek, a ubezpieczenie obej~", "muje pozar."]
    in_pieces = line(60, 260, *map(shown, ["Czar", "no", "-", "biale fotografie."]))
    content = pdf(lines(60, 200, texts, font="X") + in_pieces, font=font, objects=[mapping])
    assert "poniedzialek, a ubezpieczenie obejmuje" in kept(content).text
