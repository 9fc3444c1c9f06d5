"""Gives the date cells of XLS and XLSB files formats that anydoc knows. The layouts follow [MS-XLS] and [MS-XLSB].

Only the number of a style's format is overwritten, so that no record moves.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from parsegate_local.office.format_codes import DATE, DATE_AND_TIME, REGIONAL_DATES, TIME, first_section, iso_code
from parsegate_local.office.number_formats import NumberFormats
from parsegate_local.office.package import Package

_BUILT_IN: Final[Mapping[str | None, int]] = {DATE: 14, TIME: 21, DATE_AND_TIME: 22}
_FORMAT_ID_OFFSET: Final = 2
"""Within a style's record, in both formats."""

_XLS_STYLE: Final = 0x00E0
_XLS_FORMAT: Final = 0x041E
_XLS_CODE_PAGE: Final = 0x0042
_XLS_PASSWORD: Final = 0x002F
_XLS_NUMBERS: Final = frozenset({0x0203, 0x027E, 0x0006})
_XLS_NUMBER_ROW: Final = 0x00BD
_BIFF8: Final = b"\x00\x06"

_XLSB_FORMAT: Final = 44
_XLSB_STYLE: Final = 47
_XLSB_CELL_STYLES: Final = 617


def repair_xlsb_dates(package: Package, main: str) -> None:
    """Give a workbook known date formats, in place."""
    for name in package.related(main, "styles"):
        part = bytearray(package.parts[name])
        codes: dict[int, str] = {}
        styles: list[int] = []
        with suppress(ValueError, IndexError, struct.error):  # anydoc reports the damage
            for kind, start in xlsb_records(part):
                if kind == _XLSB_FORMAT:
                    format_id, length = struct.unpack_from("<HI", part, start)
                    codes[format_id] = part[start + 6 : start + 6 + 2 * length].decode("utf-16-le")
                elif kind == _XLSB_CELL_STYLES:
                    styles.clear()
                elif kind == _XLSB_STYLE:
                    styles.append(start)
            _repair_styles(part, styles, codes, used=set(range(len(styles))))
            package.parts[name] = bytes(part)


def repair_xls_dates(stream: bytearray) -> bool:
    """Give a workbook's stream known date formats, in place. Return whether it changed."""
    codes: dict[int, str] = {}
    styles: list[int] = []
    used: set[int] = set()
    code_page = 1252
    for kind, start, end in xls_records(stream):
        if kind in _XLS_NUMBERS:
            used.add(_read_short(stream, start + 4))
        elif kind == _XLS_NUMBER_ROW:
            used.update(_read_short(stream, cell) for cell in range(start + 4, end - 2, 6))
        elif kind == _XLS_STYLE:
            styles.append(start)
        elif kind == _XLS_FORMAT:
            codes[_read_short(stream, start)] = _xls_code(stream[start:end], code_page, is_biff8=stream[4:6] == _BIFF8)
        elif kind == _XLS_CODE_PAGE:
            code_page = _read_short(stream, start)
        elif kind == _XLS_PASSWORD:
            return False
    return _repair_styles(stream, styles, codes, used)


def _repair_styles(data: bytearray, styles: list[int], codes: dict[int, str], used: set[int]) -> bool:
    """Overwrite the date formats, and note any other format that is not understood. Return whether any changed.

    Args:
        styles: the position of each cell style's record.
        used: the indexes of the styles that numbers may have.
    """
    is_changed = False
    others: set[int] = set()
    for index, start in enumerate(styles):
        format_id = _read_short(data, start + _FORMAT_ID_OFFSET)
        code = codes.get(format_id) or REGIONAL_DATES.get(format_id, "")
        if built_in := _BUILT_IN.get(iso_code(first_section(code))):
            struct.pack_into("<H", data, start + _FORMAT_ID_OFFSET, built_in)
            is_changed = True
        elif index in used:
            others.add(format_id)
    formats = NumberFormats(list(map(str, others)), {str(format_id): code for format_id, code in codes.items()})
    formats.check_understood(set(range(len(others))))
    return is_changed


def _xls_code(record: bytearray, code_page: int, *, is_biff8: bool) -> str:
    if not is_biff8:
        return record[3:].decode(f"cp{code_page}", errors="replace")
    is_wide = record[4] & 1
    return record[5:].decode("utf-16-le" if is_wide else "latin-1", errors="replace")


def xls_records(stream: bytes | bytearray) -> Iterator[tuple[int, int, int]]:
    """Yield the type of each record, and where its data starts and ends."""
    end = 0
    while end + 4 <= len(stream):
        kind, length = struct.unpack_from("<HH", stream, end)
        start = end + 4
        end = start + length
        yield kind, start, end


def xlsb_records(part: bytes | bytearray) -> Iterator[tuple[int, int]]:
    """Yield the type of each record, and where its data starts."""
    position = 0
    while position < len(part):
        kind, position = _read_varint(part, position)
        length, position = _read_varint(part, position)
        yield kind, position
        position += length


def _read_varint(data: bytes | bytearray, start: int) -> tuple[int, int]:
    """Return a number of up to four groups of seven bits, and the position after it."""
    value = 0
    for index in range(4):
        byte = data[start + index]
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, start + index + 1
    raise ValueError("invalid record header")


def _read_short(data: bytearray, position: int) -> int:
    return int(struct.unpack_from("<H", data, position)[0])
