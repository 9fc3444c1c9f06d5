"""The response of ``POST /v1/ocr``."""

from typing import Literal

from pydantic import Field

from gateway.http.responses import Id, JobId, Omittable, ResponseModel, ResultProvenance, Truncated, Warnings
from gateway.ocr.request import TableFormat

BlockType = Literal["text", "title", "list", "table", "image", "equation", "code", "header", "footer"]


class OcrDimensions(ResponseModel):
    """A page's size in points, which is the unit of its boxes too."""

    dpi: int
    height: int
    width: int


class OcrBlock(ResponseModel):
    """A part of a page. If its box is unknown, it has the whole page's, or four zeros on a page without dimensions."""

    type: BlockType
    content: str
    top_left_x: int
    top_left_y: int
    bottom_right_x: int
    bottom_right_y: int
    image_id: Omittable[str] = None
    table_id: Omittable[str] = None


class OcrImage(ResponseModel):
    """A figure, which the page's Markdown links to by `id`. Its corners are null if they are unknown."""

    id: str
    top_left_x: int | None
    top_left_y: int | None
    bottom_right_x: int | None
    bottom_right_y: int | None
    image_base64: str | None = Field(description="A data URL, with `include_image_base64`.")


class OcrTable(ResponseModel):
    """A table, which the page's Markdown links to by `id`."""

    id: str
    content: str
    format: TableFormat


class OcrPage(ResponseModel):
    """A page of the document."""

    index: int = Field(description="The page's position in the document, from 0.")
    markdown: str
    images: list[OcrImage]
    tables: list[OcrTable]
    hyperlinks: list[str]
    header: str | None
    footer: str | None
    dimensions: OcrDimensions | None
    blocks: list[OcrBlock] | None


class OcrUsage(ResponseModel):
    """The size of the result. It says nothing about the cost, which is on the job."""

    pages_processed: int
    doc_size_bytes: int | None


class OcrJob(ResponseModel):
    """Parsegate's addition to the format: the job, and what its result lacks."""

    job_id: JobId
    document_id: Id
    provenance: ResultProvenance
    simulated: bool
    truncated: Truncated
    failed_pages: list[int] | None = Field(description="The pages that could not be parsed, counted from 1.")
    warnings: Warnings


class OcrSummary(ResponseModel):
    """The fields of a response besides its pages."""

    model: str = Field(description="The tier that parsed the document, or `local`.")
    usage_info: OcrUsage
    document_annotation: None
    parsegate: OcrJob


class OcrResponse(OcrSummary):
    """A parsed document."""

    pages: list[OcrPage]
