"""Finds the tables in a page's Markdown, and converts between pipe tables and HTML. The provider writes both."""

import html
import re
from collections.abc import Callable, Iterator
from html.parser import HTMLParser
from typing import Final

from markdown_it import MarkdownIt

from gateway.ocr.request import TableFormat
from parsegate_local.web.markup import normalize_markup

MAX_GROWTH: Final = 10
"""How many times longer than its HTML a pipe table may be."""
_START: Final = re.compile(
    r"^ {0,3}(?P<fence>`{3,}+(?=[^`\n]*+$)|~{3,}+)"
    r"|(?P<html>^ *+<table\b)"
    r"|(?P<pipes>^(?=[^\n|]*+\|).++\n(?=[^\n|]*+\|)(?=[ :|]*+-)[ :|-]++$(?:\n(?=[^\n|]*+\|).++)*)",
    re.MULTILINE | re.IGNORECASE,
)
_TABLE_TAG: Final = re.compile(r"<(/?)table\b[^<>]*+>", re.IGNORECASE)
_TEXT_LIKE_TAG: Final = re.compile(
    r"<(?=/?(?:iframe|noembed|noframes|plaintext|script|style|textarea|title|xmp)[\s/>]|[^<>=]*+<)", re.IGNORECASE
)
"""The sign in a cell such as "<title>" or "x<y". As the start of a tag, it would swallow the cells after it."""
_CELL_BORDER: Final = re.compile(r"(?<!\\)\|")
_CELL_BREAK: Final = re.compile(r"<br ?/?>")
_MARKUP: Final = re.compile(r"[\\*_`\[<&~]")
_INLINE: Final = MarkdownIt("commonmark").enable("strikethrough")
_INLINE_TAGS: Final = {"b": "**", "strong": "**", "i": "*", "em": "*"}


def replace_tables(markdown: str, replace: Callable[[str], str]) -> str:
    """Replace each table outside code. An HTML table that is never closed is left as it is."""
    pieces = []
    position = 0
    for start, end in _table_spans(markdown):
        pieces += [markdown[position:start], replace(markdown[start:end])]
        position = end
    return "".join([*pieces, markdown[position:]])


def is_table(markdown: str) -> bool:
    text = markdown.strip()
    return next(_table_spans(text), None) == (0, len(text))


def format_of(table: str) -> TableFormat:
    return "html" if table.lstrip().lower().startswith("<table") else "markdown"


def convert_table(table: str, table_format: TableFormat, *, is_literal: bool = False) -> str:
    """Convert a table between Markdown and HTML. With `is_literal`, no sign in a cell is Markdown.

    An HTML table stays as it is if it has no cells, or repeating its merged cells would make it huge.
    """
    if format_of(table) == table_format:
        return table
    if table_format == "html":
        return _to_html(table, _literal_cell if is_literal else _html_cell)
    try:
        return _to_pipes(table)
    except _TooLarge:
        return table


def _table_spans(markdown: str) -> Iterator[tuple[int, int]]:
    html_ends = _html_table_ends(markdown)
    position = 0
    while match := _START.search(markdown, position):
        position = match.end()
        if match["fence"]:
            closing = markdown.find(f"\n{match['fence']}", position)
            if closing < 0:
                return
            position = closing + 1 + len(match["fence"])
        elif match["pipes"]:
            yield match.span()
        elif end := html_ends.get(match.end() - len("<table")):
            position = end
            yield match.start(), end


def _html_table_ends(markdown: str) -> dict[int, int]:
    """Where each closed table ends, by where it starts."""
    ends = {}
    starts: list[int] = []
    for tag in _TABLE_TAG.finditer(markdown):
        if not tag[1]:
            starts.append(tag.start())
        elif starts:
            ends[starts.pop()] = tag.end()
    return ends


def _to_html(table: str, render: Callable[[str], str]) -> str:
    header, _, *rows = table.split("\n")
    body = "".join(_html_row(row, "td", render) for row in rows)
    return f"<table>{_html_row(header, 'th', render)}{body}</table>"


def _html_row(line: str, tag: str, render: Callable[[str], str]) -> str:
    cells = _CELL_BORDER.split(line.strip().removeprefix("|"))
    if not cells[-1]:
        cells.pop()
    return f"<tr>{''.join(f'<{tag}>{render(cell.strip())}</{tag}>' for cell in cells)}</tr>"


def _html_cell(markdown: str) -> str:
    return str(_INLINE.renderInline(markdown)) if _MARKUP.search(markdown) else html.escape(markdown, quote=False)


def _literal_cell(text: str) -> str:
    lines = _CELL_BREAK.split(text.replace("\\|", "|"))
    return "<br>".join(html.escape(line, quote=False) for line in lines)


def _to_pipes(table: str) -> str:
    grid = _Grid(MAX_GROWTH * len(table))
    grid.feed(normalize_markup(_TEXT_LIKE_TAG.sub("&lt;", table), is_xml=False))
    grid.close()
    rows = grid.rows()
    if not rows:
        return table
    lines = [f"| {' | '.join(row)} |" for row in rows]
    lines.insert(1, "|" + " --- |" * len(rows[0]))
    caption = _one_line(grid.outside)
    return "\n".join([caption, "", *lines] if caption else lines)


def _one_line(pieces: list[str]) -> str:
    return " ".join("".join(pieces).split()).replace("|", "\\|")


class _TooLarge(Exception):
    pass


class _Grid(HTMLParser):
    """The cells of an HTML table. A merged cell is repeated wherever it reaches, and a nested table becomes text."""

    def __init__(self, max_size: int) -> None:
        super().__init__()
        self._room = max_size
        self.outside: list[str] = []
        """Text that is in no row, such as the caption."""
        self._cells: dict[tuple[int, int], list[str]] = {}
        self._text = self.outside
        self._depth = 0
        self._in_row = False
        self._row = -1
        self._column = 0

    def rows(self) -> list[list[str]]:
        numbers = sorted({row for row, _ in self._cells if row <= self._row})
        width = max((column + 1 for _, column in self._cells), default=0)
        return [[self._cell_text(row, column) for column in range(width)] for row in numbers]

    def _cell_text(self, row: int, column: int) -> str:
        text = _one_line(self._cells.get((row, column), []))
        self._use(len(text) + 1)
        return text

    def _use(self, size: int) -> None:
        self._room -= size
        if self._room < 0:
            raise _TooLarge

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        if tag == "table":
            self._depth += 1
        elif tag == "tr" and self._depth == 1:
            self._in_row = True
            self._row += 1
            self._column = 0
        elif tag in {"td", "th"} and self._depth == 1:
            self._begin_cell(_span(attributes.get("rowspan")), _span(attributes.get("colspan")))
        elif tag in {"br", "sup", "sub"}:
            self._append(f"<{tag}>")
        elif tag == "img":
            self._append(f"![{attributes.get('alt') or ''}]({attributes.get('src') or ''})")
        elif tag not in {"a", "span"}:
            self._append(_INLINE_TAGS.get(tag, " "))

    def handle_endtag(self, tag: str) -> None:
        if tag == "table":
            self._depth -= 1
        elif tag in {"td", "th", "tr"} and self._depth == 1:
            self._text = self.outside
            if tag == "tr":
                self._in_row = False
        elif tag in {"sup", "sub"}:
            self._text.append(f"</{tag}>")
        elif tag in _INLINE_TAGS:
            self._text.append(_INLINE_TAGS[tag])

    def handle_data(self, data: str) -> None:
        self._append(data.replace("<", "&lt;"))

    def _append(self, text: str) -> None:
        # The provider sometimes leaves out a cell's tags, for example around a list.
        if self._in_row and self._text is self.outside and text.strip():
            self._begin_cell(1, 1)
        self._text.append(text)

    def _begin_cell(self, height: int, width: int) -> None:
        self._use(height * width)
        self._row = max(self._row, 0)
        while (self._row, self._column) in self._cells:
            self._column += 1
        self._text = []
        for row in range(self._row, self._row + height):
            for column in range(self._column, self._column + width):
                self._cells.setdefault((row, column), self._text)


def _span(value: str | None) -> int:
    if value is None or not value.isdecimal():
        return 1
    return max(int(value[:4]), 1)
