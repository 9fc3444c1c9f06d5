"""ODT, ODS and ODP, read from ``content.xml``. Source: OASIS OpenDocument 1.3, part 3."""

from __future__ import annotations

import zipfile
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from llamaparse.simulator.formats.packages import MAX_COLUMNS, parse_part
from llamaparse.simulator.formats.pages import (
    PAGE_BREAK,
    Block,
    Content,
    Page,
    UnreadableDocument,
    flow_pages,
    sheet_page,
    table_blocks,
)

OFFICE: Final = "{urn:oasis:names:tc:opendocument:xmlns:office:1.0}"
TEXT: Final = "{urn:oasis:names:tc:opendocument:xmlns:text:1.0}"
TABLE: Final = "{urn:oasis:names:tc:opendocument:xmlns:table:1.0}"
STYLE: Final = "{urn:oasis:names:tc:opendocument:xmlns:style:1.0}"
FORMAT: Final = "{urn:oasis:names:tc:opendocument:xmlns:xsl-fo-compatible:1.0}"
DRAW: Final = "{urn:oasis:names:tc:opendocument:xmlns:drawing:1.0}"
NOTES: Final = "{urn:oasis:names:tc:opendocument:xmlns:presentation:1.0}notes"
MAX_CELLS: Final = 5_000_000
"""Repeat counts let a few bytes describe billions of cells."""


def read_opendocument(archive: zipfile.ZipFile) -> Content:
    root = parse_part(archive, "content.xml")
    if (workbook := root.find(f".//{OFFICE}spreadsheet")) is not None:
        sheets = enumerate(workbook.iter(f"{TABLE}table"), 1)
        return Content(
            "spreadsheet", [sheet_page(n, sheet.get(f"{TABLE}name", ""), _rows(sheet)) for n, sheet in sheets]
        )
    if slides := root.findall(f".//{DRAW}page"):
        return Content("document", [_slide(number, slide) for number, slide in enumerate(slides, 1)])
    breaks = {
        (style.get(f"{STYLE}name", ""), side)
        for style in root.iter(f"{STYLE}style")
        for side in ("before", "after")
        if any(properties.get(f"{FORMAT}break-{side}") == "page" for properties in style)
    }
    return Content("document", flow_pages(_blocks(root, breaks)))


def _blocks(parent: Element, breaks: set[tuple[str, str]]) -> Iterator[Block]:
    for element in parent:
        if element.tag == f"{TABLE}table":
            yield from table_blocks(_rows(element))
        elif element.tag in (f"{TEXT}p", f"{TEXT}h"):
            style = element.get(f"{TEXT}style-name", "")
            if (style, "before") in breaks:
                yield PAGE_BREAK
            if text := _text(element):
                yield Block(text, f"# {text}" if element.tag == f"{TEXT}h" else text)
            if (style, "after") in breaks:
                yield PAGE_BREAK
        else:
            yield from _blocks(element, breaks)


def _slide(number: int, slide: Element) -> Page:
    def lines(notes: bool) -> list[str]:
        shapes = (shape for shape in slide if (shape.tag == NOTES) == notes)
        return [text for shape in shapes for paragraph in shape.iter(f"{TEXT}p") if (text := _text(paragraph))]

    visible = lines(notes=False)
    return Page(number, "\n".join(visible), "\n\n".join(visible), speaker_notes="\n".join(lines(notes=True)) or None)


def _rows(table: Element) -> list[list[str]]:
    rows: list[list[str]] = []
    total = 0
    for row in table.iter(f"{TABLE}table-row"):
        cells: list[str] = []
        for cell in row:
            text = " ".join(map(_text, cell.iter(f"{TEXT}p"))) or cell.get(f"{OFFICE}value", "")
            cells += [text] * min(int(cell.get(f"{TABLE}number-columns-repeated", "1")), MAX_COLUMNS - len(cells))
        while cells and not cells[-1]:
            cells.pop()
        if cells:
            repeats = max(1, int(row.get(f"{TABLE}number-rows-repeated", "1")))
            total += repeats * len(cells)
            if total > MAX_CELLS:
                raise UnreadableDocument("DOCUMENT_TOO_LARGE")
            rows += [cells] * repeats
    return rows


def _text(element: Element) -> str:
    return "".join(element.itertext()).strip()
