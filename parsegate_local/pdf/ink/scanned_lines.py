"""Tell a scanned sheet with lines of text from a photo or a decorated background, without the cost of OCR."""

from collections.abc import Iterator
from itertools import groupby
from statistics import fmean
from typing import Final

from PIL import Image

from parsegate_local.pdf.ink.picture import MIN_CONTRAST, above

_SAMPLE_PX: Final = (50, 50)
"""Enough pixels to find the paper."""
_MIN_PAPER_LEVEL: Final = 150
"""Of 256 grey levels. Scanned paper may be grey or tinted, but is not dark."""
_MIN_PAPER_SHARE: Final = 0.6
"""Of a sheet's area. Even dense print leaves more."""
_INK_CONTRAST: Final = 70
"""In grey levels. Grain, and print that shows through from the back, differ less from the paper."""
_STRIPS: Final = 4
"""In upright strips this narrow, the lines of a crooked scan stay apart."""
_MIN_STROKES: Final = 8
"""A row of pixels through two short words crosses so many. One through the rules of a table crosses fewer."""
_LINE_HEIGHTS_PT: Final = (2.5, 25.0)
"""A dotted rule is lower, and a pattern or a photo higher."""
_MAX_GAP_INK_SHARE: Final = 0.3
"""Of a line's ink. Only rules cross the gaps between lines, whereas the details of a photo fade into each other."""
_MIN_LINES: Final = 3
_END_SHARE: Final = 0.15
"""Of the page's height. Lines that are all so near its top or bottom are a letterhead."""


def has_scanned_lines(backdrop: Image.Image, scale: float) -> bool:
    """Whether a grey picture of a page is mostly light paper, with several lines of text.

    Args:
        scale: pixels to the point.
    """
    counts = backdrop.resize(_SAMPLE_PX, Image.Resampling.NEAREST).histogram()
    paper = max(range(_MIN_PAPER_LEVEL, len(counts)), key=counts.__getitem__)
    if sum(counts[paper - MIN_CONTRAST : paper + MIN_CONTRAST]) < _MIN_PAPER_SHARE * sum(counts):
        return False
    width, height = backdrop.size
    end = _END_SHARE * height
    for index in range(_STRIPS):
        strip = backdrop.crop((width * index // _STRIPS, 0, width * (index + 1) // _STRIPS, height))
        middles = list(_line_middles(above(strip, paper - _INK_CONTRAST), scale))
        if len(middles) >= _MIN_LINES and any(end < middle < height - end for middle in middles):
            return True
    return False


def _line_middles(strip: Image.Image, scale: float) -> Iterator[float]:
    """Yield the middle row of each line of text in a black and white picture."""
    pixels = strip.tobytes()
    rows = [pixels[start : start + strip.width] for start in range(0, len(pixels), strip.width)]
    ink = [row.count(0) for row in rows]
    is_busy = [row.count(b"\x00\xff") >= _MIN_STROKES for row in rows]
    lowest, highest = _LINE_HEIGHTS_PT
    for is_line, group in groupby(range(len(rows)), key=is_busy.__getitem__):
        line = list(group)
        if is_line and lowest * scale <= len(line) <= highest * scale and _stands_free(line, ink):
            yield fmean(line)


def _stands_free(line: list[int], ink: list[int]) -> bool:
    """Whether some rows have paper close above and below them. `ink` has the dark pixels of each row."""
    upper = ink[max(line[0] - len(line), 0) : line[0]]
    lower = ink[line[-1] + 1 : line[-1] + 1 + len(line)]
    gap_ink = max(min(upper, default=0), min(lower, default=0))
    return gap_ink <= _MAX_GAP_INK_SHARE * fmean(ink[row] for row in line)
