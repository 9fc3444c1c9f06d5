"""Give headings their levels, so that those in the same style have the same one throughout a document."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from parsegate_local.pdf.layout.blocks import Block

_MAX_LEVEL: Final = 6
"""Markdown has no more."""
_MAX_TRUSTED_STYLES: Final = 4
"""Among more styles, one that is used only once is from a cover or a box, and is no rank of the outline."""
_MIN_CAPITALS: Final = 6
"""A shorter heading in capitals may be an abbreviation."""
_NUMBER: Final = re.compile(r"(?:[^\W\d_]+ )?(?:\d{1,2}|[A-Z](?=\.\d))((?:\.\d{1,2})*)\b")
"""Such as "2", "2.1", "A.3.2" or "Section 4.02"."""


class _Style(NamedTuple):
    """How a heading is set. Sorting puts the more prominent first."""

    negated_size: float
    number_depth: int
    is_lower_case: bool
    is_italic: bool
    is_light: bool


class Outline:
    """The styles of the headings that have been seen in one document."""

    def __init__(self) -> None:
        self._uses: Counter[tuple[_Style, int, bool]] = Counter()

    def learn(self, headings: Iterable[Block]) -> None:
        """Count the headings of a page, with the levels that their sizes suggest."""
        for heading in headings:
            is_numbered = _NUMBER.match(heading.lines[0].text) is not None
            self._uses[_style(heading), heading.level, is_numbered] += 1

    def export(self) -> list[Any]:
        """Return what was learned, in a form that survives JSON."""
        return [[list(style), *others, count] for (style, *others), count in self._uses.items()]

    def merge(self, exported: list[Any]) -> None:
        """Add what another outline has learned."""
        for style, level, is_numbered, count in exported:
            self._uses[_Style(*style), level, is_numbered] += count

    def set_levels(self, headings: list[Block]) -> None:
        """Put each heading below those in more prominent styles."""
        levels = self._levels() if headings else {}
        for heading in headings:
            heading.level = levels.get(_style(heading), heading.level)

    def _levels(self) -> dict[_Style, int]:
        suggested: defaultdict[_Style, Counter[int]] = defaultdict(Counter)
        for (style, level, _), count in self._uses.items():
            suggested[style][level] += count
        numbered = {style for style, _, is_numbered in self._uses if is_numbered}
        ordered = {style: suggested[style] for style in sorted(suggested, key=lambda style: _rank(style, numbered))}
        levels = _levels_in_order(ordered, heeds_sizes=True)
        if max(levels.values(), default=0) > _MAX_LEVEL:
            levels = _levels_in_order(ordered, heeds_sizes=False)
        return {style: min(level, _MAX_LEVEL) for style, level in levels.items()}


def _rank(style: _Style, numbered: set[_Style]) -> tuple[float, int, _Style]:
    """Return a key for sorting. "2.1" comes after "2", even if it is set larger."""
    parents = (other.negated_size for other in numbered if other.number_depth < style.number_depth)
    return max(style.negated_size, min(parents, default=style.negated_size)), style.number_depth, style


def _levels_in_order(suggested: Mapping[_Style, Counter[int]], *, heeds_sizes: bool) -> dict[_Style, int]:
    """Return each style's level. With `heeds_sizes`, levels are left free for larger headings on other pages."""
    levels: dict[_Style, int] = {}
    highest_free = 1
    for style, counts in suggested.items():
        level = max(counts.most_common(1)[0][0], highest_free) if heeds_sizes else highest_free
        if not levels or counts.total() > 1 or len(suggested) <= _MAX_TRUSTED_STYLES:
            highest_free = level + 1
        levels[style] = level
    return levels


def _style(heading: Block) -> _Style:
    line = heading.lines[0]
    number = _NUMBER.match(line.text)
    depth = number[1].count(".") if number else 0
    is_in_capitals = line.text.isupper() and sum(map(str.isupper, line.text)) >= _MIN_CAPITALS
    return _Style(
        negated_size=-round(2 * line.size) / 2,
        number_depth=depth,
        # The number decides the rank of a numbered heading.
        is_lower_case=not depth and not is_in_capitals,
        is_italic=not depth and all(word.style.is_italic for word in line.words),
        is_light=not depth and not line.is_bold,
    )
