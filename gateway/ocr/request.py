"""The body of ``POST /v1/ocr``."""

import re
from typing import Annotated, Any, Final, Literal

from pydantic import BaseModel, Field, StrictBool, StrictInt

from domain.job.page_sets import LAST_PAGE, PageSet
from gateway.http.bodies import validate_object
from gateway.http.problems import Problem

UNSUPPORTED: Final = (
    "bbox_annotation_format",
    "document_annotation_format",
    "document_annotation_prompt",
    "confidence_scores_granularity",
)
"""Mistral's options that have no counterpart. They may only be null."""
_SPAN: Final = re.compile(r" *([0-9]{1,6})(?: *- *([0-9]{1,6}))? *")

TableFormat = Literal["markdown", "html"]
_Index = Annotated[StrictInt, Field(ge=0, lt=LAST_PAGE)]
_Count = Annotated[StrictInt, Field(ge=0)]


class ImageUrl(BaseModel, extra="forbid"):
    """An image's URL. `detail` has no effect."""

    url: str
    detail: str | None = None


class OcrDocument(BaseModel, extra="forbid"):
    """The document: exactly one of `document_url`, `image_url` and `file_id`. A URL may be a base64 data URL."""

    type: Literal["document_url", "image_url", "file"] | None = None
    document_url: str | None = None
    document_name: str | None = None
    image_url: str | ImageUrl | None = None
    file_id: str | None = None

    @property
    def url(self) -> str | None:
        if isinstance(self.image_url, ImageUrl):
            return self.image_url.url
        return self.document_url if self.image_url is None else self.image_url


class OcrRequest(BaseModel, extra="forbid"):
    """A document to parse, and how to present the result. Only `model`, `document` and `pages` affect the price."""

    document: OcrDocument
    model: str | None = Field(None, description="A tier, `local`, or a name of Mistral's for the default.")
    pages: Annotated[list[_Index], Field(min_length=1, fail_fast=True)] | str | None = Field(
        None, description="The pages to parse, counted from 0: a list, or text such as `0,2-4`. Default: all."
    )
    include_blocks: StrictBool | None = Field(True, description="Return each page's blocks with their boxes.")
    include_image_base64: StrictBool | None = Field(None, description="Return each image's content as a data URL.")
    image_limit: _Count | None = Field(None, description="The maximum number of images to return.")
    image_min_size: _Count | None = Field(None, description="Leave out images that are narrower or lower than this.")
    table_format: TableFormat | None = Field(None, description="Move tables to `tables`, in this format.")
    extract_header: StrictBool | None = Field(None, description="Move each page's header from `markdown` to `header`.")
    extract_footer: StrictBool | None = Field(None, description="Move each page's footer from `markdown` to `footer`.")
    id: str | None = Field(None, description="Has no effect.")
    bbox_annotation_format: None = None
    document_annotation_format: None = None
    document_annotation_prompt: None = None
    confidence_scores_granularity: None = None

    @property
    def page_numbers(self) -> PageSet | None:
        """The selected pages, counted from 1. Raises a 422 `Problem`."""
        if self.pages is None:
            return None
        if isinstance(self.pages, list):
            return PageSet.of(index + 1 for index in self.pages)
        return PageSet.joining(_parse_span(span) for span in self.pages.split(","))


def parse_request(body: Any) -> OcrRequest:
    """Validate a request. Raises `RequestRejected` or a 422 `Problem`, which name the field."""
    for name in UNSUPPORTED:
        if isinstance(body, dict) and body.get(name) is not None:
            detail = f"The option {name} is not supported, because LlamaParse has no counterpart. Remove it."
            raise Problem(422, "unsupported_option", detail, members={"param": name})
    request = validate_object(OcrRequest, body)
    document = request.document
    sources = {"document_url": document.document_url, "image_url": document.image_url, "file": document.file_id}
    given = [kind for kind, source in sources.items() if source is not None]
    if len(given) != 1 or document.type not in (None, *given):
        raise invalid(
            "document", "The document needs exactly one of document_url, image_url and file_id, as its type says."
        )
    return request


def invalid(field: str, detail: str) -> Problem:
    return Problem(422, "order_refused", detail, members={"param": field})


def _parse_span(text: str) -> tuple[int, int]:
    match = _SPAN.fullmatch(text)
    if match is None or int(match[1]) > int(match[2] or match[1]):
        raise invalid("pages", f"Invalid pages {text[:80]!r}. Use pages and ascending ranges from 0, such as '0,2-4'.")
    return int(match[1]) + 1, int(match[2] or match[1]) + 1
