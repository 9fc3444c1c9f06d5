"""Decodes the cells of an XLS file that have a symbol font. The layout follows Microsoft's [MS-XLS]."""

import io
import struct
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

import xlrd

from parsegate_local.office.binary.formats import is_biff8, xls_records
from parsegate_local.office.unread import note_misread_signs
from parsegate_local.writing.symbol_fonts import decode_symbols, is_misread, is_symbol_font

_BEGIN: Final = 0x0809
_END: Final = 0x000A
_FONT: Final = 0x0031
_SHEET: Final = 0x0085
_LABEL: Final = 0x0204
_CONTINUE: Final = 0x003C
_TEXT_CELLS: Final = frozenset({0x0006, 0x00D6, 0x00FD, _LABEL})
"""A formula, formatted text, a shared text and a plain one. Each starts with its row, column and style."""
_WORKSHEET: Final = 0
_WIDE: Final = b"\1"
_MAX_PART_BYTES: Final = 8192

_Cell = tuple[int, int, int]
"""The index of a worksheet, a row and a column."""


def decode_xls_symbols(stream: bytes) -> bytes:
    """Return a workbook's stream with the signs that its cells show. Excel 95 cannot store them, and gets a caveat."""
    if not _has_symbol_font(stream):
        return stream
    texts: dict[_Cell, str] = {}
    for cell, runs in _cells_with_symbols(stream):
        if is_biff8(stream):
            texts[cell] = "".join(decode_symbols(font, text) for font, text in runs)
        elif misread := [font for font, text in runs if is_misread(font, text)]:
            note_misread_signs(misread[0], "XLSX")
    return _with_texts(stream, texts) if texts else stream


def _has_symbol_font(stream: bytes) -> bool:
    for kind, start, end in xls_records(stream):
        if kind == _END:
            break
        if kind == _FONT:
            name = stream[start + 15 : end].translate(None, b"\0\1")  # in one or two bytes for each letter
            if is_symbol_font(name.decode("latin-1")):
                return True
    return False


def _cells_with_symbols(stream: bytes) -> Iterator[tuple[_Cell, list[tuple[str, str]]]]:
    """Yield each such cell of the visible sheets, with the font and the text of its runs."""
    book = xlrd.open_workbook(file_contents=stream, formatting_info=True, ragged_rows=True, logfile=io.StringIO())
    for index, sheet in enumerate(book.sheets()):
        if sheet.visibility:
            continue
        for row in range(sheet.nrows):
            for column, value in enumerate(sheet.row_values(row)):
                if not value or not isinstance(value, str):
                    continue
                cell_font = book.xf_list[sheet.cell_xf_index(row, column)].font_index
                changes = [(0, cell_font), *sheet.rich_text_runlist_map.get((row, column), []), (len(value), 0)]
                runs = [(book.font_list[font].name, value[start:end]) for (start, font), (end, _) in pairwise(changes)]
                if any(is_symbol_font(font) for font, _ in runs):
                    yield (index, row, column), runs


def _with_texts(stream: bytes, texts: dict[_Cell, str]) -> bytes:
    """Replace the records of these cells, and correct the positions of the sheets."""
    listed = [start for kind, start, _ in xls_records(stream) if kind == _SHEET]
    positions = {start: struct.unpack_from("<I", stream, start)[0] for start in listed}
    worksheets = [positions[start] for start in listed if stream[start + 5] == _WORKSHEET]
    indexes = {position: index for index, position in enumerate(worksheets)}
    moved: dict[int, int] = {}
    result = bytearray()
    sheet = -1
    for kind, start, end in xls_records(stream):
        record = stream[start - 4 : end]
        if kind == _BEGIN:
            moved[start - 4] = len(result)
            sheet = indexes.get(start - 4, sheet)
        elif kind in _TEXT_CELLS:
            row, column, style = struct.unpack_from("<3H", stream, start)
            if text := texts.get((sheet, row, column)):
                record = _label(row, column, style, text)
        result += record
    for start, position in positions.items():  # the list comes before all cells, so it has not moved
        struct.pack_into("<I", result, start, moved.get(position, position))
    return bytes(result)


def _label(row: int, column: int, style: int, text: str) -> bytes:
    """Return the records of a cell with a text."""
    encoded = text.encode("utf-16-le", errors="replace")
    first, *others = (encoded[start : start + _MAX_PART_BYTES] for start in range(0, len(encoded), _MAX_PART_BYTES))
    label = _record(_LABEL, struct.pack("<4H", row, column, style, len(encoded) // 2) + _WIDE + first)
    return label + b"".join(_record(_CONTINUE, _WIDE + part) for part in others)


def _record(kind: int, data: bytes) -> bytes:
    return struct.pack("<HH", kind, len(data)) + data
