"""Read a PDF in batches of pages, and its scanned pages with OCR."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import astuple, dataclass, field
from itertools import starmap
from typing import Any, BinaryIO, Final

import pypdfium2 as pdfium

from domain.job.documents import UNVERIFIED_WARNING, ParsedDocument, ParsedPage
from parsegate_local.pdf.document import PAGE_ERRORS, check_page_count, count_pdf_pages, has_form, ink_share, open_pdf
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.draft import Draft, confine_drafts, draft_page
from parsegate_local.pdf.engine import Engine, Layout, is_legible, open_engine
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence, examine_page
from parsegate_local.pdf.ink.mapping import FontChecker
from parsegate_local.pdf.ink.marks import image_share
from parsegate_local.pdf.ink.visibility import COVERED
from parsegate_local.pdf.layout.heading_levels import Outline
from parsegate_local.pdf.output.hyphens import Vocabulary
from parsegate_local.pdf.second_opinion import found_tables, found_words, undrawn_field_values
from parsegate_local.pdf.tessdata import choose_languages
from parsegate_local.steps import Steps

_MAX_WRONG_SHARE: Final = 0.3
"""With more wrong characters, a page's text layer is of no use."""
_MAX_BLANK_INK: Final = 0.00005
"""Less than one short word."""
_MAX_DUST_INK: Final = 0.001
"""A page with no more ink than this, in which OCR finds nothing, is a scan of an empty sheet."""
_MAX_STAMP_CHARACTERS: Final = 200
"""A scan may carry a little real text, such as a page number or the name of the scanning app."""
_MIN_SCAN_COVERAGE: Final = 0.4
_MAX_LISTED_PAGES: Final = 10


def read_pdf(
    content: BinaryIO,
    select_pages: Callable[[int], list[int]],
    languages: Sequence[str],
    steps: Steps,
    *,
    verify: bool = True,
) -> ParsedDocument:
    """Read the selected pages. One that cannot be read is included as a failed page.

    Args:
        content: seekable. It is streamed, so memory does not grow with the file.
        select_pages: takes the page count and returns the 1-based page numbers to read.
        languages: the provider's codes of the languages for OCR.
        verify: check each page against a picture of it.

    Raises:
        DocumentRefused: PDF_IS_BROKEN, PDF_IS_PROTECTED or TOO_MANY_PAGES.
    """
    numbers = select_pages(check_page_count(count_pdf_pages(content)))
    reader = PageReader(languages, steps, verify)
    pages = {page.page_number: page for page in steps.skipped_pages()}
    for result in steps.read(numbers, _Batches(content, reader)):
        pages |= {page.page_number: page for page in starmap(ParsedPage, result["pages"])}
        reader.note(result["doubts"], result["incomplete"])
    return ParsedDocument(tuple(pages[number] for number in numbers), warnings=reader.warnings())


def damaged_page(number: int) -> ParsedPage:
    """Return the failed page for one that cannot be decoded."""
    return _failed(number, "is damaged and cannot be read.")


@dataclass(frozen=True, slots=True)
class Source:
    """One PDF, open in both libraries."""

    document: pdfium.PdfDocument
    engine: Engine
    has_form: bool


@contextmanager
def open_source(content: BinaryIO) -> Iterator[Source]:
    """Open a PDF for one batch of pages."""
    with open_pdf(content) as document:
        is_form = has_form(document)
        with open_engine(content, has_form=is_form) as engine:
            yield Source(document, engine, is_form)


class _Unreadable(Exception):
    """A page has no result. The message completes "Page 3 ..."."""


@dataclass
class PageReader:
    """Decides how to read each page of a document, and collects warnings about them."""

    language_codes: Sequence[str]
    steps: Steps
    verify: bool = True
    _vocabulary: Vocabulary = field(default_factory=Vocabulary)
    _doubted: defaultdict[Doubt, list[int]] = field(default_factory=lambda: defaultdict(list))
    incomplete: set[int] = field(default_factory=set)
    """Pages that needed a language that is not installed."""

    def note(self, doubts: Sequence[tuple[int, str]], incomplete: Sequence[int]) -> None:
        """Keep a batch's reasons for warnings. Each doubt is a page's number and the name of a `Doubt`."""
        self.incomplete.update(incomplete)
        for number, name in doubts:
            self._doubted[Doubt[name]].append(number)

    def read_picture(self, content: BinaryIO, number: int) -> ParsedPage:
        """Read a PDF of one scanned page, and give it `number`."""
        with open_source(content) as source:
            try:
                draft = self._read_scan(source, 1, number)
            except _Unreadable as error:
                return _failed(number, str(error))
        if draft is None:
            return ParsedPage(number)
        self._vocabulary.learn(draft.lines)
        return draft.write(number, self._vocabulary)

    def warnings(self) -> tuple[str, ...]:
        """Name the pages that may lack text, with what to install, and those that failed verification."""
        warnings = [] if self.verify else [UNVERIFIED_WARNING]
        if self.incomplete:
            advice = choose_languages(self.language_codes).advice
            pages = _listed(self.incomplete)
            warnings.append(
                f"Scanned text may be missing on page {pages}, because an OCR language is missing. {advice}"
            )
        for doubt in Doubt:
            if doubt in self._doubted:
                warnings.append(f"Page {_listed(self._doubted[doubt])} may be wrong: {doubt.value}.")
        return tuple(warnings)

    def draft(self, source: Source, number: int, fonts: FontChecker) -> Draft:
        """Arrange a page from its text layer, or with OCR if that is missing or unusable."""
        evidence = examine_page(source.document, number, fonts if self.verify else None)
        if evidence.wrong_share > _MAX_WRONG_SHARE:
            return self._read_garbled(source, number)
        if _is_stamped_scan(evidence) and (scanned := self._read_stamped_scan(source, number)):
            return scanned
        draft = draft_page(evidence)
        is_form = evidence.has_annotations and source.has_form
        if (is_form or draft.may_have_unruled_table) and (layout := source.engine.analyze(number)):
            _consult(layout, draft, evidence.hidden_annotations)
        if draft.parts or draft.notes:
            return draft
        return self._read_scan(source, number, number) or draft

    def _read_garbled(self, source: Source, number: int) -> Draft:
        """liteparse can recover the letters of some fonts that have no mapping."""
        layout = source.engine.analyze(number)
        can_recognize = bool(choose_languages(self.language_codes).available)
        if can_recognize or layout is None or layout.complexity is None or layout.complexity.is_garbled:
            draft = self._recognize(source, number, number, "has text in a font that cannot be decoded")
        else:
            draft = _draft_of(layout)
        draft.doubts.add(Doubt.WRONG_CHARACTERS)
        return draft

    def _read_scan(self, source: Source, position: int, number: int) -> Draft | None:
        """None if the page is empty."""
        ink = ink_share(source.document, position)
        if ink <= _MAX_BLANK_INK:
            return None
        draft = self._recognize(source, position, number, "has no text layer")
        if not draft.parts and ink > _MAX_DUST_INK:
            raise _Unreadable("has no text layer, and OCR found no text on it.")
        return draft

    def _read_stamped_scan(self, source: Source, number: int) -> Draft | None:
        """The picture may also be a mere background, so this is None unless OCR finds real words."""
        languages = choose_languages(self.language_codes)
        if languages.missing:
            self.incomplete.add(number)
        layout = source.engine.recognize(number, languages)
        return _draft_of(layout) if layout is not None and is_legible(layout) else None

    def _recognize(self, source: Source, position: int, number: int, problem: str) -> Draft:
        languages = choose_languages(self.language_codes)
        if languages.missing:
            self.incomplete.add(number)
        if not languages.available:
            raise _Unreadable(f"{problem}, and OCR is not available. {languages.advice}")
        layout = source.engine.recognize(position, languages)
        if layout is None:
            raise _Unreadable(f"{problem}, and OCR failed. Check the language data in {languages.folder}.")
        return _draft_of(layout)


class _Batches:
    """Reads the batches of one PDF; see `BatchReader`."""

    def __init__(self, content: BinaryIO, reader: PageReader) -> None:
        self._content = content
        self._reader = reader
        self._vocabulary = Vocabulary()
        self._outline = Outline()
        self._drafts: dict[int, Draft] = {}
        self._failed: list[ParsedPage] = []

    def draft(self, numbers: Sequence[int]) -> dict[str, Any]:
        fonts = FontChecker()
        words = Vocabulary()
        # Opened again for each batch, because PDFium keeps every font and image that it has loaded.
        with open_source(self._content) as source:
            for number in numbers:
                self._reader.steps.begin([number])
                try:
                    self._drafts[number] = self._reader.draft(source, number, fonts)
                    words.learn(self._drafts[number].lines)
                except _Unreadable as error:
                    self._failed.append(_failed(number, str(error)))
                except PAGE_ERRORS:
                    self._failed.append(damaged_page(number))
        # OCR does not give the same places and sizes twice, so its pages are not compared with each other.
        typeset = {number: draft for number, draft in self._drafts.items() if draft.is_typeset}
        confine_drafts(typeset)
        outline = Outline()
        outline.learn(heading for draft in typeset.values() for heading in draft.headings)
        return {"words": words.export(), "outline": outline.export()}

    def learn(self, findings: dict[str, Any]) -> None:
        self._vocabulary.merge(findings["words"])
        self._outline.merge(findings["outline"])

    def write(self) -> dict[str, Any]:
        pages = self._failed
        doubts = []
        for number, draft in self._drafts.items():
            self._reader.steps.begin([number])
            if draft.is_typeset:
                self._outline.set_levels(draft.headings)
            pages.append(draft.write(number, self._vocabulary))
            doubts += [(number, doubt.name) for doubt in draft.doubts - {Doubt.LINE_END}]  # too slight for a warning
        self._drafts = {}
        self._failed = []
        incomplete = [page.page_number for page in pages if page.page_number in self._reader.incomplete]
        return {"pages": list(map(astuple, pages)), "doubts": doubts, "incomplete": incomplete}


def _consult(layout: Layout, draft: Draft, hidden_annotations: Collection[int] = ()) -> None:
    """Add liteparse's tables and field values. It does not turn a page, so its boxes may not apply."""
    is_same_frame = abs(layout.width - draft.page.width) < 1
    if is_same_frame and (tables := found_tables(layout, draft.words)):
        draft.arrange(tables)
    text = "\n".join(line.text for line in draft.lines)
    covers = [word for line in draft.lines for word in line.words if COVERED in word.text]
    draft.notes += undrawn_field_values(layout, text, hidden_annotations, covers)


def _draft_of(layout: Layout) -> Draft:
    """Arrange the words that liteparse read. Nothing verifies them, so the doubts about their order say little."""
    draft = Draft(Box(0, 0, layout.width, layout.height), found_words(layout))
    draft.arrange()
    if draft.may_have_unruled_table:
        _consult(layout, draft)
    draft.doubts.clear()
    return draft


def _is_stamped_scan(evidence: Evidence) -> bool:
    """Whether a page is mostly picture and has a little text, which did not come from an earlier OCR."""
    if evidence.is_ocr_layer or not 0 < len(evidence.glyphs) <= _MAX_STAMP_CHARACTERS:
        return False
    return image_share(evidence.page, [*evidence.marks, *evidence.background]) >= _MIN_SCAN_COVERAGE


def _listed(numbers: Collection[int]) -> str:
    listed = ", ".join(map(str, sorted(numbers)[:_MAX_LISTED_PAGES]))
    return f"{listed} and others" if len(numbers) > _MAX_LISTED_PAGES else listed


def _failed(number: int, problem: str) -> ParsedPage:
    return ParsedPage(number, success=False, error=f"Page {number} {problem}")
