"""Keeps the words of ruby that Word stores as an equation field. Such a field has no result, so anydoc drops it."""

from __future__ import annotations

import re
from contextlib import suppress
from io import BytesIO
from typing import Final
from xml.etree.ElementTree import Element

import olefile

from parsegate_local.office.package import attribute, local_name

_RUBY_CODE: Final = re.compile(r"\s*EQ\s[^(]*\\o[^(]*\(\\s\\(?:up|do) ?\d*\([^()]*\)[,;](.*)\)\s*", re.I | re.S)
"""Such as ``EQ \\* jc2 \\o\\ad(\\s\\up 9(とうきょう),東京)``."""
_RTF_RUBY: Final = re.compile(
    rb"\\\\s\\\\(?:up|do) ?\d*\([^()]*+\)[^(),;]*+[,;]([^()]*+)\)[^()]{0,1000}?\{\\fldrslt(?![a-z]) ?"
)
_DOC_RUBY: Final = re.compile(r"(\\s\\(?:up|do) ?\d*\([^()]*+\))[,;]([^()\x13-\x15]*+)\)(?= *\x15)")
"""In a DOC file, the characters 0x13, 0x14 and 0x15 begin a field, begin its result, and end it."""


def restore_ruby_fields(root: Element) -> None:
    """Put the annotated words after each such field, without their reading."""
    code: list[str] = []
    for run in [element for element in root.iter() if local_name(element) == "r"]:
        for part in list(run):
            if local_name(part) == "instrText":
                code.append(part.text or "")
            elif local_name(part) == "t":  # the field has a result after all
                code.clear()
            elif attribute(part, "fldCharType") in {"begin", "end"}:
                if ruby := _RUBY_CODE.fullmatch("".join(code)):
                    words = Element(run.tag.removesuffix("r") + "t")
                    words.text = ruby[1]
                    run.append(words)
                code.clear()


def restore_rtf_ruby(data: bytes) -> bytes:
    """Return an RTF document in which the annotated words are the result of each such field."""
    return _RTF_RUBY.sub(lambda ruby: b"%b{%b}" % (ruby[0], ruby[1]), data)


def restore_doc_ruby(data: bytes) -> bytes:
    """Do the same for a DOC file. No text may move in it, so the closing bracket becomes a zero-width space."""
    content = BytesIO(data)
    with suppress(OSError, ValueError, IndexError), olefile.OleFileIO(content) as ole:  # anydoc reports any damage
        stream = ole.openstream("WordDocument").read()
        even = len(stream) - len(stream) % 2
        text, count = _DOC_RUBY.subn("\\1\x14\\2\u200b", stream[:even].decode("utf-16-le", errors="surrogatepass"))
        if count:
            ole.write_stream("WordDocument", text.encode("utf-16-le", errors="surrogatepass") + stream[even:])
            return content.getvalue()
    return data
