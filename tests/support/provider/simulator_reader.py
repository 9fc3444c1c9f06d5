"""Calls the simulator's document reader."""

from pathlib import Path
from typing import Any

import pytest

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.documents import DocumentReader, ExtractedDocument
from llamaparse.simulator.formats.pages import UnreadableDocument

READER = DocumentReader(max_pages=50, max_page_text_bytes=64 * 1024)


def read(
    path: Path, content: bytes | str | None = None, reader: DocumentReader = READER, **params: Any
) -> ExtractedDocument:
    if content is not None:
        path.write_bytes(content.encode() if isinstance(content, str) else content)
    return reader.read(path, path.name, ParseParams.model_validate({"tier": "fast", "version": "latest", **params}))


def reason(path: Path, content: bytes | str) -> str:
    with pytest.raises(UnreadableDocument) as unreadable:
        read(path, content)
    return unreadable.value.reason
