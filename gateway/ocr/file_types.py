"""Gives a file the extension of its type, so that it is the same work whichever client sends it, under any name."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from io import BytesIO
from typing import BinaryIO, Final

from domain.ids import UUID_TEXT
from domain.job.document_extensions import has_document_extension
from domain.job.submission import extension, safe_filename
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.resource import Service
from gateway.v1.money.page_counts import PageCounter
from llamaparse.file_names import with_extension
from parsegate_local.file_types.encoded_text import detect_encoded_text
from parsegate_local.file_types.file_extension import detect_extension
from parsegate_local.file_types.file_kind import HEAD_BYTES, ZIP_MAGIC, FileKind, file_kind, file_suffix, is_source_name

DETECTION_WAIT_S: Final = 60.0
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
_OPEN_WEBUI_ID: Final = re.compile(rf"^{UUID_TEXT.pattern}_(?=.)")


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
        file = await run_in(self._pool, self._identify_here, upload, safe_filename(name or ""), media_type)
        if file.kind in {*_TEXT_KINDS, "pdf", "image", "tiff"} or has_document_extension(file.name):
            return file
        detected = await self._counting.detect_extension(self._store, upload.path, tenant, DETECTION_WAIT_S)
        return TypedFile(_renamed(file.name, detected), file.kind)

    def _identify_here(self, upload: Upload, name: str, media_type: str) -> TypedFile:
        """Identify a file as far as that is safe outside the sandbox, which alone opens archives."""
        with self._store.open(upload.path) as content:
            head = content.read(HEAD_BYTES)
            if head.startswith(ZIP_MAGIC):
                return TypedFile(name, "unknown")
            name = _renamed(name, _detect_extension(content, head, name, media_type))
            return TypedFile(name, file_kind(content, name))


def without_open_webui_id(name: str) -> str:
    """Return the name that a person gave a file. Open WebUI stores and sends it as ``ID_NAME``."""
    return _OPEN_WEBUI_ID.sub("", name)


def _detect_extension(content: BinaryIO, head: bytes, name: str, media_type: str) -> str | None:
    """Return the extension for a PDF, an image, or text whose name does not give its format."""
    kind = file_kind(content, name)
    if kind == "pdf" or (kind == "text" and media_type == "application/pdf" and b"%PDF-" in head):
        return "pdf"  # Text may come before a PDF's header.
    if kind in {"image", "tiff"}:
        return detect_extension(BytesIO(head))  # For these kinds it only compares the first bytes.
    if has_document_extension(name):
        return None
    is_named_by_media_type = media_type in _TEXT_EXTENSIONS and not file_suffix(name)
    if not is_named_by_media_type and detect_encoded_text(content, name):
        return None  # With an extension such as .txt, it would be uploaded.
    if kind == "text" and is_source_name(name):
        return "txt"
    if kind == "unknown" and media_type.startswith("text/"):
        kind = file_kind(content, with_extension(name, "txt"))  # Declared text may have more control characters.
    if kind not in _TEXT_KINDS:
        return None
    return _TEXT_EXTENSIONS.get(media_type) or detect_extension(BytesIO(head)) or "txt"


def _renamed(name: str, detected: str | None) -> str:
    return name if detected == extension(name) else with_extension(name, detected)
