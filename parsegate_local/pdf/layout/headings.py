"""Find the headings among a page's blocks, and the depth of its list items."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_bullet, is_number
from parsegate_local.pdf.layout.paragraphs import list_marker

_MIN_SIZE_RATIO: Final = 1.15
_MAX_LINES: Final = 3
_MAX_CHARACTERS: Final = 200
_MAX_SAME_SIZE_CHARACTERS: Final = 110
_MAX_LIST_DEPTH: Final = 3
_CAPTION: Final = re.compile(r"(?:fig(?:ure|\.)?|table|chart|diagram|graph|abb\.|tabelle) ?[A-Z]?[\d:]|source:", re.I)
_SECTION_NUMBER: Final = re.compile(r"(?:\d{1,2}|[A-Z])(?:\.\d{1,2})+\.? +[A-Z]")


def body_size(lines: list[Line]) -> float:
    """Return the size of the main text. Footnotes and tables may have more letters, but are smaller."""
    letters: Counter[float] = Counter()
    for line in lines:
        letters[round(line.size, 1)] += len(line.text) if len(line.text) > 30 else len(line.text) // 4 + 1
    most = max(letters.values(), default=0)
    return max((size for size, count in letters.items() if count >= most / 2), default=0.0)


def mark_headings(blocks: list[Block], lines: list[Line]) -> None:
    """Turn the short blocks that stand out from `lines`, the page's text, into headings."""
    size = body_size(lines)
    bold = sum(len(line.text) for line in lines if line.is_bold)
    is_bold_rare = 2 * bold < sum(len(line.text) for line in lines)
    for block in blocks:
        if block.kind is not Kind.CODE and _stands_out(block, size, is_bold_rare=is_bold_rare):
            block.kind = Kind.HEADING
            block.level = _level(block.lines[0].size / size)


def join_numbered_headings(parts: list[Block | Table]) -> list[Block | Table]:
    """Join each heading that is only a number, such as "III.", to the heading after it."""
    joined: list[Block | Table] = []
    for part in parts:
        last = joined[-1] if joined else None
        if isinstance(last, Block) and isinstance(part, Block) and _is_number_of(last, part):
            last.lines += part.lines
        else:
            joined.append(part)
    return joined


def _is_number_of(first: Block, second: Block) -> bool:
    return first.kind is second.kind is Kind.HEADING and len(first.lines) == 1 and is_number(first.lines[0].text)


def _stands_out(block: Block, size: float, *, is_bold_rare: bool) -> bool:
    first = block.lines[0]
    text = " ".join(line.text for line in block.lines[: _MAX_LINES + 1])
    if len(block.lines) > _MAX_LINES or len(text) > _MAX_CHARACTERS or sum(map(str.isalpha, text)) < 2:
        return False
    if is_bullet(list_marker(first)) or _CAPTION.match(text) or text[-1] in ",;" or text[0].islower():
        return False
    if first.size >= _MIN_SIZE_RATIO * size:
        return not text.endswith(".") or len(text) <= _MAX_SAME_SIZE_CHARACTERS
    if first.size < 0.93 * size or len(text) > _MAX_SAME_SIZE_CHARACTERS or len(first.parts) > 2:
        return False
    if is_bold_rare and all(line.is_bold for line in block.lines):
        return not text.endswith(".") or len(text.split()) <= 8
    is_styled = text.isupper() or first.words[-1].style.is_italic or first.size > 1.04 * size
    return is_styled and _SECTION_NUMBER.match(text) is not None and not text.endswith(".")


def _level(size_ratio: float) -> int:
    if size_ratio >= 1.6:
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
        while indents and line.left < indents[-1] + 0.8 * line.size:
            indents.pop()
        block.level = min(len(indents), _MAX_LIST_DEPTH)
        indents.append(line.left)
