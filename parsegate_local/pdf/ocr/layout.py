"""Arrange the lines that OCR read into a page with paragraphs, headings and tables."""

import io
from collections.abc import Iterator, Sequence
from itertools import accumulate, groupby
from statistics import median
from typing import Final

from parsegate_local.pdf.doubts import LINE_NUMBER_DOUBTS
from parsegate_local.pdf.draft import Draft
from parsegate_local.pdf.engine import open_engine
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.marks import Kind, Mark
from parsegate_local.pdf.layout.grids import find_grids
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.rough_words import size_of_word
from parsegate_local.pdf.layout.words import ASCENT_EM, DESCENT_EM, Word
from parsegate_local.pdf.ocr.languages import is_right_to_left
from parsegate_local.pdf.ocr.reading import ReadLine, ReadWord
from parsegate_local.pdf.ocr.scanner import Scan
from parsegate_local.pdf.ocr.typed_words import add_typed_lines
from parsegate_local.pdf.ocr.view import scaled_box
from parsegate_local.pdf.second_opinion import found_tables
from parsegate_local.pdf.style import Font, Style
from parsegate_local.pdf.writing_systems import is_unspaced
from parsegate_local.writing.clean_text import clean

_MAX_SIZE_NOISE: Final = 0.2
"""The estimate of a line's size varies by this share with the letters that the line happens to have."""
_MAX_SPACE_EM: Final = 0.5
"""Wider spaces are narrowed to this, so that none is taken for the edge of a column."""
_MIN_CELL_GAP_EM: Final = 1.5
"""A narrower gap in one of the engine's lines is a space. Justified text has such spaces, and boxes are inexact."""
_STAND_IN_WIDTH_EM: Final = 0.5


def draft_scan(scan: Scan, page: Box, typed: Sequence[Line] = ()) -> Draft:
    """Arrange a reading and the lines that were `typed` onto it, on a page that is turned if the picture was."""
    picture = scan.view.even
    draft = Draft(Box(0, 0, page.height, page.width) if scan.view.is_on_its_side else page)
    if scan.reading.is_sideways or is_right_to_left(scan.reading.text):
        draft.notes = [*_block_texts(scan.reading.lines), *(line.text for line in typed)]
        return draft
    lines = [line for line in scan.reading.lines if not line.is_sideways]
    scale = min(draft.page.width / picture.width, draft.page.height / picture.height)
    draft.words = _words(lines, scale)
    draft.notes = list(_block_texts([line for line in scan.reading.lines if line.is_sideways]))
    add_typed_lines(draft, typed, scan.view, scale)
    rules = [_mark(scaled_box(rule, scale)) for rule in scan.view.rules]
    draft.arrange([grid.table for grid in find_grids(rules, draft.words)])
    if draft.may_have_unruled_table:
        _add_tables(draft)
    draft.doubts &= LINE_NUMBER_DOUBTS  # nothing verifies these words, so the doubts about their order say little
    return draft


def _mark(rule: Box) -> Mark:
    """Return a rule as a PDF would draw it: level or upright, and thin."""
    if rule.width > rule.height:
        return Mark(rule.left, rule.middle, rule.right, rule.middle, Kind.RECTANGLE)
    return Mark(rule.centre, rule.top, rule.centre, rule.bottom, Kind.RECTANGLE)


def _block_texts(lines: list[ReadLine]) -> Iterator[str]:
    numbers = accumulate(line.begins_block for line in lines)
    for _, block in groupby(zip(numbers, lines, strict=True), key=lambda numbered: numbered[0]):
        yield clean("\n".join(line.text for _, line in block))


def _words(lines: list[ReadLine], scale: float) -> list[Word]:
    """Give the words of each line one size and baseline, so that they stay together and none becomes a superscript."""
    sizes = {line: _size(line) for line in lines}
    usual_size = median([sizes[line] for line in lines for _ in line.words] or [0.0])
    font = Font()
    words: list[Word] = []
    for line in lines:
        is_usual = abs(sizes[line] - usual_size) < _MAX_SIZE_NOISE * usual_size
        style = Style(font, scale * max(usual_size if is_usual else sizes[line], 1))
        baseline = scale * _first_part(line, lines).baseline
        top = baseline - ASCENT_EM * style.size
        bottom = baseline + DESCENT_EM * style.size
        for word in _in_a_row(line, style.size / scale):
            if text := clean(word.text).strip():
                words.append(
                    Word(scale * word.left, top, scale * word.right, bottom, text, baseline, style, len(words))
                )
    return words


def _size(line: ReadLine) -> float:
    """Measure a line by its Latin words, if it has any. The engine's own figure grows where a line is curved."""
    sizes = [size_of_word(word.text, word) for word in line.words if word.text.isascii() and word.text.isalpha()]
    return median(sizes) if 2 * len(sizes) > len(line.words) else line.size


def _first_part(line: ReadLine, lines: list[ReadLine]) -> ReadLine:
    """Return the line that this one continues, or else itself. The engine splits a line where the paper bends."""
    level = (other for other in lines if other.top <= line.middle <= other.bottom and other.left < line.left)
    return next((other for other in level if abs(line.left - other.right) < line.size), line)


def _in_a_row(line: ReadLine, size: float) -> list[ReadWord]:
    """Return whole words whose boxes follow each other, and are only far apart between the cells of a table."""
    row: list[ReadWord] = []
    for word in line.words:
        own = ReadWord(word.left, word.top, word.right, word.bottom, word.text, word.confidence)
        if not row or word.left - row[-1].right >= _MIN_CELL_GAP_EM * size:
            row.append(own)
            continue
        last = row[-1]
        if word.is_attached or is_unspaced(last.text[-1], word.text[0]):
            last.text += word.text
            last.right = max(last.right, word.right)
            continue
        own.left = max(own.left, last.left + 1)
        own.right = max(own.right, own.left + 1)
        last.right = min(max(last.right, own.left - _MAX_SPACE_EM * size), own.left)
        row.append(own)
    return row


def _add_tables(draft: Draft) -> None:
    with open_engine(_stand_in_pdf(draft), has_form=False) as engine:
        layout = engine.analyze(1)
    if layout is not None and (tables := found_tables(layout, draft.words)):
        draft.arrange(tables)


def _stand_in_pdf(draft: Draft) -> io.BytesIO:
    """Return a PDF with each word in its place, in which liteparse can look for tables. Other scripts become "x"."""
    drawing = b""
    for word in draft.words:
        text = word.text.encode("ascii", errors="replace").replace(b"?", b"x")
        stretch = 100 * word.width / (len(text) * _STAND_IN_WIDTH_EM * word.size)
        place = (word.left, draft.page.height - word.baseline)
        drawing += b"BT /F %.2f Tf %.2f Tz %.2f %.2f Td <%b> Tj ET\n" % (
            word.size,
            stretch,
            *place,
            text.hex().encode(),
        )
    widths = b"%d " % (1000 * _STAND_IN_WIDTH_EM) * 128
    objects = (
        b"<</Type/Catalog/Pages 2 0 R>>",
        b"<</Type/Pages/Count 1/Kids[3 0 R]>>",
        b"<</Type/Page/Parent 2 0 R/MediaBox[0 0 %.2f %.2f]/Contents 4 0 R/Resources<</Font<</F 5 0 R>>>>>>"
        % (draft.page.width, draft.page.height),
        b"<</Length %d>>stream\n%b\nendstream" % (len(drawing), drawing),
        b"<</Type/Font/Subtype/Type1/BaseFont/Helvetica/FirstChar 0/LastChar 127/Widths[%b]>>" % widths,
    )
    body = b"".join(b"%d 0 obj%b\nendobj\n" % numbered for numbered in enumerate(objects, 1))
    return io.BytesIO(b"%PDF-1.7\n" + body + b"trailer<</Root 1 0 R>>\n")  # PDFium builds the table of objects itself
