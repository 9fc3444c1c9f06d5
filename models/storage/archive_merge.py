"""Merges the archives of results that have different pages of one document.

Files are copied in chunks. The parts of the provider's response are decoded one at a time.
"""

import heapq
import json
import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.job.page_sets import PageSet
from domain.result.artifacts import FILES_PART, IMAGE, IMAGES_PART, Artifact, has_links, unique_name
from domain.result.image_pages import possible_pages
from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import page_fields
from models.storage.archive_format import ArchiveWriter, ResultArchive

WHOLE_TEXTS: Final = {"markdown_full": "markdown_full", "text_full": "text_full", "fullText": "text_full"}
"""Parts and files that hold the whole document as one text, and the part that rebuilds each from the pages."""
_PART_FILES: Final = {"md": "markdown", "json": "items"} | {name: name for name in PART_BUILDERS}
"""Files with the same content as a part. The local parser makes none, so its pages are added from the part."""
TEXT_SEPARATOR: Final = b"\n\n---\n\n"

Content = Callable[[], Iterable[bytes]]
"""Reads a file in chunks, as often as it is called."""
AddFile = Callable[[Artifact, Content], Artifact]
"""Adds a file to the merged archive, and returns it with its size and hash."""


@dataclass
class Side:
    """One of the results, with the pages that it contributes.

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
            if page_number_of(entry) in self.numbering:
                entry["page_number"] = self.numbering[page_number_of(entry)]
        return value

    def chunks(self, artifact: Artifact) -> Iterator[bytes]:
        """The bytes of one of its files."""
        assert self.archive is not None
        return self.archive.iter_artifact(artifact.name)


def rename_clashes(earlier: Sequence[Side], new: ResultArchive | None) -> dict[str, str]:
    """New names for those of `new`'s images whose name an earlier side uses for another file."""
    if new is None:
        return {}
    taken = {
        side.renamed.get(name, name).casefold(): artifact
        for side in earlier
        for name, artifact in side.artifacts.items()
    }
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


def relink_page(page: ParsedPage, renamed: Mapping[str, str]) -> ParsedPage:
    """A page with its links to renamed images changed."""
    if not renamed:
        return page
    return replace(
        page,
        markdown=relink(page.markdown, renamed),
        header=relink(page.header, renamed),
        footer=relink(page.footer, renamed),
    )


def merge_archives(writer: ArchiveWriter, sides: Sequence[Side]) -> None:
    """Write one archive that reads as if all pages had been parsed together. `sides` are in the order of arrival."""
    for name in part_names(sides):
        part = merge_part(name, sides, partial(write_file, writer))
        writer.add_part(name, json.dumps(part).encode())


def part_names(sides: Sequence[Side]) -> list[str]:
    """The parts of the provider's response that any side has."""
    return list(dict.fromkeys(name for side in sides if side.archive is not None for name in side.archive.parts))


def merge_part(name: str, sides: Sequence[Side], add_file: AddFile) -> Any:
    """One part of the provider's response for all pages. The files that it describes are passed to `add_file`."""
    if name == IMAGES_PART:
        return _merge_images(add_file, sorted(sides, key=lambda side: side.numbers.spans))
    if has_links(name):
        return _merge_files(add_file, name, sides)
    if name in WHOLE_TEXTS:
        return _rebuild(WHOLE_TEXTS[name], pages_in_order(sides))
    return _merge_json([(side, side.load(name)) for side in sides])


def pages_in_order(sides: Sequence[Side]) -> tuple[ParsedPage, ...]:
    """The pages that the sides contribute."""
    return tuple(sorted((page for side in sides for page in side.pages), key=lambda page: page.page_number))


def with_size(artifact: Artifact, size: int | None, sha256: str | None) -> Artifact:
    """A file that was joined from several, once it has been measured."""
    return replace(artifact, size=size, sha256=sha256, attributes={**artifact.attributes, "size_bytes": size})


def write_file(writer: ArchiveWriter, artifact: Artifact, content: Content) -> Artifact:
    """An `AddFile` that writes to an archive. A file without a hash is one that was joined or cut."""
    if not artifact.is_stored:
        writer.add_missing(artifact, str(artifact.error))
        return artifact
    writer.add_artifact(artifact, content())
    written = writer.artifacts[-1]
    if artifact.sha256 is None:
        writer.artifacts[-1] = with_size(written, written.size, written.sha256)
    return writer.artifacts[-1]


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
        merged["pages"] = sorted(
            (page for side, pages in lists for page in pages if _owns(side, page)), key=page_number_of
        )
    return merged


def page_number_of(entry: Any) -> int:
    """The page number of an entry in a list of pages; 0 if it has none."""
    number = entry.get("page_number") if isinstance(entry, dict) else None
    return number if isinstance(number, int) else 0


def _owns(side: Side, entry: Any) -> bool:
    return not page_number_of(entry) or page_number_of(entry) in side.numbers


def _merge_images(add_file: AddFile, sides: Sequence[Side]) -> dict[str, Any]:
    entries: list[dict[str, Any]] = []
    written: set[str] = set()
    for side in sides:
        for image in _images_of(side):
            name = side.renamed.get(image.name, image.name)
            if name in written:
                continue
            entry = dict(image.attributes)
            if name != image.name:
                entry["filename"] = name
            if "index" in entry:
                entry["index"] = len(entries)
            moved = replace(image, name=name, pointer=(IMAGES_PART, "images", len(entries)), attributes=entry)
            add_file(moved, partial(side.chunks, image))
            entries.append({**entry, "presigned_url": None})
            written.add(name)
    return {"images": entries, "total_count": len(entries)}


def _images_of(side: Side) -> list[Artifact]:
    """A side's images. If their names or the page numbers change, each records the pages that it may be from."""
    images = [artifact for artifact in side.artifacts.values() if artifact.kind == IMAGE]
    if not side.numbering and not side.renamed:
        return images
    possible = possible_pages(images, PageSet.of(side.numbering) or side.numbers, links={})
    recorded = []
    for image in images:
        numbers = PageSet.of(side.numbering.get(number, number) for number in possible[image.name])
        recorded.append(replace(image, pages=str(numbers) or None))
    return recorded


def _merge_files(add_file: AddFile, part: str, sides: Sequence[Side]) -> dict[str, Any]:
    """Join the files of each kind. One that cannot be joined, such as a spreadsheet, is kept for each range."""
    entries: dict[str, Any] = {}
    by_kind: dict[str, list[tuple[Side, Artifact]]] = {}
    for side in sides:
        described = side.load(part) if part == FILES_PART else None
        if isinstance(described, dict):
            entries |= described
        of_side = {file.kind: file for file in side.artifacts.values() if file.pointer[0] == part}
        for kind, file in of_side.items():
            by_kind.setdefault(kind, []).append((side, replace(file, pointer=(part, kind))))
    used = {name.casefold() for side in sides for name in (*side.artifacts, *side.renamed.values())}
    for files in by_kind.values():
        for file, content in _files_of_kind(files, sides, used):
            entries[file.kind] = {**add_file(file, content).attributes, "presigned_url": None}
    return entries


def _files_of_kind(
    files: Sequence[tuple[Side, Artifact]], sides: Sequence[Side], used_names: set[str]
) -> Iterator[tuple[Artifact, Content]]:
    """One file for all pages if the format allows that, or else each side's own."""
    first_side, first = files[0]
    covered_pages = sum(len(side.pages) for side, file in files if file.is_stored)
    lacks_pages = covered_pages < sum(len(side.pages) for side in sides)
    content = from_part(first, sides) if lacks_pages else None
    content = content or _joined(first, files, sides)
    if content is not None:
        yield replace(first, size=None, sha256=None, error=None, origin=None), content
        return
    yield first, partial(first_side.chunks, first)
    for side, later in files[1:]:
        if _is_same(first, later):
            continue
        label = str(side.numbers.first(1)) or "more"
        stem, suffix = posixpath.splitext(later.name)
        name = unique_name(f"{stem}-from-page-{label}{suffix}", used_names)
        kind = f"{later.kind}_from_page_{label}"
        yield replace(later, name=name, kind=kind, pointer=(later.pointer[0], kind)), partial(side.chunks, later)


def from_part(artifact: Artifact, sides: Sequence[Side]) -> Content | None:
    """The content for all pages of a file that one side lacks; None if no part has that content."""
    part = _PART_FILES.get(artifact.kind)
    if part is None or part in WHOLE_TEXTS:
        return None
    if artifact.content_type.endswith("json"):
        return lambda: [json.dumps(_merge_json([(side, side.load(part)) for side in sides])).encode()]
    if f"{part}_full" in WHOLE_TEXTS:
        return partial(whole_text, f"{part}_full", sides)
    return None


def _joined(artifact: Artifact, files: Sequence[tuple[Side, Artifact]], sides: Sequence[Side]) -> Content | None:
    """The content of one file for all pages; None if its format does not allow that."""
    if artifact.kind in WHOLE_TEXTS:
        return partial(whole_text, WHOLE_TEXTS[artifact.kind], sides)
    if (len(files) < 2 and not files[0][0].numbering) or not all(file.is_stored for _, file in files):
        return None
    files = sorted(files, key=lambda found: found[0].numbers.spans)
    if is_json_lines(artifact):
        return lambda: (line for _, line in heapq.merge(*(_lines(*found) for found in files), key=lambda pair: pair[0]))
    if artifact.content_type.startswith("text/"):
        return lambda: (
            chunk for at, (side, file) in enumerate(files) for chunk in _prefixed(at > 0, side.chunks(file))
        )
    return _joined_json(files) if artifact.content_type.endswith("json") else None


def _joined_json(files: Sequence[tuple[Side, Artifact]]) -> Content | None:
    try:
        values = [(side, side.decode(b"".join(side.chunks(file)))) for side, file in files]
    except ValueError:
        return None
    if not all(lists_pages(value) for _, value in values):
        return None
    encoded = json.dumps(_merge_json(values)).encode()
    return lambda: [encoded]


def lists_pages(value: Any) -> bool:
    """True for a decoded part or file that has an entry for each page."""
    return isinstance(value, dict) and isinstance(value.get("pages"), list)


def whole_text(name: str, sides: Sequence[Side]) -> list[bytes]:
    """The content of a file in `WHOLE_TEXTS`."""
    return [_rebuild(name, pages_in_order(sides)).encode()]


def is_json_lines(artifact: Artifact) -> bool:
    """True for a file with one JSON value on each line."""
    return artifact.name.endswith(".jsonl") or artifact.content_type.endswith("ndjson")


def _prefixed(separated: bool, chunks: Iterable[bytes]) -> Iterator[bytes]:
    if separated:
        yield TEXT_SEPARATOR
    yield from chunks


def _lines(side: Side, file: Artifact) -> Iterator[tuple[int, bytes]]:
    """The lines of a JSON Lines file that belong to a side's pages, with their page numbers."""
    for line in split_lines(side.chunks(file)):
        entry = None
        with suppress(ValueError):
            entry = side.decode(line)
        if line and _owns(side, entry):
            is_changed = entry is not None and (side.renamed or side.numbering)
            yield page_number_of(entry), (json.dumps(entry).encode() if is_changed else line) + b"\n"


def split_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """The lines of a file, without their ends."""
    rest = b""
    for chunk in chunks:
        *lines, rest = (rest + chunk).split(b"\n")
        yield from lines
    yield rest


def _is_same(one: Artifact, other: Artifact) -> bool:
    return one.name == other.name and one.sha256 is not None and one.sha256 == other.sha256
