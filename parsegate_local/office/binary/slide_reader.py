"""Reads a PowerPoint 97-2003 file with its tables, which anydoc takes for text boxes."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from anydoc import Block, to_document

from domain.job.documents import ParsedPage
from parsegate_local.office.binary.prepare import prepare_old_format
from parsegate_local.office.binary.slide_tables import CELL_MARK, END_MARK
from parsegate_local.office.markdown import CellTable, render_page

_CELL: Final = re.compile(rf"{CELL_MARK} ([0-9]+) ([0-9]+)")


def read_ppt(data: bytes) -> ParsedPage:
    """Return one page: each slide that is shown, followed by its speaker notes."""
    document = to_document(prepare_old_format(data, "ppt"), "ppt")
    return render_page(1, list(_with_tables(document.blocks)), document.notes)


def _with_tables(blocks: Iterable[Block]) -> Iterator[Block | CellTable]:
    """Replace the marked cells with their tables."""
    cells: dict[tuple[int, int], list[Block]] = {}
    cell: list[Block] | None = None
    for block in blocks:
        text = block.content[0].text if block.content else None
        if place := _CELL.fullmatch(text or ""):
            cell = cells.setdefault((int(place[1]), int(place[2])), [])
        elif cell is None:
            yield block
        elif text == END_MARK:
            yield _table(cells)
            cells = {}
            cell = None
        else:
            cell.append(block)


def _table(cells: Mapping[tuple[int, int], list[Block]]) -> CellTable:
    rows = range(max(row for row, _ in cells) + 1)
    columns = range(max(column for _, column in cells) + 1)
    return CellTable([[cells.get((row, column), []) for column in columns] for row in rows])
