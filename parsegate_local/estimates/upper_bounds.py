"""Page estimates from a file's size or cell counts. They need no parser, so they are safe outside the sandbox."""

from collections.abc import Sequence
from typing import BinaryIO, Final

from domain.job.documents import CELL_BLOCK, ENCODED_TEXT, PageCount
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_kind import FileKind, file_kind, file_size, file_suffix, reject_media
from parsegate_local.file_types.lfs_pointers import reject_lfs_pointer

UNKNOWN_PAGE_BYTES: Final = 2_000
UNKNOWN_MAX_PAGES: Final = 1_000
"""The page limit of an unreadable file assumes plain text."""
LIKELY_PAGE_BYTES: Final = 100_000
LIKELY_MAX_PAGES: Final = 50
"""Its estimate assumes mostly images, because size alone is too weak a reason to reject a document."""
UNKNOWN_CELL_BYTES: Final = 4
"""Bytes per cell of a compressed workbook. Deliberately low, because a page limit may not cap a spreadsheet's bill."""

_SPREADSHEETS: Final = (
    "123 csv dbf dif et eth fods numbers ods prn qpw slk sylk tab tsv uos1 uos2 wb1 wb2 wb3 wk1 wk2 wk3 wk4 wks wq1 "
    "wq2 xlr xls xlsb xlsm xlsx xlw"
)
SPREADSHEET_SUFFIXES: Final = frozenset(f".{name}" for name in _SPREADSHEETS.split())

KIND_NAMES: Final[dict[FileKind, str]] = {
    "pdf": "pdf",
    "image": "image",
    "tiff": "image",
    "html": "html",
    "csv": "csv",
    "markdown": "text",
    "text": "text",
    "docx": "office",
    "xlsx": "office",
    "pptx": "office",
    "old_office": "office",
}


def estimate_unreadable(content: BinaryIO, filename: str) -> PageCount:
    """Estimate the pages of a document whose content could not be read.

    Raises:
        RequestRejected: the file is audio, video or a pointer of Git LFS.
    """
    reject_media(content, filename)
    reject_lfs_pointer(content)
    kind = KIND_NAMES.get(file_kind(content, filename), "unknown")
    if detect_encoded_text(content, filename):
        kind = ENCODED_TEXT
    return estimate_by_size(file_size(content), filename, kind)


def estimate_by_size(size: int, filename: str, kind: str) -> PageCount:
    """Estimate the pages in `size` bytes of unknown content."""
    if file_suffix(filename) in SPREADSHEET_SUFFIXES:
        return spreadsheet_count([size // UNKNOWN_CELL_BYTES], kind)
    pages = min(max(1, ceil_div(size, LIKELY_PAGE_BYTES)), LIKELY_MAX_PAGES)
    limit = min(ceil_div(size, UNKNOWN_PAGE_BYTES) + 1, UNKNOWN_MAX_PAGES)
    return PageCount(pages, guessed=True, kind=kind, headroom=max(1, limit - pages))


def spreadsheet_count(cells_by_sheet: Sequence[int], kind: str) -> PageCount:
    """Count one page per sheet and one per 1,000 non-empty cells of a sheet, rounded up. Add half as headroom."""
    sheets = max(1, len(cells_by_sheet))
    pages = sheets + sum(ceil_div(cells, CELL_BLOCK) for cells in cells_by_sheet)
    return PageCount(pages, guessed=True, kind=kind, headroom=max(3, pages // 2), sheets=sheets)


def ceil_div(dividend: int, divisor: int) -> int:
    """Divide, rounding up."""
    return -(-dividend // divisor)
