"""Recognizes a file that is a private key. `embedded_keys` finds one within other text.

It reads a bounded amount and opens no archive, so it is safe outside the sandbox.
"""

import json
import re
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import (
    HEAD_BYTES,
    detect_bomless_utf16,
    file_size,
    marked_encoding,
    may_be_text,
)

MAX_KEY_FILE_BYTES: Final = 1024 * 1024
"""Leaves room for a bundle of certificates beside the key. A larger file is not read."""
MAX_TITLE_CHARACTERS: Final = 40
"""People save a key under a line such as "Staging server". A longer line is prose."""

_DER_SEQUENCE: Final = rb"\x30(?:[\x00-\x7f]|\x81.|\x82..)"
_BINARY_STARTS: Final = (
    _DER_SEQUENCE + rb"\x02\x01[\x00\x01][\x02\x04\x30]",  # PKCS #1, SEC 1 and PKCS #8: a version, and then the key
    _DER_SEQUENCE * 2 + rb"\x06.\x2a\x86\x48\x86\xf7\x0d\x01[\x05\x0c]",  # PKCS #8 with a password
    _DER_SEQUENCE + rb"\x02\x01\x03\x30",  # PKCS #12
    rb"(?:\x94.|\x95..|\xc5..?)[\x04-\x06]....[\x01\x11\x13\x16\x1b\x1c]",  # OpenPGP: packet, version, time, algorithm
)
BINARY_KEY: Final = re.compile(b"|".join(_BINARY_STARTS), re.DOTALL)

PEM_KEY_TYPE: Final = r"(?:[A-Z0-9 ]{0,30}PRIVATE KEY(?: BLOCK)?|OpenVPN Static key V1)"
_KEY_LABEL: Final = r"-{4,5} ?BEGIN " + PEM_KEY_TYPE + r" ?-{4,5}"
_PEM_START: Final = _KEY_LABEL + r"\s*+(?:[\w-]+: .*\n\s*+)*(?:\\n)?[A-Za-z0-9+/]{20}"
"""The label, any headers and the start of the key, which is longer than a word or a guide's placeholder."""
_TEXT_STARTS: Final = (
    _PEM_START,
    r"PuTTY-User-Key-File-\d: \S+\nEncryption:",
    r"(?:#.*\n)*AGE-SECRET-KEY-(?:PQ-)?1[A-Z0-9]{58}",
    r"(?:\w+: .*\n){0,5}(?:Key: )?\((?:\d+:)?(?:protected-)?private-key\s*\(",  # GnuPG's own store
    r"(?:\w+ )?Private-Key:.*\n(?:modulus|priv):",  # OpenSSL's -text
    r"Private-key-format: v1\.\d+\nAlgorithm:",  # DNSSEC
)
_TEXT_KEY: Final = re.compile("|".join(_TEXT_STARTS))
_PEM_KEY: Final = re.compile(f"^{_PEM_START}", re.MULTILINE)
_PEM_BLOCK: Final = re.compile(r"^-{4,5} ?BEGIN .*\n(?:(?!----).*\n)*-{4,5} ?END .*", re.MULTILINE)
_ANNOTATION: Final = re.compile(r"[\s#]|[\w-]+(?: [\w-]+){0,2} ?[:=]|(?:Bag|Key) Attributes|ssh-|ecdsa-")
"""Starts a line that tools write around PEM blocks: a comment, a field or its indented value, or the public key."""


def detect_private_key(content: BinaryIO) -> bool:
    """Whether a file's content is a private key, with or without a password."""
    raw = _read_candidate(content)
    if BINARY_KEY.match(raw):
        return True
    encoding = marked_encoding(raw) or detect_bomless_utf16(raw) or "ascii"
    text = raw.decode(encoding, errors="replace").replace("\r\n", "\n").replace("\r", "\n").strip()
    if text.startswith("{"):
        return _is_json_key(text)
    return _TEXT_KEY.match(text) is not None or _is_pem_bundle(text)


def _read_candidate(content: BinaryIO) -> bytes:
    """Return a file's bytes, or none if its size or its type rules out a key."""
    if file_size(content) > MAX_KEY_FILE_BYTES:
        return b""
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if not may_be_text(head):
        return b""
    return head + content.read(MAX_KEY_FILE_BYTES)


def _is_pem_bundle(text: str) -> bool:
    """Whether a text has a key's PEM block, and no prose outside its blocks. A guide that shows a key has some."""
    if "BEGIN " not in text or not _PEM_KEY.search(text):
        return False
    outside = _PEM_BLOCK.sub("", text).split("\n")
    other_lines = [line for line in outside if line and not _ANNOTATION.match(line)]
    match other_lines:
        case []:
            return True
        case [title]:
            is_sentence = title.rstrip().endswith((".", ":"))
            return len(title) <= MAX_TITLE_CHARACTERS and not is_sentence
        case _:
            return False


def _is_json_key(text: str) -> bool:
    """Whether a JSON object is a service account's key, a private JSON Web Key, or a set that has one."""
    if "PRIVATE KEY" not in text and '"kty"' not in text:
        return False
    try:
        fields = json.loads(text, strict=False)
    except ValueError, RecursionError:
        return False
    if _is_service_account(fields):
        return True
    keys = fields.get("keys")
    if isinstance(keys, list):
        return any(map(_is_private_web_key, keys))
    return _is_private_web_key(fields)


def _is_service_account(fields: dict[str, object]) -> bool:
    """Whether an object has a PEM key in one of the places where service accounts keep theirs."""
    values = [fields.get("private_key"), fields.get("privateKey")]
    credentials = fields.get("credentials")
    if isinstance(credentials, dict):
        values.append(credentials.get("privateKey"))
    if any(isinstance(value, str) and re.search(_KEY_LABEL, value) for value in values):
        return True
    # Any data may have a field of this name, so a key's label alone is not enough.
    key = fields.get("key")
    return isinstance(key, str) and _PEM_KEY.match(key.lstrip()) is not None


def _is_private_web_key(value: object) -> bool:
    """Whether a value is a JSON Web Key with the member "d", which a public one lacks (RFC 7518)."""
    return isinstance(value, dict) and "kty" in value and "d" in value
