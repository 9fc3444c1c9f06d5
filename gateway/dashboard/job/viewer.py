"""Prepares a few pages of a document and of its result, to be shown side by side."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from domain.errors import DocumentRefused, NotFound, ResultLost, StoreUnavailable, Waiting
from domain.job.coverage import has_readable_result
from domain.job.documents import ParsedPage
from domain.result.artifacts import IMAGE, Artifact
from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import pages_of
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dependencies import Dependencies
from gateway.http.urls import url
from gateway.v1.results.parts import ResultParts, is_missing_on_fast_tier, open_parts
from models.tables import Job
from parsegate_local.file_kind import HEAD_BYTES, preview_kind
from parsegate_local.pool import ParserInternalError

PAGES_PER_VIEW: Final = 10
MAX_PLAIN_CHARACTERS: Final = 50_000
FORMATS: Final = {
    "markdown": ("Markdown", ".md"),
    "text": ("Text", ".txt"),
    "json": ("JSON", ".json"),
    "items": ("Items", ".items.json"),
    "metadata": ("Page metadata", ".metadata.json"),
    "forms": ("Forms", ".forms.json"),
}
"""The label and file name suffix of each result format."""


@dataclass(frozen=True)
class PageView:
    """A page of the result. `html` is sanitized; it is None if the page must be shown as `plain` text."""

    page: ParsedPage
    html: str | None
    is_shortened: bool

    @property
    def plain(self) -> str:
        return _content(self.page)[:MAX_PLAIN_CHARACTERS].encode(errors="replace").decode()


@dataclass
class DocumentView:
    """What the job page shows of a document.

    `numbers` lists every page of the result, and `start` is the index of the first one in `pages`. `is_unpaged` marks
    a result that arrived as one text. `problem` is why a stored file could not be read.
    """

    has_original: bool = False
    has_preview: bool = False
    pages: Sequence[PageView] = ()
    numbers: Sequence[int] = ()
    start: int = 0
    is_unpaged: bool = False
    formats: dict[str, tuple[str, str]] = field(default_factory=dict)
    artifacts: Sequence[Artifact] = ()
    problem: ResultLost | StoreUnavailable | None = None

    @property
    def previous(self) -> int | None:
        return self.numbers[max(0, self.start - PAGES_PER_VIEW)] if self.start else None

    @property
    def next(self) -> int | None:
        return next(iter(self.numbers[self.start + PAGES_PER_VIEW :]), None)


def load_view(dependencies: Dependencies, job: Job, first_page: int) -> DocumentView:
    """Load the pages from `first_page` on. Blocks, but does not use the database."""
    view = DocumentView()
    try:
        if job.document.raw_sha256 is not None and job.replaced_by is None:
            with suppress(NotFound), dependencies.store.open_lazily(job.document.raw_path) as content:
                view.has_original, view.has_preview = True, preview_kind(content.read(HEAD_BYTES)) is not None
        if has_readable_result(job):
            with open_parts(dependencies.store, job) as parts:
                _add_downloads(view, parts)
                pages = pages_of(parts.pages).pages
            view.numbers = [page.page_number for page in pages]
            view.is_unpaged = job.parsed_pages is None and len(pages) == 1
            later = (index for index, number in enumerate(view.numbers) if number >= first_page)
            view.start = next(later, max(0, len(pages) - 1))
            view.pages = _render(dependencies, job, pages[view.start : view.start + PAGES_PER_VIEW], view.artifacts)
    except (ResultLost, StoreUnavailable) as error:
        view.problem = error
    return view


def _add_downloads(view: DocumentView, parts: ResultParts) -> None:
    archive = parts.archive
    rebuilt = [name for name in PART_BUILDERS if not is_missing_on_fast_tier(parts.job, archive, name)]
    available = {"markdown", "text", "json", *rebuilt, *(archive.parts if archive else ())}
    view.formats = {name: described for name, described in FORMATS.items() if name in available}
    view.artifacts = sorted(archive.artifacts.values() if archive else (), key=lambda each: each.kind == IMAGE)


def _render(
    dependencies: Dependencies, job: Job, pages: Sequence[ParsedPage], artifacts: Sequence[Artifact]
) -> list[PageView]:
    urls = {
        name: url(JOBS_PATH, job.job_id, "artifacts", image.name)
        for image in artifacts
        if image.kind == IMAGE and image.is_stored and "svg" not in image.content_type.lower()
        for name in (str(image.attributes.get("filename", image.name)), image.name)
    }
    try:
        rendered = dependencies.renderers.render_markdown([page.markdown for page in pages], urls)
    except (DocumentRefused, Waiting, StoreUnavailable, ParserInternalError):
        rendered = [("", False)] * len(pages)
    return [
        PageView(page, html, is_shortened) if html.strip() else PageView(page, None, _is_too_long(page))
        for page, (html, is_shortened) in zip(pages, rendered, strict=True)
    ]


def _content(page: ParsedPage) -> str:
    return page.markdown or page.text


def _is_too_long(page: ParsedPage) -> bool:
    return len(_content(page)) > MAX_PLAIN_CHARACTERS
