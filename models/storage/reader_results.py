"""A completed job's pages and images as the provider's v1 interface presents them, for the reader and its webhook."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final, Literal, Self

from domain.job.page_sets import PageSet
from domain.result.artifacts import IMAGE, Artifact
from domain.result.completeness import Completeness
from domain.result.image_pages import INDEX_IN_NAME, PAGE_IN_NAME
from domain.result.reader_format import ReaderFormat, with_notice
from domain.result.stored import pages_of
from models.jobs.reader_jobs import format_of
from models.jobs.redo import job_with_result
from models.storage.completeness import completeness_of
from models.storage.result_archive import ResultArchive, open_archive
from models.storage.results import read_pages
from models.storage.store import Store
from models.tables import Job

Json = dict[str, Any]
Content = Literal["md", "text"]

_NUMBERING: Final = "LlamaIndex's reader calls these options max_pages and target_pages, and counts pages from 0."
_IMAGE_LINK: Final = re.compile(r'(?:\]\(|src=")([^\s()"\[\]]{1,300})[)"]')


@dataclass(frozen=True)
class ReaderSource:
    """What the database says about a result. With it, reading the result needs only the store.

    Args:
        job: the job that holds the result, which may have redone the one that was asked for.
        format: that of the job that was asked for.
    """

    job: Job
    format: ReaderFormat
    completeness: Completeness

    @classmethod
    def of(cls, requested: Job) -> Self:
        """The source of a completed job's result."""
        job = job_with_result(requested)
        return cls(job, format_of(requested), reader_completeness(job))


class ReaderResult:
    """An open result.

    Attributes:
        job: the job whose result this is, which may have redone the one that was asked for.
        archive: the full result; None if there are only pages, as in a result stored by release 0.1.
        stored, parsed_pages: the pages as `read_pages` returns them, and as objects.
    """

    def __init__(self, store: Store, source: ReaderSource, archive: ResultArchive | None) -> None:
        self.job = source.job
        self.archive = archive
        self.stored = read_pages(store, source.job)
        self.parsed_pages = pages_of(self.stored).pages
        # The pages tell which failed even if the job's row does not.
        failed = [page.page_number for page in self.parsed_pages if not page.success]
        self.completeness: Completeness = {**source.completeness, "failed_pages": failed}
        self._format = source.format

    def part_by_page(self, name: str) -> Mapping[int, Json]:
        """The pages of one part of the provider's response, by page number; empty if it sent no such part."""
        return {} if self.archive is None else by_page(self.archive.load_part(name))

    @cached_property
    def pages(self) -> list[Json]:
        """Every page, including failed ones: `page`, `text`, `md`, `status`, and its header and footer."""
        markdown = self.part_by_page("markdown")
        # A page whose Markdown failed may still have raw text.
        texts = {} if all(page.success for page in self.parsed_pages) else self.part_by_page("text")
        pages = []
        for stored in self.parsed_pages:
            page = replace(stored, text=stored.text or texts.get(stored.page_number, {}).get("text") or "")
            header, footer = (markdown.get(page.page_number, {}).get(name) for name in ("header", "footer"))
            pages.append(
                {
                    "page": page.page_number,
                    "text": self._format.text(page),
                    "md": self._format.markdown(page, header, footer),
                    "status": "OK" if page.success else "ERROR",
                    "error": page.error,
                    "pageHeaderMarkdown": header,
                    "pageFooterMarkdown": footer,
                }
            )
        return pages

    def separated(self, content: Content) -> str:
        """All pages with the job's page separator between them."""
        return self._with_truncation(self._format.join([(page["page"], page[content]) for page in self.pages]))

    def continuous(self, content: Content) -> str:
        """All pages with a blank line between them."""
        return self._with_truncation("\n\n".join(filter(None, (page[content].strip("\n") for page in self.pages))))

    def _with_truncation(self, text: str) -> str:
        """Add a notice to the text of a truncated result. `load_data` drops everything but the text."""
        if not self.job.truncated:
            return text
        return with_notice(
            text, "The result is truncated here. To get the rest, parse the document again with a higher max_pages."
        )

    def images_by_page(self) -> Mapping[int, list[Json]]:
        """The stored images of each page, in v1's shape.

        An image that could not be downloaded is only in the warnings: the reader would abandon all images over it.
        """
        artifacts = () if self.archive is None else self.archive.artifacts.values()
        images = [artifact for artifact in artifacts if artifact.kind == IMAGE and artifact.is_stored]
        images_by_page: dict[int, list[Json]] = {page.page_number: [] for page in self.parsed_pages}
        if images and images_by_page:
            linked = {
                name: page.page_number
                for page in reversed(self.parsed_pages)
                for name in _IMAGE_LINK.findall(page.markdown)
            }
            offset = _index_offset(images, images_by_page)
            for image in images:
                # An image whose page cannot be told is listed on the first, so that it can still be downloaded.
                number = next(
                    (n for n in _page_hints(image, linked, offset) if n in images_by_page), next(iter(images_by_page))
                )
                images_by_page[number].append(_image(image))
        return images_by_page

    def webhook_fields(self) -> Json:
        """The body that a v1 webhook receiver expects."""
        images = self.images_by_page()
        return {
            "txt": self.separated("text"),
            "md": self.separated("md"),
            "json": [{**page, "images": images[page["page"]]} for page in self.pages],
            "images": [image["name"] for page_images in images.values() for image in page_images],
            **self.completeness,
        }


@contextmanager
def open_reader_result(store: Store, source: ReaderSource) -> Iterator[ReaderResult]:
    """A completed job's result.

    Raises:
        ResultLost: it is missing or damaged.
        StoreUnavailable: the store can't be read now.
    """
    with open_archive(store, source.job) as archive:
        yield ReaderResult(store, source, archive)


def reader_completeness(job: Job) -> Completeness:
    """`completeness_of`, with a note on how its advice applies to the reader."""
    completeness = completeness_of(job)
    if completeness["truncated"] or completeness["failed_pages"] != []:
        completeness["warnings"] = [*completeness["warnings"], _NUMBERING]
    return completeness


def by_page(part: object) -> Mapping[int, Json]:
    """The pages of a part of a v2 response, by page number."""
    pages = part.get("pages") if isinstance(part, dict) else None
    return {page["page_number"]: page for page in pages or () if isinstance(page, dict) and "page_number" in page}


def _page_hints(image: Artifact, linked: Mapping[str, int], offset: int) -> Iterator[int]:
    """Candidates for an image's page, best first. v2 lists images without their pages."""
    if len(recorded := PageSet.parse(image.pages)) == 1:
        yield recorded.last
    if isinstance(number := image.attributes.get("page_number"), int):
        yield number
    if match := PAGE_IN_NAME.search(image.name):
        yield int(match[1])
    if (name := str(image.attributes.get("filename"))) in linked:
        yield linked[name]
    if match := INDEX_IN_NAME.search(image.name):
        yield int(match[1]) + offset


def _index_offset(images: Sequence[Artifact], page_numbers: Collection[int]) -> int:
    """What to add to the index in an image's name to get its page number.

    Names such as ``img_p0_1.png`` count pages from 0 in v1. v2 does not document it, so check that they fit.
    """
    indexes = [int(match[1]) for image in images if (match := INDEX_IN_NAME.search(image.name))]
    return max((1, 0), key=lambda offset: sum(index + offset in page_numbers for index in indexes))


def _image(image: Artifact) -> Json:
    box, category = image.attributes.get("bbox"), image.attributes.get("category")
    box = box if isinstance(box, dict) else {}
    return {
        "name": image.name,
        "type": "full_page_screenshot" if category == "screenshot" else category,
        "x": box.get("x"),
        "y": box.get("y"),
        "width": box.get("w"),
        "height": box.get("h"),
    }
