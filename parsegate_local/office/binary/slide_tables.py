"""Puts the cells of a PPT file's tables in their reading order. The layouts follow [MS-PPT] and [MS-ODRAW].

A table is a group with a rectangle for each cell, stored in any order, and often last first. anydoc reads each as a
text box. So a paragraph with its row and column is put before each cell, from which `slide_reader` builds the table.
"""

import struct
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from parsegate_local.office.binary.slide_records import Record, find_record, join_records, records_in
from parsegate_local.office.binary.slide_text import has_text, plain_paragraph

CELL_MARK: Final = "table-cell-7d41b09e52c6"
"""Begins the paragraph before a cell. The cell's row and column follow, counted from 0."""
END_MARK: Final = "end-of-table-7d41b09e52c6"

_GROUP: Final = 0xF003
_SHAPE: Final = 0xF004
_SHAPE_TYPE: Final = 0xF00A
_TEXT_BOX: Final = 0xF00D
_CHILD_ANCHOR: Final = 0xF00F
_PROPERTY_LISTS: Final = frozenset({0xF00B, 0xF121, 0xF122})
_PROPERTY: Final = struct.Struct("<HI")
_TABLE_FLAGS: Final = 0x039F
_IS_TABLE: Final = 0x1
_LINE: Final = 20
"""The type of the shapes that draw a table's borders."""
_EDGES: Final = struct.Struct("<4i")

_EDGE_TOLERANCE: Final = 0.25
"""Edges are rounded. Those that differ by less than this part of the smallest cell begin the same row or column."""
_MAX_PLACES_PER_CELL: Final = 16
"""Merged cells cover several places of a grid. Shapes that would need more are scattered, and form no grid."""


class _Cell(NamedTuple):
    shape: Record
    left: int
    top: int
    right: int
    bottom: int


class _PlacedCell(NamedTuple):
    row: int
    column: int
    shape: Record


def arrange_tables(container: bytes, *, marks_cells: bool) -> bytes:
    """Return a container's body with each table's cells in order. With `marks_cells`, those of a grid get marks."""
    if _TABLE_FLAGS.to_bytes(2, "little") not in container:
        return container
    records = []
    for record in records_in(container):
        body = arrange_tables(record.body, marks_cells=marks_cells) if record.is_container else record.body
        if record.kind == _GROUP and _is_table(body):
            body = join_records(_arranged(body, marks_cells=marks_cells))
        records.append(record._replace(body=body))
    return join_records(records)


def _is_table(group: bytes) -> bool:
    """A group's first shape has the properties of the group itself."""
    lists = (record for record in records_in(find_record(group, _SHAPE).body) if record.kind in _PROPERTY_LISTS)
    for properties in lists:
        count = min(properties.instance, len(properties.body) // _PROPERTY.size)
        values = dict(_PROPERTY.iter_unpack(properties.body[: count * _PROPERTY.size]))
        if values.get(_TABLE_FLAGS, 0) & _IS_TABLE:
            return True
    return False


def _arranged(table: bytes, *, marks_cells: bool) -> Iterator[Record]:
    """Yield a table's own shape, its cells with text, and then whatever else it holds."""
    own_shape, *shapes = records_in(table)
    cells = []
    others = []
    for shape in shapes:
        if cell := _as_cell(shape):
            cells.append(cell)
        else:
            others.append(shape)
    placed = _placed_texts(cells)

    yield own_shape
    if marks_cells and _is_grid(placed, len(cells)):
        for row, column, shape in placed:
            yield from plain_paragraph(f"{CELL_MARK} {row} {column}")
            yield shape
        yield from plain_paragraph(END_MARK)
    else:
        yield from (cell.shape for cell in placed)
    yield from others


def _as_cell(shape: Record) -> _Cell | None:
    """Return a shape with its edges, or None if it is a border, a group, or has no place."""
    if shape.kind != _SHAPE or find_record(shape.body, _SHAPE_TYPE).instance == _LINE:
        return None
    anchor = find_record(shape.body, _CHILD_ANCHOR).body
    if len(anchor) != _EDGES.size:
        return None
    cell = _Cell(shape, *_EDGES.unpack(anchor))
    has_area = cell.left < cell.right and cell.top < cell.bottom
    return cell if has_area or _has_text(shape) else None


def _has_text(shape: Record) -> bool:
    return has_text(find_record(shape.body, _TEXT_BOX).body)


def _placed_texts(cells: Sequence[_Cell]) -> list[_PlacedCell]:
    """Return the cells that have text, row by row. A merged cell is in its first row and column."""
    tops = _grid_lines([(cell.top, cell.bottom) for cell in cells])
    lefts = _grid_lines([(cell.left, cell.right) for cell in cells])
    placed = [
        _PlacedCell(bisect_right(tops, cell.top) - 1, bisect_right(lefts, cell.left) - 1, cell.shape)
        for cell in cells
        if _has_text(cell.shape)
    ]
    return sorted(placed, key=lambda cell: (cell.row, cell.column))


def _grid_lines(extents: Sequence[tuple[int, int]]) -> list[int]:
    """Return where the rows or the columns begin, given where each cell begins and ends."""
    smallest = min((end - start for start, end in extents if start < end), default=0)
    lines: list[int] = []
    for start, _ in sorted(extents):
        if not lines or start - lines[-1] > smallest * _EDGE_TOLERANCE:
            lines.append(start)
    return lines


def _is_grid(texts: Sequence[_PlacedCell], cell_count: int) -> bool:
    """Whether there are several texts, and each has a place of its own."""
    places = {(text.row, text.column) for text in texts}
    if len(texts) < 2 or len(places) < len(texts):
        return False
    row_count = max(text.row for text in texts) + 1
    column_count = max(text.column for text in texts) + 1
    return row_count * column_count <= cell_count * _MAX_PLACES_PER_CELL
