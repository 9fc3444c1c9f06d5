"""The warnings of single pages, and the summary of them that a job has among its own warnings.

A page's warning calls it "this page" or "this slide", so that the summary can put a list of numbers in that place.

Stored jobs have that summary only as text, and `with_current_summary` finds it by building it again. So it must know
every form that was ever stored, or a job would keep warnings about pages that it no longer has.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from domain.job.documents import ParsedDocument, ParsedPage

OCR_WARNING: Final = "This page was read with OCR, which is not verified. Check its numbers and names."
"""Identifies such pages, also in stored results. Never reword it."""
PICTURE_WARNING: Final = "This page has a large picture, which was not read. Any words or numbers in it are missing."
"""Identifies such pages, also in stored results. Never reword it."""
PICTURE_SLIDE_WARNING: Final = (
    "The local parser found only pictures on this slide, and did not read any words in them. "
    "To read those with OCR, convert the file to PDF."
)
"""Identifies such pages, also in stored results. Never reword it."""
MAX_LISTED_PAGES: Final = 10
_MAY_BE_WRONG: Final = "This page may be wrong: "
_THIS_PAGE: Final = re.compile("this (page|slide)", re.IGNORECASE)


def may_be_wrong(problem: str) -> str:
    """Return a page's warning. `problem` continues its sentence, and ends with a full stop."""
    return f"{_MAY_BE_WRONG}{problem}"


def summarize(pages: Iterable[ParsedPage]) -> tuple[str, ...]:
    """Return each warning of the pages once, with the first pages that have it and a count of the others.

    `OCR_WARNING` and `PICTURE_WARNING` are left out, because they are common. Programs take a job with warnings for
    incomplete, and a poor page must stand out.
    """
    return tuple(_summary(warning, numbers) for warning, numbers in _pages_by_warning(pages).items())


def picture_slides_warning(numbers: Sequence[int]) -> str:
    """Return the summary for slides that have only pictures."""
    return _summary(PICTURE_SLIDE_WARNING, numbers)


def _pages_by_warning(pages: Iterable[ParsedPage]) -> dict[str, list[int]]:
    numbers: dict[str, list[int]] = {}
    for page in pages:
        for warning in page.warnings or ():
            numbers.setdefault(warning, []).append(page.page_number)
    numbers.pop(OCR_WARNING, None)
    numbers.pop(PICTURE_WARNING, None)
    return {warning: sorted(found) for warning, found in numbers.items()}


def with_current_summary(parsed: ParsedDocument, sources: Iterable[Sequence[ParsedPage]]) -> ParsedDocument:
    """Return a result that was cut or merged, with the summary of its own pages instead of those of its sources."""
    earlier = set()
    for pages in sources:
        for warning, numbers in _pages_by_warning(pages).items():
            earlier.add(_summary(warning, numbers))
            earlier.add(_with_pages(warning, numbers))  # Releases up to 0.14 stored no plural.
    others = [warning for warning in parsed.warnings if warning not in earlier]
    return replace(parsed, warnings=tuple(dict.fromkeys((*others, *summarize(parsed.pages)))))


def _summary(warning: str, numbers: Sequence[int]) -> str:
    if len(numbers) == 1:
        return _with_pages(warning, numbers)
    # The problem that follows is told of one page, as in "it has a table".
    warning = warning.replace(_MAY_BE_WRONG, "This page may be wrong, each for this reason: ", 1)
    return _with_pages(warning, numbers, ending="s")


def _with_pages(warning: str, numbers: Sequence[int], *, ending: str = "") -> str:
    listed = ", ".join(map(str, numbers[:MAX_LISTED_PAGES]))
    if len(numbers) > MAX_LISTED_PAGES:
        listed += f" and {len(numbers) - MAX_LISTED_PAGES:,} more"
    subject = _THIS_PAGE.search(warning)
    if subject is None:
        return warning
    noun = subject[1].capitalize() if subject.start() == 0 else subject[1]
    return warning.replace(subject[0], f"{noun}{ending} {listed}", 1)
