"""Give headings their levels, so that those in the same style have the same one throughout a document."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from operator import eq
from typing import Any, Final, NamedTuple

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Kind, Table, blocks_of
from parsegate_local.pdf.layout.headings.looks import is_in_capitals, tag_of
from parsegate_local.pdf.layout.headings.numbers import Numbering, is_dotted, numbering_of
from parsegate_local.pdf.layout.lines import Line

MAX_LEVEL: Final = 6
"""Markdown has no more."""
_MAX_TRUSTED_STYLES: Final = 4
"""Among more styles, one that is used only once is from a cover or a box, and is no rank of the outline."""
_MAX_OFF_CENTRE_EM: Final = 1.5
"""From the middle of the widest line of text, which may be ragged."""
_MIN_CENTRED_INDENT_EM: Final = 2.0
"""A line that is indented less may only happen to fill the width."""
_MIN_CHROMA: Final = 40
"""Between the strongest and the weakest of red, green and blue. A rich black has less."""
_UNTAGGED: Final = 0
_BELOW_NUMBERS: Final = 99


class _Style(NamedTuple):
    """How a heading is set. Sorting puts the more prominent first.

    Args:
        number_depth: 1 for "2.1", and 2 for "2.1.3".
        tag_level: what the file's tags or bookmarks say.
    """

    negated_size: float
    number_depth: int
    tag_level: int = _UNTAGGED
    is_off_centre: bool = True
    is_lower_case: bool = False
    is_light: bool = False
    numbering: int = Numbering.ARABIC
    is_uncoloured: bool = True
    is_italic: bool = False


class Levels:
    """The styles of the headings that have been seen in one document."""

    def __init__(self) -> None:
        self._uses: Counter[tuple[_Style, int]] = Counter()
        self._levels: dict[_Style, int] | None = None

    def learn(self, parts: Sequence[Block | Table]) -> None:
        """Count the headings of a page, with the levels that their sizes or tags suggest."""
        self._uses.update((style, heading.level) for heading, style in _styles(parts).items())
        self._levels = None

    def export(self) -> list[Any]:
        """Return what was learned, in a form that survives JSON."""
        return [[list(style), level, count] for (style, level), count in self._uses.items()]

    def merge(self, exported: list[Any]) -> None:
        """Add what was learned from other pages."""
        for style, level, count in exported:
            self._uses[_Style(*style), level] += count
        self._levels = None

    def set_levels(self, parts: Sequence[Block | Table]) -> None:
        """Put each heading of a page below those in more prominent styles."""
        if self._levels is None:
            self._levels = self._find_levels()
        levels = {
            heading: _nearest_level(style, self._levels) or heading.level for heading, style in _styles(parts).items()
        }
        # In a document with more styles than levels, those on one page still stay apart.
        deepest_first = sorted(set(levels.values()), reverse=True)
        for heading, level in levels.items():
            heading.level = max(1, min(level, MAX_LEVEL - deepest_first.index(level)))

    def _find_levels(self) -> dict[_Style, int]:
        by_size: defaultdict[float, set[_Style]] = defaultdict(set)
        for style, _ in self._uses:
            by_size[style.negated_size].add(style)
        completed = {style: _completed(style, styles) for styles in by_size.values() for style in styles}
        # Numbers of one depth are one rank, although an author set some of them in another size.
        usual = {style.number_depth: completed[style] for (style, _), _ in self._uses.most_common()[::-1]}
        completed |= {style: usual[style.number_depth] for style in completed if style.number_depth}
        suggested: defaultdict[_Style, Counter[int]] = defaultdict(Counter)
        for (style, level), count in self._uses.items():
            suggested[completed[style]][level] += count
        outlined = {completed[style] for style in completed if style.tag_level or style.numbering != Numbering.NONE}
        numbered = {style for style in completed if style.numbering == Numbering.ARABIC}
        ordered = {style: suggested[style] for style in sorted(suggested, key=lambda style: _rank(style, numbered))}
        levels = _levels_in_order(ordered, outlined, heeds_sizes=True)
        if max(levels.values(), default=0) > MAX_LEVEL:
            levels = _levels_in_order(ordered, outlined, heeds_sizes=False)
        return {style: levels[whole] for style, whole in completed.items()}


def _nearest_level(style: _Style, levels: Mapping[_Style, int]) -> int | None:
    """Return the level of a style. One that was not counted gets that of the most similar style of its size."""
    if style in levels:
        return levels[style]
    same_size = [other for other in levels if other.negated_size == style.negated_size]
    if not same_size:
        return None
    return levels[max(sorted(same_size), key=lambda other: sum(map(eq, style, other, strict=False)))]


def _completed(style: _Style, same_size: set[_Style]) -> _Style:
    """Fill in the number and the tag that a heading lacks, from the headings that look most like it."""
    style = _with_numbering(style, same_size)
    if style.tag_level:
        return style
    tagged = [_with_numbering(other, same_size) for other in same_size if other.tag_level]
    above = [other for other in tagged if other._replace(tag_level=_UNTAGGED) <= style]
    return style._replace(tag_level=max((other.tag_level for other in above), default=_UNTAGGED))


def _with_numbering(style: _Style, same_size: set[_Style]) -> _Style:
    if style.numbering != Numbering.NONE:
        return style
    is_modest = style.is_lower_case and style.is_off_centre and style.tag_level != 1
    if is_modest and any(other.number_depth for other in same_size):
        return style._replace(number_depth=_BELOW_NUMBERS)  # it divides a numbered subsection
    alike = [other for other in same_size if other._replace(numbering=Numbering.NONE) == style]
    return style._replace(numbering=min([Numbering.ARABIC, *(other.numbering for other in alike)]))


def _rank(style: _Style, numbered: set[_Style]) -> tuple[float, int, _Style]:
    """Return a key for sorting. "2.1" comes after "2", even if it is set larger."""
    parents = (other.negated_size for other in numbered if other.number_depth < style.number_depth < _BELOW_NUMBERS)
    return max(style.negated_size, min(parents, default=style.negated_size)), style.number_depth, style


def _levels_in_order(
    suggested: Mapping[_Style, Counter[int]], outlined: set[_Style], *, heeds_sizes: bool
) -> dict[_Style, int]:
    """Return each style's level. With `heeds_sizes`, levels are left free for larger headings on other pages.

    Args:
        outlined: the styles of numbered or tagged headings, which are a rank of the outline however rare they are.
    """
    levels: dict[_Style, int] = {}
    highest_free = 1
    for style, counts in suggested.items():
        level = max(counts.most_common(1)[0][0], highest_free) if heeds_sizes else highest_free
        is_stray = counts.total() <= 1 and style not in outlined and len(suggested) > _MAX_TRUSTED_STYLES
        if not levels or not is_stray:
            highest_free = level + 1
        levels[style] = level
    return levels


def _styles(parts: Sequence[Block | Table]) -> dict[Block, _Style]:
    """Return the style of each heading on a page."""
    blocks = blocks_of(parts)
    headings = [block for block in blocks if block.kind is Kind.HEADING]
    if not headings:
        return {}
    widest = max((line for block in blocks for line in block.lines), key=lambda line: line.width)
    texts = [heading.lines[0].text for heading in headings]
    return {heading: _style(heading, numbering_of(heading.lines[0].text, texts), widest) for heading in headings}


def _style(heading: Block, numbering: int, text: Box) -> _Style:
    line = heading.lines[0]
    if is_dotted(numbering):
        # The number decides the rank. It also has the full size where the title is in small capitals.
        return _Style(_negated(max(line.size, line.words[0].size)), numbering - Numbering.ARABIC)
    tag = tag_of(line)
    is_centred = numbering in {Numbering.ROMAN, Numbering.NONE} and any(
        abs(own.centre - text.centre) < _MAX_OFF_CENTRE_EM * own.size
        and own.left - text.left > _MIN_CENTRED_INDENT_EM * own.size
        for own in heading.lines
    )
    return _Style(
        _negated(line.size),
        number_depth=0,
        tag_level=tag.level if tag else _UNTAGGED,
        is_off_centre=not is_centred,
        is_lower_case=not is_in_capitals(line.text),
        is_light=not line.is_bold,
        numbering=numbering,
        is_uncoloured=not _is_coloured(line),
        is_italic=all(word.style.is_italic for word in line.words),
    )


def _is_coloured(line: Line) -> bool:
    """Whether a line is in a colour other than grey, and not because it is a link."""
    colours = [word.colour for word in line.words if word.colour and not word.is_underlined]
    return bool(colours) and all(max(colour) - min(colour) >= _MIN_CHROMA for colour in colours)


def _negated(size: float) -> float:
    return -round(2 * size) / 2
