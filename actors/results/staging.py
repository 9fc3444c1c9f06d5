"""Stages a result's files and moves them to their final paths."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from typing import Any

from domain.job.documents import ParsedDocument
from domain.job.results import page_chunks
from domain.job.states import Provenance
from domain.job.submission import archive_path, pages_path
from models.jobs.records import StoredFile
from models.storage.placement import placing
from models.storage.store import Store, staged_path
from models.tables import Document, Job


@dataclass
class StagedResult:
    """A result whose Markdown and pages are written to the staging area."""

    store: Store
    parsed: ParsedDocument
    truncated: bool
    markdown: StoredFile
    pages: StoredFile
    markdown_staged: str
    pages_staged: str
    in_place: bool = False

    @property
    def archive_columns(self) -> dict[str, Any]:
        """The job's columns that describe the archive."""
        archive = self.parsed.archive
        return {"archive_bytes": None if archive is None else archive.size, "warnings": list(self.parsed.warnings)}

    def placing(
        self, document: Document, markdown_path: str, is_wanted: Callable[[], bool]
    ) -> AbstractContextManager[None]:
        """Enter this before the transaction that calls `move_into_place`; see `placement.placing`."""
        return placing(self.store, document.document_id, self._moves(document, markdown_path), is_wanted)

    def _moves(self, document: Document, markdown_path: str) -> dict[str, str]:
        ids, archive = (document.user_id, document.document_id), self.parsed.archive
        moves = {} if archive is None else {archive.path: archive_path(*ids)}
        return moves | {self.pages_staged: pages_path(*ids), self.markdown_staged: markdown_path}

    def move_into_place(self, document: Document, markdown_path: str) -> dict[str, Any]:
        """Move the files, and the archive if there is one, to their paths. Returns the columns of the result's row."""
        self.store.move_all(self._moves(document, markdown_path))
        self.in_place = True
        return {
            "markdown_path": markdown_path,
            "markdown_sha256": self.markdown.sha256,
            "markdown_bytes": self.markdown.size,
            "stored_bytes": self.markdown.size + self.pages.size + (self.archive_columns["archive_bytes"] or 0),
            "pages_path": pages_path(document.user_id, document.document_id),
            "pages": len(self.parsed.pages),
            "failed_pages": len(self.parsed.failed_pages),
            "truncated": self.truncated,
        }


@contextmanager
def stage_result(
    store: Store, job: Job, parsed: ParsedDocument, provenance: Provenance, *, truncated: bool, is_paged: bool
) -> Iterator[StagedResult]:
    """Write a result's Markdown and pages, a page at a time. They are deleted unless the block puts them in place."""
    markdown_staged, pages_staged = staged_path(job.job_id), staged_path(job.job_id)
    staged = None
    try:
        pages = _write(store, pages_staged, page_chunks(parsed, provenance, truncated))
        markdown = _write(store, markdown_staged, markdown_chunks(parsed, is_paged=is_paged))
        staged = StagedResult(store, parsed, truncated, markdown, pages, markdown_staged, pages_staged)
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
