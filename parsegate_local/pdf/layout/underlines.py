"""Find the words that are underlined."""

from collections import defaultdict
from typing import Final

from parsegate_local.pdf.ink.marks import Mark
from parsegate_local.pdf.layout.words import Word

_MAX_DEPTH_EM: Final = 0.27
"""Below the baseline. The border of a paragraph or a cell is deeper, since it clears the descenders."""
_MAX_DEPTH_PT: Final = 8.0
"""Bounds the work, however large the type."""
_MAX_RULES_PER_ROW: Final = 40
"""A program may draw one for each word. More are a dotted line."""


def mark_underlined(words: list[Word], marks: list[Mark]) -> None:
    """Set `is_underlined` for each word that has a rule close under its middle."""
    rows: defaultdict[int, list[Mark]] = defaultdict(list)
    for mark in marks:
        if mark.width > mark.height and mark.is_rule:
            rows[int(mark.middle)].append(mark)
    if not rows:
        return
    near: dict[tuple[float, float], list[Mark]] = {}
    for word in words:
        place = (word.baseline, word.size)
        if place not in near:
            deepest = word.baseline + min(_MAX_DEPTH_EM * word.size, _MAX_DEPTH_PT)
            rules = (rule for row in range(int(word.baseline), int(deepest) + 1) for rule in rows.get(row, ()))
            near[place] = [rule for rule in rules if word.baseline < rule.middle < deepest][:_MAX_RULES_PER_ROW]
        if near[place]:
            word.is_underlined = any(rule.left < word.centre < rule.right for rule in near[place])
