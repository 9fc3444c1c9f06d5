"""Reads ``multipart/form-data`` requests as a stream: text fields are collected, and files go to a callback."""

from collections.abc import AsyncIterable, Awaitable, Callable, Collection
from typing import Final

import falcon.asgi
from falcon.asgi.multipart import BodyPart

from domain.errors import RequestRejected
from domain.wire.charsets import stated_charset
from gateway.http.bodies import check_text, media_type, refuse_compressed
from gateway.http.connection import whole_body
from gateway.http.form_parts import decode_json_field, decode_text, file_name, form_parts
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.slips import MAX_SLIP_BYTES, refuse_slip
from gateway.openapi.description import FORM

_DEFAULT_NAMES: Final = frozenset({None, "blob", "file", "upload"})
"""What JavaScript, requests and httpx call content that was given no name."""

Fields = dict[str, list[str]]
"""Text values by name, in the order received."""
OnFile = Callable[[AsyncIterable[bytes], str | None, str | None], Awaitable[None]]
"""Consumes a part named ``file``, given its content, the client's name for it without folders, and its charset."""


async def read_form(
    req: falcon.asgi.Request, on_file: OnFile, allowed: Collection[str] | None, max_parts: int
) -> Fields:
    """Read the whole form and return its text fields. If `allowed` is None, any field name is accepted.

    Raises:
        Problem: 400 malformed form, 415 not a form, or compressed.
        RequestRejected: a text field is unknown or invalid, or a file part has no file in it.
    """
    if media_type(req) != FORM:
        raise Problem(415, "unsupported_media_type", f"Send {FORM} with a part named 'file'.")
    refuse_compressed(req)
    content_type = header_text(req, "Content-Type")
    fields: Fields = {}
    unnamed_starts = []
    async for part in form_parts(whole_body(req), content_type, max_parts):
        try:
            name, filename = part.name or "", file_name(part)
        except UnicodeDecodeError:
            detail = "The headers of a form part are valid neither in UTF-8 nor in a declared charset."
            raise Problem(400, "malformed_form", detail) from None
        if name == "file":
            if filename in _DEFAULT_NAMES:
                unnamed_starts.append(await part.stream.peek(MAX_SLIP_BYTES))
            await on_file(part.stream, filename, _charset(part))
        elif allowed is None or name in allowed:
            text = await _text(part, name, stated_charset(content_type))
            fields.setdefault(name, []).extend(decode_json_field(part, text))
        else:
            raise RequestRejected(f"Unknown field {name[:80]!r}. Valid fields: file, {', '.join(sorted(allowed))}.")
    # Only now, because the field `filename` may follow the file.
    for start in unnamed_starts:
        refuse_slip(start, fields.get("filename", [""])[0])
    return fields


def file_missing() -> RequestRejected:
    return RequestRejected("The form has no file. Send it in a part named 'file'.", reason="file_missing")


def _charset(part: BodyPart) -> str | None:
    try:
        return stated_charset(part.content_type)
    except UnicodeDecodeError, falcon.MediaMalformedError:
        return None


async def _text(part: BodyPart, name: str, form_charset: str | None) -> str:
    try:
        text = decode_text(await part.get_data(), _charset(part) or form_charset)
        check_text(text)
    except UnicodeDecodeError:
        raise RequestRejected(f"Field {name!r} is valid neither in UTF-8 nor in a declared charset.") from None
    except ValueError as error:
        raise RequestRejected(f"Invalid field {name!r}: {error}") from None
    return text
