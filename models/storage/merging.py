"""Joins newly parsed pages with a job's stored result, in the staging area."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from typing import Any, Final
from uuid import UUID

from domain.errors import ResultLost
from domain.job.coverage import document_numbers, join_pages, result_provenance
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.page_sets import PageSet
from domain.job.states import FROM_LOCAL_PARSER, Provenance
from domain.job.submission import result_paths
from domain.result.margins import with_margins
from domain.result.missing_files import with_missing_files
from domain.result.page_warnings import with_current_summary
from domain.result.stored import pages_of
from models.storage.archive_merge import (
    Side,
    lists_pages,
    merge_archives,
    page_number_of,
    pages_in_order,
    relink_page,
    rename_clashes,
)
from models.storage.result_archive import ResultArchive, open_archive, open_archive_at, write_archive
from models.storage.results import read_pages
from models.storage.store import Store, staged_path
from models.tables import Job

NO_PAGES: Final = ParsedDocument(())


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredArchive(StagedArchive):
    """The archive of `job`'s stored result, which may be in several files. It is read, and never moved."""

    job: Job


def with_provenance(parsed: ParsedDocument, provenance: Provenance) -> ParsedDocument:
    """The result with a provenance on each page that has none."""
    return replace(
        parsed, pages=tuple(replace(page, provenance=page.provenance or provenance) for page in parsed.pages)
    )


def read_stored(store: Store, job: Job) -> ParsedDocument:
    """A job's stored pages, each with its provenance. The archive stays where it is. Raises `ResultLost`."""
    parsed = with_provenance(pages_of(read_pages(store, job)), result_provenance(job))
    path, warnings = result_paths(str(job.parsed_path)).archive, tuple(job.warnings or ())
    archive = None if job.archive_bytes is None else StoredArchive(path, job.archive_bytes, job=job)
    return replace(parsed, archive=archive, warnings=warnings)


def with_archived_margins(store: Store, job_id: UUID, parsed: ParsedDocument) -> ParsedDocument:
    """The result with the headers and footers that releases up to 0.3.0 kept only in the archive.

    Raises:
        ResultLost: the archive is missing or damaged.
    """
    if all(page.header or page.footer or page.provenance in FROM_LOCAL_PARSER for page in parsed.pages):
        return parsed
    with ExitStack() as stack:
        archive = open_archive_of(stack, store, job_id, parsed)
        part: Any = None if archive is None else archive.load_part("markdown")
    if not lists_pages(part):
        return parsed
    entries = {page_number_of(entry): entry for entry in part["pages"]}
    return replace(parsed, pages=tuple(with_margins(page, entries.get(page.page_number, {})) for page in parsed.pages))


def with_document_numbers(
    store: Store, job: Job, asked: PageSet | None, parsed: ParsedDocument
) -> AbstractContextManager[ParsedDocument]:
    """The result of a request for the `asked` pages with the page numbers of the document, in its archive too."""
    numbering = document_numbers(asked or PageSet(), parsed.pages)
    if numbering and job.pages_guessed and job.parsed_path is not None:
        with suppress(ResultLost):
            if [page.text for page in parsed.pages] == [page.text for page in read_stored(store, job).pages]:
                numbering = {}  # The range began after the document's end, and the provider ignored it.
    return merged(store, job.job_id, NO_PAGES, parsed, PageSet(), numbering) if numbering else nullcontext(parsed)


@contextmanager
def merged(
    store: Store,
    job_id: UUID,
    stored: ParsedDocument,
    new: ParsedDocument,
    needed: PageSet,
    numbering: Mapping[int, int] | None = None,
) -> Iterator[ParsedDocument]:
    """Yield both results as one, with a staged archive of its own. Only `needed` pages may replace stored ones.

    Args:
        numbering: other numbers for the new pages.

    Raises:
        ResultLost: an archive is missing or damaged.
    """
    numbering = numbering or {}
    with ExitStack() as staged:
        with ExitStack() as sources:
            old_archive = open_archive_of(sources, store, job_id, stored)
            new_archive = open_archive_of(sources, store, job_id, new)
            renamed = rename_clashes([Side(old_archive, ())], new_archive)
            relinked = [
                replace(relink_page(page, renamed), page_number=numbering.get(page.page_number, page.page_number))
                for page in new.pages
            ]
            pages, taken = join_pages(stored.pages, relinked, needed)
            sides = [
                Side(old_archive, [page for page in pages if page.page_number not in taken]),
                Side(new_archive, [page for page in pages if page.page_number in taken], renamed, numbering),
            ]
            parsed = staged.enter_context(as_one(store, job_id, sides, (*stored.warnings, *new.warnings)))
        yield with_current_summary(parsed, [stored.pages, new.pages])


@contextmanager
def as_one(store: Store, job_id: UUID, sides: Sequence[Side], warnings: Iterable[str]) -> Iterator[ParsedDocument]:
    """Yield the sides' pages with one staged archive, which is deleted afterwards unless the block has moved it."""
    path = staged_path(job_id)
    archive = None
    warnings = tuple(dict.fromkeys(warnings))
    try:
        if any(side.archive is not None for side in sides):
            with store.writing(path) as writer, write_archive(writer) as archive_writer:
                merge_archives(archive_writer, sides)
            archive = StagedArchive(path, writer.content.size)
            warnings = with_missing_files(warnings, archive_writer.artifacts)
        yield ParsedDocument(pages_in_order(sides), archive, warnings)
    finally:
        store.discard(path)


def open_archive_of(stack: ExitStack, store: Store, job_id: UUID, parsed: ParsedDocument) -> ResultArchive | None:
    """Open a staged or stored result's archive on `stack`. Raises `ResultLost`."""
    if parsed.archive is None:
        return None
    if isinstance(parsed.archive, StoredArchive):
        return stack.enter_context(open_archive(store, parsed.archive.job))
    return stack.enter_context(open_archive_at(store, parsed.archive.path, job_id))
