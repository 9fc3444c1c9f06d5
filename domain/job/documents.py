"""Parsed documents and page counts, independent of the parser that produced them."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from domain.job.states import Provenance

ENCODED_TEXT: Final = "encoded_text"
"""The kind of an encoded text's `PageCount`, and the reason on each page of its result."""
NON_DOCUMENT: Final = "non_document"
"""The same for a file that `documents_only` keeps from being uploaded."""
LONG_SHEET: Final = "long_sheet"
"""The same for a spreadsheet that the provider would cut."""
CELL_BLOCK: Final = 1_000
"""A spreadsheet's `PageCount` has one page for each block of this many non-empty cells."""
UNVERIFIED_WARNING: Final = (
    "The pages were not verified, because PARSEGATE_VERIFY_PAGES is off. "
    "They may contain hidden or blacked-out text, and wrong characters."
)

_NOT_CONTENT: Final = str.maketrans("", "", " \t\r\n\\`")


@dataclass(frozen=True, slots=True)
class ParsedPage:
    """One page of a result.

    Args:
        page_number: in the original document, from 1.
        markdown: empty where the tier has none (`fast`).
        text: the page's plain text.
        success: False for a page that could not be read; then `error` says why and there is no text.
        error: one sentence, or None.
        items_json: the page's entry in the part ``items``, if the local parser found its layout.
        provenance: None if it is that of the whole result.
        reason: why the page was parsed where it was.
        header, footer: what the provider returned beside `markdown`; see `domain.result.margins`.
        warnings: why the page may be wrong; see `domain.result.page_warnings`. Empty if it was verified without a
            doubt, and None if nothing is known.
    """

    page_number: int
    markdown: str = ""
    text: str = ""
    success: bool = True
    error: str | None = None
    items_json: str = ""
    provenance: Provenance | None = None
    reason: str | None = None
    header: str = ""
    footer: str = ""
    warnings: tuple[str, ...] | None = None

    def __post_init__(self) -> None:
        if self.warnings is not None:
            object.__setattr__(self, "warnings", tuple(self.warnings))  # A page that came as JSON has a list.

    @property
    def is_only_text(self) -> bool:
        """Whether the Markdown adds nothing to the text but space, escapes or a code fence."""
        return self.markdown.translate(_NOT_CONTENT) in self.text.translate(_NOT_CONTENT)

    @property
    def whole_markdown(self) -> str:
        """The page's Markdown, or else its text, between its header and footer."""
        body = self.markdown or self.text
        if not (self.header or self.footer):
            return body
        return "".join(_separated((self.header, body, self.footer)))


@dataclass(frozen=True, slots=True)
class StagedArchive:
    """The archive with the provider's full result, in the store's staging area.

    Args:
        size: in bytes.
        warnings: one for each kind of content that should be in it, but is not.
    """

    path: str
    size: int
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ParsedDocument:
    """A result, page by page, in the order of the pages.

    Args:
        archive: everything else that the provider made; None if there is nothing but the pages.
        warnings: about content that is missing, other than pages.
    """

    pages: tuple[ParsedPage, ...]
    archive: StagedArchive | None = None
    warnings: tuple[str, ...] = ()

    @property
    def markdown(self) -> str:
        """The `whole_markdown` of every readable page, a blank line between pages."""
        return "".join(self.markdown_pieces())

    def markdown_pieces(self) -> Iterator[str]:
        """`markdown` in pieces, for writing it without another copy in memory."""
        return _separated(page.whole_markdown for page in self.pages if page.success)

    @property
    def text(self) -> str:
        """The text of every readable page, a blank line between pages."""
        return "".join(_separated(page.text for page in self.pages if page.success))

    @property
    def has_text(self) -> bool:
        """True if some page was read and is not blank."""
        return any(page.success and page.text.strip() for page in self.pages)

    @property
    def failed_pages(self) -> tuple[ParsedPage, ...]:
        """The pages that could not be read."""
        return tuple(page for page in self.pages if not page.success)


@dataclass(frozen=True, slots=True)
class PageCount:
    """How many pages a document is priced for.

    Args:
        pages: at least 1. For a spreadsheet, its sheets plus its blocks of up to 1,000 non-empty cells.
        guessed: True where `pages` is an estimate.
        kind: "pdf", "image", "html", "csv", "text", "office", "unknown", or one of `LOCAL_KINDS`.
        headroom: pages to reserve on top of an estimate, if the budget allows.
        sheets: the number of sheets of a spreadsheet; 0 for any other document.
        has_unstated_encoding: it is text that is not Unicode, and declares no charset that fits it. This is found out
            only for a job that may go to the provider.
    """

    pages: int
    guessed: bool
    kind: str
    headroom: int = 0
    sheets: int = 0
    has_unstated_encoding: bool = False


def _separated(parts: Iterable[str]) -> Iterator[str]:
    for index, part in enumerate(filter(None, (part.strip("\n") for part in parts))):
        if index:
            yield "\n\n"
        yield part
