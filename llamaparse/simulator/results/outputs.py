"""Everything a completed job offers, inline and behind links, in the shapes of the SDK's `parsing_get_response`.

Outputs depend only on the document's content and the options, never on ids, names or the time.
"""

import base64
import json
import re
import zlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from llamaparse.simulator.api.parse_request import ImageCategory, ParseParams
from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.provider.job import Result
from llamaparse.simulator.results import items, layout, writers
from llamaparse.simulator.results.blob import Blob
from llamaparse.simulator.results.forms import page_forms
from llamaparse.simulator.results.items import Json

UNKNOWN_FIELD: Final = "x_simulator"
"""A field that no SDK knows, on every page and at the top level, as a newer provider would send."""
HEADER: Final = "Simulated header"
FULL_TEXT_SEPARATOR: Final = "\n\n"
STRIPPED_SEPARATOR: Final = "\n\n---\n\n"
IMAGE_NAMES: Final[Mapping[ImageCategory, str]] = {
    "screenshot": "page_{}.png",
    "embedded": "img_p{}_1.png",
    "layout": "page_{}_figure_1.png",
}


@dataclass(frozen=True)
class Image:
    """An image of a result. Each page has one image of each requested category. It shows noise, not the page."""

    index: int
    category: ImageCategory
    page: Page

    @property
    def name(self) -> str:
        return IMAGE_NAMES[self.category].format(self.page.number)

    def blob(self, min_bytes: int = 0) -> Blob:
        return writers.png(f"{self.name}\n{self.page.text}".encode(errors="replace"), min_bytes)

    def view(self, url: str) -> Json:
        whole_page = {"x": 0, "y": 0, "w": round(self.page.width), "h": round(self.page.height)}
        return {
            "index": self.index,
            "filename": self.name,
            "category": self.category,
            "content_type": "image/png",
            "size_bytes": None,
            "bbox": whole_page if self.category == "screenshot" else {"x": 72, "y": 144, "w": 120, "h": 120},
            "presigned_url": url,
        }


class Outputs:
    """The outputs of one result, rendered lazily."""

    def __init__(self, result: Result) -> None:
        self._result = result
        self._params = result.params
        self._options = result.params.output_options
        self._files: dict[str, Blob] = {}

    @cached_property
    def images(self) -> dict[str, Image]:
        """The result's images, by file name.

        Without `images_to_save`, the figures that the Markdown links to are saved.
        """
        pages, requested = self._result.document.pages, self._options.images_to_save
        pairs: list[tuple[ImageCategory, Page]]
        if requested is None:
            pairs = [("layout", page) for page in pages if page.has_figure]
        else:
            pairs = [(category, page) for page in pages for category in IMAGE_NAMES if category in requested]
        return {image.name: image for image in (Image(index, *pair) for index, pair in enumerate(pairs))}

    @cached_property
    def _pages(self) -> list[Page]:
        return [self._decorate(page) for page in self._result.document.pages]

    def _decorate(self, page: Page) -> Page:
        """The page with a header, a footer and, if `layout` images are saved, a link to its figure."""
        markdown = page.markdown
        if figure := self.images.get(IMAGE_NAMES["layout"].format(page.number)):
            target = figure.name
            if self._options.markdown.inline_images:
                target = "data:image/png;base64," + base64.b64encode(b"".join(figure.blob().chunks())).decode()
            markdown = f"{markdown}\n\n![Figure {page.number}]({target})".lstrip("\n")
        footer = page.footer or f"<page_number>Page {page.number} of {self._result.document.total_pages}</page_number>"
        return replace(page, markdown=markdown, header=page.header or HEADER, footer=footer)

    @cached_property
    def _successful_pages(self) -> list[Page]:
        return [page for page in self._pages if page.error is None]

    @cached_property
    def _elements(self) -> dict[int, list[layout.Element]]:
        return {page.number: layout.split_elements(page.markdown, self._params) for page in self._successful_pages}

    @cached_property
    def _markdown(self) -> dict[int, str]:
        return {page.number: layout.restyle_tables(page.markdown, self._params) for page in self._successful_pages}

    def _by_page(self, content: Callable[[Page], Json]) -> list[Json]:
        return [
            _entry(page, {"success": False, "error": page.error} if page.error else {"success": True, **content(page)})
            for page in self._pages
        ]

    @cached_property
    def text(self) -> Json:
        return {"pages": [_entry(page, {"text": _whole_text(page)}) for page in self._pages]}

    @cached_property
    def text_full(self) -> str:
        return FULL_TEXT_SEPARATOR.join(map(_whole_text, self._successful_pages))

    @cached_property
    def markdown(self) -> Json:
        def content(page: Page) -> Json:
            return {"markdown": self._markdown[page.number], "header": page.header, "footer": page.footer}

        return {"pages": self._by_page(content)}

    @cached_property
    def markdown_full(self) -> str:
        return FULL_TEXT_SEPARATOR.join(self._markdown.values())

    @cached_property
    def items(self) -> Json:
        return {
            "pages": self._by_page(
                lambda page: _with_page_size(page, items.page_items(page, self._elements[page.number]))
            )
        }

    @cached_property
    def forms(self) -> Json | None:
        return None if self._params.omits("forms") else {"pages": self._by_page(page_forms)}

    @cached_property
    def metadata(self) -> Json:
        high_effort = self._params.processing_options.confidence_score_effort == "high"
        scores = {page.number: _confidence(page) for page in self._successful_pages if high_effort}
        document = None
        if scores:
            coverage = {"scored_pages": len(scores), "total_pages": len(self._pages)}
            document = {
                "confidence": round(sum(scores.values()) / len(scores), 3),
                "confidence_breakdown": {"min_page_score": min(scores.values()), **coverage},
            }
        pages = [_entry(page, self._page_metadata(page, scores.get(page.number))) for page in self._pages]
        return {"pages": pages, "document": document}

    def _page_metadata(self, page: Page, confidence: float | None) -> Json:
        return {
            "confidence": confidence,
            "cost_optimized": page.number in self._result.bill.optimized,
            "original_orientation_angle": 0,
            "printed_page_number": str(page.number) if self._options.extract_printed_page_number else None,
            "slide_section_name": None,
            "speaker_notes": page.speaker_notes,
            "triggered_auto_mode": page.number in self._result.bill.escalated,
        }

    def file(self, kind: str) -> Blob | None:
        """The file for a key of `result_content_metadata`, or None if the job has none."""
        if kind not in FILES or self._params.omits(kind) or _tier_lacks(self._params, kind):
            return None
        if kind == "outputPDF" and self._result.document.kind != "document":
            return None
        if kind not in self._files:
            self._files[kind] = FILES[kind](self)
        return self._files[kind]

    def xlsx(self) -> Blob:
        return writers.xlsx([element.rows for page in self._elements.values() for element in page if element.rows])

    def output_pdf(self) -> Blob:
        return writers.pdf(self._pages)

    def raw_words(self) -> Blob:
        return _json_lines_blob(word for page in self._successful_pages for word in items.raw_words(page))

    def grounded_items(self) -> Blob:
        def content(page: Page) -> Json:
            return _with_page_size(
                page, items.grounded_items(page, self._elements[page.number], self._options.granular_bboxes)
            )

        return _json_lines_blob(self._by_page(content))

    def stripped_markdown(self) -> Blob:
        return _json_blob(
            {"pages": self._by_page(lambda page: {"text": layout.plain_text(self._elements[page.number])})}
        )

    def concatenated_stripped_markdown(self) -> Blob:
        return _text_blob("text/plain", STRIPPED_SEPARATOR.join(map(layout.plain_text, self._elements.values())))


def _tier_lacks(params: ParseParams, kind: str) -> bool:
    return (kind.endswith("items") and params.tier == "fast") or ("markdown" in kind and not params.has_markdown)


def _whole_text(page: Page) -> str:
    """A page's plain text. Unlike its Markdown, it has the header and the footer, without tags."""
    if page.error is not None:
        return page.text
    footer = re.sub("</?page_number>", "", page.footer or "")
    return "\n\n".join(filter(None, (page.header, page.text, footer)))


def _entry(page: Page, content: Json) -> Json:
    return {"page_number": page.number, **content, UNKNOWN_FIELD: {"characters": len(page.text)}}


def _with_page_size(page: Page, page_items: list[Json]) -> Json:
    return {"page_width": page.width, "page_height": page.height, "items": page_items}


def _confidence(page: Page) -> float:
    """Make up a page's confidence: from 0.8 to 0.999, varying with the text."""
    return (800 + zlib.crc32(page.text.encode(errors="replace")) % 200) / 1000


def _json_blob(value: object) -> Blob:
    return Blob.from_bytes("application/json", json.dumps(value).encode())


def _json_lines_blob(rows: Iterable[Json]) -> Blob:
    return Blob.from_bytes("application/x-ndjson", "".join(f"{json.dumps(row)}\n" for row in rows).encode())


def _text_blob(content_type: str, text: str) -> Blob:
    return Blob.from_bytes(f"{content_type}; charset=utf-8", text.encode(errors="replace"))


FILES: Final[Mapping[str, Callable[[Outputs], Blob]]] = {
    "text": lambda outputs: _json_blob(outputs.text),
    "markdown": lambda outputs: _json_blob(outputs.markdown),
    "items": lambda outputs: _json_blob(outputs.items),
    "metadata": lambda outputs: _json_blob(outputs.metadata),
    "forms": lambda outputs: _json_blob(outputs.forms),
    "text_full": lambda outputs: _text_blob("text/plain", outputs.text_full),
    "markdown_full": lambda outputs: _text_blob("text/markdown", outputs.markdown_full),
    "xlsx": Outputs.xlsx,
    "outputPDF": Outputs.output_pdf,
    "raw_words": Outputs.raw_words,
    "grounded_items": Outputs.grounded_items,
    "stripped_markdown": Outputs.stripped_markdown,
    "concatenated_stripped_markdown": Outputs.concatenated_stripped_markdown,
}
