"""Reads request bodies within size limits, and parses strict JSON."""

from collections.abc import AsyncIterable, AsyncIterator
from typing import Any, Final

import falcon.asgi
from pydantic import BaseModel, ValidationError

from domain.errors import RequestRejected
from domain.wire.compression import stated_compression
from domain.wire.strict_json import MAX_DEPTH, NotFinite, check_text, parse_json
from gateway.http.connection import whole_body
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
    "refuse_compressed",
    "validate_object",
]


SMALL_BODY_BYTES: Final = 16 * 1024
"""Bodies up to this size need no quota: the connection limit bounds them, and large ones cannot crowd them out."""


class ByteQuota:
    """A limit on the bytes held at once, shared between requests."""

    def __init__(self, max_bytes: int) -> None:
        self._remaining = max_bytes

    def acquire(self, size: int) -> None:
        """Count `size` bytes against the quota, or raise a 503 `Problem`."""
        if size > self._remaining:
            raise Problem(
                503,
                "too_many_bodies",
                "The gateway is receiving too many request bodies. Try again shortly.",
                headers={"Retry-After": "5"},
            )
        self._remaining -= size

    def release(self, size: int) -> None:
        self._remaining += size


async def read_body(req: falcon.asgi.Request, max_bytes: int, quota: ByteQuota | None = None) -> bytes:
    """Read the whole body, then check that the caller's token is still valid. `quota` is used only while reading.

    Raises:
        Problem: 413 too large, 400 truncated, 415 compressed, 503 quota exhausted, 401 token no longer valid.
    """
    declared = declared_length(req)
    if declared is not None and declared > max_bytes:
        raise _too_large(max_bytes)
    if declared is not None and declared <= SMALL_BODY_BYTES:
        body = await req.stream.readall()
    else:
        body = await _read_limited(whole_body(req), max_bytes, quota or ByteQuota(max_bytes))
    if declared is not None and len(body) != declared:
        raise Problem(400, "body_incomplete", "The request body is shorter than its Content-Length.")
    if body and not body.startswith(b"{"):  # A JSON object is not compressed, so webhooks skip the check.
        refuse_compressed(req)
    await recheck_token(req)
    return body


def refuse_compressed(req: falcon.asgi.Request) -> None:
    """Raise a 415 `Problem` if the request declares that its body is compressed."""
    encodings = raw_headers(req, b"content-encoding") + raw_headers(req, b"transfer-encoding")
    compression = stated_compression(b",".join(encodings).decode("latin-1"))
    if compression is not None:
        detail = f"The request body is compressed with {compression}. Send it uncompressed, without Content-Encoding."
        raise Problem(415, "body_compressed", detail, headers={"Accept-Encoding": "identity"})


async def _read_limited(stream: AsyncIterable[bytes], max_bytes: int, quota: ByteQuota) -> bytes:
    body = bytearray()
    try:
        async for chunk in stream:
            if len(body) + len(chunk) > max_bytes:
                raise _too_large(max_bytes)
            quota.acquire(len(chunk))
            body += chunk
    finally:
        quota.release(len(body))
    return bytes(body)


async def in_chunks(stream: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    """Join small pieces into chunks that are worth a thread hand-off."""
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
    """Read and parse a small JSON body. Use `Dependencies.read_json` for large ones.

    Raises:
        Problem: 415 with `usage` as its detail, 400 or 413.
    """
    return parse_json_body(await read_json_body(req, max_bytes, usage))


async def read_json_body(req: falcon.asgi.Request, max_bytes: int, usage: str) -> bytes:
    """Read a body that must be declared as JSON."""
    if media_type(req) != "application/json":
        raise Problem(415, "unsupported_media_type", usage)
    return await read_body(req, max_bytes)


def parse_json_body(body: bytes) -> Any:
    """Parse a body, or raise a 400 `Problem`."""
    try:
        return parse_json(body)
    except ValueError as error:
        raise Problem(400, "malformed_json", f"Invalid request body: {error}") from None


def validate_object[Model: BaseModel](model: type[Model], value: object, what: str = "The request body") -> Model:
    """Validate a JSON value by its model. `what` names the value at the start of a sentence.

    Raises:
        RequestRejected: the message names the first invalid field, but not its value, which may be a secret.
    """
    if not isinstance(value, dict):
        raise RequestRejected(f"{what} must be a JSON object.")
    # Checked first, because pydantic would build an error for every unknown field.
    unknown = value.keys() - model.model_fields.keys()
    if unknown and model.model_config.get("extra") == "forbid":
        raise RequestRejected(f"Unknown field {min(unknown)[:80]!r}. Valid fields: {', '.join(model.model_fields)}.")
    try:
        return model.model_validate(value)
    except ValidationError as error:
        raise RequestRejected(_describe(error)) from None


def _describe(error: ValidationError) -> str:
    first = error.errors(include_url=False, include_input=False)[0]
    field = ".".join(str(part)[:80] for part in first["loc"])
    if first["type"] == "missing":
        return f"Field {field!r} is required."
    if first["type"] == "model_type":
        return f"Field {field!r} must be a JSON object."
    if first["type"] == "value_error":
        return f"{field} {first['ctx']['error']}."
    return f"Invalid {field}. {first['msg']}."


def declared_length(req: falcon.asgi.Request) -> int | None:
    """Return the `Content-Length`, if any. Raise a 400 `Problem` unless it is a single number."""
    values = raw_headers(req, b"content-length")
    if not values:
        return None
    if len(values) > 1 or not values[0].isdigit() or len(values[0]) > 18:
        raise Problem(400, "bad_content_length", "Content-Length must be a single whole number.")
    return int(values[0])


def media_type(req: falcon.asgi.Request) -> str:
    """Return the `Content-Type` in lower case without parameters, or an empty string."""
    return (header_text(req, "Content-Type") or "").split(";", 1)[0].strip().lower()


def _too_large(max_bytes: int) -> Problem:
    return Problem(413, "body_too_large", f"The request body exceeds the limit of {max_bytes} bytes.")
