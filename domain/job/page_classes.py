"""The page classifier's verdicts: which pages of a PDF are easy enough for the local parser, and why not."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from domain.job.documents import ParsedPage


class PageReason(StrEnum):
    """What decided where a page is parsed. The values are part of the API."""

    PLAIN_TEXT = "plain_text"
    BLANK = "blank"
    SCAN = "scan"
    TABLE = "table"
    PICTURE = "picture"
    FORMULA = "formula"
    FORM = "form"
    GARBLED = "garbled"
    LAYOUT = "layout"
    UNREADABLE = "unreadable"


@dataclass(frozen=True, slots=True)
class PageClass:
    """The verdict on one page, numbered from 1."""

    page_number: int
    reason: PageReason

    @property
    def is_easy(self) -> bool:
        """Whether the local parser reads all of the page."""
        return self.reason in {PageReason.PLAIN_TEXT, PageReason.BLANK}


@dataclass(frozen=True, slots=True)
class ClassifiedPages:
    """The verdicts on a document's pages.

    Args:
        classes: in page order. Empty if the document is not a PDF that can be read.
        pages: the easy pages, parsed, unless their text was not requested.
    """

    classes: tuple[PageClass, ...] = ()
    pages: tuple[ParsedPage, ...] = ()

    @property
    def easy(self) -> tuple[int, ...]:
        """The numbers of the pages that the local parser reads well."""
        return tuple(page.page_number for page in self.classes if page.is_easy)

    @property
    def hard(self) -> tuple[int, ...]:
        """The numbers of the pages that need the provider."""
        return tuple(page.page_number for page in self.classes if not page.is_easy)
