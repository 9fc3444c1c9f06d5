"""Tell graphics that carry content from those that only decorate text.

Decoration is a short list: rules, panels behind text, bullets, and a running logo in a margin.
Anything else is content.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, TypeVar

from domain.job.page_classes import PageReason
from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.marks import Kind, Mark, image_share
from parsegate_local.pdf.layout.lines import Line

_B = TypeVar("_B", bound=Box)
_Logo = tuple[int, int, int]
_MIN_SCAN_SHARE: Final = 0.7
_MARGIN_SHARE: Final = 0.12
_MAX_LOGO_SHARE: Final = 0.03
_MIN_BAND_SHARE: Final = 0.6
"""An empty rectangle in a margin that spans this much of the page is a coloured band."""
_RULE_PT: Final = 4.0
_MAX_BULLET_PT: Final = 7.0
_MAX_INDENT_PT: Final = 30.0
_MAX_CHECKBOX_PT: Final = 20.0
_MIN_BLANK_PT: Final = 40.0
_MAX_LABEL_CHARACTERS: Final = 30
_MAX_WORDLESS_SHAPES: Final = 3
_MAX_BLANKS: Final = 1
_MAX_LABELLED_BOXES: Final = 2
_MAX_VERTICAL_RULES: Final = 6


@dataclass(frozen=True, slots=True)
class Graphics:
    """The verdict on a page's graphics.

    Args:
        reason: None if they are all decoration.
        logos: artwork in the margins that may hold words. It is decoration only if other pages have it too.
    """

    reason: PageReason | None = None
    logos: list[Mark] = field(default_factory=list)


class LogoCounter:
    """Tells a running logo from a letterhead, whose words may be nowhere else in the document."""

    def __init__(self) -> None:
        self._pages: Counter[_Logo] = Counter()

    def add(self, logos: list[Mark]) -> None:
        """Count the logos of one page."""
        self._pages.update(set(map(_identity, logos)))

    def export(self) -> list[_Logo]:
        """Return each logo once for every page that has it."""
        return list(self._pages.elements())

    def merge(self, exported: list[list[int]]) -> None:
        """Add the logos that another counter has seen."""
        self._pages.update((top, width, height) for top, width, height in exported)

    def are_running(self, logos: list[Mark]) -> bool:
        """Whether each of these is on another page too."""
        return all(self._pages[_identity(logo)] > 1 for logo in logos)


def _identity(logo: Mark) -> _Logo:
    """Left and right pages may mirror each other."""
    return round(logo.top / 4), round(logo.width), round(logo.height)


def judge_graphics(evidence: Evidence, draft: Draft) -> Graphics:
    """Judge everything that a page draws apart from its text and its ruled tables."""
    page = evidence.page
    if image_share(page, evidence.marks) >= _MIN_SCAN_SHARE:
        return Graphics(PageReason.SCAN)
    if evidence.has_too_many_marks:
        return Graphics(PageReason.PICTURE)
    marks = [mark for mark in evidence.marks if not any(_is_part_of(table, mark) for table in draft.tables)]
    cells = [cell for line in draft.lines for cell in line.parts or [line]]
    rules = [mark for mark in marks if mark.is_rule]
    others = [mark for mark in marks if not mark.is_rule and not _is_bullet(mark, cells, rules)]
    panels = {mark: held for mark in others if mark.kind is Kind.RECTANGLE and (held := _crossing(mark, cells))}
    artwork = [mark for mark in others if mark not in panels and not _is_band(page, mark)]
    in_body = [mark for mark in artwork if not _is_in_margin(page, mark)]
    blanks = (rule for rule in rules if _is_blank_to_fill(rule, cells))
    if not in_body and len(list(islice(blanks, _MAX_BLANKS + 1))) > _MAX_BLANKS:
        return Graphics(PageReason.FORM)
    if in_body:
        return Graphics(PageReason.FORM if all(map(_is_checkbox, in_body)) else PageReason.PICTURE)
    if any(_is_ticked(mark, marks) for mark in panels if _is_checkbox(mark)):
        return Graphics(PageReason.FORM)
    labelled = {(round(mark.left), round(mark.top)) for mark, held in panels.items() if _is_labelled_box(mark, held)}
    verticals = {round(rule.left / _RULE_PT) for rule in rules if rule.height > 2 * _RULE_PT}
    is_diagram = len(labelled) > _MAX_LABELLED_BOXES or len(verticals) > _MAX_VERTICAL_RULES
    artwork_share = sum(mark.width * mark.height for mark in artwork) / (page.width * page.height)
    if is_diagram or artwork_share > _MAX_LOGO_SHARE:
        return Graphics(PageReason.PICTURE)
    if len(artwork) > _MAX_WORDLESS_SHAPES:
        return Graphics(logos=artwork)
    return Graphics(logos=[mark for mark in artwork if mark.is_detailed])


def _is_part_of(table: Box, mark: Mark) -> bool:
    """A rule or a cell's shading. A small box may be one to tick."""
    return table.holds(mark) and (mark.is_rule or (mark.kind is Kind.RECTANGLE and not _is_checkbox(mark)))


def _is_bullet(mark: Mark, cells: list[Line], rules: list[Mark]) -> bool:
    """A small mark before a line of text. On a rule, it is the head of an arrow."""
    if max(mark.width, mark.height) > _MAX_BULLET_PT or _crossing(mark, rules):
        return False
    return any(
        cell.top < mark.middle < cell.bottom and -_MAX_BULLET_PT <= cell.left - mark.right < _MAX_INDENT_PT
        for cell in cells
    )


def _is_ticked(box: Mark, marks: list[Mark]) -> bool:
    """A tick box or a radio button can be as small as a bullet. The chosen one has a second mark inside."""
    return any(mark.width < 0.8 * box.width and box.contains(mark) for mark in marks)


def _crossing(mark: Mark, boxes: list[_B]) -> list[_B]:
    return [box for box in boxes if mark.top < box.middle < mark.bottom and mark.shares_column(box)]


def _is_labelled_box(mark: Mark, held: list[Line]) -> bool:
    """A bar or a node of a diagram has a few words in it. A highlight fits its line, and a shaded heading is wide."""
    is_short = sum(len(cell.text) for cell in held) <= _MAX_LABEL_CHARACTERS
    return is_short and mark.height > 1.7 * held[0].size and mark.width < 15 * mark.height


def _is_band(page: Box, mark: Mark) -> bool:
    is_long = max(mark.width / page.width, mark.height / page.height) >= _MIN_BAND_SHARE
    return mark.kind is Kind.RECTANGLE and is_long and _is_in_margin(page, mark)


def _is_in_margin(page: Box, mark: Mark) -> bool:
    across, down = _MARGIN_SHARE * page.width, _MARGIN_SHARE * page.height
    return mark.bottom < down or mark.top > page.bottom - down or mark.right < across or mark.left > page.right - across


def _is_checkbox(mark: Mark) -> bool:
    return mark.kind is Kind.RECTANGLE and abs(mark.width - mark.height) < 1 and mark.width <= _MAX_CHECKBOX_PT


def _is_blank_to_fill(rule: Mark, cells: list[Line]) -> bool:
    """Whether a rule starts at the foot of a label to its left."""
    if rule.width < _MIN_BLANK_PT:
        return False
    height = rule.middle
    level = [cell for cell in cells if cell.top < height < cell.bottom + 0.6 * cell.size and cell.middle < height]
    if any(rule.shares_column(cell) for cell in level):
        return False
    return any(cell.right <= rule.left and len(cell.text) <= _MAX_LABEL_CHARACTERS for cell in level)
