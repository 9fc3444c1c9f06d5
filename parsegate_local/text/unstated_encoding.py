"""Finds the files whose result depends on a guess of their encoding."""

from typing import BinaryIO

from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES, file_kind
from parsegate_local.file_types.outlook_items import is_outlook_item
from parsegate_local.file_types.text_kind import text_kind
from parsegate_local.text.encoding import assume_encoding, declared_encoding, decode_without_guess, source_encoding

# Every child that counts a text file runs this check, and the mail readers bring the HTML reader with them.
lazy from parsegate_local.outlook.reader import read_outlook_item
lazy from parsegate_local.text.mail import read_mail


def detect_unstated_encoding(content: BinaryIO, filename: str) -> bool:
    """Whether a file is text that is not Unicode, and declares no charset that fits it. Raises `DocumentRefused`."""
    kind = text_kind(content, filename, file_kind(content, filename))
    is_from_outlook = is_outlook_item(content, filename)
    if kind == "mail" or is_from_outlook:  # Each part and header has its own charset, and may be encoded.
        with assume_encoding("cp1252") as assumption:
            if is_from_outlook:
                read_outlook_item(content)
            else:
                read_mail(content, filename)
        return assumption.is_needed
    if kind not in {"text", "csv", "markdown", "html", "xml_workbook"}:
        return False
    content.seek(0)
    raw = content.read(MAX_TEXT_BYTES)
    declared = None
    if kind == "text":
        declared = source_encoding(raw)
    elif kind in {"html", "xml_workbook"}:
        declared = declared_encoding(raw)
    return decode_without_guess(raw, declared) is None
