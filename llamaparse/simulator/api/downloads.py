"""``/_sim/download``: the object store behind presigned URLs. It needs no key."""

import asyncio
import re
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Final

import falcon
import falcon.asgi

from llamaparse.simulator.api.http import Resource
from llamaparse.simulator.api.network_faults import Connection, client_connection
from llamaparse.simulator.errors import INTERNAL, ApiError
from llamaparse.simulator.provider.links import PREFIX
from llamaparse.simulator.results.blob import CHUNK_BYTES, Blob

REDIRECT_PREFIX: Final = "moved/"
"""Prefix of the path that the fault `download-redirect` sends a client to."""


class Downloads(Resource):
    """Serves ``results/{job_id}/{name}`` and ``files/{file_id}``."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, path: str) -> None:
        simulator, fires = self._simulator, self._simulator.faults.fires
        simulator.tally.downloads += 1
        simulator.tally.downloads_with_authorization += req.get_header("Authorization") is not None
        simulator.links.verify(req, path.removeprefix(REDIRECT_PREFIX))
        if not path.startswith(REDIRECT_PREFIX) and fires("download-redirect"):
            resp.status = falcon.HTTP_302
            resp.set_header("Location", f"{req.prefix}{PREFIX}{REDIRECT_PREFIX}{path}?{req.query_string}")
            return
        if fires("download-fails"):
            raise ApiError(*INTERNAL)
        blob = self._find(path.removeprefix(REDIRECT_PREFIX))
        if blob is None:
            raise ApiError(404, "Not Found")
        if not fires("download-no-ranges"):
            blob = _apply_range(req, resp, blob)
        resp.content_type = blob.content_type
        resp.content_length = blob.size
        resp.stream = (
            _stream_first_half(blob, client_connection(req.scope)) if fires("download-truncated") else _stream_all(blob)
        )

    def _find(self, path: str) -> Blob | None:
        match path.split("/"):
            case ["results", job_id, name] if job := self._simulator.jobs.find(job_id):
                outputs = self._simulator.outputs(job)
                if outputs is not None and name in outputs.images:
                    return outputs.images[name].blob(self._simulator.settings.image_bytes)
                return None if outputs is None else outputs.file(name)
            case ["files", file_id] if file := self._simulator.files.find(file_id):
                return Blob("application/octet-stream", file.size, lambda: _file_chunks(file.path))
            case _:
                return None


def _apply_range(req: falcon.asgi.Request, resp: falcon.asgi.Response, blob: Blob) -> Blob:
    """Return the part of a file that ``Range: bytes=N-`` asks for. Other ranges are ignored, as HTTP allows."""
    resp.accept_ranges = "bytes"
    match = re.fullmatch(r"bytes=([0-9]{1,18})-", req.get_header("Range") or "")
    if match is None:
        return blob
    first = int(match[1])
    if first >= blob.size:
        raise ApiError(416, "The requested range is not satisfiable")
    resp.status = falcon.HTTP_206
    resp.content_range = (first, blob.size - 1, blob.size)
    return Blob(blob.content_type, blob.size - first, lambda: _chunks_from(blob, first))


def _chunks_from(blob: Blob, first: int) -> Iterator[bytes]:
    position = 0
    for chunk in blob.chunks():
        if position + len(chunk) > first:
            yield chunk[max(0, first - position) :]
        position += len(chunk)


def _file_chunks(path: Path) -> Iterator[bytes]:
    with path.open("rb") as file:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk


async def _stream_all(blob: Blob) -> AsyncIterator[bytes]:
    for chunk in blob.chunks():
        yield chunk
        await asyncio.sleep(0)  # do not let a fast reader monopolize the event loop


async def _stream_first_half(blob: Blob, connection: Connection) -> AsyncIterator[bytes]:
    remaining = blob.size // 2
    for chunk in blob.chunks():
        yield chunk[:remaining]
        remaining -= len(chunk)
        if remaining <= 0:
            break
    await connection.disconnect(reset=False)
