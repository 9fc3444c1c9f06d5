"""``PUT /process``: Open WebUI's external document loader."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final
from urllib.parse import unquote

import falcon.asgi
from pydantic import Field

from domain.errors import RequestRejected
from domain.wire.charsets import stated_charset
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import media_type
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.responses import JobId, ResponseModel, ResultProvenance
from gateway.ocr.calls import ERRORS, HEADERS, OPTIONAL_HEADERS, Calls
from gateway.ocr.file_types import without_open_webui_id
from gateway.ocr.images import relink
from gateway.ocr.jobs import Work
from gateway.ocr.model_names import MODEL_PARAMETERS, Model, choose_model
from gateway.ocr.result import OcrResult, encode, paragraphs
from gateway.ocr.users import USER_HEADERS
from gateway.openapi.description import JSON, Parameter, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.submission import FILE
from models.admin.tokens import TokenScope
from parsegate_local.file_types.file_kind import MAX_TEXT_BYTES, text_too_large_error

FILENAME: Final = Parameter("X-Filename", str, "The file's name, percent-encoded.", "header")


class LoadedPageMetadata(ResponseModel):
    """Where a page's text is from. Every value is a scalar, as vector stores require."""

    page: int = Field(description="The page's position in the document, from 0. Open WebUI's citations show it.")
    page_label: str = Field(description="The page's number, from 1.")
    parsegate_job_id: JobId
    parsegate_provenance: ResultProvenance
    parsegate_simulated: bool = Field(description="True if the simulator made this page, not LlamaParse.")


class LoadedPage(ResponseModel):
    """A page as Markdown. Plain text and source code are not escaped."""

    page_content: str
    metadata: LoadedPageMetadata


class Process(Resource):
    def __init__(self, dependencies: Dependencies, calls: Calls) -> None:
        super().__init__(dependencies)
        self._calls = calls

    @requires(TokenScope.SUBMIT)
    @operation(
        "process",
        {200: ResponseSpec({JSON: list[LoadedPage]}, HEADERS, OPTIONAL_HEADERS)},
        errors=ERRORS,
        parameters=[FILENAME, *MODEL_PARAMETERS, *USER_HEADERS],
        body={"application/octet-stream": FILE},
    )
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Parse a document and wait for it, for Open WebUI (billable).

        The body is the file, of any media type. Text files go to the local parser and cost nothing. Repeats,
        disconnects and budgets are handled as in `POST /v1/ocr`. An error's `message` is for the person in the chat.
        """
        calls = self._calls
        model = choose_model(req)
        name = without_open_webui_id(unquote(header_text(req, FILENAME.name) or ""))
        charset = stated_charset(header_text(req, "Content-Type"))
        async with calls.permit(req):
            body = calls.body(req, self._settings.max_file_bytes)
            async with calls.uploads.receive_stream(req, body, charset) as upload:
                if upload is None:
                    raise RequestRejected("The file is empty.", reason="file_empty")
                file = await calls.file_types.identify(upload, name, media_type(req), bearer_of(req).tenant)
                if file.is_text and upload.content.size > MAX_TEXT_BYTES:
                    too_large = text_too_large_error(upload.content.size)
                    raise Problem(422, too_large.reason, str(too_large))
                work = Work(model=model, upload=upload, filename=file.name)
                if file.is_text and model != Model.LOCAL:
                    work = replace(work, model=Model.LOCAL, is_model_automatic=True)
                submitted = await calls.jobs.submit(req, work)
            await calls.respond(req, resp, submitted, partial(_pieces, is_plain_text=file.kind == "text"))


def _pieces(result: OcrResult, *, is_plain_text: bool) -> Iterator[bytes]:
    yield b"["
    for position, page in enumerate(result.pages(with_layout=False)):
        without_images = dict.fromkeys(image.name for image in page.images)
        markdown = paragraphs(page.added_header, page.markdown, page.added_footer)
        content = page.text if is_plain_text else relink(markdown, without_images)
        metadata = LoadedPageMetadata(
            page=page.number - 1,
            page_label=str(page.number),
            parsegate_job_id=result.job.job_id,
            parsegate_provenance=page.provenance,
            parsegate_simulated=page.is_simulated,
        )
        if position:
            yield b","
        yield encode(LoadedPage(page_content=paragraphs(content, *page.notices), metadata=metadata).to_json())
    yield b"]"
