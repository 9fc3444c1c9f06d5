"""Gives a page the warning that a large picture was not read. Lengths are in points.

Pictures in headers, footers, backgrounds and the templates of slides do not count, like a PDF's letterhead.
"""

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Final
from xml.etree.ElementTree import Element

from domain.job.documents import ParsedPage
from domain.result.page_warnings import PICTURE_SLIDE_WARNING, PICTURE_WARNING

MIN_LARGE_SHARE: Final = 0.1
"""Of the page's area, as in a PDF."""
TWIPS_PER_POINT: Final = 20

_A4_AREA: Final = 595 * 842
_MAX_DIGITS: Final = 20
"""A longer number could overflow a float."""
_LENGTH: Final = re.compile(r"\s*([0-9]{0,9}\.?[0-9]+)(pt|in|cm|mm|pc|px)")
_POINTS: Final = {"pt": 1, "in": 72, "cm": 72 / 2.54, "mm": 72 / 25.4, "pc": 12, "px": 0.75}


def is_large_in_text(areas: Iterable[float]) -> bool:
    """Whether any picture of a text document is large. Which of them share a page is not known."""
    return any(area >= MIN_LARGE_SHARE * _A4_AREA for area in areas)


def is_large_on_slide(areas: Iterable[float], slide_area: float) -> bool:
    """Whether pictures fill much of a slide, alone or together. The areas may have any one unit."""
    return slide_area > 0 and sum(areas) >= MIN_LARGE_SHARE * slide_area


def with_picture_warning(page: ParsedPage, *, has_large_picture: bool) -> ParsedPage:
    """Return a page with the warning, if it applies. A page with only pictures has its own error or warning."""
    if not has_large_picture or not page.success or page.warnings:
        return page
    return replace(page, warnings=(PICTURE_WARNING,))


def picture_slide(number: int) -> ParsedPage:
    """Return the page of a slide that has only pictures. It is no failure, because no retry would read it."""
    return ParsedPage(number, warnings=(PICTURE_SLIDE_WARNING,))


def area_of_lengths(width: str, height: str) -> float:
    """Return the area of two lengths such as "2.5cm", or 0 if one has no known unit."""
    return _points(width) * _points(height)


def extent_emu(extent: Element) -> tuple[int, int]:
    """Return the width and height of a DrawingML element in EMU, or zeros if they are malformed."""
    try:
        return int(extent.get("cx", "")[:_MAX_DIGITS]), int(extent.get("cy", "")[:_MAX_DIGITS])
    except ValueError:
        return 0, 0


def _points(text: str) -> float:
    length = _LENGTH.match(text)
    return float(length[1]) * _POINTS[length[2]] if length else 0
