"""Read a picture of a page: find which way up it is and its language, and keep the best of several readings."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from math import ceil
from typing import Final

from PIL import Image

from parsegate_local.pdf.ocr.built_in import run_built_in
from parsegate_local.pdf.ocr.languages import candidates, guess_language
from parsegate_local.pdf.ocr.leaders import restore_leaders
from parsegate_local.pdf.ocr.picture import cuts, stacked, turned
from parsegate_local.pdf.ocr.reading import MIN_LEGIBLE_CONFIDENCE, OcrFailed, Reading, ReadLine, stands_on_end
from parsegate_local.pdf.ocr.tesseract import CPU_LIMIT_S, OVER_LIMIT, run_program, used_cpu_s
from parsegate_local.pdf.ocr.view import View, views_of
from parsegate_local.pdf.tessdata import DEFAULT_LANGUAGE, choose_languages, find_program

_STRIP_PX: Final = 4096
"""A long picture is read in strips of this height. liteparse renders no more, and each strip has its own time limit."""
_PAGE_CPU_S: Final = 2 * CPU_LIMIT_S
"""No further run starts after this much time for one page, or for each strip of a long one."""
_MAX_PAGE_SHAPE: Final = 2
"""A picture that is at most this many times as high as wide is a page, whose columns must not be cut."""
_LONG_LINE_HEIGHTS: Final = 15
"""The length of about five words, as a multiple of their height. What the engine finds in a photo is shorter."""
_MIN_LONG_LINES: Final = 3
_SAMPLE_LINES: Final = 3
"""Enough to tell languages apart. Reading them takes about as long as loading a language."""
_MAX_UNSURE_SHARE: Final = 0.1
"""With more, another language or another version of the picture is worth its time."""
_MAX_CLEAN_UNSURE_SHARE: Final = 0.03
"""What clean print usually has. More may be a name or an address in another script."""
_MAX_UNREAD_SHARE: Final = 0.03
"""With more, the engine has probably taken a line for a figure."""
_MAX_PHOTO_CONFIDENCE: Final = 0.3
"""Made to read a photo as one block of text, the engine reports about 0.2."""
_MIN_CONFIDENCE_GAIN: Final = 0.02
"""Two languages of one script differ by less on a text without accents."""
_SIDEWAYS_WEIGHT: Final = 0.5
"""The engine can read a page on its side, but not its layout. Only vertical text, as in Japanese, should stay so."""


@dataclass(frozen=True, slots=True)
class Scan:
    """A reading with the picture that its places refer to."""

    view: View
    reading: Reading

    @property
    def is_full_of_lines(self) -> bool:
        """Whether the engine found several long lines, as it does in a page of any script, but not in a photo."""
        return sum(line.width >= _LONG_LINE_HEIGHTS * line.height for line in self.reading.lines) >= _MIN_LONG_LINES

    @property
    def runs_across(self) -> bool:
        """Whether the text is known not to lie on its side. For illegible text, the ink and the engine must agree.

        The ink alone misleads where there are few lines, because the letters then alternate more sharply.
        """
        if self.reading.is_sideways:
            return False
        return self.reading.is_legible or (self.view.has_rows_of_ink and self.is_full_of_lines)


class Scanner:
    """Reads the pictures of one document. Each is first read in the languages of the one before it.

    Args:
        language_codes: the provider's. Without any, each page's language is chosen among the installed ones.
    """

    def __init__(self, language_codes: Sequence[str]) -> None:
        self.languages = choose_languages(language_codes)
        self._may_choose = not language_codes
        self._candidates = candidates(self.languages.available) if self._may_choose else []
        self._current = tuple(self._candidates[:1]) or self.languages.available
        self._program = find_program()
        self._cpu_limit_s = 0.0

    def scan(self, picture: Image.Image, *, may_be_photo: bool = False) -> Scan:
        """Read a grey picture. At least one language must be available.

        Args:
            may_be_photo: try no other language or view if the engine finds no lines and next to no letters.

        Raises:
            OcrFailed: the engine gave no result.
        """
        self._cpu_limit_s = used_cpu_s() + _PAGE_CPU_S * ceil(picture.height / _STRIP_PX)
        scans: list[Scan] = []
        for view in views_of(picture):
            reading = self._read(view.even, self._current)
            if not reading.lines:
                reading = self._read(view.even, self._current, as_one_block=True)
                if may_be_photo and not scans and reading.confidence < _MAX_PHOTO_CONFIDENCE:
                    return Scan(view, Reading([], self._current))
            scans.append(self._scan_either_way_up(view, reading))
            if scans[-1].runs_across:
                break
        best = self._improved(max(scans, key=_rank))
        if best.reading.is_legible:
            self._current = best.reading.languages
        return best

    def _scan_either_way_up(self, view: View, reading: Reading) -> Scan:
        scan = Scan(view, reading)
        if reading.is_sideways and reading.is_legible:
            return scan
        if not self._program and not reading.is_legible:
            # The built-in engine drops most words that are upside down, which leaves no lines for a sample.
            turned_view = view.upside_down()
            scan = max(scan, Scan(turned_view, self._read(turned_view.even, self._current)), key=_rank)
        scan = self._in_the_language_of_its_words(scan)
        if not self._is_worth_sampling(scan.reading):
            return scan
        languages, is_upside_down = self._try_on_sample(scan)
        if languages == scan.reading.languages and not is_upside_down:
            return scan
        view = scan.view.upside_down() if is_upside_down else scan.view
        other = Scan(view, self._read_mixed(view, languages, scan.reading.languages))
        if other.reading.confidence < scan.reading.confidence + _MIN_CONFIDENCE_GAIN:
            return scan
        return self._in_the_language_of_its_words(other)

    def _in_the_language_of_its_words(self, scan: Scan) -> Scan:
        """Read the page again if its words are of another installed language. Confidence hardly shows lost accents."""
        language = guess_language(scan.reading.text)
        if not self._may_choose or language not in self.languages.available or language in scan.reading.languages:
            return scan
        other = self._read_mixed(scan.view, (language,), scan.reading.languages)
        return scan if other.confidence < scan.reading.confidence - _MIN_CONFIDENCE_GAIN else Scan(scan.view, other)

    def _is_worth_sampling(self, reading: Reading) -> bool:
        """Whether the page may be upside down, or in another language."""
        if not reading.lines:
            return False
        if reading.confidence < MIN_LEGIBLE_CONFIDENCE:
            return True
        if len(self._candidates) < 2:
            return False
        is_language_known = guess_language(reading.text) is not None or reading.languages != (DEFAULT_LANGUAGE,)
        return reading.unsure_share > (_MAX_UNSURE_SHARE if is_language_known else 0)

    def _try_on_sample(self, scan: Scan) -> tuple[tuple[str, ...], bool]:
        """Return the languages that read the worst lines best, and whether they do so upside down."""
        worst = sorted(scan.reading.lines, key=lambda line: line.unsure_characters, reverse=True)[:_SAMPLE_LINES]
        upright = scan.view.sample(worst)
        sample = upright if scan.reading.is_legible else stacked([upright, turned(upright, 180)], 0)
        current = scan.reading.languages
        confidences = {}
        for languages in dict.fromkeys([current, *((name,) for name in self._candidates)]):
            try:
                lines = self._read(sample, languages, as_one_block=True).lines
            except OcrFailed:
                lines = []  # damaged data of one language must not stop the others
            for is_upside_down in (False, True):
                half = [line for line in lines if (line.middle > upright.height) == is_upside_down]
                confidences[languages, is_upside_down] = Reading(half, languages).confidence
        confidences[current, False] += _MIN_CONFIDENCE_GAIN
        return max(confidences, key=confidences.__getitem__)

    def _read_mixed(self, view: View, languages: tuple[str, ...], earlier: tuple[str, ...]) -> Reading:
        """Read in `languages`. Add the earlier ones only if needed, because two scripts confuse each other's words."""
        alone = self._read(view.even, languages)
        both = tuple(dict.fromkeys(languages + earlier[:1]))
        if both == languages or alone.unsure_share <= _MAX_CLEAN_UNSURE_SHARE:
            return alone
        mixed = self._read(view.even, both)
        return mixed if mixed.confidence >= alone.confidence + _MIN_CONFIDENCE_GAIN else alone

    def _improved(self, scan: Scan) -> Scan:
        """Try other versions of the picture, while much of it is unsure or unread."""
        view = scan.view
        best = scan.reading
        picture = view.even
        if view.uneven is not None:
            best, picture = self._better(best, picture, view.uneven)
        if best.unsure_share > _MAX_UNSURE_SHARE or (view.is_grainy() and view.unread_share(best) > _MAX_UNREAD_SHARE):
            best, picture = self._better(best, picture, view.retouched())
        if self._program and view.unread_share(best) > _MAX_UNREAD_SHARE:
            best, picture = self._better(best, picture, picture, as_one_block=True)
        if unsure := view.unsure_cell_lines(best):
            # In its search for columns, the engine drops short cells, or reads a column of digits as a word.
            with suppress(OcrFailed):
                tables = self._read(view.only_tables(), best.languages, as_one_block=True)
                best = best.patched_with(tables, unsure)
        return Scan(view, best)

    def _better(
        self, reading: Reading, picture: Image.Image, other_picture: Image.Image, *, as_one_block: bool = False
    ) -> tuple[Reading, Image.Image]:
        """Read another picture, and return the better reading, with the best lines of both, and its picture."""
        try:
            other = self._read(other_picture, reading.languages, as_one_block=as_one_block)
        except OcrFailed:
            return reading, picture
        if other.is_better_than(reading):
            return other.fixed_with(reading), other_picture
        return reading.fixed_with(other), picture

    def _read(self, picture: Image.Image, languages: tuple[str, ...], *, as_one_block: bool = False) -> Reading:
        is_long = picture.height > _MAX_PAGE_SHAPE * picture.width
        lines: list[ReadLine] = []
        for top, bottom in pairwise(cuts(picture, _STRIP_PX if is_long else picture.height)):
            if used_cpu_s() > self._cpu_limit_s:
                raise OcrFailed(OVER_LIMIT)
            strip = picture.crop((0, top, picture.width, bottom))
            if self._program:
                found = run_program(self._program, strip, self.languages.folder, languages, as_one_block=as_one_block)
            else:
                found = run_built_in(strip, self.languages.folder, languages)
            for line in found:
                line.move_down(top)
                line.is_sideways |= stands_on_end(line, line.text)
                restore_leaders(line)
            lines += found
        return Reading(lines, languages)


def _rank(scan: Scan) -> tuple[float, float]:
    """Order the views of a picture by how much of each was read, and then by how surely."""
    reading = scan.reading
    weight = _SIDEWAYS_WEIGHT if reading.is_sideways else 1
    return weight * reading.sure_characters, reading.confidence
