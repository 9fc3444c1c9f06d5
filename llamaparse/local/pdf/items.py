"""Describe layout blocks as the provider's items, with their boxes."""

from __future__ import annotations

import re
from itertools import groupby
from math import isfinite
from typing import Any, Final

from liteparse.types import LayoutBlock

from domain.result.items import table_item
from llamaparse.local.clean_text import clean
from llamaparse.local.pdf.blocks import block_markdown, table_rows, to_markdown

_MARKUP: Final = re.compile(r"\\([\\*_#>+=~`-])|\*+|~~")


def to_items(blocks: list[LayoutBlock]) -> list[dict[str, Any]]:
    """Return one item for each block, and one for each run of list entries."""
    items: list[dict[str, Any]] = []
    for kind, group in groupby(blocks, key=lambda block: block.kind):
        run = list(group)
        if kind == "list_item":
            listed = {"ordered": bool(run[0].ordered), "items": list(map(_item, run)), "bbox": _boxes(run)}
            items.append({"type": "list", "md": to_markdown(run), **listed})
        elif kind != "rule":
            items += map(_item, run)
    return items


def _item(block: LayoutBlock) -> dict[str, Any]:
    markdown = block_markdown(block)
    match block.kind:
        case "table":
            item = table_item(markdown, table_rows(block))
        case "heading":
            marks, _, title = markdown.partition(" ")
            item = {"type": "heading", "md": markdown, "level": len(marks), "value": _plain(title)}
        case "code" | "grid_fallback":
            item = {
                "type": "code",
                "md": markdown,
                "language": block.lang,
                "value": clean("\n".join(block.lines or ())),
            }
        case "list_item":
            item = {"type": "text", "md": markdown, "value": _plain(clean(block.text or ""))}
        case _:
            item = {"type": "text", "md": markdown, "value": _plain(markdown)}
    return {**item, "bbox": _boxes([block])}


def _plain(markdown: str) -> str:
    return _MARKUP.sub(lambda match: match[1] or "", markdown)


def _boxes(blocks: list[LayoutBlock]) -> list[dict[str, float]]:
    """In points, from the top left corner of the page."""
    boxes = ((box.x, box.y, box.width, box.height) for block in blocks if (box := block.bbox) is not None)
    finite = (box for box in boxes if all(map(isfinite, box)))
    return [{name: round(value, 2) for name, value in zip("xywh", box, strict=True)} for box in finite]
