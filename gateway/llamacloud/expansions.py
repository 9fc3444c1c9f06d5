"""The `expand` values of ``GET /api/v2/parse/{job_id}``, served from the stored result."""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Annotated, Any, Final, Protocol

from pydantic import Field

from domain.result.artifacts import FILES_PART, IMAGES_PART, LINK_FIELD, Artifact, has_links
from gateway.http.problems import Problem
from gateway.llamacloud.job_metadata import identifies_job, job_metadata, sanitize_metadata
from gateway.v1.results.parts import OPTIONAL_ON_FAST_TIER, ResultParts, is_missing_on_fast_tier
from models.storage.result_archive import ResultArchive
from models.tables import Job

CONTENT: Final = ("markdown", "text", "items", "metadata", "forms", "markdown_full", "text_full")
"""Expansions that carry parsed content."""
FILES: Final[Mapping[str, str]] = {
    **{
        f"{key}_content_metadata": key
        for key in (*CONTENT, "raw_words", "xlsx", "stripped_markdown", "concatenated_stripped_markdown")
    },
    "output_pdf_content_metadata": "outputPDF",
}
"""Expansions that describe one file, each with its key in `result_content_metadata`."""
REBUILT_FILES: Final = ("text", "markdown", "items", "metadata")
"""Files that are made from the inline result if the provider described none under that key."""
_KEY_ALIASES: Final[Mapping[str, str]] = {"md": "markdown", "fullText": "text_full", "json": "items"}
"""Alternative keys that appear in some of the provider's documentation."""
USAGE: Final = "usage"
EXPANSIONS: Final = (*CONTENT, "job_metadata", *FILES, USAGE, IMAGES_PART, FILES_PART)
_EXPANSION: Final = f"({'|'.join(EXPANSIONS)})?"
Expansion = Annotated[str, Field(pattern=f"^{_EXPANSION}(,{_EXPANSION})*$")]
"""One or more comma-separated expansions."""

Fields = dict[str, bytes]
"""A response's top-level fields as JSON text, so that large stored parts are never decoded."""


class ResultLinks(Protocol):
    """Builds a job's signed URLs, for an artifact or for one of `REBUILT_FILES`."""

    def to_artifact(self, artifact: Artifact) -> str: ...

    def to_rebuilt(self, key: str) -> str: ...


def validate_expansions(requested: Iterable[str]) -> list[str]:
    """Return the requested expansions without duplicates. Raise a 400 `Problem` if one is unknown."""
    names = list(dict.fromkeys(requested))
    if unknown := [name for name in names if name not in EXPANSIONS]:
        raise Problem(400, "unknown_expansion", f"Invalid expand values: {', '.join(unknown)[:200]}")
    return names


def check_available(job: Job, archive: ResultArchive | None, names: Iterable[str]) -> None:
    """Raise the provider's 400 error for an expansion that a completed ``fast`` job does not have."""
    for name in names:
        if is_missing_on_fast_tier(job, archive, name):
            subject = OPTIONAL_ON_FAST_TIER[name].capitalize()
            raise Problem(400, "not_on_fast", f"{subject} expansion is not available for FAST tier jobs.")


def null_fields(names: Sequence[str]) -> Fields:
    """Return the requested fields as null, for a job without a result."""
    return {FILES_PART if name in FILES else name: b"null" for name in names if name != USAGE}


def expand(parts: ResultParts, names: Sequence[str], image_filenames: Collection[str], links: ResultLinks) -> Fields:
    """Return a result's requested fields, plus those that the provider always sends.

    Args:
        image_filenames: the images to list; empty for all.

    Raises:
        Problem: see `check_available`.
        ResultLost, StoreUnavailable: the result cannot be read.
    """
    check_available(parts.job, parts.archive, names)
    fields = _unrequested(parts, links)
    for name in names:
        if name in CONTENT:
            fields[name] = parts.read_json(name) or b"null"
        elif name == "job_metadata":
            page_count = parts.job.parsed_pages or len(parts.pages["pages"])
            fields[name] = _encode(job_metadata(parts.job, parts.archive, page_count))
        elif name == IMAGES_PART:
            fields[name] = _encode(_images(parts, image_filenames, links))
        elif name in FILES and (described := _load_with_links(parts, name, links)):
            fields[name] = _encode(described)
    if files := _files(parts, names, links):
        fields[FILES_PART] = _encode(files)
    return fields


def reads_content(names: Iterable[str]) -> bool:
    """True if one of the expansions may need the result's pages. A poll for the status does not."""
    return any(name not in {USAGE, IMAGES_PART} for name in names)


def join_fields(fields: Fields) -> Iterator[bytes]:
    """Join already encoded fields into a JSON object. There must be at least one."""
    for position, (name, value) in enumerate(fields.items()):
        yield b"%b%b:" % (b"," if position else b"{", _encode(name))
        yield value
    yield b"}"


def _unrequested(parts: ResultParts, links: ResultLinks) -> Fields:
    """Return the stored fields that belong to no expansion, which the provider must have sent unrequested."""
    archive, fields = parts.archive, Fields()
    if archive is None:
        return fields
    for name in archive.parts:
        if name in EXPANSIONS or identifies_job(name):
            continue
        if name == "raw_parameters":
            fields[name] = _encode(sanitize_metadata(archive.load_part(name), parts.job))
        elif has_links(name):
            fields[name] = _encode(_load_with_links(parts, name, links))
        else:
            fields[name] = archive.read_part(name) or b"null"
    return fields


def _images(parts: ResultParts, filenames: Collection[str], links: ResultLinks) -> dict[str, Any]:
    stored = _load_with_links(parts, IMAGES_PART, links) or {"images": [], "total_count": 0}
    if not filenames:
        return stored
    images = [image for image in stored.get("images") or () if image.get("filename") in filenames]
    return {**stored, "images": images, "total_count": len(images)}


def _files(parts: ResultParts, names: Sequence[str], links: ResultLinks) -> dict[str, Any]:
    """Build `result_content_metadata`. Keys with no expansion, such as `grounded_items`, are always included."""
    stored = _load_with_links(parts, FILES_PART, links)
    keys = [FILES[name] for name in names if name in FILES]
    if FILES_PART in names:
        keys += REBUILT_FILES
        keys += [_KEY_ALIASES.get(key, key) for key, entry in stored.items() if entry and entry.get("exists", True)]
    # Release 0.1 always had the keys of `REBUILT_FILES`, so another key for the same file does not replace them.
    described = {*stored, *(_KEY_ALIASES.get(key) for key in stored if _KEY_ALIASES.get(key) not in REBUILT_FILES)}
    undescribed = {key: _rebuilt_file(parts, key, links) for key in keys if key not in described}
    unrequested = set(FILES.values()) - set(keys)
    return undescribed | {key: entry for key, entry in stored.items() if _KEY_ALIASES.get(key, key) not in unrequested}


def _rebuilt_file(parts: ResultParts, key: str, links: ResultLinks) -> dict[str, Any]:
    content = parts.read_json(key) if key in REBUILT_FILES else None
    if content is None:
        return {"size_bytes": 0, "exists": False, LINK_FIELD: None}
    return {"size_bytes": len(content), "exists": True, LINK_FIELD: links.to_rebuilt(key)}


def _load_with_links(parts: ResultParts, name: str, links: ResultLinks) -> Any:
    stored = None if parts.archive is None else parts.archive.load_part_with_links(name, links.to_artifact)
    return {} if stored is None else stored


def _encode(value: object) -> bytes:
    return json.dumps(value).encode()
