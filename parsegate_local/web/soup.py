"""Parses HTML into a tree, in time that is proportional to its length."""

import re
from itertools import islice
from typing import Any, Final

from bs4 import BeautifulSoup
from bs4.element import Tag
from bs4.exceptions import ParserRejectedMarkup

from domain.errors import DocumentRefused
from parsegate_local.file_types.archives import too_deep_error
from parsegate_local.web.markup import normalize_markup

MAX_DEPTH: Final = 80
"""The maximum tag nesting, because markdownify is recursive. Deeper pages get plain text instead of Markdown."""
MAX_OPEN_TAGS: Final = 50_000
MAX_OPEN_TABLES: Final = 256
"""Deeper pages are refused. Careless ones leave thousands of tags such as `font` open."""

DROPPED_TAGS: Final = frozenset({"script", "style", "template"})
BLOCK_TAGS: Final = frozenset(
    {
        *("address", "article", "aside", "blockquote", "body", "br", "caption", "center", "dd", "details", "div", "dl"),
        *("dt", "fieldset", "figcaption", "figure", "footer", "form", "h1", "h2", "h3", "h4", "h5", "h6", "header"),
        *("hr", "li", "main", "nav", "ol", "option", "p", "pre", "section", "summary", "table", "tbody", "tfoot"),
        *("thead", "title", "tr", "ul"),
    }
)
CELL_TAGS: Final = frozenset({"td", "th"})
FIELD_TAGS: Final = frozenset({"button", "input", "select", "textarea"})
READING_TAGS: Final = frozenset({"rt", "rtc", "rp"})
"""The pronunciation that ruby prints above a word, and the brackets around it."""
INNER_PAGE_TAG: Final = "INNER-PAGE"
"""Holds a shadow tree or a frame's page, which has styles of its own. The parser writes real names in lower case."""
LATEX: Final = "LATEX"
"""The attribute of an element that stands for a formula. It is a `div` if the formula has a line of its own."""
HEADINGS: Final = frozenset({"h1", "h2", "h3", "h4", "h5", "h6"})
_ENDS_PARAGRAPH: Final = BLOCK_TAGS.difference(
    *(("body", "br", "caption", "dd", "dt", "li", "option", "summary", "title"), ("tbody", "tfoot", "thead", "tr"))
)
_IMPLIED_ENDS: Final[dict[str, tuple[frozenset[str], frozenset[str]]]] = {
    **dict.fromkeys(_ENDS_PARAGRAPH, (frozenset({"p"}), frozenset({"button", "caption", "object", "td", "th"}))),
    "li": (frozenset({"li"}), frozenset({"ol", "ul"})),
    **dict.fromkeys(("dd", "dt"), (frozenset({"dd", "dt"}), frozenset({"dl"}))),
    **dict.fromkeys(("td", "th"), (CELL_TAGS, frozenset({"table", "tr"}))),
    "tr": (frozenset({"tr"}), frozenset({"table"})),
    **dict.fromkeys(("tbody", "tfoot", "thead"), (frozenset({"tbody", "tfoot", "thead"}), frozenset({"table"}))),
    "body": (frozenset({"head"}), frozenset()),
    "a": (frozenset({"a"}), BLOCK_TAGS | CELL_TAGS | {"s", "strike"}),  # in a browser, a strike-out goes on
    "button": (frozenset({"button"}), CELL_TAGS),
    "option": (frozenset({"option"}), frozenset({"select"})),
    **dict.fromkeys(("rb", "rt", "rp"), (frozenset({"rb", "rt", "rp"}), frozenset({"ruby"}))),
}
"""Maps a start tag to the open elements that it implicitly closes, and to the ancestors that stop the search."""
_TABLE_PARTS: Final = CELL_TAGS | {"caption", "table", "tbody", "tfoot", "thead", "tr"}
_TABLE_TAG: Final = re.compile(r"<(/?)table(?=[\s/>])", re.I)
_LONG_WHITESPACE: Final = re.compile(r"[ \t\r\n]{64,}")
_INDENTATION: Final = re.compile(r"\A\s*\n\s*|\n[ \t]*\Z")
"""Browsers show none between the parts of ruby."""


class _Soup(BeautifulSoup):
    """Closes elements whose optional end tags are omitted. Python's parser would nest the next element inside."""

    def __init__(self, markup: str) -> None:
        self._closes_all_tables = _closes_all_tables(markup)
        super().__init__(markup, "html.parser")

    def handle_starttag(self, name: str, *args: Any, **kwargs: Any) -> Tag | None:
        closes, boundaries = _IMPLIED_ENDS.get(name, (frozenset(), frozenset()))
        for tag in islice(reversed(self.tagStack), MAX_DEPTH) if any(map(self.open_tag_counter.get, closes)) else ():
            if tag.name in closes:
                self.handle_endtag(tag.name)
                break
            if tag.name in boundaries:
                break
        if len(self.tagStack) > MAX_OPEN_TAGS:
            raise too_deep_error(MAX_OPEN_TAGS)
        if name == "table" and self.open_tag_counter[name] >= MAX_OPEN_TABLES:
            raise too_deep_error(MAX_OPEN_TABLES)
        return super().handle_starttag(name, *args, **kwargs)

    def handle_endtag(self, name: str, nsprefix: str | None = None) -> None:
        """Let the end tag of any heading close an open one, and ignore a stray one in a table."""
        if name in HEADINGS and self.tagStack[-1].name in HEADINGS:
            name = self.tagStack[-1].name
        if not self._is_stray_in_table(name):
            super().handle_endtag(name, nsprefix)

    def _is_stray_in_table(self, name: str) -> bool:
        """Whether an end tag names an element outside the open cell or table. A browser ignores it.

        If a table lacks its own end tag, that would put the rest of the page into one of its cells.
        """
        if not self._closes_all_tables or not self.open_tag_counter["table"]:
            return False
        boundaries = {"table"} if name in _TABLE_PARTS else {"caption", "table", "td", "th"}
        for tag in islice(reversed(self.tagStack), MAX_DEPTH):
            if tag.name == name:
                return False
            if tag.name in boundaries:
                return True
        return False

    def endData(self, *args: Any, **kwargs: Any) -> None:  # noqa: N802 - BeautifulSoup's name
        """Collapse long runs of whitespace, on which markdownify takes quadratic time."""
        if self.current_data:
            text = "".join(self.current_data)
            if self.currentTag is not None and self.currentTag.name == "ruby":
                text = _INDENTATION.sub("", text)
            text = _LONG_WHITESPACE.sub(lambda blank: "\n" if "\n" in blank[0] else " ", text)
            self.current_data = [text] if text else []
        super().endData(*args, **kwargs)


def parse_html(markup: str, *, is_xml: bool = False) -> BeautifulSoup:
    """Parse a page. Raises `DocumentRefused` if that is impossible."""
    try:
        return _Soup(normalize_markup(markup, is_xml=is_xml or markup.startswith("<?xml")))
    except ParserRejectedMarkup as error:
        raise DocumentRefused("The HTML is malformed and cannot be parsed.", reason="UNSUPPORTED_FILE_TYPE") from error


def _closes_all_tables(markup: str) -> bool:
    open_tables = 0
    for tag in _TABLE_TAG.finditer(markup):
        is_end_tag = bool(tag[1])
        open_tables = max(0, open_tables - 1) if is_end_tag else open_tables + 1
    return open_tables == 0


def local_name(tag: Tag) -> str:
    """Return an element's name without the prefix of its namespace."""
    return tag.name.rpartition(":")[2]


def child_tags(tag: Tag) -> list[Tag]:
    """Return the elements that are directly in an element."""
    return [child for child in tag.contents if isinstance(child, Tag)]


def has_own_text(tag: Tag) -> bool:
    """Whether any text other than white space is directly in an element."""
    return any(isinstance(child, str) and child.strip() for child in tag.contents)
