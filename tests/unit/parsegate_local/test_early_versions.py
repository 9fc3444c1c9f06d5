"""A sound file of an early Word, Excel or PowerPoint is refused as too old, and not as damaged or empty."""

import struct

import pytest

from domain.errors import DocumentRefused
from tests.support.samples.local_parsing import parse
from tests.support.samples.office import ole


def word(identifier, version):
    return struct.pack("<HH", identifier, version).ljust(768, b"\0") + b"The rent is due.\r"


def excel(first_record, length):
    return struct.pack("<4H", first_record, length, 0, 0x10).ljust(4 + length, b"\0") + struct.pack("<HH", 0x0A, 0)


FILES = {
    "Word 6.doc": (ole({"WordDocument": word(0xA5DC, 101)}), "Word 6 or 95"),
    "Word 95.doc": (ole({"WordDocument": word(0xA5DC, 104)}), "Word 6 or 95"),
    "another edition of Word 95.doc": (ole({"WordDocument": word(0xA699, 104)}), "Word 6 or 95"),
    "Word 2.doc": (word(0xA5DB, 45), "Word before 6"),
    "Word 1.doc": (word(0xA59B, 33), "Word before 6"),
    "Word for DOS.doc": (b"\x31\xbe\0\0\0\xab".ljust(128, b"\0") + b"The rent is due.\r\n", "Word before 6"),
    "Word 3 for the Macintosh": (b"\xfe\x34".ljust(256, b"\0") + b"The rent is due.\r", "Word before 6"),
    "Word 5 for the Macintosh": (b"\xfe\x37\0\x23".ljust(256, b"\0") + b"The rent is due.\r", "Word before 6"),
    "PowerPoint 4.ppt": (ole({"PP40": b"The rent is due."}), "PowerPoint 4"),
    "PowerPoint 95.ppt": (ole({"PowerPoint Document": struct.pack("<4I", 3, 0xFFFF, 0, 0)}), "PowerPoint 95"),
    "Excel 2.xls": (excel(0x0009, 4), "Excel 2, 3 or 4"),
    "Excel 3.xls": (excel(0x0209, 6), "Excel 2, 3 or 4"),
    "Excel 4 without an extension": (excel(0x0409, 6), "Excel 2, 3 or 4"),
    "Word 97 without its tables.doc": (ole({"WordDocument": word(0xA5EC, 193)[:64].ljust(4096, b"\xff")}), "damaged"),
    "overwritten.doc": (ole({"WordDocument": bytes(768)}), "damaged"),
    "overwritten.xls": (b"\x09\0\x01\x02" + bytes(range(256)), "damaged"),
}


@pytest.mark.parametrize("name", FILES)
def test_the_refusal_names_its_cause(name):
    content, cause = FILES[name]
    with pytest.raises(DocumentRefused, match=cause) as refusal:
        parse(content, name)
    assert refusal.value.reason == "UNSUPPORTED_FILE_TYPE"
    assert ("too old" in str(refusal.value)) == (cause != "damaged")
