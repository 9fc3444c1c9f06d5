"""Items and their boxes, in the shapes of the SDK's `*_item.py` and of the `grounded_items` and word files.

The boxes are synthetic: lines of equal height are stacked inside the page's margins.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.results.layout import LINK, LIST_MARK, Element, csv_table, html_table

Json = dict[str, object]

MARGIN: Final = 0.1
"""As a share of the page's width and height."""
LINE_HEIGHT: Final = 14.0
CHAR_WIDTH: Final = 6.0
NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,14})(?:\.[0-9]{0,8}[1-9])?")


@dataclass(frozen=True)
class Box:
    """In points, from the top left corner of the page."""

    x: float
    y: float
    w: float
    h: float

    def view(self) -> Json:
        return {"x": round(self.x, 2), "y": round(self.y, 2), "w": round(self.w, 2), "h": round(self.h, 2)}

    def row(self, index: int, count: int) -> Box:
        return Box(self.x, self.y + self.h * index / count, self.w, self.h / count)

    def column(self, index: int, count: int) -> Box:
        return Box(self.x + self.w * index / count, self.y, self.w / count, self.h)

    def span(self, start: int, end: int, length: int) -> Box:
        """The characters from `start` to `end` of a line of `length` characters."""
        width = min(CHAR_WIDTH, self.w / length)
        return Box(self.x + start * width, self.y, (end - start) * width, self.h)


def stack_boxes(page: Page, line_counts: Sequence[int]) -> Iterator[Box]:
    """Yield one box per block, given each block's number of lines."""
    height = min(LINE_HEIGHT, page.height * (1 - 2 * MARGIN) / max(1, sum(line_counts)))
    top = page.height * MARGIN
    for lines in line_counts:
        yield Box(page.width * MARGIN, top, page.width * (1 - 2 * MARGIN), lines * height)
        top += lines * height


def _with_boxes(page: Page, elements: Sequence[Element]) -> Iterator[tuple[Element, Box]]:
    counts = [len(element.rows) or element.markdown.count("\n") + 1 for element in elements]
    return zip(elements, stack_boxes(page, counts), strict=True)


def page_items(page: Page, elements: Sequence[Element]) -> list[Json]:
    body = [_item(element, box) for element, box in _with_boxes(page, elements)]
    return [*_margin_item(page, "header", page.header), *body, *_margin_item(page, "footer", page.footer)]


def _margin_item(page: Page, kind: str, text: str | None) -> list[Json]:
    if not text:
        return []
    top = MARGIN / 2 if kind == "header" else 1 - MARGIN
    box = Box(page.width * MARGIN, page.height * top, page.width * (1 - 2 * MARGIN), page.height * MARGIN / 2)
    # Only the inner item's Markdown has the page number's tags escaped.
    inner = _item(Element("text", text), box) | {"md": re.sub("(?=</?page_number>)", r"\\", text)}
    return [{"type": kind, "md": text, "items": [inner], "bbox": [box.view()]}]


def _item(element: Element, box: Box) -> Json:
    bbox = box.view() | {
        "confidence": 0.98,
        "label": element.kind,
        "start_index": 0,
        "end_index": len(element.markdown),
    }
    return {"type": element.kind, "md": element.markdown, **_fields(element), "bbox": [bbox]}


def _fields(element: Element) -> Json:
    text = element.markdown
    match element.kind:
        case "heading":
            marks, _, value = text.partition(" ")
            return {"level": len(marks), "value": value}
        case "table":
            rows = [[_typed_cell(cell) for cell in row] for row in element.rows]
            return {"rows": rows, "csv": csv_table(element.rows), "html": html_table(element.rows)}
        case "list":
            lines = text.split("\n")
            entries = [{"type": "text", "md": line, "value": re.sub(f"^{LIST_MARK}", "", line)} for line in lines]
            return {"ordered": text[0].isdigit(), "items": entries}
        case "code":
            fence, *lines, _end = text.split("\n")
            return {"language": fence.strip("` ") or None, "value": "\n".join(lines)}
        case "image" | "link":
            label, url = re.findall(LINK, text)[0]
            return {"caption" if element.kind == "image" else "text": label, "url": url}
        case "text":
            return {"value": text}


def _typed_cell(cell: str) -> str | float | None:
    """Convert a cell's text to a string, a number or null, as in the provider's `rows`."""
    if NUMBER.fullmatch(cell):
        return float(cell) if "." in cell else int(cell)
    return cell or None


def grounded_items(page: Page, elements: Sequence[Element], levels: Collection[str]) -> list[Json]:
    """The items with boxes for their lines, words or cells."""
    return [
        _item(element, box) | {"grounding": _grounding(element, box, levels)}
        for element, box in _with_boxes(page, elements)
    ]


def _grounding(element: Element, box: Box, levels: Collection[str]) -> Json | None:
    if element.kind == "table":
        return _cell_grounding(element, box) if "cell" in levels else None
    if "line" not in levels and "word" not in levels:
        return None
    texts = element.markdown.split("\n")
    lines: list[Json] = []
    start = 0
    for index, text in enumerate(texts):
        line_box = box.row(index, len(texts))
        line: Json = {"span": [start, start + len(text)], "bbox": line_box.view()}
        if "word" in levels:
            line["words"] = [
                {"span": [start + word.start(), start + word.end()], "bbox": word_box.view()}
                for word, word_box in _words(text, line_box)
            ]
        lines.append(line)
        start += len(text) + 1
    return {"source": "md", "lines": lines}


def _cell_grounding(element: Element, box: Box) -> Json:
    height, width = len(element.rows), max(map(len, element.rows))
    return {
        "rows": [
            [
                {"span": [0, len(cell)], "bbox": [box.row(y, height).column(x, width).view()]}
                for x, cell in enumerate(row)
            ]
            for y, row in enumerate(element.rows)
        ],
        "row_bboxes": [[box.row(y, height).view()] for y in range(height)],
        "column_bboxes": [[box.column(x, width).view()] for x in range(width)],
    }


def raw_words(page: Page) -> Iterator[Json]:
    lines = page.text.split("\n")
    for line, box in zip(lines, stack_boxes(page, [1] * len(lines)), strict=True):
        for word, word_box in _words(line, box):
            yield {"page_number": page.number, "text": word[0], **word_box.view()}


def _words(line: str, box: Box) -> Iterator[tuple[re.Match[str], Box]]:
    return ((word, box.span(word.start(), word.end(), len(line))) for word in re.finditer(r"\S+", line))
