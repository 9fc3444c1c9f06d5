"""Build one page of a result from its layout and its text layer."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from math import isfinite
from statistics import median
from typing import Final

from liteparse.types import LayoutBlock

from domain.job.documents import ParsedPage
from domain.result.items import UNKNOWN_SIZE, encode_page_items
from llamaparse.local.clean_text import clean, escape_markdown_line
from llamaparse.local.pdf.blocks import letters, page_blocks, to_markdown
from llamaparse.local.pdf.engine import Layout
from llamaparse.local.pdf.items import to_items

_BROKEN_WORD: Final = re.compile(r"(?:(?<!\w)(\w*+)|)\ufffe(\w*)")
_RIGHT_TO_LEFT: Final = re.compile(r"[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc]")
_MAX_RIGHT_TO_LEFT_SHARE: Final = 0.02
_MAX_RECEIPT_LINE_CHARACTERS: Final = 40
_MAX_TITLE_CHARACTERS: Final = 200
_PASSWORD_FIELD: Final = 1 << 13


def build_page(number: int, layout: Layout, text_layer: str = "") -> ParsedPage:
    """Render a page as Markdown and text.

    Args:
        text_layer: PDFium's text. It keeps columns apart, while liteparse's text shows them side by side.
    """
    if is_right_to_left(text_layer):
        # liteparse misplaces words and punctuation in such lines, and splits their tables at the wrong words.
        text = _plain_text(text_layer, "")
        blocks = [_line_by_line(text)]
    else:
        blocks = [_join_split_capitals(block, text_layer) for block in page_blocks(layout)]
        markdown = to_markdown(blocks)
        # The text layer has no field values, nor the letters that liteparse recovers from a font without a mapping.
        is_complete = not layout.form_fields and 2 * len(letters(text_layer)) > len(letters(markdown))
        text = _plain_text(text_layer if is_complete else re.sub(" {2,}", " ", layout.text), markdown)
        if _is_scanned_receipt(layout, blocks, text):
            blocks = [_line_by_line(text)]
    values = list(_undrawn_field_values(layout, text))
    blocks += (LayoutBlock("paragraph", value) for value in values)
    text = "\n".join([text, *values]).strip()
    blocks = blocks if text else []
    width, height = (round(side, 2) if isfinite(side) else UNKNOWN_SIZE for side in (layout.width, layout.height))
    items = encode_page_items(number, to_items(blocks), width, height)
    return ParsedPage(number, markdown=to_markdown(blocks), text=text, items_json=items)


def is_right_to_left(text: str) -> bool:
    """Whether more than a few words are in a script such as Arabic or Hebrew."""
    return len(_RIGHT_TO_LEFT.findall(text)) > _MAX_RIGHT_TO_LEFT_SHARE * len(text)


def _line_by_line(text: str) -> LayoutBlock:
    return LayoutBlock("paragraph", "\n".join(map(escape_markdown_line, text.split("\n"))))


def _join_split_capitals(block: LayoutBlock, text_layer: str) -> LayoutBlock:
    """liteparse breaks up the words of widely spaced capitals. Rejoin those that PDFium has in one piece."""
    if not block.text or not block.text.isupper() or len(block.text) > _MAX_TITLE_CHARACTERS:
        return block
    spellings = (line.strip() for line in clean(text_layer).split("\n"))
    spelling = next((line for line in spellings if letters(line) == letters(block.text)), "")
    words = {letters(word) for word in spelling.split()}
    joined: list[str] = []
    for piece in block.text.split(" "):
        begun = letters(joined[-1]) if joined else ""
        if begun and begun not in words and any(word.startswith(begun + letters(piece)) for word in words):
            joined[-1] += piece
        else:
            joined.append(piece)
    return replace(block, text=" ".join(joined))


def _is_scanned_receipt(layout: Layout, blocks: list[LayoutBlock], text: str) -> bool:
    """Whether OCR found short lines but no table. Read as columns, they would part each amount from its label."""
    if any(block.kind == "table" for block in blocks) or all(item.confidence is None for item in layout.text_items):
        return False
    return median(map(len, text.split("\n"))) <= _MAX_RECEIPT_LINE_CHARACTERS


def _plain_text(raw: str, markdown: str) -> str:
    """Clean a page's text, and rejoin each hyphenated word that the Markdown has in one piece."""

    def rejoin(match: re.Match[str]) -> str:
        first, second = match[1] or "", match[2]
        if second and first + second in markdown:
            return first + second
        return f"{first}-{second}" if f"{first}-{second}" in markdown else f"{first}-\n{second}"

    lines = (line.strip() for line in clean(_BROKEN_WORD.sub(rejoin, raw)).split("\n"))
    return "\n".join(filter(None, lines))


def _undrawn_field_values(layout: Layout, text: str) -> Iterator[str]:
    """Yield the ticked boxes, and the values that a viewer would draw because the file has no appearance for them."""
    drawn = letters(text)
    for field in layout.form_fields or ():
        label = field.alternate_name or field.name or field.id
        value = ", ".join(field.selected_options) or field.value or ""
        if field.type in {"checkbox", "radio"}:
            if field.checked:
                yield clean(f"[x] {label}: {field.export_value or value}")
        elif value.strip() and not field.field_flags & _PASSWORD_FIELD and not _is_drawn(value, text, drawn):
            yield clean(f"{label}: {value}")


def _is_drawn(value: str, text: str, drawn: str) -> bool:
    """A long value may be wrapped or spread over boxes. A short one could be part of any word or number."""
    own = letters(value)
    return own in drawn if len(own) > 5 else re.search(rf"(?<!\w){re.escape(value.strip())}(?!\w)", text) is not None
