"""The file store. Uploads are spooled to temporary files as they arrive and never held in memory."""

import hashlib
import mimetypes
import shutil
import tempfile
import uuid
from collections.abc import AsyncIterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path, PurePosixPath
from urllib.parse import unquote, urlsplit

import httpx

from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.formats.pages import UnreadableDocument
from llamaparse.simulator.settings import SimulatorSettings


@dataclass(frozen=True)
class StoredFile:
    """A project's file. `sequence` orders files by arrival."""

    id: str
    project_id: str
    name: str
    path: Path
    size: int
    sha256: str
    created_at: datetime
    sequence: int
    purpose: str | None = None
    external_file_id: str | None = None


@dataclass(frozen=True)
class SpooledFile:
    """A temporary file that does not belong to a project yet."""

    path: Path
    size: int
    sha256: str


class FileTooLarge(Exception):
    """The upload exceeds the size limit."""


class FileStore:
    """The files of all projects, in one temporary folder that `close` removes."""

    def __init__(self, settings: SimulatorSettings) -> None:
        self._limit = settings.max_file_bytes
        self._folder: Path | None = None
        self._files: dict[str, StoredFile] = {}
        self._sequence = 0

    def __len__(self) -> int:
        return len(self._files)

    async def spool(self, chunks: AsyncIterable[bytes]) -> SpooledFile:
        """Write the chunks to a new temporary file.

        Raises:
            FileTooLarge: the size limit was exceeded. Nothing is kept.
        """
        if self._folder is None:
            self._folder = Path(tempfile.mkdtemp(prefix="parsegate-simulator-"))
        path = self._folder / uuid.uuid4().hex
        digest = hashlib.sha256()
        size = 0
        try:
            with path.open("wb") as file:
                async for chunk in chunks:
                    size += len(chunk)
                    if size > self._limit:
                        raise FileTooLarge
                    digest.update(chunk)
                    file.write(chunk)
        except BaseException:
            path.unlink(missing_ok=True)
            raise
        return SpooledFile(path, size, digest.hexdigest())

    def add(
        self,
        spooled: SpooledFile,
        project_id: str,
        name: str,
        *,
        purpose: str | None = None,
        external_file_id: str | None = None,
    ) -> StoredFile:
        self._sequence += 1
        file = StoredFile(
            id=f"dfl-{uuid.uuid4()}",
            project_id=project_id,
            name=name,
            path=spooled.path,
            size=spooled.size,
            sha256=spooled.sha256,
            created_at=datetime.now(UTC),
            sequence=self._sequence,
            purpose=purpose,
            external_file_id=external_file_id,
        )
        self._files[file.id] = file
        return file

    def get(self, file_id: str, project_id: str) -> StoredFile:
        """Return a project's file.

        Raises:
            ApiError: 404, also for another project's file.
        """
        file = self._files.get(file_id)
        if file is None or file.project_id != project_id:
            raise ApiError(404, f"File {file_id} not found")
        return file

    def find(self, file_id: str) -> StoredFile | None:
        """Look up a file in any project."""
        return self._files.get(file_id)

    def list_for_project(self, project_id: str) -> list[StoredFile]:
        """Return a project's files, newest first."""
        return [file for file in reversed(self._files.values()) if file.project_id == project_id]

    def delete(self, file: StoredFile) -> None:
        """Delete a file. A job that has not opened it yet will fail."""
        del self._files[file.id]
        file.path.unlink(missing_ok=True)

    def close(self) -> None:
        self._files.clear()
        if self._folder is not None:
            shutil.rmtree(self._folder, ignore_errors=True)
            self._folder = None


async def download_source(client: httpx.AsyncClient, store: FileStore, url: str) -> tuple[SpooledFile, str]:
    """Download a `source_url` and return the file with a name for it.

    Raises:
        UnreadableDocument: `SOURCE_URL_UNREACHABLE` or `DOCUMENT_TOO_LARGE`.
    """
    try:
        async with client.stream("GET", url) as response:
            if not response.is_success:
                raise UnreadableDocument("SOURCE_URL_UNREACHABLE")
            return await store.spool(response.aiter_bytes()), _filename(url, response.headers)
    except (httpx.HTTPError, httpx.InvalidURL, UnicodeError) as error:
        raise UnreadableDocument("SOURCE_URL_UNREACHABLE") from error
    except FileTooLarge as error:
        raise UnreadableDocument("DOCUMENT_TOO_LARGE") from error


def _filename(url: str, headers: Mapping[str, str]) -> str:
    name = PurePosixPath(unquote(urlsplit(url).path)).name or "document"
    if PurePosixPath(name).suffix:
        return name
    return name + (mimetypes.guess_extension(headers.get("content-type", "").partition(";")[0].strip()) or "")
