"""Extract text and simple Markdown from PDFs with PDFium, page by page.

PDFium returns text in drawing order. Lines much larger than the body text become headings, gaps and indents become
paragraphs, and bullets become lists. Tables remain lines of text. A page without a text layer is reported as failed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import pairwise
from math import isfinite
from statistics import median
from typing import BinaryIO, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from llamaparse.local.clean_text import clean, escape_markdown_line
from llamaparse.local.pdfium import PDFIUM_LOCK

MAX_PAGES: Final = 20_000
MAX_DECORATIVE_PATHS: Final = 50
"""On a page without text, more drawn paths than this are assumed to be letters drawn as outlines."""

_HYPHEN: Final = "\ufffe"
"""PDFium's marker for a hyphen at the end of a line. It omits the line break that follows."""
_BROKEN_WORD: Final = re.compile(rf"(?:(?<!\w)(\w*+)|){_HYPHEN}(\w*)")
_WORD: Final = re.compile(r"[^\W\d_]{4,}")
_MAX_WORDS: Final = 50_000
_FOOTER_GAP_LINES: Final = 4
_BULLET: Final = re.compile(
    r"[\u2022\u2023\u25e6\u25aa\u25ab\u25cf\u25cb\u25a0\u2043\u2219\u00b7\u2013\u2014*-]\s+(?=\S)"
)
_NUMBERED: Final = re.compile(r"(?:\d{1,3}|[a-z]|[ivx]{1,4})[.)]\s|\((?:\d{1,3}|[a-z]|[ivx]{1,4})\)\s", re.I)
_SENTENCE_END: Final = re.compile(r"[.!?:;][\"'\u2019\u201d)]?$")
_HEADING_CHARS: Final = 150
_HEADING_RATIOS: Final = ((1.7, "# "), (1.35, "## "), (1.15, "### "))
_UNDECODABLE: Final = re.compile(r"[\ufffd\ue000-\uf8ff]")


@dataclass(frozen=True, slots=True)
class _Line:
    """A line of text. Measurements are in points, and 0 if PDFium has none.

    Args:
        bottom: the bottom of the first character.
        end_bottom: the bottom of the last character, which is lower if PDFium joined two lines at a hyphen.
    """

    text: str
    left: float
    bottom: float
    end_bottom: float
    height: float


def count_pdf_pages(content: BinaryIO) -> int:
    """Return the number of pages.

    Raises:
        DocumentRefused: PDF_IS_BROKEN or PDF_IS_PROTECTED.
    """
    with PDFIUM_LOCK:
        document = _open(content)
        try:
            return len(document)
        finally:
            document.close()


def read_pdf(content: BinaryIO, select_pages: Callable[[int], list[int]]) -> Iterator[ParsedPage]:
    """Yield pages one at a time, releasing the PDFium lock between them.

    Args:
        content: seekable. It is streamed, so memory does not grow with the file.
        select_pages: takes the page count and returns the 1-based page numbers to read.

    Raises:
        DocumentRefused: PDF_IS_BROKEN, PDF_IS_PROTECTED or TOO_MANY_PAGES.
    """
    with PDFIUM_LOCK:
        document = _open(content)
        pages = len(document)
    try:
        if pages > MAX_PAGES:
            raise DocumentRefused(
                f"The PDF exceeds the limit of {MAX_PAGES:,} pages. Split it into smaller files.",
                reason="TOO_MANY_PAGES",
            )
        words: set[str] = set()
        for number in select_pages(pages):
            yield _read_page(document, number, words)
    finally:
        with PDFIUM_LOCK:
            document.close()


def _open(content: BinaryIO) -> pdfium.PdfDocument:
    content.seek(0)
    try:
        return pdfium.PdfDocument(content)
    except pdfium.PdfiumError as error:
        if error.err_code in {pdfium_c.FPDF_ERR_PASSWORD, pdfium_c.FPDF_ERR_SECURITY}:
            raise DocumentRefused(
                "The PDF is password-protected. Remove the password and submit it again.", reason="PDF_IS_PROTECTED"
            ) from error
        raise DocumentRefused(
            "The PDF is damaged and cannot be opened. Repair it or export it again.", reason="PDF_IS_BROKEN"
        ) from error


def _read_page(document: pdfium.PdfDocument, number: int, words: set[str]) -> ParsedPage:
    with PDFIUM_LOCK:
        try:
            page = document[number - 1]
        except pdfium.PdfiumError:
            return ParsedPage(number, success=False, error=f"Page {number} is damaged and cannot be read.")
        try:
            lines = _extract_lines(page)
            unreadable = None if lines else _unreadable_reason(page)
        except pdfium.PdfiumError:
            return ParsedPage(number, success=False, error=f"Page {number} is damaged and cannot be read.")
        finally:
            page.close()
    if unreadable:
        return ParsedPage(number, success=False, error=f"Page {number} {unreadable}.")
    lines = _join_hyphenated(lines, words)
    text = "\n".join(line.text for line in lines)
    if len(_UNDECODABLE.findall(text)) * 2 > len(text.replace(" ", "")):
        return ParsedPage(number, success=False, error=f"Page {number} has text in a font that cannot be decoded.")
    return ParsedPage(number, markdown=_to_markdown(lines), text=text)


def _extract_lines(page: pdfium.PdfPage) -> list[_Line]:
    textpage = page.get_textpage()
    try:
        lines = []
        position = 0
        for raw in textpage.get_text_range().split("\r\n"):
            for part in _split_at_footer(textpage, raw, position):
                text = clean(part.replace(_HYPHEN, "\ue0ff")).replace("\ue0ff", _HYPHEN).strip()
                if text:
                    lines.append(_measure_line(textpage, text, position, part))
                position += _utf16_length(part)
            position += 2
        return lines
    finally:
        textpage.close()


def _split_at_footer(textpage: pdfium.PdfTextPage, raw: str, position: int) -> Iterator[str]:
    """Split a line where PDFium joined the page footer to a hyphenated word that continues on the next page."""
    part = ""
    for piece in re.split(f"(?<={_HYPHEN})", raw):
        before, after = _char_box(textpage, position - 2), _char_box(textpage, position)
        if part and before.bottom - after.bottom > _FOOTER_GAP_LINES * (before.top - before.bottom) > 0:
            yield part
            part = ""
        part += piece
        position += _utf16_length(piece)
    yield part


def _utf16_length(text: str) -> int:
    """PDFium counts characters in UTF-16 code units."""
    return len(text.encode("utf-16-le", "surrogatepass")) // 2


def _measure_line(textpage: pdfium.PdfTextPage, text: str, position: int, raw: str) -> _Line:
    """Build a line with its position and the median height of a few of its characters."""
    visible = [position + offset for offset, character in enumerate(raw) if not character.isspace()]
    first, *inner, last = (
        _char_box(textpage, visible[index]) for index in (0, len(visible) // 3, 2 * len(visible) // 3, len(visible) - 1)
    )
    height = median(box.top - box.bottom for box in (first, *inner))
    geometry = (first.left, first.bottom, min(first.bottom, last.bottom), height)
    return _Line(text, *(geometry if all(map(isfinite, geometry)) else (0.0, 0.0, 0.0, 0.0)))


def _char_box(textpage: pdfium.PdfTextPage, text_index: int) -> pdfium_c.FS_RECTF:
    """Return a character's box at the full font height, or all zeros if PDFium has none."""
    box = pdfium_c.FS_RECTF()
    index = pdfium_c.FPDFText_GetCharIndexFromTextIndex(textpage, text_index)
    if index >= 0:
        pdfium_c.FPDFText_GetLooseCharBox(textpage, index, box)
    return box


def _unreadable_reason(page: pdfium.PdfPage) -> str | None:
    """Return why a page has no text, or None if it is simply blank."""
    kinds = Counter(item.type for item in page.get_objects(max_depth=5))
    if kinds[pdfium_c.FPDF_PAGEOBJ_IMAGE]:
        return "is an image without a text layer, and the local parser has no OCR"
    if kinds[pdfium_c.FPDF_PAGEOBJ_PATH] > MAX_DECORATIVE_PATHS or kinds[pdfium_c.FPDF_PAGEOBJ_TEXT]:
        return "has no readable text layer"
    return None


def _join_hyphenated(lines: list[_Line], words: set[str]) -> list[_Line]:
    """Rejoin a word hyphenated at a line end if the whole word occurs elsewhere. Otherwise keep the hyphen.

    Args:
        words: the lower-case words seen so far. This page's words are added.
    """
    for line in lines:
        if len(words) < _MAX_WORDS:
            words.update(word.lower() for word in _WORD.findall(_BROKEN_WORD.sub(" ", line.text)))

    def rejoin(match: re.Match[str]) -> str:
        first, second = match[1] or "", match[2]
        return first + second if second and (first + second).lower() in words else f"{first}-{second}"

    return [replace(line, text=_BROKEN_WORD.sub(rejoin, line.text)) for line in lines]


def _to_markdown(lines: list[_Line]) -> str:
    if not lines:
        return ""
    body_height = _body_height(lines)
    leading = _typical_leading(lines)
    left = min(line.left for line in lines)
    blocks: list[list[str]] = []
    previous: _Line | None = None
    previous_heading = ""
    for line in lines:
        heading = _heading_prefix(line, body_height)
        bullet = None if heading else _BULLET.match(line.text)
        same_paragraph = previous is not None and not _starts_paragraph(previous, line, leading, left)
        if heading and heading == previous_heading and same_paragraph:
            blocks[-1][0] += " " + line.text
        elif heading:
            blocks.append([heading + line.text])
        elif previous_heading or not same_paragraph or (bullet and not blocks[-1][0].startswith("- ")):
            blocks.append([_line_to_markdown(line.text, bullet)])
        else:
            blocks[-1].append(_line_to_markdown(line.text, bullet))
        previous, previous_heading = line, heading
    return "\n\n".join("\n".join(block) for block in blocks)


def _line_to_markdown(text: str, bullet: re.Match[str] | None) -> str:
    return "- " + text[bullet.end() :] if bullet else escape_markdown_line(text)


def _body_height(lines: list[_Line]) -> float:
    """Return the most common character height on the page."""
    weights: Counter[float] = Counter()
    for line in lines:
        weights[round(line.height * 2) / 2] += len(line.text)
    return weights.most_common(1)[0][0]


def _typical_leading(lines: list[_Line]) -> float:
    """Return the distance between the lines of a paragraph in points, or 0 if no two lines are adjacent.

    Uses the lower quartile, because a letter or form has more gaps between paragraphs than inside them.
    """
    gaps = [gap for above, below in pairwise(lines) if 0 < (gap := above.end_bottom - below.bottom) < 4 * above.height]
    return sorted(gaps)[len(gaps) // 4] if gaps else 0.0


def _heading_prefix(line: _Line, body_height: float) -> str:
    letters = sum(character.isalpha() for character in line.text)
    # a single letter is a drop cap or part of a formula
    if body_height <= 0 or len(line.text) > _HEADING_CHARS or letters < 2:
        return ""
    return next((prefix for ratio, prefix in _HEADING_RATIOS if line.height >= ratio * body_height), "")


def _starts_paragraph(previous: _Line, line: _Line, leading: float, page_left: float) -> bool:
    gap = previous.end_bottom - line.bottom
    if gap < -line.height or (leading and gap > max(1.35 * leading, 1.35 * line.height)):
        return True
    if _NUMBERED.match(line.text):
        return False
    indent = line.left - previous.left
    return (
        indent > 0.8 * line.height
        and previous.left - page_left < line.height
        and bool(_SENTENCE_END.search(previous.text))
    )
