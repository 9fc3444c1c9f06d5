"""Find the title of a slide or a cover, which has little text to stand out from, or repeats like a running header."""

import re
from typing import Final

from parsegate_local.pdf.layout.headings.numbers import Numbering
from parsegate_local.pdf.layout.headings.page import CutPage
from parsegate_local.pdf.layout.headings.pieces import Piece
from parsegate_local.pdf.layout.headings.rules import MIN_SIZE_RATIO, may_be_title
from parsegate_local.pdf.layout.markers import is_bullet
from parsegate_local.pdf.layout.paragraphs import list_marker

_MIN_TITLE_PT: Final = 15.5
"""Text is seldom set in 16 points. Half a point allows for rounding."""
_MIN_BOLD_TITLE_PT: Final = 13.5
"""A smaller bold line may be a signature or a remark that did not fit on the page before."""
_MIN_SHARED_TITLE_PT: Final = 19.5
"""A letterhead, or the running header of a wide report, is often set in 14 to 18 points."""
_MAX_COVER_LINES: Final = 6
"""Beside its title, a cover has a subtitle, an author, a date and a footer."""
_NO_TITLE: Final = re.compile(r'\.["”’]?$|://|www\.|\w@\w', re.I)
"""A sentence or an address."""


def find_title(page: CutPage) -> Piece | None:
    """Return the piece that is clearly the largest of a slide, or of a page with hardly any other text."""
    title = max(page.pieces, key=lambda piece: piece.lines[0].size, default=None)
    if title is None or not _is_set_as_title(title) or not may_be_title(title):
        return None
    if title.is_remark or _NO_TITLE.search(title.text):
        return None
    first = title.lines[0]
    others = [line for part in page.row if part is not title for line in part.lines if not line.text.isdecimal()]
    if any(first.size < MIN_SIZE_RATIO * line.size for line in others):
        return None
    if first.middle < page.body.top:
        return title if first.size >= _MIN_SHARED_TITLE_PT and _is_slide(page) else None
    is_alone = len(others) <= _MAX_COVER_LINES
    return title if is_alone and not title.is_heading else None


def _is_set_as_title(piece: Piece) -> bool:
    """Whether its type is large, or it is a bold name of a division such as "Annex B"."""
    line = piece.lines[0]
    if not line.is_bold:
        return line.size >= _MIN_TITLE_PT
    return line.size >= _MIN_BOLD_TITLE_PT or piece.numbering == Numbering.ROMAN


def _is_slide(page: CutPage) -> bool:
    """Whether a page is wide, or has only bullets. On any other, large type that repeats is a letterhead."""
    if page.box.width > page.box.height:
        return True
    starts = [piece.block.lines[0] for piece in page.pieces if page.body.holds(piece.lines[0])]
    return bool(starts) and all(is_bullet(list_marker(line)) for line in starts)
