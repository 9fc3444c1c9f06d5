"""Stages a result's files and moves them to their final paths."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property

from domain.job.columns import JobColumns, ResultColumns
from domain.job.coverage import needed_pages, provenance_of
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.local_version import LOCAL_VERSION, local_version_of
from domain.job.page_sets import PageSet
from domain.job.parts import Part, numbers_of
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.long_pages import with_long_page_warning
from domain.result.missing_files import has_missing_files
from domain.result.page_warnings import with_current_summary
from domain.result.parts import StoredPart, by_provenance, combined_sha256, overlay, pages_to_add, parts_to_keep, union
from domain.result.stored import markdown_chunks, page_chunks
from models.jobs.records import StoredFile
from models.storage.merging import StoredArchive, as_one, open_archive_of, with_archived_margins, with_provenance
from models.storage.placement import placing
from models.storage.results import parts_of, readable_parts
from models.storage.store import Store, staged_path
from models.storage.stored_parts import OpenPart, join_parts, open_part, require_part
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
    earlier: Sequence[StoredPart] = ()
    """The job's parts that stay as they are. With any, `parsed` is only the newest part."""
    earlier_failed: PageSet = field(default_factory=PageSet)

    @property
    def size(self) -> int:
        """The bytes of all files of the job's result."""
        return self._own_size + sum(part.size for part in self.earlier)

    @property
    def _own_size(self) -> int:
        return self.markdown.size + self.pages.size + (self.parsed.archive.size if self.parsed.archive else 0)

    @cached_property
    def _own_pages(self) -> Mapping[Provenance, PageSet]:
        return by_provenance(self.parsed.pages, self.provenance)

    @cached_property
    def pages_by_provenance(self) -> Mapping[Provenance, PageSet]:
        """All pages of the job's result."""
        return overlay([*(part.pages for part in self.earlier), self._own_pages])

    def pages_from(self, *kinds: Provenance) -> PageSet:
        """The pages of the job's result whose provenance is one of `kinds`."""
        return union({kind: pages for kind, pages in self.pages_by_provenance.items() if kind in kinds})

    @property
    def failed(self) -> PageSet:
        """The pages of the job's result that could not be read."""
        own = PageSet.of(page.page_number for page in self.parsed.failed_pages)
        return (self.earlier_failed - union(self._own_pages)) | own

    def job_columns(self, markdown_path: str) -> JobColumns:
        """The job's columns that describe the result."""
        parsed = self.parsed
        archive_bytes = None if parsed.archive is None else parsed.archive.size
        columns: JobColumns = {
            "provenance": self.provenance,
            "truncated": self.truncated,
            "failed_pages": [page.page_number for page in parsed.failed_pages],
            "parsed_path": markdown_path,
            "parsed_sha256": self.markdown.sha256,
            "parsed_pages": len(parsed.pages) if self.is_paged else None,
            "paid_pages": len(self.pages_from(Provenance.REAL, Provenance.CACHED)),
            "local_pages": len(self.pages_from(Provenance.ROUTED)),
            "local_version": self.local_version,
            "fallback_pages": str(self.pages_from(Provenance.STAND_IN)) or None,
            "archive_bytes": archive_bytes,
            "warnings": list(parsed.warnings),
            "parts": None,
        }
        if self.earlier:
            newest = StoredPart(markdown_path, self.markdown.sha256, archive_bytes, self._own_pages, self._own_size)
            columns |= self._columns_of_parts([*self.earlier, newest])
        return columns

    def _columns_of_parts(self, parts: Sequence[StoredPart]) -> JobColumns:
        kinds = list(self.pages_by_provenance) or [self.provenance]
        return {
            "provenance": kinds[0] if len(kinds) == 1 else Provenance.MIXED,
            "failed_pages": list(self.failed),
            "parsed_sha256": combined_sha256([part.sha256 for part in parts]),
            "parsed_pages": len(union(self.pages_by_provenance)),
            "archive_bytes": sum(part.archive_bytes or 0 for part in parts) or None,
            "parts": [part.encode() for part in parts],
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
        pages = store.write(pages_staged, page_chunks(parsed, overall, truncated, reasons), allow_empty=True)
        markdown = store.write(markdown_staged, markdown_chunks(parsed, is_paged=is_paged), allow_empty=True)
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


@contextmanager
def stage_part(store: Store, job: Job, part: Part, *, keep_stored: bool = True) -> Iterator[StagedResult]:
    """Stage pages that join those that a job has stored, if any, at a cost in proportion to the new ones.

    The stored parts usually stay as they are. They are merged into one set of files with the last part.

    Args:
        keep_stored: False to do without the stored parts that are lost; see `readable_pages`.

    Raises:
        ResultLost: a stored part is missing or damaged.
    """
    stored = parts_of(store, job) if keep_stored else readable_parts(store, job)
    stored_pages = union(overlay([earlier.pages for earlier in stored]))
    failed = PageSet.of(job.failed_pages or ()) & stored_pages
    pages = pages_to_add(part.parsed.pages, stored_pages, failed, needed_pages(job))
    warnings = part.parsed.warnings
    if stored:
        warnings = tuple(dict.fromkeys((*(job.warnings or ()), *warnings)))
    parsed = replace(part.parsed, pages=pages, warnings=warnings)
    truncated = _is_truncated(job, part, page_count=len(stored_pages | numbers_of(parsed)))

    # Late files are added to one archive, so a result that waits for some is not kept in parts.
    kept_count = 0
    if keep_stored and not part.is_final and not has_missing_files(warnings):
        kept_count = parts_to_keep([len(earlier.numbers) for earlier in stored], len(pages))
    kept, to_merge = stored[:kept_count], stored[kept_count:]
    if kept:
        require_part(store, kept[-1], job.job_id)
    reasons = part.reasons
    summarized: list[Sequence[ParsedPage]] = [part.parsed.pages]
    with ExitStack() as stack:
        if to_merge or isinstance(parsed.archive, StoredArchive):
            with ExitStack() as sources:
                opened = [open_part(sources, store, earlier, job.job_id) for earlier in to_merge]
                summarized += [earlier.pages for earlier in opened]
                archive = open_archive_of(sources, store, job.job_id, parsed)
                opened.append(OpenPart(with_provenance(parsed, part.provenance).pages, archive, reasons or {}))
                sides, reasons = join_parts(opened)
                parsed = stack.enter_context(as_one(store, job.job_id, sides, warnings))
        parsed = with_current_summary(parsed, summarized)
        parsed = with_long_page_warning(parsed, part.provenance)
        # Unless they have just been bought, the pages may be from an earlier release.
        if to_merge or part.provenance is not Provenance.REAL:
            parsed = with_archived_margins(store, job.job_id, parsed)
        pending = None if part.is_final else reasons
        staging = stage_result(
            store, job, parsed, part.provenance, truncated=truncated, is_paged=part.is_paged, reasons=pending
        )
        staged = stack.enter_context(staging)
        if kept:
            staged.earlier = kept
            staged.earlier_failed = failed
        yield staged


def _is_truncated(job: Job, part: Part, *, page_count: int) -> bool:
    lacks_counted_pages = part.is_paged and not job.pages_guessed and page_count < (job.pages or 0)
    return bool(part.remaining) or part.may_go_on or lacks_counted_pages
