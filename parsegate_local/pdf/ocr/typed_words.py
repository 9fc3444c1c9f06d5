"""Put the words that were typed onto a scanned form among those that OCR read, so that each stays by its label."""

from collections.abc import Sequence
from dataclasses import replace
from math import cos, radians, sin
from typing import Final

from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.lines import Line, line_of
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.ocr.view import View

_SPACE_EM: Final = 0.3
"""Words that are this far apart are not joined."""
_MAX_MISALIGNMENT_EM: Final = 0.6
"""An answer is seldom typed exactly on its label's baseline. The next row is further away."""


def add_typed_lines(draft: Draft, typed: Sequence[Line], view: View, scale: float) -> None:
    """Add lines to a draft that has the scanned words. One that would be mixed up with those follows them instead.

    Args:
        scale: points to the pixel of `view`.
    """
    if not view.is_upright:
        draft.notes += (line.text for line in typed)
        return
    scanned = draft.words
    first_order = len(scanned) + 1
    placed = []
    for line in typed:
        left, baseline = _in_view(line, view, draft.page, scale)
        across = left - line.left
        down = _nearest_baseline(line, left, baseline, scanned) - line.baseline
        words = [_moved(word, across, down, first_order + word.order) for word in line.words]
        scanned = [word for word in scanned if not _adds_nothing(word, words)]
        if _make_room(line_of(words), scanned):
            placed += words
        else:
            draft.notes.append(line.text)
    draft.words = [*scanned, *placed]


def _adds_nothing(word: Word, typed: list[Word]) -> bool:
    """Whether a scanned word under typed ones is their shadow, or a line to write on."""
    texts = [other.text for other in typed if word.overlaps(other)]
    return bool(texts) and (word.text in texts or not any(map(str.isalnum, word.text)))


def _make_room(line: Line, scanned: list[Word]) -> bool:
    """Shorten a label that reaches into a typed line, like "Name:____". Return False if a word begins within it."""
    space = _SPACE_EM * line.size
    room = Box(line.left - space, line.top, line.right + space, line.bottom)
    touched = list(filter(room.overlaps, scanned))
    if any(word.left >= room.left for word in touched):
        return False
    for word in touched:
        word.right = room.left
    return True


def _in_view(line: Line, view: View, page: Box, scale: float) -> tuple[float, float]:
    """Return where a line begins in the picture, which was turned about its centre to level it, and grew by that."""
    angle = radians(view.degrees)
    x = line.left - page.centre
    y = line.baseline - page.middle
    width, height = view.even.size
    shrink = scale * width / (page.width * abs(cos(angle)) + page.height * abs(sin(angle)))
    left = scale * width / 2 + shrink * (x * cos(angle) + y * sin(angle))
    baseline = scale * height / 2 + shrink * (y * cos(angle) - x * sin(angle))
    return left, baseline


def _nearest_baseline(line: Line, left: float, baseline: float, scanned: list[Word]) -> float:
    """Return that of the nearest scanned word in the same row, or else `baseline`."""
    level = [word for word in scanned if abs(word.baseline - baseline) < _MAX_MISALIGNMENT_EM * line.size]
    if not level:
        return baseline
    return min(level, key=lambda word: abs(word.right - left)).baseline


def _moved(word: Word, across: float, down: float, order: int) -> Word:
    return replace(
        word,
        left=word.left + across,
        right=word.right + across,
        top=word.top + down,
        bottom=word.bottom + down,
        baseline=word.baseline + down,
        order=order,
    )
