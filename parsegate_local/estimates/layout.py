"""A rough typesetter that turns visible text, page breaks and image heights into a page count."""

import math
import re
from dataclasses import dataclass
from typing import Final

from domain.job.documents import PageCount
from domain.job.page_ranges import PROVIDER_MAX_PAGES

FONT_PT: Final = 11.0
CHARACTER_EM: Final = 0.5
LINE_EM: Final = 1.3
MAX_PAGE_CHARACTERS: Final = 3000
"""However small the type, no more characters are assumed to fit on a page."""
EXTRA_HEADROOM: Final = 3
"""Pages of headroom on top of the proportional part: short documents are off by the largest factor."""

_WIDE: Final = re.compile(
    "[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe4f\uff00-\uff60\U0001f300-\U0003ffff]"
)
"""Chinese, Japanese and Korean characters and emoji, which are twice as wide as Latin letters."""


@dataclass
class Layout:
    """Collects a document's content in reading order. Lengths are in points.

    Args:
        width, height: the text area of a page; the default lies between A4 and US Letter.
        paragraph_gap: the space after each paragraph.
        font, line_spacing: apply to the text that follows.
        same_row: the text that follows is in a table cell after the row's first, so it starts no new line.
        declared_pages: the page count stated in the file, used as a lower bound.
        unsized_pictures: images of unknown size, which only add headroom.
    """

    width: float = 450.0
    height: float = 660.0
    paragraph_gap: float = 6.0
    font: float = FONT_PT
    line_spacing: float = 1.0
    same_row: bool = False
    declared_pages: int = 0
    unsized_pictures: int = 0
    _pages: int = 0
    _filled: float = 0.0
    _used: float = 0.0
    _line_width: float = 0.0
    _largest_font: float = 0.0
    _characters: int = 0

    def text(self, text: str) -> None:
        """Add visible text to the current paragraph."""
        columns = len(text) if text.isascii() else len(text) + _WIDE.subn("", text)[1]
        self._characters += len(text)
        self._line_width += columns * CHARACTER_EM * self.font
        self._largest_font = max(self._largest_font, self.font)

    def end_line(self) -> None:
        """End a line, even an empty one."""
        lines = self._line_width / self.width
        lines = lines * 1.5 if self.same_row else max(1, math.ceil(lines))
        self._used += lines * (self._largest_font or self.font) * LINE_EM * self.line_spacing
        self._line_width = self._largest_font = 0.0

    def end_paragraph(self, *, keep_empty: bool = True) -> None:
        """End a paragraph. Word processors show empty ones; browsers don't."""
        if self._line_width or keep_empty:
            self.end_line()
            self._used += 0 if self.same_row else self.paragraph_gap

    def picture(self, height: float) -> None:
        """Add a picture by its height on the page. It is never split across pages."""
        if self.same_row:
            return
        height = min(height, self.height)
        if self._used % self.height + height > self.height:
            self.start_page()
        self._used += height

    def page_break(self) -> None:
        """End the current page, even an empty one."""
        self.end_paragraph(keep_empty=False)
        self._pages += max(1, math.ceil(self._used / self.height))
        self._filled += self._used / self.height
        self._used = 0.0

    def start_page(self) -> None:
        """Continue at the top of a page, as a chapter does."""
        if self._used or self._line_width:
            self.page_break()

    def estimate(self, kind: str, *, scale: float = 1.0) -> PageCount:
        """Return the estimate, with at least as many pages again as headroom.

        Args:
            scale: multiplies the filled space, if only part of the document was read or its paper is small.
        """
        self.start_page()
        pages = max(1, self._pages, math.ceil(scale * max(self._filled, self._characters / MAX_PAGE_CHARACTERS)))
        if self.declared_pages <= PROVIDER_MAX_PAGES:
            pages = max(pages, self.declared_pages)
        return PageCount(pages, guessed=True, kind=kind, headroom=pages + EXTRA_HEADROOM + self.unsized_pictures)


def slide_count(slides: int) -> PageCount:
    """One page per slide. The extra page lets a complete result end below its limit."""
    return PageCount(max(1, slides), guessed=True, kind="office", headroom=1)


def parse_number(text: str | None, default: float, *, minimum: float = 0.0, maximum: float = 1e9) -> float:
    """Parse a number from a file, or return `default` if it is missing, malformed or out of range."""
    try:
        value = float(text or "")
    except ValueError:
        return default
    return value if minimum <= value <= maximum else default
