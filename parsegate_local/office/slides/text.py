"""Writes into a slide's paragraphs what anydoc would miss: the signs of symbol fonts, ticks and list numbers."""

from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.drawing_text import decode_runs
from parsegate_local.office.graphics.elements import whole_number
from parsegate_local.office.markdown import number_mark
from parsegate_local.office.package import child, descendants, local_name
from parsegate_local.office.slides.layout import has_text
from parsegate_local.writing.symbol_fonts import tick

_LEVELS: Final = {str(level): level for level in range(9)}
_BULLETS: Final = frozenset({"buChar", "buNone", "buAutoNum", "buBlip"})
_BULLET_FONTS: Final = frozenset({"buFont", "buFontTx"})
_WRITTEN_NUMERALS: Final = ("arabicP", "arabicDb", "alpha", "roman")
"""How the names of the numberings begin that anydoc writes. It counts all others as 1, 2, 3."""
_MAX_START: Final = 32_767


def rewrite_paragraphs(body: Element, styles: Sequence[Element | None]) -> None:
    """Rewrite the text of one shape or cell, in place.

    Args:
        styles: the list styles that it inherits, the nearest first.
    """
    counter = _ListCounter()
    for paragraph in filter(has_text, descendants(body, "p")):
        own = child(paragraph, "pPr")
        level = 0 if own is None else _LEVELS.get(own.get("lvl", ""), 0)
        holders = [own, *(child(style, f"lvl{level + 1}pPr") for style in styles)]
        settings = [setting for holder in holders if holder is not None for setting in holder]
        decode_runs(paragraph, [found for found in settings if local_name(found) == "defRPr"])

        bullet = next((found for found in settings if local_name(found) in _BULLETS), Element("buNone"))
        font = next((found.get("typeface", "") for found in settings if local_name(found) in _BULLET_FONTS), "")
        if number := counter.count(level, bullet):
            _prepend_run(paragraph, number_mark(number))
            if not bullet.get("type", "arabicPeriod").startswith(_WRITTEN_NUMERALS):
                note_caveat(Caveat.UNKNOWN_NUMBER_FORMAT, "Some lists have 1, 2, 3 in place of their own numerals.")
        elif sign := tick(font, bullet.get("char", "")):  # anydoc drops all bullets
            text = descendants(paragraph, "t")[0]
            text.text = f"{sign} {text.text or ''}"


class _ListCounter:
    """Counts as PowerPoint does. A list ends at any text further out, and at text with another bullet on its level."""

    def __init__(self) -> None:
        self._schemes: dict[int, tuple[str, int]] = {}
        self._numbers: dict[int, int] = {}

    def count(self, level: int, bullet: Element) -> int | None:
        """Return the number of the next paragraph with text, or None if it has none."""
        previous = self._schemes.get(level)
        self._schemes = {outer: scheme for outer, scheme in self._schemes.items() if outer < level}
        if local_name(bullet) != "buAutoNum":
            return None
        start = min(max(1, whole_number(bullet.get("startAt"))), _MAX_START)
        self._schemes[level] = bullet.get("type", ""), start
        if self._schemes[level] == previous:
            self._numbers[level] += 1
        else:
            self._numbers[level] = start
        return self._numbers[level]


def _prepend_run(paragraph: Element, text: str) -> None:
    prefix = paragraph.tag.removesuffix("p")
    run = Element(f"{prefix}r")
    SubElement(run, f"{prefix}t").text = text
    paragraph.insert(0, run)
