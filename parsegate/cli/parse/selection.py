"""Decides which of a folder's files are documents. A file that is named on its own always is one."""

from __future__ import annotations

import os
import re
import unicodedata
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import BinaryIO, Final

from domain.errors import RequestRejected
from llamaparse.file_names import has_document_extension
from parsegate_local.file_kind import HEAD_BYTES, ZIP_MAGIC, file_kind, file_suffix, reject_media
from parsegate_local.pool import ParserInternalError, ParserPool

_CLUTTER_NAMES: Final = (
    r"\..*",
    # Windows: thumbnails, folder settings, deleted files, and a download's origin as WSL shows it.
    r"(eh)?thumbs\.db(:encryptable)?|desktop\.ini|\$recycle\.bin|(?-i:RECYCLER)|system volume information",
    r".*[:\uf03a]zone\.identifier",
    # Office's lock files and temporary files, editors' backups, and unfinished downloads.
    r"~\$.*|~.*\.tmp|(ppt[0-9a-f]{1,4}|[0-9a-f]{8})\.tmp|.*~|.*\.crdownload|.*\.\w{2,4}\.part",
    # macOS and Linux.
    r"icon[\r\uf00d]|__macosx|network trash folder|temporary items|lost\+found",
    # Synology, QNAP and NetApp: thumbnails, deleted files and snapshots.
    r"@eadir|.*@syno(eastream|resource)|[#@]recycle|[#~]snapshot|@recently-snapshot",
)
_CLUTTER: Final = re.compile("|".join(_CLUTTER_NAMES), re.IGNORECASE | re.DOTALL)
_ARCHIVE_SUFFIXES: Final = frozenset({".7z", ".cab", ".cpio", ".dmg", ".gz", ".img", ".iso", ".rar", ".tar"})
"""Such a file can have a PDF near its start, which would pass for the file's own type."""


def is_clutter(name: str) -> bool:
    """Whether a file or folder is hidden, or is one that a system or a program keeps for itself."""
    return _CLUTTER.fullmatch(name) is not None


def matches_pattern(pattern: str, path: str, root: str) -> bool:
    """Whether a pattern of ``--exclude`` matches a path that was found in the folder `root`.

    It must match the end of the path within `root`, or the whole path. With a final slash, it matches only folders.
    """
    if pattern.endswith("/") and not os.path.isdir(path):
        return False
    wanted = _parts(os.path.expanduser(pattern))
    if not wanted:
        return False
    if _matches(["**", *wanted], _parts(os.path.relpath(path, root))):
        return True
    # A wildcard for the first part would match the folders around `root`.
    is_whole_path = "*" not in wanted[0]
    return is_whole_path and any(_matches(wanted, _parts(whole)) for whole in (path, os.path.abspath(path)))


def _parts(path: str) -> list[str]:
    return [part for part in unicodedata.normalize("NFC", path).split("/") if part not in {"", "."}]


def _matches(pattern: Sequence[str], parts: Sequence[str]) -> bool:
    if not pattern or not parts:
        return not pattern and not parts
    if pattern[0] == "**":
        return _matches(pattern[1:], parts) or _matches(pattern, parts[1:]) or len(pattern) == 1
    return fnmatchcase(parts[0], pattern[0]) and _matches(pattern[1:], parts[1:])


def has_readable_type(path: str, parsers: ParserPool) -> bool:
    """Whether LlamaParse or the local parser reads this type of file, by its name or its content.

    A file that cannot be examined counts as readable, so that it is reported and not skipped.
    """
    name = os.path.basename(path)
    if has_document_extension(name):
        return True
    try:
        with open(path, "rb") as content:
            reject_media(content, name)
            return _has_readable_content(content, name, parsers)
    except RequestRejected:
        return False
    except (OSError, ParserInternalError):
        return True


def _has_readable_content(content: BinaryIO, name: str, parsers: ParserPool) -> bool:
    content.seek(0)
    head = content.read(HEAD_BYTES)
    if head.startswith(b"{\\rtf"):
        return True
    # Only the sandbox opens archives and Office's containers.
    if head.startswith(ZIP_MAGIC) or (kind := file_kind(content, name)) == "old_office":
        return parsers.detect_extension(content) is not None
    if kind == "pdf" and file_suffix(name) in _ARCHIVE_SUFFIXES:
        return head.startswith(b"%PDF-")
    return kind not in {"empty", "unknown"}
