"""Reads ``multipart/form-data`` requests as a stream: text fields are collected, and files go to a callback."""

from __future__ import annotations

import re
from collections.abc import AsyncIterable, Awaitable, Callable, Collection
from typing import Final

import falcon.asgi
from falcon.asgi.multipart import BodyPart

from domain.errors import RequestRejected
from domain.wire.charsets import stated_charset
from gateway.http.bodies import check_text, media_type, refuse_compressed
from gateway.http.connection import whole_body
from gateway.http.form_parts import decode_text, file_name, form_parts
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.openapi.description import FORM
from llamaparse.file_names import has_document_extension

MAX_SLIP_BYTES: Final = 2048
"""Room for a path or a signed URL that was sent in place of a file."""
_DEFAULT_NAMES: Final = frozenset({None, "blob", "file", "upload"})
"""What JavaScript, requests and httpx call content that was given no name."""
_SLIP: Final = re.compile(
    r"""(?ax)
    [\w-]+\.[a-z]\w{1,4}                                    # a file name
    | [\w.~@:-]* ([/\\][\w.-]*)+ | \w+://\S+                # a path or a URL
    | \[object\ \w+\] | undefined | null                    # JavaScript's text for a value that is no Blob
    | [\w.$\[]+@[0-9a-f]{1,8} | \#<\w+:0x\w+> | <_io\..+>   # Java's, Ruby's and Python's text for a stream
    | Resource\ id\ \#\d+ | System\.IO\.\w+                 # PHP's and .NET's
    """
)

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
    async for part in form_parts(whole_body(req), content_type, max_parts):
        try:
            name, filename = part.name or "", file_name(part)
        except UnicodeDecodeError:
            detail = "The headers of a form part are valid neither in UTF-8 nor in a declared charset."
            raise Problem(400, "malformed_form", detail) from None
        if name == "file":
            if filename in _DEFAULT_NAMES:
                _refuse_slip(await part.stream.peek(MAX_SLIP_BYTES))
            await on_file(part.stream, filename, _charset(part))
        elif allowed is None or name in allowed:
            fields.setdefault(name, []).append(await _text(part, name, stated_charset(content_type)))
        else:
            raise RequestRejected(f"Unknown field {name[:80]!r}. Valid fields: file, {', '.join(sorted(allowed))}.")
    return fields


def file_missing() -> RequestRejected:
    return RequestRejected("The form has no file. Send it in a part named 'file'.", reason="file_missing")


def _refuse_slip(start: bytes) -> None:
    """Refuse a part whose whole content only names a file. Some clients send real files without a name too."""
    text = start.decode(errors="replace")
    is_one_short_line = len(start) < MAX_SLIP_BYTES and "\n" not in text
    if is_one_short_line and (has_document_extension(text) or _SLIP.fullmatch(text)):
        raise RequestRejected(
            "The part named 'file' holds a name, an address or an object's description instead of a file. Send the "
            "file's content: -F file=@letter.pdf in curl, or a Blob in JavaScript's FormData. If this text is the "
            "document, give the part a file name such as note.txt.",
            reason="file_missing",
        )


def _charset(part: BodyPart) -> str | None:
    try:
        return stated_charset(part.content_type)
    except (UnicodeDecodeError, falcon.MediaMalformedError):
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
