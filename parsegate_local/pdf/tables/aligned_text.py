"""Write phrases as lines of text in which what is in one column on the page is in one column too."""

import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Collection
from dataclasses import dataclass
from itertools import pairwise
from statistics import median
from typing import Final

from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.lines import Line, level_groups
from parsegate_local.pdf.tables.phrases import cells_of, is_amount

_MIN_GAP_COLUMNS: Final = 2
"""One space is within a phrase."""
_MAX_STEP_COLUMNS: Final = 4
"""An empty stretch of the page takes no more, however wide it is."""
_MIN_EMPTY_LINE_RATIO: Final = 1.35
"""Rows that are this many times further apart than the lines of a cell get an empty line between them."""
_MIN_PITCH_EM: Final = 1.1
"""Closer lines are in different columns."""


@dataclass(slots=True, eq=False)
class AlignedText(Table):
    """A table whose cells are not known. Each row is one printed line, and has a cell for each of its phrases."""

    @classmethod
    def of(cls, lines: Collection[Line]) -> AlignedText:
        box = around(lines)
        rows = [[[phrase] for phrase in row] for row in level_groups(cells_of(lines))]
        return cls(box.left, box.top, box.right, box.bottom, rows)

    def write(self, text_of: Callable[[Line], str]) -> str:
        """Return the text. `text_of` gives that of one phrase."""
        rows = [[phrase for (phrase,) in row] for row in self.rows]
        texts = {phrase: text_of(phrase) for phrase in self.lines}
        starts = _starts(rows, {phrase: _width(text) for phrase, text in texts.items()})
        indent = min(starts.values())
        after_space = _rows_after_space(rows)
        lines = []
        for index, row in enumerate(rows):
            if index in after_space:
                lines.append("")
            line = ""
            end = indent
            for phrase in row:
                spaces = max(starts[phrase] - end, 1 if line else 0)
                line += " " * spaces + texts[phrase]
                end += spaces + _width(texts[phrase])
            lines.append(line)
        return "\n".join(lines)


def _width(text: str) -> int:
    """Return the columns that a text takes in a monospaced font."""
    wide = sum(unicodedata.east_asian_width(character) in {"W", "F"} for character in text)
    combining = sum(unicodedata.category(character) == "Mn" for character in text)
    return len(text) + wide - combining


def _starts(rows: list[list[Line]], widths: dict[Line, int]) -> dict[Line, int]:
    """Return the column at which each phrase starts. It keeps the edge or centre that most others share with it."""
    columns = _columns(rows, widths)
    lefts = Counter(round(phrase.left) for phrase in widths)
    rights = Counter(round(phrase.right) for phrase in widths)
    centres = Counter(round(phrase.centre) for phrase in widths)
    end_of_labels = median(row[0].right for row in rows)
    starts = {}
    for phrase, width in widths.items():
        first = columns[round(phrase.left)]
        if phrase.left < end_of_labels and not is_amount(phrase):  # A row's label keeps its indent.
            starts[phrase] = first
            continue
        last = max(columns[round(phrase.right)] - width, first)
        choices = [
            (centres[round(phrase.centre)], (first + last) // 2),
            (lefts[round(phrase.left)], first),
            (rights[round(phrase.right)], last),
        ]
        _, starts[phrase] = max(choices, key=lambda choice: choice[0])
    return starts


def _columns(rows: list[list[Line]], widths: dict[Line, int]) -> dict[int, int]:
    """Map each edge of a phrase, in whole points, to a column of text.

    All rows share this scale. It stretches wherever one of them needs more room, so no row is pushed out of line.
    """
    needs: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)  # an earlier edge, and the columns since then
    depth_changes: Counter[int] = Counter()
    for row in rows:
        for phrase in row:
            needs[round(phrase.right)].append((round(phrase.left), widths[phrase]))
            depth_changes[round(phrase.left)] += 1
            depth_changes[round(phrase.right)] -= 1
        for before, phrase in pairwise(row):
            needs[round(phrase.left)].append((round(before.right), _MIN_GAP_COLUMNS))
    column_pt = max(median(phrase.width / max(width, 1) for phrase, width in widths.items()), 1.0)
    edges = sorted(depth_changes)
    columns = {edges[0]: 0.0}
    depth = 0
    for last, edge in pairwise(edges):
        depth += depth_changes[last]
        step = (edge - last) / column_pt
        if not depth:
            step = min(max(step, _MIN_GAP_COLUMNS), _MAX_STEP_COLUMNS)
        needed = [columns[start] + count for start, count in needs[edge] if start < edge]
        columns[edge] = max([columns[last] + step, *needed])
    return {edge: int(column) for edge, column in columns.items()}


def _rows_after_space(rows: list[list[Line]]) -> set[int]:
    """Return the indexes of the rows that are set apart from the one above, which shows where wrapped cells end."""
    pitches = [(lower[0].baseline - upper[0].baseline) / lower[0].size for upper, lower in pairwise(rows)]
    tightest = max(min(pitches, default=0.0), _MIN_PITCH_EM)
    return {index for index, pitch in enumerate(pitches, 1) if pitch > _MIN_EMPTY_LINE_RATIO * tightest}
