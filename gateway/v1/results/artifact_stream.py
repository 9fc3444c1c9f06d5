"""Streams an artifact as a response, in constant memory and without blocking the event loop."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from typing import Final
from urllib.parse import quote

import falcon.asgi

from domain.errors import NotFound, ResultLost
from domain.result.artifacts import BINARY, KNOWN_FILES, Artifact
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from models.storage.result_archive import open_archive
from models.storage.store import Store
from models.tables import Job

SAFE_MEDIA_TYPES: Final = (
    BINARY,
    *(f"image/{name}" for name in ("png", "jpeg", "gif", "webp", "tiff", "bmp")),
    "text/csv",
    *dict.fromkeys(media_type for _, media_type in KNOWN_FILES.values()),
)
"""Artifacts come from users' documents. Any other type, such as HTML or SVG, could run scripts on this origin."""


async def send_artifact(
    resp: falcon.asgi.Response, dependencies: Dependencies, job: Job, matches: Callable[[Artifact], bool]
) -> None:
    """Respond with the first artifact of a completed job that `matches`, as a download.

    The first chunk is read before the response starts, so most failures get a proper status. Damage found later
    aborts the response short of its `Content-Length`, and the result is fetched again.

    Raises:
        NotFound: the result has no such artifact.
        ResultLost: it could not be downloaded from the provider, or the archive is missing or damaged.
        StoreUnavailable: the store can't be read now.
    """
    artifact, chunks = await run_in(dependencies.pool, _open, dependencies.store, job, matches)
    await send_attachment(resp, dependencies, chunks, artifact.name, safe_media_type(artifact), artifact.size)


async def send_attachment(
    resp: falcon.asgi.Response,
    dependencies: Dependencies,
    chunks: Generator[bytes],
    name: str,
    media_type: str,
    size: int | None,
) -> None:
    """Respond with a download. `chunks` may block."""
    first = await run_in(dependencies.pool, next, chunks, b"")
    resp.content_type = media_type
    resp.content_length = size
    name_attachment(resp, name)
    resp.set_header("X-Content-Type-Options", "nosniff")
    resp.stream = _Stream(dependencies, first, chunks)


def name_attachment(resp: falcon.asgi.Response, name: str) -> None:
    """Make a browser save the response under this name."""
    resp.set_header("Content-Disposition", f"attachment; filename*=UTF-8''{quote(name, safe='')}")


def safe_media_type(artifact: Artifact) -> str:
    """The media type that an artifact is served with."""
    media_type = artifact.content_type.partition(";")[0].strip().lower()
    return media_type if media_type in SAFE_MEDIA_TYPES else BINARY


def _open(store: Store, job: Job, matches: Callable[[Artifact], bool]) -> tuple[Artifact, Generator[bytes]]:
    with ExitStack() as stack:
        archive = stack.enter_context(open_archive(store, job))
        artifact = None if archive is None else next(filter(matches, archive.artifacts.values()), None)
        if archive is None or artifact is None:
            raise NotFound(
                f"The result of job {job.job_id} has no such artifact. "
                f"List its artifacts with GET /v1/documents/{job.job_id}/artifacts."
            )
        chunks = archive.iter_artifact(artifact.name)
        return artifact, _closing(chunks, stack.pop_all())


def _closing(chunks: Iterator[bytes], stack: ExitStack) -> Generator[bytes]:
    with stack:
        yield from chunks


class _Stream:
    """An async iterator with `close`, which Falcon calls however the response ends."""

    def __init__(self, dependencies: Dependencies, first: bytes, rest: Generator[bytes]) -> None:
        self._dependencies, self._first, self._rest = dependencies, first, rest

    def __aiter__(self) -> _Stream:
        return self

    async def __anext__(self) -> bytes:
        chunk, self._first = self._first, b""
        try:
            chunk = chunk or await run_in(self._dependencies.pool, next, self._rest, b"")
        except ResultLost as error:
            await self._dependencies.enqueue("refetch_result", job_id=error.job_id)
            raise
        if not chunk:
            raise StopAsyncIteration
        return chunk

    async def close(self) -> None:
        # After a cancellation a thread may still be reading; the generator then closes when that thread drops it.
        if not self._rest.gi_running:  # type: ignore[attr-defined]
            await run_in(self._dependencies.pool, self._rest.close)
