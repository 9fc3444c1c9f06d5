"""Decides which of a folder's files are documents."""

import os
import re
from typing import Final

from domain.errors import RequestRejected
from domain.job.document_extensions import has_document_extension
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.file_types.file_kind import file_size, file_suffix, has_text_name, marked_encoding, reject_media
from parsegate_local.file_types.lfs_pointers import reject_lfs_pointer
from parsegate_local.file_types.non_documents import has_json_name
from parsegate_local.pool import ParserInternalError, ParserPool

_CLUTTER_NAMES: Final = (
    r"\..*",
    # Windows: thumbnails, folder settings, deleted files, and a download's origin as WSL shows it.
    r"(eh)?thumbs\.db(:encryptable)?|desktop\.ini|\$recycle\.bin|(?-i:RECYCLER)|system volume information",
    r".*[:\uf03a]zone\.identifier",
    # Office's lock files and temporary files, editors' backups, and unfinished downloads.
    r"~\$.*|~.*\.tmp|(ppt[0-9a-f]{1,4}|[0-9a-f]{8})\.tmp|.*~|.*\.(crdownload|partial|filepart)|.*\.\w{2,4}\.part",
    # macOS and Linux.
    r"icon[\r\uf00d]|__macosx|network trash folder|temporary items|lost\+found",
    # Synology, QNAP and NetApp: thumbnails, deleted files and snapshots.
    r"@eadir|.*@syno(eastream|resource)|[#@]recycle|[#~]snapshot|@recently-snapshot",
)
_CLUTTER: Final = re.compile("|".join(_CLUTTER_NAMES), re.IGNORECASE | re.DOTALL)
_SHORTCUT_SUFFIXES: Final = frozenset(
    {
        *(".url", ".lnk", ".website", ".appref-ms", ".library-ms", ".search-ms"),  # Windows
        *(".webloc", ".inetloc", ".fileloc", ".webbookmark", ".desktop"),  # macOS and Linux
        *(".gdoc", ".gsheet", ".gslides", ".gdraw", ".gform", ".gmap", ".gsite", ".gscript"),  # Google Drive
        *(".gjam", ".gtable", ".glink", ".gnote", ".gvid", ".gshortcut"),
        *(".paper", ".papert", ".web"),  # Dropbox
    }
)
"""Such a file has only the address of a document, often as text that would pass for a document itself."""
MAX_BLANK_BYTES: Final = 4096
"""An editor or a shell that empties a file may leave a byte order mark, spaces and line ends."""


def is_clutter(name: str) -> bool:
    """Whether a file or folder is hidden, or is one that a system or a program keeps for itself."""
    return _CLUTTER.fullmatch(name) is not None


def is_empty_text(path: str) -> bool:
    """Whether a file is text by its name, and is empty or blank. An empty file of another type may be a placeholder."""
    try:
        if os.path.getsize(path) > MAX_BLANK_BYTES or not has_text_name(path) or not os.path.isfile(path):
            return False
        with open(path, "rb") as file:
            head = file.read()
            return not head.decode(marked_encoding(head) or "utf-8", errors="replace").strip()
    except OSError:
        return False


def has_readable_type(path: str, parsers: ParserPool) -> bool:
    """Whether LlamaParse or the local parser reads this type of file, by its name or its content.

    A file that cannot be examined counts as readable, so that it is reported and not skipped.
    """
    name = os.path.basename(path)
    if has_document_extension(name) and not has_json_name(name):
        return True
    if file_suffix(name) in _SHORTCUT_SUFFIXES:
        return False
    try:
        with open(path, "rb") as content:
            reject_media(content, name)
            reject_lfs_pointer(content)
            if has_json_name(name):
                return True
            return file_size(content) > 0 and not ExaminedFile(parsers, content, name).has_unknown_type
    except RequestRejected:
        return False
    except OSError, ParserInternalError:
        return True
