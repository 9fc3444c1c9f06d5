"""Call one PDFium function for every character or object of a page.

pypdfium2's bindings convert and check each argument, which takes longer than the call itself. These take addresses
as plain integers, and write into one array.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Sequence
from ctypes import PYFUNCTYPE, c_double, c_int, c_void_p, cast
from itertools import repeat
from typing import Any, Final

import pypdfium2.raw as pdfium_c


def address(handle: Any) -> int:
    """Return the address of a PDFium handle or function."""
    return cast(handle, c_void_p).value or 0


def _bind(function: Any, result: type, *arguments: type) -> Callable[..., Any]:
    return PYFUNCTYPE(result, *arguments)(address(function))


character_code: Final = _bind(pdfium_c.FPDFText_GetUnicode, c_int, c_void_p, c_int)
character_object: Final = _bind(pdfium_c.FPDFText_GetTextObject, c_void_p, c_void_p, c_int)
font_size: Final = _bind(pdfium_c.FPDFText_GetFontSize, c_double, c_void_p, c_int)
object_font: Final = _bind(pdfium_c.FPDFTextObj_GetFont, c_void_p, c_void_p)
render_mode: Final = _bind(pdfium_c.FPDFTextObj_GetTextRenderMode, c_int, c_void_p)
page_object: Final = _bind(pdfium_c.FPDFPage_GetObject, c_void_p, c_void_p, c_int)
object_type: Final = _bind(pdfium_c.FPDFPageObj_GetType, c_int, c_void_p)
set_active: Final = _bind(pdfium_c.FPDFPageObj_SetIsActive, c_int, c_void_p, c_int)
_ink_box: Final = _bind(pdfium_c.FPDFText_GetCharBox, c_int, c_void_p, c_int, *[c_void_p] * 4)
_origin: Final = _bind(pdfium_c.FPDFText_GetCharOrigin, c_int, c_void_p, c_int, c_void_p, c_void_p)
_loose_box: Final = _bind(pdfium_c.FPDFText_GetLooseCharBox, c_int, c_void_p, c_int, c_void_p)
_matrix: Final = _bind(pdfium_c.FPDFText_GetMatrix, c_int, c_void_p, c_int, c_void_p)
_bounds: Final = _bind(pdfium_c.FPDFPageObj_GetBounds, c_int, *[c_void_p] * 5)


def object_bounds(handle: int) -> Sequence[float]:
    """Return the left, bottom, right and top edges of an object, in the coordinates of its page or form."""
    values = array("f", [0.0] * 4)
    start = values.buffer_info()[0]
    _bounds(handle, *range(start, start + 4 * values.itemsize, values.itemsize))
    return values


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
    """`function` writes `fields` numbers, through one pointer to all of them or through one pointer for each."""
    values = array(typecode, [0.0]) * (fields * len(indexes))
    start = values.buffer_info()[0]
    end = start + len(values) * values.itemsize
    targets = [range(start + field * values.itemsize, end, fields * values.itemsize) for field in range(pointers)]
    list(map(function, repeat(text_page), indexes, *targets))
    return [values[field::fields] for field in range(fields)]
