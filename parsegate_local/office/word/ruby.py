"""Keeps the words of ruby that Word stores as an equation field. Such a field has no result, so anydoc drops it."""

import re
from typing import Final

_RTF_RUBY: Final = re.compile(
    rb"\\\\s\\\\(?:up|do) ?\d*\([^()]*+\)[^(),;]*+[,;]([^()]*+)\)[^()]{0,1000}?\{\\fldrslt(?![a-z]) ?"
)
_DOC_RUBY: Final = re.compile(r"(\\s\\(?:up|do) ?\d*\([^()]*+\))[,;]([^()\x13-\x15]*+)\)(?= *\x15)")
"""In a DOC file, the characters 0x13, 0x14 and 0x15 begin a field, begin its result, and end it."""


def restore_rtf_ruby(data: bytes) -> bytes:
    """Return an RTF document in which the annotated words are the result of each such field."""
    return _RTF_RUBY.sub(lambda ruby: b"%b{%b}" % (ruby[0], ruby[1]), data)


def restore_doc_ruby(stream: bytes) -> bytes:
    """Do the same for a DOC file's stream. No text may move, so the closing bracket becomes a zero-width space."""
    if "\\s\\".encode("utf-16-le") not in stream:
        return stream
    even = len(stream) - len(stream) % 2
    text = _DOC_RUBY.sub("\\1\x14\\2\u200b", stream[:even].decode("utf-16-le", errors="surrogatepass"))
    return text.encode("utf-16-le", errors="surrogatepass") + stream[even:]
