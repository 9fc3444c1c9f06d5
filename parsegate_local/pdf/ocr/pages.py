"""Turn the scanned pages of one document into drafts, and remember what to warn about."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from PIL import Image

from domain.result.page_warnings import OCR_WARNING, may_be_wrong
from parsegate_local.pdf.document import share_of_ink
from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.ocr.layout import draft_scan
from parsegate_local.pdf.ocr.reading import MIN_LEGIBLE_CONFIDENCE, OcrFailed, ReadWord
from parsegate_local.pdf.ocr.scanner import Scan, Scanner
from parsegate_local.pdf.ocr.verdict import find_problem, is_nonsense, likely_cause
from parsegate_local.pdf.writing_systems import is_east_asian

MAX_BLANK_INK: Final = 0.00005
"""Less than one short word."""
_MAX_DUST_INK: Final = 0.001
"""A page with no more ink than this, in which OCR finds nothing, is a scan of an empty sheet."""
_MAX_DUST_PIECES: Final = 1
"""Two specks may be level by chance. One short line in any script has more such pieces."""


class Unreadable(Exception):
    """A page has no result. The message completes "Page 3 ..."."""


class ScannedPages:
    """Reads pages with OCR.

    Attributes:
        warnings: by page number.
    """

    def __init__(self, language_codes: Sequence[str]) -> None:
        self._scanner = Scanner(language_codes)
        self.warnings: defaultdict[int, list[str]] = defaultdict(list)

    @property
    def can_read(self) -> bool:
        return bool(self._scanner.languages.available)

    def read(self, picture: Image.Image, page: Box, number: int, why: str) -> Draft:
        """Read a grey picture of a page. `why` says why it needs OCR, and completes "Page 3 ...".

        Raises:
            Unreadable: OCR is not available, failed, or found nothing but nonsense.
        """
        scan = self._scan(picture, number, why)
        has_words = any(map(_is_word, scan.reading.words))
        if not (has_words and scan.reading.confidence >= MIN_LEGIBLE_CONFIDENCE) and _is_dust(scan, picture):
            self.warnings[number].append(OCR_WARNING)
            return Draft(page)
        if has_words and not is_nonsense(scan):
            return self._draft(scan, page, number)
        if not has_words:
            raise Unreadable(f"{why}, and OCR found no text on it.")
        raise Unreadable(f"{why}, and OCR could not read it. {likely_cause(scan)}")

    def read_if_text(self, picture: Image.Image, page: Box, number: int, typed: Sequence[Line] = ()) -> Draft | None:
        """Read a picture that may be a mere background, and add the `typed` lines. None unless OCR finds real words."""
        try:
            scan = self._scan(picture, number, "it has a picture", may_be_photo=True)
        except Unreadable as error:
            if self.can_read:
                self._warn(number, str(error))
            return None
        if scan.reading.is_legible or (scan.is_full_of_lines and not is_nonsense(scan)):
            return self._draft(scan, page, number, typed)
        if scan.is_full_of_lines:
            self._warn(number, f"OCR could not read the text in its picture. {likely_cause(scan)}")
        return None

    def _scan(self, picture: Image.Image, number: int, why: str, *, may_be_photo: bool = False) -> Scan:
        languages = self._scanner.languages
        if languages.missing:
            warning = "Scanned text may be missing on this page, because an OCR language is missing."
            self.warnings[number].append(f"{warning} {languages.advice}")
        if not languages.available:
            raise Unreadable(f"{why}, and OCR is not available. {languages.advice}")
        try:
            return self._scanner.scan(picture, may_be_photo=may_be_photo)
        except OcrFailed as error:
            raise Unreadable(f"{why}, and OCR failed. {error}") from error

    def _draft(self, scan: Scan, page: Box, number: int, typed: Sequence[Line] = ()) -> Draft:
        if problem := find_problem(scan):
            self._warn(number, problem)
        self.warnings[number].append(OCR_WARNING)
        return draft_scan(scan, page, typed)

    def _warn(self, number: int, problem: str) -> None:
        self.warnings[number].append(may_be_wrong(problem))


def _is_dust(scan: Scan, picture: Image.Image) -> bool:
    return len(scan.view.pieces) <= _MAX_DUST_PIECES and share_of_ink(picture) <= _MAX_DUST_INK


def _is_word(word: ReadWord) -> bool:
    """Tesseract finds a stray letter or sign in any drawing."""
    return sum(map(str.isalnum, word.text)) > 1 or is_east_asian(word.text[0])
