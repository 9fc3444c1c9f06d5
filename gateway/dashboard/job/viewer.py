"""Prepares a few pages of a document and of its result, to be shown side by side."""

import io
import pickle
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

import falcon.asgi

from domain.errors import DocumentRefused, NotFound, ResultLost, StoreUnavailable, Waiting
from domain.job.coverage import has_readable_result
from domain.job.documents import ParsedPage
from domain.job.states import Provenance
from domain.result.artifacts import IMAGE, Artifact
from domain.result.rebuilt_parts import PART_BUILDERS
from domain.result.stored import pages_of
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dependencies import Dependencies
from gateway.http.literal_pages import is_literal_page
from gateway.http.result_bodies import build_body, is_large
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.v1.results.parts import ResultParts, is_missing_on_fast_tier, open_parts
from models.storage.store import Store
from models.tables import Job
from parsegate_local.file_types.file_kind import HEAD_BYTES, preview_kind
from parsegate_local.file_types.text_kind import is_plain_text
from parsegate_local.pool import ParserInternalError

PAGES_PER_VIEW: Final = 10
MAX_PLAIN_CHARACTERS: Final = 200_000
MAX_CHARACTERS: Final = 8_000_000
"""How much of a page goes to the renderer. It shows far less, but does not count inline images."""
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
        return (self.page.markdown or self.page.text)[:MAX_PLAIN_CHARACTERS].encode(errors="replace").decode()


@dataclass
class DocumentView:
    """What the job page shows of a document.

    `numbers` lists the pages to step through, all or `only_paid`, and `start` is the index of the first one in `pages`.
    `is_unpaged` marks a result that arrived as one text. `problem` is why a stored file could not be read.
    """

    has_original: bool = False
    has_preview: bool = False
    is_text_file: bool = False
    pages: Sequence[PageView] = ()
    numbers: Sequence[int] = ()
    start: int = 0
    page_count: int = 0
    paid_count: int = 0
    only_paid: bool = False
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


async def read_view(
    dependencies: Dependencies, req: falcon.asgi.Request, job: Job, first_page: int, *, only_paid: bool
) -> DocumentView:
    """Read the pages from `first_page` on, as plain text. A result without paid pages ignores `only_paid`."""
    view = DocumentView()
    try:
        await run_in(dependencies.pool, _add_original, view, dependencies.store, job)
        if not has_readable_result(job):
            return view
        build = partial(_pickled_view, view, job, first_page, only_paid)
        body = await build_body(dependencies, req, job, build, in_child=await run_in(dependencies.pool, is_large, job))
    except (ResultLost, StoreUnavailable) as error:
        return replace(view, problem=error)
    try:
        with_result: DocumentView = await run_in(dependencies.pool, pickle.load, body.file)
    finally:
        await body.close()
    return with_result


def _add_original(view: DocumentView, store: Store, job: Job) -> None:
    if job.document.raw_sha256 is not None and job.replaced_by is None:
        with suppress(NotFound), store.open_lazily(job.document.raw_path) as content:
            head = content.read(HEAD_BYTES)
            view.has_preview = preview_kind(head) is not None
            view.is_text_file = is_plain_text(io.BytesIO(head), job.document.filename)
            view.has_original = True


def _pickled_view(view: DocumentView, job: Job, first_page: int, only_paid: bool, store: Store) -> Iterator[bytes]:
    """Add the job's result to the view."""
    with open_parts(store, job) as parts:
        _add_downloads(view, parts)
        pages = pages_of(parts.pages).pages
    view.is_unpaged = job.parsed_pages is None and len(pages) == 1
    paid = [page for page in pages if (page.provenance or job.provenance) == Provenance.REAL]
    view.page_count = len(pages)
    view.paid_count = len(paid)
    if only_paid and paid:
        view.only_paid = True
        pages = tuple(paid)
    view.numbers = [page.page_number for page in pages]
    later = (index for index, number in enumerate(view.numbers) if number >= first_page)
    view.start = next(later, max(0, len(pages) - 1))
    shown = pages[view.start : view.start + PAGES_PER_VIEW]
    if view.is_text_file:
        shown = tuple(replace(page, markdown="") if page.is_only_text else page for page in shown)
    view.pages = [_plain_view(page) for page in shown]
    yield pickle.dumps(view)


def _plain_view(page: ParsedPage) -> PageView:
    markdown = page.whole_markdown if page.markdown else ""
    beginning = replace(page, markdown=markdown[:MAX_CHARACTERS], text=page.text[:MAX_PLAIN_CHARACTERS])
    return PageView(beginning, None, len(markdown or page.text) > MAX_PLAIN_CHARACTERS)


def _add_downloads(view: DocumentView, parts: ResultParts) -> None:
    archive = parts.archive
    rebuilt = [name for name in PART_BUILDERS if not is_missing_on_fast_tier(parts.job, archive, name)]
    available = {"markdown", "text", "json", *rebuilt, *(archive.parts if archive else ())}
    view.formats = {name: described for name, described in FORMATS.items() if name in available}
    view.artifacts = sorted(archive.artifacts.values() if archive else (), key=lambda each: each.kind == IMAGE)


def render_pages(dependencies: Dependencies, job: Job, view: DocumentView) -> list[PageView]:
    """Render the view's pages as HTML, where that is possible. Blocks, but does not use the database."""
    urls = {
        name: url(JOBS_PATH, job.job_id, "artifacts", image.name)
        for image in view.artifacts
        if image.kind == IMAGE and image.is_stored and "svg" not in image.content_type.lower()
        for name in (str(image.attributes.get("filename", image.name)), image.name)
    }
    pages = [(plain.page.markdown, is_literal_page(job, plain.page)) for plain in view.pages]
    try:
        rendered = dependencies.renderers.render_markdown(pages, urls)
    except DocumentRefused, Waiting, StoreUnavailable, ParserInternalError:
        return list(view.pages)
    return [
        PageView(plain.page, html, is_shortened or len(plain.page.markdown) == MAX_CHARACTERS)
        if html.strip()
        else plain
        for plain, (html, is_shortened) in zip(view.pages, rendered, strict=True)
    ]
