"""A page's header and footer, which the provider returns beside its Markdown."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from domain.job.documents import ParsedPage
from domain.wire.strict_json import storable_text

_PAGE_NUMBER_TAG: Final = re.compile(r"\\?</?page_number>")
"""Items have it with a backslash too."""
_NOT_WORDING: Final = re.compile(r"[^\S\n]+|[#*_\\]+")


def margin_text(value: object) -> str:
    """A header or footer from the provider's response as it is shown: without the tags around its page number."""
    if not isinstance(value, str):
        return ""
    return _PAGE_NUMBER_TAG.sub("", storable_text(value)).strip()


def with_margins(page: ParsedPage, entry: Mapping[str, object]) -> ParsedPage:
    """The page with the header and footer of its `entry` in the part ``markdown``, unless its content has them.

    A lost result is recognized by the checksum of Markdown that was made this way. If the outcome changes,
    `actors.recovery.refetch` must still be able to make the earlier one.
    """
    header = margin_text(entry.get("header"))
    footer = margin_text(entry.get("footer"))
    if not page.success or not (header or footer):
        return page
    lines = _wording(page.markdown or page.text)
    return replace(
        page,
        header="" if _is_among(header, lines, edge=lines[:1]) else header,
        footer="" if _is_among(footer, lines, edge=lines[-1:]) else footer,
    )


def without_margins(page: ParsedPage) -> ParsedPage:
    """The page as releases up to 0.3.0 stored it."""
    return replace(page, header="", footer="")


def _wording(markdown: str) -> list[str]:
    """The lines of a text without spaces, emphasis and heading marks."""
    return _NOT_WORDING.sub("", _PAGE_NUMBER_TAG.sub("", markdown)).split()


def _is_among(margin: str, lines: list[str], *, edge: list[str]) -> bool:
    """True if whole lines of a page say what the margin says. A bare number counts only at the page's `edge`."""
    own = _wording(margin)
    if not any(character.isalpha() for character in margin):
        return own == edge
    # Plain text has on one line what stands side by side.
    return "".join(own) in lines or f" {' '.join(own)} " in f" {' '.join(lines)} "
