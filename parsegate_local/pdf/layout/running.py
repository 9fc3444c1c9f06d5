"""Find running headers and footers by their repetition. One page alone cannot tell them from a table or a title."""

import re
from collections import Counter
from collections.abc import Mapping
from itertools import pairwise
from math import ceil
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.lines import Line, bands
from parsegate_local.pdf.layout.paragraphs import ends_sentence

_MAX_SHARE: Final = 0.2
"""Of the page's height. The header block of a controlled document reaches this far."""
_COMPARED_SHARE: Final = 0.3
"""Of the page's height. Lines are compared somewhat further, to see where the repetition ends."""
_MIN_PAGES_SHARE: Final = 1 / 3
"""Of the pages at hand. Left and right pages may differ, and a title page has neither header."""
_MIN_INNER_SHARE: Final = 0.8
"""Of the pages that have the outer rows of a header. A row on fewer is a heading that often begins a page."""
_MIN_CLEARANCE_EM: Final = 0.5
"""Single-spaced lines stand closer, so rows that repeat with less room after them begin the text."""
_MAX_LINE_GAP_EM: Final = 1.2
"""Lines with one and a half times the usual spacing stand closer than this."""
_MAX_VARYING_LINES: Final = 1
"""The title of the current section. More would be the values of a form."""
_PLACE_STEP_PT: Final = 3.0
"""Baselines are compared in steps of this size, because programs round them differently from page to page."""
_NUMBER: Final = re.compile(r"\d{1,5}")

_Key = tuple[int, str]


def find_bodies(pages: Mapping[int, tuple[Box, list[Line]]]) -> dict[int, Box]:
    """Return the part of each page that lies between its running header and footer.

    Args:
        pages: the box and the lines of each page, by its number.
    """
    keys = {
        line: _keys(line, number)
        for number, (page, lines) in pages.items()
        for line in lines
        if _reach(line, page) <= _COMPARED_SHARE
    }
    counts = Counter(
        key for _, lines in pages.values() for key in {key for line in lines for key in keys.get(line, ())}
    )
    min_pages = max(2, ceil(_MIN_PAGES_SHARE * len(pages)))

    repeats = {line: count for line in keys if (count := max(map(counts.__getitem__, keys[line]))) >= min_pages}
    bodies = {}
    for number, (page, lines) in pages.items():
        rows = bands(lines)
        header = _running_lines(rows, page, repeats)
        footer = _running_lines(rows[::-1], page, repeats)
        top = max((line.bottom for line in header), default=page.top)
        bottom = min((line.top for line in footer), default=page.bottom)
        bodies[number] = Box(page.left, top, page.right, bottom)
    return bodies


def _keys(line: Line, page_number: int) -> set[_Key]:
    """Return a line's place with its text, and also with each of its numbers counted from the page's number."""
    text = line.text.replace(" ", "")
    texts = [text]
    for found in _NUMBER.finditer(text):
        texts.append(f"{text[: found.start()]} {int(found[0]) - page_number} {text[found.end() :]}")
    step = int(line.baseline / _PLACE_STEP_PT)
    return {(place, text) for place in (step, step + 1) for text in texts}


def _reach(line: Line, page: Box) -> float:
    """Return how far a line reaches into the page from the nearer end, as a share of the page's height."""
    return min(line.bottom, page.bottom - line.top) / page.height


def _running_lines(rows: list[list[Line]], page: Box, repeats: Mapping[Line, int]) -> list[Line]:
    """Return the lines from the page's edge to the last repeated row that has a clear gap after it.

    There are none if the repetition goes on beyond the margin, as it does on pages that are filled in from a template.

    Args:
        repeats: the number of pages that have each repeated line.
    """
    running: list[Line] = []
    passed: list[Line] = []
    for row, following in pairwise(rows):
        passed += row
        page_count = max(repeats.get(line, 0) for line in row)
        if any(_reach(line, page) > _MAX_SHARE for line in row):
            return [] if page_count else running
        if sum(line not in repeats for line in passed) > _MAX_VARYING_LINES:
            break
        is_as_common = page_count >= _MIN_INNER_SHARE * min(
            (repeats[line] for line in running if line in repeats), default=1
        )
        if is_as_common and _is_clear(row, following) and not _heads_columns(row, following):
            running = list(passed)
    return running


def _heads_columns(row: list[Line], following: list[Line]) -> bool:
    """Whether a row may hold the titles of the columns below it, such as "Covered" and "Not covered"."""
    if following[0].top < row[0].top:
        return False
    titles = {tuple(filter(line.shares_column, row)) for line in following}
    return len(row) > 1 and len(titles - {()}) > 1


def _is_clear(row: list[Line], following: list[Line]) -> bool:
    """Whether a gap parts two rows, and they are not lines of one loosely spaced sentence."""
    gap_em = around(row).gap_down(around(following)) / min(line.size for line in (*row, *following))
    upper, lower = sorted((row[0], following[0]), key=lambda line: line.top)
    is_alike = len(row) == len(following) == 1 and upper.size == lower.size and upper.shares_column(lower)
    runs_on = is_alike and lower.text[0].islower() and not ends_sentence(upper) and gap_em < _MAX_LINE_GAP_EM
    return gap_em >= _MIN_CLEARANCE_EM and not runs_on
