"""Reads the fields of a request's query, and of a body that its route does not require."""

import re
from collections.abc import AsyncIterator
from typing import Any, Final
from urllib.parse import parse_qsl

import falcon
import falcon.asgi

from domain.job.price_fields import PRICE_FIELDS
from gateway.http.bodies import media_type, parse_json, read_body
from gateway.http.form_parts import decode_json_field, form_parts
from gateway.http.middleware import header_text
from gateway.http.problems import Problem

MAX_BODY_BYTES: Final = 1024 * 1024
MAX_PARTS: Final = 64
_PRICE_FIELD: Final = re.compile(rf"\b(?:{'|'.join(sorted(PRICE_FIELDS))})\b", re.IGNORECASE)


def query_fields(req: falcon.asgi.Request) -> list[tuple[str, Any]]:
    """The query's names and values, with one pair for each value of a repeated name."""
    return list(parse_qsl(req.query_string))


async def read_loose_fields(req: falcon.asgi.Request) -> list[tuple[str, Any]]:
    """The fields of the query, and of a body that is a JSON object or a form.

    Any other body has no fields, because clients send ``null``, ``[]`` and the like where a route needs none.

    Raises:
        Problem: 400, the body cannot be read and seems to name a price field; 413.
    """
    body = await read_body(req, MAX_BODY_BYTES)
    fields = await _body_fields(req, body)
    if fields is None and _PRICE_FIELD.search(body.decode(errors="replace").replace("\0", "")):
        raise Problem(400, "malformed_json", "Invalid request body. Send a JSON object or a form.")
    return query_fields(req) + (fields or [])


async def _body_fields(req: falcon.asgi.Request, body: bytes) -> list[tuple[str, Any]] | None:
    try:
        if media_type(req) == "multipart/form-data":
            return await _form_fields(req, body)
        # The declared type is no guide: `curl -d` calls JSON a form.
        if re.match(rb"\s*[\w.%\[\]-]+=", body):
            return list(parse_qsl(body.decode().strip()))
        parsed = parse_json(body)
    except ValueError, falcon.HTTPError:
        return None
    return list(parsed.items()) if isinstance(parsed, dict) else None


async def _form_fields(req: falcon.asgi.Request, body: bytes) -> list[tuple[str, Any]]:
    fields = []
    async for part in form_parts(_as_stream(body), header_text(req, "Content-Type"), MAX_PARTS):
        text = (await part.stream.read()).decode(errors="replace")
        fields += [(part.name or "", value) for value in decode_json_field(part, text)]
    return fields


async def _as_stream(body: bytes) -> AsyncIterator[bytes]:
    yield body
