"""Write one page of a result: its Markdown, its text, and the provider's items with their boxes."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from statistics import median
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.result.items import encode_page_items, table_item
from parsegate_local.clean_text import escape_markdown_line, markdown_table
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.lines import Line, line_of
from parsegate_local.pdf.layout.markers import is_bullet
from parsegate_local.pdf.layout.paragraphs import ends_sentence, list_marker
from parsegate_local.pdf.output.inline import RunningText
from parsegate_local.pdf.output.line_ends import Joiner

_MARKDOWN_NUMBER: Final = re.compile(r"\d{1,3}[.)]")
_MAX_CODE_COLUMNS: Final = 200


@dataclass(frozen=True, slots=True)
class _Written:
    """One block in every form.

    Args:
        is_ordered: None unless it is an entry of a Markdown list.
    """

    item: dict[str, Any]
    text: str
    is_ordered: bool | None = None


def write_page(
    number: int, parts: Sequence[Block | Table], page: Box, joiner: Joiner, notes: Sequence[str] = ()
) -> ParsedPage:
    """Write the parts, and after them `notes`: plain texts that have no place on the page."""
    written = [_write(part, joiner) for part in parts]
    written += map(_note, notes)
    items: list[dict[str, Any]] = []
    for is_list, group in groupby(written, key=lambda block: block.is_ordered is not None):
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


def _note(text: str) -> _Written:
    return _Written({"type": "text", "md": _escaped(text), "value": text, "bbox": []}, text)


def _escaped(markdown: str) -> str:
    lines = map(escape_markdown_line, markdown.split("\n"))
    return "\n".join(f"\\{line}" if line.startswith("- ") else line for line in lines)


def _write(part: Block | Table, joiner: Joiner) -> _Written:
    if isinstance(part, Table):
        return _table(part, joiner)
    if part.kind is Kind.CODE:
        return _code(part)
    if part.kind is Kind.LIST_ITEM:
        return _entry(part, joiner)
    if part.kind is Kind.HEADING:
        text = RunningText(part.lines, joiner)
        markdown = f"{'#' * part.level} {text.markdown(with_emphasis=False)}"
        item = {"type": "heading", "md": markdown, "level": part.level, "value": text.plain()}
    else:
        text = RunningText(part.lines, joiner, part.breaks)
        item = {"type": "text", "md": _escaped(text.markdown()), "value": text.plain()}
    return _Written({**item, "bbox": _boxes(part.lines)}, text.plain(keep_lines=True))


def _entry(block: Block, joiner: Joiner) -> _Written:
    """A bullet or "3." begins an entry of a Markdown list. Any other marker, such as "(b)", begins a paragraph."""
    first, *others = block.lines
    marker = list_marker(first)
    is_ordered = _MARKDOWN_NUMBER.fullmatch(marker) is not None
    rest = _without_marker(first, marker)
    if rest is None or not (is_ordered or is_bullet(marker) or marker == "o") or marker in ("*", "−"):
        return _write(Block(Kind.PARAGRAPH, block.lines, breaks=block.breaks), joiner)
    breaks = {rest if line is first else line for line in block.breaks}
    text = RunningText([rest, *others], joiner, breaks)
    start = f"{'   ' * block.level}{marker if is_ordered else '-'} "
    markdown = start + _escaped(text.markdown()).replace("\n", "\n" + " " * len(start))
    item = {"type": "text", "md": markdown, "value": text.plain(), "bbox": _boxes(block.lines)}
    return _Written(item, f"{marker} {text.plain(keep_lines=True)}", is_ordered)


def _without_marker(line: Line, marker: str) -> Line | None:
    """None if the marker is struck out, or is only a part of the first word."""
    taken = ""
    for index, word in enumerate(line.words[:-1], 1):
        taken += word.text
        if word.is_struck or not marker.startswith(taken):
            break
        if taken == marker:
            return line_of(line.words[index:])
    return None


def _list_item(entries: list[_Written]) -> dict[str, Any]:
    """Indents are dropped where Markdown would read the first entry as code, or count on past a restart."""
    numbers = [int(found[0]) for entry in entries if (found := re.match(r"\d+", entry.item["md"]))]
    if entries[0].item["md"].startswith(" ") or any(second != first + 1 for first, second in pairwise(numbers)):
        for entry in entries:
            entry.item["md"] = entry.item["md"].lstrip(" ")
    items = [entry.item for entry in entries]
    markdown = items[0]["md"]
    for last, entry in pairwise(entries):
        # Without a blank line, Markdown lets only "1." begin a list within another.
        markdown += ("\n" if last.is_ordered == entry.is_ordered else "\n\n") + entry.item["md"]
    boxes = [box for item in items for box in item["bbox"]]
    return {"type": "list", "md": markdown, "ordered": entries[0].is_ordered, "items": items, "bbox": boxes}


def _code(block: Block) -> _Written:
    words = [word for line in block.lines for word in line.words]
    column_width = median(word.width / len(word.text) for word in words) or block.lines[0].size
    left = min(line.left for line in block.lines)
    pitches = [lower.baseline - upper.baseline for upper, lower in pairwise(block.lines)]
    code = _code_line(block.lines[0], left, column_width)
    for line, pitch in zip(block.lines[1:], pitches, strict=True):
        code += "\n\n" if pitch > 1.6 * min(pitches) else "\n"
        code += _code_line(line, left, column_width)
    fence = "~~~" if "```" in code else "```"
    item = {"type": "code", "md": f"{fence}\n{code}\n{fence}", "language": None, "value": code}
    return _Written({**item, "bbox": _boxes(block.lines)}, code)


def _code_line(line: Line, left: float, column_width: float) -> str:
    text = ""
    for word in line.words:
        spaces = min(round((word.left - left) / column_width), _MAX_CODE_COLUMNS)
        if text and not word.is_attached and word.left - left > 0.25 * column_width:
            spaces = max(spaces, 1)
        text += " " * spaces + word.text
        left = word.right
    return text


def _table(table: Table, joiner: Joiner) -> _Written:
    cells = [[RunningText(cell, joiner, _cell_breaks(cell)) for cell in row] for row in table.rows]
    rows = [[cell.plain() for cell in row] for row in cells]
    markdown = markdown_table([[cell.markdown(with_emphasis=False) for cell in row] for row in cells])
    text = "\n".join(" ".join(filter(None, row)) for row in rows)
    return _Written({**table_item(markdown, rows), "bbox": _boxes([table])}, text)


def _cell_breaks(lines: list[Line]) -> set[Line]:
    """A cell's list items and paragraphs each begin a line."""
    return {
        upper
        for upper, lower in pairwise(lines)
        if lower.marker or is_bullet(list_marker(lower)) or _is_new_paragraph(upper, lower)
    }


def _is_new_paragraph(upper: Line, lower: Line) -> bool:
    return ends_sentence(upper) and lower.baseline - upper.baseline > 1.6 * upper.size


def _boxes(lines: Sequence[Box]) -> list[dict[str, float]]:
    """One box for each column that the lines are in, in points from the top left corner of the page."""
    columns = [[lines[0]]]
    for upper, lower in pairwise(lines):
        if lower.top < upper.top:
            columns.append([])
        columns[-1].append(lower)
    return [
        {"x": round(box.left, 2), "y": round(box.top, 2), "w": round(box.width, 2), "h": round(box.height, 2)}
        for box in map(around, columns)
    ]
