"""Writes plain text as Markdown that a renderer shows as the same text. Its lines, indentation and lists stay."""

import re
from collections.abc import Iterator
from typing import Final

from domain.job.documents import ParsedPage
from parsegate_local.writing.clean_text import text_blocks
from parsegate_local.writing.markdown_writer import code_block, escape_inline

_LIST_MARK: Final = r"(?:[-*]|[0-9]{1,9}[.)])[ \t]++"
_LIST_ITEM: Final = re.compile(rf"^ {{0,3}}{_LIST_MARK}", re.M)
_PARAGRAPH: Final = re.compile(r"^(?:[ \t]*+[^\n]++\n?)++", re.M)
_LISTING: Final = re.compile(r"(?:(?: {4}| {0,3}\t)[^\n]*+\n?)*+")
"""The indented lines at the start of a paragraph. Outside a list they are code, which has no escapes."""
_BLOCK_START: Final = re.compile(
    rf"^[ \t]*+(?:{_LIST_MARK}){{0,16}}?"
    r"(?:[0-9]{1,9}(?=[.)][ \t]*+$)"
    r"|(?=(?:#{1,6}|\+)(?:\s|$)|>|<[A-Za-z/!?]|```|~~~|(?:=++|\*)[ \t]*+$"
    r"|([_*])(?:[ \t]*+\1){2,}+[ \t]*+$|[|: \t]*+-[-|: \t]*+$"
    r"|\[(?:[^\[\]\\]|\\[\s\S])*+\]:))",
    re.M,
)
"""Ends before the sign that would begin a heading, quote, tag, fence, rule, table, empty item or link definition."""


def text_page(number: int, text: str) -> ParsedPage:
    """Return a page of plain text. In its Markdown, the signs that would be markup are escaped."""
    text = text.strip("\n")
    return ParsedPage(number, markdown=text_as_markdown(text), text=text)


def source_page(number: int, text: str) -> ParsedPage:
    """Return a page of source code or data. Escapes would change its meaning, so it gets a fence instead."""
    text = text.strip("\n")
    has_markup = any(block != _escape_block(block) for block in text_blocks(text, before="\n"))
    return ParsedPage(number, markdown=code_block(text) if has_markup else text, text=text)


def text_as_markdown(text: str) -> str:
    """Escape the signs that would be markup where they stand."""
    return "".join(map(_escape_block, text_blocks(text, before="\n")))


def _escape_block(text: str) -> str:
    return "".join(_pieces(text))


def _pieces(text: str) -> Iterator[str]:
    position = 0
    is_in_list = False
    for paragraph in _PARAGRAPH.finditer(text):
        start, end = paragraph.span()
        is_in_list = is_in_list and text.startswith(("  ", "\t", " \t"), start)
        if not is_in_list and (listing := _LISTING.match(text, start, end)):
            start = listing.end()
        prose = text[start:end]
        is_in_list = is_in_list or _LIST_ITEM.search(prose) is not None
        yield text[position:start]
        yield _BLOCK_START.sub(r"\g<0>\\", escape_inline(prose))
        position = end
    yield text[position:]
