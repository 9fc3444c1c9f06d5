"""Turn the signs that some programs draw as shapes into characters: bullets, blanks, and the underscores of TeX."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.ink.marks import Mark
from parsegate_local.pdf.layout.spaces import MIN_SPACE_EM
from parsegate_local.pdf.layout.words import Word

_DOT_SIDES_PT: Final = (1.5, 7.0)
_MAX_INDENT_EM: Final = 2.5
_MAX_DOT_EM: Final = 0.55
_UNDERSCORE_WIDTHS_EM: Final = (0.2, 0.7)
_MAX_DASH_PT: Final = 25.0
_MIN_BLANK_PT: Final = 12.0
_MAX_SIGNS: Final = 200


def with_drawn_signs(words: list[Word], marks: list[Mark]) -> tuple[list[Word], bool]:
    """Return the words with these signs among them, and whether a line also has a short stroke that is neither."""
    words, has_stray_stroke = _with_underscores(_with_bullets(words, marks), marks)
    words = _with_blanks(words, marks)
    for order, word in enumerate(words):
        word.order = order
    return words, has_stray_stroke


def _with_bullets(words: list[Word], marks: list[Mark]) -> list[Word]:
    low, high = _DOT_SIDES_PT
    dots = [mark for mark in marks if low <= mark.width <= high and abs(mark.width - mark.height) < 1]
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
    return is_small and is_level and 0.15 * word.size < word.left - dot.right < _MAX_INDENT_EM * word.size


def _with_underscores(words: list[Word], marks: list[Mark]) -> tuple[list[Word], bool]:
    has_stray_stroke = False
    words = list(words)
    for stroke in _lone_strokes(marks):
        if any(_is_underlined(word, stroke) for word in words):
            continue
        level = [word for word in words if word.top < stroke.middle < word.baseline + 0.06 * word.size]
        nearest = min(level, key=lambda word: _distance(word, stroke), default=None)
        if nearest is None or not -0.1 * nearest.size < _distance(nearest, stroke) < nearest.size:
            continue  # it is far from any word, or strikes one out
        low, high = _UNDERSCORE_WIDTHS_EM
        if abs(stroke.middle - nearest.baseline) < 0.08 * nearest.size and low < stroke.width / nearest.size < high:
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
    is_level = abs(last.baseline - word.baseline) < 1 and 0 <= rule.middle - last.baseline < 0.3 * last.size
    fills_gap = abs(rule.left - last.right) < last.size and abs(rule.right - word.left) < last.size
    return is_level and fills_gap


def _lone_strokes(marks: list[Mark]) -> list[Mark]:
    """Short level strokes. Those that touch another are pieces of an underline or of a table's rule."""
    level = [mark for mark in marks if mark.is_rule and mark.width > 2 * mark.height]
    short = [mark for mark in level if 1.5 < mark.width < _MAX_DASH_PT][:_MAX_SIGNS]
    return [stroke for stroke in short if not any(_touch(stroke, other) for other in level if other is not stroke)]


def _touch(first: Mark, second: Mark) -> bool:
    return first.left - 0.3 < second.right and second.left < first.right + 0.3 and abs(first.top - second.top) < 1


def _is_underlined(word: Word, stroke: Mark) -> bool:
    is_below = word.baseline - 0.05 * word.size < stroke.middle < word.baseline + 0.5 * word.size
    return is_below and word.left - 1 < stroke.centre < word.right + 1


def _distance(word: Word, stroke: Mark) -> float:
    return max(word.left - stroke.right, stroke.left - word.right)


def _insert_underscore(words: list[Word], stroke: Mark, nearest: Word) -> None:
    reach = MIN_SPACE_EM * nearest.size
    index = words.index(nearest) + (nearest.centre < stroke.centre)
    is_attached = index > 0 and abs(stroke.left - words[index - 1].right) < reach
    if index < len(words) and abs(words[index].left - stroke.right) < reach:
        words[index].is_attached = True
    words.insert(index, replace(nearest, left=stroke.left, right=stroke.right, text="_", is_attached=is_attached))
