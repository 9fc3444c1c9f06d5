"""Reads a full result without decoding all of it: as Python objects, items take ten times their size."""

import codecs
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from pydantic import Field, SkipValidation

from llamaparse.responses import JsonResponse, RawResponse, ResponsePolicy, json_object
from llamaparse.schemas import ParseResult

_DECODED: Final = ("job", "job_metadata", "markdown", "text")
_SLICE_BYTES: Final = 1024 * 1024
_SPLIT: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])


class FullResult(ParseResult):
    """A job with its whole result. Only the job, `job_metadata`, `markdown` and `text` are decoded.

    `parts` has every top-level field that is not null, except the job, as the JSON text that the provider sent.
    """

    parts: SkipValidation[Mapping[str, object]] = Field(default_factory=dict, repr=False)

    def encoded(self, name: str) -> memoryview:
        """One of `parts`."""
        return memoryview(self.parts[name])  # type: ignore[arg-type]  # bytes or msgspec.Raw

    def decoded(self, name: str) -> Any:
        """One of `parts`, as new Python objects."""
        return json.loads(bytes(self.encoded(name)))


def read_full_result(raw: RawResponse, policy: ResponsePolicy) -> tuple[FullResult, JsonResponse]:
    """The result in a 2xx response. Raises `InvalidResponse` if the body is not a JSON object of the expected shape."""
    encoded, decoded = _split(raw, policy)
    response = JsonResponse(decoded, raw, policy)
    parts = {name: part for name, part in encoded.items() if name != "job" and memoryview(part) != memoryview(b"null")}
    return response.parse(FullResult, raw=decoded, parts=parts, server_date=raw.server_date), response


def _split(raw: RawResponse, policy: ResponsePolicy) -> tuple[Mapping[str, bytes | msgspec.Raw], dict[str, object]]:
    is_json = raw.headers.get("Content-Type", "json").partition(";")[0].strip().lower().endswith("json")
    if is_json and not any(secret.encode() in raw.body for secret in policy.secrets):
        with suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            _check_utf8(raw.body)
            parts = _SPLIT.decode(raw.body)
            return parts, {name: msgspec.json.decode(parts[name]) for name in _DECODED if name in parts}
    # The standard path hides echoed secrets, accepts lone surrogates, and explains what is wrong with a bad body.
    data = json_object(raw, policy)
    encoded = {name: json.dumps(value).encode() for name, value in data.items()}
    return encoded, {name: data[name] for name in _DECODED if name in data}


def _check_utf8(body: bytes) -> None:
    """Raise `UnicodeDecodeError` if the body is not UTF-8. msgspec does not check the strings that it skips."""
    decoder = codecs.getincrementaldecoder("utf-8")()
    for start in range(0, len(body), _SLICE_BYTES):
        decoder.decode(body[start : start + _SLICE_BYTES])
