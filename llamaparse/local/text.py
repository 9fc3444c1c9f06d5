"""Parse text, Markdown, CSV and HTML. Each is one page, except that a form feed in plain text starts a new one.

The whole document is loaded into memory, so larger ones than the limits below are rejected.
"""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from itertools import islice
from typing import Any, BinaryIO, Final

from bs4 import BeautifulSoup
from bs4.element import PageElement, PreformattedString, Tag
from bs4.exceptions import ParserRejectedMarkup
from markdownify import MarkdownConverter

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from llamaparse.local.clean_text import clean, escape_markdown_line, markdown_table, plain_table
from llamaparse.local.encoding import declared_encoding, decode_text
from llamaparse.local.file_kind import file_size, file_suffix

MAX_TEXT_BYTES: Final = 6 * 1024 * 1024
"""Keeps the text and Markdown together within the parser pool's response limit."""
MAX_TEXT_PAGES: Final = 20_000
MAX_HTML_BYTES: Final = 4 * 1024 * 1024
"""A parsed page takes about fifty times its size in memory."""
MAX_DEPTH: Final = 80
"""The maximum tag nesting, because markdownify is recursive. Deeper pages get plain text instead of Markdown."""
MAX_CONVERSION_STEPS: Final = 15_000_000
"""A few seconds of markdownify, as `_estimate_steps` counts them. Costlier pages get plain text instead."""
MAX_CELLS: Final = 5_000_000
"""Per CSV file. Even a short cell takes about 100 bytes of memory."""

_DELIMITERS: Final = ",;\t|"
_SEPARATOR_LINE: Final = re.compile(r'"?sep=([^"\n])"?[,;\t ]*\n', re.I)
"""Excel reads this first line as the delimiter."""
_SEPARATING_COMMA: Final = re.compile(r"(?<!\d),|,(?!\d)")
"""A comma that cannot be a decimal separator."""
_SAMPLE_ROWS: Final = 50
_SAMPLE_CHARS: Final = 64 * 1024

_DROPPED_TAGS: Final = frozenset({"script", "style", "template"})
_BLOCK_TAGS: Final = frozenset(
    {
        *("address", "article", "aside", "blockquote", "body", "br", "caption", "center", "dd", "details", "div", "dl"),
        *("dt", "fieldset", "figcaption", "figure", "footer", "form", "h1", "h2", "h3", "h4", "h5", "h6", "header"),
        *("hr", "li", "main", "nav", "ol", "option", "p", "pre", "section", "summary", "table", "tbody", "tfoot"),
        *("thead", "title", "tr", "ul"),
    }
)
_CELL_TAGS: Final = frozenset({"td", "th"})
_ENDS_PARAGRAPH: Final = _BLOCK_TAGS.difference(
    *(("body", "br", "caption", "dd", "dt", "li", "option", "summary", "title"), ("tbody", "tfoot", "thead", "tr"))
)
_IMPLIED_ENDS: Final[dict[str, tuple[frozenset[str], frozenset[str]]]] = {
    **dict.fromkeys(_ENDS_PARAGRAPH, (frozenset({"p"}), frozenset({"button", "caption", "object", "td", "th"}))),
    "li": (frozenset({"li"}), frozenset({"ol", "ul"})),
    **dict.fromkeys(("dd", "dt"), (frozenset({"dd", "dt"}), frozenset({"dl"}))),
    **dict.fromkeys(("td", "th"), (_CELL_TAGS, frozenset({"table", "tr"}))),
    "tr": (frozenset({"tr"}), frozenset({"table"})),
    **dict.fromkeys(("tbody", "tfoot", "thead"), (frozenset({"tbody", "tfoot", "thead"}), frozenset({"table"}))),
    "option": (frozenset({"option"}), frozenset({"select"})),
}
"""Maps a start tag to the open elements that it implicitly closes, and to the ancestors that stop the search."""
_WHITESPACE: Final = re.compile(r"\s+")
_LONG_WHITESPACE: Final = re.compile(r"[ \t\r\n]{64,}")
_PIPE: Final = re.compile(r"(?<!\\)\|")
_INSTRUCTION: Final = re.compile(r"<\?[^>]*>?")
_MARKED_SECTION: Final = re.compile(r"<!\[[^>]*>?")
_COMMENT_END: Final = re.compile(r"--\s*>")
_UNSAFE_URL: Final = re.compile(r"\s*(?:javascript|vbscript|data):", re.I)
_VALID_NUMBERS: Final = {"colspan": re.compile(r"[0-9]|[1-5][0-9]"), "start": re.compile(r"[0-9]{1,9}")}
"""Markdownify repeats a cell separator `colspan` times, and fails on non-ASCII digits."""


class _Soup(BeautifulSoup):
    """Closes elements whose optional end tags are omitted. Python's parser would nest the next element inside."""

    def handle_starttag(self, name: str, *args: Any, **kwargs: Any) -> Tag | None:
        closes, boundaries = _IMPLIED_ENDS.get(name, (frozenset(), frozenset()))
        for tag in islice(reversed(self.tagStack), MAX_DEPTH) if any(map(self.open_tag_counter.get, closes)) else ():
            if tag.name in closes:
                self.handle_endtag(tag.name)
                break
            if tag.name in boundaries:
                break
        return super().handle_starttag(name, *args, **kwargs)

    def endData(self, *args: Any, **kwargs: Any) -> None:  # noqa: N802 - BeautifulSoup's name
        """Collapse long runs of whitespace, on which markdownify takes quadratic time."""
        if self.current_data:
            text = "".join(self.current_data)
            self.current_data = [_LONG_WHITESPACE.sub(lambda blank: "\n" if "\n" in blank[0] else " ", text)]
        super().endData(*args, **kwargs)


_MARKDOWNIFY: Final[Any] = MarkdownConverter


class _Converter(MarkdownConverter):
    def convert_template(self, *_: object, **__: object) -> str:
        """Drop templates. Markdownify drops only scripts and styles."""
        return ""

    def convert_pre(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Replace markdownify's version, which takes quadratic time on blank lines."""
        lines = text.strip("\n").rstrip()
        return f"\n\n```\n{lines}\n```\n\n" if lines else ""

    def convert_td(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Escape pipes, which would start a new cell."""
        return str(_MARKDOWNIFY.convert_td(self, el, _PIPE.sub(r"\\|", text), parent_tags))

    def convert_block(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Treat as a block. Markdownify would join this element's text with its neighbours'."""
        return str(_MARKDOWNIFY.convert_div(self, el, text, parent_tags))

    convert_th = convert_td
    convert_address = convert_aside = convert_center = convert_details = convert_fieldset = convert_figure = (
        convert_block
    )
    convert_footer = convert_form = convert_header = convert_main = convert_nav = convert_option = convert_block
    convert_summary = convert_title = convert_block


def read_text(content: BinaryIO) -> list[ParsedPage]:
    """Parse plain text. Its Markdown is the same text with block markers escaped.

    Raises:
        DocumentRefused: DOCUMENT_TOO_LARGE, TOO_MANY_PAGES or UNSUPPORTED_FILE_TYPE (binary content).
    """
    text = decode_text(_read_all(content, MAX_TEXT_BYTES))
    if text.count("\f") > MAX_TEXT_PAGES:
        raise DocumentRefused(
            f"The text exceeds the local parser's limit of {MAX_TEXT_PAGES:,} pages.", reason="TOO_MANY_PAGES"
        )
    pages = text.split("\f")
    if len(pages) > 1 and not pages[-1].strip():
        pages.pop()
    return [_text_page(number, clean(text)) for number, text in enumerate(pages, start=1)]


def read_markdown(content: BinaryIO) -> list[ParsedPage]:
    """Return Markdown unchanged. Raises the same errors as `read_text`."""
    text = clean(decode_text(_read_all(content, MAX_TEXT_BYTES))).strip("\n")
    return [ParsedPage(1, markdown=text, text=text)]


def read_csv(content: BinaryIO, filename: str) -> list[ParsedPage]:
    """Parse comma-, semicolon-, tab- or pipe-separated values into a table. Raises the same errors as `read_text`.

    A file that the CSV reader rejects (a field over 128 KiB, usually an unclosed quote) is returned as text.
    """
    text = clean(decode_text(_read_all(content, MAX_TEXT_BYTES)))
    if declared := _SEPARATOR_LINE.match(text):
        delimiter, text = declared[1], text[declared.end() :]
    else:
        delimiter = _detect_delimiter(text[:_SAMPLE_CHARS], "\t" if file_suffix(filename) in {".tsv", ".tab"} else ",")
    rows: list[list[str]] = []
    cells = 0
    try:
        for row in csv.reader(io.StringIO(text, newline=""), delimiter=delimiter):
            cells += len(row)
            if cells > MAX_CELLS:
                raise DocumentRefused(
                    f"The table exceeds the local parser's limit of {MAX_CELLS:,} cells. Split it into smaller files.",
                    reason="DOCUMENT_TOO_LARGE",
                )
            if any(map(str.strip, row)):
                rows.append(row)
    except csv.Error:
        return [_text_page(1, text)]
    return [ParsedPage(1, markdown=markdown_table(rows), text=plain_table(rows))]


def read_html(content: BinaryIO) -> list[ParsedPage]:
    """Parse a web page without its scripts and styles. Raises the same errors as `read_text`."""
    raw = _read_all(content, MAX_HTML_BYTES)
    markup = _sanitize_markup(decode_text(raw, declared_encoding(raw)))
    try:
        soup = _Soup(markup, "html.parser")
    except ParserRejectedMarkup as error:
        raise DocumentRefused("The HTML is malformed and cannot be parsed.", reason="UNSUPPORTED_FILE_TYPE") from error
    _drop_unsafe_attributes(soup)
    text, depth, tags = _visible_text(soup)
    if depth > MAX_DEPTH or _estimate_steps(soup, depth, tags + markup.count("\n")) > MAX_CONVERSION_STEPS:
        return [_text_page(1, text)]
    converter = _Converter(heading_style="ATX", bullets="-", escape_underscores=False)
    try:
        markdown = converter.convert_soup(soup)
    except ValueError:  # a heading level with thousands of digits
        return [_text_page(1, text)]
    return [ParsedPage(1, markdown=_tidy(clean(markdown)), text=text)]


def _read_all(content: BinaryIO, limit: int) -> bytes:
    size = file_size(content)
    if size > limit:
        raise DocumentRefused(
            f"The document is {size:,} bytes. The local parser's limit for this file type is {limit:,} bytes.",
            reason="DOCUMENT_TOO_LARGE",
        )
    content.seek(0)
    return content.read()


def _text_page(number: int, text: str) -> ParsedPage:
    text = text.strip("\n")
    return ParsedPage(number, markdown="\n".join(escape_markdown_line(line) for line in text.split("\n")), text=text)


def _detect_delimiter(sample: str, default: str) -> str:
    """Return the delimiter that splits the most rows into the same number of fields, or `default` if none does."""
    best, best_score = default, (0.0, False, 0)
    is_decimal = _SEPARATING_COMMA.search(sample) is None
    for delimiter in sorted(_DELIMITERS, key=lambda candidate: candidate != default):
        try:
            widths = Counter(
                len(row) for row in islice(csv.reader(io.StringIO(sample), delimiter=delimiter), _SAMPLE_ROWS)
            )
        except csv.Error:
            continue
        width, rows = max(((w, n) for w, n in widths.items() if w > 1), key=lambda item: item[1], default=(0, 0))
        score = (rows / max(1, widths.total()), is_decimal and delimiter != ",", width)
        if score > best_score:
            best, best_score = delimiter, score
    return best


def _sanitize_markup(markup: str) -> str:
    """Remove constructs on which Python's parser takes quadratic time or BeautifulSoup warns.

    The parser treats an unterminated tag or comment as text, but only after scanning for its end each time.
    """
    markup = _MARKED_SECTION.sub("", _INSTRUCTION.sub("", markup))
    comments_end = max((match.start() for match in _COMMENT_END.finditer(markup)), default=0)
    markup = markup[:comments_end] + markup[comments_end:].replace("<!--", "&lt;!--")
    tags_end = markup.rfind(">") + 1
    return markup[:tags_end] + markup[tags_end:].replace("<", "&lt;") + "\n"


def _drop_unsafe_attributes(soup: BeautifulSoup) -> None:
    """Remove inline images, script URLs and invalid numeric attributes.

    Only attributes are removed, because removing tags takes quadratic time.
    """
    for tag in soup.find_all(["a", "img", "source", "video"]):
        for name in ("href", "src", "poster"):
            if _UNSAFE_URL.match(clean(str(tag.get(name, "")))):
                del tag[name]
    for tag in soup.find_all(["ol", "td", "th"]):
        for name, pattern in _VALID_NUMBERS.items():
            if not pattern.fullmatch(str(tag.get(name, "1"))):
                del tag[name]


def _estimate_steps(soup: BeautifulSoup, depth: int, pieces: int) -> int:
    """Estimate markdownify's work. It rescans a whole list or table for each of certain children.

    Args:
        depth: the deepest tag nesting.
        pieces: the number of tags and lines.
    """
    steps = (50 + 4 * depth) * pieces
    for parent, child in (("ol", "li"), ("thead", "tr"), ("table", "tbody")):
        for tag in soup.find_all(parent) if steps <= MAX_CONVERSION_STEPS else ():
            children = len(tag.find_all(child, recursive=False))
            if children > 100 and steps <= MAX_CONVERSION_STEPS:
                steps += children * len(tag.find_all(True))
    return steps


def _visible_text(soup: BeautifulSoup) -> tuple[str, int, int]:
    """Return the visible text, the deepest nesting and the number of tags, without recursion.

    The text has one line per block and a tab after each cell.
    """
    parts: list[str] = []
    depth = tags = 0
    stack: list[tuple[PageElement | str, int, bool]] = [(soup, 0, False)]
    while stack:
        element, level, verbatim = stack.pop()
        depth = max(depth, level)
        if isinstance(element, Tag):
            if element.name in _DROPPED_TAGS:
                continue
            after = "\n" if element.name in _BLOCK_TAGS else "\t" if element.name in _CELL_TAGS else ""
            parts.append("\n" if after == "\n" else "")
            tags += 1
            stack.append((after, level, True))
            child_verbatim = verbatim or element.name == "pre"
            stack.extend((child, level + 1, child_verbatim) for child in reversed(element.contents))
        elif isinstance(element, str) and not isinstance(element, PreformattedString):  # no comments, no declarations
            parts.append(str(element) if verbatim else _WHITESPACE.sub(" ", element))
    return _tidy("\n".join(line.strip() for line in clean("".join(parts)).split("\n"))), depth, tags


def _tidy(text: str) -> str:
    """Collapse consecutive blank lines and strip the surrounding ones."""
    return re.sub(r"\n{3,}", "\n\n", "\n".join(line.rstrip(" \t") for line in text.split("\n"))).strip()
