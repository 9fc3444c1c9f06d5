"""Finds the pages that the provider returned empty although they have text.

They count as failed, so a retry parses them again and other jobs soon stop copying them. A blank page or a scan never
does, because it may be rightly empty, and would be paid for again and again. Nor does a page of a request that
has the provider leave out text.
"""

import re
from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from typing import Final

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.page_sets import PageSet
from domain.result.page_warnings import OCR_WARNING

EMPTY_PAGE_ERROR: Final = "LlamaParse returned no text for this page, although it has some."
_WORD: Final = re.compile(r"[^\W_]+")
_OMITTING_OPTIONS: Final = frozenset(
    {
        "crop_box",
        "custom_prompt",
        "ignore_diagonal_text",
        "ignore_hidden_text",
        "remove_fixed_elements",
        "remove_navigation_elements",
    }
)


def leaves_out_text(options: object) -> bool:
    """True if options, or a rule among them, may have the provider drop text that the local parser would find."""
    if isinstance(options, list):
        return any(map(leaves_out_text, options))
    if not isinstance(options, Mapping):
        return False
    if options.get("watermark_handling") == "remove" or any(_is_on(options.get(name)) for name in _OMITTING_OPTIONS):
        return True
    return any(map(leaves_out_text, options.values()))


def words_of(texts: Iterable[str]) -> set[str]:
    """The distinct words and numbers of some texts, without regard to case."""
    return {word.casefold() for text in texts for word in _WORD.findall(text)}


def is_empty(parsed: ParsedDocument, margin_words: Set[str]) -> bool:
    """True if no page has a word apart from those of the result's headers and footers."""
    texts = (text for page in parsed.pages for text in (page.markdown, page.text))
    words = (match[0].casefold() for text in texts for match in _WORD.finditer(text))
    return all(word in margin_words for word in words)


def pages_with_text(local: ParsedDocument, margin_words: Set[str]) -> PageSet:
    """The pages in which the local parser found, without OCR, more than a header, a footer or a page number."""
    return PageSet.of(page.page_number for page in local.pages if _has_text(page, margin_words))


def with_failed_pages(parsed: ParsedDocument, numbers: PageSet) -> ParsedDocument:
    """The result with these pages as failed ones. A page that the provider has failed keeps its error."""
    pages = []
    for page in parsed.pages:
        if page.success and page.page_number in numbers:
            pages.append(ParsedPage(page.page_number, success=False, error=EMPTY_PAGE_ERROR))
        else:
            pages.append(page)
    return replace(parsed, pages=tuple(pages))


def _is_on(option: object) -> bool:
    """A crop box is on if any of its margins is."""
    return any(option.values()) if isinstance(option, Mapping) else bool(option)


def _has_text(page: ParsedPage, margin_words: Set[str]) -> bool:
    if OCR_WARNING in (page.warnings or ()):
        return False
    words = words_of([page.text]) - margin_words
    is_page_number = len(words) == 1 and all(map(str.isdigit, words))
    return bool(words) and not is_page_number
