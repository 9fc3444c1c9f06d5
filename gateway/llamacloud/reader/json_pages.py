"""The pages of v1's `json` result, made from the v2 parts. Fields that v1 has no name for keep their v2 names."""

import json
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from domain.result.rebuilt_parts import PART_BUILDERS
from models.storage.reader_results import ReaderResult, by_page

Json = dict[str, Any]

RENAMED: Final[Mapping[str, str]] = {
    "page_width": "width",
    "page_height": "height",
    "original_orientation_angle": "originalOrientationAngle",
    "printed_page_number": "printedPageNumber",
    "slide_section_name": "slideSectionName",
    "speaker_notes": "slideSpeakerNotes",
    "triggered_auto_mode": "triggeredAutoMode",
}
"""v1's names for the fields of a page in v2's `items` and `metadata`."""
LINE_BOXES: Final = "grounded_items"
"""The kind of the artifact with line boxes: one JSON line per page."""


def json_pages(result: ReaderResult) -> list[Json]:
    """Every page with its items, images, charts, links, size and metadata."""
    # Without the provider's items (a local result, an old one, or the fast tier), tables come from the Markdown.
    items = result.part_by_page("items") or by_page(PART_BUILDERS["items"](result.stored))
    metadata, forms, images = result.part_by_page("metadata"), result.part_by_page("forms"), result.images_by_page()
    grounded = _grounded_items(result)
    pages = []
    for page in result.pages:
        number = page["page"]
        details = {**forms.get(number, {}), **metadata.get(number, {}), **items.get(number, {})}
        page_items = details.pop("items", None) or []
        lines = _lines_by_markdown(grounded.get(number, []))
        pages.append(
            {
                **{RENAMED.get(name, name): value for name, value in details.items() if name != "page_number"},
                **page,
                # v2's stand-in for an unknown size is 0.
                "width": details.get("page_width") or None,
                "height": details.get("page_height") or None,
                "items": [_convert_item(item, lines) for item in page_items],
                "images": images[number],
                "charts": [image for image in images[number] if "chart" in image["name"]],
                "links": [{"url": link.get("url"), "text": link.get("text")} for link in _links(page_items)],
            }
        )
    return pages


def _convert_item(item: Json, lines: Mapping[str, deque[list[Json]]]) -> Json:
    converted = {**item, "bBox": _enclosing_box(item.get("bbox") or ())}
    if "level" in item:
        converted["lvl"] = item["level"]
    if item.get("type") != "table":
        converted.setdefault("value", item.get("text") or item.get("caption") or item.get("md"))
    if matches := lines.get(item.get("md", "")):
        converted["lines"] = matches.popleft()
    return converted


def _enclosing_box(boxes: Sequence[Json]) -> Json | None:
    """The smallest box around all the boxes. v1 has one box for an item, where v2 has one for each of its parts."""
    if len(boxes) <= 1:
        return boxes[0] if boxes else None
    left, top = min(box["x"] for box in boxes), min(box["y"] for box in boxes)
    right, bottom = max(box["x"] + box["w"] for box in boxes), max(box["y"] + box["h"] for box in boxes)
    return {"x": left, "y": top, "w": right - left, "h": bottom - top}


def _links(items: Iterable[Json]) -> Iterator[Json]:
    for item in items:
        if item.get("type") == "link":
            yield item
        yield from _links(item.get("items") or ())


def _grounded_items(result: ReaderResult) -> Mapping[int, list[Json]]:
    archive = result.archive
    for artifact in () if archive is None else archive.artifacts.values():
        if archive is not None and artifact.kind == LINE_BOXES and artifact.is_stored:
            rows = b"".join(archive.iter_artifact(artifact.name)).splitlines()
            try:
                pages = by_page({"pages": [json.loads(row) for row in rows if row.strip()]})
            except ValueError:
                break  # The file is still available as an artifact, so do not fail the whole result.
            return {number: page.get("items") or [] for number, page in pages.items()}
    return {}


def _lines_by_markdown(items: Iterable[Json]) -> Mapping[str, deque[list[Json]]]:
    """Each item's line boxes. The file may omit items, so they are matched by content and not by position."""
    by_markdown: dict[str, deque[list[Json]]] = defaultdict(deque)
    for item in items:
        by_markdown[item.get("md", "")].append(list(_lines(item)))
    return by_markdown


def _lines(item: Json) -> Iterator[Json]:
    """The line boxes of an item and of the items nested in it. A span counts bytes of UTF-8."""
    grounding = item.get("grounding") or {}
    source = str(item.get(grounding.get("source", "md")) or "").encode()
    for line in grounding.get("lines") or ():
        start, end = line.get("span") or (0, 0)
        text, before = (part.decode(errors="ignore") for part in (source[start:end], source[:start]))
        indexes = {"startIndex": len(before), "endIndex": len(before) + len(text)}
        yield {"md": text, "text": text, "bBox": line.get("bbox"), **indexes}
    for child in item.get("items") or ():
        yield from _lines(child)
