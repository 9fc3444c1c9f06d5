"""Takes some pages out of a job's stored result, with all that belongs to them and nothing of the other pages."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final
from uuid import UUID

from domain.errors import Permanent
from domain.job.coverage import pages_from, result_provenance
from domain.job.documents import ParsedDocument, ParsedPage, StagedArchive
from domain.job.page_sets import PageSet
from domain.job.spanning_options import spanning_option
from domain.job.states import FROM_PROVIDER
from domain.result.artifacts import FILES_PART, IMAGE, IMAGES_PART, Artifact, has_links
from domain.result.image_pages import linking_pages, possible_pages
from domain.result.missing_files import with_missing_files
from domain.result.page_warnings import with_current_summary
from domain.result.stored import pages_of
from models.storage.archive_format import ArchiveWriter, ResultArchive, open_archive_at, write_archive
from models.storage.archive_merge import (
    TEXT_SEPARATOR,
    WHOLE_TEXTS,
    Content,
    Side,
    from_part,
    is_json_lines,
    lists_pages,
    merge_archives,
    merge_part,
    page_number_of,
    split_lines,
    whole_text,
    write_file,
)
from models.storage.result_archive import open_archive
from models.storage.results import read_pages
from models.storage.store import Store, staged_path
from models.tables import Job

_ABOUT_THE_JOB: Final = frozenset({"job_metadata", "raw_parameters"})
"""Parts that describe the provider's job, and have no content of any page."""
_PER_PAGE_FILES: Final = ("raw_words", "grounded_items", "stripped_markdown", "forms")
"""Files that only an option brings, and that no part has a copy of."""
_SEPARATED_TEXT: Final = "concatenated_stripped_markdown"


class CannotCut(Permanent):
    """These pages cannot be taken out of this result without losing something that was ordered."""

    reason = "cannot_cut"


@dataclass(frozen=True)
class _Cut:
    """The chosen pages of an open result, and their files. `files` is None if all of the result is chosen."""

    side: Side
    images: Sequence[Artifact] = ()
    files: Sequence[tuple[Artifact, Content]] | None = None


@contextmanager
def cut_pages(
    store: Store, source: Job, pages: PageSet, job_id: UUID, *, same_selection: bool = False
) -> Iterator[ParsedDocument]:
    """Yield some pages of `source`'s complete or partial result, with an archive that is staged for `job_id`.

    Each page keeps its provenance and reason. The archive is deleted afterwards, unless the block has moved it.

    Args:
        same_selection: the job wants the source's other pages too, so a file that cannot be divided is kept whole.

    Raises:
        CannotCut: the message says why.
        ResultLost: the result is missing or damaged.
        StoreUnavailable: the store cannot be read or written now.
    """
    with ExitStack() as stack:
        whole = _open_stored(stack, store, source, pages)
        cut = _choose(whole, pages, source.options, same_selection)
        parsed = stack.enter_context(_staged(store, job_id, cut, tuple(source.warnings or ())))
        yield with_current_summary(parsed, [whole.pages])


@contextmanager
def only_pages(
    store: Store, job_id: UUID, parsed: ParsedDocument, pages: PageSet, options: Mapping[str, Any]
) -> Iterator[ParsedDocument]:
    """`cut_pages` for a result that is staged, and was made with `options`."""
    with ExitStack() as stack:
        archive = None
        if parsed.archive is not None:
            archive = stack.enter_context(open_archive_at(store, parsed.archive.path, job_id))
        cut = _choose(Side(archive, parsed.pages), pages, options, same_selection=False)
        yield stack.enter_context(_staged(store, job_id, cut, parsed.warnings))


def _open_stored(stack: ExitStack, store: Store, source: Job, wanted: PageSet) -> Side:
    if source.parsed_path is None or source.parsed_pages is None:
        raise CannotCut("The job has no result that is divided into pages.")
    provenance = result_provenance(source)
    stored = pages_of(read_pages(store, source)).pages
    pages = [replace(page, provenance=page.provenance or provenance) for page in stored]
    if source.archive_bytes is None and wanted & pages_from(pages, FROM_PROVIDER, default=provenance):
        raise CannotCut("The result was stored with Markdown and text only.")
    return Side(stack.enter_context(open_archive(store, source)), pages)


@contextmanager
def _staged(store: Store, job_id: UUID, cut: _Cut, warnings: tuple[str, ...]) -> Iterator[ParsedDocument]:
    path = staged_path(job_id)
    archive = None
    try:
        if cut.side.archive is not None:
            with store.writing(path) as writer, write_archive(writer) as archive_writer:
                _write(archive_writer, cut)
            warnings = with_missing_files(warnings, archive_writer.artifacts)
            archive = StagedArchive(path, writer.content.size, warnings)
        yield ParsedDocument(tuple(cut.side.pages), archive, warnings)
    finally:
        store.discard(path)


def _choose(whole: Side, wanted: PageSet, options: Mapping[str, Any], same_selection: bool) -> _Cut:
    if absent := wanted - whole.numbers:
        raise CannotCut(f"The result lacks {absent.describe_with_noun()}.")
    side = Side(whole.archive, [page for page in whole.pages if page.page_number in wanted])
    if whole.archive is None or wanted == whole.numbers:
        return _Cut(side)
    if not same_selection and (option := spanning_option(options)) is not None:
        raise CannotCut(f"The output of the option {option!r} spans pages.")
    images, unplaced = _choose_images(whole, wanted)
    files, undivided = _choose_files(whole, side)
    if same_selection:
        return _Cut(side, [*images, *unplaced], [*files, *((file, partial(side.chunks, file)) for file in undivided)])
    # No option asked for the other images and files, so the job does without them.
    if unplaced and (options.get("output_options") or {}).get("images_to_save"):
        raise CannotCut(f"Nothing tells which page the image {unplaced[0].name!r} is from.")
    for file in undivided:
        if not file.kind.startswith(_PER_PAGE_FILES):
            continue
        if file.is_stored:
            raise CannotCut(f"The file {file.name!r} is not divided by page.")
        # It is cut when it arrives; see `cut_download`.
        files.append((replace(file, pages=str(wanted)), partial(side.chunks, file)))
    return _Cut(side, images, files)


def _choose_images(whole: Side, wanted: PageSet) -> tuple[list[Artifact], list[Artifact]]:
    """The images of the wanted pages, and those that may be from a wanted page or from another."""
    images = {name: artifact for name, artifact in whole.artifacts.items() if artifact.kind == IMAGE}
    if not images:
        return [], []
    assert whole.archive is not None
    links = linking_pages(images, _texts(whole.archive, whole.pages))
    possible = possible_pages(list(images.values()), whole.numbers, links)
    chosen, unplaced = [], []
    for name, image in images.items():
        inside = possible[name] & wanted
        linking = links.get(name, PageSet()) & wanted
        if linking or inside == possible[name]:
            chosen.append(replace(image, pages=str(inside or linking)))
        elif inside:
            unplaced.append(replace(image, pages=str(possible[name])))
    return chosen, unplaced


def _texts(archive: ResultArchive, pages: Sequence[ParsedPage]) -> Iterator[tuple[int, str]]:
    """Everything in which a page may link to an image."""
    for page in pages:
        yield page.page_number, page.markdown
    items = archive.load_part("items")
    if lists_pages(items):
        for entry in items["pages"]:
            yield page_number_of(entry), json.dumps(entry, ensure_ascii=False)


def _choose_files(whole: Side, side: Side) -> tuple[list[tuple[Artifact, Content]], list[Artifact]]:
    """The files that are divided by page, with their content for `side`'s pages, and the other files."""
    chosen, undivided = [], []
    for stored in side.artifacts.values():
        if stored.kind == IMAGE:
            continue
        file = replace(stored, pointer=(stored.pointer[0], stored.kind))
        content = _cut_file(whole, side, file) or from_part(file, [side])
        if content is None:
            undivided.append(file)
        else:
            chosen.append((replace(file, size=None, sha256=None, error=None, origin=None), content))
    return chosen, undivided


def _cut_file(whole: Side, side: Side, file: Artifact) -> Content | None:
    if file.kind in WHOLE_TEXTS:
        return partial(whole_text, WHOLE_TEXTS[file.kind], [side])
    if not file.is_stored:
        return None
    if file.kind == _SEPARATED_TEXT:
        return _cut_separated_text(whole, side, file)
    with suppress(ValueError):
        if is_json_lines(file):
            if all(number for number, _ in _numbered_lines(side, file)):
                return lambda: (line + b"\n" for number, line in _numbered_lines(side, file) if number in side.numbers)
        elif file.content_type.endswith("json") or file.name.endswith(".json"):
            value = _entries_of(json.loads(b"".join(side.chunks(file))), side.numbers)
            if value is not None:
                encoded = json.dumps(value).encode()
                return lambda: [encoded]
    return None


def cut_download(file: Artifact, chunks: Iterable[bytes]) -> Iterator[bytes]:
    """The entries of `file.pages` in a per-page file that was missing when those pages were cut. Raises `CannotCut`."""
    wanted = PageSet.parse(file.pages)
    try:
        if is_json_lines(file):
            for line in filter(bytes.strip, split_lines(chunks)):
                number = page_number_of(json.loads(line))
                if not number:
                    raise ValueError("A line has no page number.")
                if number in wanted:
                    yield line + b"\n"
        elif (value := _entries_of(json.loads(b"".join(chunks)), wanted)) is not None:
            yield json.dumps(value).encode()
        else:
            raise ValueError("The file lists no pages.")
    except ValueError:
        raise CannotCut("the file is not divided by page") from None


def _cut_separated_text(whole: Side, side: Side, file: Artifact) -> Content | None:
    numbers = [page.page_number for page in whole.pages if page.success]
    texts = b"".join(side.chunks(file)).split(TEXT_SEPARATOR)
    if len(texts) != len(numbers):
        return None
    kept = [text for number, text in zip(numbers, texts, strict=True) if number in side.numbers]
    return lambda: [TEXT_SEPARATOR.join(kept)]


def _numbered_lines(side: Side, file: Artifact) -> Iterator[tuple[int, bytes]]:
    for line in split_lines(side.chunks(file)):
        if line.strip():
            yield page_number_of(json.loads(line)), line


def _entries_of(value: Any, numbers: PageSet) -> dict[str, Any] | None:
    """A part or file with the entries of some pages; None if it is not divided by page.

    Its other fields, such as the metadata of the document, describe all pages and become null.
    """
    if not lists_pages(value) or not all(map(page_number_of, value["pages"])):
        return None
    return {**dict.fromkeys(value), "pages": [entry for entry in value["pages"] if page_number_of(entry) in numbers]}


def _write(writer: ArchiveWriter, cut: _Cut) -> None:
    side = cut.side
    assert side.archive is not None
    if cut.files is None:
        merge_archives(writer, [side])
        return
    part: Any
    for name in side.archive.parts:
        if name == IMAGES_PART:
            part = _write_images(writer, side, cut.images)
        elif has_links(name):
            part = _write_files(writer, side, name, cut.files)
        elif name in WHOLE_TEXTS:
            part = merge_part(name, [side], partial(write_file, writer))
        elif name in _ABOUT_THE_JOB:
            part = _with_page_count(side.load(name), len(side.pages))
        else:
            part = _entries_of(side.load(name), side.numbers)
        if part is not None:
            writer.add_part(name, json.dumps(part).encode())


def _write_images(writer: ArchiveWriter, side: Side, images: Sequence[Artifact]) -> dict[str, Any]:
    entries = []
    for index, image in enumerate(images):
        entry = dict(image.attributes)
        if "index" in entry:
            entry["index"] = index
        moved = replace(image, pointer=(IMAGES_PART, "images", index), attributes=entry)
        write_file(writer, moved, partial(side.chunks, image))
        entries.append({**entry, "presigned_url": None})
    return {"images": entries, "total_count": len(entries)}


def _write_files(
    writer: ArchiveWriter, side: Side, part: str, files: Sequence[tuple[Artifact, Content]]
) -> dict[str, Any]:
    described = side.load(part) if part == FILES_PART else None
    kinds = {file.kind for file in side.artifacts.values()}
    # Entries without a file say that the provider made none.
    entries = {kind: entry for kind, entry in (described or {}).items() if kind not in kinds}
    for file, content in files:
        if file.pointer[0] == part:
            entries[file.kind] = {**write_file(writer, file, content).attributes, "presigned_url": None}
    return entries


def _with_page_count(part: Any, page_count: int) -> Any:
    if isinstance(part, dict) and "job_pages" in part:
        return {**part, "job_pages": page_count}
    return part
