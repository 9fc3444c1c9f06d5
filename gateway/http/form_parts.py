"""Splits a ``multipart/form-data`` body into parts, and decodes their text as clients encode it.

Falcon's parser refuses part headers that common clients send, and has no option for them. So this module rewrites the
headers while the parser reads them, which depends on how Falcon 4 uses its reader.
"""

import re
from collections.abc import AsyncIterator
from contextlib import suppress
from email.errors import MessageError
from email.header import decode_header, make_header
from typing import Final

import webencodings
from falcon import MediaMalformedError
from falcon.asgi.multipart import BodyPart, MultipartForm
from falcon.asgi.reader import BufferedReader
from falcon.media.multipart import MultipartFormHandler, MultipartParseOptions

from domain.job.submission import safe_filename
from domain.wire.charsets import stated_charset
from gateway.http.bodies import parse_json

MAX_FIELD_BYTES: Final = 64 * 1024
MAX_PARTS: Final = 64
MAX_FORM_OVERHEAD_BYTES: Final = MAX_PARTS * MAX_FIELD_BYTES
_END_OF_HEADERS: Final = b"\r\n\r\n"
_IDENTITY_ENCODING: Final = re.compile(rb"(?im)^content-transfer-encoding:[ \t]*(?:7bit|8bit|binary)[ \t]*(?:\r\n|\Z)")
_PLAIN_NAME: Final = re.compile(rb'(?i)(;[ \t]*filename=")((?:[^"\\\r\n]|\\.)*+)"')
_NOT_FORM_ESCAPED: Final = re.compile(rb'"|%(?!22)[2-9A-Fa-f][0-9A-Fa-f]')
"""A quote or an escape as in a URL, such as ``%20``. In a name that has one, ``%22`` is not the sender's escape."""
_JSON_TYPE: Final = re.compile(r"(?i)\s*(?:application|text)/(?:[\w.-]+\+)?json\s*(?:;|$)")


class WholeTag(str):
    """A tag from a JSON array. Unlike a field's text, it is not split at commas."""

    __slots__ = ()


async def form_parts(body: AsyncIterator[bytes], content_type: str | None, max_parts: int) -> AsyncIterator[BodyPart]:
    """Yield a form's parts, and read the body to its end. Raises a 400 error if the form is malformed."""
    options = MultipartParseOptions()
    options.max_body_part_count = max_parts
    options.max_body_part_buffer_size = MAX_FIELD_BYTES
    reader = _HeaderRewriter(body)
    reader.charset = stated_charset(content_type)
    form = await MultipartFormHandler(options).deserialize_async(reader, content_type, None)
    assert isinstance(form, MultipartForm)
    async for part in form:
        yield part
    await reader.exhaust()


def decode_text(data: bytes, charset: str | None) -> str:
    """Decode text in its declared charset, or raise `UnicodeDecodeError`.

    Valid UTF-8 is read as UTF-8, because libraries declare ISO-8859-1 by default, whatever bytes they are given.
    """
    encoding = webencodings.lookup(charset or "")
    if encoding is None:
        return data.decode()
    is_utf16_or_iso2022 = b"\0" in data or b"\x1b" in data  # These can be valid UTF-8 too.
    if not is_utf16_or_iso2022:
        with suppress(UnicodeDecodeError):
            return data.decode()
    return str(webencodings.decode(data, encoding, errors="strict")[0])


def decode_json_field(part: BodyPart, text: str) -> list[str]:
    """Return a field's values. Spring sends whatever is not a `String`, such as a UUID or a list, labelled as JSON.

    Only a JSON string is decoded, and an array of strings in `tags`. Any other field is its text.
    """
    try:
        value = parse_json(text) if _JSON_TYPE.match(part.content_type) else None
    except ValueError, MediaMalformedError:
        return [text]
    if isinstance(value, str):
        return [value]
    if part.name == "tags" and isinstance(value, list):
        return decode_tag_array(text)
    return [text]


def decode_tag_array(text: str) -> list[str]:
    """Return the tags of a JSON array of strings, or else the text itself."""
    if isinstance(text, WholeTag):
        return [text]
    try:
        value = parse_json(text)
    except ValueError:
        return [text]
    is_string_array = isinstance(value, list) and all(isinstance(item, str) for item in value)
    if not is_string_array:
        return [text]
    if not value:
        return [""]  # An empty field counts as omitted.
    return [WholeTag(tag) for tag in value]


def file_name(part: BodyPart) -> str | None:
    """Return the client's name for a file, without folders. .NET sends it as an encoded word (RFC 2047)."""
    name = part.filename
    if name and name.startswith("=?") and name.endswith("?="):
        with suppress(MessageError, LookupError, ValueError):
            name = str(make_header(decode_header(name)))
    return safe_filename(name) if name else None


class _HeaderRewriter(BufferedReader):
    """Gives the parser each part's headers in UTF-8, with the quotes of a file name restored.

    A transfer encoding that changes nothing is left out.
    """

    charset: str | None = None

    async def read_until(self, delimiter: bytes, size: int = -1, consume_delimiter: bool = False) -> bytes:
        data = await super().read_until(delimiter, size, consume_delimiter)
        if delimiter != _END_OF_HEADERS:
            return data
        with suppress(UnicodeDecodeError):  # The parser objects only if it needs that header.
            data = decode_text(data, self.charset).encode()
        return _IDENTITY_ENCODING.sub(b"", _PLAIN_NAME.sub(_restore_quotes, data))


def _restore_quotes(parameter: re.Match[bytes]) -> bytes:
    """Undo the HTML standard's ``%22`` for a quote, which browsers, curl and httpx send. They do not escape ``%``."""
    start, name = parameter.groups()
    if _NOT_FORM_ESCAPED.search(name):
        return parameter[0]
    return start + name.replace(b"%22", rb"\"") + b'"'
