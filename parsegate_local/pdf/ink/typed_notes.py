"""Read the text that was typed onto a page, where the file leaves it to the viewer to draw it, as Firefox may.

PDFium's font for that lacks many letters. So the note's own text is used, and pictures tell whether it can be seen.
"""

import re
import textwrap
from collections.abc import Iterator
from contextlib import closing, contextmanager
from ctypes import POINTER, c_float, c_ushort, cast, create_string_buffer
from dataclasses import dataclass
from math import isfinite
from typing import Any, Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c
from PIL import Image, ImageChops, ImageStat

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.glyphs import to_viewport
from parsegate_local.pdf.ink.picture import MIN_CONTRAST, above
from parsegate_local.pdf.style import Colour

LETTER_WIDTH_EM: Final = 0.45
"""About the average of Helvetica. The viewer chooses the font, so the places of the letters are estimates."""
_PITCH_EM: Final = 1.2
_USUAL_SIZE_PT: Final = 10.0
"""For a note that states none."""
_MIN_SIZE_PT: Final = 1.0
"""Smaller type is only a speck."""
_PICTURE_PX: Final = 1200
"""The longer side of the page. A box over a single letter still covers whole pixels."""
_MAX_COVERED_SHARE: Final = 0.02
"""Of a line's area. A thin stroke may cross it."""
_MAX_HIDDEN_CONTRAST: Final = 8
"""In levels of a colour. Text that differs no more from what is behind it cannot be read."""
_NUMBER: Final = r"(?:\d{1,4}\.?\d{0,20}|\.\d{1,20})\s+"
_SIZE: Final = re.compile(rf"\s({_NUMBER})Tf\b")
_COLOUR: Final = re.compile(rf"\s((?:{_NUMBER})(?=g\b)|(?:{_NUMBER}){{3}}(?=rg\b)|(?:{_NUMBER}){{4}}(?=k\b))")
_NORMAL: Final = pdfium_c.FPDF_ANNOT_APPEARANCEMODE_NORMAL
_NO_DRAWING: Final = "q Q"


@dataclass(frozen=True, slots=True)
class TypedNote:
    """A note's text, and how it is set.

    Args:
        rect: its left, bottom, right and top edges, in the page's own coordinates.
    """

    text: str
    rect: tuple[float, float, float, float]
    size: float
    colour: Colour
    opacity: float

    def lines(self, view: pdfium.PdfMatrix) -> list[NoteLine]:
        """Wrap it within its box, on a page that is shown with the matrix `view`."""
        box = Box(*view.on_rect(*self.rect))
        columns = max(int(box.width / (LETTER_WIDTH_EM * self.size)), 1)
        texts = []
        for paragraph in self.text.splitlines():
            texts += textwrap.wrap(paragraph, columns, break_long_words=False, break_on_hyphens=False) or [""]
        size = min(self.size, box.height / (_PITCH_EM * len(texts)))
        lines = []
        for index, text in enumerate(texts):
            top = box.top + index * _PITCH_EM * size
            width = min(len(text) * LETTER_WIDTH_EM * size, box.width)
            if text:
                lines.append(NoteLine(box.left, top, box.left + width, top + size, text))
        return lines


@dataclass(slots=True, eq=False)
class NoteLine(Box):
    """One line of a note. It is an em high."""

    text: str


def take_typed_notes(page: pdfium.PdfPage, annotations: list[Any]) -> tuple[list[TypedNote], bool]:
    """Take the text out of some annotations, which keep their frames and backgrounds.

    Returns:
        The notes that can be seen, and whether another one can be seen only faintly or in part.
    """
    notes = list(map(_describe, annotations))
    for annotation in annotations:
        pdfium_c.FPDFAnnot_SetStringValue(annotation, b"Contents", _wide(""))
    backdrop = _draw(page)  # This makes PDFium generate the frames.
    with _painted(annotations, notes, grey=0):
        dark = _draw(page)
    with _painted(annotations, notes, grey=1):
        light = _draw(page)
    uncovered = above(ImageChops.difference(dark, light).convert("L"), MIN_CONTRAST)

    seen = []
    has_unclear = False
    scale = _scale(page)
    for note in filter(_has_room, notes):
        lines = note.lines(to_viewport(page))
        if lines[0].height < _MIN_SIZE_PT:
            has_unclear = True  # Its box has room for only a small part of it.
            continue
        places = [_pixels(line, scale) for line in lines]
        shares = [ImageStat.Stat(uncovered.crop(place)).mean[0] / 255 for place in places]
        contrasts = [_contrast(note, backdrop.crop(place)) for place in places]
        if max(shares) <= _MAX_COVERED_SHARE or max(contrasts) <= _MAX_HIDDEN_CONTRAST:
            continue
        if min(shares) >= 1 - _MAX_COVERED_SHARE and min(contrasts) >= MIN_CONTRAST:
            seen.append(note)
        else:
            has_unclear = True
    return seen, has_unclear


def _describe(annotation: Any) -> TypedNote:
    box = pdfium_c.FS_RECTF()
    pdfium_c.FPDFAnnot_GetRect(annotation, box)
    left, right = sorted((box.left, box.right))
    bottom, top = sorted((box.bottom, box.top))
    opacity = c_float(1)
    pdfium_c.FPDFAnnot_GetNumberValue(annotation, b"CA", opacity)
    style = " " + _read(pdfium_c.FPDFAnnot_GetStringValue, annotation, b"DA")
    size = _SIZE.search(style)
    return TypedNote(
        text=_read(pdfium_c.FPDFAnnot_GetStringValue, annotation, b"Contents").strip(),
        rect=(left, bottom, right, top),
        size=(float(size[1]) if size else 0) or _USUAL_SIZE_PT,
        colour=_colour(style),
        opacity=opacity.value,
    )


def _colour(style: str) -> Colour:
    """Return the last colour that a note's default appearance sets: a grey, RGB or CMYK. Without one, it is black."""
    stated = _COLOUR.findall(style) or ["0"]
    parts = [min(float(part), 1) for part in stated[-1].split()]
    match parts:
        case [grey]:
            parts = [grey] * 3
        case [cyan, magenta, yellow, black]:
            parts = [(1 - ink) * (1 - black) for ink in (cyan, magenta, yellow)]
    red, green, blue = (round(255 * part) for part in parts)
    return red, green, blue


def _has_room(note: TypedNote) -> bool:
    """Whether it has text, and is large enough to show any."""
    left, bottom, right, top = note.rect
    return bool(note.text) and isfinite(sum(note.rect)) and min(note.size, right - left, top - bottom) >= _MIN_SIZE_PT


def _contrast(note: TypedNote, backdrop: Image.Image) -> float:
    """Return how much a note's colour differs from the usual one behind it."""
    behind = ImageStat.Stat(backdrop).median
    return note.opacity * max(abs(own - other) for own, other in zip(note.colour, behind, strict=True))


@contextmanager
def _painted(annotations: list[Any], notes: list[TypedNote], *, grey: int) -> Iterator[None]:
    """Fill the box of each note. What covers a note covers that paint too."""
    frames = [_read(pdfium_c.FPDFAnnot_GetAP, annotation, _NORMAL) for annotation in annotations]
    for annotation, note in zip(annotations, notes, strict=True):
        left, bottom, right, top = note.rect
        paint = f"{grey} g {left:f} {bottom:f} {right - left:f} {top - bottom:f} re f"
        pdfium_c.FPDFAnnot_SetAP(annotation, _NORMAL, _wide(paint))
    yield
    for annotation, frame in zip(annotations, frames, strict=True):
        pdfium_c.FPDFAnnot_SetAP(annotation, _NORMAL, _wide(frame or _NO_DRAWING))


def _scale(page: pdfium.PdfPage) -> float:
    return float(_PICTURE_PX / max(page.get_size()))


def _draw(page: pdfium.PdfPage) -> Image.Image:
    with closing(page.render(scale=_scale(page))) as bitmap:
        picture: Image.Image = bitmap.to_pil().convert("RGB")
        return picture


def _pixels(box: Box, scale: float) -> tuple[int, int, int, int]:
    """Return the pixels inside a box, without its edges. They may reach out of the picture, but not far."""
    sides = (box.left, box.top, box.right, box.bottom)
    left, top, right, bottom = (int(min(max(side * scale, -_PICTURE_PX), 2 * _PICTURE_PX)) for side in sides)
    return left + 1, top + 1, max(right, left + 2), max(bottom, top + 2)


def _read(getter: Any, annotation: Any, key: bytes | int) -> str:
    buffer = create_string_buffer(getter(annotation, key, None, 0))
    getter(annotation, key, cast(buffer, POINTER(c_ushort)), len(buffer))
    return buffer.raw.decode("utf-16-le", "replace").rstrip("\0")


def _wide(text: str) -> Any:
    return cast(create_string_buffer(f"{text}\0".encode("utf-16-le")), POINTER(c_ushort))
