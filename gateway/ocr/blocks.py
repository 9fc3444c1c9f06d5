"""A page's blocks: from the parser's items, or else from its Markdown. RAGFlow reads nothing else."""

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from domain.result.margins import margin_text
from domain.result.rebuilt_parts import PART_BUILDERS
from gateway.ocr.images import image_link, image_name, linked_image, relink
from gateway.ocr.request import TableFormat
from gateway.ocr.responses import BlockType, OcrBlock, OcrDimensions, OcrTable
from gateway.ocr.result import Json, Page
from gateway.ocr.tables import convert_table, is_table, replace_tables

POINTS_PER_INCH: Final = 72
MAX_PARAGRAPHS: Final = 20_000
"""A text file is one page and may have millions. Above this, the page is one block."""
_TYPES: Final[Mapping[str, BlockType]] = {
    "heading": "title",
    "list": "list",
    "table": "table",
    "code": "code",
    "header": "header",
    "footer": "footer",
}
_LIST_MARKER: Final = re.compile(r"(?:[-*+]|[0-9]{1,3}[.)]) ")


class Box(NamedTuple):
    top_left_x: int
    top_left_y: int
    bottom_right_x: int
    bottom_right_y: int


def enclosing_box(boxes: Iterable[Any]) -> Box | None:
    """The box around the provider's boxes; None if there is none, or one is not made of numbers."""
    try:
        corners = [(box["x"], box["y"], box["x"] + box["w"], box["y"] + box["h"]) for box in boxes]
        lefts, tops, rights, bottoms = zip(*corners, strict=True)
        return Box(math.floor(min(lefts)), math.floor(min(tops)), math.ceil(max(rights)), math.ceil(max(bottoms)))
    except KeyError, TypeError, ValueError, OverflowError:
        return None


def dimensions_of(page: Page) -> OcrDimensions | None:
    width = page.layout.get("page_width")
    height = page.layout.get("page_height")
    if not width or not height:
        return None
    return OcrDimensions(dpi=POINTS_PER_INCH, width=math.ceil(width), height=math.ceil(height))


class BlockWriter:
    """Makes the blocks of one page.

    Args:
        image_ids: as for `relink`.
        image_boxes: the box of each image that is returned, by id.
        tables: those that were taken out of the page's Markdown.
    """

    def __init__(
        self,
        page: Page,
        *,
        image_ids: Mapping[str, str | None],
        image_boxes: Mapping[str, Box | None],
        tables: Sequence[OcrTable],
        table_format: TableFormat | None,
    ) -> None:
        self._page = page
        self._image_ids = image_ids
        self._unplaced_images = dict(image_boxes)
        self._tables = tables
        self._table_format = table_format
        size = dimensions_of(page)
        self._whole_page = Box(0, 0, 0, 0) if size is None else Box(0, 0, size.width, size.height)

    def blocks(self, notices: Sequence[str]) -> list[OcrBlock]:
        blocks = [block for item in self._items() for block in self._blocks_of(item)]
        blocks += [self._image(image_id, None) for image_id in list(self._unplaced_images)]
        self._name_tables([block for block in blocks if block.type == "table"])
        return blocks + [self._block("text", notice, None) for notice in notices]

    def _items(self) -> list[Json]:
        page = self._page
        items: list[Json] = page.layout.get("items") or []
        if not any(item.get("md") for item in items if item.get("type") not in {"header", "footer"}):
            items = [*items, *_items_from_markdown(page)]
        types = {item.get("type") for item in items}
        if page.header and "header" not in types:
            items = [{"type": "header", "md": page.header}, *items]
        if page.footer and "footer" not in types:
            items = [*items, {"type": "footer", "md": page.footer}]
        return items

    def _blocks_of(self, item: Json) -> Iterator[OcrBlock]:
        markdown = str(item.get("md") or item.get("value") or "")
        if item.get("type") in {"header", "footer"}:
            markdown = margin_text(markdown)
        box = enclosing_box(_boxes(item))
        name = image_name(str(item.get("url") or "")) if item.get("type") == "image" else linked_image(markdown)
        image_id = self._image_ids.get(name or "")
        if image_id is not None:
            yield self._image(image_id, box)
        if name is not None:
            # An image block has no text for RAGFlow, and must name an image that is returned.
            markdown = relink(markdown, {name: None}) or str(item.get("caption") or "")
        content = relink(markdown, self._image_ids)
        if self._table_format is not None:
            convert = partial(convert_table, table_format=self._table_format, is_literal=self._page.is_literal)
            content = replace_tables(content, convert)
        if content.strip():
            yield self._block(_type_of(item, markdown), content, box)

    def _image(self, image_id: str, box: Box | None) -> OcrBlock:
        own_box = self._unplaced_images.pop(image_id, None)
        block = self._block("image", image_link(image_id), own_box or box)
        block.image_id = image_id
        return block

    def _block(self, kind: BlockType, content: str, box: Box | None) -> OcrBlock:
        return OcrBlock(type=kind, content=content, **(box or self._whole_page)._asdict())

    def _name_tables(self, blocks: Sequence[OcrBlock]) -> None:
        """Give each table block its table's id.

        Items and Markdown may spell a table differently, so they are matched by position.
        """
        if len(blocks) == len(self._tables):
            for block, table in zip(blocks, self._tables, strict=True):
                block.table_id = table.id


def _items_from_markdown(page: Page) -> list[Json]:
    if page.markdown.count("\n\n") > MAX_PARAGRAPHS:
        return [{"type": "text", "md": page.markdown}]
    stored = {"pages": [{"page_number": page.number, "markdown": page.markdown}]}
    items: list[Json] = PART_BUILDERS["items"](stored)["pages"][0]["items"]
    return items


def _boxes(item: Json) -> list[Any]:
    """An item's boxes, or else those of its entries. A container, such as a list, may have none of its own."""
    return item.get("bbox") or [box for child in item.get("items") or () for box in _boxes(child)]


def _type_of(item: Json, markdown: str) -> BlockType:
    if item.get("type") in _TYPES:
        return _TYPES[item["type"]]
    if is_table(markdown):
        return "table"
    if markdown.startswith("$$") and markdown.rstrip().endswith("$$"):
        return "equation"
    return "list" if _LIST_MARKER.match(markdown) else "text"
