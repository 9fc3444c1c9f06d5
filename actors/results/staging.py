"""Stages a result's files and moves them to their final paths."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

from actors.results.merging import with_provenance
from domain.job.columns import JobColumns, ResultColumns
from domain.job.coverage import pages_from, provenance_of
from domain.job.documents import ParsedDocument
from domain.job.local_version import LOCAL_VERSION, local_version_of
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.stored import page_chunks
from models.jobs.records import StoredFile
from models.storage.placement import placing
from models.storage.store import Store, staged_path
from models.tables import Document, Job


@dataclass
class StagedResult:
    """A result whose Markdown and pages are written to the staging area."""

    store: Store
    parsed: ParsedDocument
    provenance: Provenance
    truncated: bool
    is_paged: bool
    markdown: StoredFile
    pages: StoredFile
    markdown_staged: str
    pages_staged: str
    local_version: int
    in_place: bool = False

    @property
    def size(self) -> int:
        """The bytes of all its files."""
        return self.markdown.size + self.pages.size + (self.parsed.archive.size if self.parsed.archive else 0)

    def job_columns(self, markdown_path: str) -> JobColumns:
        """The job's columns that describe the result."""
        parsed, pages = self.parsed, self.parsed.pages
        return {
            "provenance": self.provenance,
            "truncated": self.truncated,
            "failed_pages": [page.page_number for page in parsed.failed_pages],
            "parsed_path": markdown_path,
            "parsed_sha256": self.markdown.sha256,
            "parsed_pages": len(pages) if self.is_paged else None,
            "paid_pages": len(pages_from(pages, self.provenance, Provenance.REAL, Provenance.CACHED)),
            "local_pages": len(pages_from(pages, self.provenance, Provenance.LOCAL)),
            "local_version": self.local_version,
            "fallback_pages": str(pages_from(pages, self.provenance, Provenance.MOCK)) or None,
            "archive_bytes": None if parsed.archive is None else parsed.archive.size,
            "warnings": list(parsed.warnings),
        }

    def placing(
        self, document: Document, markdown_path: str, is_wanted: Callable[[], bool]
    ) -> AbstractContextManager[None]:
        """Enter this before the transaction that calls `move_into_place`; see `placement.placing`."""
        return placing(self.store, document.document_id, self._moves(markdown_path), is_wanted)

    def _moves(self, markdown_path: str) -> dict[str, str]:
        paths, archive = result_paths(markdown_path), self.parsed.archive
        moves = {} if archive is None else {archive.path: paths.archive}
        return moves | {self.pages_staged: paths.pages, self.markdown_staged: markdown_path}

    def move_into_place(self, markdown_path: str) -> ResultColumns:
        """Move the files, and the archive if there is one, to their paths. Returns the columns of the result's row."""
        self.store.move_all(self._moves(markdown_path))
        self.in_place = True
        return {
            "provenance": self.provenance,
            "markdown_path": markdown_path,
            "markdown_sha256": self.markdown.sha256,
            "markdown_bytes": self.markdown.size,
            "stored_bytes": self.size,
            "pages_path": result_paths(markdown_path).pages,
            "pages": len(self.parsed.pages),
            "failed_pages": len(self.parsed.failed_pages),
            "truncated": self.truncated,
        }


@contextmanager
def stage_result(
    store: Store,
    job: Job,
    parsed: ParsedDocument,
    provenance: Provenance,
    *,
    truncated: bool,
    is_paged: bool = True,
    reasons: Mapping[int, str] | None = None,
) -> Iterator[StagedResult]:
    """Write a result's Markdown and pages, a page at a time. They are deleted unless the block puts them in place.

    `provenance` is that of the pages without their own. For `reasons`, see `page_chunks`.
    """
    markdown_staged, pages_staged = staged_path(job.job_id), staged_path(job.job_id)
    staged, overall = None, provenance_of(parsed.pages, provenance)
    if overall is Provenance.MIXED:
        parsed = with_provenance(parsed, provenance)
    try:
        pages = _write(store, pages_staged, page_chunks(parsed, overall, truncated, reasons))
        markdown = _write(store, markdown_staged, markdown_chunks(parsed, is_paged=is_paged))
        # A job that got local pages before an upgrade still has them.
        version = local_version_of(job) or LOCAL_VERSION
        staged = StagedResult(
            store, parsed, overall, truncated, is_paged, markdown, pages, markdown_staged, pages_staged, version
        )
        yield staged
    finally:
        if staged is None or not staged.in_place:
            store.discard(markdown_staged)
            store.discard(pages_staged)


def markdown_chunks(parsed: ParsedDocument, *, is_paged: bool) -> Iterator[bytes]:
    """A result's Markdown in UTF-8. A result that came in one piece stays as it came: its sender knows its hash."""
    pieces = parsed.markdown_pieces() if is_paged else [parsed.pages[0].markdown or parsed.pages[0].text]
    return (piece.encode() for piece in pieces)


def _write(store: Store, path: str, chunks: Iterable[bytes]) -> StoredFile:
    with store.writing(path, allow_empty=True) as writer:
        for chunk in chunks:
            writer.write(chunk)
    return writer.content
