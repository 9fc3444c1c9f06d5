"""Detects the files to which the rule in `domain.job.non_documents` applies. It finds no secrets but private keys.

It needs little memory and opens no archive itself, so it is safe outside the sandbox.
"""

import re
from collections.abc import Callable
from typing import BinaryIO, Final

from domain.job.document_extensions import has_document_extension, is_never_zipped
from parsegate_local.file_types.embedded_keys import holds_private_key
from parsegate_local.file_types.file_kind import HEAD_BYTES, ZIP_MAGIC, file_kind, file_suffix
from parsegate_local.file_types.private_keys import detect_private_key
from parsegate_local.file_types.text_kind import is_html_export, is_office_xml

_JSON_SUFFIX: Final = ".json"
_KEY_SUFFIX: Final = ".key"
"""Keynote's extension, and that of many keys. A presentation is a ZIP archive."""
_RTF_MAGIC: Final = b"{\\rtf"
_ARCHIVE_MAGIC: Final = re.compile(rb".{257}ustar[ \0]|\x1f\x8b|7z\xbc\xaf|Rar!\x1a|MSCF\0|07070[127]", re.S)
"""TAR, gzip, 7z, RAR, CAB and cpio. An archive can have a PDF near its start, which would pass for its own type."""
_NUMBERED_TYPES: Final = {".123": (b"\0\0\x02\0", b"\0\0\x1a\0"), ".602": (b"@CT ",)}
"""How the files of Lotus 1-2-3 and T602 start. The provider reads them, but their extensions alone say too little."""


def detect_non_document(content: BinaryIO, filename: str) -> bool:
    """Whether a file is a private key or text with one, is named ``.json``, or is plain text without a document's name.

    Under the name ``.key``, bytes in no known format count too, because that is what a raw key looks like.
    """
    if has_json_name(filename) or has_private_key(content):
        return True
    if not _may_name_non_document(filename):
        return False
    content.seek(0)
    if content.read(HEAD_BYTES).startswith((*ZIP_MAGIC, _RTF_MAGIC)):
        return False
    kind = file_kind(content, filename)
    if kind == "text":
        return not is_office_xml(content) and not is_html_export(content, filename)
    return kind == "unknown" and file_suffix(filename) == _KEY_SUFFIX


def has_private_key(content: BinaryIO) -> bool:
    """Whether a file is a private key, or text that holds one."""
    return detect_private_key(content) or holds_private_key(content)


def detect_unknown_type(content: BinaryIO, filename: str, detect_extension: Callable[[], str | None]) -> bool:
    """Whether neither a file's name nor its bytes are of a type that a parser reads, as for a database or a backup.

    Args:
        detect_extension: looks into a ZIP archive or an Office container, which only the sandbox opens.
    """
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if is_typed_by_name(filename, lambda: head):
        return False
    if head.startswith((_RTF_MAGIC, *_NUMBERED_TYPES.get(file_suffix(filename), ()))):
        return False
    if head.startswith(ZIP_MAGIC):
        return detect_extension() is None
    kind = file_kind(content, filename)
    if kind == "old_office":
        return detect_extension() is None
    return kind == "unknown" or _ARCHIVE_MAGIC.match(head) is not None


def is_typed_by_name(filename: str, read_head: Callable[[], bytes]) -> bool:
    """Whether a file's name makes it a document. A ZIP archive under a name such as ``.pdf`` is judged by its bytes."""
    return has_document_extension(filename) and not (is_never_zipped(filename) and read_head().startswith(ZIP_MAGIC))


def has_json_name(filename: str) -> bool:
    """True if a file with this name is not a document, whatever its content is."""
    return file_suffix(filename) == _JSON_SUFFIX


def _may_name_non_document(filename: str) -> bool:
    """False if a file with this name is a document, unless it is or holds a private key."""
    return file_suffix(filename) in {_JSON_SUFFIX, _KEY_SUFFIX} or not has_document_extension(filename)
