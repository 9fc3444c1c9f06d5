"""Gives a file the extension of its type, so that it is the same work whichever client sends it, under any name."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from io import BytesIO
from typing import Final

from domain.job.submission import extension, safe_filename
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.resource import Service
from gateway.v1.money.page_counts import PageCounter
from llamaparse.file_names import has_document_extension, with_extension
from parsegate_local.file_extension import detect_extension
from parsegate_local.file_kind import HEAD_BYTES, FileKind, file_kind

DETECTION_WAIT_S: Final = 60.0
_ZIP_MAGIC: Final = (b"PK\x03\x04", b"PK\x05\x06")
_TEXT_KINDS: Final = frozenset({"text", "markdown", "csv", "html"})
_TEXT_EXTENSIONS: Final[Mapping[str, str]] = {
    "text/csv": "csv",
    "text/html": "html",
    "text/markdown": "md",
    "text/tab-separated-values": "tsv",
    "application/json": "json",
    "message/rfc822": "eml",
}
"""The media types that say more than the bytes do."""


@dataclass(frozen=True)
class TypedFile:
    """A file's name with the extension of its type, and what its first bytes show."""

    name: str
    kind: FileKind

    @property
    def is_text(self) -> bool:
        return self.kind in _TEXT_KINDS


class FileTypes(Service):
    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._counting = counting

    async def identify(self, upload: Upload, name: str | None, media_type: str, tenant: str) -> TypedFile:
        """The bytes decide for a PDF or an image. Otherwise the name does, and without one the bytes or media type."""
        name = safe_filename(name or "")
        head = await run_in(self._pool, self._read_head, upload)
        kind = _kind_of(head, name)
        detected: str | None
        if kind == "pdf" or (kind == "text" and media_type == "application/pdf" and b"%PDF-" in head):
            detected = "pdf"  # Text may come before a PDF's header.
        elif kind in {"image", "tiff"}:
            detected = detect_extension(BytesIO(head))  # For these kinds it only compares the first bytes.
        elif has_document_extension(name):
            detected = None
        elif kind in _TEXT_KINDS:
            detected = _TEXT_EXTENSIONS.get(media_type) or detect_extension(BytesIO(head))
        else:
            detected = await self._counting.detect_extension(self._store, upload.path, tenant, DETECTION_WAIT_S)
        if detected != extension(name):
            name = with_extension(name, detected)
        return TypedFile(name, _kind_of(head, name))

    def _read_head(self, upload: Upload) -> bytes:
        with self._store.open(upload.path) as content:
            return content.read(HEAD_BYTES)


def _kind_of(head: bytes, name: str) -> FileKind:
    # An archive is opened only in the sandbox.
    return "unknown" if head.startswith(_ZIP_MAGIC) else file_kind(BytesIO(head), name)
