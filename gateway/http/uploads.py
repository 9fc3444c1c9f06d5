"""Streams a ``multipart/form-data`` upload to the store in constant memory.

The fields that identify the document may follow the file, so the file is staged until the submission is accepted.
"""

from collections.abc import AsyncIterable, AsyncIterator, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import Final
from uuid import uuid4

import falcon.asgi

from domain.config.storage_quotas import StorageQuotas
from domain.errors import RequestRejected, StoreUnavailable
from domain.job.submission import Submission, describe_size_limit, pending_path, raw_path
from gateway.http.auth import bearer_of
from gateway.http.bodies import declared_length, in_chunks
from gateway.http.bulkhead import Bulkhead
from gateway.http.form_parts import MAX_FORM_OVERHEAD_BYTES, MAX_PARTS
from gateway.http.forms import Fields, file_missing, read_form
from gateway.http.middleware import recheck_token
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.v1.documents.submission import FIELDS
from models.jobs.corrections import why_not_correctable
from models.jobs.records import StoredFile, find_document, latest_job
from models.storage.placement import placing
from models.storage.store import STAGING, Store, Writer
from models.storage.usage import has_room
from models.tables import Job

MAX_CONCURRENT: Final = 512
MAX_PER_TOKEN: Final = 256
"""Concurrent uploads per route."""


@dataclass
class Upload:
    """A fully received form with a file.

    Args:
        filename: the client's name for the file, without folders.
        path: the staging path in the store.
        content: the file's hash, size and stated charset.
    """

    fields: Fields
    filename: str | None
    path: str
    content: StoredFile
    is_moved: bool = False
    placed_at: str | None = None

    def placing(self, store: Store, submission: Submission, quotas: StorageQuotas) -> AbstractContextManager[None]:
        """Enter this before the transaction that accepts the submission; see `placement.placing`."""
        document_id, fingerprint = submission.document_uuid, submission.fingerprint(self.content.sha256)
        is_new = store.remote is None or find_document(document_id) is None
        if is_new:
            target = raw_path(submission.user_uuid, document_id, submission.display_name)
        else:
            target = pending_path(submission.user_uuid, document_id, fingerprint)

        def is_wanted() -> bool:
            last = latest_job(document_id)
            if last is None:
                # An id that is known, but has no job, is blocked.
                wanted = is_new and has_room(quotas, submission.tenant, self.content.size)
            else:
                wanted = not is_new and self._may_correct(last, submission, quotas)
            self.placed_at = target if wanted else None
            return wanted

        return placing(store, document_id, {self.path: target}, is_wanted)

    def _may_correct(self, last: Job, submission: Submission, quotas: StorageQuotas) -> bool:
        document = last.document
        if document.deleted_at is not None or submission.repeats(document.request_sha256, self.content.sha256):
            return False
        growth = self.content.size - document.counted_bytes
        return why_not_correctable(last, submission) is None and has_room(quotas, submission.tenant, growth)

    def move(self, store: Store, target: str) -> None:
        """Move the staged file to its final path."""
        if self.placed_at not in (None, target):
            raise StoreUnavailable("Another request submitted the same document during the upload.")
        store.move(self.path, target)
        self.is_moved = True


@dataclass(frozen=True)
class RefusedFile:
    """One of a form's several files, which is empty or too large."""

    filename: str | None
    error: RequestRejected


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
        self._max_parts = max_parts
        busy = Problem(503, "too_many_uploads", "Too many uploads are in progress. Try again later.")
        self._bulkhead = Bulkhead.per_caller(MAX_CONCURRENT, MAX_PER_TOKEN, busy=busy)

    @asynccontextmanager
    async def receive(self, req: falcon.asgi.Request) -> AsyncIterator[Upload]:
        """Receive the request's form. The staged file is deleted after the block unless it was moved.

        Raises:
            Problem: 400 malformed form, 415 not a form, 503 too busy, 401 token no longer valid.
            RequestRejected: an unknown field, or a missing, second, empty or oversized file.
            StoreUnavailable: the file cannot be stored.
        """
        async with self.receive_form(req) as (_, upload):
            if upload is None:
                raise file_missing()
            yield upload

    @asynccontextmanager
    async def receive_form(self, req: falcon.asgi.Request) -> AsyncIterator[tuple[Fields, Upload | None]]:
        """Like `receive`, for a form whose file is optional."""
        declared = declared_length(req)
        if declared is not None and declared > self._max_bytes + MAX_FORM_OVERHEAD_BYTES:
            raise RequestRejected(f"The file exceeds {describe_size_limit(self._max_bytes)}.", reason="file_too_large")
        bearer, upload = bearer_of(req), None
        staged = _StagedFile(self._store, self._pool, self._max_bytes)
        async with self._bulkhead.permit(bearer.tenant, bearer.token_id):
            try:
                fields = await read_form(req, staged.write, self._fields, self._max_parts)
                if staged.writer is not None:
                    content = await staged.commit()
                    upload = Upload(fields, staged.filename, staged.path, content)
                await recheck_token(req)
                yield fields, upload
            finally:
                if staged.writer is not None and not (upload and upload.is_moved):
                    await run_in(self._pool, self._discard, staged.writer, staged.path)

    @asynccontextmanager
    async def receive_stream(
        self, req: falcon.asgi.Request, content: AsyncIterable[bytes], charset: str | None = None
    ) -> AsyncIterator[Upload | None]:
        """Like `receive`, for a file without a name that is not in a form. Yields None if `content` is empty."""
        bearer = bearer_of(req)
        upload = None
        staged = _StagedFile(self._store, self._pool, self._max_bytes)
        try:
            async with self._bulkhead.permit(bearer.tenant, bearer.token_id):
                await staged.write(content, None, charset)
            if staged.writer is not None and staged.writer.content.size:
                upload = Upload({}, None, staged.path, await staged.commit())
            await recheck_token(req)
            yield upload
        finally:
            if staged.writer is not None and not (upload and upload.is_moved):
                await run_in(self._pool, self._discard, staged.writer, staged.path)

    @asynccontextmanager
    async def receive_many(
        self, req: falcon.asgi.Request, max_files: int
    ) -> AsyncIterator[tuple[Fields, list[Upload | RefusedFile]]]:
        """Like `receive`, for a form with several files. An empty or oversized file does not stop the others."""
        bearer = bearer_of(req)
        fields: Fields = {}
        files: list[Upload | RefusedFile] = []

        async def receive_file(content: AsyncIterable[bytes], filename: str | None, charset: str | None) -> None:
            if len(files) == max_files:
                raise RequestRejected(f"The form has more than {max_files} files. Submit fewer at a time.")
            files.append(await self._stage(content, filename, charset, fields))

        async with self._bulkhead.permit(bearer.tenant, bearer.token_id):
            try:
                fields |= await read_form(req, receive_file, self._fields, self._max_parts + max_files)
                if not files:
                    raise file_missing()
                await recheck_token(req)
                yield fields, files
            finally:
                for file in files:
                    if isinstance(file, Upload) and not file.is_moved:
                        await run_in(self._pool, self._store.discard, file.path)

    async def _stage(
        self, content: AsyncIterable[bytes], filename: str | None, charset: str | None, fields: Fields
    ) -> Upload | RefusedFile:
        staged, stored = _StagedFile(self._store, self._pool, self._max_bytes), None
        try:
            await staged.write(content, filename, charset)
            stored = await staged.commit()
        except RequestRejected as error:
            # Its traceback would keep the last chunk in memory.
            return RefusedFile(filename, error.with_traceback(None))
        finally:
            if staged.writer is not None and stored is None:
                await run_in(self._pool, self._discard, staged.writer, staged.path)
        return Upload(fields, filename, staged.path, stored)

    def _discard(self, writer: Writer, path: str) -> None:
        writer.discard()
        self._store.discard(path)


@dataclass
class _StagedFile:
    store: Store
    pool: ThreadPoolExecutor
    max_bytes: int
    path: str = field(default_factory=lambda: f"{STAGING}/{uuid4()}")
    filename: str | None = None
    charset: str | None = None
    writer: Writer | None = None

    async def write(self, content: AsyncIterable[bytes], filename: str | None, charset: str | None) -> None:
        if self.writer is not None:
            detail = "The form has more than one file. Submit each document in its own request."
            raise RequestRejected(detail, reason="two_files")
        self.filename = filename
        self.charset = charset
        self.writer = await run_in(self.pool, self.store.new_writer, self.path, max_bytes=self.max_bytes)
        async for chunk in in_chunks(content):
            await run_in(self.pool, self.writer.write, chunk)

    async def commit(self) -> StoredFile:
        assert self.writer is not None
        return replace(await run_in(self.pool, self.writer.commit), charset=self.charset)
