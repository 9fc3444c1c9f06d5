"""Finds paid pages that the provider may have cut. It drops a page's text beyond 64 KB, without an error."""

import re
from dataclasses import replace
from typing import Final

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import FROM_PROVIDER, Provenance

LONG_PAGE_WARNING: Final = (
    "A page has about 64 KB of text, which is LlamaParse's limit, so its end may be missing. "
    "The local parser reads the whole page."
)
"""Stored jobs have it only as text, and it is matched exactly. Never reword it, or add a page number."""
MIN_CUT_BYTES: Final = 62_000
"""64 KB may mean 64,000 bytes, and the cut may fall at the end of an earlier row."""
MAX_CUT_BYTES: Final = 67_000
"""64 KB may mean 65,536 bytes, and markup may follow the cut. A longer page was evidently not cut there."""
MAX_PADDED_BYTES: Final = 10 * MAX_CUT_BYTES
"""Longer Markdown is not searched for padding, because it may have many megabytes."""
# For example the three spaces that follow the first in "| Ann    |".
_PADDING: Final = re.compile(r"(?<=\S ) +(?=\|)")


def may_be_cut(page: ParsedPage) -> bool:
    """True if the page's text or Markdown is about as long as the provider's limit."""
    return any(map(_is_near_limit, (page.text, page.markdown, _without_padding(page.markdown))))


def would_be_cut(page: ParsedPage) -> bool:
    """True if a page of the local parser is so long that the provider's version of it may be cut."""
    if max(len(page.text), len(page.markdown)) >= MIN_CUT_BYTES:
        return True
    return any(len(text.encode(errors="replace")) >= MIN_CUT_BYTES for text in (page.text, page.markdown))


def with_long_page_warning(parsed: ParsedDocument, provenance: Provenance) -> ParsedDocument:
    """Return the result with the warning, if a paid page may be cut. `provenance` is that of pages without one."""
    if LONG_PAGE_WARNING in parsed.warnings:
        return parsed
    paid = (page for page in parsed.pages if (page.provenance or provenance) in FROM_PROVIDER)
    if not any(map(may_be_cut, paid)):
        return parsed
    return replace(parsed, warnings=(*parsed.warnings, LONG_PAGE_WARNING))


def _without_padding(markdown: str) -> str:
    """A table's cells may be padded to one width after the cut, which makes the page longer again."""
    return markdown if len(markdown) > MAX_PADDED_BYTES else _PADDING.sub("", markdown)


def _is_near_limit(text: str) -> bool:
    if len(text) > MAX_CUT_BYTES:
        return False  # Encoding would only copy a text that may have many megabytes.
    return MIN_CUT_BYTES <= len(text.encode(errors="replace")) <= MAX_CUT_BYTES
