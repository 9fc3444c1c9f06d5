"""Judge headings that follow each other with no text between them: some are one title, and some are no heading."""

import re
from collections.abc import Collection
from dataclasses import replace
from itertools import groupby
from typing import Final, TypeGuard

from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.headings.looks import tag_of
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_number
from parsegate_local.pdf.layout.paragraphs import have_one_size, list_marker
from parsegate_local.pdf.writing_systems import is_unspaced

_MAX_PITCH_EM: Final = 1.5
"""From baseline to baseline. Lines that belong together are this close, and a new heading has more space above it."""
_MAX_OFF_CENTRE_EM: Final = 1.0
"""Stray spaces at one end of a centred line shift it by less."""
_MIN_LABELS: Final = 4
"""An outline may go down three levels at once, in one type."""
_MAX_DATELINE_WORDS: Final = 6
"""As in "Last updated on 5 August 2024"."""
_DATE_AT_END: Final = re.compile(r"\b\d{1,2}(?:[-./]\d{1,2}[-./]|\w{0,2}[.,]? (?:[^\W\d]+\.? )?)(?:19|20)\d\d$")
"""A day and a year, with the month in any language. A year alone is often part of a title."""
_DIVISION: Final = re.compile(r"[^\W\d_]+ (?:\d{1,2}|[IVX]+|[A-Z])\b[.:]?")
"""Such as "Chapter 3", "PART II" or "Annex B"."""


def settle_heading_runs(parts: list[Block | Table], whole_titles: Collection[Line]) -> list[Block | Table]:
    """Join the pieces of each title, and make paragraphs of the names and dates that only stand under a heading.

    Args:
        whole_titles: the first lines of headings that are known not to continue the one above them.
    """
    _unmark_labels(parts)
    settled: list[Block | Table] = []
    for index, part in enumerate(parts):
        if _is_heading(part) and settled and _is_heading(last := settled[-1]):
            is_spaced = _is_spaced(last) and _is_spaced(part)
            is_one_title = is_spaced and (_is_division_of(last, part) or _wraps_into(last, part))
            if (is_one_title and part.lines[0] not in whole_titles) or _is_number(last):
                settled[-1] = replace(last, lines=last.lines + part.lines, level=min(last.level, part.level))
                continue
            heads_nothing = any(map(_is_heading, parts[index + 1 : index + 2]))
            is_detail = _is_dateline(last, part) or (heads_nothing and _is_value(last, part))
            if is_spaced and is_detail:
                part.kind = Kind.PARAGRAPH
                part.level = 0
        settled.append(part)
    return settled


def _unmark_labels(parts: list[Block | Table]) -> None:
    """Make paragraphs of a stack of headings that are set alike: the labels of a form, or a list of names."""
    for look, group in groupby(parts, key=_label_look):
        labels = [part for part in group if _is_heading(part)]
        if look and len(labels) >= _MIN_LABELS:
            for label in labels:
                label.kind = Kind.PARAGRAPH
                label.level = 0


def _label_look(part: Block | Table) -> tuple[object, ...] | None:
    """Return a key that the labels of one stack share, or None if the part cannot be a label."""
    if not _is_heading(part) or not _is_unnumbered(part):
        return None
    line = part.lines[0]
    if tag_of(line) or part.lines[-1].text.endswith("?"):
        return None
    word = line.words[0]
    return round(line.left), word.style, word.colour, word.is_underlined, line.text.isupper()


def _is_heading(part: Block | Table) -> TypeGuard[Block]:
    return isinstance(part, Block) and part.kind is Kind.HEADING


def _is_number(heading: Block) -> bool:
    """Whether a heading is only a number, such as "III."."""
    return len(heading.lines) == 1 and is_number(heading.lines[0].text)


def _is_spaced(heading: Block) -> bool:
    """Whether it has no Chinese or Japanese, whose breaks and joins decide whether a page is kept."""
    return not any(is_unspaced(sign) for line in heading.lines for sign in line.text)


def _is_unnumbered(heading: Block) -> bool:
    """Whether it begins with a capital, and has no number of its own."""
    line = heading.lines[0]
    return line.text[0].isupper() and not list_marker(line) and not _DIVISION.match(line.text)


def _is_division_of(upper: Block, lower: Block) -> bool:
    """Whether a heading such as "Chapter 3" stands over its title. A smaller heading would be its first section."""
    label, title = upper.lines[0], lower.lines[0]
    is_division = len(upper.lines) == 1 and _DIVISION.fullmatch(label.text) is not None
    is_as_large = title.size > label.size or have_one_size(label, title)
    return is_division and is_as_large and title.top > label.top and _is_unnumbered(lower)


def _wraps_into(upper: Block, lower: Block) -> bool:
    """Whether a centred title goes on in the next line."""
    end, start = upper.lines[-1], lower.lines[0]
    is_open = end.text[-1].islower() and _is_unnumbered(lower) and not _is_dateline(upper, lower)
    return is_open and _is_next_line(end, start) and _are_centred_alike(end, start)


def _is_dateline(upper: Block, lower: Block) -> bool:
    """Whether a date is centred under a title, and set like it."""
    text = " ".join(line.text for line in lower.lines)
    is_date = len(text.split()) <= _MAX_DATELINE_WORDS and _DATE_AT_END.search(text) is not None
    return is_date and _are_centred_alike(upper.lines[-1], lower.lines[0])


def _is_value(upper: Block, lower: Block) -> bool:
    """Whether a heading is what a label such as "Owner:" announces in the line above it."""
    label = upper.lines[-1]
    return label.text.endswith(":") and _is_next_line(label, lower.lines[0]) and _is_unnumbered(lower)


def _is_next_line(upper: Line, lower: Line) -> bool:
    return 0 < lower.baseline - upper.baseline <= _MAX_PITCH_EM * upper.size


def _are_centred_alike(upper: Line, lower: Line) -> bool:
    """Whether two lines have one size and one middle, and not merely because they have the same edges."""
    off_centre = abs(upper.left + upper.right - lower.left - lower.right) / 2
    return have_one_size(upper, lower) and off_centre <= _MAX_OFF_CENTRE_EM * upper.size < abs(upper.left - lower.left)
