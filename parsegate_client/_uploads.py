"""Turns a document and its fields into a request body that can be sent more than once."""

from __future__ import annotations

import base64
import io
import json
import os
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import PurePath
from typing import IO, Any
from uuid import UUID

import httpx

Source = str | os.PathLike[str] | bytes | bytearray | memoryview | IO[bytes] | io.IOBase
"""A path, an http(s) or s3 URL, a document's content, or a binary file."""


class UploadStream(httpx.SyncByteStream):
    """A request's multipart body. Iterating reads files, and raises `OSError` if one has changed its size."""

    def __init__(self, request: httpx.Request) -> None:
        assert isinstance(request.stream, httpx.SyncByteStream)
        self._chunks, self._length = request.stream, int(request.headers["Content-Length"])

    def __iter__(self) -> Iterator[bytes]:
        remaining = self._length
        for chunk in self._chunks:
            remaining -= len(chunk)
            if remaining < 0:
                break
            yield chunk
        if remaining:
            raise OSError("The file changed during the upload. Submit it again once it is complete.")


def is_url(source: object) -> bool:
    return isinstance(source, str) and source.lower().startswith(("http://", "https://", "s3://"))


def name_of(source: object) -> str:
    name = source if isinstance(source, str | os.PathLike) else getattr(source, "name", None)
    if not isinstance(name, str | os.PathLike) or name == "<stdin>":
        return "document"
    # A name on disk need not be valid UTF-8.
    return os.fsencode(PurePath(name).name).decode(errors="replace") or "document"


def part_name(filename: str) -> str:
    """Return a name for a form part's header. There ``%22`` means a quote, except in an encoded word (RFC 2047)."""
    if "%" not in filename:
        return filename
    return f"=?utf-8?b?{base64.b64encode(filename.encode()).decode()}?="


def open_source(source: Any, opened: ExitStack) -> IO[bytes]:
    """Return a file that httpx can measure and rewind. Files opened here are added to `opened`. Blocks."""
    if isinstance(source, bytes | bytearray | memoryview):
        return io.BytesIO(source)
    if isinstance(source, str | os.PathLike):
        source = opened.enter_context(open(source, "rb"))  # noqa: SIM115
    if isinstance(source, io.TextIOBase) or not hasattr(source, "read"):
        raise TypeError(f"Expected a path, a URL, bytes or a file opened in binary mode, not {type(source).__name__}.")
    is_seekable = getattr(source, "seekable", lambda: False)()
    # httpx takes the length from the file descriptor, which is wrong for wrappers such as gzip's.
    if is_seekable and type(source) in {io.BytesIO, io.BufferedReader}:
        plain: IO[bytes] = source
        return plain
    if is_seekable:
        source.seek(0)
    spool = opened.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
    shutil.copyfileobj(source, spool)
    spool.flush()
    return spool


def can_resend(files: Any) -> bool:
    """Whether httpx can send its `files` argument again, because each file is in memory or rewinds."""
    if not files:
        return True
    if isinstance(files, Mapping):
        files = list(files.items())
    if not isinstance(files, list | tuple):
        return False
    for _, file in files:
        content = file[1] if isinstance(file, tuple) else file
        rewinds = isinstance(content, io.BytesIO | io.BufferedReader) and content.seekable()
        if not rewinds and not isinstance(content, bytes | str):
            return False
    return True


def json_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return a submission's fields as JSON values. None means omitted."""
    values = {name: value for name, value in fields.items() if value is not None}
    if isinstance(values.get("tags"), str):
        values["tags"] = [tag.strip() for tag in values["tags"].split(",") if tag.strip()]
    encoded: dict[str, Any] = json.loads(json.dumps(values, default=_json_value))
    return encoded


def form_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return a submission's fields as form values: `tags` is repeated, and other structures are JSON text."""
    return {
        name: value if isinstance(value, str) or name == "tags" else json.dumps(value)
        for name, value in json_fields(fields).items()
    }


def _json_value(value: object) -> object:
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, set | frozenset):
        return sorted(value)
    raise TypeError(f"A field cannot contain a value of type {type(value).__name__}.")
