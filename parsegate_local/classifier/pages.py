"""Classify the pages of a PDF, and parse the easy ones. OCR is never used.

A page is easy only if its result passed verification, and it has nothing else that the provider reads better.
"""

from collections.abc import Iterator, Sequence
from dataclasses import astuple, replace
from itertools import starmap
from typing import Any, BinaryIO, Final

from domain.job.documents import ParsedPage
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from parsegate_local.classifier.graphics import ArtworkCounter, Graphics, judge_graphics
from parsegate_local.classifier.misreadings import has_interrupted_sentence, has_joined_values
from parsegate_local.classifier.wording import has_blanks, has_formula, is_garbled
from parsegate_local.file_types.file_kind import file_kind
from parsegate_local.pdf.bookmarks import Bookmarks
from parsegate_local.pdf.damage.verdict import find_damage
from parsegate_local.pdf.document import PAGE_ERRORS, check_page_count, count_pdf_pages, open_pdf
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.draft import Draft, compare_pages, draft_page
from parsegate_local.pdf.ink.examine import Evidence, examine_page
from parsegate_local.pdf.ink.mapping import FontChecker
from parsegate_local.pdf.ink.stamps import Artwork, read_stamp
from parsegate_local.pdf.layout.headings.outline import Outline
from parsegate_local.pdf.output.hyphens import Vocabulary
from parsegate_local.pdf.placeholders import find_placeholder
from parsegate_local.process.steps import Steps

_REASONS: Final = {
    Doubt.OCR_LAYER: PageReason.SCAN,
    Doubt.TABLE: PageReason.TABLE,
    Doubt.ANNOTATION: PageReason.FORM,
    Doubt.WRONG_CHARACTERS: PageReason.GARBLED,
    Doubt.UNCLEAR_TEXT: PageReason.LAYOUT,
    Doubt.TURNED_TEXT: PageReason.LAYOUT,
    Doubt.VERTICAL_TEXT: PageReason.LAYOUT,
    Doubt.SPACING: PageReason.LAYOUT,
    Doubt.LINE_END: PageReason.LAYOUT,
    Doubt.STRUCK_CODE: PageReason.LAYOUT,
    Doubt.READING_ORDER: PageReason.LAYOUT,
    Doubt.NUMBERS_LEFT_OUT: PageReason.LAYOUT,
    Doubt.NUMBERS_IN_TEXT: PageReason.LAYOUT,
}
_MOST_TELLING_FIRST: Final = (
    PageReason.SCAN,
    PageReason.TABLE,
    PageReason.FORM,
    PageReason.PICTURE,
    PageReason.FORMULA,
    PageReason.GARBLED,
    PageReason.LAYOUT,
)


def classify_pdf(
    content: BinaryIO,
    pages: Sequence[int] | None = None,
    *,
    with_text: bool = True,
    is_later_sample: bool = False,
    is_known_intact: bool = False,
    steps: Steps | None = None,
) -> ClassifiedPages:
    """Classify those of `pages` that exist, or all pages. Any other type of file has no classes.

    Args:
        is_later_sample: for an estimate, assume that the provider reads the running artwork on an earlier page.
        is_known_intact: an earlier sample of the file has searched it for damage.

    Raises:
        DocumentRefused: PDF_IS_BROKEN, PDF_IS_PROTECTED or TOO_MANY_PAGES.
    """
    if file_kind(content, "") != "pdf":
        return ClassifiedPages()
    existing = range(1, check_page_count(count_pdf_pages(content)) + 1)
    numbers = existing if pages is None else sorted({number for number in pages if number in existing})
    if placeholder := find_placeholder(content):
        return ClassifiedPages(tuple(PageClass(number, placeholder.reason) for number in numbers))
    steps = steps or Steps()
    # A helper starts only once the lead child has found no damage.
    is_checked = is_known_intact or steps.is_helper
    if not is_checked and (warning := find_damage(content, steps)):
        return ClassifiedPages(_unreadable(numbers), warnings=(warning,))
    reasons: dict[int, PageReason] = {}
    parsed: list[ParsedPage] = []
    classifier = _Classifier(content, steps, with_text=with_text, is_later_sample=is_later_sample)
    for result in steps.read(numbers, classifier):
        reasons |= {number: PageReason(reason) for number, reason in result["reasons"]}
        parsed += starmap(ParsedPage, result["pages"])
    if sum(reason is PageReason.BLANK for reason in reasons.values()) == len(existing):
        # Nobody submits an empty document on purpose, so its content is more likely beyond this reader.
        return ClassifiedPages(_unreadable(numbers))
    classes = tuple(PageClass(number, reasons.get(number, PageReason.UNREADABLE)) for number in numbers)
    return ClassifiedPages(classes, tuple(sorted(parsed, key=lambda page: page.page_number)))


def _unreadable(numbers: Sequence[int]) -> tuple[PageClass, ...]:
    return tuple(PageClass(number, PageReason.UNREADABLE) for number in numbers)


class _Classifier:
    """Classifies the batches of one PDF; see `BatchReader`. A damaged page gets no verdict."""

    def __init__(self, content: BinaryIO, steps: Steps, *, with_text: bool, is_later_sample: bool) -> None:
        self._content = content
        self._steps = steps
        self._with_text = with_text
        self._is_later_sample = is_later_sample
        self._bookmarks = Bookmarks()
        self._vocabulary = Vocabulary()
        self._outline = Outline()
        self._artwork = ArtworkCounter()
        self._reasons: dict[int, PageReason] = {}
        self._candidates: dict[int, tuple[Draft, Graphics, list[Artwork]]] = {}

    def draft(self, numbers: Sequence[int]) -> dict[str, Any]:
        examined = dict(self._examine(numbers))
        compare_pages({number: draft for number, (_, draft) in examined.items()})
        words = Vocabulary()
        outline = Outline()
        artwork = ArtworkCounter()
        for number, (evidence, draft) in examined.items():
            self._steps.begin([number])
            try:
                graphics = judge_graphics(evidence, draft)
            except PAGE_ERRORS as error:
                self._steps.report_error(f"page {number}", error)
                continue
            words.learn(draft.lines)
            draft.add_to(outline)
            self._reasons[number] = _reason(evidence, draft, graphics)
            is_easy = PageClass(number, self._reasons[number]).is_easy
            artwork.add(number, evidence, is_easy=is_easy)
            if is_easy:
                self._candidates[number] = draft, graphics, evidence.dark_artwork
        return {"words": words.export(), "outline": outline.export(), "artwork": artwork.export()}

    def _examine(self, numbers: Sequence[int]) -> Iterator[tuple[int, tuple[Evidence, Draft]]]:
        fonts = FontChecker()
        # Opened again for each batch, because PDFium keeps every font and image that it has loaded.
        with open_pdf(self._content) as document:
            bookmarks = self._bookmarks.by_page(document)
            for number in numbers:
                self._steps.begin([number])
                try:
                    evidence = examine_page(document, number, fonts, skips_scans=True)
                    draft = draft_page(evidence, bookmarks[number])
                except PAGE_ERRORS as error:
                    self._steps.report_error(f"page {number}", error)
                    continue
                del evidence.glyphs[1:]  # they take most of the memory, and now it only matters that there are some
                yield number, (evidence, draft)

    def learn(self, findings: dict[str, Any]) -> None:
        self._vocabulary.merge(findings["words"])
        self._outline.merge(findings["outline"])
        self._artwork.merge(findings["artwork"])

    def write(self) -> dict[str, Any]:
        reasons = self._reasons
        pages = []
        for number, (draft, graphics, dark_artwork) in self._candidates.items():
            self._steps.begin([number])
            is_first = self._artwork.must_be_read(number, graphics) and not self._is_later_sample
            if is_first or not self._artwork.is_running(graphics):
                reasons[number] = graphics.reason_unless_running
                continue
            stamps = [read_stamp(artwork) for artwork in dark_artwork]
            if None in stamps:
                reasons[number] = PageReason.PICTURE
                continue
            draft.notes += dict.fromkeys(filter(None, stamps))
            page = draft.write(number, self._vocabulary, self._outline)
            if draft.doubts:
                reasons[number] = PageReason.LAYOUT
            elif self._with_text:
                pages.append(astuple(replace(page, warnings=())))
        self._reasons = {}
        self._candidates = {}
        return {"reasons": [(number, reason.value) for number, reason in reasons.items()], "pages": pages}


def _reason(evidence: Evidence, draft: Draft, graphics: Graphics) -> PageReason:
    if evidence.has_annotations and graphics.reason is not PageReason.SCAN:
        return PageReason.FORM
    if not evidence.glyphs:
        return PageReason.BLANK if evidence.is_blank and not evidence.doubts else PageReason.SCAN
    lines = draft.lines
    text = "\n".join([*(line.text for line in lines), *draft.notes])
    found = {graphics.reason, *(_REASONS[doubt] for doubt in draft.doubts)}
    body = draft.body or draft.page
    # A running header may be underlined with a row of underscores.
    if has_blanks("\n".join([*(line.text for line in lines if body.holds(line)), *draft.notes])):
        found.add(PageReason.FORM)
    if has_formula(draft.parts):
        found.add(PageReason.FORMULA)
    if is_garbled(text):
        found.add(PageReason.GARBLED)
    if has_joined_values(draft.parts):
        found.add(PageReason.TABLE)
    if has_interrupted_sentence(draft):
        found.add(PageReason.LAYOUT)
    return next((reason for reason in _MOST_TELLING_FIRST if reason in found), PageReason.PLAIN_TEXT)
