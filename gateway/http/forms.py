"""Reads ``multipart/form-data`` requests as a stream: text fields are collected, and files go to a callback."""

from __future__ import annotations

from collections.abc import AsyncIterable, Awaitable, Callable, Collection
from typing import Final

import falcon.asgi
from falcon.asgi.multipart import BodyPart, MultipartForm
from falcon.media.multipart import MultipartFormHandler, MultipartParseOptions

from domain.errors import RequestRejected
from domain.job.submission import safe_filename
from domain.wire.charsets import stated_charset
from gateway.http.bodies import check_text, media_type
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.openapi.description import FORM

MAX_FIELD_BYTES: Final = 64 * 1024

Fields = dict[str, list[str]]
"""Text values by name, in the order received."""
OnFile = Callable[[AsyncIterable[bytes], str | None, str | None], Awaitable[None]]
"""Consumes a part named ``file``, given its content, the client's name for it without folders, and its charset."""


async def read_form(
    req: falcon.asgi.Request, on_file: OnFile, allowed: Collection[str] | None, max_parts: int
) -> Fields:
    """Read the whole form and return its text fields. If `allowed` is None, any field name is accepted.

    Raises:
        Problem: 400 malformed form, 415 not a form.
        RequestRejected: a text field is unknown or invalid.
    """
    if media_type(req) != FORM:
        raise Problem(415, "unsupported_media_type", f"Send {FORM} with a part named 'file'.")
    options = MultipartParseOptions()
    options.max_body_part_count, options.max_body_part_buffer_size = max_parts, MAX_FIELD_BYTES
    form = await MultipartFormHandler(options).deserialize_async(req.stream, header_text(req, "Content-Type"), None)
    assert isinstance(form, MultipartForm)
    fields: Fields = {}
    async for part in form:
        try:
            name, filename = part.name or "", part.filename
        except UnicodeDecodeError:
            raise Problem(400, "malformed_form", "The headers of a form part are not valid UTF-8.") from None
        if name == "file":
            await on_file(part.stream, safe_filename(filename) if filename else None, _charset(part))
        elif allowed is None or name in allowed:
            fields.setdefault(name, []).append(await _text(part, name))
        else:
            raise RequestRejected(f"Unknown field {name[:80]!r}. Valid fields: file, {', '.join(sorted(allowed))}.")
    return fields


def file_missing() -> RequestRejected:
    return RequestRejected("The form has no file. Send it in a part named 'file'.", reason="file_missing")


def _charset(part: BodyPart) -> str | None:
    try:
        return stated_charset(part.content_type)
    except (UnicodeDecodeError, falcon.MediaMalformedError):
        return None


async def _text(part: BodyPart, name: str) -> str:
    try:
        text = (await part.get_data()).decode()
        check_text(text)
    except UnicodeDecodeError:
        raise RequestRejected(f"Field {name!r} is not valid UTF-8.") from None
    except ValueError as error:
        raise RequestRejected(f"Invalid field {name!r}: {error}") from None
    return text
