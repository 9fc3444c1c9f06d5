"""Takes a base64 data URL out of a JSON body as it arrives, so that the file is never in memory.

Streaming JSON libraries return each string whole. This only finds where strings begin and end; the ordinary strict
parser reads everything but the file.
"""

import binascii
import json
import re
from typing import Any, Final

from domain.errors import RequestRejected
from gateway.http.bodies import parse_json_body
from gateway.http.problems import Problem

MAX_REST_BYTES: Final = 1024 * 1024
"""The limit on the JSON around the file."""
DATA_URL: Final = re.compile(r"data:([^,;]*)[^,]*;base64,", re.IGNORECASE)
"""The start of a data URL. The group is its media type."""

_STRING: Final = re.compile(rb'"[^"\\]*+(?:\\.[^"\\]*+)*"', re.DOTALL)
_UP_TO_COMMA: Final = re.compile(rb'"(?:[^"\\,]|\\.){0,2000}?(?:,|\\u002[cC])', re.DOTALL)
_LONGEST_ESCAPE: Final = len(rb"\u002b")
_FROM_URL_SAFE: Final = bytes.maketrans(b"-_", b"+/")
_WHITE_SPACE: Final = b" \t\r\n"


class InlineFileSplitter:
    """Splits a JSON body into the bytes of its one data URL, and the rest, in which that URL ends at its comma."""

    def __init__(self) -> None:
        self.has_file = False
        self._rest = bytearray()
        self._unread = b""
        """The start of a string or an escape sequence, whose end has not arrived."""
        self._decoder: _Base64Decoder | None = None
        """Set while the data URL is being read."""

    def feed(self, chunk: bytes) -> bytes:
        """Return the file's bytes in the next chunk of the body.

        Raises:
            Problem: 413, the rest is too large.
            RequestRejected: the base64 is invalid, or there is a second data URL.
        """
        self._unread += chunk
        content = b""
        if self._decoder is None:
            self._read_json()
        if self._decoder is not None:
            content = self._read_data(self._decoder)
        if self._decoder is None:
            self._read_json()
        if len(self._rest) + len(self._unread) > MAX_REST_BYTES:
            detail = f"Apart from a base64 data URL, the request body may have at most {MAX_REST_BYTES} bytes."
            raise Problem(413, "body_too_large", detail)
        return content

    def parse_rest(self) -> Any:
        """Parse the body without the file's content. Raises a 400 `Problem`."""
        return parse_json_body(bytes(self._rest) + self._unread)

    def _read_json(self) -> None:
        """Move everything to the rest, up to the file's content or an unfinished string."""
        text = self._unread
        position = 0
        while (quote := text.find(b'"', position)) >= 0:
            start = _UP_TO_COMMA.match(text, quote)
            if start is not None and _is_data_url(start[0]):
                self._begin_file()
                position = start.end()
                break
            string = _STRING.match(text, quote)
            if string is None:
                position = quote
                break
            position = string.end()
        else:
            position = len(text)
        self._rest += text[:position]
        self._unread = text[position:]

    def _begin_file(self) -> None:
        if self.has_file:
            raise RequestRejected("The request has more than one data URL. Send one document.", reason="two_files")
        self.has_file = True
        self._decoder = _Base64Decoder()

    def _read_data(self, decoder: _Base64Decoder) -> bytes:
        # Base64 has no quote, so the first one ends the string. If it was escaped, the backslash is invalid.
        data, quote, after = self._unread.partition(b'"')
        if quote:
            self._rest += quote
            self._unread = after
            self._decoder = None
            return decoder.decode(data) + decoder.finish()
        escape = data.rfind(b"\\", -_LONGEST_ESCAPE)
        end = len(data) if escape < 0 else escape
        self._unread = data[end:]
        return decoder.decode(data[:end])


class _Base64Decoder:
    """Decodes pieces of a JSON string. It accepts either alphabet, line breaks and missing padding."""

    def __init__(self) -> None:
        self._digits = b""

    def decode(self, escaped: bytes) -> bytes:
        try:
            text = json.loads(b'"%b"' % escaped).encode() if b"\\" in escaped else escaped
        except ValueError:
            raise _invalid_base64() from None
        digits = self._digits + text.translate(_FROM_URL_SAFE, _WHITE_SPACE)
        # The last group is kept for `finish`, since only it may have padding.
        end = max(len(digits) - 1, 0) // 4 * 4
        self._digits = digits[end:]
        if digits.find(b"=", 0, end) >= 0:
            raise _invalid_base64()
        return _decode_strictly(digits[:end])

    def finish(self) -> bytes:
        return _decode_strictly(self._digits + b"=" * (-len(self._digits) % 4))


def _decode_strictly(digits: bytes) -> bytes:
    try:
        return binascii.a2b_base64(digits, strict_mode=True)
    except binascii.Error:
        raise _invalid_base64() from None


def _is_data_url(string_start: bytes) -> bool:
    try:
        return DATA_URL.match(json.loads(string_start + b'"')) is not None
    except ValueError:
        return False


def _invalid_base64() -> RequestRejected:
    return RequestRejected("The data URL does not contain valid base64.", reason="invalid_base64")
