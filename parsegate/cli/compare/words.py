"""Splits a rendered result into the words, numbers and signs that a reader sees, without its Markdown style."""

import re
import unicodedata
from dataclasses import dataclass
from html.parser import HTMLParser
from itertools import groupby
from typing import Final

_RAISED: Final = "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻"
_LOWERED: Final = "₀₁₂₃₄₅₆₇₈₉₊₋"
_ON_THE_LINE: Final = str.maketrans(_RAISED + _LOWERED, "0123456789+-" * 2)
_LATEX_SCRIPT: Final = re.compile(r"\$(?:\{\})?([\^_])\{?([\w,*+-]{1,20})\}?\$")
"""The provider sometimes writes a footnote's number as ``$^{2}$``."""
_WORD: Final = re.compile(
    r"(\s*)([+−-](?<![^\s(][+−-])\d+(?:[.,:/]\d+)*|\d+(?:[.,:/]\d+)*|[\u2e80-\u9fff]|[^\W\d_\u2e80-\u9fff]+|\S)"
)
_SAME_SIGNS: Final = str.maketrans({"‘": "'", "’": "'", "“": '"', "”": '"', "…": "...", "\u00ad": None})
"""The provider straightens quotes, which changes no meaning. Dashes differ in meaning, and are compared."""
_BULLETS: Final = frozenset("•◦▪■●○‣")
_PARAGRAPHS: Final = frozenset(
    {"p", "div", "li", "tr", "pre", "blockquote", "dt", "dd", "caption", "figcaption", "hr"}
    | {f"h{level}" for level in range(1, 7)}
)
_STRUCK: Final = frozenset({"s", "del", "strike"})


@dataclass(frozen=True, slots=True)
class Word:
    """A word, a number or a sign.

    Args:
        script: "sup", "sub" or empty.
        gap: what comes before it: nothing, a space, or a line feed for a new paragraph.
    """

    text: str
    script: str = ""
    is_struck: bool = False
    gap: str = ""

    @property
    def key(self) -> tuple[str, str, bool]:
        """What must be equal for two words to mean the same."""
        return self.text, self.script, self.is_struck


def read_words(html: str) -> list[Word]:
    """Return the words of sanitized HTML, in reading order."""
    reader = _Reader()
    reader.feed(html)
    reader.close()
    words: list[Word] = []
    gap = ""
    for (script, is_struck), pieces in groupby(reader.pieces, lambda piece: piece[1:]):
        text = "".join(piece[0] for piece in pieces)
        for space, content in _WORD.findall(text):
            gap = _wider(gap, space)
            if content not in _BULLETS or (words and gap != "\n"):
                words.append(Word(content, script, is_struck, gap if words else ""))
                gap = ""
        gap = _wider(gap, text[len(text.rstrip()) :])
    return words


def _wider(gap: str, space: str) -> str:
    if "\n" in gap + space:
        return "\n"
    return " " if gap or space else ""


class _Reader(HTMLParser):
    """Collects pieces of text, each with its script and whether it is struck out."""

    def __init__(self) -> None:
        super().__init__()
        self.pieces: list[tuple[str, str, bool]] = []
        self._scripts = [""]
        self._struck_depth = 0

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self._separate(tag)
        attributes = dict(attrs)
        if tag in {"sup", "sub"}:
            self._scripts.append(tag)
        elif tag in _STRUCK:
            self._struck_depth += 1
        elif tag == "li" and attributes.get("value"):
            self._add(f"{attributes['value']}. ")
        elif tag == "img":
            self.handle_data(f" {attributes.get('alt') or ''} ")

    def handle_endtag(self, tag: str) -> None:
        self._separate(tag)
        if tag in {"sup", "sub"} and len(self._scripts) > 1:
            self._scripts.pop()
        elif tag in _STRUCK:
            self._struck_depth -= 1

    def handle_data(self, data: str) -> None:
        text = unicodedata.normalize("NFC", re.sub(r"\s+", " ", data)).translate(_SAME_SIGNS)
        position = 0
        for formula in _LATEX_SCRIPT.finditer(text):
            self._add_characters(text[position : formula.start()])
            self._add(formula[2], "sup" if formula[1] == "^" else "sub")
            position = formula.end()
        self._add_characters(text[position:])

    def _add_characters(self, text: str) -> None:
        for script, characters in groupby(text, _script_of):
            self._add("".join(characters).translate(_ON_THE_LINE), script)

    def _separate(self, tag: str) -> None:
        if tag in _PARAGRAPHS:
            self._add("\n")
        elif tag in {"br", "td", "th"}:
            self._add(" ")

    def _add(self, text: str, script: str = "") -> None:
        self.pieces.append((text, script or self._scripts[-1], self._struck_depth > 0))


def _script_of(character: str) -> str:
    if character in _RAISED:
        return "sup"
    return "sub" if character in _LOWERED else ""
