"""Reads the compression that a `Content-Encoding` header states."""

import re
from typing import Final

_COMPRESSION: Final = re.compile(r"\b(?:gzip|deflate|br|zstd|compress|bzip2|xz|lz4|snappy)\b")


def stated_compression(encodings: str) -> str | None:
    """Return the name of a compression, if any. Senders also put other things there, such as ``UTF-8``."""
    found = _COMPRESSION.search(encodings.lower())
    return found[0] if found else None
