"""Reading request bodies: never more than allowed, and JSON only as every reader understands it."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator
from typing import Any

import falcon.asgi

from domain.wire.strict_json import MAX_DEPTH, NotFinite, check_text, parse_json
from gateway.http.middleware import header_text, raw_headers, recheck_token
from gateway.http.problems import Problem
from models.storage.store import CHUNK_BYTES

__all__ = [
    "MAX_DEPTH",
    "ByteQuota",
    "NotFinite",
    "check_text",
    "declared_length",
    "in_chunks",
    "media_type",
    "parse_json",
    "parse_json_body",
    "read_body",
    "read_json",
    "read_json_body",
]


class ByteQuota:
    """How many bytes may be kept at once.

    Args:
        most: for all that share it together.
    """

    def __init__(self, max_bytes: int) -> None:
        self._remaining = max_bytes

    def acquire(self, size: int) -> None:
        """Before so many bytes are kept.

        Raises:
            Problem: 503, too many others are being sent.
        """
        if size > self._remaining:
            raise Problem(
                503,
                "too_many_bodies",
                "The gateway is receiving too many request bodies. Try again shortly.",
                headers={"Retry-After": "5"},
            )
        self._remaining -= size

    def release(self, size: int) -> None:
        """They are not kept any more, or somebody vouches for them now."""
        self._remaining += size


async def read_body(req: falcon.asgi.Request, max_bytes: int, quota: ByteQuota | None = None) -> bytes:
    """The whole body, of a sender whose token is in force still.

    Args:
        allowance: shared with others; what is taken of it is given back at the end, whichever that is.

    Raises:
        Problem: 413 if it is, or says it is, larger than `max_bytes`; 400 if it is shorter than it says; 503 if others
            send too much at once; 401, see `check_token_again`.
    """
    declared = declared_length(req)
    if declared is not None and declared > max_bytes:
        raise _too_large(max_bytes)
    body = bytearray()
    try:
        async for chunk in req.stream:
            if quota is not None:
                quota.acquire(len(chunk))
            body += chunk
            if len(body) > max_bytes:
                raise _too_large(max_bytes)
    finally:
        if quota is not None:
            quota.release(len(body))
    if declared is not None and len(body) != declared:
        raise Problem(400, "body_incomplete", "The request body is shorter than its Content-Length.")
    await recheck_token(req)
    return bytes(body)


async def in_chunks(stream: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """What comes, gathered: each chunk is worth the thread that writes it."""
    pieces, size = list[bytes](), 0
    async for piece in stream:
        pieces.append(piece)
        size += len(piece)
        if size >= CHUNK_BYTES:
            yield b"".join(pieces)
            pieces, size = [], 0
    if pieces:
        yield b"".join(pieces)


async def read_json(req: falcon.asgi.Request, max_bytes: int, usage: str) -> Any:
    """What the body says, which must be JSON and say so. Large ones are for `Dependencies.read_json`.

    Args:
        usage: what to send, for who sent something else.

    Raises:
        Problem: 415, 400; 413 as for `read_body`.
    """
    return parse_json_body(await read_json_body(req, max_bytes, usage))


async def read_json_body(req: falcon.asgi.Request, max_bytes: int, usage: str) -> bytes:
    """The body, which must say that it is JSON; see `read_json`."""
    if media_type(req) != "application/json":
        raise Problem(415, "unsupported_media_type", usage)
    return await read_body(req, max_bytes)


def parse_json_body(body: bytes) -> Any:
    """What a body says.

    Raises:
        Problem: 400, it is not JSON.
    """
    try:
        return parse_json(body)
    except ValueError as error:
        raise Problem(400, "malformed_json", f"Invalid request body: {error}") from None


def declared_length(req: falcon.asgi.Request) -> int | None:
    """The `Content-Length` in bytes; None without one.

    Raises:
        Problem: 400 if it is not one number.
    """
    values = raw_headers(req, b"content-length")
    if not values:
        return None
    if len(values) > 1 or not values[0].isdigit() or len(values[0]) > 18:
        raise Problem(400, "bad_content_length", "Content-Length must be a single whole number.")
    return int(values[0])


def media_type(req: falcon.asgi.Request) -> str:
    """The `Content-Type` in lower case, without parameters; empty without one."""
    return (header_text(req, "Content-Type") or "").split(";", 1)[0].strip().lower()


def _too_large(max_bytes: int) -> Problem:
    return Problem(413, "body_too_large", f"The request body exceeds the limit of {max_bytes} bytes.")
