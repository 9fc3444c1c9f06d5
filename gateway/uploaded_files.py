"""Files that are uploaded first and parsed by id later. The LlamaCloud API and the OCR API share them."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from uuid import UUID, uuid4

from gateway.http.authorization import check_user
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.resource import Service
from models.admin.tokens import Bearer
from models.jobs.records import StoredFile
from models.storage.files import add_file, delete_file, get_file
from models.storage.placement import placing
from models.storage.store import STAGING
from models.storage.usage import has_room
from models.tables import UploadFile


class UploadedFiles(Service):
    def save(
        self,
        upload: Upload,
        bearer: Bearer,
        purpose: str,
        external_file_id: str | None = None,
        lifetime: timedelta | None = None,
    ) -> UploadFile:
        """Keep an upload, at most for its `lifetime`. Blocks, and raises `StorageQuotaExceeded`."""
        file_id = uuid4()
        now = self._clock()
        file = UploadFile(
            file_id=file_id,
            tenant=bearer.tenant,
            user_id=bearer.user_id,
            name=upload.filename or "document",
            purpose=purpose,
            external_file_id=external_file_id,
            sha256=upload.content.sha256,
            bytes=upload.content.size,
            charset=upload.content.charset,
            path=f"files/uploads/{file_id}",
            created_at=now,
            expires_at=None if lifetime is None else now + lifetime,
        )
        quotas = self._settings.storage_quotas
        with placing(self._store, file_id, {upload.path: file.path}, lambda: has_room(quotas, file.tenant, file.bytes)):
            add_file(file, lambda: upload.move(self._store, file.path), quotas)
        return file

    def delete(self, file_id: UUID | None, bearer: Bearer) -> None:
        """Delete a file. Blocks, and raises `NotFound`, or a 403 `Problem` for another user's file."""
        file = get_file(file_id, bearer.reach)
        check_user(file.user_id, bearer)
        self._store.delete(file.path)
        delete_file(file)

    @asynccontextmanager
    async def staged(self, file: UploadFile) -> AsyncIterator[Upload]:
        """Stage a copy of the file for a new document, which then outlives the file."""
        path = f"{STAGING}/{uuid4()}"
        await run_in(self._pool, self._store.link, file.path, path)
        try:
            yield Upload({}, file.name, path, StoredFile(file.sha256, file.bytes, file.charset))
        finally:
            await run_in(self._pool, self._store.discard, path)
