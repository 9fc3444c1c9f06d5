"""Estimates that need no parser, and so are safe outside the sandboxed child: by size, or from counted cells."""

from __future__ import annotations

from collections.abc import Sequence
from typing import BinaryIO, Final

from domain.job.documents import PageCount
from llamaparse.local.file_kind import FileKind, file_kind, refuse_media, size_of, suffix_of

UNKNOWN_PAGE_BYTES: Final = 2_000
UNKNOWN_MAX_PAGES: Final = 1_000
"""The page limit of an unreadable file assumes plain text."""
LIKELY_PAGE_BYTES: Final = 100_000
LIKELY_MAX_PAGES: Final = 50
"""Its estimate assumes mostly pictures: size alone is too weak a reason to reject a document."""
CELL_BLOCK: Final = 1_000
UNKNOWN_CELL_BYTES: Final = 4
"""A cell of a compressed workbook. A page limit may not cap a spreadsheet's bill, so this errs on the high side."""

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


def not_counted(content: BinaryIO, filename: str) -> PageCount:
    """The estimate for a document whose content could not be read.

    Raises:
        OrderRefused: it is audio or video.
    """
    refuse_media(content, filename)
    return count_by_size(size_of(content), filename, KIND_NAMES.get(file_kind(content, filename), "unknown"))


def count_by_size(size: int, filename: str, kind: str) -> PageCount:
    """The estimate for `size` bytes of unknown content."""
    if suffix_of(filename) in SPREADSHEET_SUFFIXES:
        return spreadsheet_count([size // UNKNOWN_CELL_BYTES], kind)
    pages = min(max(1, pages_of(size, LIKELY_PAGE_BYTES)), LIKELY_MAX_PAGES)
    limit = min(pages_of(size, UNKNOWN_PAGE_BYTES) + 1, UNKNOWN_MAX_PAGES)
    return PageCount(pages, guessed=True, kind=kind, headroom=max(1, limit - pages))


def spreadsheet_count(cells_by_sheet: Sequence[int], kind: str) -> PageCount:
    """One page for each sheet and for each started 1,000 non-empty cells of a sheet, and half as many as headroom."""
    sheets = max(1, len(cells_by_sheet))
    pages = sheets + sum(pages_of(cells, CELL_BLOCK) for cells in cells_by_sheet)
    return PageCount(pages, guessed=True, kind=kind, headroom=max(3, pages // 2), sheets=sheets)


def pages_of(size: int, page_bytes: int) -> int:
    """Rounded up."""
    return -(-size // page_bytes)
