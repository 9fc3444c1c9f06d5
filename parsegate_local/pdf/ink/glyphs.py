"""List the characters of a page, each with its place and style."""

import unicodedata
from collections import defaultdict
from collections.abc import Sequence
from ctypes import c_float, cast
from dataclasses import dataclass
from itertools import repeat
from math import atan2, degrees, hypot, isfinite
from typing import Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.fonts import describe_font
from parsegate_local.pdf.style import Font, Style

UNKNOWN: Final = "\ufffd"
_SOFT_HYPHEN: Final = 0xAD
_LINE_END_HYPHEN: Final = {2: "-", 0xFFFE: "-", _SOFT_HYPHEN: "-"}
"""PDFium's marks for a hyphen at the end of a line. A soft hyphen that is not printed has no ink, and is dropped."""
_SINGLE_SIGNS: Final = {
    **dict.fromkeys(("-\u2010", "\u2010-", "-\u2010\u2011"), "-"),
    **{unicodedata.normalize("NFKC", fraction): fraction for fraction in "¼½¾⅓⅔⅛⅜⅝⅞"},
}
"""macOS names every character that a font's hyphen stands for. A fraction that is spelled out would join its number."""
_INVISIBLE_MODES: Final = {pdfium_c.FPDF_TEXTRENDERMODE_INVISIBLE, pdfium_c.FPDF_TEXTRENDERMODE_CLIP}
_MIN_INK_EM: Final = 0.02
"""A space has no outline. One that is as thick as a hairline is a sign that its font names wrongly."""
_MAX_OVERHANG_EM: Final = 0.22
"""An italic f reaches about this far beyond its room."""
_MIN_SLANT: Final = 0.1
"""As a tangent: about 6 degrees. Imitated italics lean by 10 or more."""
_MAX_SKEW_DEGREES: Final = 2
"""The text layer of a scan follows its slightly crooked lines."""
_MIN_RAISE_EM: Final = 0.22
"""A superscript digit floats higher than this, and no ordinary letter or digit does."""
_ROUNDING_PT: Final = 0.01
"""PDFium computes in single precision, so edges that are the same differ by less than this."""
_MIN_SIZE_PT: Final = 0.01
"""Other code divides by a size."""
_FLUSH_PT: Final = 0.001
"""Room that ends this close to the ink may have been widened to it."""
_CENTRED: Final = frozenset("0123456789-\u2010\u2011\u2013\u2212")
"""Digits, hyphens and the minus sign. In a font's tabular style, each stands in the middle of its room."""
_MIN_ADVANCE_SHARE: Final = 0.4
"""Of the widened room. A narrower advance belongs to another glyph."""
_TALL_QUANTILE: Final = 0.9
"""In a text, at least a tenth of the glyphs are capitals or tall letters."""
_MIN_SIZE_RATIO: Final = 0.4
_MAX_SIZE_RATIO: Final = 1.6
"""Measured size by nominal size. Between these, the letters are only small or large for their font."""
_CAP_HEIGHT_EM: Final = 0.7
"""The height of capitals and tall letters in most typefaces."""


@dataclass(slots=True, eq=False)
class Glyph(Box):
    """One printed shape. The box is that of its outline.

    Args:
        text: what the file claims that it means. A ligature has several letters.
        start, end: the room that it takes on its baseline.
        source: PDFium's handle of the object that draws it.
        follows_space: PDFium has white space before it, which may be a guess.
        precedes_space: the file itself has a space character after it.
        precedes_blank: the file has a character without ink after it, which may be a space or a soft hyphen.
    """

    text: str
    start: float
    end: float
    baseline: float
    style: Style
    source: int
    follows_space: bool
    is_struck: bool = False
    precedes_space: bool = False
    precedes_blank: bool = False

    @property
    def is_raised(self) -> bool:
        """Whether its ink floats well above its baseline."""
        return self.baseline - self.bottom > _MIN_RAISE_EM * self.style.size


def to_viewport(page: pdfium.PdfPage) -> pdfium.PdfMatrix:
    """Return the matrix from the page's own coordinates to points from its top left corner, as it is shown."""
    left, bottom, right, top = page.get_bbox()
    by_rotation = {
        0: (1, 0, 0, -1, -left, top),
        90: (0, 1, 1, 0, -bottom, -left),
        180: (-1, 0, 0, 1, right, -bottom),
        270: (0, -1, -1, 0, top, right),
    }
    return pdfium.PdfMatrix(*by_rotation[page.get_rotation()])


def read_glyphs(page: pdfium.PdfPage, text: pdfium.PdfTextPage) -> list[Glyph]:
    """Return the glyphs in the order in which they are drawn, except that right-to-left text is in reading order."""
    handle = bulk.address(text.raw)
    indexes = range(text.count_chars())
    codes = bulk.character_codes(handle, indexes)
    view = to_viewport(page)
    sources = bulk.character_objects(handle, indexes)
    styles = _read_styles(handle, sources, view)
    left, right, bottom, top = bulk.ink_boxes(handle, indexes)
    boxes = _shown_boxes(view, left, top, right, bottom)
    starts, baselines = _shown_points(view, *bulk.origins(handle, indexes))
    ends = _shown_right_edges(view, *bulk.loose_boxes(handle, indexes))
    characters = {code: _character(code) for code in set(codes)}

    glyphs: list[Glyph] = []
    last = None
    follows_space = False
    for code, source, start, end, baseline, left_pt, top_pt, right_pt, bottom_pt in zip(
        codes, sources, starts, ends, baselines, *boxes, strict=True
    ):
        character = characters[code]
        if not source or not isfinite(start + end + baseline + left_pt + top_pt + right_pt + bottom_pt):
            follows_space = True
            continue
        style = styles[source]
        if character == " " and min(bottom_pt - top_pt, right_pt - left_pt) < _MIN_INK_EM * style.size:
            follows_space = True
            if last and right_pt > left_pt:  # a space that PDFium guessed has no width
                last.precedes_space = True
        elif last and last.start == start and last.source == source and _is_same_shape(last, left_pt, baseline):
            last.text += "" if code == _SOFT_HYPHEN else character
            last.right = max(last.right, right_pt)
            last.end = max(last.end, end)
            follows_space = False
        else:
            last = Glyph(
                left_pt, top_pt, right_pt, bottom_pt, character, start, end, baseline, style, source, follows_space
            )
            glyphs.append(last)
            follows_space = False
    _correct_rooms(glyphs)
    if not all(style.font.name for style in styles.values()):
        _measure_unnamed_fonts(glyphs)
    _tidy_long_texts(glyphs)
    return glyphs


def _character(code: int) -> str:
    if code in _LINE_END_HYPHEN:
        return _LINE_END_HYPHEN[code]
    if not 0 < code <= 0x10FFFF:
        return UNKNOWN
    return " " if chr(code).isspace() else chr(code)


def _is_same_shape(glyph: Glyph, left: float, baseline: float) -> bool:
    """Whether a character belongs to the same ligature as a glyph.

    PDFium gives each letter of a ligature the same origin, and either the whole box or the next slice of it.
    """
    return glyph.baseline == baseline and (left == glyph.left or abs(left - glyph.right) < _ROUNDING_PT)


def _tidy_long_texts(glyphs: list[Glyph]) -> None:
    """Give each glyph that claims several characters the text that it shows.

    This joins the halves of a character beyond U+FFFF, and drops the space that some fonts attach to a sign.
    """
    for glyph in glyphs:
        if len(glyph.text) > 1:
            glyph.text = glyph.text.encode("utf-16", "surrogatepass").decode("utf-16", "replace").strip() or " "
            glyph.text = _SINGLE_SIGNS.get(glyph.text, glyph.text)


def _shown_points(
    view: pdfium.PdfMatrix, xs: Sequence[float], ys: Sequence[float]
) -> tuple[Sequence[float], Sequence[float]]:
    a, b, c, d, e, f = view.get()
    if a:
        return _shifted(xs, a, e), _shifted(ys, d, f)
    return _shifted(ys, c, e), _shifted(xs, b, f)


def _shifted(values: Sequence[float], sign: int, offset: float) -> Sequence[float]:
    """Return `offset` plus or minus each value."""
    offset = float(offset)  # Python adds two floats faster than an integer and a float
    if sign < 0:
        return [offset - value for value in values]
    return [offset + value for value in values] if offset else values


def _shown_boxes(
    view: pdfium.PdfMatrix, left: Sequence[float], top: Sequence[float], right: Sequence[float], bottom: Sequence[float]
) -> tuple[Sequence[float], Sequence[float], Sequence[float], Sequence[float]]:
    """Return the left, top, right and bottom edges."""
    low_x, low_y = _shown_points(view, left, bottom)
    high_x, high_y = _shown_points(view, right, top)
    if view.a + view.c < 0:
        low_x, high_x = high_x, low_x
    if view.b + view.d < 0:
        low_y, high_y = high_y, low_y
    return low_x, low_y, high_x, high_y


def _shown_right_edges(
    view: pdfium.PdfMatrix, left: Sequence[float], top: Sequence[float], right: Sequence[float], bottom: Sequence[float]
) -> Sequence[float]:
    if view.a:
        return _shifted(right if view.a > 0 else left, view.a, view.e)
    return _shifted(top if view.c > 0 else bottom, view.c, view.e)


def _read_styles(handle: int, sources: list[int | None], view: pdfium.PdfMatrix) -> dict[int, Style]:
    """Return the style of each text object. Objects that look alike share one."""
    found = dict(zip(reversed(sources), reversed(range(len(sources))), strict=True))
    first_indexes = {source: index for source, index in found.items() if source}
    indexes = list(first_indexes.values())
    a, b, c, d, _, _ = bulk.matrices(handle, indexes)
    descriptions = zip(
        map(bulk.object_font, first_indexes),
        map(bulk.font_size, repeat(handle), indexes),
        map(bulk.render_mode, first_indexes),
        zip(a, b, c, d, strict=True),
        strict=True,
    )
    fonts: dict[int, Font] = {}
    known: dict[object, Style] = {}
    styles = {}
    for source, description in zip(first_indexes, descriptions, strict=True):
        if description not in known:
            font, size, mode, matrix = description
            if font not in fonts:
                fonts[font] = describe_font(font)
            known[description] = _style(fonts[font], size, mode, pdfium.PdfMatrix(*matrix, 0, 0).multiply(view))
        styles[source] = known[description]
    return styles


def _style(font: Font, nominal_size: float, mode: int, matrix: pdfium.PdfMatrix) -> Style:
    a, b, c, d, _, _ = (value * nominal_size for value in matrix.get())
    length = hypot(a, b)
    if not isfinite(length + c + d) or not length or a * d == b * c:
        return Style(font, 1.0)
    size = abs(a * d - b * c) / length
    angle = round(degrees(atan2(b, a)))
    return Style(
        font,
        round(size, 2) or _MIN_SIZE_PT,
        is_bold=font.is_bold or mode == pdfium_c.FPDF_TEXTRENDERMODE_FILL_STROKE,
        is_italic=font.is_italic or abs(a * c + b * d) > _MIN_SLANT * size * length,
        angle=angle % 360 if abs(angle) > _MAX_SKEW_DEGREES else 0,
        is_invisible=mode in _INVISIBLE_MODES,
    )


def _correct_rooms(glyphs: list[Glyph]) -> None:
    """Find the true room of each glyph whose room ends with its ink.

    PDFium widens the room to the ink, which hides the space after an "f". The font knows the true one.
    For a glyph with a replacement text, PDFium has only the ink, so a tabular "1" seems to have a space after it.
    """
    advances: dict[tuple[Style, str], float] = {}
    for glyph in glyphs:
        if glyph.right >= glyph.end - _FLUSH_PT and len(glyph.text) == 1 and not glyph.style.angle:
            if glyph.text in _CENTRED and _has_replacement_text(glyph):
                glyph.end = glyph.right + max(glyph.left - glyph.start, 0)
                continue
            key = glyph.style, glyph.text
            if key not in advances:
                advances[key] = _advance(glyph)
            if _MIN_ADVANCE_SHARE * (glyph.end - glyph.start) < advances[key] < glyph.end - glyph.start:
                glyph.end = glyph.start + advances[key]


def _has_replacement_text(glyph: Glyph) -> bool:
    """Whether the file names the glyph's text with `ActualText`, as Chromium does for a font's alternate glyphs."""
    text = cast(glyph.source, pdfium_c.FPDF_PAGEOBJECT)
    marks = (pdfium_c.FPDFPageObj_GetMark(text, index) for index in range(pdfium_c.FPDFPageObj_CountMarks(text)))
    return any(pdfium_c.FPDFPageObjMark_GetParamValueType(mark, b"ActualText") for mark in marks)


def _advance(glyph: Glyph) -> float:
    """0 if the font has another glyph for the same character, whose width would be the wrong one."""
    font = cast(bulk.object_font(glyph.source), pdfium_c.FPDF_FONT)
    width = c_float()
    pdfium_c.FPDFFont_GetGlyphWidth(font, ord(glyph.text), glyph.style.size, width)
    return width.value if glyph.end - glyph.start - width.value < _MAX_OVERHANG_EM * glyph.style.size else 0.0


def _measure_unnamed_fonts(glyphs: list[Glyph]) -> None:
    """Take the size of each Type 3 font from its tall letters.

    Such a font has its own unit, so its nominal size can be anything.
    """
    heights: defaultdict[Style, list[float]] = defaultdict(list)
    for glyph in glyphs:
        if not glyph.style.font.name:
            heights[glyph.style].append(glyph.baseline - glyph.top)
    measured = {
        style: sorted(found)[int(_TALL_QUANTILE * len(found))] / _CAP_HEIGHT_EM for style, found in heights.items()
    }
    # A font may hold nothing but a full stop. Its size is right if another font bears the same size out.
    confirmed = {
        style.size for style, size in measured.items() if _MIN_SIZE_RATIO < size / style.size < _MAX_SIZE_RATIO
    }
    confirmed |= {glyph.style.size for glyph in glyphs if glyph.style.font.name}
    for style, size in measured.items():
        if not style.angle and size > 0 and (style.size not in confirmed or size / style.size >= _MAX_SIZE_RATIO):
            style.size = round(size, 2) or _MIN_SIZE_PT
