"""List everything that a page draws apart from visible text, with PDFium."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from ctypes import c_float, c_int, c_uint
from dataclasses import dataclass
from enum import Enum, auto
from itertools import chain, islice, pairwise
from typing import Any, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from llamaparse.local.pdf.rows import Box
from llamaparse.local.pdfium import PDFIUM_LOCK

MAX_MARKS: Final = 1000
"""No page of plain text has this many, so the rest are not listed."""
_MAX_DEPTH: Final = 15
_MAX_CORNER_PT: Final = 16.0
"""The radius of a frame's rounded corner."""
_MAX_SEGMENTS: Final = 2000
_MIN_PAPER_LEVEL: Final = 250
_PATTERN_COLOUR: Final = (191, 191, 191)
"""What PDFium reports for a fill with a pattern, which may hold an image."""
_PASSIVE_ANNOTATIONS: Final = {pdfium_c.FPDF_ANNOT_LINK, pdfium_c.FPDF_ANNOT_POPUP}
_INVISIBLE_MODES: Final = {pdfium_c.FPDF_TEXTRENDERMODE_INVISIBLE, pdfium_c.FPDF_TEXTRENDERMODE_CLIP}

_Point = tuple[float, float]


class Kind(Enum):
    """What a mark is made of."""

    IMAGE = auto()
    RECTANGLE = auto()
    """Horizontal and vertical lines only, perhaps with rounded corners."""
    SHAPE = auto()
    HIDDEN_TEXT = auto()


@dataclass(frozen=True, slots=True)
class Mark(Box):
    """One image, run of invisible text, or connected part of a path."""

    kind: Kind


def page_marks(document: pdfium.PdfDocument, number: int) -> list[Mark]:
    """Return the marks within the page's edges, up to `MAX_MARKS`."""
    with PDFIUM_LOCK, closing(document[number - 1]) as page:
        width, height = page.get_size()
        count = pdfium_c.FPDFPage_CountObjects(page)
        objects = (pdfium_c.FPDFPage_GetObject(page, index) for index in range(count))
        marks = _marks(objects, _to_viewport(page), 0)
        inside = (mark for mark in marks if mark.right > 0 < mark.bottom and mark.left < width and mark.top < height)
        return list(islice(inside, MAX_MARKS))


def has_annotations(document: pdfium.PdfDocument, number: int) -> bool:
    """Whether the page has a field, a comment, a stamp or a signature, or is the placeholder of an XFA form."""
    with PDFIUM_LOCK, closing(document[number - 1]) as page:
        subtypes = set()
        for index in range(pdfium_c.FPDFPage_GetAnnotCount(page)):
            annotation = pdfium_c.FPDFPage_GetAnnot(page, index)
            subtypes.add(pdfium_c.FPDFAnnot_GetSubtype(annotation))
            pdfium_c.FPDFPage_CloseAnnot(annotation)
        return bool(subtypes - _PASSIVE_ANNOTATIONS or document.get_formtype() == pdfium_c.FORMTYPE_XFA_FULL)


def is_one_colour(document: pdfium.PdfDocument, number: int) -> bool:
    """Whether nothing can be seen on the page."""
    with PDFIUM_LOCK, closing(document[number - 1]) as page:
        with closing(page.render(scale=1000 / max(page.get_size()), grayscale=True)) as bitmap:
            darkest, lightest = bitmap.to_pil().getextrema()
        return bool(darkest == lightest)


def _to_viewport(page: pdfium.PdfPage) -> pdfium.PdfMatrix:
    left, bottom, right, top = page.get_bbox()
    by_rotation = {
        0: (1, 0, 0, -1, -left, top),
        90: (0, 1, 1, 0, -bottom, -left),
        180: (-1, 0, 0, 1, right, -bottom),
        270: (0, -1, -1, 0, top, right),
    }
    return pdfium.PdfMatrix(*by_rotation[page.get_rotation()])


def _marks(objects: Iterator[Any], to_viewport: pdfium.PdfMatrix, depth: int) -> Iterator[Mark]:
    for item in objects:
        match pdfium_c.FPDFPageObj_GetType(item):
            case pdfium_c.FPDF_PAGEOBJ_TEXT:
                if pdfium_c.FPDFTextObj_GetTextRenderMode(item) in _INVISIBLE_MODES:
                    yield _whole(item, to_viewport, Kind.HIDDEN_TEXT)
            case pdfium_c.FPDF_PAGEOBJ_FORM if depth < _MAX_DEPTH:
                count = pdfium_c.FPDFFormObj_CountObjects(item)
                children = (pdfium_c.FPDFFormObj_GetObject(item, index) for index in range(count))
                yield from _marks(children, _matrix(item).multiply(to_viewport), depth + 1)
            case pdfium_c.FPDF_PAGEOBJ_PATH if pdfium_c.FPDFPath_CountSegments(item) > _MAX_SEGMENTS:
                yield _whole(item, to_viewport, Kind.SHAPE)
            case pdfium_c.FPDF_PAGEOBJ_PATH:
                yield from _path_marks(item, _matrix(item).multiply(to_viewport))
            case _:
                yield _whole(item, to_viewport, Kind.IMAGE)


def _matrix(item: Any) -> pdfium.PdfMatrix:
    matrix = pdfium_c.FS_MATRIX()
    pdfium_c.FPDFPageObj_GetMatrix(item, matrix)
    return pdfium.PdfMatrix.from_raw(matrix)


def _whole(item: Any, to_viewport: pdfium.PdfMatrix, kind: Kind) -> Mark:
    bounds = [c_float() for _ in range(4)]
    pdfium_c.FPDFPageObj_GetBounds(item, *bounds)
    left, top, right, bottom = to_viewport.on_rect(*(side.value for side in bounds))
    return Mark(left, top, right, bottom, kind)


def _path_marks(path: Any, to_viewport: pdfium.PdfMatrix) -> Iterator[Mark]:
    """One path can draw all the bars of a chart or all the letters of a line, so each part is a mark."""
    fill, stroke, width = c_int(), c_int(), c_float()
    pdfium_c.FPDFPath_GetDrawMode(path, fill, stroke)
    pdfium_c.FPDFPageObj_GetStrokeWidth(path, width)
    # A bar may be drawn as a thick line.
    pen = stroke.value * width.value * abs(to_viewport.a * to_viewport.d - to_viewport.b * to_viewport.c) ** 0.5 / 2
    colour = _fill_colour(path) if fill.value else None
    is_paper = not stroke.value and (colour is None or min(colour) >= _MIN_PAPER_LEVEL)
    for points in _subpaths(path, to_viewport):
        kind = Kind.RECTANGLE if _is_rectangle(points) else Kind.SHAPE
        if len(points) > 1 and not (is_paper and kind is Kind.RECTANGLE):
            xs, ys = zip(*points, strict=True)
            box = (min(xs) - pen, min(ys) - pen, max(xs) + pen, max(ys) + pen)
            yield Mark(*box, Kind.IMAGE if colour == _PATTERN_COLOUR else kind)


def _fill_colour(path: Any) -> tuple[int, int, int] | None:
    """None if the fill is transparent."""
    red, green, blue, alpha = (c_uint() for _ in range(4))
    if not pdfium_c.FPDFPageObj_GetFillColor(path, red, green, blue, alpha):
        return _PATTERN_COLOUR
    return (red.value, green.value, blue.value) if alpha.value else None


def _subpaths(path: Any, to_viewport: pdfium.PdfMatrix) -> list[list[_Point]]:
    """The points of each part, including the control points of curves."""
    parts: list[list[_Point]] = []
    x, y = c_float(), c_float()
    for index in range(pdfium_c.FPDFPath_CountSegments(path)):
        segment = pdfium_c.FPDFPath_GetPathSegment(path, index)
        pdfium_c.FPDFPathSegment_GetPoint(segment, x, y)
        if not parts or pdfium_c.FPDFPathSegment_GetType(segment) == pdfium_c.FPDF_SEGMENT_MOVETO:
            parts.append([])
        parts[-1].append(to_viewport.on_point(x.value, y.value))
    return parts


def _is_rectangle(points: list[_Point]) -> bool:
    """Whether the points follow the edges of their bounding box, apart from small rounded corners."""
    xs, ys = zip(*points, strict=True)
    corner = max(min(_MAX_CORNER_PT, max(xs) - min(xs), max(ys) - min(ys)) / 4, 0.5)
    slants = (min(abs(x1 - x0), abs(y1 - y0)) for (x0, y0), (x1, y1) in pairwise(points))
    left, top, right, bottom = min(xs), min(ys), max(xs), max(ys)
    insets = (min(x - left, y - top, right - x, bottom - y) for x, y in points)
    return all(distance <= corner for distance in chain(slants, insets))
