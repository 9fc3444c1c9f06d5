"""Word 97 files with formatted runs, paragraph styles, table rows, footnotes and form fields."""

import struct
from itertools import accumulate

from tests.support.samples.office import ole

DELETED = b"\x00\x08\x81"
HIDDEN = b"\x3c\x08\x01"
IN_TABLE = b"\0\0\x16\x24\x01"
ROW_END = IN_TABLE + b"\x17\x24\x01"
_TEXT_START = 2048


def formatted_doc(*runs, notes=(), styles=(), data=b"", encoding="utf-16-le", modifier=0):
    """A run is its text, or a tuple of that, its properties and perhaps those of the paragraph that it ends.

    The character 0x02 refers to the next of `notes`. `modifier` applies to the second run, as after a fast save.
    """
    runs = [(run, b"", b"") if isinstance(run, str) else (*run, b"")[:3] for run in runs]
    body = "".join(text for text, _, _ in runs)
    note_texts = [f"{note}\r" for note in notes]
    text = body + "".join(note_texts)
    width = len("a".encode(encoding))
    bounds = list(accumulate((len(run[0].encode(encoding)) for run in runs), initial=_TEXT_START))
    header = bytearray(1024)
    struct.pack_into("<HH", header, 0, 0xA5EC, 0xC1)
    struct.pack_into("<II", header, 0x4C, (bounds[-1] - _TEXT_START) // width, len(text) - len(body))

    starts = bounds[:3] if modifier else bounds[:1]
    positions = [(start - _TEXT_START) // width for start in starts] + [len(text.encode(encoding)) // width]
    pieces = _numbers(positions) + b"".join(
        struct.pack("<2xIH", start if width == 2 else 2 * start | 0x4000_0000, modifier if index == 1 else 0)
        for index, start in enumerate(starts)
    )
    parts = {
        0x1A2: struct.pack("<BI", 2, len(pieces)) + pieces,
        0xFA: _numbers([bounds[0], bounds[-1], 2]),
        0x102: _numbers([bounds[0], bounds[-1], 3]),
        0xA2: struct.pack("<3H", 4, len(styles), 10) + b"".join(struct.pack("<H", len(s)) + s for s in styles),
    }
    if notes:
        references = [index for index, character in enumerate(body) if character == "\x02"]
        parts[0xAA] = _numbers([*references, len(body)]) + b"\1\0" * len(notes)
        parts[0xB2] = _numbers(list(accumulate(map(len, note_texts), initial=0)))
    table = b""
    for position, part in parts.items():
        struct.pack_into("<II", header, position, len(table), len(part))
        table += part
    run_page = _page(bounds, [bytes([len(run[1])]) + run[1] for run in runs], entry_bytes=1)
    paragraph_page = _page(bounds, [bytes([len(run[2]) // 2 + 1]) + run[2] for run in runs], entry_bytes=13)
    stream = bytes(header) + run_page + paragraph_page + text.encode(encoding)
    return ole({"Data": data, "0Table": table, "WordDocument": stream})


def style(properties=b"", *, base=0xFFF, is_paragraph=True):
    """The definition of a style without a name, which gives these properties to runs."""
    fixed = struct.pack("<3H4x", 0xFFE, base << 4 | (1 if is_paragraph else 2), 2 if is_paragraph else 1)
    paragraph_part = struct.pack("<H2x", 2) if is_paragraph else b""
    run_part = struct.pack("<H", len(properties)) + properties + bytes(len(properties) % 2)
    return fixed + bytes(4) + paragraph_part + run_part


def form_field(name):
    """The runs of a field whose state is at the start of the stream ``Data``."""
    return f"\x13 {name} ", ("\x01", b"\x03\x6a\0\0\0\0"), "\x15"


def form_data(state, default=0, entries=()):
    """The state of a drop-down list, or without entries that of a check box."""
    bits = state << 2 | (2 if entries else 1)
    listed = b"".join(struct.pack("<H", len(entry)) + entry.encode("utf-16-le") for entry in entries)
    fixed = struct.pack("<4xH62xiH4x4xH20x", 68, -1, bits, default)
    return fixed + struct.pack("<3H", 0xFFFF, len(entries), 0) + listed


def _numbers(numbers):
    return struct.pack(f"<{len(numbers)}I", *numbers)


def _page(bounds, entries, *, entry_bytes):
    page = bytearray(_numbers(bounds).ljust(512, b"\0"))
    page[511] = len(entries)
    position = 510
    for index, entry in enumerate(entries):
        position -= len(entry) + 2 + len(entry) % 2
        page[position : position + len(entry)] = entry
        page[4 * len(bounds) + entry_bytes * index] = position // 2
    return bytes(page)
