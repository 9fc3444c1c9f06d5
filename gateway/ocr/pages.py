"""Writes a result in the format of Mistral's API, one page at a time."""

from base64 import b64encode
from collections.abc import Iterator
from typing import Final

from domain.job.submission import extension
from domain.result.artifacts import Artifact
from gateway.ocr.blocks import BlockWriter, Box, dimensions_of, enclosing_box
from gateway.ocr.images import hyperlinks, image_link, relink
from gateway.ocr.request import OcrRequest
from gateway.ocr.responses import OcrImage, OcrJob, OcrPage, OcrSummary, OcrTable, OcrUsage
from gateway.ocr.result import OcrResult, Page, encode, notice, paragraphs
from gateway.ocr.tables import convert_table, format_of, replace_tables

_TABLE_EXTENSIONS: Final = {"markdown": "md", "html": "html"}


class ResponseWriter:
    """Converts a result's pages to those of an OCR response.

    Images and tables are numbered through the whole response.
    """

    def __init__(self, request: OcrRequest, result: OcrResult) -> None:
        self._request = request
        self._result = result
        self._image_count = 0
        self._table_count = 0

    def pieces(self) -> Iterator[bytes]:
        """An `OcrResponse` as JSON."""
        yield b'{"pages":['
        for position, page in enumerate(self._result.pages(with_layout=True)):
            if position:
                yield b","
            yield encode(self._page(page).to_json())
        yield b"]," + encode(self._summary().to_json()).removeprefix(b"{")

    def _summary(self) -> OcrSummary:
        result = self._result
        job = result.job
        return OcrSummary(
            model=result.model,
            usage_info=OcrUsage(pages_processed=result.page_count, doc_size_bytes=job.document.raw_bytes),
            document_annotation=None,
            parsegate=OcrJob.model_validate(
                {
                    "job_id": job.job_id,
                    "document_id": job.document_id,
                    "provenance": job.provenance,
                    "simulated": result.is_simulated,
                    **result.completeness,
                }
            ),
        )

    def _page(self, page: Page) -> OcrPage:
        request = self._request
        image_ids = {image.name: self._next_image_id(image) for image in page.images}
        images = {image_id: image for image in page.images if (image_id := image_ids[image.name])}
        notices = page.notices + self._image_notices(images)

        markdown = relink(page.markdown, image_ids)
        header = "" if request.extract_header else relink(page.added_header, image_ids)
        footer = "" if request.extract_footer else relink(page.added_footer, image_ids)
        texts = (header, markdown, footer)
        unlinked = [image_link(image_id) for image_id in images if not any(image_id in text for text in texts)]
        links = hyperlinks(markdown)
        markdown, tables = self._take_tables(markdown, is_literal=page.is_literal)

        blocks = None
        if request.include_blocks is not False:
            boxes = {image_id: _box_of(image) for image_id, image in images.items()}
            writer = BlockWriter(
                page, image_ids=image_ids, image_boxes=boxes, tables=tables, table_format=request.table_format
            )
            blocks = writer.blocks(notices)
        return OcrPage(
            index=page.number - 1,
            markdown=paragraphs(header, markdown, *unlinked, footer, *notices),
            images=[self._image(image_id, image) for image_id, image in images.items()],
            tables=tables,
            hyperlinks=links,
            header=page.header if request.extract_header else None,
            footer=page.footer if request.extract_footer else None,
            dimensions=dimensions_of(page),
            blocks=blocks,
        )

    def _next_image_id(self, image: Artifact) -> str | None:
        """Give an image the next id. Return None if the request leaves it out."""
        limit = self._request.image_limit
        if limit is not None and self._image_count >= limit:
            return None
        if (box := _box_of(image)) is not None:
            shorter_side = min(box.bottom_right_x - box.top_left_x, box.bottom_right_y - box.top_left_y)
            if shorter_side < (self._request.image_min_size or 0):
                return None
        self._image_count += 1
        return f"img-{self._image_count - 1}.{extension(image.name)}"

    def _image_notices(self, images: dict[str, Artifact]) -> list[str]:
        if not self._request.include_image_base64:
            return []
        missing = [image_id for image_id, image in images.items() if not image.is_stored]
        return [notice(f"the image {image_id} could not be downloaded yet.") for image_id in missing]

    def _image(self, image_id: str, image: Artifact) -> OcrImage:
        archive = self._result.archive
        data_url = None
        if self._request.include_image_base64 and image.is_stored and archive is not None:
            content = b"".join(archive.iter_artifact(image.name))
            data_url = f"data:{image.content_type};base64,{b64encode(content).decode()}"
        box = _box_of(image)
        corners = dict.fromkeys(Box._fields) if box is None else box._asdict()
        return OcrImage(id=image_id, image_base64=data_url, **corners)

    def _take_tables(self, markdown: str, *, is_literal: bool) -> tuple[str, list[OcrTable]]:
        """Replace each table by a link to it, if the request has a `table_format`."""
        table_format = self._request.table_format
        tables: list[OcrTable] = []
        if table_format is None:
            return markdown, tables

        def take(table: str) -> str:
            content = convert_table(table, table_format, is_literal=is_literal)
            actual_format = format_of(content)
            table_id = f"tbl-{self._table_count}.{_TABLE_EXTENSIONS[actual_format]}"
            self._table_count += 1
            tables.append(OcrTable(id=table_id, content=content, format=actual_format))
            return f"[{table_id}]({table_id})"

        return replace_tables(markdown, take), tables


def ocr_response(request: OcrRequest, result: OcrResult) -> Iterator[bytes]:
    """The response to a request, as JSON."""
    return ResponseWriter(request, result).pieces()


def _box_of(image: Artifact) -> Box | None:
    return enclosing_box([image.attributes.get("bbox")])
