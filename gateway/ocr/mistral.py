"""``POST /v1/ocr``."""

from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from typing import Final
from uuid import UUID

import falcon.asgi

from domain.errors import RequestRejected
from domain.job.document_extensions import has_document_extension
from domain.job.submission import safe_filename
from domain.wire.charsets import stated_charset
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import in_chunks, media_type
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.llamacloud.links import LinkSigner
from gateway.llamacloud.views import parse_id
from gateway.ocr.calls import ERRORS, HEADERS, OPTIONAL_HEADERS, Calls
from gateway.ocr.file_types import without_open_webui_id
from gateway.ocr.inline import DATA_URL, MAX_REST_BYTES, InlineFileSplitter
from gateway.ocr.jobs import Submitted, Work
from gateway.ocr.model_names import MODEL_PARAMETERS, choose_model
from gateway.ocr.pages import ocr_response
from gateway.ocr.request import OcrDocument, OcrRequest, invalid, parse_request
from gateway.ocr.responses import OcrResponse
from gateway.ocr.users import USER_HEADERS
from gateway.openapi.description import JSON, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.uploaded_files import UploadedFiles
from models.admin.tokens import TokenScope
from models.storage.files import get_file

MAX_ENCODING_GROWTH: Final = 3
"""Base64 adds a third, and escaping every slash can double that. The file limit applies to the decoded bytes."""


class Ocr(Resource):
    def __init__(self, dependencies: Dependencies, calls: Calls, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._calls = calls
        self._links = links
        self._files = UploadedFiles(dependencies)

    @requires(TokenScope.SUBMIT)
    @operation(
        "ocr",
        {200: ResponseSpec({JSON: OcrResponse}, HEADERS, OPTIONAL_HEADERS)},
        errors=(*ERRORS, 415),
        parameters=[*MODEL_PARAMETERS, *USER_HEADERS],
        body={JSON: OcrRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Parse a document and wait for it, in Mistral's format (billable).

        A repeated request joins the running job or gets its result. A disconnect does not cancel the job. If the
        budget is exhausted, the response is 402, and the document is not parsed later.
        """
        if media_type(req) != JSON:
            raise Problem(415, "unsupported_media_type", "Send a JSON body, with Content-Type: application/json.")
        splitter = InlineFileSplitter()
        async with self._calls.permit(req):
            async with self._calls.uploads.receive_stream(req, self._inline_file(req, splitter)) as inline:
                request, work = await run_in(self._pool, _read_request, req, splitter)
                if splitter.has_file:
                    submitted = await self._submit_inline(req, request.document, work, inline)
                else:
                    submitted = await self._submit_reference(req, request.document, work)
            await self._calls.respond(req, resp, submitted, partial(ocr_response, request))

    async def _inline_file(self, req: falcon.asgi.Request, splitter: InlineFileSplitter) -> AsyncIterator[bytes]:
        max_bytes = self._settings.max_file_bytes * MAX_ENCODING_GROWTH + MAX_REST_BYTES
        async for chunk in in_chunks(self._calls.body(req, max_bytes)):
            yield await run_in(self._pool, splitter.feed, chunk)

    async def _submit_inline(
        self, req: falcon.asgi.Request, document: OcrDocument, work: Work, upload: Upload | None
    ) -> Submitted:
        data_url = DATA_URL.match(document.url or "")
        if data_url is None:
            raise invalid("document", "A data URL is allowed only as document_url or image_url.")
        if upload is None:
            raise RequestRejected("The file is empty.", reason="file_empty")
        upload.content = replace(upload.content, charset=stated_charset(data_url[0].removesuffix(",")))
        return await self._submit_file(req, work, upload, document.document_name, data_url[1].strip().lower())

    async def _submit_reference(self, req: falcon.asgi.Request, document: OcrDocument, work: Work) -> Submitted:
        if document.url is None:
            return await self._submit_uploaded(req, work, parse_id(document.file_id or ""))
        if not document.url.lower().startswith(("http://", "https://")):
            raise invalid("document", "The URL must start with http:// or https://, or be a base64 data URL.")
        file_id = self._links.own_file(req, document.url, self._host_clock())
        if file_id is not None:
            return await self._submit_uploaded(req, work, file_id)
        # A name without an extension would hide the one in the URL.
        name = safe_filename(document.document_name or "")
        filename = name if has_document_extension(name) else None
        return await self._calls.jobs.submit(req, replace(work, url=document.url, filename=filename))

    async def _submit_uploaded(self, req: falcon.asgi.Request, work: Work, file_id: UUID | None) -> Submitted:
        file = await run_in(self._pool, get_file, file_id, bearer_of(req).tenant_reach)
        is_open_webui = (header_text(req, "User-Agent") or "").startswith("OpenWebUI")
        name = without_open_webui_id(file.name) if is_open_webui else file.name
        async with self._files.staged(file) as upload:
            return await self._submit_file(req, work, upload, name, "")

    async def _submit_file(
        self, req: falcon.asgi.Request, work: Work, upload: Upload, name: str | None, declared_type: str
    ) -> Submitted:
        file = await self._calls.file_types.identify(upload, name, declared_type, bearer_of(req).tenant)
        return await self._calls.jobs.submit(req, replace(work, upload=upload, filename=file.name))


def _read_request(req: falcon.asgi.Request, splitter: InlineFileSplitter) -> tuple[OcrRequest, Work]:
    request = parse_request(splitter.parse_rest())
    return request, Work(model=choose_model(req, request.model), pages=request.page_numbers)
