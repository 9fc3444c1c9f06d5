"""``job/{job_id}/result/...``: a completed job's text, pages, images and files in v1's shapes."""

import json
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.job.states import JobState
from domain.reach import Reach
from domain.result.artifacts import IMAGE
from gateway.http.auth import bearer_of
from gateway.http.problems import Problem
from gateway.http.result_bodies import build_body, is_large
from gateway.http.threads import run_in
from gateway.llamacloud.expanded_jobs import get_tenant_job
from gateway.llamacloud.job_metadata import job_metadata
from gateway.llamacloud.reader.json_pages import json_pages
from gateway.llamacloud.views import STATUS, parse_id
from gateway.openapi.description import JSON, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.results.artifact_stream import SAFE_MEDIA_TYPES, send_artifact
from gateway.v1.results.resource import MEDIA_TYPES
from models.admin.tokens import TokenScope
from models.jobs.redo import job_with_result
from models.storage.reader_results import Content, ReaderSource, open_reader_result
from models.storage.store import Store
from models.tables import Job

TEXTS: Final[Mapping[str, Content]] = {"markdown": "md", "text": "text"}
"""The result types that are one text, and the page field that each is made of."""
FILES: Final[Mapping[str, str]] = {"xlsx": "xlsx", "pdf": "outputPDF"}
"""The result types that are files, and the kind of each one's artifact."""
KINDS: Final = (*TEXTS, "json", *FILES)

_DOWNLOAD: Final[Mapping[str, Any]] = dict.fromkeys(SAFE_MEDIA_TYPES)
_RESULT: Final = {**_DOWNLOAD, JSON: dict[str, Any]}


class ReaderResult(Resource):
    """``GET job/{job_id}/result/{kind}``."""

    is_raw = False

    @requires(TokenScope.READ)
    @operation("readerResult", {200: ResponseSpec(_RESULT)}, errors=(400, 404))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str, kind: str) -> None:
        """Get a result in the LlamaIndex reader's format.

        `markdown`, `text` and `json` return JSON with `job_metadata`. `xlsx` and `pdf` return the file.

        Raises:
            NotFound: 404, no such job or file.
            Problem: 400, the job is not completed; 404, another kind.
        """
        if kind not in KINDS:
            raise Problem(404, "not_found", f"Unknown result type {kind[:80]!r}. Use one of {', '.join(KINDS)}.")
        job = await run_in(self._pool, _get_completed_job, parse_id(job_id), bearer_of(req).tenant_reach)
        if kind in FILES:
            result_job = await run_in(self._pool, job_with_result, job)
            await send_artifact(resp, self._dependencies, result_job, lambda artifact: artifact.kind == FILES[kind])
            return
        source = await run_in(self._pool, ReaderSource.of, job)
        is_raw = self.is_raw and kind in TEXTS
        pieces = partial(_raw_pieces if is_raw else _json_pieces, source, kind)
        in_child = await run_in(self._pool, is_large, source.job)
        body = await build_body(self._dependencies, req, source.job, pieces, in_child=in_child)
        resp.content_type = MEDIA_TYPES[kind] if is_raw else JSON
        await body.send(resp)


class ReaderRawResult(ReaderResult):
    """``GET job/{job_id}/result/raw/{kind}``."""

    is_raw = True

    @requires(TokenScope.READ)
    @operation(
        "readerText", {200: ResponseSpec(_RESULT | {MEDIA_TYPES[kind]: str for kind in TEXTS})}, errors=(400, 404)
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str, kind: str) -> None:
        """Get a raw result.

        `markdown` and `text` return the content itself, without page separators. `json`, `xlsx` and `pdf` are the same
        as without `raw`.

        Raises:
            NotFound, Problem: as for `ReaderResult`.
        """
        await super().on_get(req, resp, job_id, kind)


class ReaderImage(Resource):
    """``GET job/{job_id}/result/image/{name}``."""

    @requires(TokenScope.READ)
    @operation("readerImage", {200: ResponseSpec(_DOWNLOAD)}, errors=(400, 404))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str, name: str) -> None:
        """Download an image or screenshot by its name in the `json` result.

        Raises:
            NotFound: 404, no such job or image.
            Problem: 400, the job is not completed.
        """
        job = await run_in(self._pool, _get_completed_job, parse_id(job_id), bearer_of(req).tenant_reach)
        result_job = await run_in(self._pool, job_with_result, job)
        await send_artifact(
            resp, self._dependencies, result_job, lambda image: (image.kind, image.name) == (IMAGE, name)
        )


def _json_pieces(source: ReaderSource, kind: str, store: Store) -> Iterator[bytes]:
    with open_reader_result(store, source) as result:
        content = {kind: result.separated(TEXTS[kind])} if kind in TEXTS else {"pages": json_pages(result)}
        metadata = job_metadata(result.job, result.archive, len(result.parsed_pages)) | result.completeness
    yield json.dumps({**content, "job_metadata": metadata}).encode()


def _raw_pieces(source: ReaderSource, kind: str, store: Store) -> Iterator[bytes]:
    with open_reader_result(store, source) as result:
        yield result.continuous(TEXTS[kind]).encode()


def _get_completed_job(job_id: UUID | None, reach: Reach) -> Job:
    job = get_tenant_job(job_id, reach)
    if job.state != JobState.COMPLETED:
        raise Problem(400, "no_result", f"The job has no result because its status is {STATUS[job.state]}.")
    return job
