"""Streams a ``multipart/form-data`` upload to the store in constant memory.

The fields that identify the document may follow the file, so the file is staged until the submission is accepted.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final
from uuid import uuid4

import falcon
import falcon.asgi
from falcon.asgi.multipart import BodyPart, MultipartForm
from falcon.media.multipart import MultipartFormHandler, MultipartParseOptions

from domain.errors import OrderRefused
from domain.job.submission import describe_size_limit, safe_filename
from gateway.http.auth import bearer_of
from gateway.http.bodies import check_text, declared_length, in_chunks, media_type
from gateway.http.concurrency_limit import ConcurrencyLimit
from gateway.http.middleware import header_text, recheck_token
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.openapi.description import FORM
from gateway.v1.documents.submission import FIELDS
from models.jobs.records import StoredFile
from models.storage.store import STAGING, Store, Writer

MAX_PARTS: Final = 64
MAX_FIELD_BYTES: Final = 64 * 1024
MAX_CONCURRENT: Final = 512
MAX_PER_TOKEN: Final = 256
"""Concurrent uploads per route."""


@dataclass
class Upload:
    """A fully received form with a file.

    Args:
        fields: text values by name, in the order received.
        filename: the client's name for the file, without folders.
        path: the staging path in the store.
        content: the file's hash and size.
    """

    fields: dict[str, list[str]]
    filename: str | None
    path: str
    content: StoredFile


Form = tuple[dict[str, list[str]], Upload | None]
"""A form's text fields, and its file if it has one."""


@dataclass
class _PartialUpload:
    path: str = field(default_factory=lambda: f"{STAGING}/{uuid4()}")
    fields: dict[str, list[str]] = field(default_factory=dict)
    filename: str | None = None
    writer: Writer | None = None


class UploadReceiver:
    """Receives uploads.

    Args:
        max_bytes: the size limit of the file.
        fields: the allowed text fields. None leaves that check to the caller.
        max_parts: the limit on parts, including the file.
    """

    def __init__(
        self,
        store: Store,
        pool: ThreadPoolExecutor,
        max_bytes: int,
        fields: Collection[str] | None = FIELDS,
        max_parts: int = MAX_PARTS,
    ) -> None:
        self._store, self._pool, self._max_bytes, self._fields = store, pool, max_bytes, fields
        options = MultipartParseOptions()
        options.max_body_part_count, options.max_body_part_buffer_size = max_parts, MAX_FIELD_BYTES
        self._handler = MultipartFormHandler(options)
        detail = "Too many uploads are in progress. Try again later."
        self._limit = ConcurrencyLimit(MAX_CONCURRENT, MAX_PER_TOKEN, "too_many_uploads", detail)

    @asynccontextmanager
    async def receive(self, req: falcon.asgi.Request) -> AsyncIterator[Upload]:
        """Receive the request's form. The staged file is deleted after the block unless it was moved.

        Raises:
            Problem: 400 malformed form, 415 not a form, 401 token no longer valid.
            OrderRefused: an unknown field, or a missing, second, empty or oversized file.
            StoreUnavailable: the file cannot be stored.
        """
        async with self.receive_form(req) as (_, upload):
            if upload is None:
                raise OrderRefused("The form has no file. Send it in a part named 'file'.", reason="file_missing")
            yield upload

    @asynccontextmanager
    async def receive_form(self, req: falcon.asgi.Request) -> AsyncIterator[Form]:
        """Like `receive`, for a form whose file is optional."""
        self._check_length(req)
        bearer = bearer_of(req)
        self._limit.check(bearer)
        with self._limit.acquire(bearer):
            async with self._received(req) as form:
                yield form

    @asynccontextmanager
    async def _received(self, req: falcon.asgi.Request) -> AsyncIterator[Form]:
        draft = _PartialUpload()
        try:
            await self._read_form(await self._form(req), draft)
            content = None if draft.writer is None else await run_in(self._pool, draft.writer.commit)
            await recheck_token(req)
            yield draft.fields, None if content is None else Upload(draft.fields, draft.filename, draft.path, content)
        finally:
            if draft.writer is not None:
                await run_in(self._pool, self._clean_up, draft.writer, draft.path)

    def _check_length(self, req: falcon.asgi.Request) -> None:
        declared = declared_length(req)
        if declared is not None and declared > self._max_bytes + MAX_PARTS * MAX_FIELD_BYTES:
            raise OrderRefused(f"The file exceeds {describe_size_limit(self._max_bytes)}.", reason="file_too_large")

    async def _form(self, req: falcon.asgi.Request) -> MultipartForm:
        if media_type(req) != FORM:
            raise Problem(415, "unsupported_media_type", f"Send {FORM} with a part named 'file'.")
        form = await self._handler.deserialize_async(req.stream, header_text(req, "Content-Type"), None)
        assert isinstance(form, MultipartForm)
        return form

    async def _read_form(self, form: MultipartForm, draft: _PartialUpload) -> None:
        async for part in form:
            name, filename = part_names(part)
            if name == "file":
                if draft.writer is not None:
                    raise OrderRefused(
                        "The form has more than one file. Submit each document in its own request.", reason="two_files"
                    )
                draft.filename = safe_filename(filename) if filename else None
                draft.writer = await run_in(
                    self._pool, self._store.new_writer, draft.path, max_bytes=self._max_bytes, allow_empty=False
                )
                await self._copy(part, draft.writer)
            elif self._fields is None or name in self._fields:
                draft.fields.setdefault(name, []).append(await part_text(part, name))
            else:
                raise OrderRefused(
                    f"Unknown field {name[:80]!r}. Valid fields: file, {', '.join(sorted(self._fields))}."
                )

    async def _copy(self, part: BodyPart, writer: Writer) -> None:
        async for chunk in in_chunks(part.stream):
            await run_in(self._pool, writer.write, chunk)

    def _clean_up(self, writer: Writer, path: str) -> None:
        writer.discard()
        self._store.delete(path)


def part_names(part: BodyPart) -> tuple[str, str | None]:
    """Return a part's name and filename. Raise a 400 `Problem` if they are not UTF-8."""
    try:
        name, filename = part.name, part.filename
    except UnicodeDecodeError:
        raise Problem(400, "malformed_form", "The headers of a form part are not valid UTF-8.") from None
    return name or "", filename


async def part_text(part: BodyPart, name: str) -> str:
    """Return a text field's value. Raise `OrderRefused` if it is not UTF-8 or cannot be stored."""
    try:
        text = (await part.get_data()).decode()
        check_text(text)
    except UnicodeDecodeError:
        raise OrderRefused(f"Field {name!r} is not valid UTF-8.") from None
    except ValueError as error:
        raise OrderRefused(f"Invalid field {name!r}: {error}") from None
    return text
