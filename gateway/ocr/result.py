"""A job's stored result, page by page, with the notices that say what it is not.

The clients store whatever text they get and ignore unknown fields, so a notice has to be in the text.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

import msgspec

from domain.errors import SIMULATOR_NO_OCR
from domain.job.coverage import result_provenance
from domain.job.documents import ParsedPage
from domain.job.fallback import has_mock_pages
from domain.job.local_kinds import has_local_kind, local_kind_of
from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.result.artifacts import IMAGE, Artifact
from domain.result.completeness import Completeness
from domain.result.encoding_advice import with_current_advice
from domain.result.image_pages import linking_pages, possible_pages
from domain.result.lasting_warnings import lasting
from domain.result.margins import margin_text, with_margins
from domain.result.provider_encoding import PROVIDER_ENCODING_WARNING, has_encoding_of_provider
from domain.result.stored import pages_of
from gateway.http.literal_pages import is_literal_page
from gateway.http.problems import Problem
from gateway.ocr.model_names import Model
from models.storage.completeness import completeness_of
from models.storage.result_archive import ResultArchive, open_archive
from models.storage.results import read_pages
from models.storage.store import Store
from models.tables import Job
from models.trial.open_data import has_simulated_pages

Json = dict[str, Any]

SIMULATED: Final = "this is a simulated result, not LlamaParse's."
NO_OCR: Final = "The simulator has no OCR, so it cannot read scans."
FALLBACK: Final = "this page was read by the local parser instead of LlamaParse."
TRUNCATED: Final = "the result ends here, but the document may have more pages."


@dataclass(frozen=True, kw_only=True)
class Page:
    """A page with everything that is stored about it.

    Attributes:
        markdown: its text, if the tier makes no Markdown.
        header, footer: as the provider found them.
        is_literal: see `is_literal_page`.
        added_header, added_footer: the same, unless `markdown` has them already.
        layout: its entry in the part ``items``; empty if there is none.
    """

    number: int
    markdown: str
    text: str
    provenance: Provenance
    is_simulated: bool
    is_literal: bool
    header: str | None
    footer: str | None
    added_header: str
    added_footer: str
    layout: Json
    images: list[Artifact]
    notices: list[str]


class _Part(msgspec.Struct):
    pages: list[msgspec.Raw] = []


class _Numbered(msgspec.Struct):
    page_number: int


@dataclass(frozen=True, kw_only=True)
class OcrSource:
    """What the database says about a result. With it, reading the result needs only the store."""

    job: Job
    completeness: Completeness
    is_simulated: bool
    expects_local: bool

    @classmethod
    def of(cls, job: Job, expects_local: bool) -> Self:
        return cls(
            job=job,
            completeness=completeness_of(job),
            is_simulated=has_simulated_pages(job),
            expects_local=expects_local or has_local_kind(job),
        )


class OcrResult:
    """A job's stored result, as the OCR API reads it. Reading raises `ResultLost` or `StoreUnavailable`."""

    def __init__(self, store: Store, source: OcrSource, archive: ResultArchive | None) -> None:
        self.job = job = source.job
        self.archive = archive
        self.completeness = source.completeness
        self.is_simulated = source.is_simulated
        self._expects_local = source.expects_local
        self._pages = pages_of(read_pages(store, job)).pages
        if not any(page.success for page in self._pages):
            raise Problem(422, "no_result", f"None of the requested pages could be parsed. (Job {job.job_id})")

    @property
    def page_count(self) -> int:
        return len(self._pages)

    @property
    def model(self) -> str:
        """What parsed the document, which is not always what the request named."""
        return Model.LOCAL if self.job.provenance in {Provenance.STAND_IN, Provenance.ROUTED} else str(self.job.tier)

    def pages(self, *, with_layout: bool) -> Iterator[Page]:
        margins = self._encoded_pages("markdown")
        layouts = self._encoded_pages("items") if with_layout else {}
        images = self._images_by_page()
        for page in self._pages:
            margin = _decode(margins.get(page.page_number))
            added = with_margins(page, margin)
            provenance = page.provenance or result_provenance(self.job)
            yield Page(
                number=page.page_number,
                markdown=page.markdown or page.text,
                text=page.text,
                provenance=provenance,
                is_simulated=self._is_simulated(provenance),
                is_literal=is_literal_page(self.job, page),
                header=margin_text(margin.get("header")) or None,
                footer=margin_text(margin.get("footer")) or None,
                added_header=added.header,
                added_footer=added.footer,
                layout=_decode(layouts.get(page.page_number)),
                images=images.get(page.page_number, []),
                notices=[notice(text) for text in self._notices(page, provenance)],
            )

    def _is_simulated(self, provenance: Provenance) -> bool:
        return self.is_simulated and provenance not in {Provenance.STAND_IN, Provenance.ROUTED}

    def _notices(self, page: ParsedPage, provenance: Provenance) -> Iterator[str]:
        if not page.success:
            hint = f" {NO_OCR}" if SIMULATOR_NO_OCR in (page.error or "") else ""
            yield f"page {page.page_number} could not be parsed, so its content is missing.{hint}"
        elif provenance is Provenance.STAND_IN and not self._expects_local:
            yield FALLBACK
        # On every page, because the apps store and cite each page on its own.
        if self._is_simulated(provenance):
            yield SIMULATED
        if page is self._pages[0]:
            yield from self._warnings_about_text()
        if page is self._pages[-1] and self.job.truncated:
            yield TRUNCATED

    def _warnings_about_text(self) -> list[str]:
        """The local parser's warnings, except why it was chosen. A paid result's are mostly about other parts."""
        warnings = with_current_advice(self.job.warnings)
        if has_mock_pages(self.job):
            kind = local_kind_of(self.job)
            return [warning for warning in warnings if kind is None or warning != kind.warning]
        if has_encoding_of_provider(self.job):
            return [*lasting(warnings), PROVIDER_ENCODING_WARNING]
        return lasting(warnings)

    def _encoded_pages(self, name: str) -> Mapping[int, msgspec.Raw]:
        """A part's pages by number. Decoding all at once would stall the event loop, and take ten times the memory."""
        encoded = None if self.archive is None else self.archive.read_part(name)
        if encoded is None:
            return {}
        try:
            pages = msgspec.json.decode(encoded, type=_Part).pages
            return {msgspec.json.decode(page, type=_Numbered).page_number: page for page in pages}
        except msgspec.DecodeError:
            return {}  # The pages' text is stored apart from it.

    def _images_by_page(self) -> Mapping[int, list[Artifact]]:
        artifacts = () if self.archive is None else self.archive.artifacts.values()
        images = [file for file in artifacts if file.kind == IMAGE and file.attributes.get("category") != "screenshot"]
        if not images:
            return {}
        numbers = PageSet.of(page.page_number for page in self._pages)
        texts = ((page.page_number, page.whole_markdown) for page in self._pages)
        links = linking_pages({image.name for image in images}, texts)
        possible = possible_pages(images, numbers, links)
        by_page: dict[int, list[Artifact]] = {}
        for image in images:
            for number in links.get(image.name) or ((possible[image.name] & numbers) or numbers).first(1):
                by_page.setdefault(number, []).append(image)
        return by_page


Renderer = Callable[[OcrResult], Iterable[bytes]]
"""Yields a response's body. It must be picklable."""


def render_result(source: OcrSource, render: Renderer, store: Store) -> Iterator[bytes]:
    """Open a completed job's result and render it. Raises a 422 `Problem` if every page failed."""
    with open_archive(store, source.job) as archive:
        yield from render(OcrResult(store, source, archive))


def notice(text: str) -> str:
    return f"[Parsegate: {text}]"


def paragraphs(*texts: str | None) -> str:
    """Join the texts that are not empty with blank lines."""
    return "\n\n".join(filter(None, texts))


def encode(value: object) -> bytes:
    # A lone surrogate from the provider becomes its JSON escape.
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "backslashreplace")


def _decode(page: msgspec.Raw | None) -> Json:
    decoded: Json = {} if page is None else json.loads(bytes(page))
    return decoded
