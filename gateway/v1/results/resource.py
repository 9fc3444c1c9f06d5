"""``GET /v1/documents/{job_id}/result``: a parsed document as Markdown, text, pages, items, metadata or forms."""

import json
import re
from collections.abc import Iterator, Mapping
from functools import partial
from hashlib import sha256
from typing import Any, Final, Literal
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.job.coverage import has_readable_result
from domain.job.failure_advice import with_advice
from domain.job.local_kinds import has_local_kind
from domain.job.states import FINAL, Provenance
from domain.result.completeness import Completeness
from domain.result.stored import pages_of
from domain.spelling import canonical_name
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.ranges import parse_range
from gateway.http.responses import (
    DocumentId,
    FailedPages,
    JobId,
    Omittable,
    ResponseModel,
    ResultProvenance,
    Truncated,
    Warnings,
)
from gateway.http.result_bodies import Body, build_body, is_large, markdown_body
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, Download, Parameter, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.results.completeness import HEADERS, completeness_headers
from gateway.v1.results.parts import ResultParts, open_parts
from gateway.v1.results.provenance import SIMULATED_HEADER, provenance_headers
from models.admin.tokens import Bearer, TokenScope
from models.jobs.redo import job_with_result
from models.storage.completeness import completeness_of
from models.storage.results import read_markdown, read_pages
from models.storage.store import Store
from models.tables import Job

MEDIA_TYPES: Final[Mapping[str, str]] = {
    "markdown": "text/markdown; charset=utf-8",
    "text": "text/plain; charset=utf-8",
    "json": JSON,
    "items": JSON,
    "metadata": JSON,
    "forms": JSON,
}
_FORMAT_HELP: Final = (
    "`markdown` (the default) or `text`: the whole document. `json`: Markdown, text, header and footer per page. "
    "`items`: headings, tables with rows, boxes and page sizes. `metadata`: confidence, printed page numbers and "
    "speaker notes. `forms`: form fields, if they were requested."
)
_MISSING_PART_HINTS: Final[Mapping[str, str]] = {
    "items": "Submit the file as a new document, on a tier above fast.",
    "metadata": "The provider returned none.",
    "forms": 'Submit the file as a new document, with processing_options.forms set to "enrich".',
}
_DIGEST_DIGITS: Final = 16
"""Enough to tell the few bodies of one document apart."""
_JSON_OBJECT_START: Final = re.compile(rb'\s*\{\s*"')
_RESULT_HEADERS: Final[Mapping[str, str]] = {
    "ETag": "Identifies this result in this format.",
    "Parsegate-Provenance": "Where the result came from.",
}
_OPTIONAL_HEADERS: Final[Mapping[str, str]] = {**HEADERS, **SIMULATED_HEADER}
_RANGE_HEADERS: Final[Mapping[str, str]] = {
    **_RESULT_HEADERS,
    "Accept-Ranges": "`bytes`: range requests are supported.",
}
_REQUEST_HEADERS: Final = (
    Parameter("If-None-Match", str, "The `ETag` of a cached copy. Returns 304 if it is still current.", "header"),
    Parameter("Range", str, "A single byte range. Any other value is ignored.", "header"),
    Parameter("If-Range", str, "Apply `Range` only if the result still has this `ETag`.", "header"),
)


class PageResponse(ResponseModel):
    """A page of a result. A failed page keeps its position. `header` and `footer` appear if the provider found them."""

    page_number: int = Field(description="The page's number in the document, starting at 1.")
    markdown: str = Field(description="The page as Markdown.")
    text: str = Field(description="The page as plain text.")
    success: bool = Field(description="False if the page could not be parsed.")
    error: str | None = Field(description="Why the page could not be parsed.")
    provenance: Provenance = Field(
        description="The page's source: the provider (`real`), `cached`, routing (`local`), or the local parser in "
        "local mode, as a fallback, or for encoded text, a non-document or a long sheet (`mock`)."
    )
    reason: str | None = Field(
        description="With `routing=auto`, a stable code that says why the page was parsed there, such as `table`. "
        "With or without routing, it is `encoded_text` for a file that LlamaParse does not read, `non_document` "
        "for one that `documents_only` kept local, and `long_sheet` for a spreadsheet that LlamaParse would cut."
    )
    warnings: Omittable[list[str]] = Field(
        default=None,
        description="Why this page of a PDF or an image may be wrong. Empty if the local parser verified it without "
        "a doubt. Absent if nothing is known, as for the provider's pages.",
    )
    header: Omittable[str] = Field(default=None, description="The page's running header.")
    footer: Omittable[str] = Field(default=None, description="The page's running footer.")


class ResultResponse(ResponseModel):
    """A result, page by page."""

    job_id: JobId
    document_id: DocumentId
    provenance: ResultProvenance
    pages: list[PageResponse]
    truncated: Truncated
    failed_pages: FailedPages
    warnings: Warnings


class ResultPart(ResponseModel):
    """A result's items, metadata or forms. `pages` and any further fields have the provider's shape."""

    job_id: JobId
    document_id: DocumentId
    provenance: ResultProvenance
    pages: list[dict[str, Any]]
    document: dict[str, Any] | None = None
    truncated: Truncated
    failed_pages: FailedPages
    warnings: Warnings


_CONTENT: Final[Mapping[str, object]] = {
    media: ResultResponse | ResultPart if media == JSON else Download for media in MEDIA_TYPES.values()
}


class Result(Resource):
    @requires(TokenScope.READ)
    @operation(
        "getResult",
        {
            200: ResponseSpec(_CONTENT, _RANGE_HEADERS, _OPTIONAL_HEADERS),
            206: ResponseSpec(
                dict.fromkeys(MEDIA_TYPES.values()),
                {**_RANGE_HEADERS, "Content-Range": "The byte range returned and the total size."},
                HEADERS,
            ),
            304: ResponseSpec(headers=_RESULT_HEADERS, optional_headers=_OPTIONAL_HEADERS),
        },
        errors=(404, 409, 410, 416, 422),
        parameters=[
            Parameter("format", Literal[tuple(MEDIA_TYPES)], _FORMAT_HELP),
            *_REQUEST_HEADERS,
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Get a job's result.

        The `Parsegate-Provenance` header says where the result came from. An incomplete result has a
        `Parsegate-Warnings` header in every format.

        Raises:
            NotFound: there is no such job, or its result is not kept any more.
            Problem: 404 no such part, 409 not finished, 416 no such bytes, 422 no result or unknown format.
        """
        format_name = canonical_name(req.get_param("format", default="markdown"), MEDIA_TYPES)
        if format_name not in MEDIA_TYPES:
            raise Problem(422, "unknown_format", f"Invalid format. Use one of {', '.join(MEDIA_TYPES)}.")
        job = await run_in(self._pool, get_completed_job, job_id, bearer_of(req))
        completeness = await run_in(self._pool, completeness_of, job)
        version = _version(job, format_name, completeness)
        etag = _cached_etag(req, version)
        if etag is not None:
            resp.status = falcon.HTTP_304
        else:
            body = await self._body(req, job, format_name, completeness)
            etag = _etag(job, format_name, version, await body.checksum())
            await _send(req, resp, body, etag)
            self._label(resp, job, format_name)
        resp.etag = etag
        resp.set_headers(completeness_headers(completeness))
        resp.set_headers(provenance_headers(job))
        # Caches may store the result but must revalidate it with the ETag.
        resp.set_header("Cache-Control", "private, no-cache")

    def _label(self, resp: falcon.asgi.Response, job: Job, format_name: str) -> None:
        resp.content_type = MEDIA_TYPES[format_name]

    async def _body(self, req: falcon.asgi.Request, job: Job, format_name: str, completeness: Completeness) -> Body:
        if _is_stored_file(job, format_name):
            return await markdown_body(self._dependencies, job)
        pieces = partial(_pieces, job, format_name, completeness)
        return await build_body(self._dependencies, req, job, pieces, in_child=await run_in(self._pool, is_large, job))


async def _send(req: falcon.asgi.Request, resp: falcon.asgi.Response, body: Body, etag: str) -> None:
    """Send the body, or the requested byte range unless `If-Range` names another version."""
    resp.set_header("Accept-Ranges", "bytes")
    condition = header_text(req, "If-Range")
    is_current = condition is None or condition == f'"{etag}"'
    try:
        byte_range = parse_range(header_text(req, "Range"), body.size) if is_current else None
    except Problem:
        await body.close()
        raise
    if byte_range is not None:
        first, last = byte_range
        resp.status = falcon.HTTP_206
        resp.set_header("Content-Range", f"bytes {first}-{last}/{body.size}")
    await body.send(resp, byte_range)


def get_completed_job(job_id: UUID, bearer: Bearer) -> Job:
    """Return the job that holds the result for `job_id`, if the token may see it.

    The result is partial if the job is split and unfinished, or ended after it had paid for some pages.

    Raises:
        NotFound: there is no such job.
        Problem: 409 not finished, 410 deleted, 422 ended without a result.
    """
    job = job_with_result(visible_job(job_id, bearer))
    _check_finished(job)
    return job


def _pieces(job: Job, format_name: str, completeness: Completeness, store: Store) -> Iterator[bytes]:
    """Render a completed job's result in one of the `MEDIA_TYPES` formats.

    Raises:
        Problem: 404, the result has no such part.
        ResultLost: the stored result is missing or damaged.
        StoreUnavailable: the store cannot be read.
    """
    job_fields = {
        "job_id": str(job.job_id),
        "document_id": str(job.document.given_id),
        "provenance": job.provenance,
        **completeness,
    }
    if format_name == "markdown":
        yield read_markdown(store, job)
    elif format_name == "text":
        yield pages_of(read_pages(store, job)).text.encode()
    else:
        with open_parts(store, job) as parts:
            if format_name == "json":
                yield _render_pages(parts, job_fields)
            else:
                yield _render_part(parts, format_name, job_fields)


def _render_pages(parts: ResultParts, job_fields: Mapping[str, Any]) -> bytes:
    stored = parts.pages
    failed = [page["page_number"] for page in stored["pages"] if not page["success"]]
    markdown = None if parts.archive is None else parts.archive.load_part("markdown")
    provided = {page["page_number"]: page for page in (markdown or {}).get("pages") or ()}
    stored.pop("reasons", None)
    for page in stored["pages"]:
        page.setdefault("provenance", stored.get("provenance", parts.job.provenance))
        page.setdefault("reason", parts.job.unrouted_reason)
        original = provided.get(page["page_number"], {})
        for name in ("header", "footer"):
            page.pop(name, None)  # This format has them exactly as the provider sent them.
            if original.get(name) is not None:
                page[name] = original[name]
    body = json.dumps({**job_fields, **stored, "failed_pages": failed}, ensure_ascii=False)
    return body.encode("utf-8", "backslashreplace")  # a lone surrogate from the provider becomes its JSON escape


def _render_part(parts: ResultParts, name: str, job_fields: Mapping[str, Any]) -> bytes:
    """Append the job's fields to the provider's JSON without decoding it, which would take ten times the memory."""
    encoded = parts.read_json(name) or b""
    if name == "forms" and has_local_kind(parts.job):
        encoded = b'{"pages": []}'  # An ignored option gets a warning, and must not fail a folder of forms.
    if not _JSON_OBJECT_START.match(encoded):
        raise Problem(404, "not_in_result", f"This result has no {name}. {_MISSING_PART_HINTS[name]}")
    return b"".join([memoryview(encoded)[: encoded.rindex(b"}")], b",", json.dumps(job_fields).encode()[1:]])


def _is_stored_file(job: Job, format_name: str) -> bool:
    """Whether the body is the file whose checksum is the job's `parsed_sha256`."""
    return format_name == "markdown" and job.parts is None


def _version(job: Job, format_name: str, completeness: Completeness) -> str:
    """Identify the committed result in one format, without reading it."""
    if _is_stored_file(job, format_name):
        return str(job.parsed_sha256)
    # Without changing the Markdown, a refetch can change the archive and the warnings, and a retry the pages.
    details = json.dumps([str(job.job_id), job.parsed_sha256, job.archive_bytes, completeness])
    return f"{format_name}-{sha256(details.encode()).hexdigest()[:_DIGEST_DIGITS]}"


def _etag(job: Job, format_name: str, version: str, checksum: str) -> str:
    """Return the strong ETag of a body with this checksum (RFC 9110, 8.8.3).

    The version alone is not enough, because a retry or a redo replaces the files before it is committed.
    """
    if _is_stored_file(job, format_name):
        return checksum
    return f"{version}.{checksum[:_DIGEST_DIGITS]}"


def _cached_etag(req: falcon.asgi.Request, version: str) -> str | None:
    """Return the ETag in `If-None-Match` that is of this version, if there is one."""
    for tag in req.if_none_match or ():
        if tag == "*":
            return version
        if tag.partition(".")[0] == version:
            return str(tag)
    return None


def _check_finished(job: Job) -> None:
    if has_readable_result(job):
        return
    if job.state not in FINAL:
        raise Problem(
            409,
            "not_finished",
            f"The job has not finished (state: {job.state}). Try again later.",
            members={"state": job.state},
        )
    detail = f" {with_advice(job.message, job.reason)}" if job.message else ""
    members = {"state": job.state, "reason": job.reason}
    raise Problem(422, "no_result", f"The job has no result (state: {job.state}).{detail}", members=members)
