"""Find the upright strips of empty space that have text on both sides."""

from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.layout.lines import Line

_MIN_WIDTH_EM: Final = 0.45
"""Wider than an ordinary space between words."""
_MAX_GUTTERS: Final = 200
"""Bounds the work on a page of scattered words."""

_Span = tuple[float, float]


@dataclass
class Gutter:
    """An empty strip through the bands from `first` to `last`, with the lines of those bands on either side."""

    span: _Span
    first: int
    last: int
    left: list[Line]
    right: list[Line]

    @property
    def width(self) -> float:
        return self.span[1] - self.span[0]

    @cached_property
    def facing_rows(self) -> int:
        """How many lines stand opposite each other."""
        return min(len({round(line.baseline) for line in side}) for side in self.facing)

    @cached_property
    def facing(self) -> tuple[list[Line], list[Line]]:
        """The lines of each side that are level with some part of the other side."""
        left_box, right_box = around(self.left), around(self.right)
        left = [line for line in self.left if line.shares_row(right_box)]
        right = [line for line in self.right if line.shares_row(left_box)]
        return left, right


def find_gutters(bands: list[list[Line]]) -> list[Gutter]:
    """Return each gutter at its full height."""
    occupied = [_occupied(band) for band in bands]
    gutters: list[Gutter] = []
    for index, band in enumerate(bands):
        min_width = _MIN_WIDTH_EM * min(line.size for line in band)
        # The lines of two columns may never be level, so the next band is tried too.
        both = _occupied([line for near in bands[index : index + 2] for line in near])
        for seed in (*_gaps(occupied[index]), *_gaps(both)):
            if seed[1] - seed[0] < min_width or any(_has(gutter, index, seed) for gutter in gutters):
                continue
            span, last = _extend(seed, occupied, range(index, len(bands)), min_width)
            span, first = _extend(span, occupied, range(index, -1, -1), min_width)
            lines = [line for near in bands[first : last + 1] for line in near]
            left = [line for line in lines if line.right <= span[0]]
            right = [line for line in lines if line.right > span[0]]
            if left and right:
                gutters.append(Gutter(span, first, last, left, right))
            if len(gutters) == _MAX_GUTTERS:
                return gutters
    return gutters


def _occupied(lines: list[Line]) -> list[_Span]:
    spans: list[_Span] = []
    for left, right in sorted((line.left, line.right) for line in lines):
        if spans and left <= spans[-1][1]:
            spans[-1] = (spans[-1][0], max(spans[-1][1], right))
        else:
            spans.append((left, right))
    return spans


def _gaps(occupied: list[_Span]) -> list[_Span]:
    return [(before[1], after[0]) for before, after in pairwise(occupied)]


def _has(gutter: Gutter, band: int, seed: _Span) -> bool:
    return gutter.first <= band <= gutter.last and gutter.span[0] < seed[1] and seed[0] < gutter.span[1]


def _extend(span: _Span, occupied: list[list[_Span]], indexes: range, min_width: float) -> tuple[_Span, int]:
    """Follow an empty span through the bands while enough of it stays empty. Return it, and the last such band."""
    reached = indexes[0]
    for index in indexes:
        left, right = span
        inside = [taken for taken in occupied[index] if taken[0] < right and left < taken[1]]
        free = _gaps([(left, left), *inside, (right, right)])
        widest = max(free, key=lambda gap: gap[1] - gap[0])
        if widest[1] - widest[0] < min_width:
            break
        span = widest
        reached = index
    return span, reached
