"""Find the lines of paragraphs, which must not be read across like the rows of a table."""

from collections.abc import Collection, Sequence
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.lines import Line, level_groups, rows_of, strips
from parsegate_local.pdf.tables.phrases import is_long

_MAX_PITCH_EM: Final = 2.1
"""Between the baselines of double-spaced lines."""
_MAX_INDENT_EM: Final = 2.5
_MAX_MISALIGNMENT_EM: Final = 1.0
"""Between the margins of two paragraphs in one column."""
_MIN_FULL_SHARE: Final = 0.8
"""Of the longer of two lines that both wrap."""
_MIN_PARAGRAPH_LINES: Final = 3
"""Two long labels may be equally wide by chance."""
_MIN_RUNNING_SHARE: Final = 0.4
"""Of a paragraph's lines, at least this many begin within a sentence. Labels begin with a capital."""
_MIN_COLUMN_LINES: Final = 5
"""Fewer lines of prose beside other text are a description in a cell."""
_MAX_PAIRED_SHARE: Final = 0.15
"""Of a table's printed lines. In so few, the long titles of neighbouring columns may wrap."""
_MAX_LEADING_EM: Final = 0.3
"""The lines of the next column may be level with the spaces between those of this one."""
_MAX_OPEN_PARAGRAPHS: Final = 12
"""No page has more columns of prose. It bounds the work."""


def find_paragraphs(lines: Sequence[Line]) -> list[list[Line]]:
    """Return each run of full lines in which sentences go on from line to line."""
    runs: list[list[Line]] = []
    recent: list[list[Line]] = []
    for line in sorted(filter(is_long, lines), key=lambda line: line.baseline):
        run = next((run for run in recent if _follows(run[-1], line)), None)
        if run is None:
            run = []
            runs.append(run)
        run.append(line)
        recent = [run, *(other for other in recent if other is not run)][:_MAX_OPEN_PARAGRAPHS]
    return list(filter(_is_paragraph, runs))


def _follows(upper: Line, lower: Line) -> bool:
    is_next = 0 < lower.baseline - upper.baseline < _MAX_PITCH_EM * lower.size
    is_aligned = abs(upper.left - lower.left) < _MAX_INDENT_EM * lower.size
    shorter, longer = sorted((upper.width, lower.width))
    return is_next and is_aligned and shorter > _MIN_FULL_SHARE * longer


def _is_paragraph(run: list[Line]) -> bool:
    return len(run) >= _MIN_PARAGRAPH_LINES and sum(map(_runs_on, run)) >= _MIN_RUNNING_SHARE * len(run)


def _runs_on(line: Line) -> bool:
    return line.text[0].isalpha() and not line.text[0].isupper()


def passing_columns(lines: Collection[Line], paragraphs: Sequence[list[Line]]) -> list[list[Line]]:
    """Return a table's outer columns that are parts of the page's own columns of prose."""
    own = set(lines)
    outside = [line for paragraph in paragraphs for line in paragraph if line not in own]
    columns = strips(lines)
    del columns[1:-1]
    return [column for column in columns if _is_running_text(column) and _has_margins_of(around(column), outside)]


def _is_running_text(column: list[Line]) -> bool:
    rows = rows_of(column)
    return len(rows) > 1 and 2 * sum(is_long(row) and _runs_on(row) for row in rows) >= len(rows)


def _has_margins_of(column: Box, prose: list[Line]) -> bool:
    return any(
        max(abs(line.left - column.left), abs(line.right - column.right)) < _MAX_MISALIGNMENT_EM * line.size
        for line in prose
    )


def has_prose_in_columns(lines: Collection[Line], paragraphs: Sequence[list[Line]]) -> bool:
    """Whether reading these lines across would mix sentences with other text. The paragraphs are the page's."""
    if any(_is_beside(line, other) for line in _passing_lines(lines, paragraphs) for other in lines):
        return True
    long = list(filter(is_long, lines))
    paired = [line for line in filter(_runs_on, long) if any(_is_beside(line, other) for other in long)]
    if len(paired) > _MAX_PAIRED_SHARE * len(level_groups(lines)):
        return True
    prose = set(lines).intersection(line for paragraph in paragraphs for line in paragraph)
    return sum(any(_is_beside(line, other) for other in lines) for line in prose) >= _MIN_COLUMN_LINES


def _is_beside(line: Line, other: Line) -> bool:
    return line.gap_down(other) < _MAX_LEADING_EM * line.size and not line.shares_column(other)


def _passing_lines(lines: Collection[Line], paragraphs: Sequence[list[Line]]) -> set[Line]:
    """Return those of the lines whose paragraph also has others."""
    own = set(lines)
    return own.intersection(line for paragraph in paragraphs if not own.issuperset(paragraph) for line in paragraph)
