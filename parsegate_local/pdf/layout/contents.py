"""Recognize a table of contents, which is read across although it looks like a table."""

import re
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind
from parsegate_local.pdf.layout.lines import Line

_LEADER: Final = re.compile(r"(?:[.·…] ?){4}")
_PAGE_NUMBER: Final = re.compile(r"\d{1,4}|[ivxl]{1,6}", re.I)
_LED_PAGE_NUMBER: Final = re.compile(rf"{_LEADER.pattern} *({_PAGE_NUMBER.pattern})$", re.I)
_TITLE: Final = re.compile(
    r"\W*(?:(?:table of |brief |detailed )?contents?|inhalt(?:sverzeichnis)?|inhoud(?:sopgave)?|sommaire"
    r"|table des matières|[ií]ndice|sum[aá]rio|contenidos?|содержание|оглавление|目 *[录錄次])"
    r"\W*(?:cont\w+\W*)?$",
    re.I,
)
_MAX_HEADING_ROWS: Final = 4
"""The word "Contents" may stand below the document's title."""
_MIN_ENTRIES: Final = 4
"""Fewer rows may end in ascending numbers by chance."""
_MIN_ENTRY_SHARE: Final = 1 / 3
"""Of the rows. The others are wrapped titles and the names of parts."""
_MAX_WRAP_PITCH_EM: Final = 1.35
"""The lines of one title are single-spaced."""
_MIN_WRAP_SHARE: Final = 0.7
"""A title that wraps fills this much of its row, apart from the page number."""
_END_CHARACTERS: Final = 40
_MIN_LONG_ENTRIES: Final = 8
"""Without a heading or lines of dots, it takes this many titles of three or more words."""


def is_contents(rows: list[Line], header: list[Line]) -> bool:
    """Whether the rows are one column of titles, each with a page number at its end, in ascending order."""
    entries = {row: number for row in rows if (number := page_number(row))}
    if len(entries) < max(_MIN_ENTRIES, _MIN_ENTRY_SHARE * len(rows)):
        return False
    numbers = [int(number) for number in entries.values() if number.isdecimal()]
    at_top = [*header, *rows[:_MAX_HEADING_ROWS]]
    has_heading = any(_TITLE.match(part.text) for row in at_top for part in row.parts or [row])
    # Under such a heading, "Chapter One" may stand apart from its title, and a list of figures may follow.
    slack = int(has_heading)
    if sum(first > second for first, second in pairwise(numbers)) > slack:
        return False
    if any(_count_titles(row) > 1 + slack or _has_inner_page_number(row) for row in rows):
        return False
    if has_heading or any(_LEADER.search(row.text) for row in rows):
        return True
    return sum(len(row.words) > 3 for row in entries) >= _MIN_LONG_ENTRIES


def contents_blocks(rows: list[Line]) -> list[Block]:
    """Return one block for each entry. A title may wrap before or after its page number."""
    blocks: list[Block] = []
    for row in rows:
        if _TITLE.match(row.text):
            blocks.append(Block(Kind.HEADING, [row], level=1))
        elif blocks and _wraps(blocks[-1], row):
            blocks[-1].lines.append(row)
        else:
            blocks.append(Block(Kind.PARAGRAPH, [row]))
    return blocks


def contents_titles(blocks: list[Block]) -> list[Block]:
    """Return the blocks that may be headings, such as "List of tables": they are larger than every entry."""
    entry_size = max((line.size for block in blocks for line in block.lines if page_number(line)), default=0.0)
    return [block for block in blocks if block.kind is Kind.PARAGRAPH and block.lines[0].size > entry_size]


def _wraps(block: Block, row: Line) -> bool:
    last = block.lines[-1]
    is_close = row.baseline - last.baseline < _MAX_WRAP_PITCH_EM * row.size and last.is_bold == row.is_bold
    is_unfinished = page_number(last) is None and last.right > row.left + _MIN_WRAP_SHARE * (row.width - 2 * row.size)
    return block.kind is Kind.PARAGRAPH and is_close and is_unfinished and not row.marker


def page_number(row: Line) -> str | None:
    """Return the number that ends a row after a gap or a line of dots."""
    if row.parts and _PAGE_NUMBER.fullmatch(row.parts[-1].text):
        return row.parts[-1].text
    led = _LED_PAGE_NUMBER.search(row.text[-_END_CHARACTERS:])
    return led[1] if led else None


def _count_titles(row: Line) -> int:
    return sum(any(map(str.isalnum, part.text)) for part in row.parts[:-1]) + (page_number(row) is None)


def _has_inner_page_number(row: Line) -> bool:
    """Then the entries stand in two columns."""
    inner = row.parts[:-1]
    return any(part.text.isdecimal() for part in inner[1:]) or any(
        _LED_PAGE_NUMBER.search(part.text[-_END_CHARACTERS:]) for part in inner
    )
