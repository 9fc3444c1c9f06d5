"""Parses a message into its parts and removes their transfer encodings, also where the standard library does not."""

import binascii
import quopri
import re
from contextlib import suppress
from copy import deepcopy
from email.message import Message
from email.parser import BytesFeedParser
from io import BytesIO
from typing import Final

from domain.errors import DocumentRefused
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.text.mail_source import read_blocks

_FEED_BYTES: Final = 64 * 1024
_PADDED_SOFT_BREAK: Final = re.compile(rb"=[ \t]++(?=\r?\n|\Z)")
"""A mail server may add spaces to a quoted-printable line (RFC 2045, 6.7). The library then misses that it goes on."""
_MESSAGE_START: Final = re.compile(rb"From |[!-9;-~]++:")
_UNQUOTED_PARAMETER: Final = re.compile(rb";\s*+(?:charset|boundary)=(?!3D|\s)", re.I)
"""Quoted-printable would have "=3D" for the equals sign."""
_OTHER_LINE: Final = re.compile(rb"^(?![ \t]*+[A-Za-z0-9+/=]*+[ \t\r]*+$)", re.M)
"""The start of a line that is neither Base64 nor blank."""
_BASE64_PIECE: Final = re.compile(rb"[A-Za-z0-9+/]++={0,2}")
_NOT_BASE64: Final = _BASE64_PIECE.sub(b"", bytes(range(256)))
"""Every byte that is no letter of Base64, including the padding."""
_LETTERS_AND_PADDING: Final = re.compile(rb"(?P<letters>[^=]*+)(?P<padding>[^A-Za-z0-9+/]*+)")
_WORDS: Final = re.compile(rb"(?:[A-Z]?[a-z]++)+\d*")
_SIGN_OF_BASE64: Final = re.compile(rb"^[ \t]*+[A-Za-z0-9+/]{20}|^[^?\n]*[A-Za-z0-9+/]==?\r?$", re.M)
"""A line that starts with no ordinary word, or ends with padding and is no link. A list's footer has neither."""
_FOOTER_LINE: Final = re.compile(
    rb"^[ \t]*+(?:[^A-Za-z0-9+/=\s]|={3}"  # "-----" or "====="
    rb"|[A-Za-z0-9]{1,19}+(?:[:.,@'-]|[^\0-\x7f])"  # "https://example.org", or a word with an accent
    rb"|[A-Za-z0-9]{1,19}+ ++(?:[A-Z]?[a-z]++|[A-Z]++)\b)",  # "Sent through the list", but not "ZSBy aXNl"
    re.M,
)
"""The start of a line of text. Most Base64 with a stray character, such as "ZmVl!ZQ==", is none."""
_ONE_STRAY_CHARACTER: Final = re.compile(rb"[ \t]*+(?=\S{4})[A-Za-z0-9+/]*+[^\s=][A-Za-z0-9+/]*+=*+\r?$", re.M)
"""A line such as "!ZSByaXNl" or "Thanks,", which may be either damaged Base64 or the start of a footer."""
_EMPTY_LINE: Final = re.compile(rb"\n[ \t\r]*+\n")
"""The two line ends between "SGVsbG8h" and a "John" that stands apart from it."""


class _Part(Message):
    def get_content_maintype(self) -> str:
        """Hide the type of an encoded attached mail, which the library would parse without decoding it."""
        if self.get_content_type() == "message/rfc822" and _transfer_encoding(self) in {"base64", "quoted-printable"}:
            return "application"
        return super().get_content_maintype()


def message_from_bytes(source: bytes | bytearray) -> Message:
    """Parse a message. The library's function of this name first copies it into five times its size."""
    parser = BytesFeedParser(_Part)
    for start in range(0, len(source), _FEED_BYTES):
        parser.feed(source[start : start + _FEED_BYTES])
    return parser.close()


def subparts(part: Message) -> list[Message]:
    """Return the parts directly within a part."""
    if not part.is_multipart():
        return []
    return [child for child in part.get_payload() if isinstance(child, Message)]


def attached_message(part: Message) -> Message:
    """Return the mail in a part of the type ``message/rfc822``. Raises `DocumentRefused` if it encodes no mail."""
    if parsed := subparts(part):
        return parsed[0]
    if _only_claims_encoding(part):
        return message_from_bytes(_payload_as(part, "8bit"))
    source = b"".join(read_blocks(BytesIO(decode_payload(part))))
    if _transfer_encoding(part) == "base64" and not _MESSAGE_START.match(source):
        raise DocumentRefused("The attachment is no e-mail.", reason="UNSUPPORTED_FILE_TYPE")
    return message_from_bytes(source)


def decode_payload(part: Message) -> bytes:
    """Return a part's content without its transfer encoding."""
    encoding = _transfer_encoding(part)
    if encoding == "quoted-printable":
        return quopri.decodestring(_PADDED_SOFT_BREAK.sub(b"=", _payload_as(part, "8bit")))
    if encoding == "base64":
        return _decode_base64(_without_footer(_payload_as(part, "8bit")))
    return _payload_as(part, encoding)


def salvage_payload(part: Message) -> bytes:
    """Return as much of a part's content as can be decoded. Damage gets no warning, so this is not for text."""
    encoding = _transfer_encoding(part)
    if encoding != "base64":
        return _payload_as(part, encoding)
    letters = _payload_as(part, "8bit").translate(None, _NOT_BASE64)
    if len(letters) % 4 == 1:  # A lone last letter holds no whole byte, and the library would decode nothing.
        letters = letters[:-1]
    return binascii.a2b_base64(letters + b"==")


def _transfer_encoding(part: Message) -> str:
    # The library does not know "base64 " or "base64;".
    return str(part.get("Content-Transfer-Encoding", "")).strip(' \t\r\n;"').lower()


def _only_claims_encoding(attached_mail: Message) -> bool:
    """Whether an attached mail is plain despite its label, so that decoding would damage it."""
    raw = _payload_as(attached_mail, "8bit")
    if _transfer_encoding(attached_mail) == "base64":
        return _MESSAGE_START.match(raw) is not None
    return _UNQUOTED_PARAMETER.search(raw) is not None


def _without_footer(raw: bytes) -> bytes:
    """Remove the text after Base64 that has no padding to mark its end. The library would decode its letters too."""
    footer = _FOOTER_LINE.search(raw)
    end = footer.start() if footer else len(raw)
    encoded = raw[:end].strip()
    if b"=" in encoded:
        return raw
    is_plain_text = not encoded or _is_words(encoded)
    if is_plain_text:
        return raw
    follows_directly = not raw[:end].endswith((b"\n\n", b"\n\r\n"))
    may_go_on = follows_directly and _ONE_STRAY_CHARACTER.match(raw, end)
    if may_go_on or _SIGN_OF_BASE64.search(raw, end):
        _note_damaged_base64()
        return raw
    first_lines, *later_lines = _EMPTY_LINE.split(encoded, maxsplit=1)
    if later_lines and _is_words(later_lines[0]):  # such as a name, but it may also be Base64
        _note_damaged_base64()
        return first_lines
    return encoded


def _is_words(lines: bytes) -> bool:
    return _WORDS.fullmatch(b"".join(lines.split())) is not None


def _decode_base64(raw: bytes) -> bytes:
    """Decode Base64 that may have been encoded in pieces, each with its own padding."""
    first_piece, _, rest = raw.partition(b"=")
    other_line = _OTHER_LINE.search(rest)
    end = other_line.start() if other_line else len(rest)
    if _SIGN_OF_BASE64.search(rest, end):
        _note_damaged_base64()
    later_pieces = _BASE64_PIECE.findall(b"".join(rest[:end].split()))
    if not later_pieces:
        return _decode_first_piece(raw)
    may_be_footer = _WORDS.fullmatch(b"".join(later_pieces)) is not None
    if not may_be_footer:
        with suppress(binascii.Error):
            return b"".join(map(binascii.a2b_base64, [first_piece + b"==", *later_pieces]))
    _note_damaged_base64()
    return _decode_first_piece(raw)


def _decode_first_piece(raw: bytes) -> bytes:
    """Decode up to the first padding, and skip other characters. What cannot be decoded stays, with a warning."""
    try:
        return binascii.a2b_base64(_up_to_padding(raw) + b"==")
    except binascii.Error:
        _note_damaged_base64()
        return raw


def _up_to_padding(raw: bytes) -> bytes:
    """Cut Base64 after the first equals signs that complete a group of four. The library would read on."""
    letters = 0
    for piece in _LETTERS_AND_PADDING.finditer(raw):
        letters += len(piece["letters"].translate(None, _NOT_BASE64))
        missing = -letters % 4
        if missing in (1, 2) and piece["padding"].count(b"=") >= missing:
            return raw[: piece.end()]
    return raw


def _note_damaged_base64() -> None:
    note_caveat(
        Caveat.DAMAGED_BASE64, "The end of a message's text may be missing, because its Base64 encoding is damaged."
    )


def _payload_as(part: Message, transfer_encoding: str) -> bytes:
    part = deepcopy(part)  # a saved page's frames are read twice
    del part["Content-Transfer-Encoding"]
    part["Content-Transfer-Encoding"] = transfer_encoding
    payload = part.get_payload(decode=True)
    return payload if isinstance(payload, bytes) else b""
