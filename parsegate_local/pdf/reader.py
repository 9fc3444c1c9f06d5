"""Read a PDF in batches of pages, and its scanned pages with OCR."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import astuple, dataclass, field, replace
from itertools import starmap
from typing import Any, BinaryIO, Final

from PIL import Image

from domain.job.documents import UNVERIFIED_WARNING, ParsedDocument, ParsedPage
from domain.result.page_warnings import OCR_WARNING, PICTURE_WARNING, may_be_wrong, summarize
from parsegate_local.pdf.bookmarks import Bookmark, Bookmarks
from parsegate_local.pdf.damage.verdict import find_damage
from parsegate_local.pdf.document import (
    PAGE_ERRORS,
    Document,
    check_page_count,
    count_pdf_pages,
    has_form,
    ink_share,
    open_pdf,
    share_of_ink,
)
from parsegate_local.pdf.doubts import LINE_NUMBER_DOUBTS, Doubt
from parsegate_local.pdf.draft import Draft, compare_pages, draft_page
from parsegate_local.pdf.engine import Engine, Layout, open_engine
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence, examine_page
from parsegate_local.pdf.ink.figures import has_large_picture
from parsegate_local.pdf.ink.mapping import FontChecker
from parsegate_local.pdf.layout.blocks import Table
from parsegate_local.pdf.layout.headings.outline import Outline
from parsegate_local.pdf.layout.note_words import note_texts
from parsegate_local.pdf.ocr.pages import MAX_BLANK_INK, ScannedPages, Unreadable
from parsegate_local.pdf.ocr.render import render_page
from parsegate_local.pdf.output.hyphens import Vocabulary
from parsegate_local.pdf.placeholders import find_placeholder
from parsegate_local.pdf.second_opinion import found_tables, found_words, undrawn_field_values
from parsegate_local.pdf.stamped_scans import is_filled_scan, is_stamped_scan
from parsegate_local.process.steps import Steps

_MAX_WRONG_SHARE: Final = 0.3
"""With more wrong characters, a page's text layer is of no use."""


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
        pages |= {page.page_number: page for page in starmap(ParsedPage, result)}
    in_order = tuple(pages[number] for number in numbers)
    if damage := find_damage(content, steps):
        in_order = tuple(_with_damage(page, damage) for page in in_order)
    warnings = []
    if placeholder := find_placeholder(content):
        warnings.append(placeholder.warning)
    if not verify:
        warnings.append(UNVERIFIED_WARNING)
    return ParsedDocument(in_order, warnings=(*warnings, *summarize(in_order)))


def damaged_page(number: int) -> ParsedPage:
    """Return the failed page for one that cannot be decoded."""
    return _failed(number, "is damaged and cannot be read.")


@dataclass(frozen=True, slots=True)
class Source:
    """One PDF, open in both libraries."""

    document: Document
    engine: Engine
    has_form: bool
    bookmarks: defaultdict[int, list[Bookmark]]


@contextmanager
def open_source(content: BinaryIO, bookmarks: Bookmarks) -> Iterator[Source]:
    """Open a PDF for one batch of pages."""
    with open_pdf(content) as document:
        is_form = has_form(document)
        with open_engine(content, has_form=is_form) as engine:
            yield Source(document, engine, is_form, bookmarks.by_page(document))


@dataclass
class PageReader:
    """Decides how to read each page of a document, and gives it its warnings."""

    language_codes: Sequence[str]
    steps: Steps
    verify: bool = True
    _vocabulary: Vocabulary = field(default_factory=Vocabulary)
    _scans: ScannedPages | None = None
    _pages_with_pictures: set[int] = field(default_factory=set)
    _pages_awaiting_tables: set[int] = field(default_factory=set)

    @property
    def scans(self) -> ScannedPages:
        """Made on first use, because most documents need no OCR."""
        self._scans = self._scans or ScannedPages(self.language_codes)
        return self._scans

    def end_batch(self) -> None:
        """Let the next batch find its languages again, so that it does not matter which child reads it."""
        self._scans = None

    def read_picture(self, picture: Image.Image, page: Box, number: int) -> ParsedPage:
        """Read a grey picture that fills `page`."""
        if share_of_ink(picture) <= MAX_BLANK_INK:
            return self.with_warnings(ParsedPage(number))
        try:
            draft = self.scans.read(picture, page, number, "has no text layer")
        except Unreadable as error:
            return self.with_warnings(_failed(number, str(error)))
        self._vocabulary.learn(draft.lines)
        return self.with_warnings(draft.write(number, self._vocabulary))

    def with_warnings(self, page: ParsedPage, doubts: Collection[Doubt] = ()) -> ParsedPage:
        """Give a page of this batch its warnings: of OCR, doubts and pictures. Only a verified page may have none."""
        warnings = list(self._scans.warnings[page.page_number]) if self._scans else []
        warnings += [may_be_wrong(f"{doubt.value}.") for doubt in Doubt if doubt in doubts]
        is_from_text_layer = page.success and OCR_WARNING not in warnings
        if is_from_text_layer and page.page_number in self._pages_with_pictures:
            warnings.append(PICTURE_WARNING)
        is_verified = self.verify and page.success
        if warnings or is_verified:
            return replace(page, warnings=tuple(warnings))
        return page

    def draft(self, source: Source, number: int, fonts: FontChecker) -> Draft:
        """Arrange a page from its text layer, or with OCR if that is missing or unusable. Then call `add_tables`."""
        evidence = examine_page(source.document, number, fonts if self.verify else None)
        if has_large_picture(evidence):
            self._pages_with_pictures.add(number)
        if evidence.wrong_share > _MAX_WRONG_SHARE:
            draft = self._read_garbled(source, number)
            draft.notes += note_texts(evidence.typed_notes)
            return draft
        draft = draft_page(evidence, source.bookmarks[number])
        is_form = evidence.has_annotations and source.has_form
        is_stamped = is_stamped_scan(evidence)
        if is_filled_scan(evidence) and (filled := self._read_filled_scan(source, number, draft, evidence)):
            return filled
        if draft.is_typeset and not is_form and not is_stamped:
            self._pages_awaiting_tables.add(number)
        elif (is_form or draft.may_have_unruled_table) and (layout := source.engine.analyze(number)):
            _consult(layout, draft, evidence.hidden_annotations)
        if is_stamped:
            return self._read_stamped_scan(source, number, draft)
        if draft.parts or draft.notes:
            return draft
        if ink_share(source.document, number) <= MAX_BLANK_INK:
            self._pages_with_pictures.discard(number)  # It may be a scan of an empty sheet.
            return draft
        return self._recognize(source, number, "has no text layer")

    def add_tables(self, source: Source, number: int, draft: Draft) -> None:
        """Seek the tables without rules on a typeset page that has no fields.

        This waits until the pages were compared, because line numbers beside their text look like a table too.
        """
        may_have_table = draft.may_have_unruled_table or draft.may_have_running_table
        if not may_have_table or number not in self._pages_awaiting_tables:
            return
        layout = source.engine.analyze(number)
        tables = _find_tables(layout, draft) if layout else []
        if draft.body and not draft.may_have_unruled_table:
            # The body was read without a doubt, and stays as it is.
            tables = [table for table in tables if not any(map(draft.body.holds, table.lines))]
        if tables:
            draft.arrange(tables)

    def _read_garbled(self, source: Source, number: int) -> Draft:
        """Read a page whose font has no mapping, with liteparse or else by OCR.

        liteparse can recover the letters of some such fonts.
        """
        layout = source.engine.analyze(number)
        if self.scans.can_read or layout is None or layout.complexity is None or layout.complexity.is_garbled:
            draft = self._recognize(source, number, "has text in a font that cannot be decoded")
        else:
            draft = _draft_of(layout)
        draft.doubts.add(Doubt.WRONG_CHARACTERS)
        return draft

    def _read_stamped_scan(self, source: Source, number: int, stamp: Draft) -> Draft:
        """Read the picture without the page's own text, which is exact, and put that before or after it."""
        picture, page = render_page(source.document, number, with_text=False)
        draft = self.scans.read_if_text(picture, page, number)
        if draft is None:
            return stamp
        above = [part for part in stamp.parts if all(line.middle < page.middle for line in part.lines)]
        draft.parts = [*above, *draft.parts, *(part for part in stamp.parts if part not in above)]
        draft.notes += stamp.notes
        draft.watermark = stamp.watermark
        return draft

    def _read_filled_scan(self, source: Source, number: int, typed: Draft, evidence: Evidence) -> Draft | None:
        """Read the picture without the page's own text, and put that in its places. None if OCR finds no text."""
        picture, page = render_page(source.document, number, with_text=False)
        draft = self.scans.read_if_text(picture, page, number, typed.all_lines())
        if draft is None:
            return None
        if evidence.has_annotations and source.has_form and (layout := source.engine.analyze(number)):
            _add_field_values(layout, typed, evidence.hidden_annotations)
        draft.notes += typed.notes
        draft.watermark = typed.watermark
        draft.doubts |= evidence.doubts
        return draft

    def _recognize(self, source: Source, number: int, why: str) -> Draft:
        picture, page = render_page(source.document, number, with_text=True)
        return self.scans.read(picture, page, number, why)


class _Batches:
    """Reads the batches of one PDF; see `BatchReader`."""

    def __init__(self, content: BinaryIO, reader: PageReader) -> None:
        self._content = content
        self._reader = reader
        self._bookmarks = Bookmarks()
        self._vocabulary = Vocabulary()
        self._outline = Outline()
        self._drafts: dict[int, Draft] = {}
        self._failed: list[ParsedPage] = []

    def draft(self, numbers: Sequence[int]) -> dict[str, Any]:
        fonts = FontChecker()
        # Opened again for each batch, because PDFium keeps every font and image that it has loaded.
        with open_source(self._content, self._bookmarks) as source:
            for number in numbers:
                with self._step(number):
                    self._drafts[number] = self._reader.draft(source, number, fonts)
            compare_pages(self._drafts)
            for number, draft in list(self._drafts.items()):
                with self._step(number):
                    self._reader.add_tables(source, number, draft)
        words = Vocabulary()
        outline = Outline()
        for draft in self._drafts.values():
            words.learn(draft.lines)
            draft.add_to(outline)
        return {"words": words.export(), "outline": outline.export()}

    @contextmanager
    def _step(self, number: int) -> Iterator[None]:
        """Give the work on one page its own time limit. An error fails only that page."""
        self._reader.steps.begin([number])
        try:
            yield
        except Unreadable as error:
            self._failed.append(_failed(number, str(error)))
        except PAGE_ERRORS as error:
            self._reader.steps.report_error(f"page {number}", error)
            self._drafts.pop(number, None)
            self._failed.append(damaged_page(number))

    def learn(self, findings: dict[str, Any]) -> None:
        self._vocabulary.merge(findings["words"])
        self._outline.merge(findings["outline"])

    def write(self) -> list[tuple[Any, ...]]:
        pages = [self._reader.with_warnings(page) for page in self._failed]
        for number, draft in self._drafts.items():
            self._reader.steps.begin([number])
            page = draft.write(number, self._vocabulary, self._outline)
            doubts = draft.doubts - {Doubt.LINE_END}  # too slight for a warning
            pages.append(self._reader.with_warnings(page, doubts))
        self._drafts = {}
        self._failed = []
        self._reader.end_batch()
        return list(map(astuple, pages))


def _consult(layout: Layout, draft: Draft, hidden_annotations: Collection[int] = ()) -> None:
    """Add liteparse's tables and field values."""
    if tables := _find_tables(layout, draft):
        draft.arrange(tables)
    _add_field_values(layout, draft, hidden_annotations)


def _add_field_values(layout: Layout, draft: Draft, hidden_annotations: Collection[int]) -> None:
    # Turned text is in the notes, or the page was turned for it. Either way, its words are not where its fields are.
    has_turned_text = bool(draft.notes) or Doubt.TURNED_TEXT in draft.doubts
    has_places = _is_same_frame(layout, draft) and not has_turned_text
    draft.notes += undrawn_field_values(layout, draft.lines, hidden_annotations, has_places=has_places)


def _find_tables(layout: Layout, draft: Draft) -> list[Table]:
    if not _is_same_frame(layout, draft):
        return []
    return found_tables(layout, draft.words, draft.line_numbers)


def _is_same_frame(layout: Layout, draft: Draft) -> bool:
    """Whether liteparse's boxes apply to the draft. It does not turn a page."""
    return bool(abs(layout.width - draft.page.width) < 1)


def _draft_of(layout: Layout) -> Draft:
    """Arrange the words that liteparse read. Nothing verifies them, so the doubts about their order say little."""
    draft = Draft(Box(0, 0, layout.width, layout.height), found_words(layout))
    draft.arrange()
    if draft.may_have_unruled_table:
        _consult(layout, draft)
    draft.doubts &= LINE_NUMBER_DOUBTS
    return draft


def _with_damage(page: ParsedPage, warning: str) -> ParsedPage:
    """Add the file's warning to a page, and to its error, which becomes the refusal if no page has text."""
    if page.error:
        page = replace(page, error=f"{page.error} {warning}")
    return replace(page, warnings=(warning, *(page.warnings or ())))


def _failed(number: int, problem: str) -> ParsedPage:
    return ParsedPage(number, success=False, error=f"Page {number} {problem}")
