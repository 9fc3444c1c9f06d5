"""Presentations as PowerPoint 97-2003 saves them (MS-PPT and MS-ODRAW)."""

import struct
from dataclasses import dataclass

from tests.support.samples.office import ole

TITLE, NOTE, TEXT_BOX = 0, 2, 4
RECTANGLE, LINE = 1, 20
WIDTH, HEIGHT = 800, 300
"""Of a table's cell."""


@dataclass
class Slide:
    shapes: bytes = b""
    title: str = ""
    notes: str = ""
    is_hidden: bool = False


def atom(kind, body, instance=0):
    return struct.pack("<HHI", instance << 4, kind, len(body)) + body


def container(kind, *records, instance=0):
    body = b"".join(records)
    return struct.pack("<HHI", instance << 4 | 0xF, kind, len(body)) + body


def units(characters):
    return len(characters.encode("utf-16-le")) // 2


def text(*runs, kind=TEXT_BOX, bullets=()):
    """A run is a string, or a pair of a string and how far it is raised. `bullets` are the paragraphs that have one."""
    runs = [run if isinstance(run, tuple) else (run, 0) for run in runs]
    whole = "".join(characters for characters, _ in runs)
    styles = b""
    for index, paragraph in enumerate(whole.split("\r")):
        styles += struct.pack("<IHIH", units(paragraph) + 1, 0, 0x1, index in bullets)
    for number, (characters, shift) in enumerate(runs, start=1):
        styles += struct.pack("<IIHh", units(characters) + (number == len(runs)), 0xA_0000, 18, shift)
    return atom(0x0F9F, struct.pack("<I", kind)) + atom(0x0FA0, whole.encode("utf-16-le")) + atom(0x0FA1, styles)


def shape(content=b"", edges=(0, 0, WIDTH, HEIGHT), kind=RECTANGLE):
    anchor = atom(0xF00F, struct.pack("<4i", *edges))
    return container(0xF004, atom(0xF00A, bytes(8), kind), anchor, container(0xF00D, content))


def cell(content, row, column, *, rows=1, columns=1, offset=0):
    """`content` is a string, or the result of `text`."""
    left, top = column * WIDTH + offset, row * HEIGHT + offset
    records = text(content) if isinstance(content, str) else content
    return shape(records, (left, top, left + columns * WIDTH, top + rows * HEIGHT))


def cells(rows):
    return [cell(content, row, column) for row, texts in enumerate(rows) for column, content in enumerate(texts)]


def group(shapes, *, is_table=False):
    properties = atom(0xF122, struct.pack("<HI", 0x039F, is_table), instance=1)
    return container(0xF003, container(0xF004, atom(0xF00A, bytes(8)), properties), *shapes)


def table(shapes):
    border = shape(edges=(0, HEIGHT // 2, WIDTH, HEIGHT), kind=LINE)
    return group([*shapes, border], is_table=True)


def presentation(*slides, gap=0, earlier=None):
    """`gap` bytes lie unused after each record. A fast save has left `earlier` as the first slide's old form."""
    records = {}
    listed_slides = listed_notes = b""
    for slide_id, slide in enumerate(slides, start=256):
        record_id = len(records) + 2
        records[record_id] = _slide(slide)
        listed_slides += _entry(record_id, slide_id) + (text(slide.title, kind=TITLE) if slide.title else b"")
        if slide.notes:
            owner = atom(0x03F1, struct.pack("<I4x", slide_id))
            records[record_id + 1] = container(0x03F0, owner, shape(text(slide.notes, kind=NOTE)))
            listed_notes += _entry(record_id + 1, slide_id + 256)
    size = atom(0x03E9, struct.pack("<2i", 5760, 4320))
    records[1] = container(0x03E8, size, container(0x0FF0, listed_slides), container(0x0FF0, listed_notes, instance=2))

    saves = [records | {2: _slide(earlier)}, {2: records[2]}] if earlier else [records]
    stream = b""
    last_edit = 0
    for saved in saves:
        directory = b""
        for record_id, record in saved.items():
            directory += struct.pack("<2I", 1 << 20 | record_id, len(stream))
            stream += record + bytes(gap)
        edit = atom(0x0FF5, struct.pack("<8x3I8x", last_edit, len(stream), 1))
        stream += atom(0x1772, directory)
        last_edit = len(stream)
        stream += edit
    user = atom(0x0FF6, struct.pack("<3I8x", 20, 0xE391C05F, last_edit))
    return ole({"Current User": user, "PowerPoint Document": stream})


def _slide(slide):
    settings = atom(0x03F9, struct.pack("<10xH4x", 0x5 if slide.is_hidden else 0x1))
    return container(0x03EE, settings, container(0x040C, container(0xF002, group([slide.shapes]))))


def _entry(record_id, slide_id):
    return atom(0x03F3, struct.pack("<I8xI4x", record_id, slide_id))
