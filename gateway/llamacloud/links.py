"""Signed, expiring download links that need no API token."""

import hmac
from collections.abc import AsyncIterator, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from hashlib import sha256
from typing import Annotated, Any, Final, Literal
from urllib.parse import parse_qsl, quote
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.errors import NotFound
from domain.reach import EVERYTHING
from domain.result.artifacts import Artifact
from domain.wire.signatures import HEX_SIGNATURE_PATTERN, derive_key
from gateway.dependencies import Dependencies
from gateway.http.problems import Problem
from gateway.http.result_bodies import build_body, is_large
from gateway.http.threads import run_in
from gateway.llamacloud.expansions import REBUILT_FILES, ResultLinks
from gateway.llamacloud.views import parse_id
from gateway.openapi.description import JSON, Parameter, ResponseSpec
from gateway.resource import Resource, operation
from gateway.v1.results.artifact_stream import SAFE_MEDIA_TYPES, send_artifact
from gateway.v1.results.parts import open_parts
from models.jobs.records import get_job
from models.jobs.redo import job_with_result
from models.storage.files import get_file
from models.storage.store import CHUNK_BYTES, Store
from models.tables import Job

LIFETIME_S: Final = 3600
MAX_LIFETIME_S: Final = 7 * 24 * 3600
BYTES: Final = "application/octet-stream"
FILE: Final = "file"
"""The kind of a link to an uploaded file. A link to a result is an `ARTIFACT`, or one of `REBUILT_FILES`."""
ARTIFACT: Final = "artifacts"
_SIGNATURE_PARAMETERS: Final = (
    Parameter(
        "ends",
        Annotated[str, Field(pattern="^[0-9]{1,11}$")],
        "When the link expires, as a Unix timestamp.",
        required=True,
    ),
    Parameter(
        "signature", Annotated[str, Field(pattern=f"^{HEX_SIGNATURE_PATTERN}$")], "The link's signature.", required=True
    ),
)


@dataclass(frozen=True)
class _Signer:
    """Makes the links of one request, also in the process that builds a large response."""

    key: bytes | None = field(repr=False)
    base_url: str

    def __call__(self, kind: str, resource_id: UUID, expires_at: datetime, name: str | None = None) -> str:
        if self.key is None:
            raise Problem(
                503, "no_secret_key", "Download links require PARSEGATE_SECRET_KEY. Ask the operator to set it."
            )
        expires = int(expires_at.timestamp())
        signature = _signature(self.key, kind, resource_id, expires, name)
        path = f"{kind}/{resource_id}" if name is None else f"{kind}/{resource_id}/{quote(name, safe='')}"
        return f"{self.base_url}/downloads/{path}?ends={expires}&signature={signature}"


@dataclass(frozen=True)
class _ResultLinks:
    sign: _Signer
    job_id: UUID
    expires_at: datetime

    def to_artifact(self, artifact: Artifact) -> str:
        return self.sign(ARTIFACT, self.job_id, self.expires_at, artifact.name)

    def to_rebuilt(self, key: str) -> str:
        return self.sign(key, self.job_id, self.expires_at)


class LinkSigner:
    """Signs links with the newest secret key, and verifies them against all active keys."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._keys = [derive_key(key, "parsegate-links") for key in dependencies.settings.secret_key_bytes]
        self._public_url = dependencies.settings.public_url

    def sign(
        self, req: falcon.asgi.Request, kind: str, resource_id: UUID, expires_at: datetime, name: str | None = None
    ) -> str:
        """Return a signed URL. Only an `ARTIFACT` has a `name`. Raise a 503 `Problem` if there is no secret key."""
        return self._signer(req)(kind, resource_id, expires_at, name)

    def result_links(self, req: falcon.asgi.Request, job_id: UUID, expires_at: datetime) -> ResultLinks:
        return _ResultLinks(self._signer(req), job_id, expires_at)

    def _signer(self, req: falcon.asgi.Request) -> _Signer:
        return _Signer(next(iter(self._keys), None), self._public_url or req.prefix)

    def verify(
        self, req: falcon.asgi.Request, kind: str, resource_id: str, now: datetime, name: str | None = None
    ) -> UUID:
        """Return the id in a valid, unexpired link. Otherwise raise the same 403 `Problem`, whatever the cause."""
        query = {parameter.name: req.get_param(parameter.name) or "" for parameter in _SIGNATURE_PARAMETERS}
        return self._verify(query, kind, resource_id, now, name)

    def own_file(self, req: falcon.asgi.Request, link: str, now: datetime) -> UUID | None:
        """Return the file id in a link that `sign` made, or None for any other URL. Raises as `verify` does."""
        address, _, query = link.partition("?")
        base, marker, file_id = address.rpartition(f"/downloads/{FILE}/")
        if not marker:
            return None
        try:
            return self._verify(dict(parse_qsl(query)), FILE, file_id, now, None)
        except Problem:
            if base in (self._public_url, req.prefix):
                raise
            return None  # It may be another installation's.

    def _verify(self, query: Mapping[str, str], kind: str, resource_id: str, now: datetime, name: str | None) -> UUID:
        expires = query.get("ends", "")
        signature = query.get("signature", "")
        is_unexpired = expires.isascii() and expires.isdigit() and len(expires) < 12 and int(expires) > now.timestamp()
        parsed, is_valid = parse_id(resource_id), False
        for key in self._keys:
            expected = _signature(key, kind, parsed, int(expires), name) if is_unexpired and parsed else ""
            is_valid |= hmac.compare_digest(expected.encode(), signature.encode("utf-8", "replace"))
        if parsed is None or not is_unexpired or not is_valid:
            raise Problem(
                403, "link_refused", "The link is invalid or has expired. Get the job or file again for a new one."
            )
        return parsed


class Downloads(Resource, public=True):
    """``GET /downloads/{kind}/{about}``."""

    def __init__(self, dependencies: Dependencies, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = links

    @operation(
        "download",
        {200: ResponseSpec({BYTES: str, JSON: dict[str, Any]})},
        errors=(403, 404),
        parameters=[
            Parameter("kind", Literal[(FILE, *REBUILT_FILES)], "The type of content to download.", "path"),
            Parameter("about", UUID, "The file id or job id.", "path"),
            *_SIGNATURE_PARAMETERS,
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, kind: str, about: str) -> None:
        """Download a file or part of a result through a signed link.

        Raises:
            Problem: 403.
            NotFound: 404, it is gone.
        """
        verified_id = self._links.verify(req, kind, about, self._host_clock().astimezone(UTC))
        if kind == FILE:
            resp.content_type = BYTES
            file = await run_in(self._pool, get_file, verified_id, EVERYTHING)
            resp.stream = await stream_file(self._pool, self._store, file.path)
            resp.content_length = file.bytes
        else:
            job = await run_in(self._pool, _linked_job, verified_id)
            in_child = await run_in(self._pool, is_large, job)
            body = await build_body(self._dependencies, req, job, partial(_part_pieces, job, kind), in_child=in_child)
            resp.content_type = falcon.MEDIA_JSON
            await body.send(resp)


class ArtifactDownloads(Resource, public=True):
    """``GET /downloads/artifacts/{job_id}/{name}``."""

    def __init__(self, dependencies: Dependencies, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = links

    @operation(
        "downloadArtifact",
        {200: ResponseSpec(dict.fromkeys(SAFE_MEDIA_TYPES))},
        errors=(403, 404),
        parameters=[
            Parameter("job_id", UUID, "The job id.", "path"),
            Parameter("name", str, "The artifact's name.", "path"),
            *_SIGNATURE_PARAMETERS,
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str, name: str) -> None:
        """Download an artifact through its `presigned_url`.

        Raises:
            Problem: 403.
            NotFound: 404, it is gone.
        """
        verified_id = self._links.verify(req, ARTIFACT, job_id, self._host_clock().astimezone(UTC), name)
        job = await run_in(self._pool, _linked_job, verified_id)
        await send_artifact(resp, self._dependencies, job, lambda artifact: artifact.name == name)
        # Like the provider's links, it may be the source of an image on the user's own site.
        resp.set_header("Cross-Origin-Resource-Policy", "cross-origin")


async def stream_file(pool: ThreadPoolExecutor, store: Store, path: str) -> AsyncIterator[bytes]:
    """Stream a stored file in chunks, to bound memory use. It is opened first, so that a failure gets a status."""
    stack = ExitStack()
    opened = await run_in(pool, lambda: stack.enter_context(store.open_lazily(path)))

    async def chunks() -> AsyncIterator[bytes]:
        with stack:
            while chunk := await run_in(pool, opened.read, CHUNK_BYTES):
                yield chunk

    return chunks()


def _linked_job(job_id: UUID) -> Job:
    job = get_job(job_id)
    if job.document.deleted_at is not None:
        raise NotFound(f"The document of job {job_id} was deleted.")
    return job_with_result(job)


def _part_pieces(job: Job, kind: str, store: Store) -> Iterator[bytes]:
    with open_parts(store, job) as parts:
        content = parts.read_json(kind)
    if content is None:
        raise NotFound(f"The result of job {job.job_id} has no {kind}.")
    yield content


def _signature(key: bytes, kind: str, resource_id: UUID, expires: int, name: str | None) -> str:
    signed = f"{kind}:{resource_id}:{expires}" if name is None else f"{kind}:{resource_id}:{expires}:{name}"
    return hmac.new(key, signed.encode("utf-8", "replace"), sha256).hexdigest()
