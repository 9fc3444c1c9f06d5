"""Files as Outlook saves them (MS-OXMSG). An item maps the number of each property to its value."""

import struct
from datetime import UTC, datetime, timedelta
from uuid import UUID

import compressed_rtf

CLASS, SUBJECT, TEXT, RTF, HTML = 0x001A, 0x0037, 0x1000, 0x1009, 0x1013
RECIPIENTS, ATTACHMENTS, APPOINTMENT = "recipients", "attachments", "appointment"
"""These keys hold lists of properties, and the properties that have fixed numbers only among appointments."""
HEADERS = "From: Zoë <zoe@example.org>\nTo: Max <max@example.org>\nDate: Wed, 04 Mar 2026 09:15:00 +0000\nSubject: Rent"

_END, _FREE = 0xFFFFFFFE, 0xFFFFFFFF
_SECTOR_BYTES, _MINI_BYTES = 4096, 64


class EightBit(bytes):
    """A string that is not Unicode."""


def recipient(name, address, kind=1):
    return {0x3001: name, 0x3003: "/O=FIRM/CN=USER", 0x39FE: address, 0x0C15: kind}


def attachment(name, content, media_type=""):
    """`content` is a file's bytes, or an item."""
    return {0x3707: name, 0x370E: media_type, 0x3701: content}


def rtf(source):
    return compressed_rtf.compress(source.encode("cp1252"))


def mail_item(changes=None):
    """A mail with `HEADERS`. A change to None removes the property."""
    return {
        CLASS: "IPM.Note",
        SUBJECT: "Rent",
        0x0C1A: "Zoë",
        0x0C1F: "zoe@example.org",
        0x0039: datetime(2026, 3, 4, 9, 15, tzinfo=UTC),
        RECIPIENTS: [recipient("Max", "max@example.org")],
        TEXT: "The rent is 450 €.\r\n",
    } | (changes or {})


def msg(changes=None):
    item = mail_item(changes)
    named = item.pop(APPOINTMENT, {})
    item |= {0x8000 + index: value for index, value in enumerate(named.values())}
    names = {
        "__substg1.0_00020102": UUID("00062002-0000-0000-c000-000000000046").bytes_le,
        "__substg1.0_00030102": b"".join(struct.pack("<IHH", number, 6, index) for index, number in enumerate(named)),
    }
    return compound_file({"__nameid_version1.0": names, **_storage(item, header_bytes=32)})


def _storage(properties, header_bytes):
    streams = {}
    fixed = bytes(header_bytes)
    for tag, value in properties.items():
        match value:
            case list():
                kind = "recip" if tag == RECIPIENTS else "attach"
                for index, child in enumerate(value):
                    streams[f"__{kind}_version1.0_#{index:08X}"] = _storage(child, header_bytes=8)
            case dict():
                streams[f"__substg1.0_{tag:04X}000D"] = _storage(value, header_bytes=24)
            case str():
                streams[f"__substg1.0_{tag:04X}001F"] = value.encode("utf-16-le")
            case EightBit():
                streams[f"__substg1.0_{tag:04X}001E"] = value
            case bytes():
                streams[f"__substg1.0_{tag:04X}0102"] = value
            case datetime():
                ticks = (value - datetime(1601, 1, 1, tzinfo=UTC)) // timedelta(microseconds=1) * 10
                fixed += struct.pack("<HHIQ", 0x40, tag, 0, ticks)
            case int():
                fixed += struct.pack("<HHIQ", 0x0B if isinstance(value, bool) else 0x03, tag, 0, value)
    return streams | {"__properties_version1.0": fixed}


class _Sectors:
    def __init__(self, size):
        self.size = size
        self.content = bytearray()
        self.next_sectors = []

    def add(self, content):
        """Store a stream, and return its first sector."""
        start, count = len(self.next_sectors), -(-len(content) // self.size)
        if not count:
            return _END
        self.next_sectors += [*range(start + 1, start + count), _END]
        self.content += content.ljust(count * self.size, b"\0")
        return start

    def table(self):
        table = struct.pack(f"<{len(self.next_sectors)}I", *self.next_sectors)
        return table + b"\xff" * (-len(table) % _SECTOR_BYTES)


def compound_file(root):
    """A compound file (MS-CFB). A dictionary is a storage, and bytes are a stream."""
    large, small = _Sectors(_SECTOR_BYTES), _Sectors(_MINI_BYTES)
    entries = [b""]

    def entry(name, kind, left=_FREE, right=_FREE, child=_FREE, start=_END, size=0):
        encoded = name.encode("utf-16-le")
        return struct.pack("<64sHBB3I36xIQ", encoded, len(encoded) + 2, kind, 1, left, right, child, start, size)

    def add_tree(storage, names=None):
        names = sorted(storage, key=lambda name: (len(name), name.upper())) if names is None else names
        if not names:
            return _FREE
        number, middle = len(entries), len(names) // 2
        entries.append(b"")
        name, value = names[middle], storage[names[middle]]
        sides = add_tree(storage, names[:middle]), add_tree(storage, names[middle + 1 :])
        if isinstance(value, dict):
            entries[number] = entry(name, 1, *sides, child=add_tree(value), start=0)
        else:
            sectors = small if len(value) < _SECTOR_BYTES else large
            entries[number] = entry(name, 2, *sides, start=sectors.add(value), size=len(value))
        return number

    top = add_tree(root)
    entries[0] = entry("Root Entry", 5, child=top, start=large.add(small.content), size=len(small.content))
    directory = b"".join(entries)
    directory_place = (-(-len(directory) // _SECTOR_BYTES), large.add(directory))
    small_table_place = (large.add(small.table()), len(small.table()) // _SECTOR_BYTES)
    first_table = len(large.next_sectors)
    table_count = -(-first_table // (_SECTOR_BYTES // 4 - 1))
    large.next_sectors += [0xFFFFFFFD] * table_count
    header = struct.pack("<8s16x5H6x", bytes.fromhex("d0cf11e0a1b11ae1"), 62, 4, 0xFFFE, 12, 6)
    header += struct.pack("<4I", directory_place[0], table_count, directory_place[1], 0)
    header += struct.pack("<5I", _SECTOR_BYTES, *small_table_place, _END, 0)
    header += struct.pack(f"<{table_count}I", *range(first_table, first_table + table_count))
    return header.ljust(512, b"\xff").ljust(_SECTOR_BYTES, b"\0") + bytes(large.content) + large.table()
