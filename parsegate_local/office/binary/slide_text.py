"""Decodes the symbol fonts in a PPT file's texts, and marks what is raised or lowered. The layout follows [MS-PPT]."""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

from parsegate_local.office.binary.slide_records import HEADER_BYTES, Record, join_records, read_record, records_in
from parsegate_local.writing.inline_marks import Marks
from parsegate_local.writing.symbol_fonts import decode_mixed, is_symbol_font

_TEXT_HEADER: Final = 0x0F9F
_WIDE_TEXT: Final = 0x0FA0
_TEXT_STYLES: Final = 0x0FA1
_NARROW_TEXT: Final = 0x0FA8
_OTHER_TEXT: Final = 4
"""The type of a text that is no placeholder's."""

_FONT: Final = re.compile(rb"\xb7\x0f\x44\0\0\0(.{64})", re.S)
"""``FontEntityAtom``"""
_TEXT_START: Final = re.compile(rb"\x9f\x0f\x04\0\0\0.\0\0\0", re.S)
"""``TextHeaderAtom``, which a text and its styles follow."""
_LINE: Final = re.compile("[^\r\v]+")

# A format begins with a mask, which says which fields follow. These are their bits and sizes, in the order of the file.
_HAS_BULLET: Final = 0x1
_BULLET_FIELDS: Final = {0xF: 2, 0x80: 2, 0x10: 2, 0x40: 2, 0x20: 4}
_SPACING_FIELDS: Final = {0x800: 2, 0x1000: 2, 0x2000: 2, 0x4000: 2, 0x100: 2, 0x400: 2, 0x8000: 2}
_TAB_STOPS: Final = 0x10_0000
_LINE_FIELDS: Final = {0x1_0000: 2, 0xE_0000: 2, 0x20_0000: 2}
_TEXT_FONT: Final = 0x1_0000
_SIGN_FONT: Final = 0x80_0000
_SHIFT: Final = 0x8_0000
"""How far the text is raised, in percent of the line's height. It is negative for lowered text."""
_CHARACTER_FIELDS: Final = {
    **{0xFFFF: 2, _TEXT_FONT: 2, 0x20_0000: 2, 0x40_0000: 2, _SIGN_FONT: 2},
    **{0x2_0000: 2, 0x4_0000: 4, _SHIFT: 2},
}


class _Run(NamedTuple):
    """The characters that have one format. Together, a text's runs cover one more character than it has.

    Args:
        position: where the format is in the text's styles. It begins with the run's length.
        start: the run's first character, counted in units of UTF-16.
        end: the character after its last.
    """

    position: int
    start: int
    end: int
    text_font: str = ""
    sign_font: str = ""
    shift: int = 0


def symbol_fonts(document: bytes) -> dict[int, str]:
    """Return the names of a presentation's symbol fonts by their indexes."""
    names = (name.decode("utf-16-le", errors="replace").partition("\0")[0] for name in _FONT.findall(document))
    return {index: name for index, name in enumerate(names) if is_symbol_font(name)}


def rewrite_texts(container: bytes, fonts: Mapping[int, str]) -> bytes:
    """Return a container's body with the signs and marks that its texts show. A bullet is no part of the text."""
    if not any(_is_rewritten(records, fonts) for records in _TEXT_START.split(container)[1:]):
        return container
    return _rewritten_container(container, fonts)


def plain_paragraph(text: str) -> list[Record]:
    """Return the records of a text that has no bullet, whatever the slide's master says."""
    no_bullet = struct.pack("<IHIH", len(text) + 1, 0, _HAS_BULLET, 0)
    return [
        Record(_TEXT_HEADER, struct.pack("<I", _OTHER_TEXT)),
        Record(_WIDE_TEXT, text.encode("utf-16-le")),
        Record(_TEXT_STYLES, no_bullet),
    ]


def has_text(text_box: bytes) -> bool:
    """Whether the records of a text box have any characters."""
    return any(record.body for record in records_in(text_box) if record.kind in {_WIDE_TEXT, _NARROW_TEXT})


def _is_rewritten(records: bytes, fonts: Mapping[int, str]) -> bool:
    text = Record(*read_record(records, 0))
    styles = Record(*read_record(records, HEADER_BYTES + len(text.body)))
    return _rewritten_text(text, styles, fonts) is not None


def _rewritten_container(container: bytes, fonts: Mapping[int, str]) -> bytes:
    records: list[Record] = []
    for record in records_in(container):
        if record.is_container:
            records.append(record._replace(body=_rewritten_container(record.body, fonts)))
        elif records and (text_and_styles := _rewritten_text(records[-1], record, fonts)):
            records[-1:] = text_and_styles
        else:
            records.append(record)
    return join_records(records)


def _rewritten_text(text: Record, styles: Record, fonts: Mapping[int, str]) -> tuple[Record, Record] | None:
    """Return two records as they are shown, if they are a text and styles that change it."""
    if text.kind not in {_WIDE_TEXT, _NARROW_TEXT} or styles.kind != _TEXT_STYLES:
        return None
    stored = text.body if text.kind == _WIDE_TEXT else text.body.decode("latin-1").encode("utf-16-le")
    length = len(stored) // 2
    paragraphs, characters_position = _paragraph_runs(styles.body, length)
    characters = list(_character_runs(styles.body, characters_position, length, fonts))
    if not any(run.text_font or run.sign_font or run.shift for run in characters):
        return None

    # Marks make the text longer, so each run gets a new length.
    runs = [*paragraphs, *characters]
    shown, new_bounds = _shown_text(stored, characters, sorted({0, length, *(run.end for run in runs)}))
    if shown == stored:
        return None
    new_styles = bytearray(styles.body)
    for run in runs:
        struct.pack_into("<I", new_styles, run.position, new_bounds[run.end] - new_bounds[run.start])
    return Record(_WIDE_TEXT, shown), Record(_TEXT_STYLES, bytes(new_styles))


def _shown_text(stored: bytes, characters: Sequence[_Run], bounds: Sequence[int]) -> tuple[bytes, dict[int, int]]:
    """Return a text as it is shown, and where each of the `bounds` between its runs is in that."""
    shown = bytearray()
    new_bounds = {0: 0}
    for start, end in pairwise(bounds):
        piece = stored[2 * start : 2 * end]
        index = bisect_right(characters, start, key=lambda run: run.end)
        new_piece = _shown_piece(piece, characters[index]) if index < len(characters) else piece
        shown += new_piece
        added = (len(new_piece) - len(piece)) // 2
        new_bounds[end] = new_bounds[start] + end - start + added
    return bytes(shown), new_bounds


def _shown_piece(piece: bytes, run: _Run) -> bytes:
    text = piece.decode("utf-16-le", errors="surrogatepass")
    text = decode_mixed(text, ascii_font=run.text_font, latin_font=run.text_font, private_font=run.sign_font)
    if run.shift:
        marks = Marks("sup" if run.shift > 0 else "sub")
        text = _LINE.sub(lambda line: marks.wrap(line[0]), text)
    return text.encode("utf-16-le", errors="surrogatepass")


def _paragraph_runs(styles: bytes, text_length: int) -> tuple[list[_Run], int]:
    """Return the runs of the paragraph formats, and where the character formats begin."""
    runs = []
    position = start = 0
    while start <= text_length and position + 10 <= len(styles):
        length, mask = struct.unpack_from("<I2xI", styles, position)
        end = min(start + length, text_length + 1)
        runs.append(_Run(position, start, end))
        before_tabs, after_tabs = _paragraph_layout(mask)
        position += 10 + before_tabs
        if mask & _TAB_STOPS:
            position += 2 + 4 * int.from_bytes(styles[position : position + 2], "little")
        position += after_tabs
        start = end
    return runs, position


def _character_runs(styles: bytes, position: int, text_length: int, fonts: Mapping[int, str]) -> Iterator[_Run]:
    start = 0
    while start < text_length and position + 8 <= len(styles):
        length, mask = struct.unpack_from("<II", styles, position)
        end = min(start + length, text_length + 1)
        size, offsets = _character_layout(mask)
        fields = styles[position + 8 : position + 8 + size]
        values = {bit: int.from_bytes(fields[at : at + 2], "little", signed=True) for bit, at in offsets.items()}
        text_font = fonts.get(values.get(_TEXT_FONT, -1), "")
        sign_font = fonts.get(values.get(_SIGN_FONT, -1), text_font)
        yield _Run(position, start, end, text_font, sign_font, values.get(_SHIFT, 0))
        position += 8 + size
        start = end


@lru_cache
def _paragraph_layout(mask: int) -> tuple[int, int]:
    """Return the bytes that a paragraph format has before and after its tab stops."""
    return _size(mask, _BULLET_FIELDS) + _size(mask, _SPACING_FIELDS), _size(mask, _LINE_FIELDS)


@lru_cache
def _character_layout(mask: int) -> tuple[int, Mapping[int, int]]:
    """Return the size of a character format, and where its fonts and its shift are."""
    position = 0
    offsets = {}
    for bits, size in _CHARACTER_FIELDS.items():
        if mask & bits:
            if bits in {_TEXT_FONT, _SIGN_FONT, _SHIFT}:
                offsets[bits] = position
            position += size
    return position, offsets


def _size(mask: int, fields: Mapping[int, int]) -> int:
    return sum(size for bits, size in fields.items() if mask & bits)
