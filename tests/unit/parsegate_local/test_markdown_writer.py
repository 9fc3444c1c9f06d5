"""Text that is written as Markdown is rendered as the same text."""

import random

import pytest
from markdown_it import MarkdownIt

from parsegate_local import markdown_writer as writer
from parsegate_local.inline_marks import Marks

RENDERER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
PIECES = [
    *"*_`~\\<>[]()!&#|-+=:.;\"$€、", *"    \t\n", "**", "__", "~~", "```", "---", "a", "word", "é", "漢",
    "<b>", "</p>", "<br>", "<div", "<!--", "<1@a.bc>", "<http://a.bc>", "&amp;", "&#35;", "[a](b)", "[a]: b",
    "7", "1.", "2) ", "- ", "# ",
]  # fmt: skip
OWN_TAGS = {"<br>": "\n", "<sup>": "", "</sup>": "", "<sub>": "", "</sub>": ""}


def random_text(generator, pieces=6):
    return "".join(generator.choices(PIECES, k=generator.randint(1, pieces)))


def random_runs(generator):
    """Return a text with marks, links and code, and the same text without them."""
    marked = plain = ""
    for _ in range(generator.randint(1, 4)):
        text = piece = random_text(generator)
        kind = generator.random()
        if kind < 0.1:
            text = "x" + " ".join(text.split())
            piece = writer.link(text, "https://a.bc/(d)") if kind < 0.05 else " " + writer.code(text)
            text = text if kind < 0.05 else " " + text
        script = generator.choice(["", "", "", "", "sup", "sub"])
        marks = Marks(script, is_bold=generator.random() < 0.3, is_italic=generator.random() < 0.3)
        marked += marks.wrap(piece)
        plain += text
    return marked, plain


def shown(markdown):
    """Return the text of each paragraph, heading and cell. Code blocks and HTML blocks are left out."""
    return ["".join(map(shown_token, token.children)) for token in RENDERER.parse(markdown) if token.type == "inline"]


def shown_token(token):
    if token.type == "html_inline":
        return OWN_TAGS.get(token.content, "")
    if token.type in {"softbreak", "hardbreak"}:
        return "\n"
    return "" if token.type == "image" else token.content


def lines(text):
    return [line.strip() for line in text.split("\n") if line.strip()]


@pytest.mark.parametrize("seed", range(3))
def test_generated_text_is_rendered_as_it_was_written(seed):
    generator = random.Random(seed)
    for _ in range(500):
        marked, plain = random_runs(generator)
        assert lines("\n".join(shown(writer.paragraph(marked)))) == lines(plain), ascii(marked)
        assert "".join(shown(writer.heading(marked, 2))).split() == plain.split(), ascii(marked)
        assert shown(writer.table([[marked, "b"], ["c", marked]])) == [plain.strip(), "b", "c", plain.strip()]
        assert RENDERER.parse(writer.code_block(plain))[0].content == plain + "\n"


@pytest.mark.parametrize(
    "text",
    [
        "snake_case and first_name@example.com",
        "5 * 3 < 20 > 4, x<y",
        "Price*, tax* and a 5* hotel",
        r"C:\Users\ann",
        "R&D; AT&T",
        "[1] (see above), ~5 or ~6",
        "Name: ______ Date: ______",
        "#1 in 2026. -5 or +3 | it`s $4",
    ],
)
def test_signs_that_are_not_markup_are_not_escaped(text):
    assert writer.paragraph(text) == text


@pytest.mark.parametrize(
    ("before", "bold", "after", "expected"),
    [
        ("", "1.\tTerm\t", "runs", "**1.\tTerm**\truns"),
        ("", "Note:", "text", "**Note**:text"),
        ("un", "believ", "able", "un**believ**able"),
        ("", "two\nlines", "", "**two**\n**lines**"),
        ("a", "-", "b", "a-b"),
    ],
)
def test_stars_go_where_a_renderer_recognizes_them(before, bold, after, expected):
    assert writer.paragraph(before + Marks(is_bold=True).wrap(bold) + after) == expected
