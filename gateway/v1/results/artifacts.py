"""``/v1/documents/{job_id}/artifacts``: the files of a result, such as images, the spreadsheet and the output PDF."""

import json
from typing import Any, Self
from uuid import UUID

import falcon.asgi

from domain.result.artifacts import Artifact
from gateway.http.auth import bearer_of
from gateway.http.responses import (
    FailedPages,
    JobId,
    ResponseModel,
    Truncated,
    Warnings,
)
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.openapi.description import Download, Parameter, ResponseSpec, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.results.artifact_stream import SAFE_MEDIA_TYPES, safe_media_type, send_artifact
from gateway.v1.results.resource import get_completed_job
from models.admin.tokens import Bearer, TokenScope
from models.storage.completeness import completeness_of
from models.storage.result_archive import open_archive


class ArtifactEntry(ResponseModel):
    """A file of a result.

    `kind` is `image`, or the provider's key for the file, such as `xlsx`, `outputPDF` or `raw_words`. `attributes` is
    the provider's description, such as an image's `category` and `bbox`. If the file could not be downloaded from the
    provider, `error` says why, and `size_bytes` and `sha256` are null.
    """

    name: str
    kind: str
    content_type: str
    size_bytes: int | None
    sha256: str | None
    url: str
    attributes: dict[str, Any]
    error: str | None

    @classmethod
    def from_artifact(cls, job_id: UUID, artifact: Artifact) -> Self:
        return cls(
            name=artifact.name,
            kind=artifact.kind,
            content_type=safe_media_type(artifact),
            size_bytes=artifact.size,
            sha256=artifact.sha256,
            url=url("/v1/documents", job_id, "artifacts", artifact.name),
            attributes=dict(artifact.attributes),
            error=artifact.error,
        )


class ArtifactList(ResponseModel):
    """The files of a result, with warnings if the result is incomplete."""

    job_id: JobId
    artifacts: list[ArtifactEntry]
    truncated: Truncated
    failed_pages: FailedPages
    warnings: Warnings


class Artifacts(Resource):
    """``GET /v1/documents/{job_id}/artifacts``."""

    @requires(TokenScope.READ)
    @operation("listArtifacts", {200: json_response(ArtifactList)}, errors=(404, 409, 410, 422))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """List a result's artifacts.

        Artifacts are images, screenshots, the spreadsheet, the output PDF and other files. Results from the local
        parser, and those stored by release 0.1, have none.

        Raises:
            NotFound: there is no such job, or its result is lost.
            Problem: 409 not finished, 410 deleted, 422 ended without a result.
        """
        resp.data = await run_in(self._pool, self._list, job_id, bearer_of(req))
        resp.content_type = falcon.MEDIA_JSON

    def _list(self, job_id: UUID, bearer: Bearer) -> bytes:
        job = get_completed_job(job_id, bearer)
        with open_archive(self._store, job) as archive:
            artifacts = () if archive is None else archive.artifacts.values()
            entries = [ArtifactEntry.from_artifact(job_id, artifact) for artifact in artifacts]
        response = ArtifactList(job_id=job.job_id, artifacts=entries, **completeness_of(job))
        return json.dumps(response.to_json()).encode()


class ArtifactContent(Resource):
    """``GET /v1/documents/{job_id}/artifacts/{name}``."""

    @requires(TokenScope.READ)
    @operation(
        "getArtifact",
        {
            200: ResponseSpec(
                dict.fromkeys(SAFE_MEDIA_TYPES, Download), {"Content-Disposition": "`attachment`, with the file name."}
            )
        },
        errors=(404, 409, 410, 422),
        parameters=[Parameter("name", str, "The artifact's `name`, as listed.", "path")],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID, name: str) -> None:
        """Download an artifact.

        The file is returned exactly as the provider produced it. If it could not be downloaded from the provider, the
        response is 404 and Parsegate tries the download again.

        Raises:
            NotFound: there is no such job or artifact, or it is lost.
            Problem: 409 not finished, 410 deleted, 422 ended without a result.
        """
        job = await run_in(self._pool, get_completed_job, job_id, bearer_of(req))
        await send_artifact(resp, self._dependencies, job, lambda artifact: artifact.name == name)
