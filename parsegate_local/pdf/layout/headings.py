"""Find the headings among a page's blocks, and the depth of its list items."""

from __future__ import annotations

import re
from collections import Counter
from itertools import zip_longest
from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Kind
from parsegate_local.pdf.layout.lines import Line, rows_of
from parsegate_local.pdf.layout.markers import is_bullet
from parsegate_local.pdf.layout.paragraphs import ends_sentence, list_marker

_MIN_SIZE_RATIO: Final = 1.15
"""To the main text. Type this much larger is a heading even if it is not bold: 14 points on 12."""
_MIN_TITLE_RATIO: Final = 1.6
"""To the main text. Type this much larger starts at the first level."""
_MIN_NOTICEABLE_RATIO: Final = 1.04
"""To the main text: half a point more on 11. Less is rounding."""
_MIN_BOLD_RATIO: Final = 0.93
"""To the main text. Smaller bold type is a label or a caption."""
_MIN_MARGIN_TITLE_RATIO: Final = 1.1
"""To the main text. A running header is seldom larger than the text."""
_MAX_HEADER_TOP_SHARE: Final = 0.062
"""Of the page's height. Word processors put a header 1.25 to 1.5 cm from the edge, and the text 2 cm or more."""
_MIN_FOOTER_SHARE: Final = 0.92
"""Of the page's height. The last line below this is a footer, since a heading needs text after it."""
_MAX_LETTERHEAD_SHARE: Final = 0.2
"""Of the page's height."""
_MAX_LINES: Final = 3
"""A longer block in large or bold type is a quotation or a warning."""
_MAX_CHARACTERS: Final = 200
"""The same, for wide lines."""
_MAX_SAME_SIZE_CHARACTERS: Final = 110
"""About one line. Weight alone is a weaker sign than size."""
_MAX_SENTENCE_WORDS: Final = 8
"""A longer bold text that ends in a full stop is a sentence."""
_MAX_SHORT_LINE_CHARACTERS: Final = 30
_SHORT_LINE_DIVISOR: Final = 4
"""Short lines are mostly cells and labels, so their letters count this much less towards the main size."""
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
_MAX_LIST_DEPTH: Final = 3
"""Deeper indents are more often a table's columns than levels of a list."""
_MIN_LIST_INDENT_EM: Final = 0.8
"""Numbers that are aligned on the right shift an item by less."""
_CAPTION: Final = re.compile(r"(?:fig(?:ure|\.)?|table|chart|diagram|graph|abb\.|tabelle) ?[A-Z]?[\d:]|source:", re.I)
_SECTION_NUMBER: Final = re.compile(r"(?:\d{1,2}|[A-Z])(?:\.\d{1,2})+\.? +[A-Z]")


def body_size(lines: list[Line]) -> float:
    """Return the size of the main text. Footnotes and tables may have more letters, but are smaller."""
    letters: Counter[float] = Counter()
    for line in lines:
        count = len(line.text)
        if count <= _MAX_SHORT_LINE_CHARACTERS:
            count = count // _SHORT_LINE_DIVISOR + 1
        letters[round(line.size, 1)] += count
    max_count = max(letters.values(), default=0)
    return max((size for size, count in letters.items() if count >= max_count / 2), default=0.0)


def mark_headings(blocks: list[Block], lines: list[Line]) -> None:
    """Turn the short blocks that stand out from `lines`, the page's text, into headings."""
    size = body_size(lines)
    bold = sum(len(line.text) for line in lines if line.is_bold)
    is_bold_rare = 2 * bold < sum(len(line.text) for line in lines)
    for block in blocks:
        if block.kind is not Kind.CODE and _stands_out(block, size, is_bold_rare=is_bold_rare):
            block.kind = Kind.HEADING
            block.level = _level(block.lines[0].size / size)


def possible_titles(header: list[Block], page: Box, size: float) -> list[Block]:
    """Return the blocks in the top margin that may be headings. `size` is that of the main text.

    A heading there has nothing beside it, and is either larger than the text or as low as the text may begin.
    """
    lines = [line for block in header for line in block.lines]
    if any(line.parts for line in lines) or len(rows_of(lines)) < len(lines):
        return []
    return [
        block
        for block in header
        if block.lines[0].size > _MIN_MARGIN_TITLE_RATIO * size
        or block.lines[0].top > _MAX_HEADER_TOP_SHARE * page.height
    ]


def unmark_stationery(blocks: list[Block], page: Box, body: Box) -> None:
    """Make paragraphs of the headings that are letterheads, signatures or footers, or lie outside `body`."""
    lowest = max((block.lines[-1].bottom for block in blocks), default=0.0)
    for index, (block, following) in enumerate(zip_longest(blocks, blocks[1:])):
        if block.kind is not Kind.HEADING:
            continue
        line = block.lines[-1]
        is_footer = line.bottom == lowest and line.top > _MIN_FOOTER_SHARE * page.height
        is_letterhead = block is blocks[0] and following is not None and _is_letterhead(following, page)
        is_page_number = _PAGE_NUMBER.fullmatch(line.text) is not None
        is_signature = index > 0 and _is_signature(blocks[index - 1], blocks[index + 1 :])
        if is_footer or is_letterhead or is_signature or is_page_number or not body.holds(line):
            block.kind = Kind.LIST_ITEM if list_marker(block.lines[0]) else Kind.PARAGRAPH
            block.level = 0


def _is_signature(before: Block, after: list[Block]) -> bool:
    """Whether a name stands under a closing such as "Yours sincerely,". After a salutation, long lines follow."""
    closing = before.lines[0].text
    if len(before.lines) > 1 or len(closing) > _MAX_SHORT_LINE_CHARACTERS or not closing.endswith(","):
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


def _stands_out(block: Block, size: float, *, is_bold_rare: bool) -> bool:
    first = block.lines[0]
    text = " ".join(line.text for line in block.lines[: _MAX_LINES + 1])
    if len(block.lines) > _MAX_LINES or len(text) > _MAX_CHARACTERS or sum(map(str.isalpha, text)) < 2:
        return False
    if is_bullet(list_marker(first)) or _CAPTION.match(text) or text[-1] in ",;" or text[0].islower():
        return False
    if first.size >= _MIN_SIZE_RATIO * size:
        return not text.endswith(".") or len(text) <= _MAX_SAME_SIZE_CHARACTERS
    if first.size < _MIN_BOLD_RATIO * size or len(text) > _MAX_SAME_SIZE_CHARACTERS or len(first.parts) > 2:
        return False
    if is_bold_rare and all(line.is_bold for line in block.lines):
        return not text.endswith(".") or len(text.split()) <= _MAX_SENTENCE_WORDS
    is_styled = text.isupper() or first.words[-1].style.is_italic or first.size > _MIN_NOTICEABLE_RATIO * size
    return is_styled and _SECTION_NUMBER.match(text) is not None and not text.endswith(".")


def _level(size_ratio: float) -> int:
    """Return the highest level that a heading of this size can have. `Outline` may lower it."""
    if size_ratio >= _MIN_TITLE_RATIO:
        return 1
    return 2 if size_ratio >= _MIN_SIZE_RATIO else 3


def mark_list_depths(blocks: list[Block]) -> None:
    """Give each list item its depth, from the indents of the items before it."""
    indents: list[float] = []
    top = 0.0
    for block in blocks:
        if block.kind is not Kind.LIST_ITEM:
            indents.clear()
            continue
        line = block.lines[0]
        if line.top < top:
            indents.clear()  # a new column
        top = block.lines[-1].top
        while indents and line.left < indents[-1] + _MIN_LIST_INDENT_EM * line.size:
            indents.pop()
        block.level = min(len(indents), _MAX_LIST_DEPTH)
        indents.append(line.left)
