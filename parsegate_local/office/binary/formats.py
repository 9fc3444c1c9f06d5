"""Gives the dates of XLS and XLSB files formats that anydoc knows, and red numbers their minus.

The layouts follow [MS-XLS] and [MS-XLSB]. Records are only overwritten, so that none moves.
"""

import struct
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from parsegate_local.office.format_codes import (
    DATE,
    DATE_AND_TIME,
    REGIONAL_DATES,
    TIME,
    first_section,
    iso_code,
    with_minus,
)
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


def repair_xlsb_formats(package: Package, main: str) -> None:
    """Give a workbook known date formats and signs, in place."""
    for name in package.related(main, "styles"):
        part = bytearray(package.parts[name])
        codes: dict[int, str] = {}
        styles: list[int] = []
        with suppress(ValueError, IndexError, struct.error):  # anydoc reports the damage
            for kind, start in xlsb_records(part):
                if kind == _XLSB_FORMAT:
                    format_id, length = struct.unpack_from("<HI", part, start)
                    codes[format_id] = part[start + 6 : start + 6 + 2 * length].decode("utf-16-le")
                    _repair_sign(part, start + 2, "<I", start + 6, codes[format_id], "utf-16-le")
                elif kind == _XLSB_CELL_STYLES:
                    styles.clear()
                elif kind == _XLSB_STYLE:
                    styles.append(start)
            _repair_styles(part, styles, codes, used=set(range(len(styles))))
            package.parts[name] = bytes(part)


def repair_xls_formats(stored: bytes) -> bytes:
    """Return a workbook's stream with known date formats and signs."""
    stream = bytearray(stored)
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
            layout, code_start, encoding = _xls_code_layout(stream, start, code_page)
            code = stream[code_start:end].decode(encoding, errors="replace")
            codes[_read_short(stream, start)] = code
            _repair_sign(stream, start + 2, layout, code_start, code, encoding)
        elif kind == _XLS_CODE_PAGE:
            code_page = _read_short(stream, start)
        elif kind == _XLS_PASSWORD:
            return stored
    _repair_styles(stream, styles, codes, used)
    return bytes(stream)


def _repair_sign(data: bytearray, length_start: int, layout: str, start: int, code: str, encoding: str) -> None:
    """Overwrite a code that has a colour for its sign, and its length.

    Args:
        layout: that of the length, for `struct`.
    """
    signed = with_minus(code)
    if signed == code:
        return
    encoded = signed.encode(encoding, errors="replace")
    struct.pack_into(layout, data, length_start, len(encoded) // len("-".encode(encoding)))
    data[start : start + len(encoded)] = encoded


def _repair_styles(data: bytearray, styles: list[int], codes: dict[int, str], used: set[int]) -> None:
    """Overwrite the date formats, and note any other format that is not understood.

    Args:
        styles: the position of each cell style's record.
        used: the indexes of the styles that numbers may have.
    """
    others: set[int] = set()
    for index, start in enumerate(styles):
        format_id = _read_short(data, start + _FORMAT_ID_OFFSET)
        code = codes.get(format_id) or REGIONAL_DATES.get(format_id, "")
        if built_in := _BUILT_IN.get(iso_code(first_section(code))):
            struct.pack_into("<H", data, start + _FORMAT_ID_OFFSET, built_in)
        elif index in used:
            others.add(format_id)
    formats = NumberFormats(list(map(str, others)), {str(format_id): code for format_id, code in codes.items()})
    formats.check_understood(set(range(len(others))))


def _xls_code_layout(stream: bytearray, record: int, code_page: int) -> tuple[str, int, str]:
    """Return the layout of the length in a format's record, where its code starts, and the code's encoding."""
    if not is_biff8(stream):
        return "<B", record + 3, f"cp{code_page}"
    is_wide = stream[record + 4] & 1
    return "<H", record + 5, "utf-16-le" if is_wide else "latin-1"


def is_biff8(stream: bytes | bytearray) -> bool:
    """Whether a workbook has the format of Excel 97, the first with Unicode."""
    return stream[4:6] == _BIFF8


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
