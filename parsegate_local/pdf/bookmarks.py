"""Read a PDF's bookmarks, which often name its headings. They may be damaged, cyclic or huge."""

from collections import defaultdict
from ctypes import create_string_buffer
from typing import Any, Final, NamedTuple

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdfium import PDFIUM_LOCK

_MAX_BOOKMARKS: Final = 5000
"""Bounds the work. A manual of 1,000 pages has fewer."""
_MAX_TITLE_BYTES: Final = 512
"""In UTF-16. A longer title is a paragraph, and PDFium leaves it out."""


class Bookmark(NamedTuple):
    """An entry of the document's outline. The outermost have level 1."""

    title: str
    level: int


class Bookmarks:
    """The bookmarks of one PDF. They are read once, although the PDF is opened again for each batch of pages."""

    def __init__(self) -> None:
        self._by_page: defaultdict[int, list[Bookmark]] | None = None

    def by_page(self, document: pdfium.PdfDocument) -> defaultdict[int, list[Bookmark]]:
        """Return the bookmarks that lead to each page, by its number."""
        if self._by_page is None:
            self._by_page = _read_bookmarks(document)
        return self._by_page


def _read_bookmarks(document: pdfium.PdfDocument) -> defaultdict[int, list[Bookmark]]:
    """Walk the tree of bookmarks.

    pypdfium2's `get_toc` logs a cycle, and cannot be bounded where a title is too long or is not valid text.
    """
    bookmarks: defaultdict[int, list[Bookmark]] = defaultdict(list)
    seen: set[int] = set()
    with PDFIUM_LOCK:
        pending = [(pdfium_c.FPDFBookmark_GetFirstChild(document, None), 1)]
        while pending and len(seen) < _MAX_BOOKMARKS:
            handle, level = pending.pop()
            if not handle or bulk.address(handle) in seen:
                continue
            seen.add(bulk.address(handle))
            pending.append((pdfium_c.FPDFBookmark_GetNextSibling(document, handle), level))
            pending.append((pdfium_c.FPDFBookmark_GetFirstChild(document, handle), level + 1))
            destination = pdfium_c.FPDFBookmark_GetDest(document, handle)
            number = pdfium_c.FPDFDest_GetDestPageIndex(document, destination) + 1
            bookmarks[number].append(Bookmark(_title(handle), level))
    return bookmarks


def _title(handle: Any) -> str:
    buffer = create_string_buffer(_MAX_TITLE_BYTES)
    pdfium_c.FPDFBookmark_GetTitle(handle, buffer, _MAX_TITLE_BYTES)
    return buffer.raw.decode("utf-16-le", "replace").rstrip("\0")
