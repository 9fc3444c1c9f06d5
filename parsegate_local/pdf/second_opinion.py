"""Take from liteparse what PDFium does not give: recognized words, unruled tables and undrawn field values."""

import re
from collections.abc import Collection, Iterator
from math import isfinite
from statistics import median
from typing import Final

from liteparse.types import AnnotationRect, LayoutBlock

from parsegate_local.pdf.engine import Layout
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink.visibility import COVERED
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.grids import cell_lines, divide_rows
from parsegate_local.pdf.layout.line_numbers import is_number
from parsegate_local.pdf.layout.lines import Line, build_lines, level_groups
from parsegate_local.pdf.layout.markers import may_stand_apart
from parsegate_local.pdf.layout.rough_words import words_from_boxes
from parsegate_local.pdf.layout.words import Word
from parsegate_local.writing.clean_text import clean

_MAX_LABEL_WORDS: Final = 6
"""More words beside a row are a line of prose."""
_MIN_LABELLED_SHARE: Final = 0.7
"""Of a table's rows. The header and the totals often have no label."""
_MIN_TITLE_RATIO: Final = 1.6
"""A table's own header is less than this many times the size of its cells."""
_MIN_COLUMNS: Final = 2
"""One column of prose is no table, whether it is in frames or beside its line numbers."""
_MAX_SHORT_VALUE_CHARACTERS: Final = 5
_PASSWORD_FIELD: Final = 1 << 13


def found_words(layout: Layout) -> list[Word]:
    """Return the words that liteparse read, with or without OCR."""
    items = (item for item in layout.text_items if isfinite(item.x + item.y + item.width + item.height))
    return words_from_boxes(
        (item.text, Box(item.x, item.y, item.x + item.width, item.y + item.height)) for item in items
    )


def found_tables(layout: Layout, words: list[Word], line_numbers: Collection[Word] = ()) -> list[Table]:
    """Return liteparse's tables, filled with `words` except the line numbers. Its own text would lack their repairs."""
    tables = []
    for block in layout.blocks or ():
        if block.kind == "table" and (table := _filled(block, words, line_numbers)):
            tables.append(table)
            words = [word for word in words if not table.holds(word)]
    return tables


def _filled(block: LayoutBlock, words: list[Word], line_numbers: Collection[Word]) -> Table | None:
    rows = [[_box(cell.bbox) for cell in row] for row in (block.header, *(block.rows or ())) if row]
    places = {(y, x): box for y, row in enumerate(rows) for x, box in enumerate(row) if box is not None}
    if not places:
        return None
    area = around(places.values())
    row_boxes = {y: around(filter(None, row)) for y, row in enumerate(rows) if any(row)}
    column_boxes = {x: around(box for place, box in places.items() if place[1] == x) for _, x in places}
    cells: list[list[list[Word]]] = [[[] for _ in range(max(map(len, rows)))] for _ in rows]
    for word in _without_title(list(filter(area.holds, words))):
        y = min(row_boxes, key=lambda y: _apart(word.middle, row_boxes[y].top, row_boxes[y].bottom))
        own = {x: box for x, box in enumerate(rows[y]) if box is not None and box.holds(word)} or column_boxes
        x = min(own, key=lambda x: _apart(word.centre, own[x].left, own[x].right))
        cells[y][x].append(word)
    _add_missed_labels(cells, row_boxes, area, words)
    if _count_columns_of_text(cells, line_numbers) < _MIN_COLUMNS and (line_numbers or _is_framed_prose(cells)):
        return None
    if line_numbers:
        cells = _without_line_numbers(cells, line_numbers)
    filled = divide_rows([list(map(cell_lines, row)) for row in cells if any(row)])
    area = around([word for row in cells for cell in row for word in cell] or [area])
    table = Table(area.left, area.top, area.right, area.bottom, filled)
    return table if len(filled) > 1 and not _is_list(table) else None


def _without_title(words: list[Word]) -> list[Word]:
    """A table's words without the title above it.

    liteparse may include that title, which is far larger than any cell's text.
    """
    usual = median([word.size for word in words] or [0.0])
    first_cell = min((word.top for word in words if word.size < _MIN_TITLE_RATIO * usual), default=0.0)
    return [word for word in words if word.bottom > first_cell]


def _add_missed_labels(cells: list[list[list[Word]]], rows: dict[int, Box], area: Box, words: list[Word]) -> None:
    """Add the first column if liteparse left it out. Unlike prose, it is short and level with the rows."""
    beside = [word for word in words if word.centre < area.left and area.top <= word.middle <= area.bottom]
    labels = {y: [word for word in beside if box.top <= word.middle <= box.bottom] for y, box in rows.items()}
    counts = [len(label) for label in labels.values() if label]
    if (
        len(counts) >= _MIN_LABELLED_SHARE * len(rows)
        and sum(counts) == len(beside)
        and max(counts) <= _MAX_LABEL_WORDS
    ):
        for y, row in enumerate(cells):
            row.insert(0, labels.get(y, []))


def _count_columns_of_text(cells: list[list[list[Word]]], line_numbers: Collection[Word]) -> int:
    """Count the columns that are neither empty nor mostly line numbers. A stray word may be among those."""
    count = 0
    for column in zip(*cells, strict=True):
        words = [word for cell in column for word in cell]
        count += 2 * sum(word in line_numbers for word in words) < len(words)
    return count


def _is_framed_prose(cells: list[list[list[Word]]]) -> bool:
    """Whether the cells of one column would interleave or cut sentences. Otherwise they keep a form's rows apart."""
    texts = [build_lines(sorted(cell, key=lambda word: word.order)) for row in cells for cell in row if cell]
    if any(len(lines) == 1 and is_number(lines[0].text) for lines in texts):
        return False  # Outside a table, the numbers of empty rows would be left out as line numbers.
    is_side_by_side = any(len(row) > 1 for lines in texts for row in level_groups(lines))
    return is_side_by_side or any(lines[0].text[0].islower() for lines in texts)


def _without_line_numbers(cells: list[list[list[Word]]], line_numbers: Collection[Word]) -> list[list[list[Word]]]:
    """Return the cells without the line numbers, and without any column that has nothing else."""
    rows = [[[word for word in cell if word not in line_numbers] for cell in row] for row in cells]
    filled_columns = [x for x in range(len(rows[0])) if any(row[x] for row in rows)]
    return [[row[x] for x in filled_columns] for row in rows]


def _box(rect: AnnotationRect | None) -> Box | None:
    if rect is None or not isfinite(rect.x + rect.y + rect.width + rect.height):
        return None
    return Box(rect.x, rect.y, rect.x + rect.width, rect.y + rect.height)


def _apart(point: float, start: float, end: float) -> tuple[float, float]:
    """How far a point is outside a span, and then how far from its middle."""
    return max(start - point, point - end, 0), abs(point - (start + end) / 2)


def _is_list(table: Table) -> bool:
    """Whether a table is really a numbered list.

    liteparse takes the gap after each clause's number for a column's edge.
    """
    firsts = [line.text for row in table.rows for line in row[0]]
    return len(table.rows[0]) == 2 and 2 * sum(map(may_stand_apart, firsts)) > len(firsts)


def undrawn_field_values(
    layout: Layout, lines: list[Line], hidden: Collection[int], *, has_places: bool
) -> Iterator[str]:
    """Yield the ticked boxes, and the values that a viewer would draw because the file has no appearance for them.

    Args:
        hidden: the indexes of the annotations that a viewer does not show.
        has_places: a value that is drawn is in `lines`, at the place of its field.
    """
    text = "\n".join(line.text for line in lines)
    drawn = _letters(text)
    words = [word for line in lines for word in line.words]
    covers = [word for word in words if COVERED in word.text]
    for field in layout.form_fields or ():
        place = _box(field.rect)
        if field.annotation_index in hidden or (place is not None and any(map(place.holds, covers))):
            continue
        label = field.alternate_name or field.name or field.id
        value = ", ".join(field.selected_options) or field.value or ""
        if field.type in {"checkbox", "radio"}:
            if field.checked:
                yield clean(f"[x] {label}: {field.export_value or value}")
        elif value.strip() and not field.field_flags & _PASSWORD_FIELD:
            is_missing = has_places and place is not None and _is_missing_from(place, value, words)
            if is_missing or not _is_printed(value, text, drawn):
                yield clean(f"{label}: {value}")


def _letters(text: str) -> str:
    return "".join(filter(str.isalnum, text))


def _is_missing_from(place: Box, value: str, words: list[Word]) -> bool:
    """Whether no word in a field's place belongs to its value. A label or a row of underscores may reach into it."""
    if not place.area:
        return False  # such a field only stores a value, which the page shows elsewhere or not at all
    for word in filter(place.overlaps, words):
        letters = _letters(word.text)
        is_part_of_value = bool(letters) and letters in _letters(value)
        if is_part_of_value or _is_printed(value, word.text, letters):
            return False
    return True


def _is_printed(value: str, text: str, drawn: str) -> bool:
    """Whether a field's value is in a text, whose letters and digits are `drawn`.

    A long value may be wrapped or spread over boxes. A short one could be part of any word or number.
    """
    own = _letters(value)
    if len(own) > _MAX_SHORT_VALUE_CHARACTERS:
        return own in drawn
    return re.search(rf"(?<!\w){re.escape(value.strip())}(?!\w)", text) is not None
