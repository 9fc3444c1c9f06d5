"""Write ≥, ≤ and ± where a page underlines >, < and +."""

from bisect import bisect_left
from math import dist
from operator import attrgetter
from typing import Final

import pypdfium2 as pdfium

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.annotations import link_boxes
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.marks import Mark
from parsegate_local.writing.underlined_signs import MEANT_SIGNS, NUMBER_START, NUMBER_START_CHARACTERS

_MAX_DEPTH_EM: Final = 0.3
"""Below the baseline. Courier New has a deep underline, at a quarter of an em."""
_MAX_OVERHANG_EM: Final = 0.75
"""The space beside a sign may be underlined too, and is 0.6 em wide in a monospaced font."""
_MIN_LENGTH_SHARE: Final = 0.7
"""Of the sign's width. A shorter stroke is part of a dotted line."""
_MAX_GAP_EM: Final = 1.5
"""A number that is further from the sign is in another column."""
_MAX_LINE_PITCH_EM: Final = 2.5
"""That of double-spaced text."""
_MAX_JOINT_PT: Final = 0.5
"""The pieces of one line or frame meet within this distance."""
_MAX_SHADE_DISTANCE: Final = 90
"""In RGB levels. Pasted text often has another shade of black, such as #333333, which is this close."""
_MIDDLE: Final = attrgetter("middle")


def restore_signs(page: pdfium.PdfPage, glyphs: list[Glyph], marks: list[Mark]) -> None:
    """Change the text of each sign that alone is underlined, before a number."""
    signs = [index for index, glyph in enumerate(glyphs) if glyph.text in MEANT_SIGNS]
    if not signs:
        return
    rules = sorted((mark for mark in marks if mark.is_rule), key=_MIDDLE)
    for index in signs:
        sign = glyphs[index]
        before = [glyph for glyph in glyphs[index - 1 : index] if _is_beside(glyph, sign)]
        after = glyphs[index + 1 : index + 1 + NUMBER_START_CHARACTERS]
        if sign.style.angle or not NUMBER_START.match("".join(glyph.text for glyph in after)):
            continue
        number = after[0]
        is_wrapped = bool(before) and _starts_next_line(number, sign)
        if not is_wrapped and not _is_beside(sign, number):
            continue
        neighbours = [*before, number]
        if _is_underlined_alone(sign, neighbours, rules) and not _is_link_or_insertion(page, sign, neighbours):
            sign.text = MEANT_SIGNS[sign.text]


def _is_beside(left: Glyph, right: Glyph) -> bool:
    size = left.style.size
    is_level = abs(left.baseline - right.baseline) < size / 2
    return is_level and left.start < right.start < left.end + _MAX_GAP_EM * size


def _starts_next_line(glyph: Glyph, last: Glyph) -> bool:
    return glyph.end < last.start and 0 < glyph.baseline - last.baseline < _MAX_LINE_PITCH_EM * last.style.size


def _is_underlined_alone(sign: Glyph, neighbours: list[Glyph], rules: list[Mark]) -> bool:
    """Whether a sign has a rule of its own, which is no part of a longer underline, a border or a frame."""
    underline = next((rule for rule in _rules_under(sign, rules) if _fits(rule, sign)), None)
    if underline is None:
        return False
    depth = underline.middle - sign.baseline
    for glyph in neighbours:
        if any(abs(rule.middle - glyph.baseline - depth) < _MAX_JOINT_PT for rule in _rules_under(glyph, rules)):
            return False
    reach = underline.grown(_MAX_JOINT_PT)
    sides = (rule for rule in rules if rule.height > rule.width and rule.overlaps(reach))
    return not any(side.centre > sign.centre for side in sides)


def _rules_under(glyph: Glyph, rules: list[Mark]) -> list[Mark]:
    """Return the rules that pass close under a glyph. `rules` are sorted from top to bottom."""
    first = bisect_left(rules, glyph.baseline, key=_MIDDLE)
    end = bisect_left(rules, glyph.baseline + _MAX_DEPTH_EM * glyph.style.size, key=_MIDDLE)
    return [rule for rule in rules[first:end] if rule.left < glyph.centre < rule.right]


def _fits(rule: Mark, sign: Glyph) -> bool:
    overhang = max(sign.start - rule.left, rule.right - sign.end)
    return rule.width >= _MIN_LENGTH_SHARE * sign.width and overhang <= _MAX_OVERHANG_EM * sign.style.size


def _is_link_or_insertion(page: pdfium.PdfPage, sign: Glyph, neighbours: list[Glyph]) -> bool:
    """Whether a sign is a link, or is printed like a tracked change: beside struck-out text, or in its own colour."""
    if any(glyph.is_struck for glyph in neighbours) or any(link.holds(sign) for link in link_boxes(page)):
        return True
    own, *others = bulk.fill_colours([glyph.source for glyph in (sign, *neighbours)])
    return all(dist(own, other) > _MAX_SHADE_DISTANCE for other in others)
