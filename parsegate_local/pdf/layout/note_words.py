"""Divide the lines of typed notes into words, so that they take their place among those of the page."""

import re

from parsegate_local.pdf.ink.typed_notes import NoteLine
from parsegate_local.pdf.layout.words import ASCENT_EM, DESCENT_EM, Word
from parsegate_local.pdf.style import Font, Style
from parsegate_local.writing.clean_text import clean


def note_texts(lines: list[NoteLine]) -> list[str]:
    """Return the lines as plain texts, for a page on which they can have no place."""
    return [clean(line.text) for line in lines]


def note_words(lines: list[NoteLine], first_order: int) -> list[Word]:
    """Return the words of the lines, which are drawn from `first_order` on."""
    font = Font()
    words: list[Word] = []
    for line in lines:
        text = clean(line.text)
        style = Style(font, line.height)
        baseline = line.bottom - DESCENT_EM * style.size
        letter_width = line.width / len(line.text)
        for found in re.finditer(r"\S+", text):
            word = Word(
                left=line.left + found.start() * letter_width,
                top=baseline - ASCENT_EM * style.size,
                right=line.left + found.end() * letter_width,
                bottom=line.bottom,
                text=found[0],
                baseline=baseline,
                style=style,
                order=first_order + len(words),
                precedes_space=True,
            )
            words.append(word)
    return words
