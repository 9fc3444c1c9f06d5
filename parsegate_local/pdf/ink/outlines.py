"""Draw one glyph alone, from its font. On the page, kerned neighbours reach into its box."""

from ctypes import cast
from typing import Any, Final

import pypdfium2.raw as pdfium_c
from PIL import Image, ImageChops, ImageDraw

from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.shapes import Shape, shape_of

_EM_PX: Final = 64
"""Four times the bits of a `Shape`, since the outline is drawn without smoothing."""
_MAX_MISMATCH_EM: Final = 0.03
"""If the outline's size differs more from the printed glyph's, the font has two glyphs for the character."""
_MAX_SIDE_EM: Final = 3
"""Bounds the picture for a damaged font."""
_MAX_SEGMENTS: Final = 1000
"""Bounds the work. A letter has fewer than a hundred."""

_Point = tuple[float, float]


def outline_shape(glyph: Glyph) -> Shape | None:
    """Return the shape that the glyph's font has for its character, unless that is not the one that is printed."""
    font = cast(bulk.object_font(glyph.source), pdfium_c.FPDF_FONT)
    contours = _contours(pdfium_c.FPDFFont_GetGlyphPath(font, ord(glyph.text[0]), 1.0))
    if not contours:
        return None
    xs, ys = zip(*(point for contour in contours for point in contour), strict=True)
    left, right, bottom, top = min(xs), max(xs), min(ys), max(ys)
    size = glyph.style.size
    mismatch = max(abs(right - left - glyph.width / size), abs(top - bottom - glyph.height / size))
    is_other_glyph = mismatch > _MAX_MISMATCH_EM and not glyph.style.angle  # a turned glyph has a larger box
    if is_other_glyph or max(right - left, top - bottom) > _MAX_SIDE_EM:
        return None
    ink = Image.new("1", (round((right - left) * _EM_PX) + 2, round((top - bottom) * _EM_PX) + 2))
    for contour in contours:
        filled = Image.new("1", ink.size)
        ImageDraw.Draw(filled).polygon([((x - left) * _EM_PX, (top - y) * _EM_PX) for x, y in contour], fill=1)
        ink = ImageChops.logical_xor(ink, filled)
    return shape_of(ink.convert("L"), em_px=_EM_PX, baseline_px=top * _EM_PX)


def _contours(path: Any) -> list[list[_Point]]:
    """A glyph's contours, in ems upwards from the baseline. Each curve becomes three straight lines."""
    contours: list[list[_Point]] = []
    controls: list[_Point] = []
    count = min(pdfium_c.FPDFGlyphPath_CountGlyphSegments(path), _MAX_SEGMENTS)
    for kind, point in bulk.glyph_segments(bulk.address(path), count):
        if kind == pdfium_c.FPDF_SEGMENT_MOVETO or not contours:
            contours.append([point])
        elif kind != pdfium_c.FPDF_SEGMENT_BEZIERTO:
            contours[-1].append(point)
        elif len(controls) < 2:
            controls.append(point)
        else:
            curve = (contours[-1][-1], *controls, point)
            contours[-1] += [_on_curve(curve, 1 / 3), _on_curve(curve, 2 / 3), point]
            controls = []
    return [contour for contour in contours if len(contour) > 2]


def _on_curve(curve: tuple[_Point, ...], share: float) -> _Point:
    rest = 1 - share
    (x0, y0), (x1, y1), (x2, y2), (x3, y3) = curve
    a, b, c, d = rest**3, 3 * rest**2 * share, 3 * rest * share**2, share**3
    return a * x0 + b * x1 + c * x2 + d * x3, a * y0 + b * y1 + c * y2 + d * y3
