"""Links to content that need no token: signed, and for a while only."""

from __future__ import annotations

import hmac
from collections.abc import AsyncIterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from hashlib import sha256
from typing import Annotated, Any, Final, Literal
from urllib.parse import quote
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.errors import NotFound
from domain.wire.signatures import HEX_FORM, derived_key
from gateway.dependencies import Dependencies
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.llamacloud.expansions import REBUILT_FILES, ResultLinks
from gateway.llamacloud.views import parsed_id
from gateway.openapi.description import JSON, Answer, Operation, Parameter
from gateway.v1.results.artifact_stream import SAFE_MEDIA_TYPES, send_artifact
from gateway.v1.results.parts import open_parts
from models.admin.tokens import Scope
from models.jobs.records import get_job
from models.jobs.redo import with_result
from models.storage.files import find_file
from models.storage.store import CHUNK, Store
from models.tables import Job

LIFETIME_S: Final = 3600
MOST_LIFETIME_S: Final = 7 * 24 * 3600
BYTES: Final = "application/octet-stream"
FILE: Final = "file"
"""The kind of a link to an uploaded file. A link to a result is an `ARTIFACT`, or one of `REBUILT_FILES`."""
ARTIFACT: Final = "artifacts"
_SIGNED: Final = (
    Parameter(
        "ends",
        Annotated[str, Field(pattern="^[0-9]{1,11}$")],
        "When the link expires, as a Unix timestamp.",
        required=True,
    ),
    Parameter("signature", Annotated[str, Field(pattern=f"^{HEX_FORM}$")], "The link's signature.", required=True),
)


class Links:
    """Makes and checks links.

    Args:
        dependencies: the newest secret key signs, and every one in force counts.
    """

    def __init__(self, dependencies: Dependencies) -> None:
        self._keys = [derived_key(key, "parsegate-links") for key in dependencies.settings.secret_key_bytes]
        self._public_url = dependencies.settings.public_url

    def to(self, req: falcon.asgi.Request, kind: str, about: UUID, ends_at: datetime, name: str | None = None) -> str:
        """A URL that anybody may get until `ends_at`. Only an `ARTIFACT` has a `name`.

        Raises:
            Problem: 503, there is no secret key to sign it with.
        """
        if not self._keys:
            raise Problem(
                503, "no_secret_key", "Download links require PARSEGATE_SECRET_KEY. Ask the operator to set it."
            )
        ends = int(ends_at.timestamp())
        signature = _signature(self._keys[0], kind, about, ends, name)
        path = f"{kind}/{about}" if name is None else f"{kind}/{about}/{quote(name, safe='')}"
        return f"{self._public_url or req.prefix}/downloads/{path}?ends={ends}&signature={signature}"

    def to_result(self, req: falcon.asgi.Request, job_id: UUID, ends_at: datetime) -> ResultLinks:
        """Makes the links to the files of a job's result."""
        return ResultLinks(
            to_artifact=lambda artifact: self.to(req, ARTIFACT, job_id, ends_at, artifact.name),
            to_rebuilt=lambda kind: self.to(req, kind, job_id, ends_at),
        )

    def check(self, req: falcon.asgi.Request, kind: str, about: str, now: datetime, name: str | None = None) -> UUID:
        """The id in a link that was signed here and has not expired.

        Raises:
            Problem: 403, the same words whatever is wrong.
        """
        ends, signature = req.get_param("ends") or "", req.get_param("signature") or ""
        in_time = ends.isascii() and ends.isdigit() and len(ends) < 12 and int(ends) > now.timestamp()
        known, right = parsed_id(about), False
        for key in self._keys:
            expected = _signature(key, kind, known, int(ends), name) if in_time and known else ""
            right |= hmac.compare_digest(expected.encode(), signature.encode("utf-8", "replace"))
        if known is None or not in_time or not right:
            raise Problem(
                403, "link_refused", "The link is invalid or has expired. Get the job or file again for a new one."
            )
        return known


class Downloads:
    """``GET /downloads/{kind}/{about}``."""

    scopes: Mapping[str, Scope] | None = None
    operations: Mapping[str, Operation] = {
        "GET": Operation(
            "download",
            {200: Answer({BYTES: str, JSON: dict[str, Any]})},
            fails=(403, 404),
            parameters=[
                Parameter("kind", Literal[(FILE, *REBUILT_FILES)], "The type of content to download.", "path"),
                Parameter("about", UUID, "The file id or job id.", "path"),
                *_SIGNED,
            ],
        )
    }

    def __init__(self, dependencies: Dependencies, links: Links) -> None:
        self._pool, self._store, self._links = dependencies.pool, dependencies.store, links
        self._host_clock = dependencies.host_clock

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, kind: str, about: str) -> None:
        """Download a file or part of a result through a signed link.

        Raises:
            Problem: 403.
            NotFound: 404, it is gone.
        """
        known = self._links.check(req, kind, about, self._host_clock().astimezone(UTC))
        if kind == FILE:
            resp.content_type = BYTES
            file = await run_in(self._pool, find_file, known)
            resp.content_length = file.bytes
            resp.stream = chunks(self._pool, self._store, file.path)
        else:
            resp.content_type = falcon.MEDIA_JSON
            resp.data = await run_in(self._pool, _part, known, kind, self._store)


class ArtifactDownloads:
    """``GET /downloads/artifacts/{job_id}/{name}``."""

    scopes: Mapping[str, Scope] | None = None
    operations: Mapping[str, Operation] = {
        "GET": Operation(
            "downloadArtifact",
            {200: Answer(dict.fromkeys(SAFE_MEDIA_TYPES))},
            fails=(403, 404),
            parameters=[
                Parameter("job_id", UUID, "The job id.", "path"),
                Parameter("name", str, "The artifact's name.", "path"),
                *_SIGNED,
            ],
        )
    }

    def __init__(self, dependencies: Dependencies, links: Links) -> None:
        self._dependencies, self._links = dependencies, links

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str, name: str) -> None:
        """Download an artifact through its `presigned_url`.

        Raises:
            Problem: 403.
            NotFound: 404, it is gone.
        """
        known = self._links.check(req, ARTIFACT, job_id, self._dependencies.host_clock().astimezone(UTC), name)
        job = await run_in(self._dependencies.pool, _linked_job, known)
        await send_artifact(resp, self._dependencies, job, lambda artifact: artifact.name == name)
        # Like the provider's links, it may be the source of an image on the user's own site.
        resp.set_header("Cross-Origin-Resource-Policy", "cross-origin")


async def chunks(pool: ThreadPoolExecutor, store: Store, path: str) -> AsyncIterator[bytes]:
    """A file of the store, a piece at a time: however large it is, little of it is in memory."""
    with ExitStack() as stack:
        opened = await run_in(pool, stack.enter_context, store.open(path))
        while piece := await run_in(pool, opened.read, CHUNK):
            yield piece


def _linked_job(job_id: UUID) -> Job:
    job = get_job(job_id)
    if job.document.deleted_at is not None:
        raise NotFound(f"The document of job {job_id} was deleted.")
    return with_result(job)


def _part(job_id: UUID, kind: str, store: Store) -> bytes:
    with open_parts(store, _linked_job(job_id)) as parts:
        content = parts.encoded(kind)
    if content is None:
        raise NotFound(f"The result of job {job_id} has no {kind}.")
    return content


def _signature(key: bytes, kind: str, about: UUID, ends: int, name: str | None) -> str:
    signed = f"{kind}:{about}:{ends}" if name is None else f"{kind}:{about}:{ends}:{name}"
    return hmac.new(key, signed.encode("utf-8", "replace"), sha256).hexdigest()
