"""Tell graphics that carry content from those that only decorate text.

Decoration is a short list: rules, panels behind text, bullets, and a logo in a margin. Anything else is content.
"""

from __future__ import annotations

from typing import Final, TypeVar

from domain.job.page_classes import PageReason
from llamaparse.local.classifier.marks import MAX_MARKS, Kind, Mark
from llamaparse.local.pdf.rows import Box, Cell

_B = TypeVar("_B", bound=Box)
_MIN_SCAN_SHARE: Final = 0.7
_MARGIN_SHARE: Final = 0.12
_MAX_LOGO_SHARE: Final = 0.03
_MIN_BAND_SHARE: Final = 0.6
"""An empty rectangle in a margin that spans this much of the page is a coloured band."""
_MAX_RULE_PT: Final = 4.0
_MAX_SPECK_PT: Final = 2.0
_MAX_BULLET_PT: Final = 7.0
_MAX_INDENT_PT: Final = 30.0
_MAX_CHECKBOX_PT: Final = 20.0
_MIN_BLANK_PT: Final = 40.0
_MAX_LABEL_CHARACTERS: Final = 30
_MAX_HIDDEN_TEXTS: Final = 2
_MAX_BLANKS: Final = 1
_MAX_LABELLED_BOXES: Final = 2
_MAX_VERTICAL_RULES: Final = 6


def is_scan(page: Box, marks: list[Mark]) -> bool:
    """Whether the page is mostly image, or has the invisible text that OCR programs lay over one."""
    hidden = sum(mark.kind is Kind.HIDDEN_TEXT for mark in marks)
    return hidden > _MAX_HIDDEN_TEXTS or _share(page, [m for m in marks if m.kind is Kind.IMAGE]) >= _MIN_SCAN_SHARE


def graphics_reason(page: Box, marks: list[Mark], cells: list[Cell]) -> PageReason | None:
    """Return what the graphics make of the page, or None if they are all decoration."""
    if len(marks) >= MAX_MARKS:
        return PageReason.PICTURE
    visible = [mark for mark in marks if mark.kind is not Kind.HIDDEN_TEXT]
    rules = [mark for mark in visible if is_rule(mark)]
    others = [mark for mark in visible if not is_rule(mark) and not _is_bullet(mark, cells, rules)]
    panels = {mark: held for mark in others if mark.kind is Kind.RECTANGLE and (held := _crossing(mark, cells))}
    artwork = [mark for mark in others if mark not in panels and not _is_band(page, mark)]
    in_body = [mark for mark in artwork if not _is_in_margin(page, mark)]
    if sum(_is_blank_to_fill(rule, cells) for rule in rules) > _MAX_BLANKS and not in_body:
        return PageReason.FORM
    if in_body:
        return PageReason.FORM if all(map(_is_checkbox, in_body)) else PageReason.PICTURE
    labelled = {(round(mark.left), round(mark.top)) for mark, held in panels.items() if _is_labelled_box(mark, held)}
    verticals = {round(rule.left / _MAX_RULE_PT) for rule in rules if rule.height > 2 * _MAX_RULE_PT}
    is_diagram = len(labelled) > _MAX_LABELLED_BOXES or len(verticals) > _MAX_VERTICAL_RULES
    return PageReason.PICTURE if is_diagram or _share(page, artwork) > _MAX_LOGO_SHARE else None


def _share(page: Box, marks: list[Mark]) -> float:
    return sum(mark.width * mark.height for mark in marks) / (page.width * page.height)


def is_rule(mark: Mark) -> bool:
    """A rule may be a stretched pixel, and may be thicker if it is long."""
    thickness, length = sorted((mark.width, mark.height))
    if mark.kind is Kind.SHAPE:
        return length <= _MAX_SPECK_PT
    return mark.kind is not Kind.HIDDEN_TEXT and thickness <= max(_MAX_RULE_PT, min(length / 60, 2 * _MAX_RULE_PT))


def _is_bullet(mark: Mark, cells: list[Cell], rules: list[Mark]) -> bool:
    """A small mark before a line of text. On a rule, it is the head of an arrow."""
    if max(mark.width, mark.height) > _MAX_BULLET_PT or _crossing(mark, rules):
        return False
    return any(cell.top < mark.middle < cell.bottom and 0 < cell.left - mark.right < _MAX_INDENT_PT for cell in cells)


def _crossing(mark: Mark, boxes: list[_B]) -> list[_B]:
    return [box for box in boxes if mark.top < box.middle < mark.bottom and mark.shares_column(box)]


def _is_labelled_box(mark: Mark, held: list[Cell]) -> bool:
    """A bar or a node of a diagram has a few words in it. A highlight fits its line, and a shaded heading is wide."""
    is_short = sum(len(cell.text) for cell in held) <= _MAX_LABEL_CHARACTERS
    return is_short and mark.height > 1.5 * held[0].height and mark.width < 15 * mark.height


def _is_band(page: Box, mark: Mark) -> bool:
    is_long = max(mark.width / page.width, mark.height / page.height) >= _MIN_BAND_SHARE
    return mark.kind is Kind.RECTANGLE and is_long and _is_in_margin(page, mark)


def _is_in_margin(page: Box, mark: Mark) -> bool:
    across, down = _MARGIN_SHARE * page.width, _MARGIN_SHARE * page.height
    return mark.bottom < down or mark.top > page.bottom - down or mark.right < across or mark.left > page.right - across


def _is_checkbox(mark: Mark) -> bool:
    return mark.kind is Kind.RECTANGLE and abs(mark.width - mark.height) < 1 and mark.width <= _MAX_CHECKBOX_PT


def _is_blank_to_fill(rule: Mark, cells: list[Cell]) -> bool:
    """Whether a rule starts at the foot of a label to its left."""
    level = [cell for cell in cells if cell.middle < rule.middle < cell.bottom + cell.height / 2]
    if rule.width < _MIN_BLANK_PT or any(rule.shares_column(cell) for cell in level):
        return False
    return any(cell.right <= rule.left and len(cell.text) <= _MAX_LABEL_CHARACTERS for cell in level)
