"""Read a picture with the Tesseract inside liteparse, where the `tesseract` program is not installed.

liteparse drops the words that it is least sure of, and does not pass on Tesseract's lines. They are rebuilt here.
"""

import io
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Final

from liteparse.types import TextItem
from PIL import Image

from parsegate_local.pdf.engine import OCR_DPI, POINTS_PER_INCH, open_engine
from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.ocr.languages import is_right_to_left
from parsegate_local.pdf.ocr.reading import OcrFailed, ReadLine, ReadWord, stands_on_end

_PIXELS_PER_POINT: Final = OCR_DPI / POINTS_PER_INCH
_COLUMN_GAP_HEIGHTS: Final = 1.5
"""A gap wider than this many times the text's height ends a line, because another column may follow."""


def run_built_in(picture: Image.Image, folder: Path, languages: Sequence[str]) -> list[ReadLine]:
    """Read a grey picture.

    Raises:
        OcrFailed: liteparse gave no result.
    """
    as_pdf = io.BytesIO()
    picture.save(as_pdf, "PDF", resolution=OCR_DPI, quality=95)
    with open_engine(as_pdf, has_form=False) as engine:
        layout = engine.recognize(1, folder, languages)
    if layout is None:
        raise OcrFailed(f"Check the language data in {folder}.")
    phrases = [_phrase(item) for item in layout.text_items if item.text.strip()]
    return [_line(part) for row in _rows(phrases) for part in _split_at_gaps(row)]


def _phrase(item: TextItem) -> ReadWord:
    left, top, right, bottom = (
        _PIXELS_PER_POINT * edge for edge in (item.x, item.y, item.x + item.width, item.y + item.height)
    )
    return ReadWord(left, top, right, bottom, item.text.strip(), item.confidence or 0.0)


def _rows(phrases: list[ReadWord]) -> list[list[ReadWord]]:
    rows: list[list[ReadWord]] = []
    for phrase in sorted(phrases, key=lambda phrase: phrase.middle):
        if rows and phrase.top < median(other.middle for other in rows[-1]):
            rows[-1].append(phrase)
        elif rows and phrase.middle < median(other.bottom for other in rows[-1]):
            rows[-1].append(phrase)  # a comma or a full stop
        else:
            rows.append([phrase])
    return [sorted(row, key=lambda phrase: phrase.left) for row in rows]


def _split_at_gaps(row: list[ReadWord]) -> list[list[ReadWord]]:
    widest_space = _COLUMN_GAP_HEIGHTS * max(phrase.height for phrase in row)
    parts = [row[:1]]
    for phrase in row[1:]:
        if phrase.left - parts[-1][-1].right > widest_space:
            parts.append([])
        parts[-1].append(phrase)
    return parts


def _line(phrases: list[ReadWord]) -> ReadLine:
    box = around(phrases)
    longest = max(phrases, key=lambda phrase: len(phrase.text))
    is_sideways = stands_on_end(longest, longest.text)
    words = [word for phrase in phrases for word in _words(phrase)]
    if is_right_to_left(longest.text):
        words.reverse()
    return ReadLine(
        box.left, box.top, box.right, box.bottom, words, longest.bottom, longest.height, is_sideways=is_sideways
    )


def _words(phrase: ReadWord) -> Iterator[ReadWord]:
    step = phrase.width / len(phrase.text)
    left = phrase.left
    for text in phrase.text.split():
        right = left + step * len(text)
        yield ReadWord(left, phrase.top, right, phrase.bottom, text, phrase.confidence)
        left = right + step
