"""Artifacts: the files that the provider offers behind links, such as images, spreadsheets and the output PDF."""

import posixpath
import re
import unicodedata
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

IMAGES_PART: Final = "images_content_metadata"
FILES_PART: Final = "result_content_metadata"
LINK_FIELD: Final = "presigned_url"
IMAGE: Final = "image"
"""The kind of an image or screenshot. Any other artifact's kind is its key in `result_content_metadata`."""
BINARY: Final = "application/octet-stream"
MAX_NAME_BYTES: Final = 200

_JSON: Final = "application/json"
_JSON_LINES: Final = "application/x-ndjson"
KNOWN_FILES: Final[Mapping[str, tuple[str, str]]] = {
    "text": ("text.json", _JSON),
    "markdown": ("markdown.json", _JSON),
    "items": ("items.json", _JSON),
    "metadata": ("metadata.json", _JSON),
    "forms": ("forms.json", _JSON),
    "markdown_full": ("markdown_full.md", "text/markdown"),
    "text_full": ("text_full.txt", "text/plain"),
    "stripped_markdown": ("stripped_markdown.json", _JSON),
    "concatenated_stripped_markdown": ("concatenated_stripped_markdown.txt", "text/plain"),
    "raw_words": ("raw_words.jsonl", _JSON_LINES),
    "grounded_items": ("grounded_items.jsonl", _JSON_LINES),
    "xlsx": ("tables.xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
    "outputPDF": ("output.pdf", "application/pdf"),
}
"""The name and default media type of an artifact, by its key in `result_content_metadata`."""

_UNSAFE: Final = re.compile(r"[^\w .()+,=@-]")

Pointer = tuple[str | int, ...]
"""The keys and indexes that lead from a response's root to one object."""


@dataclass(frozen=True, slots=True)
class Artifact:
    """One file of a result.

    Args:
        name: unique within the result, and safe as a file name or URL segment. An image keeps the provider's file
            name if that is safe.
        kind: `IMAGE`, or the provider's key for the file, such as ``xlsx``, ``outputPDF`` or ``raw_words``.
        pointer: where the provider's response described it; the first step is the name of the part.
        attributes: that description without the link, such as an image's `filename`, `category` and `bbox`.
        size: in bytes; None if the file could not be downloaded.
        error: why it could not be downloaded.
        origin: for a file that is still to be downloaded, the provider's job and the file's name in that job's result.
        pages: the pages that an image may be from, such as ``3`` or ``3-4``. Set where its name could mislead.
            For another file that is still to be downloaded, the pages to keep of it.
    """

    name: str
    kind: str
    pointer: Pointer
    content_type: str = BINARY
    attributes: Mapping[str, Any] = field(default_factory=dict)
    size: int | None = None
    sha256: str | None = None
    error: str | None = None
    origin: tuple[str, str] | None = None
    pages: str | None = None

    @property
    def is_stored(self) -> bool:
        """False if the file could not be downloaded."""
        return self.error is None


@dataclass(frozen=True, slots=True)
class ResumePoint:
    """Where a download that broke off can continue.

    Args:
        offset: the number of bytes received.
        version: identifies the content that they are from, so that no other content is appended to them.
    """

    offset: int
    version: str


def has_links(part: str) -> bool:
    """True for the parts of a response that describe files. All other parts are parsed content, never searched."""
    return part.endswith("_content_metadata")


def find_links(value: object, pointer: Pointer) -> Iterator[tuple[Pointer, dict[str, Any]]]:
    """Every object below `value` that has a link, with its pointer."""
    if isinstance(value, dict):
        if value.get(LINK_FIELD) and isinstance(value[LINK_FIELD], str):
            yield pointer, value
        for key, child in value.items():
            yield from find_links(child, (*pointer, key))
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from find_links(child, (*pointer, index))


def describe(pointer: Pointer, entry: Mapping[str, Any], used_names: set[str]) -> Artifact:
    """The artifact for an object that `find_links` found. Its name is added to `used_names`."""
    key = next(step for step in reversed(pointer) if isinstance(step, str))
    kind = IMAGE if pointer[0] == IMAGES_PART else key
    name, content_type = KNOWN_FILES.get(kind, (kind, BINARY))
    if isinstance(entry.get("filename"), str):
        name = entry["filename"]
    attributes = {field_name: value for field_name, value in entry.items() if field_name != LINK_FIELD}
    return Artifact(unique_name(safe_name(name), used_names), kind, pointer, content_type, attributes)


def safe_name(name: str) -> str:
    """`name` as one harmless path segment: no separators, control characters or leading dots, and not too long."""
    cleaned = _UNSAFE.sub("_", unicodedata.normalize("NFC", name)).strip(" .") or "file"
    stem, suffix = posixpath.splitext(cleaned)
    suffix = suffix[:16]
    room = MAX_NAME_BYTES - len(suffix.encode())
    return stem.encode()[:room].decode(errors="ignore") + suffix


def unique_name(name: str, used_names: set[str]) -> str:
    """`name`, numbered if it is in use. The result is added to `used_names`."""
    # Compared without case, since users save artifacts on file systems that ignore it.
    stem, suffix = posixpath.splitext(name)
    number = len(used_names)
    while name.casefold() in used_names:
        number += 1
        name = f"{stem}-{number}{suffix}"
    used_names.add(name.casefold())
    return name
