"""Joins newly parsed pages with a job's stored result, in the staging area."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import replace
from typing import Final
from uuid import UUID

from domain.errors import ResultLost
from domain.job.coverage import document_numbers, join_pages
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.missing_files import with_missing_files
from domain.result.stored import pages_of
from models.storage.archive_merge import Side, merge_archives, relink, rename_clashes
from models.storage.result_archive import ResultArchive, open_archive_at, write_archive
from models.storage.results import read_pages
from models.storage.store import Store, staged_path
from models.tables import Attempt, Job

NO_PAGES: Final = ParsedDocument(())


def with_provenance(parsed: ParsedDocument, provenance: Provenance) -> ParsedDocument:
    """The result with a provenance on each page that has none."""
    return replace(
        parsed, pages=tuple(replace(page, provenance=page.provenance or provenance) for page in parsed.pages)
    )


def read_stored(store: Store, job: Job) -> ParsedDocument:
    """A job's stored pages, each with its provenance. The archive stays where it is. Raises `ResultLost`."""
    parsed = with_provenance(pages_of(read_pages(store, job)), Provenance(str(job.provenance)))
    path, warnings = result_paths(str(job.parsed_path)).archive, tuple(job.warnings or ())
    archive = None if job.archive_bytes is None else StagedArchive(path, job.archive_bytes)
    return replace(parsed, archive=archive, warnings=warnings)


def with_document_numbers(
    store: Store, job: Job, attempt: Attempt, parsed: ParsedDocument
) -> AbstractContextManager[ParsedDocument]:
    """An attempt's result with the page numbers of the document, in its archive too."""
    numbering = document_numbers(attempt, parsed.pages)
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
    path, archive, numbering = staged_path(job_id), None, numbering or {}
    warnings = tuple(dict.fromkeys((*stored.warnings, *new.warnings)))
    try:
        with ExitStack() as stack:
            old_archive, new_archive = (_open(stack, store, job_id, parsed) for parsed in (stored, new))
            renamed = rename_clashes([Side(old_archive, ())], new_archive)
            relinked = [
                replace(
                    page,
                    page_number=numbering.get(page.page_number, page.page_number),
                    markdown=relink(page.markdown, renamed),
                )
                for page in new.pages
            ]
            pages, taken = join_pages(stored.pages, relinked, needed)
            if old_archive is not None or new_archive is not None:
                old_side = Side(old_archive, [page for page in pages if page.page_number not in taken])
                new_side = Side(new_archive, [page for page in pages if page.page_number in taken], renamed, numbering)
                with store.writing(path) as writer, write_archive(writer) as archive_writer:
                    merge_archives(archive_writer, [old_side, new_side])
                archive = StagedArchive(path, writer.content.size)
                warnings = with_missing_files(warnings, archive_writer.artifacts)
        yield ParsedDocument(pages, archive, warnings)
    finally:
        store.discard(path)


def _open(stack: ExitStack, store: Store, job_id: UUID, parsed: ParsedDocument) -> ResultArchive | None:
    return None if parsed.archive is None else stack.enter_context(open_archive_at(store, parsed.archive.path, job_id))
