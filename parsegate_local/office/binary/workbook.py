"""Detects what anydoc misses in XLS and XLSB files. The layouts follow Microsoft's [MS-XLS] and [MS-XLSB]."""

import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise
from typing import Final

from parsegate_local.office.binary.formats import xls_records, xlsb_records
from parsegate_local.office.graphics.warnings import note_graphic_on_sheet
from parsegate_local.office.package import Package
from parsegate_local.office.sheets.text_boxes import text_boxes
from parsegate_local.office.unread import note_filtered_rows, note_text_box

_BEGIN: Final = 0x0809
_END: Final = 0x000A
_SHEET: Final = 0x0085
_ROW: Final = 0x0208
_DRAWING: Final = 0x00EC
_CONTINUE: Final = 0x003C
_OBJECT: Final = 0x005D
_OBJECT_TEXT: Final = 0x01B6
_FILTERS: Final = frozenset({0x009B, 0x009D})
_VALUES: Final = frozenset({0x0006, 0x00BD, 0x00D6, 0x00FD, 0x0203, 0x0204, 0x0205, 0x027E})
_HIDDEN_ROW: Final = 0x20
_SHAPES: Final = frozenset({2, 3, 6, 9, 30})
"""The types of objects that are neither comments nor controls, and may have text."""
_FILTER_HEADERS: Final = (b"\x9b\0\0\0", b"\x9d\0\x02\0")
_OBJECT_HEADER: Final = re.compile(rb"\x5d\0..\x15\0\x12\0[\x02\x03\x06\x09\x1e]", re.S)
"""Most sheets have none of these headers, and need not be walked through."""
_SHEETS_AND_CHARTS: Final = frozenset({0, 2})
_CHART_HEADER: Final = re.compile(rb"\x09\x08[\x08\x10]\0\0[\x05\x06]\x20\0")
"""Begins the records of a chart, on a worksheet or as a sheet of its own."""
_ANCHOR: Final = re.compile(rb"\x10\xf0\x12\0\0\0..(.{4})(.{4})(.{4})(.{4})", re.S)
"""The four edges of a drawing. Two are the same once its rows or columns are deleted."""

_XLSB_ROW: Final = 0
_XLSB_VALUES: Final = range(2, 12)
_XLSB_SHEET: Final = 156
_XLSB_FILTER_HEADER: Final = b"\xa1\x01\x10"
_XLSB_FILTER: Final = 161
_XLSB_HIDDEN_ROW: Final = 0x10


def check_xls(stream: bytes) -> None:
    """Note a caveat for the filtered rows, text boxes and charts of the visible sheets."""
    is_shown: dict[int, bool] = {}
    for kind, start, _ in xls_records(stream):
        if kind == _SHEET:
            position, visibility, sheet_type = struct.unpack_from("<IBB", stream, start)
            is_shown[position] = visibility == 0 and sheet_type in _SHEETS_AND_CHARTS
        elif kind == _END:
            break
    for start, end in pairwise([*sorted(is_shown), len(stream)]):
        if is_shown[start]:
            _check_sheet(stream[start:end])


def _check_sheet(sheet: bytes) -> None:
    if any(header in sheet for header in _FILTER_HEADERS):
        _check_filter(sheet)
    if _OBJECT_HEADER.search(sheet):
        _check_text_boxes(sheet)
    if _CHART_HEADER.search(sheet):
        note_graphic_on_sheet()


def _check_filter(sheet: bytes) -> None:
    has_filter = False
    hidden_rows: set[bytes] = set()
    filled_rows: set[bytes] = set()
    for kind, record in _own_records(sheet):
        if kind in _VALUES:
            if not has_filter:  # a filter comes before the cells
                return
            filled_rows.add(record[:2])
        elif kind == _ROW and record[12] & _HIDDEN_ROW:
            hidden_rows.add(record[:2])
        elif kind in _FILTERS:
            has_filter = True
    if hidden_rows & filled_rows:
        note_filtered_rows()


def _check_text_boxes(sheet: bytes) -> None:
    object_type = 0
    has_area = True
    for (kind, record), (_, following) in pairwise(_own_records(sheet)):
        if kind in {_DRAWING, _CONTINUE}:
            for left, top, right, bottom in _ANCHOR.findall(record):
                has_area = left != right and top != bottom
        elif kind == _OBJECT:
            object_type = record[4]
        elif kind == _OBJECT_TEXT and object_type in _SHAPES:
            (text_length,) = struct.unpack_from("<H", record, 10)
            is_blank = text_length == 0 or not following[1:].strip(b" \t\r\n\0")
            if has_area and not is_blank:
                note_text_box("XLSX")


def _own_records(sheet: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the records of a sheet, without those of the charts on it."""
    depth = 0
    for kind, start, end in xls_records(sheet):
        if kind == _BEGIN:
            depth += 1
        elif kind == _END:
            depth -= 1
        elif depth == 1:
            yield kind, sheet[start:end]


def check_xlsb(package: Package, main: str) -> None:
    """Note a caveat for the filtered rows, text boxes and charts of the visible sheets."""
    with suppress(Exception):  # anydoc reports or tolerates the damage
        for sheet in set(_visible_xlsb_sheets(package, main)):
            has_filter = any(_has_filter(package.parts[name]) for name in (sheet, *package.related(sheet, "table")))
            if has_filter and _has_hidden_values(package.parts[sheet]):
                note_filtered_rows()
            if text_boxes(package, sheet):
                note_text_box("XLSX")


def _visible_xlsb_sheets(package: Package, main: str) -> Iterator[str]:
    parts = {link.id: link.part for link in package.relationships(main)}
    workbook = package.parts[main]
    for kind, start in xlsb_records(workbook):
        if kind == _XLSB_SHEET:
            visibility, length = struct.unpack_from("<I4xI", workbook, start)
            if visibility == 0:
                yield parts[workbook[start + 12 : start + 12 + 2 * length].decode("utf-16-le")]


def _has_filter(part: bytes) -> bool:
    return _XLSB_FILTER_HEADER in part and any(kind == _XLSB_FILTER for kind, _ in xlsb_records(part))


def _has_hidden_values(sheet: bytes) -> bool:
    is_hidden = False
    for kind, start in xlsb_records(sheet):
        if kind == _XLSB_ROW:
            is_hidden = bool(sheet[start + 11] & _XLSB_HIDDEN_ROW)
        elif is_hidden and kind in _XLSB_VALUES:
            return True
    return False
