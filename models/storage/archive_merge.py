"""Merges the archive of newly parsed pages with that of a job's earlier pages.

Files are copied in chunks. The parts of the provider's response are decoded one at a time.
"""

from __future__ import annotations

import heapq
import json
import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.job.page_sets import PageSet
from domain.result.artifacts import FILES_PART, IMAGE, IMAGES_PART, Artifact, has_links, unique_name
from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import page_fields
from models.storage.result_archive import ArchiveWriter, ResultArchive

_WHOLE_TEXTS: Final = {"markdown_full": "markdown_full", "text_full": "text_full", "fullText": "text_full"}
"""Parts and files that hold the whole document as one text, and the part that rebuilds each from the pages."""
_PART_FILES: Final = {"md": "markdown", "json": "items"} | {name: name for name in PART_BUILDERS}
"""Files with the same content as a part. The local parser makes none, so its pages are added from the part."""
_TEXT_SEPARATOR: Final = b"\n\n---\n\n"


@dataclass
class Side:
    """One of the two results, with the pages that it contributes.

    Args:
        renamed: its images' new names.
        numbering: the numbers in `pages`, by those in the archive, if they differ.
    """

    archive: ResultArchive | None
    pages: Sequence[ParsedPage]
    renamed: Mapping[str, str] = field(default_factory=dict)
    numbering: Mapping[int, int] = field(default_factory=dict)

    @property
    def artifacts(self) -> Mapping[str, Artifact]:
        """Its files by name."""
        return {} if self.archive is None else self.archive.artifacts

    @cached_property
    def numbers(self) -> PageSet:
        """The numbers of `pages`."""
        return PageSet.of(page.page_number for page in self.pages)

    def load(self, name: str) -> Any:
        """A decoded part. One that the archive lacks is rebuilt from the pages, if possible."""
        encoded = None if self.archive is None else self.archive.read_part(name)
        if encoded is None:
            return _rebuild(name, self.pages) if name in PART_BUILDERS else None
        return json.loads(encoded) if has_links(name) else self.decode(encoded)

    def decode(self, encoded: bytes) -> Any:
        """Decode a part, a file or one page's line, with the new image names and page numbers."""
        value = json.loads(relink(encoded.decode(), self.renamed) if self.renamed else encoded)
        pages = value.get("pages") if isinstance(value, dict) else None
        for entry in pages if isinstance(pages, list) else [value]:
            if _number(entry) in self.numbering:
                entry["page_number"] = self.numbering[_number(entry)]
        return value

    def chunks(self, artifact: Artifact) -> Iterator[bytes]:
        """The bytes of one of its files."""
        assert self.archive is not None
        return self.archive.iter_artifact(artifact.name)


def rename_clashes(old: ResultArchive | None, new: ResultArchive | None) -> dict[str, str]:
    """New names for those of `new`'s images whose name `old` uses for another file."""
    if old is None or new is None:
        return {}
    taken = {name.casefold(): artifact for name, artifact in old.artifacts.items()}
    used = {*taken, *(name.casefold() for name in new.artifacts)}
    return {
        name: unique_name(name, used)
        for name, image in new.artifacts.items()
        if image.kind == IMAGE and name.casefold() in taken and not _is_same(image, taken[name.casefold()])
    }


def relink(text: str, renamed: Mapping[str, str]) -> str:
    """Markdown, HTML or JSON text with its links to renamed images changed."""
    if not renamed:
        return text
    names = "|".join(map(re.escape, renamed))
    return re.sub(rf"""(?<=[("'</])({names})(?=[)"'>\\ ])""", lambda match: renamed[match[1]], text)


def merge_archives(writer: ArchiveWriter, old: Side, new: Side) -> None:
    """Write one archive that reads as if all pages had been parsed together."""
    sides = old, new
    names = dict.fromkeys(name for side in sides if side.archive is not None for name in side.archive.parts)
    pages = sorted((*old.pages, *new.pages), key=lambda page: page.page_number)
    used = {name.casefold() for side in sides for name in (*side.artifacts, *side.renamed.values())}
    for name in names:
        if name == IMAGES_PART:
            part = _merge_images(writer, sorted(sides, key=lambda side: side.numbers.spans))
        elif has_links(name):
            part = _merge_files(writer, name, old, new, pages, used)
        elif name in _WHOLE_TEXTS:
            part = _rebuild(_WHOLE_TEXTS[name], pages)
        else:
            part = _merge_json([(side, side.load(name)) for side in sides])
        writer.add_part(name, json.dumps(part).encode())


def _rebuild(name: str, pages: Sequence[ParsedPage]) -> Any:
    return PART_BUILDERS[name]({"pages": [page_fields(page) for page in pages]})


def _merge_json(values: Sequence[tuple[Side, Any]]) -> Any:
    """Join the `pages` of objects in page order. Every other field has its latest value that is not null."""
    present = [(side, value) for side, value in values if value is not None]
    if not present or not all(isinstance(value, dict) for _, value in present):
        return present[-1][1] if present else None
    merged: dict[str, Any] = {}
    for _, value in present:
        merged |= {key: child for key, child in value.items() if child is not None or key not in merged}
    lists = [(side, value["pages"]) for side, value in present if isinstance(value.get("pages"), list)]
    if lists:
        merged["pages"] = sorted((page for side, pages in lists for page in pages if _owns(side, page)), key=_number)
    return merged


def _number(entry: Any) -> int:
    """The page number of an entry in a list of pages; 0 if it has none."""
    number = entry.get("page_number") if isinstance(entry, dict) else None
    return number if isinstance(number, int) else 0


def _owns(side: Side, entry: Any) -> bool:
    return not _number(entry) or _number(entry) in side.numbers


def _merge_images(writer: ArchiveWriter, sides: Sequence[Side]) -> dict[str, Any]:
    entries, written = list[dict[str, Any]](), set[str]()
    for side in sides:
        for image in side.artifacts.values():
            name = side.renamed.get(image.name, image.name)
            if image.kind != IMAGE or name in written:
                continue
            entry = {**image.attributes, **({} if name == image.name else {"filename": name})}
            entry |= {"index": len(entries)} if "index" in entry else {}
            moved = replace(image, name=name, pointer=(IMAGES_PART, "images", len(entries)), attributes=entry)
            _copy(writer, side, image, moved)
            entries.append({**entry, "presigned_url": None})
            written.add(name)
    return {"images": entries, "total_count": len(entries)}


def _merge_files(
    writer: ArchiveWriter, part: str, old: Side, new: Side, pages: Sequence[ParsedPage], used: set[str]
) -> dict[str, Any]:
    """Join the files of each kind. One that cannot be joined, such as a spreadsheet, is kept for each range."""
    olds, news = ({a.kind: a for a in side.artifacts.values() if a.pointer[0] == part} for side in (old, new))
    entries: dict[str, Any] = {}
    for side in (old, new):
        described = side.load(part) if part == FILES_PART else None
        entries |= described if isinstance(described, dict) else {}

    def describe(key: str) -> None:
        stored = writer.artifacts[-1]
        entries[key] = {**stored.attributes, "presigned_url": None}

    for kind in olds | news:
        files = [(side, found[kind]) for side, found in ((old, olds), (new, news)) if kind in found]
        first = replace(files[0][1], pointer=(part, kind))
        lacks_pages = len(files) == 1 and old.pages and new.pages
        lacks_file = not all(file.is_stored for _, file in files)
        from_part = _from_part(first, (old, new), pages) if lacks_pages or lacks_file else None
        if (chunks := from_part or _joined(first, files, pages)) is not None:
            writer.add_artifact(first, chunks)
            stored = writer.artifacts[-1]
            writer.artifacts[-1] = replace(stored, attributes={**stored.attributes, "size_bytes": stored.size})
            describe(kind)
            continue
        _copy(writer, *files[0], first)
        describe(kind)
        if len(files) > 1 and not _is_same(first, later := files[1][1]):
            label = str(new.numbers.first(1)) or "more"
            (stem, suffix), key = posixpath.splitext(later.name), f"{kind}_from_page_{label}"
            name = unique_name(f"{stem}-from-page-{label}{suffix}", used)
            _copy(writer, new, later, replace(later, name=name, kind=key, pointer=(part, key)))
            describe(key)
    return entries


def _from_part(artifact: Artifact, sides: Sequence[Side], pages: Sequence[ParsedPage]) -> list[bytes] | None:
    """The content for all pages of a file that one side lacks; None if no part has that content."""
    part = _PART_FILES.get(artifact.kind)
    if part is None or part in _WHOLE_TEXTS:
        return None
    if artifact.content_type.endswith("json"):
        return [json.dumps(_merge_json([(side, side.load(part)) for side in sides])).encode()]
    return [_rebuild(f"{part}_full", pages).encode()] if f"{part}_full" in _WHOLE_TEXTS else None


def _joined(
    artifact: Artifact, files: Sequence[tuple[Side, Artifact]], pages: Sequence[ParsedPage]
) -> Iterable[bytes] | None:
    """The content of one file for all pages; None if its format does not allow that."""
    if artifact.kind in _WHOLE_TEXTS:
        return [_rebuild(_WHOLE_TEXTS[artifact.kind], pages).encode()]
    if (len(files) < 2 and not files[0][0].numbering) or not all(file.is_stored for _, file in files):
        return None
    files = sorted(files, key=lambda found: found[0].numbers.spans)
    if artifact.name.endswith(".jsonl") or artifact.content_type.endswith("ndjson"):
        return (line for _, line in heapq.merge(*(_lines(*found) for found in files), key=lambda pair: pair[0]))
    if artifact.content_type.startswith("text/"):
        return (chunk for at, (side, file) in enumerate(files) for chunk in _prefixed(at > 0, side.chunks(file)))
    if artifact.content_type.endswith("json"):
        with suppress(ValueError):
            values = [(side, side.decode(b"".join(side.chunks(file)))) for side, file in files]
            if all(isinstance(value, dict) and "pages" in value for _, value in values):
                return [json.dumps(_merge_json(values)).encode()]
    return None


def _prefixed(separated: bool, chunks: Iterable[bytes]) -> Iterator[bytes]:
    if separated:
        yield _TEXT_SEPARATOR
    yield from chunks


def _lines(side: Side, file: Artifact) -> Iterator[tuple[int, bytes]]:
    """The lines of a JSON Lines file that belong to a side's pages, with their page numbers."""
    for line in _split_lines(side.chunks(file)):
        entry = None
        with suppress(ValueError):
            entry = side.decode(line)
        if line and _owns(side, entry):
            is_changed = entry is not None and (side.renamed or side.numbering)
            yield _number(entry), (json.dumps(entry).encode() if is_changed else line) + b"\n"


def _split_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    rest = b""
    for chunk in chunks:
        *lines, rest = (rest + chunk).split(b"\n")
        yield from lines
    yield rest


def _copy(writer: ArchiveWriter, side: Side, source: Artifact, target: Artifact) -> None:
    if source.is_stored:
        writer.add_artifact(target, side.chunks(source))
    else:
        writer.add_missing(target, str(source.error))


def _is_same(one: Artifact, other: Artifact) -> bool:
    return one.name == other.name and one.sha256 is not None and one.sha256 == other.sha256
