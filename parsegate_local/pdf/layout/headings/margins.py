"""Tell headings from the stationery that looks like them: headers, footers, letterheads and signatures."""

import re
from itertools import zip_longest
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Kind
from parsegate_local.pdf.layout.headings.looks import tag_of
from parsegate_local.pdf.layout.lines import Line, are_level, rows_of
from parsegate_local.pdf.layout.markers import is_number
from parsegate_local.pdf.layout.paragraphs import ends_sentence, list_marker

_MIN_MARGIN_TITLE_RATIO: Final = 1.1
"""To the main text. A running header is seldom larger than the text."""
_MAX_HEADER_TOP_SHARE: Final = 0.062
"""Of the page's height. Word processors put a header 1.25 to 1.5 cm from the edge, and the text 2 cm or more."""
_MAX_TITLE_PITCH_EM: Final = 2.9
"""From a heading's baseline to that of its text, with an empty line between them. A running header is further off."""
MIN_FOOTER_SHARE: Final = 0.92
"""Of the page's height. The last line below this is a footer, since a heading needs text after it."""
_MAX_LETTERHEAD_SHARE: Final = 0.2
"""Of the page's height."""
_MAX_CLOSING_CHARACTERS: Final = 30
"""As in "With our best regards,"."""
_MAX_SIGNATURE_CHARACTERS: Final = 60
"""The job title under a name is shorter than a line of prose."""
_MAX_ADDRESS_CHARACTERS: Final = 120
"""A letterhead may have its whole address in one line."""
_ADDRESS: Final = re.compile(
    r"\b(?:tel|phone|fax|telefon|tél)\b\W{0,3}[+(\d]|www\.|\(\d{3}\) ?\d{3}-\d{4}|\bP\.? ?O\.? Box\b|〒"
    r"|\b(?-i:[A-Z]{2}) \d{5}\b|\b(?-i:[A-Z]{1,2}\d[A-Z\d]? \d[A-Z]{2})\b"
    r"|^\d{1,5}[A-Z]?,? (?:\w+ ){1,3}(?:Street|Road|Avenue|Lane|Drive|Square|Boulevard)\b",
    re.I,
)
"""A telephone number, a web site, a post box, a postcode or a street. An email address is no sign: authors give one."""
_PAGE_NUMBER: Final = re.compile(r"(?:page|seite|página|стр\.) ?\d+(?: ?\S{1,3} ?\d+)?", re.I)


def possible_titles(header: list[Block], body: list[Line], page: Box, size: float) -> list[Block]:
    """Return the blocks in the top margin that may be headings. `size` is that of the main text."""
    lines = [line for block in header for line in block.lines]
    if any(line.parts for line in lines) or len(rows_of(lines)) < len(lines):
        return []  # a heading has nothing beside it
    text_baseline = min((line.baseline for line in body), default=page.bottom)
    return [block for block in header if _is_unlike_header(block.lines[0], text_baseline, page, size)]


def nearest_to_text(header: list[Block], footer: list[Block], body: list[Line]) -> list[Block]:
    """Return the innermost block of each margin, if it may be the first or the last one of the text instead."""
    nearest = footer[:1]
    if header and body:
        last = header[-1].lines[-1]
        if min(line.baseline for line in body) - last.baseline < _MAX_TITLE_PITCH_EM * last.size:
            nearest.append(header[-1])
    lines = [line for block in (*header, *footer) for line in block.lines]
    return [block for block in nearest if _is_alone_in_row(block.lines[0], lines)]


def _is_alone_in_row(line: Line, lines: list[Line]) -> bool:
    return not any(are_level(line, other) for other in lines if other is not line)


def _is_unlike_header(line: Line, text_baseline: float, page: Box, size: float) -> bool:
    is_larger = line.size > _MIN_MARGIN_TITLE_RATIO * size
    is_low = line.top > _MAX_HEADER_TOP_SHARE * page.height
    is_bold_above_text = line.is_bold and text_baseline - line.baseline < _MAX_TITLE_PITCH_EM * line.size
    is_tagged_or_numbered = tag_of(line) is not None or is_number(list_marker(line))
    return is_larger or is_low or is_bold_above_text or is_tagged_or_numbered


def unmark_stationery(blocks: list[Block], page: Box, body: Box, *, title_lines: list[Line]) -> None:
    """Make paragraphs of the headings that are letterheads, signatures or footers, or lie outside `body`.

    Args:
        title_lines: those of a slide's title, which may lie outside.
    """
    lowest = max((block.lines[-1].bottom for block in blocks), default=0.0)
    for index, (block, following) in enumerate(zip_longest(blocks, blocks[1:])):
        if block.kind is not Kind.HEADING:
            continue
        line = block.lines[-1]
        is_footer = line.bottom == lowest and line.top > MIN_FOOTER_SHARE * page.height
        is_letterhead = block is blocks[0] and following is not None and _is_letterhead(following, page)
        is_page_number = _PAGE_NUMBER.fullmatch(line.text) is not None
        is_signature = index > 0 and _is_signature(blocks[index - 1], blocks[index + 1 :])
        is_outside = not body.holds(line) and line not in title_lines
        is_running = is_footer or is_page_number or is_outside
        if is_running or is_letterhead or is_signature:
            block.kind = Kind.LIST_ITEM if list_marker(block.lines[0]) else Kind.PARAGRAPH
            block.level = 0


def _is_signature(before: Block, after: list[Block]) -> bool:
    """Whether a name stands under a closing such as "Yours sincerely,". After a salutation, long lines follow."""
    closing = before.lines[0].text
    if len(before.lines) > 1 or len(closing) > _MAX_CLOSING_CHARACTERS or not closing.endswith(","):
        return False
    below = after[0].lines if after else []
    return not any(ends_sentence(line) or len(line.text) > _MAX_SIGNATURE_CHARACTERS for line in below)


def _is_letterhead(below_name: Block, page: Box) -> bool:
    """Whether the block after a page's first one is an address near the top."""
    lines = below_name.lines
    if lines[0].top > _MAX_LETTERHEAD_SHARE * page.height or ends_sentence(lines[-1]):
        return False
    return all(len(line.text) <= _MAX_ADDRESS_CHARACTERS for line in lines) and any(
        _ADDRESS.search(line.text) for line in lines
    )
