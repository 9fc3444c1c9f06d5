"""The Markdown of a PDF is rendered as the text that is printed, whatever signs that has."""

import json
import random

import pytest

from parsegate_local.pdf.geometry import Box
from tests.support.samples import markdown_syntax
from tests.support.samples.drawn_pages import box, line, pdf, shown
from tests.support.samples.local_parsing import parse

PIECES = [piece.strip() for piece in markdown_syntax.PIECES if piece.isascii() and piece.strip()]
CELL = Box(200, 420, 540, 480)


def random_words(generator):
    """The first and the last word are plain, so that the layout is clear."""
    signs = ["".join(generator.choices(PIECES, k=generator.randint(1, 3))) for _ in range(3)]
    return ["Item", *signs, "Due"]


def drawn(generator, left, top, words):
    return line(left, top, *(shown(f"{word} ", font=generator.choice("RRB"), size=9) for word in words))


def random_page(generator):
    """Return the drawing of a paragraph, a list's entry and a table with two lines in a cell, and their texts."""
    paragraph, entry, first, second = (random_words(generator) for _ in range(4))
    drawing = drawn(generator, 60, 200, paragraph) + drawn(generator, 60, 300, ["•", *entry])
    drawing += b"".join(box(60, top, CELL.right - 60, 0.5) for top in (400, CELL.top, CELL.bottom))
    drawing += b"".join(box(left, 400, 0.5, CELL.bottom - 400) for left in (60, CELL.left, CELL.right))
    for left, top, words in [
        (65, 414, ["A"]),
        (205, 414, ["B"]),
        (65, 435, ["C"]),
        (205, 435, first),
        (205, 449, second),
    ]:
        drawing += drawn(generator, left, top, words)
    return drawing, [" ".join(paragraph), " ".join(entry), "A", "B", "C", " ".join(first) + "\n" + " ".join(second)]


@pytest.mark.parametrize("seed", range(2))
def test_generated_text_is_rendered_as_it_is_printed(seed):
    generator = random.Random(seed)
    samples = [random_page(generator) for _ in range(25)]
    parsed = parse(pdf(*(drawing for drawing, _ in samples)), "a.pdf")
    for page, (_, texts) in zip(parsed.pages, samples, strict=True):
        assert markdown_syntax.shown(page.markdown) == texts
        items = json.loads(page.items_json)["items"]
        assert (items[0]["value"], items[-1]["rows"][1][1]) == (texts[0], texts[-1])


@pytest.mark.parametrize("start", ["#", ">", "+", "***", "```", "<div", "[a]: b", "7. #", "7. -", "===", "~~~"])
def test_a_sign_at_the_start_of_a_paragraph_begins_no_other_block(start):
    page = parse(pdf(line(60, 200, shown(f"{start} is the sign."))), "a.pdf").pages[0]
    assert markdown_syntax.shown(page.markdown) == [f"{start.removeprefix('7. ')} is the sign."]
