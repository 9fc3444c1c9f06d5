"""``GET /v1/documents/{job_id}/result``: a parsed document as Markdown, text, pages, items, metadata or forms."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final, Literal, NotRequired
from uuid import UUID

import falcon.asgi
from typing_extensions import TypedDict

from domain.job.completeness import Completeness
from domain.job.results import pages_of
from domain.job.states import FINAL, JobState, Provenance
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.ranges import asked_range
from gateway.http.serializers import Id
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, Answer, Operation, Parameter
from gateway.v1.results.completeness import HEADERS, completeness_headers
from gateway.v1.results.parts import ResultParts, open_parts
from models.admin.tokens import Bearer, Scope
from models.jobs.redo import with_result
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
"""By format."""
_FORMATS: Final = (
    "`markdown` (the default) or `text`: the whole document. `json`: Markdown, text, header and footer per page. "
    "`items`: headings, tables with rows, boxes and page sizes. `metadata`: confidence, printed page numbers and "
    "speaker notes. `forms`: form fields, if they were requested."
)
_HOW_TO_GET: Final[Mapping[str, str]] = {
    "items": "Submit the document on a tier above fast.",
    "metadata": "The provider returned none.",
    "forms": 'Submit the document with processing_options.forms set to "enrich".',
}
_OBJECT: Final = re.compile(rb'\s*\{\s*"')
_ABOUT: Final[Mapping[str, str]] = {
    "ETag": "Identifies this result in this format.",
    "Parsegate-Provenance": "Where the result came from.",
}
_RANGES: Final[Mapping[str, str]] = {**_ABOUT, "Accept-Ranges": "`bytes`: range requests are supported."}
_HEADERS: Final = (
    Parameter("If-None-Match", str, "The `ETag` of a cached copy. Returns 304 if it is still current.", "header"),
    Parameter("Range", str, "A single byte range. Any other value is ignored.", "header"),
    Parameter("If-Range", str, "Apply `Range` only if the result still has this `ETag`.", "header"),
)


class PageSaid(TypedDict):
    """A page of a result. A failed page keeps its position. `header` and `footer` appear if the provider found them."""

    page_number: int
    markdown: str
    text: str
    success: bool
    error: str | None
    header: NotRequired[str]
    footer: NotRequired[str]


class ResultSaid(Completeness):
    """A result, page by page."""

    job_id: Id
    document_id: Id
    provenance: Provenance
    pages: list[PageSaid]


class ResultPart(Completeness):
    """A result's items, metadata or forms. `pages` and any further fields have the provider's shape."""

    job_id: Id
    document_id: Id
    provenance: Provenance
    pages: list[dict[str, Any]]
    document: NotRequired[dict[str, Any] | None]


_CONTENT: Final[Mapping[str, object]] = {
    media: ResultSaid | ResultPart if media == JSON else str for media in MEDIA_TYPES.values()
}


class Result:
    """A finished job's result."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ}
    operations: Mapping[str, Operation] = {
        "GET": Operation(
            "getResult",
            {
                200: Answer(_CONTENT, _RANGES, HEADERS),
                206: Answer(
                    dict.fromkeys(MEDIA_TYPES.values()),
                    {**_RANGES, "Content-Range": "The byte range returned and the total size."},
                    HEADERS,
                ),
                304: Answer(headers=_ABOUT, optional_headers=HEADERS),
            },
            fails=(404, 409, 410, 416, 422),
            parameters=[
                Parameter("format", Literal[tuple(MEDIA_TYPES)], _FORMATS),
                *_HEADERS,
            ],
        )
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool = dependencies.pool
        self._store = dependencies.store

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Get a job's result.

        The `Parsegate-Provenance` header says where the result came from. An incomplete result has a
        `Parsegate-Warnings` header in every format.

        Raises:
            NotFound: there is no such job, or its result is not kept any more.
            Problem: 404 no such part, 409 not finished, 416 no such bytes, 422 no result or unknown format.
        """
        wanted = req.get_param("format", default="markdown")
        if wanted not in MEDIA_TYPES:
            raise Problem(422, "unknown_format", f"Invalid format. Use one of {', '.join(MEDIA_TYPES)}.")
        job = await run_in(self._pool, completed_job, job_id, bearer_of(req))
        completeness = await run_in(self._pool, completeness_of, job)
        etag = _etag(job, wanted, completeness)
        if any(tag in ("*", etag) for tag in req.if_none_match or ()):
            resp.status = falcon.HTTP_304
        else:
            content = await run_in(self._pool, render, job, wanted, self._store)
            _send(req, resp, content, etag)
            resp.content_type = MEDIA_TYPES[wanted]
        resp.etag = etag
        resp.set_headers(completeness_headers(completeness))
        resp.set_header("Parsegate-Provenance", str(job.provenance))
        # Whoever keeps it asks first whether it is still the same, which costs an ETag.
        resp.set_header("Cache-Control", "private, no-cache")


def _send(req: falcon.asgi.Request, resp: falcon.asgi.Response, content: bytes, etag: str) -> None:
    """The content, or the range of it that was asked for, unless that was asked of an older one (`If-Range`)."""
    resp.set_header("Accept-Ranges", "bytes")
    condition = header_text(req, "If-Range")
    is_current = condition is None or condition == f'"{etag}"'
    part = asked_range(header_text(req, "Range"), len(content)) if is_current else None
    if part is None:
        resp.data = content
        return
    first, last = part
    resp.status = falcon.HTTP_206
    resp.set_header("Content-Range", f"bytes {first}-{last}/{len(content)}")
    resp.data = content[first : last + 1]


def completed_job(job_id: UUID, bearer: Bearer) -> Job:
    """The job whose result answers for `job_id`, if the token may see it.

    Raises:
        NotFound: there is no such job.
        Problem: 409 not finished, 410 deleted, 422 ended without a result.
    """
    job = with_result(visible_job(job_id, bearer))
    _check_finished(job)
    return job


def render(job: Job, wanted: str, store: Store) -> bytes:
    """A completed job's result in one of `MEDIA_TYPES`.

    Raises:
        Problem: 404, the result has no such part.
        ResultLost: the store has it no more, or damaged.
        StoreUnavailable: it can't be read now.
    """
    if wanted == "markdown":
        return read_markdown(store, job)
    if wanted == "text":
        return pages_of(read_pages(store, job)).text.encode()
    about = {
        "job_id": str(job.job_id),
        "document_id": str(job.document_id),
        "provenance": job.provenance,
        **completeness_of(job),
    }
    with open_parts(store, job) as parts:
        return _pages(parts, about) if wanted == "json" else _part(parts, wanted, about)


def _pages(parts: ResultParts, about: Mapping[str, Any]) -> bytes:
    stored = parts.pages
    failed = [page["page_number"] for page in stored["pages"] if not page["success"]]
    markdown = None if parts.archive is None else parts.archive.load_part("markdown")
    provided = {page["page_number"]: page for page in (markdown or {}).get("pages") or ()}
    for page in stored["pages"]:
        original = provided.get(page["page_number"], {})
        page.update({name: original[name] for name in ("header", "footer") if original.get(name) is not None})
    body = json.dumps({**about, **stored, "failed_pages": failed}, ensure_ascii=False)
    return body.encode("utf-8", "backslashreplace")  # a lone surrogate from the provider becomes its JSON escape


def _part(parts: ResultParts, name: str, about: Mapping[str, Any]) -> bytes:
    """The provider's object with the job's own fields added. As Python objects, items take ten times their size."""
    encoded = parts.encoded(name) or b""
    if not _OBJECT.match(encoded):
        raise Problem(404, "not_in_result", f"This result has no {name}. {_HOW_TO_GET[name]}")
    return b"".join([memoryview(encoded)[: encoded.rindex(b"}")], b",", json.dumps(about).encode()[1:]])


def _etag(job: Job, wanted: str, completeness: Completeness) -> str:
    # One hash, several representations: a strong ETag tells them apart (RFC 9110, 8.8.3).
    etag = str(job.parsed_sha256) if wanted == "markdown" else f"{job.parsed_sha256}-{wanted}"
    if MEDIA_TYPES[wanted] != JSON or not (job.archive_bytes or completeness["warnings"]):
        return etag
    # Fetching a result again can change these and leave its Markdown as it was.
    return f"{etag}-{sha256(json.dumps([job.archive_bytes, completeness]).encode()).hexdigest()[:12]}"


def _check_finished(job: Job) -> None:
    if job.state == JobState.COMPLETED:
        return
    if job.state not in FINAL:
        raise Problem(
            409,
            "not_finished",
            f"The job has not finished (state: {job.state}). Try again later.",
            members={"state": job.state},
        )
    why = f" {job.message}" if job.message else ""
    members = {"state": job.state, "reason": job.reason}
    raise Problem(422, "no_result", f"The job has no result (state: {job.state}).{why}", members=members)
