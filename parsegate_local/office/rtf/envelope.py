"""Takes an RTF document out of the bytes around it, which editors, servers and mail programs add."""

import re
from typing import Final

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_types.file_kind import detect_bomless_utf16, marked_encoding
from parsegate_local.office.rtf.fonts import escaped
from parsegate_local.office.rtf.groups import find_group_end

_START: Final = b"{\\rtf"
_NOT_ASCII: Final = re.compile("[^\0-\x7f\udc80-\udcff]+")
"""Except the bytes that could not be decoded, which stay in the document's own encoding."""
_COMMON_WORD: Final = re.compile(rb"\\(?:pard?|plain|line|tab|cell|fs[0-9]+)(?![a-z])")
"""Control words that come with most text, and that other bytes seldom form by chance."""
_GROUP_START: Final = re.compile(rb"\{\\[a-z*]")
_PADDING: Final = b" \t\r\n\0\x1a"
_CONTROL: Final = re.compile(rb"[\0-\x08\x0e-\x1f]")
_LETTER_OR_DIGIT: Final = re.compile(rb"[0-9A-Za-z\x80-\xff]")
_CUT_OFF_WARNING: Final = "The RTF document is cut off, so the end of its text may be missing. Get a new copy."


def rtf_document(data: bytes) -> bytes:
    """Return the document with any plain words after it. Raises `ValueError` if there is none."""
    if not data.startswith(_START):
        data = _as_ascii(data)
    start = data.index(_START)
    end = find_group_end(data, start + 1)
    if end is None or _breaks_off(data[end:]):
        end = len(data)
        note_caveat(Caveat.CUT_OFF, _CUT_OFF_WARNING)
    rest = data[end:].rstrip(_PADDING)
    # Some programs write a brace too many, and then go on with the document.
    if rest.endswith(b"}") or _COMMON_WORD.search(rest):
        end += rest.rfind(b"}") + 1 or len(rest)
    elif _is_text(rest) and not rest.lstrip().startswith(b"<"):  # A server may add its own web page.
        end += len(rest)
    if _is_text(data[:start]) or _is_text(data[end:]):
        note_caveat(
            Caveat.UNREAD_PART, "Text outside the RTF document's braces was left out. Open the file in a text editor."
        )
    return data[start:end]


def _breaks_off(rest: bytes) -> bool:
    """Whether a document goes on after a brace too many, and ends amid its markup."""
    goes_on = _is_text(rest) and _GROUP_START.search(rest) is not None
    after_last_brace = rest.rpartition(b"}")[2]
    return goes_on and b"\\" in after_last_brace


def _is_text(data: bytes) -> bool:
    """Whether some bytes have words, and are neither only padding nor binary data."""
    data = data.rstrip(_PADDING)
    return _LETTER_OR_DIGIT.search(data) is not None and _CONTROL.search(data) is None


def _as_ascii(data: bytes) -> bytes:
    """Undo the saving of a document as Unicode text."""
    encoding = marked_encoding(data) or detect_bomless_utf16(data)
    if encoding is None:
        return data
    text = data.decode(encoding, errors="surrogateescape" if encoding == "utf-8-sig" else "replace")
    return _NOT_ASCII.sub(lambda found: escaped(found[0]).decode(), text).encode(errors="surrogateescape")
