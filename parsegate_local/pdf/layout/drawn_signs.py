"""Turn the signs that some programs draw as shapes into characters: bullets, blanks, and the underscores of TeX."""

from dataclasses import replace
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink.marks import Mark
from parsegate_local.pdf.layout.spaces import MIN_SPACE_EM
from parsegate_local.pdf.layout.words import Word

_DOT_SIDES_PT: Final = (1.5, 7.0)
"""A smaller mark is a speck, and a larger one a box to tick."""
_MAX_DOT_EM: Final = 0.55
"""A bullet is no taller than a small letter."""
_INDENT_EM: Final = (0.15, 2.5)
"""From a bullet to its text."""
_TOLERANCE_PT: Final = 1.0
"""Browsers round the edges of what they draw to pixels of 0.75 points."""
_DASH_WIDTHS_PT: Final = (1.5, 25.0)
"""A longer stroke is a rule."""
_MAX_JOINT_PT: Final = 0.3
"""Between the pieces of one rule."""
_UNDERSCORE_WIDTHS_EM: Final = (0.2, 0.7)
"""TeX draws an underscore as a rule, 0.3 em wide in most fonts."""
_MAX_OFF_BASELINE_EM: Final = 0.08
"""It lies on the baseline."""
_MAX_OVERLAP_EM: Final = 0.1
"""A stroke that reaches further into a word strikes it out."""
_UNDERLINE_DEPTHS_EM: Final = (-0.05, 0.5)
"""Below the baseline. A deeper stroke belongs to the next line."""
_MIN_BLANK_PT: Final = 12.0
"""Room to write one digit."""
_MAX_BLANK_DEPTH_EM: Final = 0.3
"""Below the baseline. A deeper rule is that of a table."""
_MAX_SIGNS: Final = 200
"""More are a drawing, and each is compared with every word."""


def with_drawn_signs(words: list[Word], marks: list[Mark]) -> tuple[list[Word], bool]:
    """Return the words with these signs among them, and whether a line also has a short stroke that is neither."""
    words, has_stray_stroke = _with_underscores(_with_bullets(words, marks), marks)
    words = _with_blanks(words, marks)
    for order, word in enumerate(words):
        word.order = order
    return words, has_stray_stroke


def _with_bullets(words: list[Word], marks: list[Mark]) -> list[Word]:
    low, high = _DOT_SIDES_PT
    dots = [mark for mark in marks if low <= mark.width <= high and abs(mark.width - mark.height) < _TOLERANCE_PT]
    if not 0 < len(dots) <= _MAX_SIGNS or not words:
        return words
    starts = {word for last, word in pairwise(words) if abs(word.baseline - last.baseline) > word.size / 2}
    starts.add(words[0])
    result = []
    for word in words:
        dot = next((dot for dot in dots if _is_bullet_of(dot, word)), None) if word in starts else None
        if dot is not None:
            result.append(replace(word, left=dot.left, right=dot.right, text="•", is_attached=False, is_struck=False))
        result.append(word)
    return result


def _is_bullet_of(dot: Mark, word: Word) -> bool:
    is_small = dot.width <= _MAX_DOT_EM * word.size
    is_level = word.top < dot.middle < word.baseline
    low, high = _INDENT_EM
    return is_small and is_level and low * word.size < word.left - dot.right < high * word.size


def _with_underscores(words: list[Word], marks: list[Mark]) -> tuple[list[Word], bool]:
    has_stray_stroke = False
    words = list(words)
    for stroke in _lone_strokes(marks):
        if any(_is_underlined(word, stroke) for word in words):
            continue
        level = [word for word in words if word.top < stroke.middle < word.baseline + _MAX_OFF_BASELINE_EM * word.size]
        nearest = min(level, key=lambda word: _distance(word, stroke), default=None)
        if nearest is None or not -_MAX_OVERLAP_EM * nearest.size < _distance(nearest, stroke) < nearest.size:
            continue  # it is far from any word, or strikes one out
        low, high = _UNDERSCORE_WIDTHS_EM
        is_on_baseline = abs(stroke.middle - nearest.baseline) < _MAX_OFF_BASELINE_EM * nearest.size
        if is_on_baseline and low < stroke.width / nearest.size < high:
            _insert_underscore(words, stroke, nearest)
        else:
            has_stray_stroke = True
    return words, has_stray_stroke


def _with_blanks(words: list[Word], marks: list[Mark]) -> list[Word]:
    """A line to write on, between two words of a sentence."""
    rules = [mark for mark in marks if mark.is_rule and mark.width > _MIN_BLANK_PT][:_MAX_SIGNS]
    if not rules:
        return words
    result = words[:1]
    for last, word in pairwise(words):
        if word.left - last.right > _MIN_BLANK_PT and any(_is_blank_between(rule, last, word) for rule in rules):
            margin = last.size / 4
            blank = replace(last, left=last.right + margin, right=word.left - margin, text="____", is_attached=False)
            result.append(blank)
        result.append(word)
    return result


def _is_blank_between(rule: Mark, last: Word, word: Word) -> bool:
    is_level = abs(last.baseline - word.baseline) < _TOLERANCE_PT
    is_below = 0 <= rule.middle - last.baseline < _MAX_BLANK_DEPTH_EM * last.size
    fills_gap = abs(rule.left - last.right) < last.size and abs(rule.right - word.left) < last.size
    return is_level and is_below and fills_gap


def _lone_strokes(marks: list[Mark]) -> list[Mark]:
    """Short level strokes. Those that touch another are pieces of an underline or of a table's rule."""
    level = [mark for mark in marks if mark.is_rule and mark.width > 2 * mark.height]
    low, high = _DASH_WIDTHS_PT
    short = [mark for mark in level if low < mark.width < high][:_MAX_SIGNS]
    return [stroke for stroke in short if not any(_touch(stroke, other) for other in level if other is not stroke)]


def _touch(first: Mark, second: Mark) -> bool:
    return first.grown(_MAX_JOINT_PT).shares_column(second) and abs(first.top - second.top) < _TOLERANCE_PT


def _is_underlined(word: Word, stroke: Mark) -> bool:
    low, high = _UNDERLINE_DEPTHS_EM
    is_below = low * word.size < stroke.middle - word.baseline < high * word.size
    return is_below and word.left - _TOLERANCE_PT < stroke.centre < word.right + _TOLERANCE_PT


def _distance(word: Word, stroke: Mark) -> float:
    return max(word.left - stroke.right, stroke.left - word.right)


def _insert_underscore(words: list[Word], stroke: Mark, nearest: Word) -> None:
    reach = MIN_SPACE_EM * nearest.size
    index = words.index(nearest) + (nearest.centre < stroke.centre)
    is_attached = index > 0 and abs(stroke.left - words[index - 1].right) < reach
    if index < len(words) and abs(words[index].left - stroke.right) < reach:
        words[index].is_attached = True
    words.insert(index, replace(nearest, left=stroke.left, right=stroke.right, text="_", is_attached=is_attached))
