"""Write one page of a result: its Markdown, its text, and the provider's items with their boxes."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from statistics import median
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.result.items import encode_page_items, table_item
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.cells import cell_breaks
from parsegate_local.pdf.layout.lines import Line, line_of
from parsegate_local.pdf.layout.markers import is_bullet
from parsegate_local.pdf.layout.paragraphs import list_marker
from parsegate_local.pdf.output.inline import RunningText
from parsegate_local.pdf.output.line_ends import Joiner
from parsegate_local.pdf.output.lists import Entry, Lists
from parsegate_local.pdf.output.signed_amounts import with_signed_amounts
from parsegate_local.pdf.tables.aligned_text import AlignedText
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.inline_marks import Marks, marks_to_plain

_MARKDOWN_NUMBER: Final = re.compile(r"[0-9]{1,3}[.)]")
_NUMBER_AT_START: Final = re.compile(r"[0-9]{1,9}[.)](?= )")
"""What Markdown takes for the beginning of a list's entry."""
_MAX_CODE_COLUMNS: Final = 200
"""This bounds the spaces that one gap becomes, however small the font."""
_MIN_EMPTY_LINE_RATIO: Final = 1.6
"""An empty line of code doubles the distance between its neighbours."""


@dataclass(frozen=True, slots=True)
class _Written:
    """One block in every form.

    Args:
        entry: None unless it is an entry of a Markdown list.
    """

    item: dict[str, Any]
    text: str
    entry: Entry | None = None


def write_page(
    number: int, parts: Sequence[Block | Table], page: Box, joiner: Joiner, notes: Sequence[str] = ()
) -> ParsedPage:
    """Write the parts, and after them `notes`: plain texts that have no place on the page."""
    lists = Lists()
    written = [_write(part, joiner, lists) for part in with_signed_amounts(parts)]
    written += (_note(text, lists) for text in notes)
    items: list[dict[str, Any]] = []
    for is_list, group in groupby(written, key=lambda block: block.entry is not None):
        if is_list:
            items.append(_list_item(list(group)))
        else:
            items += (block.item for block in group)
    return ParsedPage(
        number,
        markdown="\n\n".join(item["md"] for item in items),
        text="\n".join(block.text for block in written),
        items_json=encode_page_items(number, items, round(page.width, 2), round(page.height, 2)),
    )


def _note(text: str, lists: Lists) -> _Written:
    return _Written({"type": "text", "md": _paragraph_markdown(text, lists), "value": text, "bbox": []}, text)


def _paragraph_markdown(text: str, lists: Lists) -> str:
    """Write a paragraph. A number at the start needs no escape if it is rendered as it stands."""
    number = _NUMBER_AT_START.match(text)
    if number and lists.add(number[0], level=0):
        return f"{number[0]} {markdown_writer.paragraph(text[number.end() :])}"
    lists.close()
    return markdown_writer.paragraph(text)


def _write(part: Block | Table, joiner: Joiner, lists: Lists) -> _Written:
    if isinstance(part, Block) and part.kind is Kind.LIST_ITEM:
        return _entry(part, joiner, lists)
    if isinstance(part, Block) and part.kind is Kind.PARAGRAPH:
        return _paragraph(part, joiner, lists)
    lists.close()
    if isinstance(part, AlignedText):
        return _fenced(part.write(lambda phrase: _aligned_phrase(phrase, joiner)), [part])
    if isinstance(part, Table):
        return _table(part, joiner)
    return _code(part) if part.kind is Kind.CODE else _heading(part, joiner)


def _aligned_phrase(phrase: Line, joiner: Joiner) -> str:
    text = RunningText([phrase], joiner)
    text.level_detached_scripts()
    return text.plain()


def _heading(block: Block, joiner: Joiner) -> _Written:
    text = RunningText(block.lines, joiner)
    markdown = markdown_writer.heading(text.marked(with_emphasis=False), block.level)
    item = {"type": "heading", "md": markdown, "level": block.level, "value": text.plain(), "bbox": _boxes(block.lines)}
    return _Written(item, text.plain(keep_lines=True))


def _paragraph(block: Block, joiner: Joiner, lists: Lists) -> _Written:
    text = RunningText(block.lines, joiner, block.breaks)
    markdown = _paragraph_markdown(text.marked(), lists)
    item = {"type": "text", "md": markdown, "value": text.plain(), "bbox": _boxes(block.lines)}
    return _Written(item, text.plain(keep_lines=True))


def _entry(block: Block, joiner: Joiner, lists: Lists) -> _Written:
    """A bullet or "3." begins an entry of a Markdown list. Any other marker, such as "(b)", begins a paragraph."""
    first, *others = block.lines
    marker = list_marker(first)
    is_ordered = _MARKDOWN_NUMBER.fullmatch(marker) is not None
    rest = _without_marker(first, marker)
    if rest is None or not (is_ordered or is_bullet(marker) or marker == "o") or marker in ("*", "−"):
        return _paragraph(block, joiner, lists)
    breaks = {rest if line is first else line for line in block.breaks}
    text = RunningText([rest, *others], joiner, breaks)
    entry = lists.add(marker if is_ordered else "-", block.level)
    if entry is None:
        markdown = markdown_writer.paragraph(f"{marker} {text.marked()}")
    else:
        markdown = entry.prefix + markdown_writer.paragraph(text.marked()).replace("\n", "\n" + " " * len(entry.prefix))
    value = text.plain() if entry else f"{marker} {text.plain()}"
    item = {"type": "text", "md": markdown, "value": value, "bbox": _boxes(block.lines)}
    return _Written(item, f"{marker} {text.plain(keep_lines=True)}", entry)


def _without_marker(line: Line, marker: str) -> Line | None:
    """The line without its list marker. None if the marker is struck out, or is only a part of the first word."""
    taken = ""
    for index, word in enumerate(line.words[:-1], 1):
        taken += word.text
        if word.is_struck or not marker.startswith(taken):
            break
        if taken == marker:
            return line_of(line.words[index:])
    return None


def _list_item(blocks: list[_Written]) -> dict[str, Any]:
    items = [block.item for block in blocks]
    entries = [block.entry for block in blocks if block.entry]
    markdown = items[0]["md"]
    for (last, entry), item in zip(pairwise(entries), items[1:], strict=True):
        # Without a blank line, Markdown lets only "1." begin a list within another.
        is_interrupting = entry.begins_list and entry.is_ordered and entry.number != 1
        markdown += "\n\n" if is_interrupting or last.is_ordered != entry.is_ordered else "\n"
        markdown += item["md"]
    boxes = [box for item in items for box in item["bbox"]]
    return {"type": "list", "md": markdown, "ordered": entries[0].is_ordered, "items": items, "bbox": boxes}


def _code(block: Block) -> _Written:
    words = [word for line in block.lines for word in line.words]
    column_width = median(word.width / len(word.text) for word in words) or block.lines[0].size
    left = min(line.left for line in block.lines)
    pitches = [lower.baseline - upper.baseline for upper, lower in pairwise(block.lines)]
    code = _code_line(block.lines[0], left, column_width)
    for line, pitch in zip(block.lines[1:], pitches, strict=True):
        code += "\n\n" if pitch > _MIN_EMPTY_LINE_RATIO * min(pitches) else "\n"
        code += _code_line(line, left, column_width)
    return _fenced(code, block.lines)


def _fenced(code: str, lines: Sequence[Box]) -> _Written:
    item = {"type": "code", "md": markdown_writer.code_block(code), "language": None, "value": code}
    return _Written({**item, "bbox": _boxes(lines)}, code)


def _code_line(line: Line, left: float, column_width: float) -> str:
    parts = []
    for is_struck, words in groupby(line.words, key=lambda word: word.is_struck):
        text = ""
        for word in words:
            spaces = min(round((word.left - left) / column_width), _MAX_CODE_COLUMNS)
            if word is not line.words[0] and not word.is_attached:
                spaces = max(spaces, 1)
            text += " " * spaces + word.text
            left = word.right
        parts.append(Marks(is_struck=is_struck).wrap(text))
    return marks_to_plain("".join(parts))


def _table(table: Table, joiner: Joiner) -> _Written:
    breaks = cell_breaks(table)
    cells = [[RunningText(cell, joiner, breaks) for cell in row] for row in table.rows]
    rows = [[cell.plain() for cell in row] for row in cells]
    markdown = markdown_writer.table([[cell.marked(with_emphasis=False) for cell in row] for row in cells])
    text = "\n".join(" ".join(filter(None, row)) for row in rows)
    return _Written({**table_item(markdown, rows), "bbox": _boxes([table])}, text)


def _boxes(lines: Sequence[Box]) -> list[dict[str, float]]:
    """One box for each column that the lines are in, in points from the top left corner of the page."""
    columns = group_neighbours(lines, lambda upper, lower: lower.top >= upper.top)
    return [
        {"x": round(box.left, 2), "y": round(box.top, 2), "w": round(box.width, 2), "h": round(box.height, 2)}
        for box in map(around, columns)
    ]
