"""List everything that a page draws apart from text."""

from collections.abc import Iterator
from ctypes import c_float, c_int, c_uint, cast, create_string_buffer
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import chain, islice, pairwise, repeat
from typing import Any, Final
from zlib import crc32

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.glyphs import to_viewport

MAX_MARKS: Final = 3000
"""No page of text and tables has this many, so the rest are not listed."""
MIN_SCAN_SHARE: Final = 0.7
"""Of the page's area. A scan may be placed within margins."""
_MAX_RULE_PT: Final = 4.0
"""A thicker line may be a bar of a chart."""
_MIN_THICK_RULE_ASPECT: Final = 60
"""Length by thickness. A line this long may be up to twice as thick."""
_MIN_BAR_ASPECT: Final = 4
"""Length by thickness. A shorter shape may be a tick or an arrowhead."""
_CORNER_INSET_SHARE: Final = 0.25
"""Of its radius. The points of a rounded corner lie about this far inside the box."""
_ROUNDING_PT: Final = 0.5
"""A line that is off level by less was meant to be level."""
_MAX_SPECK_PT: Final = 2.5
"""A shape this small is a dot of a dotted line, or the corner of a frame."""
_MAX_BAR_POINTS: Final = 9
"""A line with slanted or pointed ends has no more corners."""
_MAX_DEPTH: Final = 15
"""Bounds the recursion into forms. A deeper one counts as an image."""
_MAX_CORNER_PT: Final = 16.0
"""The radius of a frame's rounded corner."""
_MAX_SEGMENTS: Final = 2000
"""Bounds the work. A longer path counts as one shape."""
_MIN_PAPER_LEVEL: Final = 250
"""Of 256. A rectangle this light is white, and word processors put one behind many lines."""
_PATTERN_COLOUR: Final = (191, 191, 191)
"""What PDFium reports for a fill with a pattern, which may hold an image."""
_NO_PAINT: Final = (255, 255, 255, 0)

_Point = tuple[float, float]


class Kind(Enum):
    """What a mark is made of."""

    IMAGE = auto()
    RECTANGLE = auto()
    """Horizontal and vertical lines only, perhaps with rounded corners or slanted ends."""
    SHAPE = auto()


@dataclass(slots=True, eq=False)
class Mark(Box):
    """One image, or one connected part of a path.

    Args:
        pen: the width of its outline, or 0 if it is only filled.
        is_detailed: an image or a long path with enough strokes to hold a word.
        source: PDFium's handle of the object that draws it.
        checksum: of an image's data. None for anything else, such as a gradient or a pattern.
        tone: the grey level of a path's darkest paint on white paper. None for an image.
    """

    kind: Kind
    pen: float = 0.0
    is_detailed: bool = False
    source: int = 0
    checksum: int | None = None
    tone: int | None = None

    @property
    def is_rule(self) -> bool:
        """Whether the mark is a thin line or a speck.

        A rule may be a stretched pixel, and may be thicker if it is long.
        """
        thickness, length = sorted((self.width, self.height))
        if self.kind is Kind.SHAPE:
            return length <= _MAX_SPECK_PT
        return thickness <= max(_MAX_RULE_PT, min(length / _MIN_THICK_RULE_ASPECT, 2 * _MAX_RULE_PT))


@dataclass(frozen=True, slots=True)
class PageObjects:
    """What a page is drawn from.

    Args:
        texts, drawings: PDFium's handles of the text objects, and of all others.
        marks: up to `MAX_MARKS` that are on the page. A drawing may have none: PDFium reports a gradient as white.
    """

    texts: list[int]
    drawings: list[int]
    marks: list[Mark]


def page_objects(page: pdfium.PdfPage) -> PageObjects:
    """List the objects of a page, also those inside forms."""
    width, height = page.get_size()
    handles = list(map(bulk.page_object, repeat(bulk.address(page.raw)), range(pdfium_c.FPDFPage_CountObjects(page))))
    texts: list[int] = []
    drawings = list(_drawings(handles, to_viewport(page), texts, 0))
    marks = (mark for handle, matrix in drawings for mark in _marks(handle, matrix))
    inside = (mark for mark in marks if mark.right > 0 < mark.bottom and mark.left < width and mark.top < height)
    return PageObjects(texts, [handle for handle, _ in drawings], list(islice(inside, MAX_MARKS)))


def image_share(page: Box, marks: list[Mark]) -> float:
    """Return how much of the page its images cover, counting overlaps twice."""
    return sum(mark.width * mark.height for mark in marks if mark.kind is Kind.IMAGE) / (page.width * page.height)


def _drawings(
    handles: list[int], view: pdfium.PdfMatrix, texts: list[int], depth: int
) -> Iterator[tuple[int, pdfium.PdfMatrix]]:
    """Yield each path or image with the matrix of its surroundings, and add each text object to `texts`.

    The handles stay integers, because a pointer takes more memory than the stroke that it points to.
    """
    for handle, kind in zip(handles, map(bulk.object_type, handles), strict=True):
        if kind == pdfium_c.FPDF_PAGEOBJ_TEXT:
            texts.append(handle)
        elif kind == pdfium_c.FPDF_PAGEOBJ_FORM and depth < _MAX_DEPTH:
            children = [bulk.form_object(handle, index) for index in range(bulk.count_form_objects(handle))]
            matrix = _matrix(cast(handle, pdfium_c.FPDF_PAGEOBJECT))
            yield from _drawings(children, matrix.multiply(view), texts, depth + 1)
        else:
            yield handle, view


def _marks(handle: int, view: pdfium.PdfMatrix) -> Iterator[Mark]:
    item = cast(handle, pdfium_c.FPDF_PAGEOBJECT)
    object_type = pdfium_c.FPDFPageObj_GetType(item)
    if object_type == pdfium_c.FPDF_PAGEOBJ_IMAGE:
        yield replace(_whole(item, view, Kind.IMAGE), checksum=_checksum(item))
    elif object_type != pdfium_c.FPDF_PAGEOBJ_PATH:
        yield _whole(item, view, Kind.IMAGE)
    elif pdfium_c.FPDFPath_CountSegments(item) > _MAX_SEGMENTS:
        yield replace(_whole(item, view, Kind.SHAPE), is_detailed=True)
    else:
        yield from _path_marks(item, _matrix(item).multiply(view))


def _matrix(item: Any) -> pdfium.PdfMatrix:
    matrix = pdfium_c.FS_MATRIX()
    pdfium_c.FPDFPageObj_GetMatrix(item, matrix)
    return pdfium.PdfMatrix.from_raw(matrix)


def _whole(item: Any, view: pdfium.PdfMatrix, kind: Kind) -> Mark:
    bounds = [c_float() for _ in range(4)]
    pdfium_c.FPDFPageObj_GetBounds(item, *bounds)
    left, top, right, bottom = view.on_rect(*(side.value for side in bounds))
    return Mark(left, top, right, bottom, kind, source=bulk.address(item))


def _checksum(image: Any) -> int:
    data = create_string_buffer(pdfium_c.FPDFImageObj_GetImageDataRaw(image, None, 0))
    pdfium_c.FPDFImageObj_GetImageDataRaw(image, data, len(data))
    return crc32(data)


def _path_marks(path: Any, view: pdfium.PdfMatrix) -> Iterator[Mark]:
    """Yield a mark for each part of a path. One path can draw all the bars of a chart or all the letters of a line."""
    fill, stroke, width = c_int(), c_int(), c_float()
    pdfium_c.FPDFPath_GetDrawMode(path, fill, stroke)
    pdfium_c.FPDFPageObj_GetStrokeWidth(path, width)
    # A bar may be drawn as a thick line.
    pen = stroke.value * width.value * abs(view.a * view.d - view.b * view.c) ** 0.5 / 2
    filling = _paint(pdfium_c.FPDFPageObj_GetFillColor, path) if fill.value else _NO_PAINT
    outline = _paint(pdfium_c.FPDFPageObj_GetStrokeColor, path) if stroke.value else _NO_PAINT
    *colour, opacity = filling
    is_paper = not stroke.value and (not opacity or min(colour) >= _MIN_PAPER_LEVEL)
    is_pattern = opacity > 0 and tuple(colour) == _PATTERN_COLOUR
    tone = min(_tone(*filling), _tone(*outline))
    source = bulk.address(path)
    for points in _subpaths(path, view):
        kind = Kind.RECTANGLE if _is_bar(points) or _is_rectangle(points) else Kind.SHAPE
        if len(points) > 1 and not (is_paper and kind is Kind.RECTANGLE):
            xs, ys = zip(*points, strict=True)
            box = (min(xs) - pen, min(ys) - pen, max(xs) + pen, max(ys) + pen)
            yield Mark(*box, Kind.IMAGE if is_pattern else kind, 2 * pen, source=source, tone=tone)


def _paint(getter: Any, path: Any) -> tuple[int, int, int, int]:
    """Return the red, green, blue and opacity of a path's fill or outline, each up to 255."""
    red, green, blue, opacity = (c_uint() for _ in range(4))
    if not getter(path, red, green, blue, opacity):
        return *_PATTERN_COLOUR, 255
    return red.value, green.value, blue.value, opacity.value


def _tone(red: int, green: int, blue: int, opacity: int) -> int:
    grey = 0.3 * red + 0.59 * green + 0.11 * blue  # as PDFium weighs them
    return round(255 - (255 - grey) * opacity / 255)


def _subpaths(path: Any, view: pdfium.PdfMatrix) -> list[list[_Point]]:
    """The points of each part, including the control points of curves."""
    parts: list[list[_Point]] = []
    for kind, (x, y) in bulk.path_segments(bulk.address(path), pdfium_c.FPDFPath_CountSegments(path)):
        if not parts or kind == pdfium_c.FPDF_SEGMENT_MOVETO:
            parts.append([])
        parts[-1].append(view.on_point(x, y))
    return parts


def _is_bar(points: list[_Point]) -> bool:
    """Whether the points outline a thin line, whatever the shape of its ends. Browsers slant those of a border."""
    xs, ys = zip(*points, strict=True)
    thickness, length = sorted((max(xs) - min(xs), max(ys) - min(ys)))
    return len(points) <= _MAX_BAR_POINTS and thickness <= _MAX_RULE_PT and length >= _MIN_BAR_ASPECT * thickness


def _is_rectangle(points: list[_Point]) -> bool:
    """Whether the points follow the edges of their bounding box, apart from small rounded corners."""
    xs, ys = zip(*points, strict=True)
    corner = max(min(_MAX_CORNER_PT, max(xs) - min(xs), max(ys) - min(ys)) * _CORNER_INSET_SHARE, _ROUNDING_PT)
    slants = (min(abs(x1 - x0), abs(y1 - y0)) for (x0, y0), (x1, y1) in pairwise(points))
    left, top, right, bottom = min(xs), min(ys), max(xs), max(ys)
    insets = (min(x - left, y - top, right - x, bottom - y) for x, y in points)
    return all(distance <= corner for distance in chain(slants, insets))
