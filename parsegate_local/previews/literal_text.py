"""Parses the provider's Markdown of a text file or a sheet, in which only tables are markup.

The provider copies such text without escaping it, so CommonMark would show ``__init__.py`` as a bold ``init.py``.
"""

import html
import re
from collections.abc import Collection
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.rules_block import StateBlock, html_block
from markdown_it.rules_block.table import getLine
from markdown_it.token import Token

from parsegate_local.previews.long_rows import keep_long_rows
from parsegate_local.previews.markup_repair import protect_text

_TABLE_TAG: Final = re.compile(r"</?(?:table|thead|tbody|tfoot|t[rdh])\b", re.I)
_CELL_BREAK: Final = re.compile(r"<br ?/?>")
_SHEET_NAME: Final = re.compile(r"(?P<level>#{1,6}) +(?P<name>.+)")
_IMAGE: Final = re.compile(r"!\[[^\]\n]*\]\((?P<name>[^)\s]+)\)")


def _html_table(state: StateBlock, start_line: int, end_line: int, silent: bool) -> bool:
    return _TABLE_TAG.match(getLine(state, start_line)) is not None and html_block(state, start_line, end_line, silent)


_TABLES_ONLY: Final = MarkdownIt("zero", {"html": True}).enable(["table", "html_block"]).use(keep_long_rows)
_TABLES_ONLY.block.ruler.at("html_block", _html_table, {"alt": ["paragraph"]})


def parse_literally(markdown: str, image_names: Collection[str]) -> list[Token]:
    """Return tokens that show every sign. Besides tables, only a sheet's name and the listed images are rendered."""
    lines = re.split(r"\r\n?|\n", markdown)
    blocks = _TABLES_ONLY.parse(markdown)
    tokens: list[Token] = []
    for index, token in enumerate(blocks):
        if token.type == "paragraph_open" and token.map is not None:
            text = "\n".join(lines[slice(*token.map)])
            following = blocks[index + 3 : index + 4]  # It has three tokens: its start, its text and its end.
            is_before_table = any(block.type in {"table_open", "html_block"} for block in following)
            tokens.append(_paragraph(text, image_names, is_before_table=is_before_table))
        elif token.type == "html_block":
            tokens.append(token.copy(content=protect_text(token.content)))
        elif token.type == "inline" and blocks[index - 1].type != "paragraph_open":
            cell = "<br>".join(map(html.escape, _CELL_BREAK.split(token.content)))
            tokens.append(token.copy(children=[_html(cell)]))
        elif token.type not in {"inline", "paragraph_close"}:
            tokens.append(token)
    return tokens


def _paragraph(text: str, image_names: Collection[str], *, is_before_table: bool) -> Token:
    if is_before_table and (heading := _SHEET_NAME.fullmatch(text)):
        tag = f"h{len(heading['level'])}"
        return _html(f"<{tag}>{html.escape(heading['name'])}</{tag}>")
    if (image := _IMAGE.fullmatch(text)) and image["name"] in image_names:
        return _html(f'<p><img src="{html.escape(image["name"])}" alt=""></p>')
    return Token("code_block", "code", 0, content=text, block=True)


def _html(content: str) -> Token:
    return Token("html_inline", "", 0, content=content)
