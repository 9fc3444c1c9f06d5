"""A job's files, authorized as in the API but authenticated by the session."""

from collections.abc import Generator
from pathlib import PurePosixPath
from uuid import UUID

import falcon
import falcon.asgi

from domain.errors import DocumentRefused, NotFound
from domain.result.artifacts import BINARY
from gateway.dashboard.frame import Page
from gateway.dashboard.job.renderer import Renderer
from gateway.dashboard.job.viewer import FORMATS
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.results.artifact_stream import name_attachment, send_attachment
from gateway.v1.results.resource import Result
from models.admin.tokens import Bearer, TokenScope
from models.storage.store import CHUNK_BYTES
from models.tables import Document, Job
from parsegate_local.file_types.file_kind import HEAD_BYTES, preview_kind


class JobOriginal(Page):
    """``GET /dashboard/jobs/{job_id}/original``: always an opaque attachment, since it may be HTML or SVG."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        document = await run_in(self._pool, _stored_document, job_id, bearer_of(req))
        chunks = self._read(document)
        await send_attachment(resp, self._dependencies, chunks, document.filename, BINARY, document.raw_bytes)

    def _read(self, document: Document) -> Generator[bytes]:
        with self._store.open_lazily(document.raw_path) as content:
            while chunk := content.read(CHUNK_BYTES):
                yield chunk


class JobResult(Result):
    """``GET /dashboard/jobs/{job_id}/result``, as an attachment.

    Its links have no ``download`` attribute, with which a browser would also save the login page as the result.
    """

    def _label(self, resp: falcon.asgi.Response, job: Job, format_name: str) -> None:
        super()._label(resp, job, format_name)
        _, suffix = FORMATS[format_name]
        name_attachment(resp, PurePosixPath(job.document.filename).stem + suffix)


class JobPreview(Page):
    """``GET /dashboard/jobs/{job_id}/pages/{number}``: a page of the original as a JPEG."""

    def __init__(self, dependencies: Dependencies, renderer: Renderer) -> None:
        super().__init__(dependencies)
        self._renderer = renderer

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID, number: int) -> None:
        bearer = bearer_of(req)
        document = await run_in(self._pool, _stored_document, job_id, bearer)
        etag = f"{document.raw_sha256}-{number}"
        if etag in (req.if_none_match or ()):
            resp.status = falcon.HTTP_304
        else:
            resp.data = await self._renderer.run("previews", bearer.tenant, lambda: self._draw(document, number))
            resp.content_type = "image/jpeg"
        resp.etag = etag
        resp.set_header("Cache-Control", "private, no-cache")  # every use is authorized again

    def _draw(self, document: Document, number: int) -> bytes:
        with self._store.open(document.raw_path) as content:
            if preview_kind(content.read(HEAD_BYTES)) is None:
                raise Problem(404, "no_preview", "Only PDFs and images are previewed.")
            try:
                return self._dependencies.renderers.draw_page(content, number)
            except DocumentRefused:
                raise Problem(404, "no_preview", f"Page {number} of this file cannot be previewed.") from None


def _stored_document(job_id: UUID, bearer: Bearer) -> Document:
    job = visible_job(job_id, bearer)
    if job.replaced_by is not None:
        raise NotFound("A corrected submission has replaced the job's file.")
    document: Document = job.document
    if document.raw_sha256 is None:
        raise NotFound("The job's file has not been stored.")
    return document
