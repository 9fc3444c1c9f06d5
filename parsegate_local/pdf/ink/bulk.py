"""Call one PDFium function for every character, object or path segment of a page.

pypdfium2's bindings convert and check each argument, which takes longer than the call itself. These take addresses
as plain integers. Those for characters convert nothing, and write into one buffer, so hold `PDFIUM_LOCK`.
"""

from array import array
from collections.abc import Callable, Iterator, Sequence
from ctypes import PYFUNCTYPE, addressof, byref, c_char, c_double, c_float, c_int, c_ulong, c_void_p, cast
from itertools import count, repeat
from typing import Any, Final

import pypdfium2.raw as pdfium_c

_CHARACTERS_PER_PASS: Final = 1024
_SLOT_BYTES: Final = 8
_BUFFER: Final = (c_char * (4 * _SLOT_BYTES * _CHARACTERS_PER_PASS))()
"""Four slots for each character, which is the most that a function writes."""
_SLOTS: Final = [byref(_BUFFER, offset) for offset in range(0, len(_BUFFER), _SLOT_BYTES)]


def address(handle: Any) -> int:
    """Return the address of a PDFium handle or function."""
    return cast(handle, c_void_p).value or 0


def _bind(function: Any, result: type, *arguments: type) -> Callable[..., Any]:
    return PYFUNCTYPE(result, *arguments)(address(function))


def _bind_unchecked(function: Any, result: type | None) -> Callable[..., Any]:
    """Bind a function that takes a C int for each integer, and a `byref` for each pointer."""
    bound = PYFUNCTYPE(result)(address(function))
    bound.argtypes = None  # type: ignore[assignment]
    return bound


font_size: Final = _bind(pdfium_c.FPDFText_GetFontSize, c_double, c_void_p, c_int)
object_font: Final = _bind(pdfium_c.FPDFTextObj_GetFont, c_void_p, c_void_p)
render_mode: Final = _bind(pdfium_c.FPDFTextObj_GetTextRenderMode, c_int, c_void_p)
page_object: Final = _bind(pdfium_c.FPDFPage_GetObject, c_void_p, c_void_p, c_int)
count_form_objects: Final = _bind(pdfium_c.FPDFFormObj_CountObjects, c_int, c_void_p)
form_object: Final = _bind(pdfium_c.FPDFFormObj_GetObject, c_void_p, c_void_p, c_ulong)
object_type: Final = _bind(pdfium_c.FPDFPageObj_GetType, c_int, c_void_p)
set_active: Final = _bind(pdfium_c.FPDFPageObj_SetIsActive, c_int, c_void_p, c_int)
content_id: Final = _bind(pdfium_c.FPDFPageObj_GetMarkedContentID, c_int, c_void_p)
count_tree_children: Final = _bind(pdfium_c.FPDF_StructTree_CountChildren, c_int, c_void_p)
tree_child: Final = _bind(pdfium_c.FPDF_StructTree_GetChildAtIndex, c_void_p, c_void_p, c_int)
count_element_children: Final = _bind(pdfium_c.FPDF_StructElement_CountChildren, c_int, c_void_p)
element_child: Final = _bind(pdfium_c.FPDF_StructElement_GetChildAtIndex, c_void_p, c_void_p, c_int)
child_content_id: Final = _bind(pdfium_c.FPDF_StructElement_GetChildMarkedContentID, c_int, c_void_p, c_int)
element_type: Final = _bind(pdfium_c.FPDF_StructElement_GetType, c_ulong, c_void_p, c_void_p, c_ulong)
_code: Final = _bind_unchecked(pdfium_c.FPDFText_GetUnicode, c_int)
_object: Final = _bind_unchecked(pdfium_c.FPDFText_GetTextObject, c_void_p)
_ink_box: Final = _bind_unchecked(pdfium_c.FPDFText_GetCharBox, None)
_origin: Final = _bind_unchecked(pdfium_c.FPDFText_GetCharOrigin, None)
_loose_box: Final = _bind_unchecked(pdfium_c.FPDFText_GetLooseCharBox, None)
_matrix: Final = _bind_unchecked(pdfium_c.FPDFText_GetMatrix, None)
_bounds: Final = _bind(pdfium_c.FPDFPageObj_GetBounds, c_int, *[c_void_p] * 5)
_fill_colour: Final = _bind(pdfium_c.FPDFPageObj_GetFillColor, c_int, *[c_void_p] * 5)
_path_segment: Final = _bind(pdfium_c.FPDFPath_GetPathSegment, c_void_p, c_void_p, c_int)
_glyph_segment: Final = _bind(pdfium_c.FPDFGlyphPath_GetGlyphPathSegment, c_void_p, c_void_p, c_int)
_segment_type: Final = _bind(pdfium_c.FPDFPathSegment_GetType, c_int, c_void_p)
_segment_point: Final = _bind(pdfium_c.FPDFPathSegment_GetPoint, c_int, *[c_void_p] * 3)

Segment = tuple[int, tuple[float, float]]
"""One of PDFium's `FPDF_SEGMENT_` types, and a point."""


def path_segments(path: int, segment_count: int) -> Iterator[Segment]:
    """Yield the first segments of a path object."""
    return _segments(map(_path_segment, repeat(path), range(segment_count)))


def glyph_segments(outline: int, segment_count: int) -> Iterator[Segment]:
    """Yield the first segments of a glyph's outline."""
    return _segments(map(_glyph_segment, repeat(outline), range(segment_count)))


def _segments(handles: Iterator[int]) -> Iterator[Segment]:
    x, y = c_float(), c_float()
    x_address, y_address = addressof(x), addressof(y)
    for handle in handles:
        _segment_point(handle, x_address, y_address)
        yield _segment_type(handle), (x.value, y.value)


def object_bounds(handle: int) -> Sequence[float]:
    """Return the left, bottom, right and top edges of an object, in the coordinates of its page or form."""
    values = array("f", [0.0] * 4)
    start = values.buffer_info()[0]
    _bounds(handle, *range(start, start + 4 * values.itemsize, values.itemsize))
    return values


def fill_colours(handles: Sequence[int]) -> list[tuple[int, int, int]]:
    """Return the red, green and blue of each object, up to 255. One that has no colour is black."""
    values = array("I", [0]) * (4 * len(handles))
    start = values.buffer_info()[0]
    step = values.itemsize
    targets = (count(start + field * step, 4 * step) for field in range(4))
    list(map(_fill_colour, handles, *targets, strict=False))
    return list(zip(values[0::4], values[1::4], values[2::4], strict=True))


def character_codes(text_page: int, indexes: Sequence[int]) -> list[int]:
    """Return each character's Unicode value, or 0 if it has none."""
    return list(map(_code, repeat(_pointer(text_page)), indexes))


def character_objects(text_page: int, indexes: Sequence[int]) -> list[int | None]:
    """Return the handle of the object that draws each character."""
    return list(map(_object, repeat(_pointer(text_page)), indexes))


def ink_boxes(text_page: int, indexes: Sequence[int]) -> list[Sequence[float]]:
    """Return four lists: the left, right, bottom and top edges of each character's outline."""
    return _collect(_ink_box, text_page, indexes, typecode="d", fields=4, pointers=4)


def origins(text_page: int, indexes: Sequence[int]) -> list[Sequence[float]]:
    """Return two lists: x and y of the point on the baseline where each character starts."""
    return _collect(_origin, text_page, indexes, typecode="d", fields=2, pointers=2)


def loose_boxes(text_page: int, indexes: Sequence[int]) -> list[Sequence[float]]:
    """Return four lists: the left, top, right and bottom edges of the room that each character takes."""
    return _collect(_loose_box, text_page, indexes, typecode="f", fields=4, pointers=1)


def matrices(text_page: int, indexes: Sequence[int]) -> list[Sequence[float]]:
    """Return six lists: a to f of each character's matrix."""
    return _collect(_matrix, text_page, indexes, typecode="f", fields=6, pointers=1)


def _collect(
    function: Callable[..., Any], text_page: int, indexes: Sequence[int], *, typecode: str, fields: int, pointers: int
) -> list[Sequence[float]]:
    """Call a PDFium function for each character, and return the numbers that it wrote.

    `function` writes `fields` numbers, through one pointer to all of them or through one pointer for each.
    """
    values = array(typecode)
    record_bytes = fields * values.itemsize
    targets = [_SLOTS[field :: record_bytes // _SLOT_BYTES] for field in range(pointers)]
    for start in range(0, len(indexes), _CHARACTERS_PER_PASS):
        batch = indexes[start : start + _CHARACTERS_PER_PASS]
        list(map(function, repeat(_pointer(text_page)), batch, *targets))
        values.frombytes(_BUFFER.raw[: len(batch) * record_bytes])
    return [values[field::fields] for field in range(fields)]


def _pointer(handle: int) -> Any:
    return byref(c_char.from_address(handle))
