"""Splits a page's Markdown into typed elements, and writes tables in each of the provider's styles."""

import csv
import html
import io
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.pages import pipe_table

Kind = Literal["heading", "table", "list", "code", "image", "link", "text"]
Rows = Sequence[Sequence[str]]

TABLE: Final = re.compile(r"^\|.*\|\n\|(?: *:?-+:? *\|)+$(?:\n\|.*\|$)*", re.MULTILINE)
LIST_MARK: Final = r"(?:[-*]|[0-9]+\.) "
LINK: Final = r"\[([^\[\]\n]*)\]\(([^()\s]+)\)"
BLOCK: Final = re.compile(
    rf"^```.*\n(?:(?!```).*\n)*```$|{TABLE.pattern}|^#{{1,6}} .+|^{LIST_MARK}.*(?:\n{LIST_MARK}.*)*|^!?{LINK}$",
    re.MULTILINE,
)
"""Elements that need no blank line around them: the text of a PDF has none."""
SHAPES: Final[dict[Kind, re.Pattern[str]]] = {
    "table": TABLE,
    "code": re.compile(r"```.*\n```", re.DOTALL),
    "heading": re.compile(r"#{1,6} .+"),
    "list": re.compile(rf"{LIST_MARK}.*(?:\n{LIST_MARK}.*)*"),
    "image": re.compile(f"!{LINK}"),
    "link": re.compile(LINK),
}
MAX_PADDING: Final = 40
"""One long cell must not multiply the size of its table."""


@dataclass(frozen=True)
class Element:
    """A block of a page. `rows` holds the cells of a table and is empty for every other kind."""

    kind: Kind
    markdown: str
    rows: Rows = ()


def restyle_tables(markdown: str, params: ParseParams) -> str:
    """Rewrite the tables in Markdown in the requested style."""
    return TABLE.sub(lambda match: styled_table(_parse_rows(match[0]), params), markdown)


def has_table(markdown: str) -> bool:
    return TABLE.search(markdown) is not None


def split_elements(markdown: str, params: ParseParams) -> list[Element]:
    pieces: list[str] = []
    position = 0
    for match in BLOCK.finditer(markdown):
        pieces += [*markdown[position : match.start()].split("\n\n"), match[0]]
        position = match.end()
    pieces += markdown[position:].split("\n\n")
    return [_element(piece.strip("\n"), params) for piece in pieces if piece.strip()]


def _element(piece: str, params: ParseParams) -> Element:
    kind: Kind = next((kind for kind, shape in SHAPES.items() if shape.fullmatch(piece)), "text")
    if kind != "table":
        return Element(kind, piece)
    rows = _parse_rows(piece)
    return Element(kind, styled_table(rows, params), rows)


def _parse_rows(pipes: str) -> list[list[str]]:
    head, _rule, *body = pipes.split("\n")
    return [[cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in (head, *body)]


def styled_table(rows: Rows, params: ParseParams) -> str:
    """HTML, padded pipes or compact pipes. Unless the request chooses, the agentic tiers write HTML."""
    options = params.output_options.markdown.tables
    as_pipes = options.output_tables_as_markdown
    if as_pipes is False or (as_pipes is None and params.is_agentic):
        return html_table(rows)
    return pipe_table(rows) if options.compact_markdown_tables else _padded_table(rows)


def _padded_table(rows: Rows) -> str:
    escaped = [[cell.replace("|", "\\|") for cell in row] for row in rows]
    widths = [3] * max(map(len, escaped))
    for row in escaped:
        for column, cell in enumerate(row):
            widths[column] = min(MAX_PADDING, max(widths[column], len(cell)))
    head, *body = ("| " + " | ".join(map(str.ljust, row, widths, strict=False)) + " |" for row in escaped)
    return "\n".join([head, "|" + "|".join("-" * (width + 2) for width in widths[: len(rows[0])]) + "|", *body])


def html_table(rows: Rows) -> str:
    def line(row: Sequence[str], tag: str) -> str:
        return "<tr>" + "".join(f"<{tag}>{html.escape(cell)}</{tag}>" for cell in row) + "</tr>\n"

    body = "".join(line(row, "td") for row in rows[1:])
    return f"<table>\n<thead>\n{line(rows[0], 'th')}</thead>\n<tbody>\n{body}</tbody>\n</table>"


def csv_table(rows: Rows) -> str:
    out = io.StringIO()
    csv.writer(out, lineterminator="\n").writerows(rows)
    return out.getvalue()


def plain_text(elements: Sequence[Element]) -> str:
    """The text without images, link targets, emphasis and table markup."""

    def element_text(element: Element) -> str:
        if element.kind == "table":
            return "\n".join(" ".join(row) for row in element.rows)
        return re.sub(r"^#{1,6} |\*\*|^```.*", "", re.sub(LINK, r"\1", element.markdown), flags=re.MULTILINE).strip()

    return "\n\n".join(element_text(element) for element in elements if element.kind != "image")
