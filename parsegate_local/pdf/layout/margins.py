"""Separate a page's running headers and footers from its text."""

import re
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.lines import Line, bands
from parsegate_local.pdf.writing_systems import is_east_asian

_MARGIN_SHARE: Final = 0.125
"""Of the page's height. Headers and footers lie within a margin of about 3.5 cm."""
_MIN_CLEARANCE_EM: Final = 0.9
"""About an empty line, which sets a header or footer apart from the text."""
_MAX_MARGIN_ROWS: Final = 4
"""More rows without a gap are text that begins high on the page."""
_MAX_FIGURES: Final = 1
"""The page's number. With more numbers standing alone, the rows may be a table."""
_MIN_ORDERED_LINES: Final = 10
"""With fewer lines, the order of drawing has no middle to speak of."""
_EDGE_DRAWN_PARTS: Final = 5
"""A header or footer is drawn within the first or the last fifth of a page's lines."""
_SIZE_TOLERANCE_PT: Final = 0.5
"""Programs round one font size differently by less than this."""
_MAX_INDENT_EM: Final = 7.0
"""Double-spaced text indents its first lines by up to an inch."""
_PITCH_TOLERANCE: Final = 1.15
"""The gaps between the lines of one text vary by less than this factor."""
_FIGURE: Final = re.compile(r"\W*\d[\d.,]*\W*")


def split_margins(lines: list[Line], page: Box, body: Box) -> tuple[list[Line], list[Line], list[Line]]:
    """Return the lines of the header, the body and the footer. Those outside `body` are known to be running."""
    rows = bands(lines)
    margin = _MARGIN_SHARE * page.height
    in_header = _count_set_apart(rows, [around(row).top < margin for row in rows[:_MAX_MARGIN_ROWS]])
    upwards = rows[in_header:][::-1]
    near_foot = [around(row).bottom > page.bottom - margin for row in upwards[:_MAX_MARGIN_ROWS]]
    in_footer = _count_set_apart(upwards, near_foot)
    drawn = sorted(line.first_drawn for line in lines)
    if _is_drawn_amid(rows[:in_header], drawn):
        in_header = 0
    if _is_drawn_amid(upwards[:in_footer], drawn):
        in_footer = 0
    in_header = max(in_header, sum(row[0].middle < body.top for row in rows))
    in_footer = max(in_footer, sum(row[0].middle > body.bottom for row in rows))
    in_footer = min(in_footer, len(rows) - in_header)
    parts = (rows[:in_header], rows[in_header : len(rows) - in_footer], rows[len(rows) - in_footer :])
    header, main, footer = ([line for row in part for line in row] for part in parts)
    return header, main, footer


def possible_column_ends(header: list[Line], body: list[Line], footer: list[Line]) -> list[Line]:
    """Return the lines of a header that may begin a column instead, and those of a footer that may end one."""
    tops = [line for line in header if _may_begin_column(line, body)]
    bottoms = [line for line in footer if _may_end_column(line, body)]
    return [line for line in (*tops, *bottoms) if not _FIGURE.fullmatch(line.text)]


def _may_begin_column(line: Line, body: list[Line]) -> bool:
    """Whether a line is drawn after some of the body, and stands to the right of all that."""
    earlier = [other for other in body if other.first_drawn < line.first_drawn]
    return bool(earlier) and around(earlier).right < line.left


def _may_end_column(line: Line, body: list[Line]) -> bool:
    """Whether a line is drawn within the body, and all the rest of that stands to its right."""
    later = [other for other in body if other.first_drawn > line.first_drawn]
    return 0 < len(later) < len(body) and line.right < around(later).left


def _is_drawn_amid(rows: list[list[Line]], drawn: list[int]) -> bool:
    """Whether texts side by side are drawn far apart, one of them in the middle of the page's: they head columns."""
    lines = [line for row in rows for line in row]
    if len(lines) < 2 or len(drawn) < _MIN_ORDERED_LINES:
        return False
    early = drawn[len(drawn) // _EDGE_DRAWN_PARTS]
    late = drawn[-len(drawn) // _EDGE_DRAWN_PARTS]
    return any(early < line.first_drawn < late and not _FIGURE.fullmatch(line.text) for line in lines)


def _count_set_apart(rows: list[list[Line]], is_in_margin: list[bool]) -> int:
    """Return how many rows, from the edge inwards, come before the first clear gap and look like no table."""
    figures = 0
    for index, is_marginal in enumerate(is_in_margin[: len(rows) - 1]):
        figures += sum(_FIGURE.fullmatch(line.text) is not None for line in rows[index])
        if not is_marginal or figures > _MAX_FIGURES:
            break
        size = min(line.size for line in (*rows[index], *rows[index + 1]))
        if _gap(rows[index], rows[index + 1]) >= _MIN_CLEARANCE_EM * size:
            is_text = _is_double_spaced(rows[index : index + 3]) or _is_typed_alike(rows[: index + 2])
            return 0 if is_text else index + 1
    return 0


def _is_typed_alike(rows: list[list[Line]]) -> bool:
    """Whether rows are single lines in one monospaced type, like a listing with an empty line near the page's edge."""
    lines = [line for row in rows for line in row]
    if len(lines) > len(rows) or any(_FIGURE.fullmatch(line.text) or is_east_asian(line.text[-1]) for line in lines):
        return False
    return all(line.is_monospaced and abs(line.size - lines[0].size) < _SIZE_TOLERANCE_PT for line in lines)


def _gap(first: list[Line], second: list[Line]) -> float:
    return around(first).gap_down(around(second))


def _is_double_spaced(rows: list[list[Line]]) -> bool:
    """Whether the outermost of three rows is just one more line of the text."""
    if len(rows) < 3 or len(rows[0]) > 1:
        return False
    outer = rows[0][0]
    inner = min(rows[1], key=lambda line: line.left)
    is_aligned = abs(outer.left - inner.left) < _MAX_INDENT_EM * outer.size
    is_alike = is_aligned and abs(outer.size - inner.size) < _SIZE_TOLERANCE_PT
    return is_alike and _gap(rows[0], rows[1]) < _PITCH_TOLERANCE * _gap(rows[1], rows[2])
