"""Finds a whole private key anywhere in a text, such as a note, a web page or RTF. A shortened one is no key.

It reads a block at a time, in linear time, and opens no archive, so it is safe outside the sandbox.
"""

import base64
import html
import re
from collections.abc import Iterator
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import HEAD_BYTES, may_be_text
from parsegate_local.file_types.private_keys import BINARY_KEY, PEM_KEY_TYPE

BLOCK_BYTES: Final = 1024 * 1024
MAX_KEY_BYTES: Final = 128 * 1024
"""Blocks overlap by this much. It leaves room for an OpenPGP key with a photo."""
WEB_KEY_BYTES: Final = 4096
"""The members of a JSON Web Key are within this distance of each other, also for RSA with 4,096 bits."""
MIN_LINE_CHARACTERS: Final = 20
"""A shorter stretch of Base64 may be a word, or what a quotation or a log puts before each line."""
MIN_SHARE_FOUND: Final = 0.9
"""Of a key that states its length. Its last line may be too short to be found, as may the ends of rewrapped lines."""
MIN_OPAQUE_CHARACTERS: Final = 128
"""For a key that does not state its length. The shortest, an encrypted P-256 key, has 172 characters."""

_PEM_LABEL: Final = re.compile(f"BEGIN {PEM_KEY_TYPE}".encode())
_NEXT_LABEL: Final = re.compile(rb"BEGIN [A-Z]|END %s" % PEM_KEY_TYPE.encode())
_PUTTY_BODY: Final = re.compile(rb"Private-Lines: ((?:(?!Private-).)*?)Private-MAC:", re.DOTALL)
_WEB_KEY_SECRET: Final = re.compile(rb"""d(?<=["';]d)(?:\W|quot;){3,30}([\w-]{43,}+)(?=["'\\&])""")
"""The member "d", which a public key lacks. Its quotes may be escaped."""
_SECRET_VALUES: Final = (
    re.compile(rb"AGE-SECRET-KEY-(?:PQ-)?1([A-Z0-9]{58})"),
    re.compile(rb"Private(?:Key|Exponent) *+[:=] *+([A-Za-z0-9+/]{43,}+)(?!\.\.|\xe2\x80\xa6)"),  # DNSSEC, WireGuard
    re.compile(rb"priv(?:ateExponent)?:((?:\s*+[0-9a-f]{2}:){31})"),  # OpenSSL's -text
)
_MASK: Final = re.compile(rb"[xX]{8,}|A{40,}|0{40,}")
"""Stands for the secret part in an example. Real keys have shorter runs of zeros."""
_ELLIPSIS: Final = re.compile(rb"\.\.\.|\xe2\x80\xa6")
_TAG: Final = re.compile(rb"<[^<>]*+>")
_ESCAPED_SPACE: Final = re.compile(rb"\\{1,4}[nrt]")
_ESCAPE: Final = re.compile(rb"\\++(?:u00([2-7][0-9A-Fa-f]))?")
_LINE: Final = re.compile(rb"[A-Za-z0-9+/]{%d,}" % MIN_LINE_CHARACTERS)
_RTF_MAGIC: Final = b"{\\rtf"
_RTF_CODES: Final = rb"'[0-9a-fA-F]{2}(?: ?\\'[0-9a-fA-F]{2})*+"
"""In scripts such as Cyrillic, each letter is a code. Decoding them one by one would be ten times as slow."""
_RTF_MARKUP: Final = re.compile(rb"\\(?:(%b)|([a-z]++)-?\d*+ ?|(.))|[{}\r\n]" % _RTF_CODES, re.DOTALL)
_RTF_BREAKS: Final = frozenset({b"par", b"line", b"cell", b"tab", b"page", b"\n", b"\r", b"~"})
_OPENSSH_MAGIC: Final = b"openssh-key-v1\0"


def holds_private_key(content: BinaryIO) -> bool:
    """Whether a file is text that has a whole private key in it, with or without a password."""
    content.seek(0)
    head = content.read(HEAD_BYTES)
    blocks = _overlapping_blocks(content)
    if head.startswith(_RTF_MAGIC):
        blocks = (_RTF_MARKUP.sub(_text_of_markup, block) for block in blocks)
    elif not may_be_text(head):
        return False
    return any(_has_pem_key(text) or _has_other_key(text) for text in blocks)


def _text_of_markup(markup: re.Match[bytes]) -> bytes:
    """What a piece of RTF's markup stands for. A word processor puts such pieces even within a line of a key."""
    codes, word, sign = markup.groups()
    if codes is not None:
        digits = codes.replace(b" ", b"20").translate(None, b"\\'")
        return bytes.fromhex(digits.decode()).decode("cp1252", errors="replace").encode()
    if (word or sign) in _RTF_BREAKS:
        return b"\n"
    return sign or b""


def _overlapping_blocks(content: BinaryIO) -> Iterator[bytes]:
    """Yield the text without null bytes, so that its ASCII characters are the same in UTF-16."""
    content.seek(0)
    text = b""
    while block := content.read(BLOCK_BYTES):
        text = text[-MAX_KEY_BYTES:] + block.replace(b"\0", b"")
        yield text


def _has_pem_key(text: bytes) -> bool:
    for label in _PEM_LABEL.finditer(text):
        next_label = _NEXT_LABEL.search(text, label.end())
        if next_label is None or not next_label[0].startswith(b"END"):
            continue
        if _is_whole_pem_body(_unescape(text[label.end() : next_label.start()])):
            return True
    return False


def _has_other_key(text: bytes) -> bool:
    values = (match[1] for pattern in _SECRET_VALUES for match in pattern.finditer(text))
    if any(not _MASK.search(value) for value in values):
        return True
    bodies = (_unescape(match[1]) for match in _PUTTY_BODY.finditer(text))
    if any(_base64_of(body) and not _ELLIPSIS.search(body) for body in bodies):
        return True
    return b"kty" in text and _has_web_key(text)


def _has_web_key(text: bytes) -> bool:
    for secret in _WEB_KEY_SECRET.finditer(text):
        surroundings = text[max(secret.start() - WEB_KEY_BYTES, 0) : secret.end() + WEB_KEY_BYTES]
        if b"kty" in surroundings and not _MASK.search(secret[1]):
            return True
    return False


def _is_whole_pem_body(body: bytes) -> bool:
    """Whether the text between a key's labels is as long as the key says, or else has no sign of being shortened."""
    encoded = _base64_of(body)
    key = base64.b64decode(encoded[: len(encoded) // 4 * 4])
    stated_bytes = _stated_length(key)
    if stated_bytes is None:
        return len(encoded) >= MIN_OPAQUE_CHARACTERS and not _ELLIPSIS.search(body)
    return len(key) >= stated_bytes * MIN_SHARE_FOUND


def _unescape(body: bytes) -> bytes:
    """Undo what markup, Markdown and string literals do to the lines of a key."""
    body = _TAG.sub(b"", body)
    body = _ESCAPED_SPACE.sub(b" ", body)
    body = _ESCAPE.sub(lambda escape: bytes.fromhex((escape[1] or b"").decode()), body)
    return html.unescape(body.decode(errors="replace")).encode()


def _base64_of(body: bytes) -> bytes:
    return b"".join(_LINE.findall(_MASK.sub(b" ", body)))


def _stated_length(key: bytes) -> int | None:
    """Return the number of bytes that a key in DER or in OpenSSH's format says it has. None for any other format."""
    if key.startswith(_OPENSSH_MAGIC):
        end = len(_OPENSSH_MAGIC)
        for field in ("cipher", "kdf", "kdf options", "number of keys", "public key", "private key"):
            length = 0 if field == "number of keys" else int.from_bytes(key[end : end + 4])
            end += 4 + length
        return end
    if key.startswith(b"\x30") and BINARY_KEY.match(key):
        has_long_length = key[1] > 0x80
        return int.from_bytes(key[2 : 2 + key[1] - 0x80]) if has_long_length else key[1]
    return None
