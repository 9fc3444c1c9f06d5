"""Recognizes a public key or a certificate. That only explains why a file stays local, and decides nothing."""

import re
from typing import BinaryIO, Final

from parsegate_local.file_types.file_kind import HEAD_BYTES, detect_bomless_utf16, marked_encoding

_COMMENTS: Final = r"(?:#.*+\s++)*+"
_PEM_LABEL: Final = r"-{4,5} ?BEGIN [A-Z0-9 ]{0,30}(?:PUBLIC KEY|CERTIFICATE)"
_SSH_KEY: Final = r"(?:\S++ ){0,2}(?:ssh|ecdsa|sk)-\S++ AAAA"
"""In ``known_hosts`` and ``authorized_keys``, a host or options may come first."""
_PUBLIC_KEY: Final = re.compile(f"{_COMMENTS}(?:{_PEM_LABEL}|{_SSH_KEY})")


def detect_public_key(content: BinaryIO) -> bool:
    """Whether a text starts with a public key or a certificate. A private key may follow."""
    content.seek(0)
    head = content.read(HEAD_BYTES)
    encoding = marked_encoding(head) or detect_bomless_utf16(head) or "ascii"
    return _PUBLIC_KEY.match(head.decode(encoding, errors="replace").lstrip()) is not None
