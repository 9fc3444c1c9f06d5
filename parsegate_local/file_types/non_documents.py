"""Detects the files to which the rule in `domain.job.non_documents` applies. It does not search for secrets.

It reads a bounded amount and opens no archive, so it is safe outside the sandbox.
"""

from __future__ import annotations

from typing import BinaryIO, Final

from domain.job.document_extensions import has_document_extension
from parsegate_local.file_types.file_kind import HEAD_BYTES, ZIP_MAGIC, file_kind, file_suffix
from parsegate_local.file_types.private_keys import detect_private_key
from parsegate_local.file_types.text_kind import is_html_export, is_office_xml

_JSON_SUFFIX: Final = ".json"
_KEY_SUFFIX: Final = ".key"
"""Keynote's extension, and that of many keys. A presentation is a ZIP archive."""


def detect_non_document(content: BinaryIO, filename: str) -> bool:
    """Whether a file is a private key, is named ``.json``, or is plain text under a name that is not a document's.

    Under the name ``.key``, bytes in no known format count too, because that is what a raw key looks like.
    """
    if has_json_name(filename) or detect_private_key(content):
        return True
    if not may_name_non_document(filename):
        return False
    content.seek(0)
    if content.read(HEAD_BYTES).startswith((*ZIP_MAGIC, b"{\\rtf")):
        return False
    kind = file_kind(content, filename)
    if kind == "text":
        return not is_office_xml(content) and not is_html_export(content, filename)
    return kind == "unknown" and file_suffix(filename) == _KEY_SUFFIX


def has_json_name(filename: str) -> bool:
    """True if a file with this name is not a document, whatever its content is."""
    return file_suffix(filename) == _JSON_SUFFIX


def may_name_non_document(filename: str) -> bool:
    """False if a file with this name is a document, unless it is a private key."""
    return file_suffix(filename) in {_JSON_SUFFIX, _KEY_SUFFIX} or not has_document_extension(filename)
