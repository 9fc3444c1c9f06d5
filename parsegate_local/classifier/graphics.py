"""Tell graphics that carry content from those that only decorate text.

Decoration is a short list: rules, panels behind text, bullets, and artwork that runs through the document.
Anything else is content. Running artwork may have words too, so the provider reads one page that has it.
"""

from collections import Counter
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Final

from domain.job.page_classes import PageReason
from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.marks import MIN_SCAN_SHARE, Kind, Mark, image_share
from parsegate_local.pdf.layout.lines import Line

_Identity = tuple[int, int, int, int]
_ON_HARD_PAGE: Final = 0
"""Stands for the first page of artwork that the provider reads anyway. It is lower than any page's number."""
_MARGIN_SHARE: Final = 0.12
"""Of the page's width or height: about the usual margin of an inch, and a little more."""
_MAX_LOGO_SHARE: Final = 0.03
"""Of the page's area. Larger artwork in a margin must be on most pages."""
_LETTERHEAD_SHARE: Final = 0.2
"""Of the page's height. Artwork that is on most pages may reach this far from the top or the bottom."""
_MIN_STATIONERY_SHARE: Final = 0.4
"""Of the pages. Left and right pages may differ, and a chart is not repeated this often."""
_PLACE_STEP_PT: Final = 4.0
"""Artwork is in the same place on two pages if its top rounds to the same multiple of this."""
_MIN_BAND_SHARE: Final = 0.6
"""An empty rectangle in a margin that spans this much of the page is a coloured band."""
_RULE_PT: Final = 4.0
"""Upright rules that are closer count as one, and those up to twice as long are mere corners."""
_MAX_BULLET_PT: Final = 7.0
"""A drawn bullet is smaller than a letter of the text."""
_MAX_INDENT_PT: Final = 30.0
"""From a bullet to its text. Word's default is 18 points."""
_MAX_CHECKBOX_PT: Final = 20.0
"""A larger square is a picture or a panel."""
_MAX_TICK_SHARE: Final = 0.8
"""Of a box's width. A wider mark inside is the box's own second outline."""
_MIN_BLANK_PT: Final = 40.0
"""A shorter rule has no room for a written word."""
_MAX_BLANK_DROP_EM: Final = 0.6
"""A line to write on lies at most this far below its label."""
_MAX_LABEL_CHARACTERS: Final = 30
"""A longer text is a sentence, not the label of a blank or a box."""
_MIN_NODE_HEIGHT_EM: Final = 1.7
"""A lower panel is a highlight on one line."""
_MAX_NODE_ASPECT: Final = 15.0
"""Width by height. A wider panel is the shading of a heading."""
_MAX_WORDLESS_SHAPES: Final = 3
"""More shapes may be the letters of a word."""
_MAX_BLANKS: Final = 1
"""One line for a signature does not make a form."""
_MAX_LABELLED_BOXES: Final = 2
"""More small boxes with labels are a diagram or a bar chart."""
_MAX_VERTICAL_RULES: Final = 6
"""Frames and column rules need no more. A barcode or a chart's grid does."""


@dataclass(frozen=True, slots=True)
class Graphics:
    """The verdict on a page's graphics.

    Args:
        reason: None if they are all decoration, provided that `logos` and `stationery` run through the document.
        logos: small artwork in the margins that may hold words. Another page must have it too.
        stationery: larger artwork, and watermarks without words. Most pages must have it.
        worded: those of both that may hold unread words.
    """

    reason: PageReason | None = None
    logos: list[Mark] = field(default_factory=list)
    stationery: list[Mark] = field(default_factory=list)
    worded: list[Mark] = field(default_factory=list)
    reason_unless_running: PageReason = PageReason.PICTURE


class ArtworkCounter:
    """Tells running artwork from a picture or a letterhead, whose words may be nowhere else in the document."""

    def __init__(self) -> None:
        self._page_count = 0
        self._pages: Counter[_Identity] = Counter()
        self._first_pages: dict[_Identity, int] = {}

    def add(self, number: int, evidence: Evidence, *, is_easy: bool) -> None:
        """Count the artwork of one page."""
        self._page_count += 1
        at_edges = [mark for mark in evidence.marks if not mark.is_rule and _is_near_edge(evidence.page, mark)]
        for identity in set(map(_identity, [*at_edges, *evidence.background])):
            self._count(identity, 1, number if is_easy else _ON_HARD_PAGE)

    def export(self) -> dict[str, Any]:
        """Return what was counted, in a form that survives JSON."""
        artwork = [(identity, count, self._first_pages[identity]) for identity, count in self._pages.items()]
        return {"pages": self._page_count, "artwork": artwork}

    def merge(self, exported: dict[str, Any]) -> None:
        """Add what another counter has counted."""
        self._page_count += exported["pages"]
        for identity, count, first_page in exported["artwork"]:
            self._count(tuple(identity), count, first_page)

    def _count(self, identity: _Identity, count: int, first_page: int) -> None:
        self._pages[identity] += count
        self._first_pages[identity] = min(first_page, self._first_pages.get(identity, first_page))

    def must_be_read(self, number: int, graphics: Graphics) -> bool:
        """Whether a page is the first with some artwork that may hold words, and no hard page has that artwork."""
        return any(self._first_pages.get(_identity(mark), number) == number for mark in graphics.worded)

    def is_running(self, graphics: Graphics) -> bool:
        """Whether all the artwork of a page is on enough other pages."""
        most_pages = max(2, _MIN_STATIONERY_SHARE * self._page_count)
        has_running_logos = all(self._pages[_identity(mark)] > 1 for mark in graphics.logos)
        return has_running_logos and all(self._pages[_identity(mark)] >= most_pages for mark in graphics.stationery)


def _identity(mark: Mark) -> _Identity:
    """Return what is the same wherever the artwork is repeated. Left and right pages may mirror each other."""
    return round(mark.top / _PLACE_STEP_PT), round(mark.width), round(mark.height), mark.checksum or 0


def judge_graphics(evidence: Evidence, draft: Draft) -> Graphics:
    """Judge everything that a page draws apart from its text and its ruled tables."""
    page = evidence.page
    if image_share(page, evidence.marks) >= MIN_SCAN_SHARE:
        return Graphics(PageReason.SCAN)
    if evidence.has_too_many_marks:
        return Graphics(PageReason.PICTURE)
    marks = [mark for mark in evidence.marks if not any(_is_part_of(table, mark) for table in draft.tables)]
    cells = [cell for line in draft.lines for cell in line.parts or [line]]
    rules = [mark for mark in marks if mark.is_rule]
    others = [mark for mark in marks if not mark.is_rule and not _is_bullet(mark, cells, rules)]
    panels = {mark: held for mark in others if mark.kind is Kind.RECTANGLE and (held := _crossing(mark, cells))}
    artwork = [mark for mark in others if mark not in panels and not _is_band(page, mark)]
    body = draft.body or page
    body_cells = list(filter(body.holds, cells))
    inner = [mark for mark in artwork if not _is_in_margin(page, mark)]
    if not all(_may_be_letterhead(page, mark, body_cells) for mark in inner):
        return Graphics(PageReason.FORM if all(map(_is_checkbox, inner)) else PageReason.PICTURE)
    blanks = (rule for rule in rules if _is_blank_to_fill(rule, body_cells))
    if len(list(islice(blanks, _MAX_BLANKS + 1))) > _MAX_BLANKS:
        return Graphics(PageReason.FORM)
    if any(_is_ticked(mark, marks) for mark in panels if _is_checkbox(mark)):
        return Graphics(PageReason.FORM)
    if _is_diagram({mark: held for mark, held in panels.items() if body.holds(mark)}, list(filter(body.holds, rules))):
        return Graphics(PageReason.PICTURE)
    is_scan = image_share(page, evidence.background) >= MIN_SCAN_SHARE
    otherwise = PageReason.SCAN if is_scan else PageReason.PICTURE
    logos = [mark for mark in artwork if mark.is_detailed or len(artwork) > _MAX_WORDLESS_SHAPES]
    worded = [mark for mark in logos if mark not in evidence.read_marks]
    worded += [mark for mark in evidence.background if mark.is_detailed]
    if inner or sum(mark.area for mark in artwork) > _MAX_LOGO_SHARE * page.area:
        return Graphics(stationery=[*artwork, *evidence.background], worded=worded, reason_unless_running=otherwise)
    return Graphics(logos=logos, stationery=evidence.background, worded=worded, reason_unless_running=otherwise)


def _is_diagram(panels: dict[Mark, list[Line]], rules: list[Mark]) -> bool:
    labelled = {(round(mark.left), round(mark.top)) for mark, held in panels.items() if _is_labelled_box(mark, held)}
    verticals = {round(rule.left / _RULE_PT) for rule in rules if rule.height > 2 * _RULE_PT}
    return len(labelled) > _MAX_LABELLED_BOXES or len(verticals) > _MAX_VERTICAL_RULES


def _may_be_letterhead(page: Box, mark: Mark, cells: list[Line]) -> bool:
    """Whether a mark is near the top or the bottom, above or below all of the text."""
    is_outside = all(mark.middle < cell.top for cell in cells) or all(mark.middle > cell.bottom for cell in cells)
    return is_outside and _is_near_edge(page, mark) and not _is_checkbox(mark)


def _is_near_edge(page: Box, mark: Mark) -> bool:
    reach = _LETTERHEAD_SHARE * page.height
    return mark.bottom < reach or mark.top > page.bottom - reach or _is_in_margin(page, mark)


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
    """Whether a box has a second mark inside. That tells a chosen tick box or radio button from a bullet."""
    return any(mark.width < _MAX_TICK_SHARE * box.width and box.contains(mark) for mark in marks)


def _crossing[B: Box](mark: Mark, boxes: list[B]) -> list[B]:
    return [box for box in boxes if mark.top < box.middle < mark.bottom and mark.shares_column(box)]


def _is_labelled_box(mark: Mark, held: list[Line]) -> bool:
    """Whether a mark looks like a bar or a node of a diagram, with a few words in it.

    A highlight fits its line, and a shaded heading is wide.
    """
    is_short = sum(len(cell.text) for cell in held) <= _MAX_LABEL_CHARACTERS
    return is_short and mark.height > _MIN_NODE_HEIGHT_EM * held[0].size and mark.width < _MAX_NODE_ASPECT * mark.height


def _is_band(page: Box, mark: Mark) -> bool:
    is_long = max(mark.width / page.width, mark.height / page.height) >= _MIN_BAND_SHARE
    return mark.kind is Kind.RECTANGLE and is_long and _is_in_margin(page, mark)


def _is_in_margin(page: Box, mark: Mark) -> bool:
    across = _MARGIN_SHARE * page.width
    down = _MARGIN_SHARE * page.height
    return mark.bottom < down or mark.top > page.bottom - down or mark.right < across or mark.left > page.right - across


def _is_checkbox(mark: Mark) -> bool:
    return mark.kind is Kind.RECTANGLE and abs(mark.width - mark.height) < 1 and mark.width <= _MAX_CHECKBOX_PT


def _is_blank_to_fill(rule: Mark, cells: list[Line]) -> bool:
    """Whether a rule starts at the foot of a label to its left."""
    if rule.width < _MIN_BLANK_PT:
        return False
    height = rule.middle
    level = [cell for cell in cells if cell.middle < height < cell.bottom + _MAX_BLANK_DROP_EM * cell.size]
    if any(rule.shares_column(cell) for cell in level):
        return False
    return any(cell.right <= rule.left and len(cell.text) <= _MAX_LABEL_CHARACTERS for cell in level)
