"""The page classifier's verdicts: which pages of a document are easy enough for the local parser, and why not."""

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
    COMMENT = "comment"
    SCRIPT = "script"
    NUMBER_FORMAT = "number_format"
    OMITTED_CONTENT = "omitted_content"
    UNKNOWN_CONTENT = "unknown_content"
    NOT_PDF = "not_pdf"
    """A type of file that routing never keeps. The name dates from when that was every type but PDF."""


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
        classes: in page order. Empty if the document cannot be read, or needs the provider as a whole.
        pages: the easy pages, parsed, unless their text was not requested.
        file_reason: the verdict on a file that is judged as a whole, because it is not a PDF. If it is `plain_text`,
            the classes are all of its pages, which are easy and have the local parser's own numbers.
        warnings: for the result that has these pages.
    """

    classes: tuple[PageClass, ...] = ()
    pages: tuple[ParsedPage, ...] = ()
    file_reason: PageReason | None = None
    warnings: tuple[str, ...] = ()

    @property
    def is_whole_file(self) -> bool:
        """Whether the document stays local as a whole, so that none of the provider's pages may join its pages."""
        return self.file_reason is PageReason.PLAIN_TEXT

    @property
    def saved_pages(self) -> int:
        """The easy pages that the provider would have billed. It may not make the blank ones of a whole file."""
        if self.is_whole_file:
            return sum(page.reason is PageReason.PLAIN_TEXT for page in self.classes)
        return len(self.easy)

    @property
    def easy(self) -> tuple[int, ...]:
        """The numbers of the pages that the local parser reads well."""
        return tuple(page.page_number for page in self.classes if page.is_easy)

    @property
    def hard(self) -> tuple[int, ...]:
        """The numbers of the pages that need the provider."""
        return tuple(page.page_number for page in self.classes if not page.is_easy)
