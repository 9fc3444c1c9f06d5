"""Finds the files whose result depends on a guess of their encoding, without parsing them."""

from __future__ import annotations

from typing import BinaryIO

from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES, file_kind
from parsegate_local.file_types.text_kind import text_kind
from parsegate_local.text.encoding import declared_encoding, decode_without_guess, source_encoding


def detect_unstated_encoding(content: BinaryIO, filename: str) -> bool:
    """Whether a file is text that is not Unicode, and declares no charset that fits it. Raises as `text_kind` does."""
    kind = text_kind(content, filename, file_kind(content, filename))
    if kind not in {"text", "csv", "markdown", "html", "xml_workbook", "mail"}:
        return False
    content.seek(0)
    raw = content.read(MAX_TEXT_BYTES)
    if kind == "mail":
        lower = raw.lower()
        has_charset_for_each_part = lower.count(b"charset=") >= max(1, lower.count(b"content-type: text/"))
        if has_charset_for_each_part:
            return False
    declared = None
    if kind == "text":
        declared = source_encoding(raw)
    elif kind in {"html", "xml_workbook"}:
        declared = declared_encoding(raw)
    return decode_without_guess(raw, declared) is None
